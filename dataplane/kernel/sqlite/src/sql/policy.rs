//! SQLite's authorizer: [`Policy`] decides what SQL may do, and collects each statement's [`Facts`].
//!
//! SQLite calls the authorizer while it prepares a statement. That is either a client's statement, or an
//! internal one that SQLite runs during a step. [`Phase`] tells them apart. For example, VACUUM attaches an
//! unnamed file during `Step`, which is allowed. A client's ATTACH is always denied in `Prepare`, so it never
//! reaches `Step`.

use super::change_feed::changes_the_log;
use super::facts::{Facts, Instead, defined_by, note, written_by};
use super::pragmas::{self, Rule};
use super::rights::{MAY_READ, Rights};
use super::targets::Targets;
use crate::vfs::Link;
use orion_api::permissions::Action;
use orion_extension::Scope;
use orion_libsqlite::{BUILDS_INDEX, MAY_DELETE, USES_TABLE};
use parking_lot::Mutex;
use rusqlite::ffi;
use rusqlite::hooks::{AuthAction, AuthContext, Authorization};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Tables that have a bit of their own in [`Facts::written`].
const OTHERS: usize = 63;

/// The longest name that gets a bit. Names live as long as the connection, and no heap limit counts them.
const NAME_BYTES_MAX: usize = 256;

/// What SQLite is doing when it asks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// A statement of a client is prepared, to be run.
    Prepare,
    /// A client's statement is prepared only to be described, so pragmas must not take effect.
    Describe,
    /// A statement runs; what is prepared now is SQLite's own.
    Step,
    /// The service's own statement.
    Internal,
}

/// The authorizer's side of a connection.
pub(super) struct Policy {
    link: Arc<Link>,
    state: Mutex<State>,
    /// A virtual table's module may have statements of its own on this connection that write.
    modules_write: AtomicBool,
    /// The change feed was on at the last check.
    protects_change_log: AtomicBool,
    tables: Mutex<Tables>,
    /// The same for [`Facts::defined`].
    defined: Mutex<Tables>,
    rights: Mutex<Option<Arc<Rights>>>,
    scope: std::sync::Mutex<Scope>,
}

/// Tables that were written, in the order of their bits in [`Facts::written`].
#[derive(Default)]
struct Tables(Vec<Box<str>>);

impl Tables {
    /// LIMIT: [`OTHERS`] names of [`NAME_BYTES_MAX`]; all other tables share the last bit.
    fn bit_of(&mut self, table: &str) -> u64 {
        if let Some(place) = self.0.iter().position(|known| **known == *table) {
            return 1 << place;
        }
        if self.0.len() == OTHERS || table.len() > NAME_BYTES_MAX {
            return 1 << OTHERS;
        }
        self.0.push(table.into());
        1 << (self.0.len() - 1)
    }
}

struct State {
    phase: Phase,
    /// The authorizer was asked since `begin_prepare`; false for a statement out of the cache.
    asked: bool,
    facts: Facts,
    /// The facts of the running statement.
    runs: Facts,
    /// The statement is prepared within a transaction.
    is_in_transaction: bool,
    /// The statement runs inline.
    is_inline: bool,
    /// It wrote a table that was none of its own when it was prepared.
    wrote_more: bool,
    denied: Option<String>,
    /// The table that the statement creates or drops, if rights by table apply.
    own_table: Option<String>,
    /// Set while [`Policy::recording`] runs.
    targets: Option<Box<Targets>>,
}

impl Policy {
    pub(super) fn new(link: Arc<Link>) -> Arc<Policy> {
        Arc::new(Policy {
            link,
            modules_write: AtomicBool::new(false),
            protects_change_log: AtomicBool::new(false),
            tables: Mutex::default(),
            defined: Mutex::default(),
            rights: Mutex::default(),
            scope: std::sync::Mutex::default(),
            state: Mutex::new(State {
                phase: Phase::Internal,
                asked: false,
                facts: Facts::default(),
                runs: Facts::default(),
                is_in_transaction: false,
                is_inline: false,
                wrote_more: false,
                denied: None,
                own_table: None,
                targets: None,
            }),
        })
    }

