//! Writes the pieces of SQLite's SQL.

pub(crate) use orion_lexer::names::{quoted, string};
use orion_sql_types::{Value, text};

pub(crate) fn list<T: AsRef<str>>(items: impl IntoIterator<Item = T>) -> String {
    let mut list = String::new();
    for (index, item) in items.into_iter().enumerate() {
        list.extend([if index == 0 { "" } else { ", " }, item.as_ref()]);
    }
    list
}

/// A list of quoted names.
pub(crate) fn names(names: &[String]) -> String {
    list(names.iter().map(|name| quoted(name)))
}

pub(crate) fn literal(value: &Value) -> String {
    match value {
        Value::Null => "NULL".to_owned(),
        Value::Integer(integer @ 0..) => integer.to_string(),
        Value::Integer(integer) => format!("({integer})"),
        // SQLite's own parser may miss the last bit of a longer number.
        Value::Real(real) if real.to_string().len() <= 15 && real.is_finite() => format!("({real:?})"),
        Value::Real(real) => format!("pg('_cast text float8', '{real:e}')"),
        Value::Text(text) => string(text),
        Value::Blob(bytes) => format!("x'{}'", text::hex(bytes)),
    }
}

/// The highest number of a parameter.
pub(crate) fn parameter_count(sql: &str) -> usize {
    let marks = orion_lexer::tokens(sql).filter(|(at, _)| &sql[at.clone()] == "?");
    let number = |(at, _): (std::ops::Range<usize>, _)| {
        let digits = sql[at.end..].bytes().take_while(u8::is_ascii_digit).count();
        sql[at.end..][..digits].parse().ok()
    };
    marks.filter_map(number).max().unwrap_or(0)
}
