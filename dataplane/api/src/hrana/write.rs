//! A fast JSON writer for Hrana results. Its output is byte for byte that of their `Serialize`
//! implementations.
//!
//! serde_json checks every byte of every key for characters to escape, and keys make up most of a result.
//! `Writer` therefore emits the frequent types directly: values, rows and statement results. Everything else
//! goes through `Serialize`.
//!
//! INVARIANT: both paths produce the same bytes. Tested by `outcomes_are_written_as_they_are_serialized`.

use super::value::BASE64;
use super::{BatchResult, Column, Envelope, Outcome, Response, StatementResult};
use crate::Value;
use crate::json::NonFinite;
use base64::Engine;
use serde::Serialize;

/// Appends the `results` of a [`PipelineReply`](super::PipelineReply).
pub fn write_outcomes(out: &mut Vec<u8>, outcomes: &[Outcome]) {
    Writer(out).list(outcomes, Writer::outcome);
}

/// Appends the `orion` object of a reply.
pub fn write_envelope(out: &mut Vec<u8>, envelope: &Envelope) {
    let Envelope {
        node,
        forwarded_from,
        read_policy,
        idempotency,
        session_token,
        freshness,
    } = envelope;
    let mut writer = Writer(out);
    writer.raw(r#"{"node":"#).text(node);
    if let Some(node) = forwarded_from {
        writer.raw(r#","forwarded_from":"#).text(node);
    }
    writer
        .raw(r#","read_policy":""#)
        .raw(read_policy.as_str())
        .raw("\"");
    if let Some(idempotency) = idempotency {
        writer.raw(r#","idempotency":"#).serialized(idempotency);
    }
    if let Some(token) = session_token {
        writer.raw(r#","session_token":"#).text(token);
    }
    if let Some(freshness) = freshness {
        writer
            .raw(r#","freshness":{"applied":"#)
            .integer(freshness.applied);
        writer
            .raw(r#","staleness_ms":"#)
            .integer(freshness.staleness_ms)
            .raw("}");
    }
    writer.raw("}");
}

/// Appends one [`Response`].
pub fn write_response(out: &mut Vec<u8>, response: &Response) {
    Writer(out).response(response);
}

/// Appends a [`CursorEntry::Row`](super::CursorEntry::Row) of these values.
pub fn write_cursor_row(out: &mut Vec<u8>, row: &[Value]) {
    let mut writer = Writer(out);
    writer.raw(r#"{"type":"row","row":"#).row(row);
    writer.raw("}");
}

struct Writer<'a>(&'a mut Vec<u8>);

impl Writer<'_> {
    fn outcome(&mut self, outcome: &Outcome) {
        match outcome {
            Outcome::Ok(response) => self
                .raw(r#"{"type":"ok","response":"#)
                .response(response)
                .raw("}"),
            error => self.serialized(error),
        };
    }

    fn response(&mut self, response: &Response) -> &mut Self {
        match response {
            Response::Execute(result) => {
                self.raw(r#"{"type":"execute","result":"#);
                self.statement(result).raw("}")
            }
            Response::Batch(result) => {
                self.raw(r#"{"type":"batch","result":"#);
                self.batch(result).raw("}")
            }
            Response::Close => self.raw(r#"{"type":"close"}"#),
            other => self.serialized(other),
        }
    }

    fn batch(&mut self, batch: &BatchResult) -> &mut Self {
        self.raw(r#"{"step_results":"#);
        self.list(&batch.step_results, |writer, result| {
            match result {
                Some(result) => writer.statement(result),
                None => writer.raw("null"),
            };
        });
        self.raw(r#","step_errors":"#).serialized(&batch.step_errors);
        self.raw(r#","replication_index":"#)
            .integer_text(batch.replication_index);
        self.raw("}")
    }

    fn statement(&mut self, result: &StatementResult) -> &mut Self {
        self.raw(r#"{"cols":"#).list(&result.cols, Writer::column);
        self.raw(r#","rows":"#)
            .list(&result.rows, |writer, row| writer.row(row));
        self.raw(r#","affected_row_count":"#)
            .integer(result.affected_row_count);
        self.raw(r#","last_insert_rowid":"#)
            .integer_text(result.last_insert_rowid);
        self.raw(r#","replication_index":"#)
            .integer_text(result.replication_index);
        self.raw(r#","rows_read":"#).integer(result.rows_read);
        self.raw(r#","rows_written":"#).integer(result.rows_written);
        self.raw(r#","query_duration_ms":"#)
            .serialized(&result.query_duration_ms);
        if !result.notes.is_empty() {
            self.raw(r#","notes":"#).serialized(&result.notes);
        }
        if let Some(baton) = &result.more_rows {
            self.raw(r#","more_rows":"#).serialized(baton);
        }
        self.raw("}")
    }

    fn column(&mut self, column: &Column) {
        self.raw(r#"{"name":"#).text_or_null(column.name.as_deref());
        self.raw(r#","decltype":"#)
            .text_or_null(column.decltype.as_deref());
        self.raw("}");
    }

    fn row(&mut self, row: &[Value]) {
        self.list(row, Writer::value);
    }

    fn value(&mut self, value: &Value) {
        match value {
            Value::Integer(number) => self
                .raw(r#"{"type":"integer","value":"#)
                .integer_text(Some(*number)),
            Value::Real(number) if !number.is_nan() => match NonFinite::of(*number) {
                Some(infinity) => self.raw(r#"{"type":"float","value":"#).raw(infinity.as_json()),
                None => self.raw(r#"{"type":"float","value":"#).serialized(number),
            },
            Value::Null | Value::Real(_) => self.raw(r#"{"type":"null""#),
            Value::Text(text) => self.raw(r#"{"type":"text","value":"#).text(text),
            Value::Blob(bytes) => self.raw(r#"{"type":"blob","base64":"#).base64(bytes),
        };
        self.raw("}");
    }

    fn list<T>(&mut self, items: &[T], write: impl Fn(&mut Self, &T)) {
        self.raw("[");
        for (index, item) in items.iter().enumerate() {
            if index > 0 {
                self.raw(",");
            }
            write(self, item);
        }
        self.raw("]");
    }

    fn text(&mut self, text: &str) -> &mut Self {
        // RFC 8259, section 7. The loop has no early exit, so that the compiler can vectorize it.
        let is_escaped = |byte: u8| (byte < 0x20) | (byte == b'"') | (byte == b'\\');
        match text.bytes().fold(false, |any, byte| any | is_escaped(byte)) {
            true => self.serialized(text),
            false => self.raw("\"").raw(text).raw("\""),
        }
    }

    fn text_or_null(&mut self, text: Option<&str>) -> &mut Self {
        match text {
            Some(text) => self.text(text),
            None => self.raw("null"),
        }
    }

    fn base64(&mut self, bytes: &[u8]) -> &mut Self {
        self.raw("\"");
        let (start, most) = (self.0.len(), bytes.len().div_ceil(3) * 4);
        self.0.resize(start + most, 0);
        let written = BASE64.encode_slice(bytes, &mut self.0[start..]);
        self.0
            .truncate(start + written.expect("there are four letters for every three bytes"));
        self.raw("\"")
    }

    fn integer_text(&mut self, number: Option<i64>) -> &mut Self {
        match number {
            Some(number) => self.raw("\"").integer(number).raw("\""),
            None => self.raw("null"),
        }
    }

    fn integer(&mut self, number: impl itoa::Integer) -> &mut Self {
        self.raw(itoa::Buffer::new().format(number))
    }

    fn serialized<T: Serialize + ?Sized>(&mut self, value: &T) -> &mut Self {
        serde_json::to_writer(&mut *self.0, value).expect("keys are strings, and memory takes every write");
        self
    }

    #[inline]
    fn raw(&mut self, json: &str) -> &mut Self {
        self.0.extend_from_slice(json.as_bytes());
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_envelope_is_written_as_it_is_serialized() {
        for json in [
            r#"{"node":"a \"b\"","read_policy":"bounded_staleness"}"#,
            r#"{"node":"a","forwarded_from":"b","read_policy":"strong","session_token":"t",
                "idempotency":{"key":"k","request_hash":"00","status":"stored","reused":true},
                "freshness":{"applied":7,"staleness_ms":18446744073709551615}}"#,
        ] {
            let (envelope, mut written) = (serde_json::from_str(json).expect("JSON"), Vec::new());
            write_envelope(&mut written, &envelope);
            assert_eq!(written, serde_json::to_vec(&envelope).expect("JSON"));
        }
    }
}