    /// A client's statement is prepared next, to be run.
    pub(super) fn begin_prepare(&self, is_in_transaction: bool) {
        self.begin(Phase::Prepare, is_in_transaction);
    }

    /// A client's statement is prepared next, only to be described.
    pub(super) fn begin_describe(&self) {
        // A pragma that is only described has no effect, as within a transaction.
        self.begin(Phase::Describe, true);
    }

    fn begin(&self, phase: Phase, is_in_transaction: bool) {
        *self.state.lock() = State {
            phase,
            is_in_transaction,
            asked: false,
            facts: Facts::default(),
            runs: Facts::default(),
            is_inline: false,
            wrote_more: false,
            denied: None,
            own_table: None,
            targets: None,
        };
    }

    /// Announces that a statement with these facts runs next.
    pub(super) fn begin_run(&self, facts: Facts, is_inline: bool) {
        let state = &mut *self.state.lock();
        (state.runs, state.is_inline, state.wrote_more) = (facts, is_inline, false);
    }

    /// Whether the last statement wrote an unexpected table, through a module or a newer trigger.
    pub(super) fn wrote_more(&self) -> bool {
        self.state.lock().wrote_more
    }

    /// Whether modules of virtual tables may write on this connection without asking here first.
    pub(super) fn modules_write(&self) -> bool {
        self.modules_write.load(Ordering::Relaxed)
    }

    /// It was prepared. `None` if it came out of the cache, or never asks (VACUUM, REINDEX).
    pub(super) fn end_prepare(&self) -> Option<Facts> {
        let mut state = self.state.lock();
        state.phase = Phase::Step;
        state.asked.then_some(state.facts)
    }

    /// The service's own statements come next.
    pub(super) fn begin_internal(&self) {
        self.state.lock().phase = Phase::Internal;
    }

    /// Returns the result of `prepare`, and the targets of the statement that it prepares.
    pub(super) fn recording<T>(&self, prepare: impl FnOnce() -> T) -> (T, Targets) {
        self.state.lock().targets = Some(Box::default());
        let prepared = prepare();
        (prepared, *self.state.lock().targets.take().unwrap_or_default())
    }

    /// Sets whether clients are kept from changing the change feed's table.
    pub(super) fn protect_change_log(&self, is_on: bool) {
        self.protects_change_log.store(is_on, Ordering::Relaxed);
    }

    /// Starts the scope of a statement's procedures, and returns the one before it.
    pub(super) fn replace_scope(&self, scope: Scope) -> Scope {
        std::mem::replace(
            &mut self
                .scope
                .lock()
                .unwrap_or_else(std::sync::PoisonError::into_inner),
            scope,
        )
    }

    /// Takes the reason of the last denial.
    pub(super) fn take_denied(&self) -> Option<String> {
        self.state.lock().denied.take()
    }

    /// Records why a statement is refused.
    pub(super) fn deny(&self, reason: String) {
        self.state.lock().denied.get_or_insert(reason);
    }

    pub(super) fn set_rights(&self, rights: Option<Arc<Rights>>) {
        *self.rights.lock() = rights;
    }

    /// The names of the tables that a statement defines, or else of those that it writes, and whether it has others
    /// too.
    pub(super) fn names_of(&self, facts: Facts) -> (Vec<String>, bool) {
        let (tables, bits) = match facts.defined {
            0 => (self.tables.lock(), facts.written),
            defined => (self.defined.lock(), defined),
        };
        let names = tables
            .0
            .iter()
            .enumerate()
            .filter(|(bit, _)| bits >> bit & 1 == 1);
        (
            names.map(|(_, name)| name.to_string()).collect(),
            bits >> OTHERS != 0,
        )
    }

