//! MySQL's `information_schema`. It describes only the connection's database, and has no statistics.

use super::collations::{self, CASELESS, COLLATIONS, SETS};
use super::definitions::{self, key_name};
use crate::analyze::table_columns;
use crate::postgres::catalog::{Content, Entry};
use crate::schema::definitions::Action;
use crate::schema::{Column, Index, Role, Rule, Schema, Table};
use orion_sql_types::mysql::{Class, Name};
use serde_json::{Value, json};
use std::sync::Arc;

/// A column without a type is a text.
#[rustfmt::skip]
const RELATIONS: [(&str, &str); 22] = [
    ("SCHEMATA", "CATALOG_NAME, SCHEMA_NAME, DEFAULT_CHARACTER_SET_NAME, DEFAULT_COLLATION_NAME, SQL_PATH, DEFAULT_ENCRYPTION"),
    ("TABLES", "TABLE_CATALOG, TABLE_SCHEMA, TABLE_NAME, TABLE_TYPE, ENGINE, VERSION int8, ROW_FORMAT, TABLE_ROWS int8, \
        AVG_ROW_LENGTH int8, DATA_LENGTH int8, MAX_DATA_LENGTH int8, INDEX_LENGTH int8, DATA_FREE int8, \
        AUTO_INCREMENT int8, CREATE_TIME timestamp, UPDATE_TIME timestamp, CHECK_TIME timestamp, TABLE_COLLATION, \
        CHECKSUM int8, CREATE_OPTIONS, TABLE_COMMENT"),
    ("COLUMNS", "TABLE_CATALOG, TABLE_SCHEMA, TABLE_NAME, COLUMN_NAME, ORDINAL_POSITION int8, COLUMN_DEFAULT, \
        IS_NULLABLE, DATA_TYPE, CHARACTER_MAXIMUM_LENGTH int8, CHARACTER_OCTET_LENGTH int8, NUMERIC_PRECISION int8, \
        NUMERIC_SCALE int8, DATETIME_PRECISION int8, CHARACTER_SET_NAME, COLLATION_NAME, COLUMN_TYPE, COLUMN_KEY, EXTRA, \
        PRIVILEGES, COLUMN_COMMENT, GENERATION_EXPRESSION, SRS_ID int8"),
    ("STATISTICS", "TABLE_CATALOG, TABLE_SCHEMA, TABLE_NAME, NON_UNIQUE int8, INDEX_SCHEMA, INDEX_NAME, \
        SEQ_IN_INDEX int8, COLUMN_NAME, COLLATION, CARDINALITY int8, SUB_PART int8, PACKED, NULLABLE, INDEX_TYPE, COMMENT, \
        INDEX_COMMENT, IS_VISIBLE, EXPRESSION"),
    ("TABLE_CONSTRAINTS", "CONSTRAINT_CATALOG, CONSTRAINT_SCHEMA, CONSTRAINT_NAME, TABLE_SCHEMA, TABLE_NAME, \
        CONSTRAINT_TYPE, ENFORCED"),
    ("KEY_COLUMN_USAGE", "CONSTRAINT_CATALOG, CONSTRAINT_SCHEMA, CONSTRAINT_NAME, TABLE_CATALOG, TABLE_SCHEMA, TABLE_NAME, \
        COLUMN_NAME, ORDINAL_POSITION int8, POSITION_IN_UNIQUE_CONSTRAINT int8, REFERENCED_TABLE_SCHEMA, \
        REFERENCED_TABLE_NAME, REFERENCED_COLUMN_NAME"),
    ("REFERENTIAL_CONSTRAINTS", "CONSTRAINT_CATALOG, CONSTRAINT_SCHEMA, CONSTRAINT_NAME, UNIQUE_CONSTRAINT_CATALOG, \
        UNIQUE_CONSTRAINT_SCHEMA, UNIQUE_CONSTRAINT_NAME, MATCH_OPTION, UPDATE_RULE, DELETE_RULE, TABLE_NAME, \
        REFERENCED_TABLE_NAME"),
    ("CHECK_CONSTRAINTS", "CONSTRAINT_CATALOG, CONSTRAINT_SCHEMA, CONSTRAINT_NAME, CHECK_CLAUSE"),
    ("VIEWS", "TABLE_CATALOG, TABLE_SCHEMA, TABLE_NAME, VIEW_DEFINITION, CHECK_OPTION, IS_UPDATABLE, DEFINER, \
        SECURITY_TYPE, CHARACTER_SET_CLIENT, COLLATION_CONNECTION"),
    ("COLLATIONS", "COLLATION_NAME, CHARACTER_SET_NAME, ID int8, IS_DEFAULT, IS_COMPILED, SORTLEN int8, PAD_ATTRIBUTE"),
    ("CHARACTER_SETS", "CHARACTER_SET_NAME, DEFAULT_COLLATE_NAME, DESCRIPTION, MAXLEN int8"),
    ("COLLATION_CHARACTER_SET_APPLICABILITY", "COLLATION_NAME, CHARACTER_SET_NAME"),
    ("ENGINES", "ENGINE, SUPPORT, COMMENT, TRANSACTIONS, XA, SAVEPOINTS"),
    ("_DEFINITIONS", "TABLE_NAME, DEFINITION, CHARACTER_SET_CLIENT, COLLATION_CONNECTION"),
    ("TRIGGERS", "TRIGGER_CATALOG, TRIGGER_SCHEMA, TRIGGER_NAME, EVENT_MANIPULATION, EVENT_OBJECT_CATALOG, \
        EVENT_OBJECT_SCHEMA, EVENT_OBJECT_TABLE, ACTION_ORDER int8, ACTION_CONDITION, ACTION_STATEMENT, ACTION_ORIENTATION, \
        ACTION_TIMING, CREATED timestamp, SQL_MODE, DEFINER, CHARACTER_SET_CLIENT, COLLATION_CONNECTION, \
        DATABASE_COLLATION, _DEFINITION"),
    // The rest have no rows.
    ("_STATUS", "VARIABLE_NAME, VALUE"),
    ("ROUTINES", "SPECIFIC_NAME, ROUTINE_CATALOG, ROUTINE_SCHEMA, ROUTINE_NAME, ROUTINE_TYPE, ROUTINE_DEFINITION, ROUTINE_COMMENT"),
    ("EVENTS", "EVENT_SCHEMA, EVENT_NAME"),
    ("KEYWORDS", "WORD, RESERVED int8"),
    ("COLUMN_STATISTICS", "SCHEMA_NAME, TABLE_NAME, COLUMN_NAME, HISTOGRAM json"),
    ("FILES", "FILE_NAME, FILE_TYPE, TABLESPACE_NAME, LOGFILE_GROUP_NAME, ENGINE, TOTAL_EXTENTS int8, EXTENT_SIZE int8, \
        INITIAL_SIZE int8, EXTRA"),
    ("PARTITIONS", "TABLE_SCHEMA, TABLE_NAME, PARTITION_NAME, TABLESPACE_NAME"),
];

