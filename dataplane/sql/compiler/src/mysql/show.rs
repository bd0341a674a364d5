//! SHOW and DESCRIBE, as queries of `information_schema`.

use super::lexer::{Lexer, quoted, string};
use super::syntax::is_among;
use crate::Schema;
use crate::reader::{self, Reader};
use crate::sql::list;
use orion_sql_types::{Error, Result};
use sqlparser::tokenizer::Token;

/// The words after SHOW, the relation, and each column of the result with its source. `{}` is the database.
#[rustfmt::skip]
const SHOWS: [(&str, &str, &str); 18] = [
    ("DATABASES,SCHEMAS", "SCHEMATA", "Database=SCHEMA_NAME"),
    ("TABLES", "TABLES", "Tables_in_{}=TABLE_NAME"),
    ("FULL TABLES", "TABLES", "Tables_in_{}=TABLE_NAME,Table_type"),
    ("TABLE STATUS", "TABLES", "Name=TABLE_NAME,Engine,Version,Row_format,Rows=TABLE_ROWS,Avg_row_length,Data_length,\
        Max_data_length,Index_length,Data_free,Auto_increment,Create_time,Update_time,Check_time,\
        Collation=TABLE_COLLATION,Checksum,Create_options,Comment=TABLE_COMMENT"),
    ("COLUMNS,FIELDS", "COLUMNS", "Field=COLUMN_NAME,Type=COLUMN_TYPE,Null=IS_NULLABLE,Key=COLUMN_KEY,\
        Default=COLUMN_DEFAULT,Extra"),
    ("FULL COLUMNS,FULL FIELDS", "COLUMNS", "Field=COLUMN_NAME,Type=COLUMN_TYPE,Collation=COLLATION_NAME,\
        Null=IS_NULLABLE,Key=COLUMN_KEY,Default=COLUMN_DEFAULT,Extra,Privileges,Comment=COLUMN_COMMENT"),
    ("INDEX,INDEXES,KEYS", "STATISTICS", "Table=TABLE_NAME,Non_unique,Key_name=INDEX_NAME,Seq_in_index,Column_name,\
        Collation,Cardinality,Sub_part,Packed,Null=NULLABLE,Index_type,Comment,Index_comment,Visible=IS_VISIBLE,Expression"),
    ("CREATE TABLE", "_DEFINITIONS", "Table=TABLE_NAME,Create Table=DEFINITION"),
    ("CREATE VIEW", "_DEFINITIONS", "View=TABLE_NAME,Create View=DEFINITION,character_set_client,collation_connection"),
    ("COLLATION", "COLLATIONS", "Collation=COLLATION_NAME,Charset=CHARACTER_SET_NAME,Id,Default=IS_DEFAULT,\
        Compiled=IS_COMPILED,Sortlen,Pad_attribute"),
    ("CHARACTER SET,CHARSET", "CHARACTER_SETS", "Charset=CHARACTER_SET_NAME,Description,\
        Default collation=DEFAULT_COLLATE_NAME,Maxlen"),
    ("ENGINES,STORAGE ENGINES", "ENGINES", "Engine,Support,Comment,Transactions,XA,Savepoints"),
    ("STATUS,SESSION STATUS,GLOBAL STATUS", "_STATUS", "Variable_name,Value"),
    ("TRIGGERS", "TRIGGERS", "Trigger=TRIGGER_NAME,Event=EVENT_MANIPULATION,Table=EVENT_OBJECT_TABLE,\
        Statement=ACTION_STATEMENT,Timing=ACTION_TIMING,Created,sql_mode,Definer,character_set_client,collation_connection,\
        Database Collation=DATABASE_COLLATION"),
    ("CREATE TRIGGER", "TRIGGERS", "Trigger=TRIGGER_NAME,sql_mode,SQL Original Statement=_DEFINITION,character_set_client,\
        collation_connection,Database Collation=DATABASE_COLLATION,Created"),
    ("PROCEDURE STATUS", "ROUTINES", "Name=ROUTINE_NAME,Db=ROUTINE_SCHEMA,Type=ROUTINE_TYPE"),
    ("FUNCTION STATUS", "ROUTINES", "Name=ROUTINE_NAME,Db=ROUTINE_SCHEMA,Type=ROUTINE_TYPE"),
    ("EVENTS", "EVENTS", "Name=EVENT_NAME,Db=EVENT_SCHEMA"),
];

