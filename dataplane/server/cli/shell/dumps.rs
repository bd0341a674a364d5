//! Turns foreign keys off while a script loads a dump from Python or Cloudflare D1.
//!
//! Those dumps assume that foreign keys are off, as they are in `sqlite3`, but do not turn them off. The
//! pragma must come before the BEGIN. So the statements of a transaction that may be a dump are held back
//! until it is clear whether it is one.

use super::session::Session;
use orion_api::Value;
use orion_api::hrana::Statement;
use orion_plan::{DumpOpening, DumpShape};
use orion_sqlite::sql::words;
use std::io::Write;

/// A transaction that still looks like a dump after this many bytes is treated as one.
const HELD_BYTES_MAX: usize = 1 << 20;

/// Whether the script is within a dump.
pub(super) enum Dump {
    None,
    /// The statements since a BEGIN, with their lines, and their bytes.
    Held(Vec<(usize, String)>, usize),
    /// Foreign keys were on, and are off for the dump.
    Loading,
}

impl Dump {
    pub(super) fn is_loading(&self) -> bool {
        matches!(self, Dump::Loading)
    }
}

impl Session {
    /// Runs a statement, or holds it.
    pub(super) async fn statement_or_dump(
        &mut self,
        sql: String,
        out: &mut impl Write,
    ) -> anyhow::Result<()> {
        let line = self.line;
        let belongs = !matches!(self.dump, Dump::None) && self.dump_shape.admits(&sql);
        let is_word = |wanted: &str| {
            words(&sql)
                .next()
                .is_some_and(|word| word.eq_ignore_ascii_case(wanted))
        };
        let (is_commit, is_rollback) = (is_word("COMMIT"), is_word("ROLLBACK"));
        if let Dump::Held(held, bytes) = &mut self.dump {
            *bytes += sql.len();
            held.push((line, sql));
            if belongs && *bytes < HELD_BYTES_MAX {
                return Ok(());
            }
            let is_dump = belongs || is_commit;
            let held = std::mem::take(held);
            self.dump = Dump::None;
            if is_dump {
                self.begin_dump().await?;
            }
            return self.run_all(held, out).await;
        }
        if self.dump.is_loading() && !belongs {
            anyhow::ensure!(
                self.is_autocommit() || is_commit || is_rollback,
                "this transaction began like a dump, so foreign keys are off, but this statement is \
                 not part of a dump\nhelp: start it with a plain BEGIN to keep them on, or run \
                 PRAGMA foreign_keys=OFF before it"
            );
            self.end_dump().await?;
        }
        let opening = DumpOpening::of(&sql).filter(|_| self.is_script() && self.is_autocommit());
        if opening.is_some() {
            self.dump_shape = DumpShape::default();
        }
        match opening {
            Some(DumpOpening::Transaction) => {
                self.dump = Dump::Held(vec![(line, sql)], 0);
                return Ok(());
            }
            Some(DumpOpening::DeferredKeys) => self.begin_dump().await?,
            None => {}
        }
        self.run_all(vec![(line, sql)], out).await
    }

    /// Runs the statements that are held as those of an ordinary script.
    pub(super) async fn run_held(&mut self, out: &mut impl Write) -> anyhow::Result<()> {
        let Dump::Held(held, _) = &mut self.dump else {
            return Ok(());
        };
        let held = std::mem::take(held);
        self.dump = Dump::None;
        self.run_all(held, out).await
    }

    async fn run_all(
        &mut self,
        statements: Vec<(usize, String)>,
        out: &mut impl Write,
    ) -> anyhow::Result<()> {
        let (reached, mut was_open) = (self.line, false);
        for (line, sql) in statements {
            (self.line, was_open) = (line, !self.is_autocommit());
            self.statement(sql, out).await?;
        }
        self.line = reached;
        match was_open && self.is_autocommit() {
            true => self.end_dump().await,
            false => Ok(()),
        }
    }

    async fn begin_dump(&mut self) -> anyhow::Result<()> {
        let setting = self.execute(Statement::new("PRAGMA foreign_keys")).await?;
        if setting.rows == [[Value::Integer(1)]] {
            self.execute(Statement::new("PRAGMA foreign_keys=OFF")).await?;
            self.dump = Dump::Loading;
        }
        Ok(())
    }

    /// Turns foreign keys on again, unless the dump's transaction is still open.
    pub(super) async fn end_dump(&mut self) -> anyhow::Result<()> {
        match self.dump {
            Dump::Loading if self.is_autocommit() => {
                self.send_rows().await?;
                self.execute(Statement::new("PRAGMA foreign_keys=ON")).await?;
            }
            Dump::Loading => return Ok(()),
            Dump::None | Dump::Held(..) => {}
        }
        self.dump = Dump::None;
        Ok(())
    }
}
