//! A result as a CSV file for spreadsheets.

use crate::error::Error;
use crate::format;
use csv::{QuoteStyle, Terminator, WriterBuilder};
use orion_api::Value;
use orion_api::hrana::StatementResult;

/// Excel reads a file as UTF-8 only if it begins with this.
const BOM: &str = "\u{feff}";

pub(crate) fn encode(result: &StatementResult) -> Result<Vec<u8>, Error> {
    let names = result
        .cols
        .iter()
        .map(|column| column.name.clone().unwrap_or_default());
    let head = encode_rows(&[names.map(Value::Text).collect()])?;
    Ok([BOM.as_bytes(), &head, &encode_rows(&result.rows)?].concat())
}

/// Encodes lines that can be appended to a file.
pub(crate) fn encode_rows(rows: &[Vec<Value>]) -> Result<Vec<u8>, Error> {
    let mut writer = WriterBuilder::new()
        // Some spreadsheets also split unquoted text at semicolons and tabs.
        .quote_style(QuoteStyle::NonNumeric)
        .terminator(Terminator::CRLF)
        .from_writer(Vec::new());
    for row in rows {
        writer
            .write_record(row.iter().map(field))
            .map_err(Error::internal)?;
    }
    writer.into_inner().map_err(Error::internal)
}

fn field(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::Integer(number) => number.to_string(),
        Value::Real(number) if number.is_finite() => format!("{number:?}"),
        Value::Real(infinite) => orion_api::text::for_spreadsheet(&infinite.to_string()),
        Value::Text(text) => orion_api::text::for_spreadsheet(text),
        Value::Blob(bytes) => format::blob(bytes),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formulas_become_text_and_numbers_stay_numbers() {
        for formula in ["=1+1", "+1", "-1", "@SUM(A1)", " \n=1", "\0=1", "\tx", "＝1"] {
            assert_eq!(field(&Value::Text(formula.into())), format!("'{formula}"));
        }
        assert_eq!(field(&Value::Text("a=1".into())), "a=1");
        assert_eq!(field(&Value::Integer(-1)), "-1");
        assert_eq!(field(&Value::Real(-1e300)), "-1e300");
        assert_eq!(field(&Value::Real(f64::NEG_INFINITY)), "'-inf");
    }
}
