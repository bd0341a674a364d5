//! Property tests: random scripts behave on Orion's VFS as on stock SQLite, even when the backend refuses
//! commits.

use super::fixture::{assert_sound, budget, open_reader, open_writer, rows, writer};
use crate::sql::{Args, Connection};
use crate::vfs::memory::Memory;
use crate::vfs::{Refusal, start};
use orion_testkit::sql_scripts::{Outcome, Rows, Sql, beginning, statement};
use proptest::prelude::*;

impl Sql for Connection {
    fn run(&mut self, sql: &str) -> Outcome {
        self.execute(sql, &Args::NONE, true, &mut budget())
            .map(|result| result.rows)
            .map_err(|error| error.extended().unwrap_or_else(|| panic!("{sql}: {error:?}")))
    }
}

/// SQLite as it is, with a database in memory.
pub(crate) fn stock() -> rusqlite::Connection {
    start().expect("SQLite starts");
    rusqlite::Connection::open_in_memory().expect("opens")
}

/// Ours and stock SQLite in memory, which must never differ.
struct Pair {
    memory: Memory,
    ours: Connection,
    stock: rusqlite::Connection,
}

impl Pair {
    fn new() -> Pair {
        let stock = stock();
        let (memory, ours) = writer();
        Pair { memory, ours, stock }
    }

    fn run(&mut self, sql: &str) {
        let (ours, stock) = (self.ours.run(sql), self.stock.run(sql));
        assert_eq!(ours, stock, "{sql}");
        assert_eq!(self.ours.is_autocommit(), self.stock.is_autocommit(), "{sql}");
    }

    /// The next commit is refused. If `sql` commits, both forget the transaction, else both run it.
    fn run_refused(&mut self, sql: &str, refusal: Refusal) {
        self.memory.refuse_next_commit(refusal);
        let ours = self.ours.run(sql);
        if self.memory.allow_next_commit() {
            assert_eq!(ours, self.stock.run(sql), "{sql}");
        } else {
            assert!(ours.is_err() && self.ours.is_autocommit(), "{sql}: {ours:?}");
            if !self.stock.is_autocommit() {
                self.stock.run("ROLLBACK").expect("rolls back");
            }
        }
        assert_eq!(self.ours.is_autocommit(), self.stock.is_autocommit(), "{sql}");
    }

    fn check(&mut self) {
        assert_eq!(self.ours.content(), self.stock.content());
        assert_sound(&mut self.ours);
    }
}

fn refusal() -> impl Strategy<Value = Refusal> {
    prop::sample::select(vec![
        Refusal::Full,
        Refusal::Stale,
        Refusal::NoWriteLock,
        Refusal::ReadOnly,
        Refusal::TooLarge,
    ])
}

fn cases(cases: u32) -> ProptestConfig {
    ProptestConfig {
        cases,
        max_shrink_iters: 2000,
        failure_persistence: None,
        ..ProptestConfig::default()
    }
}

proptest! {
    #![proptest_config(cases(96))]

    #[test]
    fn scripts_do_what_they_do_on_stock_sqlite(
        beginning in beginning(),
        script in prop::collection::vec((statement(), prop::option::weighted(0.15, refusal())), 1..60),
    ) {
        let mut pair = Pair::new();
        for sql in &beginning {
            pair.run(sql);
        }
        for (sql, refusal) in &script {
            match refusal {
                // The one difference that is meant: see `rebuild.rs`.
                _ if sql == "PRAGMA foreign_keys=OFF" && !pair.stock.is_autocommit() => {}
                Some(refusal) => pair.run_refused(sql, *refusal),
                None => pair.run(sql),
            }
        }
        pair.check();
        pair.ours.rollback();
        if !pair.stock.is_autocommit() {
            pair.stock.run("ROLLBACK").expect("rolls back");
        }
        pair.check();
        // What was committed, as a connection sees it that knows nothing.
        let mut fresh = open_reader(&pair.memory);
        prop_assert_eq!(fresh.content(), pair.stock.content());
        prop_assert!(!pair.memory.is_reserved());
    }

    #[test]
    fn pinned_readers_see_their_version_to_the_end(
        beginning in beginning(),
        script in prop::collection::vec((statement(), prop::bool::weighted(0.15)), 1..50),
    ) {
        let (memory, mut writer) = writer();
        let mut readers: Vec<(Connection, Vec<Rows>)> = Vec::new();
        for sql in &beginning {
            writer.run(sql).expect("begins");
        }
        for (sql, pin) in &script {
            if *pin && readers.len() < 6 {
                let mut reader = open_reader(&memory);
                reader.run("BEGIN").expect("begins");
                // No more: what it has read it would find in SQLite's own cache.
                reader.run("PRAGMA user_version").expect("takes its snapshot");
                readers.push((reader, open_reader(&memory).content()));
            }
            let _ = writer.run(sql);
        }
        writer.rollback();
        for (mut reader, content) in readers {
            prop_assert_eq!(reader.content(), content);
            assert_sound(&mut reader);
            reader.run("COMMIT").expect("ends");
            prop_assert_eq!(reader.content(), writer.content());
        }
    }

    #[test]
    fn discarded_versions_leave_no_trace(
        beginning in beginning(),
        script in prop::collection::vec((statement(), 0..12_u8), 1..50),
    ) {
        let (memory, mut writer) = writer();
        for sql in &beginning {
            writer.run(sql).expect("begins");
        }
        memory.keep_pending();
        let mut published = writer.content();
        for (sql, step) in &script {
            let _ = writer.run(sql);
            match step {
                0 if writer.is_autocommit() => {
                    memory.publish();
                    published = writer.content();
                }
                1 => {
                    writer.rollback();
                    memory.discard_pending();
                    writer.forget_cached_pages().expect("forgets");
                    prop_assert_eq!(&writer.content(), &published);
                }
                2 if writer.is_autocommit() => {
                    // Another connection writes, as a new leader's would.
                    memory.discard_pending();
                    let mut other = open_writer(&memory);
                    let _ = other.run("CREATE TABLE IF NOT EXISTS t2(id INTEGER PRIMARY KEY, n)");
                    let _ = other.run("INSERT INTO t2(n) VALUES (1)");
                    memory.publish();
                    published = other.content();
                    writer.forget_cached_pages().expect("forgets");
                    prop_assert_eq!(&writer.content(), &published);
                }
                _ => {}
            }
        }
        writer.rollback();
        assert_sound(&mut writer);
        prop_assert_eq!(open_writer(&memory).content(), writer.content());
        prop_assert_eq!(rows(&mut open_reader(&memory), "PRAGMA quick_check").len(), 1);
    }
}
