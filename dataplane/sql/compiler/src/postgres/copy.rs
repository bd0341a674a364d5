//! COPY from and to the client. The front end reads and writes the data.

use crate::analyze::Analyzer;
use crate::reader::{self, Reader};
use crate::schema::{Rule, no_column};
use crate::sql::{list, names};
use crate::{Column, Schema};
use orion_sql_types::{Error, Result, state, text};

/// The format of the data of a COPY.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the names are PostgreSQL's")]
pub enum CopyFormat {
    Text,
    Csv,
    Binary,
}

/// The direction and the options of a COPY.
#[derive(Clone, Debug)]
pub struct Copy {
    /// For COPY FROM, an INSERT of one row in PostgreSQL's dialect, with a parameter for each column.
    pub insert: Option<String>,
    /// The format.
    pub format: CopyFormat,
    /// Whether the first line has the names of the columns.
    pub has_header: bool,
    /// What separates the values.
    pub delimiter: u8,
    /// What encloses a value of CSV.
    pub quote: u8,
    /// What comes before a quote within a value of CSV.
    pub escape: u8,
    /// What stands for NULL.
    pub null: String,
    /// The columns whose values CSV always quotes.
    pub force_quote: Vec<String>,
    /// The columns in which CSV has no NULL.
    pub force_not_null: Vec<String>,
    /// The columns in which CSV's NULL may be quoted.
    pub force_null: Vec<String>,
}

pub(crate) fn translate(
    reader: &mut Reader,
    analyzer: &mut Analyzer<'_>,
    schema: &Schema,
) -> Result<Vec<String>> {
    let (mut steps, mut insert) = (Vec::new(), None);
    if reader.take("(") {
        let rows = analyzer.query(&*reader.query()?)?;
        steps.push(analyzer.result(rows)?);
        reader.expect(")")?;
    } else {
        let (path, mut columns) = (reader.path()?, reader.names()?);
        let table = schema.table(&path)?;
        if columns.is_empty() {
            let stored = table
                .columns
                .iter()
                .filter(|column| column.clause(&Rule::Generated).is_none());
            columns = stored.map(|column| column.name.clone()).collect();
        }
        let name = path
            .iter()
            .map(|part| crate::sql::quoted(part))
            .collect::<Vec<_>>()
            .join(".");
        if reader.sees("FROM") {
            for name in &columns {
                let ty = table.columns[table.position(name).ok_or_else(|| no_column(table, name))?].ty;
                analyzer.plan.columns.push(Column::new(name, ty));
            }
            let row = list((1..=columns.len()).map(|number| format!("${number}")));
            let text = format!(
                "INSERT INTO {name} ({}) OVERRIDING SYSTEM VALUE VALUES ({row})",
                names(&columns)
            );
            // The client should learn of a mistake before it sends the data.
            if crate::translate(&text, schema, &orion_sql_types::Zone::default(), &[])?
                .steps
                .len()
                > 1
            {
                return Err(Error::unsupported(
                    "COPY into a table that has a trigger for statements",
                ));
            }
            insert = Some(text);
        } else {
            let rows = reader::read(&format!("SELECT {} FROM {name}", names(&columns)), |it| {
                analyzer.query(&*it.query()?)
            })?;
            steps.push(analyzer.result(rows)?);
        }
    }
    if !reader.take(if insert.is_some() {
        "FROM STDIN"
    } else {
        "TO STDOUT"
    }) {
        let message = "COPY works only FROM STDIN and TO STDOUT; for a file of the client, use psql's \\copy";
        return Err(Error::new(state::FEATURE_NOT_SUPPORTED, message));
    }
    let copy = options(reader, &analyzer.plan.columns)?;
    (analyzer.plan.tag, analyzer.plan.copy) = ("COPY", Some(Copy { insert, ..copy }));
    Ok(steps)
}