    /// The authorizer callback.
    pub(super) fn authorize(&self, context: &AuthContext<'_>, is_nested: bool) -> Authorization {
        if let Some(rights) = &*self.rights.lock() {
            let state = &mut *self.state.lock();
            if state.phase != Phase::Internal
                && let Err(reason) =
                    rights.check(context, is_nested, state.is_in_transaction, &mut state.own_table)
            {
                state.denied.get_or_insert(reason);
                return Authorization::Deny;
            }
        }
        if matches!(
            context.action,
            AuthAction::Unknown {
                code: USES_TABLE | MAY_DELETE | BUILDS_INDEX,
                ..
            }
        ) {
            return Authorization::Allow;
        }
        if is_nested
            && matches!(
                context.action,
                AuthAction::Pragma {
                    pragma_name: MAY_READ,
                    ..
                }
            )
        {
            return Authorization::Ignore;
        }
        let defined = defined_by(&context.action).map_or(0, |table| self.defined.lock().bit_of(table));
        let written = written_by(&context.action).map_or(0, |table| self.tables.lock().bit_of(table));
        let (phase, is_inline, is_known) = {
            let mut state = self.state.lock();
            state.asked = true;
            state.facts.written |= written;
            state.facts.defined |= defined;
            if let Some(targets) = &mut state.targets {
                targets.note(context);
            }
            let is_known = written & !(1 << OTHERS) & state.runs.written != 0;
            let runs = state.phase == Phase::Step;
            note(&mut state.facts, context, runs);
            state.wrote_more |= state.phase == Phase::Step && written != 0 && !is_known;
            (state.phase, state.is_inline, is_known)
        };
        // The write comes from a module, or from a trigger that was added since the statement was prepared.
        if phase == Phase::Step && written != 0 && !is_known {
            if is_inline {
                self.link.set_needs_blocking();
                return Authorization::Deny;
            }
            self.modules_write.store(true, Ordering::Relaxed);
        }
        // An internal statement can hold a client's expression, such as the CHECK of an altered column.
        if phase == Phase::Internal && !matches!(context.action, AuthAction::Function { .. }) {
            return Authorization::Allow;
        }
        if let AuthAction::Pragma {
            pragma_name,
            pragma_value,
        } = context.action
            && phase != Phase::Step
            && self.takes_without_effect(phase, context.database_name, pragma_name, pragma_value)
        {
            return Authorization::Ignore;
        }
        match self.objection(phase, context) {
            None if phase == Phase::Describe && acts_when_prepared(&context.action) => Authorization::Ignore,
            None => Authorization::Allow,
            Some(reason) => {
                self.state.lock().denied.get_or_insert(reason);
                Authorization::Deny
            }
        }
    }

    /// Whether SQLite should ignore a client's pragma. Records the substitute statement, if there is one.
    fn takes_without_effect(
        &self,
        phase: Phase,
        schema: Option<&str>,
        name: &str,
        value: Option<&str>,
    ) -> bool {
        let (name, rule) = pragmas::rule(name);
        // Only an empty database accepts a page size. SQLite then keeps it on the connection, and applies it
        // to the first table that any client creates there.
        let stays = name == "page_size" && value.is_some() && self.link.bytes_in_use().is_none();
        let facts = &mut self.state.lock().facts;
        facts.touches_connection |= stays;
        match (rule, value) {
            _ if name == "journal_mode" => {
                facts.instead = Some(Instead::JournalMode);
                true
            }
            (Rule::Kept, Some(_)) => true,
            (Rule::Off, Some(value)) => pragmas::is_off(value),
            (Rule::Told, Some(_)) => {
                facts.instead = Some(Instead::Asking(name));
                true
            }
            (Rule::Database, None) if name == "optimize" && schema != Some("temp") => {
                facts.instead = Some(Instead::Optimize);
                true
            }
            (Rule::File, Some(_)) => {
                facts.without_columns = true;
                false
            }
            (Rule::BusyTimeout, value) => {
                if let Some(value) = value.filter(|_| phase == Phase::Prepare) {
                    self.link.set_busy_timeout_ms(value.trim().parse().unwrap_or(0));
                }
                facts.instead = Some(Instead::BusyTimeout);
                true
            }
            _ => false,
        }
    }