pub(crate) fn find(path: &[String]) -> Option<Entry> {
    let [schema, wanted] = path else { return None };
    let index = RELATIONS
        .iter()
        .position(|it| it.0.eq_ignore_ascii_case(wanted))?;
    let (name, columns) = RELATIONS[index];
    (schema == "information_schema").then_some(Entry {
        name,
        content: Content::Rows(index, columns),
    })
}

/// The rows of each relation as JSON.
pub(crate) fn rows(schema: &Schema) -> Vec<Arc<str>> {
    let mut all = Rows {
        schema,
        rows: Vec::new(),
    };
    for name in ["information_schema", schema.database()] {
        all.add("SCHEMATA", json!(["def", name, "utf8mb4", CASELESS, null, "NO"]));
    }
    for (name, number) in COLLATIONS {
        let (set, default) = (
            collations::set_of(name),
            if collations::is_default(name) { "Yes" } else { "" },
        );
        all.add(
            "COLLATIONS",
            json!([name, set, number, default, "Yes", 0, "NO PAD"]),
        );
        all.add("COLLATION_CHARACTER_SET_APPLICABILITY", json!([name, set]));
    }
    SETS.iter().for_each(|set| all.add("CHARACTER_SETS", json!(set)));
    all.add(
        "ENGINES",
        json!(["InnoDB", "DEFAULT", "Orion", "YES", "NO", "YES"]),
    );
    for table in schema.tables.values().filter(|it| !schema.is_shadow(it)) {
        all.table(table);
    }
    let of = |name: &str| Vec::from_iter(all.rows.iter().filter(|it| it.0 == name).map(|it| &it.1));
    RELATIONS
        .iter()
        .map(|it| json!(of(it.0)).to_string().into())
        .collect()
}

