//! Enforces a token's rights by table.
//!
//! A statement needs the right for everything that it does, also through views, triggers and foreign keys.
//! What a module does for its virtual table is not checked.
//!
//! INVARIANT: a cached statement is used only under the rights with which it was prepared, because SQLite
//! calls the authorizer only then. Tested by `two_tokens_alternate_on_each_statement`.

use super::connection::Connection;
use super::facts::Facts;
use super::schema_change::SchemaChange;
use orion_api::permissions::Action::{self, *};
use orion_api::permissions::Permissions;
use orion_libsqlite::{BUILDS_INDEX, MAY_DELETE, USES_TABLE};
use rusqlite::hooks::{AuthAction, AuthContext};
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, LazyLock};

/// Every token may read these. They show the schema and its counters, or check what they read.
const PUBLIC: &[&str] = &[
    "generate_series",
    "json_each",
    "json_tree",
    "jsonb_each",
    "jsonb_tree",
    "pragma_foreign_key_list",
    "pragma_index_info",
    "pragma_index_list",
    "pragma_index_xinfo",
    "pragma_table_info",
    "pragma_table_list",
    "pragma_table_xinfo",
    "spatial_nearest",
    "spatial_within",
    "sqlite_master",
    "sqlite_sequence",
    "sqlite_stat1",
    "sqlite_temp_master",
    "vector_top_k",
];

/// The table functions of extensions prepare their queries with the token's rights.
fn is_public(table: &str) -> bool {
    let functions = orion_extension::table_functions().map(|function| function.name);
    PUBLIC
        .iter()
        .copied()
        .chain(functions)
        .any(|it| it.eq_ignore_ascii_case(table))
}

/// A pragma that does nothing, and fails unless the token may read the table in its argument.
pub(super) const MAY_READ: &str = "orion_may_read";

/// The rights by table of one token.
#[derive(Debug, PartialEq, Eq)]
pub struct Rights {
    permissions: Permissions,
    /// An SQL comment that stands for the permissions, and that no client can know.
    tag: String,
}

impl Rights {
    /// Prepares permissions for their use on connections.
    pub fn new(permissions: Permissions) -> Rights {
        static SECRET: LazyLock<RandomState> = LazyLock::new(RandomState::new);
        let [high, low] = [0, 1].map(|half| SECRET.hash_one((half, &permissions)));
        Rights {
            tag: format!("/*{high:x}.{low:x}*/"),
            permissions,
        }
    }

    /// What they allow.
    pub fn permissions(&self) -> &Permissions {
        &self.permissions
    }

    /// The text under which a statement is prepared and cached.
    pub(super) fn tagged(&self, sql: &str) -> String {
        [&self.tag, sql].concat()
    }