/// Reads the options in parentheses, or in the older syntax without them.
fn options(reader: &mut Reader, columns: &[Column]) -> Result<Copy> {
    let invalid = |message: &str| Error::new(state::INVALID_PARAMETER_VALUE, format_args!("COPY {message}"));
    reader.take("WITH");
    let is_list = reader.take("(");
    let (mut format, mut has_header, mut null) = (CopyFormat::Text, false, None);
    let (mut letters, mut forced) = ([None; 3], [Vec::new(), Vec::new(), Vec::new()]);
    while !reader.is_at_end() && !reader.sees(")") {
        let old = reader
            .take_any(&["FORCE QUOTE", "FORCE NOT NULL", "FORCE NULL"])
            .map(|words| words.replace(' ', "_").to_lowercase());
        let name = old.map_or_else(|| reader.name(), Ok)?;
        reader.take("AS");
        let has_value = is_list && !reader.sees(",") && !reader.sees(")");
        let place = |names: [&str; 3]| names.iter().position(|it| *it == name);
        if let Some(index) = place(["force_quote", "force_not_null", "force_null"]) {
            forced[index] = match reader.take("*") {
                true => columns.iter().map(|column| column.name.clone()).collect(),
                false if is_list => reader.names()?,
                false => reader.list(&mut Reader::name)?,
            };
        } else if let Some(index) = place(["delimiter", "quote", "escape"]) {
            letters[index] = match reader.constant()?.as_bytes() {
                [letter] if !b"\r\n".contains(letter) => Some(*letter),
                _ => return Err(invalid(&format!("{name} must be a single one-byte character"))),
            };
        } else {
            let value = (has_value || matches!(&*name, "null" | "encoding"))
                .then(|| reader.constant())
                .transpose()?;
            match (&*name, value.as_deref().map(str::to_ascii_lowercase).as_deref()) {
                ("format", Some("text")) => format = CopyFormat::Text,
                ("format", Some("csv")) | ("csv", None) => format = CopyFormat::Csv,
                ("format", Some("binary")) | ("binary", None) => format = CopyFormat::Binary,
                ("header", value) if let Some(is_on) = value.map_or(Some(true), text::boolean) => {
                    has_header = is_on
                }
                ("null", _) => null = value,
                ("freeze", _) | ("encoding", Some("utf8" | "utf-8")) => {}
                (_, value) => {
                    return Err(Error::unsupported(format!(
                        "the option {name} {} of COPY",
                        value.unwrap_or_default()
                    )));
                }
            }
        }
        reader.take(",");
    }
    if is_list {
        reader.expect(")")?;
    }
    if let Some(name) = forced
        .iter()
        .flatten()
        .find(|name| columns.iter().all(|column| column.name != **name))
    {
        return Err(invalid(&format!("has no column \"{name}\"")));
    }
    let (is_csv, [delimiter, quote, escape]) = (format == CopyFormat::Csv, letters);
    if !is_csv && (quote.or(escape).is_some() || forced.iter().any(|names| !names.is_empty())) {
        return Err(invalid("has these options only for CSV"));
    }
    let (delimiter, quote) = (
        delimiter.unwrap_or(if is_csv { b',' } else { b'\t' }),
        quote.unwrap_or(b'"'),
    );
    let null = null.unwrap_or_else(|| if is_csv { "" } else { "\\N" }.to_owned());
    let is_reserved = if is_csv {
        delimiter == quote
    } else {
        matches!(delimiter, b'\\' | b'.' | b'a'..=b'z' | b'0'..=b'9')
    };
    if is_reserved || null.bytes().any(|byte| [delimiter, b'\r', b'\n'].contains(&byte)) {
        return Err(invalid("cannot have this delimiter"));
    }
    let [force_quote, force_not_null, force_null] = forced;
    let escape = escape.unwrap_or(quote);
    Ok(Copy {
        insert: None,
        format,
        has_header,
        delimiter,
        quote,
        escape,
        null,
        force_quote,
        force_not_null,
        force_null,
    })
}
