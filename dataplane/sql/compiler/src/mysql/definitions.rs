//! A table's definition in MySQL's terms, as SHOW CREATE TABLE and `information_schema` show it.

use super::collations::{BINARY, BYTES, CASELESS, is_default, set_of};
use super::lexer::{quoted, string, unquoted};
use crate::schema::{Clause, Column, Index, Part, Role, Rule, Schema, Table};
use orion_sql_types::Type;
use orion_sql_types::mysql::{Class, Name};

/// The method of a FULLTEXT index.
pub(crate) const FULLTEXT: &str = "FULLTEXT";

/// The parser of a FULLTEXT index that splits text into pairs of letters.
pub(crate) const NGRAM: &str = "ngram";

/// SQLite's indexes share one namespace, so an index is stored as `table/name`.
pub(crate) fn key_name(key: &Index) -> &str {
    match key.role {
        Role::Primary => "PRIMARY",
        _ => key.name.split_once('/').map_or(&key.name, |it| it.1),
    }
}

/// The keys of a table in MySQL's order.
pub(crate) fn keys(schema: &Schema, table: &Table) -> Vec<Index> {
    let mut keys = schema.keys(table);
    sort_keys(table, &mut keys);
    keys
}

/// Sorts keys as MySQL does after each change of a table. Keys of one rank keep their order.
pub(crate) fn sort_keys(table: &Table, keys: &mut [Index]) {
    keys.sort_by_key(|key| {
        (
            key.role != Role::Primary,
            !key.is_unique,
            !is_required(table, key) && key.is_unique,
            key.options.is_empty,
        )
    });
}

/// Whether no column of a key can be NULL.
pub(crate) fn is_required(table: &Table, key: &Index) -> bool {
    let is_required = |name: &String| {
        table
            .position(name)
            .is_some_and(|at| table.columns[at].is_required())
    };
    key.predicate.is_none() && key.columns().is_some_and(|names| names.iter().all(is_required))
}

pub(crate) fn collation(ty: Type) -> Option<&'static str> {
    let name = if ty.traits.is_caseless { CASELESS } else { BINARY };
    matches!(ty.class(), Class::Text | Class::Other).then_some(name)
}

pub(crate) fn table_collation(table: &Table) -> &str {
    match table.extras.collation.as_str() {
        "" if table.extras.is_caseless => CASELESS,
        "" => BINARY,
        declared => declared,
    }
}

/// The character set and the collation of a column as they were declared.
pub(crate) fn declared(column: &Column) -> Option<(&str, &str)> {
    collation(column.ty).map(|own| {
        with_set(if column.extras.collation.is_empty() {
            own
        } else {
            &column.extras.collation
        })
    })
}

fn with_set(collation: &str) -> (&str, &str) {
    (set_of(collation), collation)
}

/// The column of a part of a key, also if only its prefix counts.
pub(crate) fn column_of(key: &Index, position: usize) -> Option<String> {
    let part = &key.parts[position];
    let prefixed = || {
        crate::schema::tokens::tokens(&part.sql)
            .get(1)?
            .names()
            .into_iter()
            .next()
    };
    part.column()
        .or_else(|| prefixed().filter(|_| key.options.classes.contains_key(&position)))
}

/// The expression of a part of a key, in parentheses.
pub(crate) fn expression(part: &Part) -> String {
    part.source
        .clone()
        .filter(|source| source.starts_with('('))
        .unwrap_or_else(|| format!("({})", part.sql))
}

pub(crate) fn column_type(column: &Column) -> String {
    match column.ty.traits.name {
        Some(name) if name.has_members() => format!(
            "{}({})",
            name.word(),
            Vec::from_iter(column.extras.members.iter().map(|it| string(it))).join(",")
        ),
        _ => column.ty.mysql_definition(),
    }
}

/// The text of a default, a check or a generated column. That of another dialect stays as it is.
pub(crate) fn source(clause: &Clause) -> &str {
    clause.source.as_ref().unwrap_or(&clause.expression)
}

/// A default as `information_schema` has it, and whether it is computed.
pub(crate) fn default(column: &Column) -> Option<(String, bool)> {
    let text = source(column.clause(&Rule::Default)?);
    Some(match text.strip_prefix('(').and_then(|it| it.strip_suffix(')')) {
        Some(expression) => (expression.to_owned(), true),
        None if text.len() > 1 && text.starts_with('\'') && text.ends_with('\'') => (
            String::from_utf8_lossy(&unquoted(text.as_bytes())).into_owned(),
            false,
        ),
        None => (text.to_owned(), text.starts_with("CURRENT_")),
    })
}

/// How a generated column was declared.
pub(crate) fn storage(column: &Column) -> &'static str {
    if column.extras.is_virtual {
        "VIRTUAL"
    } else {
        "STORED"
    }
}

/// CURRENT_TIMESTAMP with the places of a type.
pub(crate) fn clock(ty: Type) -> String {
    match ty.places() {
        Some(places @ 1..) => format!("CURRENT_TIMESTAMP({places})"),
        _ => "CURRENT_TIMESTAMP".to_owned(),
    }
}

