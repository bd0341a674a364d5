//! The form that inserts, updates or deletes one row.
//!
//! INVARIANT: an update sets only the columns that the user has changed, because a browser alters some
//! characters of a field. It is refused if the row is no longer the one that the form showed.

use crate::error::Error;
use crate::extract::{Database, Form};
use crate::format;
use crate::layout::Page;
use crate::table::{self, Column, Table, quoted, with_sizes};
use crate::widgets::{database_url, options};
use aws_lc_rs::digest::{SHA256, digest};
use axum::response::Redirect;
use maud::{Markup, html};
use orion_api::Value;
use serde::Deserialize;
use std::collections::HashMap;

/// LIMIT: a larger value is left as it is.
const VALUE_BYTES_MAX: usize = 64 << 10;

const KINDS: [&str; 5] = ["text", "integer", "real", "blob", "null"];

/// The kind of a column that an insert leaves out.
const DEFAULT: &str = "default";

#[derive(Deserialize)]
pub(crate) struct Fields {
    table: String,
    /// The row's key as JSON. It is empty for a new row.
    key: String,
    /// The query of the list that the user came from.
    back: String,
    #[serde(flatten)]
    others: HashMap<String, String>,
}

/// A table, and the row that is edited with its key.
struct Subject {
    table: Table,
    row: Option<(Vec<Value>, Vec<Value>)>,
}

impl Subject {
    async fn read(database: &Database, fields: &Fields) -> Result<Subject, Error> {
        let table = Table::open(
            &database.client,
            &table::list(&database.client).await?,
            &fields.table,
        )
        .await?;
        if table.key.is_empty() {
            return Err(Error::invalid("The rows of a view cannot be edited here."));
        }
        if fields.key.is_empty() {
            return Ok(Subject { table, row: None });
        }
        let key: Vec<Value> = serde_json::from_str(&fields.key).map_err(Error::invalid)?;
        let (values, name) = (table.values_and_sizes(VALUE_BYTES_MAX), quoted(&table.name));
        let found = table
            .run(
                format!("SELECT {values} FROM {name} WHERE {}", table.is_row()),
                key.clone(),
            )
            .await?;
        let row = found.rows.into_iter().next().ok_or_else(is_gone)?;
        Ok(Subject {
            table,
            row: Some((key, row)),
        })
    }

    /// Changes with the columns and the values.
    fn fingerprint(&self) -> String {
        let columns = Vec::from_iter(self.table.columns.iter().map(|column| &column.name));
        let json = serde_json::to_vec(&(columns, &self.row)).unwrap_or_default();
        format::blob(digest(&SHA256, &json).as_ref())
    }

    /// Each column with the kind and the text that its field starts with, or the reason why it has no field.
    fn fields(&self) -> impl Iterator<Item = (&Column, Result<(&'static str, String), String>)> {
        let mut values = with_sizes(self.row.as_ref().map_or(&[][..], |(_, row)| row));
        self.table.columns.iter().map(move |column| {
            let field = match values.next() {
                _ if column.hidden > 0 => Err("This column is generated.".to_owned()),
                Some((_, bytes)) if bytes > VALUE_BYTES_MAX => Err(format!(
                    "This value has {}, and only SQL can change it.",
                    format::size(bytes as u64)
                )),
                Some((value, _)) => Ok(shown(value)),
                None => Ok((DEFAULT, String::new())),
            };
            (column, field)
        })
    }
}

fn is_gone() -> Error {
    Error::NotFound("The row no longer exists.".to_owned())
}

/// A value's kind, and its text as a browser sends it back.
pub(super) fn shown(value: &Value) -> (&'static str, String) {
    match value {
        Value::Null => ("null", String::new()),
        Value::Integer(number) => ("integer", number.to_string()),
        Value::Real(number) => ("real", format!("{number:?}")),
        Value::Text(text) => (
            "text",
            text.replace("\r\n", "\n")
                .replace('\r', "\n")
                .replace('\0', "\u{fffd}"),
        ),
        Value::Blob(bytes) => ("blob", format::blob(bytes)),
    }
}

pub(super) fn parsed(kind: &str, text: &str) -> Result<Value, &'static str> {
    match kind {
        "text" => Ok(Value::Text(text.to_owned())),
        "integer" => text
            .trim()
            .parse()
            .map(Value::Integer)
            .map_err(|_| "is not a whole number of 64 bits"),
        "real" => text
            .trim()
            .parse()
            .ok()
            .filter(|it: &f64| !it.is_nan())
            .map(Value::Real)
            .ok_or("is not a number"),
        "blob" => {
            let digits = text
                .trim()
                .trim_start_matches(['x', 'X'])
                .trim_matches('\'')
                .chars()
                .map(|it| it.to_digit(16));
            let digits = digits.collect::<Option<Vec<_>>>().filter(|it| it.len() % 2 == 0);
            let digits = digits.ok_or("is not a blob such as x'00ff'")?;
            Ok(Value::Blob(
                digits
                    .chunks(2)
                    .map(|pair| (pair[0] * 16 + pair[1]) as u8)
                    .collect(),
            ))
        }
        "null" if text.is_empty() => Ok(Value::Null),
        _ => Err("has a text, so choose its type"),
    }
}