    fn objection(&self, phase: Phase, context: &AuthContext<'_>) -> Option<String> {
        match context.action {
            _ if self.protects_change_log.load(Ordering::Relaxed) && changes_the_log(context) => Some(
                "the table _orion_changes holds the change feed and is read-only; PRAGMA change_feed = off removes it".to_owned(),
            ),
            AuthAction::Attach { filename: "" } if phase == Phase::Step => self.vacuum_objection(),
            AuthAction::Attach { .. } if phase == Phase::Step => {
                Some("VACUUM INTO is not allowed here".to_owned())
            }
            AuthAction::Attach { .. }
            | AuthAction::Unknown {
                code: ffi::SQLITE_ATTACH,
                ..
            } => Some("ATTACH is not allowed here: attached databases are not supported".to_owned()),
            AuthAction::Detach { .. }
            | AuthAction::Unknown {
                code: ffi::SQLITE_DETACH,
                ..
            } => Some("DETACH is not allowed here".to_owned()),
            AuthAction::Function { function_name } if is_denied_function(function_name) => {
                Some(format!("the function {function_name}() is not allowed here"))
            }
            AuthAction::Pragma {
                pragma_name,
                pragma_value: Some(_),
            } if pragma_name.eq_ignore_ascii_case("writable_schema") => Some(format!(
                "PRAGMA {pragma_name} cannot be set here: load a sqlite3 dump with `orion cli`, or import the database file with `orion db import`"
            )),
            AuthAction::Pragma {
                pragma_name,
                pragma_value: Some(_),
            } if matches!(pragmas::rule(pragma_name).1, Rule::Refused | Rule::Off) => Some(format!(
                "PRAGMA {pragma_name} cannot be set here: it would affect more than this database"
            )),
            _ => None,
        }
    }

    /// VACUUM writes every page that is in use in one transaction.
    fn vacuum_objection(&self) -> Option<String> {
        let bytes = self.link.bytes_in_use()?;
        let most = self.link.transaction_bytes();
        (bytes > most).then(|| {
            format!(
                "VACUUM would write {bytes} bytes in one transaction, the limit is {most}; \
                 an admin can run `orion db vacuum`, or raise transaction_bytes with `orion db set-limits`"
            )
        })
    }
}

impl crate::vfs::Surroundings for Policy {
    fn scope(&self) -> &std::sync::Mutex<Scope> {
        &self.scope
    }

    fn has_right(&self, right: &str, table: &str) -> bool {
        let Some(rights) = self.rights.lock().clone() else {
            return true;
        };
        let action = match right {
            "data_read" => Action::DataRead,
            "data_add" => Action::DataAdd,
            _ => Action::DataUpdate,
        };
        rights
            .permissions()
            .check(action, Some(table))
            .map_err(|reason| self.deny(reason))
            .is_ok()
    }

    fn format_level(&self) -> u32 {
        self.link.backend().format_level()
    }

    fn inputs(&self) -> Option<&crate::vfs::Inputs> {
        Some(self.link.inputs())
    }
}

fn acts_when_prepared(action: &AuthAction<'_>) -> bool {
    match *action {
        AuthAction::Pragma {
            pragma_name,
            pragma_value: Some(_),
        } => pragmas::acts_when_prepared(pragma_name),
        _ => false,
    }
}

fn is_denied_function(name: &str) -> bool {
    const DENIED: [&str; 3] = ["fts3_tokenizer", "load_extension", "sqlite_log"];
    DENIED.iter().any(|denied| name.eq_ignore_ascii_case(denied))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_names_of_tables_are_kept_and_no_long_one() {
        let mut tables = Tables::default();
        assert_eq!(tables.bit_of(&"t".repeat(NAME_BYTES_MAX + 1)), 1 << OTHERS);
        for number in (0..100).chain(0..100) {
            assert_eq!(tables.bit_of(&number.to_string()), 1 << number.min(OTHERS));
        }
        assert_eq!(tables.0.len(), OTHERS);
    }
}