    /// Checks one call of the authorizer. `own` is the table that the statement creates or drops.
    pub(super) fn check(
        &self,
        context: &AuthContext<'_>,
        is_nested: bool,
        is_in_transaction: bool,
        own: &mut Option<String>,
    ) -> Result<(), String> {
        let on_all = |action: Action| self.permissions.check(action, None);
        // These would let a token reach other tables: later, under another name, or through a module.
        let all_data = || Action::DATA.into_iter().try_for_each(on_all);
        let on = |action: Action, table: &str| {
            if action != DataRead && orion_lexer::names::is_of_actions(table) {
                all_data()?;
            }
            self.permissions.check(action, Some(table))
        };
        let before = own.clone();
        let is_own = |table: &str| before.as_deref() == Some(table);
        let is_schema = |table: &str| matches!(table, "sqlite_master" | "sqlite_temp_master");
        match context.action {
            AuthAction::Pragma {
                pragma_name: MAY_READ,
                pragma_value: Some(table),
            } => on(DataRead, table),
            AuthAction::Function {
                function_name: "sqlite_rename_table",
            } => all_data(),
            // VACUUM does not call the authorizer before it runs.
            AuthAction::Attach { .. } => on_all(SchemaUpdate),
            _ if is_nested => Ok(()),
            // This names an item of a FROM clause, which may be a common table expression. A table is checked below.
            AuthAction::Read { column_name: "", .. }
                if context.database_name.is_none() || context.accessor.is_some() =>
            {
                Ok(())
            }
            // The constraints of a new table name its columns. A FROM clause still needs the right.
            AuthAction::Read { table_name, .. } if is_own(table_name) => Ok(()),
            AuthAction::Read {
                table_name: table, ..
            }
            | AuthAction::Unknown {
                code: USES_TABLE,
                arg1: Some(table),
                ..
            } => match is_public(table) {
                true => Ok(()),
                false => on(DataRead, table),
            },
            // No client can write the schema's table but by a statement for the schema.
            AuthAction::Insert { table_name }
            | AuthAction::Update { table_name, .. }
            | AuthAction::Delete { table_name }
                if is_schema(table_name) || is_own(table_name) =>
            {
                Ok(())
            }
            AuthAction::Insert { table_name } => on(DataAdd, table_name),
            AuthAction::Update { table_name, .. } => on(DataUpdate, table_name),
            AuthAction::Delete { table_name: table }
            | AuthAction::Unknown {
                code: MAY_DELETE,
                arg1: Some(table),
                ..
            } => on(DataDelete, table),
            AuthAction::CreateView { view_name } | AuthAction::DropView { view_name }
                if view_name
                    .to_ascii_lowercase()
                    .starts_with(orion_lexer::names::ROUTINE) =>
            {
                *own = Some(view_name.to_owned());
                on_all(SchemaUpdate).and_then(|()| all_data())
            }
            AuthAction::CreateTable { table_name: table }
            | AuthAction::CreateTempTable { table_name: table }
            | AuthAction::CreateView { view_name: table }
            | AuthAction::CreateTempView { view_name: table } => {
                *own = Some(table.to_owned());
                on(SchemaAdd, table)
            }
            AuthAction::DropTable { table_name: table }
            | AuthAction::DropTempTable { table_name: table }
            | AuthAction::DropView { view_name: table }
            | AuthAction::DropTempView { view_name: table }
            | AuthAction::DropVtable {
                table_name: table, ..
            } => {
                *own = Some(table.to_owned());
                on(SchemaDelete, table)
            }
            AuthAction::CreateVtable { table_name, .. } => {
                on(SchemaAdd, table_name).and_then(|()| all_data())
            }
            AuthAction::CreateTrigger { table_name, .. }
            | AuthAction::CreateTempTrigger { table_name, .. } => {
                on(SchemaUpdate, table_name).and_then(|()| all_data())
            }
            AuthAction::CreateIndex { index_name, .. } | AuthAction::CreateTempIndex { index_name, .. }
                if index_name.starts_with("sqlite_autoindex_") =>
            {
                Ok(())
            }
            AuthAction::DropTrigger { table_name, .. } | AuthAction::DropTempTrigger { table_name, .. }
                if is_own(table_name) =>
            {
                Ok(())
            }
            AuthAction::AlterTable { table_name, .. }
            | AuthAction::CreateIndex { table_name, .. }
            | AuthAction::CreateTempIndex { table_name, .. }
            | AuthAction::DropIndex { table_name, .. }
            | AuthAction::DropTempIndex { table_name, .. }
            | AuthAction::DropTrigger { table_name, .. }
            | AuthAction::DropTempTrigger { table_name, .. }
            | AuthAction::Analyze { table_name }
            | AuthAction::Unknown {
                code: BUILDS_INDEX,
                arg1: Some(table_name),
                ..
            } => on(SchemaUpdate, table_name),
            AuthAction::Pragma { pragma_name, .. }
                if pragma_name.to_ascii_lowercase().ends_with("_check") =>
            {
                on_all(DataRead)
            }
            AuthAction::Pragma {
                pragma_name,
                pragma_value: Some(value),
            } if !super::pragmas::is_harmless(pragma_name, value, is_in_transaction) => on_all(SchemaUpdate)
                .map_err(|why| {
                    format!("PRAGMA {pragma_name} = {value:.20} can bypass the schema's rules, and {why}")
                }),
            // `Connection::check_rights` sees whether a pragma writes. `BUILDS_INDEX` names a REINDEX's table.
            AuthAction::Pragma { .. }
            | AuthAction::Reindex { .. }
            | AuthAction::Select
            | AuthAction::Recursive
            | AuthAction::Function { .. }
            | AuthAction::Transaction { .. }
            | AuthAction::Savepoint { .. } => Ok(()),
            _ => Err("a token with rights by table cannot run this statement".to_owned()),
        }
    }
}

impl Connection {
    /// Sets the rights by table of the statements that follow. `None` allows everything.
    pub fn set_rights(&mut self, rights: Option<Arc<Rights>>) {
        if rights.is_some() || self.rights.is_some() {
            self.policy.set_rights(rights.clone());
            self.rights = rights;
        }
    }

    /// Checks the statements whose work the authorizer does not see.
    pub(super) fn check_rights(
        &self,
        facts: Facts,
        writes: bool,
        change: Option<&SchemaChange>,
    ) -> rusqlite::Result<()> {
        let Some(rights) = &self.rights else { return Ok(()) };
        let check = |action, table| rights.permissions.check(action, table);
        let checked = match change {
            Some(SchemaChange::AlterColumn(alter)) => {
                check(SchemaUpdate, Some(alter.table())).and(check(DataRead, Some(alter.table())))
            }
            Some(change) => check(SchemaUpdate, change.table()),
            None if facts.is_pragma && writes && facts.written == 0 => check(SchemaUpdate, None),
            None => Ok(()),
        };
        checked.map_err(|reason| {
            self.policy.deny(reason);
            super::statement::failure(rusqlite::ffi::SQLITE_AUTH)
        })
    }
}