/// The kind that a field gets when the user types into one without a value.
pub(super) fn usual_kind(column: &Column) -> &'static str {
    let has = |parts: &[&str]| parts.iter().any(|part| column.kind.contains(part));
    match () {
        () if has(&["INT"]) => "integer",
        () if has(&["REAL", "FLOA", "DOUB"]) => "real",
        () if has(&["BLOB"]) => "blob",
        () => "text",
    }
}

/// Only a query is taken from the form, so the address stays that of this database's rows.
fn list_url(database: &Database, fields: &Fields) -> String {
    let pairs: Vec<(String, String)> =
        serde_urlencoded::from_str(fields.back.trim_start_matches('?')).unwrap_or_default();
    format!(
        "{}?{}",
        database_url(&database.name, "/data"),
        serde_urlencoded::to_string(pairs).unwrap_or_default()
    )
}

pub(crate) async fn show(database: Database, Form(fields): Form<Fields>) -> Result<Page, Error> {
    let subject = Subject::read(&database, &fields).await?;
    let is_new = subject.row.is_none();
    let kinds = Vec::from_iter(
        KINDS
            .into_iter()
            .chain(is_new.then_some(DEFAULT))
            .map(str::to_owned),
    );
    let field = |index: usize, column: &Column, (kind, text): (&str, String)| -> Markup {
        html! {
            .field {
                // A parser drops the first line break of the element.
                textarea id={ "value" (index) } name={ "value" (index) } rows="1" spellcheck="false"
                    data-kind=(usual_kind(column)) { "\n" (text) }
                select name={ "kind" (index) } aria-label={ "Type of " (column.name) } { (options(&kinds, kind)) }
            }
        }
    };
    let content = html! {
        form.card.fields method="post" action=(database_url(&database.name, "/row")) data-target="#outcome" {
            h2 { @if is_new { "New row of " } @else { "Edit a row of " } (subject.table.name) }
            @for (name, value) in [("table", &fields.table), ("key", &fields.key), ("back", &fields.back)] {
                input type="hidden" name=(name) value=(value);
            }
            input type="hidden" name="seen" value=(subject.fingerprint());
            @for (index, (column, start)) in subject.fields().enumerate() {
                div {
                    label for={ "value" (index) } { (column.name) }
                    @match start {
                        Ok(start) => (field(index, column, start)),
                        Err(why) => p.hint { (why) },
                    }
                }
            }
            div #outcome .stack {}
            .toolbar {
                button.primary { "Save" }
                a.button href=(list_url(&database, &fields)) { "Cancel" }
                @if !is_new { button.danger name="delete" value="1" data-confirm="Delete this row?" { "Delete" } }
            }
        }
    };
    Ok(Page::of_database(&database.name, "Data", content))
}

pub(crate) async fn submit(database: Database, Form(fields): Form<Fields>) -> Result<Redirect, Error> {
    let subject = Subject::read(&database, &fields).await?;
    let sent = |name: String| fields.others.get(&name).map_or("", String::as_str);
    if sent("seen".to_owned()) != subject.fingerprint() {
        return Err(Error::invalid(
            "The row has changed since this page was loaded, so nothing was saved. Load it again.",
        ));
    }
    let deletes = fields.others.contains_key("delete");
    let (mut names, mut args) = (Vec::new(), Vec::new());
    for (index, (column, start)) in subject.fields().enumerate().filter(|_| !deletes) {
        let (kind, text) = (sent(format!("kind{index}")), sent(format!("value{index}")));
        if start.is_ok_and(|start| (start.0, start.1.as_str()) != (kind, text)) {
            let refuse = |why| {
                Error::Invalid(format!(
                    "The value of \"{}\" {why}. Nothing was saved.",
                    column.name
                ))
            };
            args.push(parsed(kind, text).map_err(refuse)?);
            names.push(quoted(&column.name));
        }
    }
    let (table, back) = (&subject.table, Redirect::to(&list_url(&database, &fields)));
    let (name, columns, marks) = (
        quoted(&table.name),
        names.join(", "),
        vec!["?"; names.len()].join(", "),
    );
    let sql = match &subject.row {
        Some(_) if deletes => format!("DELETE FROM {name} WHERE {}", table.is_row()),
        Some(_) if names.is_empty() => return Ok(back),
        Some(_) => format!(
            "UPDATE {name} SET ({columns}) = ({marks}) WHERE {}",
            table.is_row()
        ),
        None if names.is_empty() => format!("INSERT INTO {name} DEFAULT VALUES"),
        None => format!("INSERT INTO {name} ({columns}) VALUES ({marks})"),
    };
    args.extend(subject.row.iter().flat_map(|(key, _)| key.clone()));
    match table.run(sql, args).await?.affected_row_count {
        0 => Err(Error::invalid(
            "Nothing was changed. The row is gone, or a trigger or a conflict clause has ignored the change.",
        )),
        _ => Ok(back),
    }
}