fn column(table: &Table, column: &Column) -> String {
    let (name, generated) = (column.ty.mysql_name(), column.clause(&Rule::Generated));
    let own = declared(column).and_then(|(set, collation)| match collation == table_collation(table) {
        true => (!is_default(collation)).then(|| format!("COLLATE {collation}")),
        false => Some(format!("CHARACTER SET {set} COLLATE {collation}")),
    });
    let shows_null = !column.is_required() && !name.is_long() && generated.is_none();
    let default = column
        .clause(&Rule::Default)
        .map(source)
        .or(shows_null.then_some("NULL"));
    let parts = [
        Some(format!("  {} {}", quoted(&column.name), column_type(column))),
        own,
        generated.map(|it| format!("GENERATED ALWAYS AS ({}) {}", source(it), storage(column))),
        match column.is_required() {
            true => Some("NOT NULL".to_owned()),
            false => (name == Name::Timestamp).then(|| "NULL".to_owned()),
        },
        default.map(|it| format!("DEFAULT {it}")),
        (column.extras.updates_time).then(|| format!("ON UPDATE {}", clock(column.ty))),
        column.numbering.map(|_| "AUTO_INCREMENT".to_owned()),
        Some(&column.extras.comment)
            .filter(|it| !it.is_empty())
            .map(|it| format!("COMMENT {}", string(it))),
    ];
    Vec::from_iter(parts.into_iter().flatten()).join(" ")
}

fn key(key: &Index) -> String {
    let parts = key.parts.iter().enumerate().map(|(position, part)| {
        let name = column_of(key, position).map_or_else(|| expression(part), |name| quoted(&name));
        let prefix = key
            .options
            .classes
            .get(&position)
            .map(|length| format!("({length})"))
            .unwrap_or_default();
        name + &prefix + if part.is_descending { " DESC" } else { "" }
    });
    let head = match key.role {
        Role::Primary => "PRIMARY KEY".to_owned(),
        _ => format!(
            "{}KEY {}",
            if key.is_unique {
                "UNIQUE "
            } else if key.options.method == FULLTEXT {
                "FULLTEXT "
            } else {
                ""
            },
            quoted(key_name(key))
        ),
    };
    let comment = Some(&key.options.remark)
        .filter(|text| !text.is_empty())
        .map(|text| format!(" COMMENT {}", string(text)));
    format!(
        "  {head} ({}){}{}",
        Vec::from_iter(parts).join(","),
        if key.options.parser == NGRAM {
            " /*!50100 WITH PARSER `ngram` */ "
        } else {
            ""
        },
        comment.unwrap_or_default()
    )
}

pub(crate) fn create(schema: &Schema, table: &Table) -> String {
    let names = |names: &[String]| crate::sql::list(names.iter().map(|it| quoted(it)));
    if let Some(view) = &table.view {
        let columns = Vec::from_iter(table.columns.iter().map(|it| it.name.clone()));
        let query = view.source.as_ref().unwrap_or(&view.query);
        return format!(
            "CREATE SQL SECURITY INVOKER VIEW {} ({}) AS {query}",
            quoted(&table.name),
            names(&columns)
        );
    }
    let mut lines = Vec::from_iter(table.columns.iter().map(|it| column(table, it)));
    lines.extend(keys(schema, table).iter().map(key));
    let mut constraints = schema.constraints(table);
    constraints.sort_by_key(|it| (it.clause.rule == Rule::Check, it.name.clone()));
    for constraint in constraints {
        let (name, clause) = (quoted(&constraint.name), constraint.clause);
        match &clause.rule {
            Rule::Check => lines.push(format!("  CONSTRAINT {name} CHECK ({})", source(clause))),
            Rule::Foreign(to) => {
                let actions = [("DELETE", to.on_delete.0), ("UPDATE", to.on_update.0)].into_iter();
                let actions = actions
                    .filter(|it| it.1 != "NO ACTION")
                    .map(|it| format!(" ON {} {}", it.0, it.1));
                lines.push(format!(
                    "  CONSTRAINT {name} FOREIGN KEY ({}) REFERENCES {} ({}){}",
                    names(&clause.columns),
                    quoted(&to.table),
                    names(&schema.referenced_columns(clause)),
                    String::from_iter(actions)
                ));
            }
            _ => {}
        }
    }
    let collation = table_collation(table);
    let named = (collation == CASELESS || !(is_default(collation) || collation == BYTES))
        .then(|| format!(" COLLATE={collation}"));
    let options = named.into_iter().chain(
        table
            .extras
            .table_options
            .iter()
            .map(|(name, value)| format!(" {name}={value}")),
    );
    let comment = Some(&table.extras.comment).filter(|it| !it.is_empty());
    format!(
        "CREATE {}TABLE {} (\n{}\n) ENGINE=InnoDB DEFAULT CHARSET={}{}{}",
        if table.is_temporary { "TEMPORARY " } else { "" },
        quoted(&table.name),
        lines.join(",\n"),
        set_of(collation),
        String::from_iter(options),
        comment
            .map(|it| format!(" COMMENT={}", string(it)))
            .unwrap_or_default()
    )
}