struct Rows<'a> {
    schema: &'a Schema,
    rows: Vec<(&'static str, Value)>,
}

#[rustfmt::skip]
impl Rows<'_> {
    fn add(&mut self, relation: &'static str, row: Value) {
        self.rows.push((relation, row));
    }

    fn table(&mut self, table: &Table) {
        let (db, name, is_table) = (self.schema.database(), &table.name, table.view.is_none());
        let options = table.extras.table_options.iter().map(|(name, value)| format!("{}={value}", name.to_lowercase()));
        // MySQL does not list a temporary table, but describes it.
        self.add(if table.is_temporary { "" } else { "TABLES" }, json!([
            "def", db, name, if is_table { "BASE TABLE" } else { "VIEW" }, is_table.then_some("InnoDB"),
            is_table.then_some(10), is_table.then_some("Dynamic"), null, null, null, null, null, null, null, null, null, null,
            is_table.then(|| definitions::table_collation(table)), null, is_table.then(|| Vec::from_iter(options).join(" ")),
            if is_table { &table.extras.comment } else { "VIEW" },
        ]));
        self.add("_DEFINITIONS", json!([name, definitions::create(self.schema, table), "utf8mb4", CASELESS]));
        if let Some(view) = &table.view {
            let query = view.source.as_ref().unwrap_or(&view.query);
            self.add("VIEWS", json!(["def", db, name, query, "NONE", "NO", "", "INVOKER", "utf8mb4", CASELESS]));
        }
        let keys = definitions::keys(self.schema, table);
        for (column, number) in table_columns(self.schema, table).iter().zip(1..) {
            self.column(table, column, number, &keys);
        }
        keys.iter().for_each(|key| self.key(table, key));
        self.constraints(table);
        let triggers = self.schema.triggers_of(name);
        for (index, trigger) in triggers.iter().enumerate() {
            let Action::Mysql(body, modes) = &trigger.action else { continue };
            let (timing, event) = (if trigger.is_before { "BEFORE" } else { "AFTER" }, &trigger.events[0]);
            let order = triggers[..=index].iter().filter(|other| (other.is_before, &other.events) == (trigger.is_before, &trigger.events));
            let (own, on) = (super::lexer::quoted(&trigger.name), super::lexer::quoted(name));
            self.add("TRIGGERS", json!([
                "def", db, trigger.name, event, "def", db, name, order.count(), null, body, "ROW", timing, null, modes.sql_mode(), "",
                "utf8mb4", CASELESS, CASELESS, format!("CREATE TRIGGER {own} {timing} {event} ON {on} FOR EACH ROW {body}"),
            ]));
        }
    }

    fn column(&mut self, table: &Table, column: &Column, number: usize, keys: &[Index]) {
        let (ty, name) = (column.ty, column.ty.mysql_name());
        let (collation, default) = (definitions::declared(column), definitions::default(column));
        let length = match name {
            Name::Enum => column.extras.members.iter().map(|it| it.chars().count() as u64).max(),
            Name::Set => Some(column.extras.members.join(",").chars().count() as u64),
            _ if name.is_long() => Some((1 << name.bits()) - 1),
            _ => (name > Name::Enum).then_some(ty.traits.width.into()),
        };
        let width = collation.filter(|_| !name.is_long()).map_or(1, |(set, _)| collations::character_bytes(set));
        let octets = length.map(|length| length * width);
        let (digits, scale) = match name {
            _ if ty.fixed().is_some() => ty.fixed().unzip(),
            Name::Decimal => ty.precision().unzip(),
            Name::Float => (Some(12), None),
            Name::Double => (Some(22), None),
            Name::Bit => (Some(ty.traits.width.into()), None),
            _ if name > Name::BigInt => (None, None),
            _ => (Some((name.bits() - u32::from(!ty.traits.is_unsigned)) * 301 / 1000 + 1), Some(0)),
        };
        let has = |key: &Index, count: usize| {
            let names = (0..key.parts.len().min(count)).map(|position| definitions::column_of(key, position));
            names.flatten().any(|name| column.is_named(&name))
        };
        let role = keys.iter().find_map(|key| match key.role {
            Role::Primary => has(key, usize::MAX).then_some("PRI"),
            _ => has(key, 1).then_some(if key.is_unique && key.parts.len() == 1 { "UNI" } else { "MUL" }),
        });
        let generated = column.clause(&Rule::Generated).map(definitions::source);
        let extras = [
            column.numbering.map(|_| "auto_increment".to_owned()),
            default.as_ref().filter(|it| it.1).map(|_| "DEFAULT_GENERATED".to_owned()),
            column.extras.updates_time.then(|| format!("on update {}", definitions::clock(ty))),
            generated.map(|_| format!("{} GENERATED", definitions::storage(column))),
        ];
        self.add("COLUMNS", json!([
            "def", self.schema.database(), table.name, column.name, number, default.map(|it| it.0),
            if column.is_required() { "NO" } else { "YES" }, name.word(), length, octets, digits, scale,
            ty.places().filter(|_| matches!(ty.class(), Class::Datetime | Class::Time)), collation.map(|names| names.0),
            collation.map(|names| names.1), definitions::column_type(column), role.unwrap_or(""), Vec::from_iter(extras.into_iter().flatten()).join(" "),
            "select,insert,update,references", column.extras.comment, generated.unwrap_or(""), null,
        ]));
    }

    fn key(&mut self, table: &Table, key: &Index) {
        let (db, name) = (self.schema.database(), key_name(key));
        if key.is_unique {
            let kind = if key.role == Role::Primary { "PRIMARY KEY" } else { "UNIQUE" };
            self.add("TABLE_CONSTRAINTS", json!(["def", db, name, db, table.name, kind, "YES"]));
        }
        for (part, number) in key.parts.iter().zip(1..) {
            let column = definitions::column_of(key, number - 1);
            let prefix = key.options.classes.get(&(number - 1)).and_then(|length| length.parse::<u32>().ok());
            let is_fulltext = key.options.method == definitions::FULLTEXT;
            let is_required = column.as_ref().and_then(|it| table.position(it)).is_some_and(|at| table.columns[at].is_required());
            self.add("STATISTICS", json!([
                "def", db, table.name, i32::from(!key.is_unique), db, name, number, column,
                (!is_fulltext).then_some(if part.is_descending { "D" } else { "A" }), null, prefix, null,
                if is_required { "" } else { "YES" }, if is_fulltext { "FULLTEXT" } else { "BTREE" }, "", key.options.remark, "YES",
                column.is_none().then(|| definitions::expression(part)),
            ]));
            if key.is_unique {
                self.add("KEY_COLUMN_USAGE", json!(["def", db, name, "def", db, table.name, column, number, null, null, null, null]));
            }
        }
    }

    fn constraints(&mut self, table: &Table) {
        let (schema, db) = (self.schema, self.schema.database());
        for constraint in schema.constraints(table) {
            let (name, clause) = (&constraint.name, constraint.clause);
            if clause.rule == Rule::Check {
                self.add("TABLE_CONSTRAINTS", json!(["def", db, name, db, table.name, "CHECK", "YES"]));
                self.add("CHECK_CONSTRAINTS", json!(["def", db, name, definitions::source(clause)]));
            }
            let Some(to) = clause.reference() else { continue };
            let referenced = schema.referenced_columns(clause);
            let keys = schema.get(&to.table).map(|parent| definitions::keys(schema, parent)).unwrap_or_default();
            let key = keys.iter().find(|key| key.is_key_of(&referenced)).map(key_name);
            self.add("TABLE_CONSTRAINTS", json!(["def", db, name, db, table.name, "FOREIGN KEY", "YES"]));
            self.add("REFERENTIAL_CONSTRAINTS", json!([
                "def", db, name, "def", db, key, "NONE", to.on_update.0, to.on_delete.0, table.name, to.table,
            ]));
            for ((column, other), number) in clause.columns.iter().zip(&referenced).zip(1..) {
                self.add("KEY_COLUMN_USAGE", json!(["def", db, name, "def", db, table.name, column, number, number, db, to.table, other]));
            }
        }
    }
}
