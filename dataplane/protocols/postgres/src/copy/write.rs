//! Writes the rows of a COPY TO.

use super::SIGNATURE;
use crate::error::Error;
use orion_api::Value;
use orion_sql_compiler::{Column, Copy, CopyFormat};
use orion_sql_types::{Zone, binary, raw, text};

/// The characters that the text format writes as a backslash and a letter.
pub(super) const ESCAPES: [(u8, u8); 6] = [
    (8, b'b'),
    (12, b'f'),
    (b'\n', b'n'),
    (b'\r', b'r'),
    (b'\t', b't'),
    (11, b'v'),
];

pub(super) fn header(copy: &Copy, columns: &[Column]) -> Vec<u8> {
    let mut out = Vec::new();
    match copy.format {
        CopyFormat::Binary => out.extend(SIGNATURE.iter().chain(&[0; 8])),
        _ if copy.has_header => {
            for (index, column) in columns.iter().enumerate() {
                field(column.name.as_bytes(), copy, false, &mut out);
                out.push(if index + 1 == columns.len() {
                    b'\n'
                } else {
                    copy.delimiter
                });
            }
        }
        _ => {}
    }
    out
}

pub(super) fn row(
    row: &[Value],
    copy: &Copy,
    columns: &[Column],
    zone: &Zone,
    out: &mut Vec<u8>,
) -> Result<(), Error> {
    if copy.format == CopyFormat::Binary {
        out.extend((columns.len() as i16).to_be_bytes());
        return row
            .iter()
            .zip(columns)
            .try_for_each(|(value, column)| Ok(binary::output_with_length(raw(value), column.ty, out)?));
    }
    for (index, (value, column)) in row.iter().zip(columns).enumerate() {
        match value {
            Value::Null => out.extend(copy.null.as_bytes()),
            value => {
                let text = text::output(raw(value), column.ty, zone)?;
                let is_forced =
                    copy.force_quote.contains(&column.name) || (columns.len() == 1 && text == "\\.");
                field(text.as_bytes(), copy, is_forced, out);
            }
        }
        out.push(if index + 1 == columns.len() {
            b'\n'
        } else {
            copy.delimiter
        });
    }
    Ok(())
}

fn field(text: &[u8], copy: &Copy, is_forced: bool, out: &mut Vec<u8>) {
    if copy.format == CopyFormat::Text {
        for &byte in text {
            match ESCAPES.iter().find(|it| it.0 == byte) {
                Some((_, letter)) => out.extend([b'\\', *letter]),
                None if byte == b'\\' || byte == copy.delimiter => out.extend([b'\\', byte]),
                None => out.push(byte),
            }
        }
    } else if is_forced
        || text == copy.null.as_bytes()
        || text
            .iter()
            .any(|byte| [copy.delimiter, copy.quote, b'\n', b'\r'].contains(byte))
    {
        out.push(copy.quote);
        for &byte in text {
            out.extend((byte == copy.quote || byte == copy.escape).then_some(copy.escape));
            out.push(byte);
        }
        out.push(copy.quote);
    } else {
        out.extend(text);
    }
}