/// The query that stands for a statement, if it is one of these.
pub(crate) fn query(text: &str, schema: &Schema) -> Result<Option<String>> {
    let mut words = Lexer::new(text.as_bytes()).map(|it| &text[it.1]);
    let (first, second) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
    let explains = is_among(
        second,
        "SELECT INSERT REPLACE UPDATE DELETE WITH ( ANALYZE FORMAT",
    );
    if is_among(first, "SHOW") || (is_among(first, "DESCRIBE DESC EXPLAIN") && !explains) {
        return reader::read_in(&crate::Mysql, text, |reader| show(reader, schema)).map(Some);
    }
    Ok(None)
}

/// Reads LIKE or WHERE, and returns a WHERE clause or nothing.
pub(crate) fn filter(reader: &mut Reader, column: &str) -> Result<String> {
    Ok(match reader.take_any(&["LIKE", "WHERE"]) {
        Some("LIKE") => format!(
            "WHERE {} LIKE {}",
            quoted(column),
            reader.spelled(Reader::expr)?.1
        ),
        Some(_) => format!("WHERE {}", reader.spelled(Reader::expr)?.1),
        None => String::new(),
    })
}

fn show(reader: &mut Reader, schema: &Schema) -> Result<String> {
    let is_show = reader.take_any(&["SHOW", "DESCRIBE", "DESC", "EXPLAIN"]) == Some("SHOW");
    let found = match is_show {
        true => SHOWS
            .iter()
            .find(|it| it.0.split(',').any(|words| reader.take(words))),
        false => SHOWS.iter().find(|it| it.1 == "COLUMNS"),
    };
    let Some(mut kind) = found.copied() else {
        let words = [reader.name()?, reader.name().unwrap_or_default()].join(" ");
        return Err(Error::unsupported(format_args!(
            "SHOW {}",
            words.trim_end().to_ascii_uppercase()
        )));
    };
    let (relation, mut path) = (kind.1, Vec::new());
    if matches!(relation, "COLUMNS" | "STATISTICS" | "_DEFINITIONS") {
        reader.take_any(&["FROM", "IN"]);
        path = reader.path()?;
    }
    if reader.take_any(&["FROM", "IN"]).is_some() {
        let database = reader.name()?;
        schema.name_of(&[database, String::new()])?;
    }
    let mut own = String::new();
    if kind.0 == "CREATE TRIGGER" {
        own = format!(
            "WHERE TRIGGER_NAME = {}",
            string(&schema.name_of(&reader.path()?)?)
        );
    }
    if !path.is_empty() {
        let table = schema.table(&path)?;
        own = format!("WHERE TABLE_NAME = {} COLLATE utf8mb4_bin", string(&table.name));
        match (kind.0, &table.view) {
            ("CREATE TABLE", Some(_)) => {
                kind = *SHOWS.iter().find(|it| it.0 == "CREATE VIEW").unwrap_or(&kind)
            }
            ("CREATE VIEW", None) => return Err(Error::unsupported("SHOW CREATE VIEW of a table")),
            _ => {}
        }
    }
    let columns = kind.2.split(',').map(|it| it.split_once('=').unwrap_or((it, it)));
    let named = |(name, source): (&str, &'static str)| (name.replace("{}", schema.database()), source);
    let mut columns: Vec<(String, &str)> = columns.map(named).collect();
    // The first column of these has the pattern in its name.
    if reader.sees("LIKE")
        && (kind.0.ends_with("TABLES") || relation == "SCHEMATA")
        && let Token::SingleQuotedString(pattern) = &reader.parser.peek_nth_token_ref(1).token
    {
        columns[0].0 += &format!(" ({pattern})");
    }
    let items = list(
        columns
            .iter()
            .map(|(name, source)| format!("`{source}` AS {}", quoted(name))),
    );
    let filter = filter(
        reader,
        if relation == "TRIGGERS" {
            "Table"
        } else {
            &columns[0].0
        },
    )?;
    Ok(format!(
        "SELECT * FROM (SELECT {items} FROM information_schema.{relation} {own}) AS shown {filter}"
    ))
}
