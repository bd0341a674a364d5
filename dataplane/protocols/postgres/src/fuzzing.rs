//! The entry of the fuzz target for the messages of a client that has logged in.

use crate::sql::Script;
use crate::{Dialect, copy, wire};
use bytes::BytesMut;
use orion_sql_compiler::Schema;
use orion_sql_types::{Type, Zone, binary, raw, text};
use pgwire::messages::{DecodeContext, PgWireFrontendMessage as Received};

const BYTES_MAX: usize = 1 << 16;

/// Decodes messages and their content. Panics if a value does not survive its own formats.
pub fn messages(bytes: &[u8]) {
    let (mut input, mut context) = (BytesMut::from(bytes), DecodeContext::default());
    (context.awaiting_frontend_ssl, context.awaiting_frontend_startup) = (false, false);
    while wire::check(&input, BYTES_MAX).is_ok()
        && let Ok(Some(message)) = Received::decode(&mut input, &context)
    {
        match message {
            Received::Query(message) => statements(&message.query),
            Received::Parse(message) => statements(&message.query),
            Received::Bind(message) => message.parameters.iter().flatten().for_each(|bytes| value(bytes)),
            Received::CopyData(message) => rows(&message.data),
            _ => {}
        }
    }
}

fn statements(text: &str) {
    for dialect in [Dialect::Sqlite, Dialect::Postgres] {
        let mut script = Script::new(text);
        while !script.is_done(dialect) && script.next(dialect, &[]).is_ok() {}
    }
}

fn value(bytes: &[u8]) {
    let utc = Zone::default();
    for ty in Type::all().filter(|ty| ty.shape != orion_sql_types::Shape::Vector) {
        let as_text = std::str::from_utf8(bytes)
            .ok()
            .and_then(|text| text::input(text, ty, &utc).ok());
        for value in as_text.into_iter().chain(binary::input(bytes, ty).ok()) {
            let shown = text::output(raw(&value), ty, &utc).expect("a value has a text");
            assert_eq!(text::input(&shown, ty, &utc).as_ref(), Ok(&value), "{ty}");
            binary::output_with_length(raw(&value), ty, &mut Vec::new()).expect("a value has bytes");
        }
    }
}

/// The rows of a COPY must not depend on where its messages end.
fn rows(data: &[u8]) {
    for options in ["", "CSV HEADER", "CSV ESCAPE '\\'", "BINARY"] {
        let sql = format!("COPY (SELECT 1, 2) TO STDOUT {options}");
        let plan =
            orion_sql_compiler::translate(&sql, &Schema::new(&[]), &Zone::default(), &[]).expect("valid");
        let read = |message_bytes: usize| {
            let (mut rows, mut all) = (
                copy::Rows::new(plan.copy.as_ref()?, &plan.columns, BYTES_MAX),
                Vec::new(),
            );
            for message in data.chunks(message_bytes).chain([&[][..]]) {
                rows.push(message);
                while let Some(row) = rows.next(message.is_empty()).ok()? {
                    all.push(row);
                }
            }
            Some(all)
        };
        assert_eq!(read(1), read(usize::MAX), "{options}");
    }
}
