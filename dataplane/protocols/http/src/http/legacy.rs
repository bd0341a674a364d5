//! `POST /` and `POST /{database}`: the batch API of the oldest clients, which predates Hrana.
//!
//! The request is `{"statements": ["SELECT 1", {"q": "SELECT ?", "params":
//! [1]}]}`. The reply is an array with one `{"results": {"columns", "rows"}}` or `{"error": {"message"}}` for
//! each statement. Several statements run in one transaction. If it cannot begin or commit, every statement
//! gets that error. If a statement ends the transaction, the remaining ones do not run. Values are plain
//! JSON, including integers, because this format has no typed values. Blobs are `{"base64": …}`.

use super::body::Arrival;
use super::cohort;
use super::headers::Asked;
use super::path::InPath;
use super::pipeline::write_reply;
use super::state::{Http, json, parse, text_of};
use super::status::HttpError;
use crate::hrana::{Databases, ERROR_TEXT_BYTES, Outcomes};
use axum::extract::{Request, State};
use axum::response::Response;
use base64::Engine;
use base64::engine::general_purpose::STANDARD_PAD_INDIFFERENT as BASE64;
use bytes::Bytes;
use orion_api::hrana::{
    self, Batch, BatchResult, Condition, NamedArg, Outcome, PipelineRequest, REQUESTS_MAX, Statement,
    StatementResult, Step,
};
use orion_api::json::NonFinite;
use orion_api::{Code, Value};
use orion_sqlite::sql::reply_bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::iter::{once, repeat};
use std::pin::pin;
use std::sync::Arc;

/// The description of the expected body, for error messages.
const BODY: &str = "a batch of statements";

/// The deepest valid nesting: body, statement list, statement, parameters, blob.
const DEPTH_MAX: usize = 5;

#[derive(Deserialize)]
#[serde(expecting = "an object with a list of statements")]
struct LegacyRequest {
    statements: Vec<LegacyStatement>,
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "a statement is a text, or an object with q and params")]
enum LegacyStatement {
    Text(String),
    Query {
        q: String,
        #[serde(default)]
        params: Params,
    },
}

#[derive(Default, Deserialize)]
#[serde(untagged)]
enum Params {
    #[default]
    None,
    Positional(Vec<Plain>),
    Named(BTreeMap<String, Plain>),
}

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Plain {
    Null,
    Bool(bool),
    Integer(i64),
    Real(f64),
    Text(String),
    Blob { base64: String },
    NonFinite(NonFinite),
}

#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
enum LegacyReply {
    Results {
        columns: Vec<String>,
        rows: Vec<Vec<Plain>>,
    },
    Error {
        message: String,
    },
}

pub(super) async fn batch<D: Databases>(
    State(http): State<Arc<Http<D>>>,
    InPath(path): InPath,
    request: Request,
) -> Result<Response, HttpError> {
    let (parts, body) = request.into_parts();
    let mut body = Arrival::of(&parts, body);
    let understand = |asked: &mut Asked, body: &[u8]| {
        asked.refuse_key()?;
        read(text_of(body, BODY)?)
    };
    let (admitted, (statements, _)) = http
        .receive(path.as_deref(), &parts, &mut body, understand, |(_, values)| {
            *values
        })
        .await?;
    let _permit = http.permit(&admitted.database, None)?;
    let count = statements.len();
    let batch = match count > 1 {
        true => in_transaction(statements),
        false => single(statements),
    };
    let pipeline = PipelineRequest {
        baton: None,
        requests: vec![hrana::Request::Batch(batch), hrana::Request::Close],
    };
    let options = &admitted.asked.options;
    let answer = cohort::stage(pin!(http.service.pipeline(&admitted.database, pipeline, options))).await?;
    http.note_answer(&admitted, &answer);
    let replies = || match answer.outcomes {
        Outcomes::Fresh(outcomes) => match outcomes.into_iter().next() {
            Some(Outcome::Ok(hrana::Response::Batch(result))) => replies(result, count),
            Some(Outcome::Error(error)) => failed(&error, count),
            _ => Vec::new(),
        },
        Outcomes::Stored(_) => Vec::new(),
    };
    write_reply(answer.share, "application/json", |buffer| {
        json(buffer, &replies())
    })
}

/// Parses a body into its statements and the approximate number of its values.
///
/// The values are counted before parsing. Each can be a few bytes of text but needs hundreds in memory,
/// because serde buffers an untagged value to determine its type.
fn read(text: &str) -> Result<(Vec<Statement>, usize), HttpError> {
    let Some(values) = commas(text) else {
        let message = format!("the body is not {BODY}: it is nested more than {DEPTH_MAX} deep");
        return Err(HttpError::new(Code::HranaProtoError, message));
    };
    if values > REQUESTS_MAX {
        let message = format!(
            "the body is not {BODY}: it has more than {REQUESTS_MAX} statements and parameters; split it into several requests"
        );
        return Err(HttpError::new(Code::HranaProtoError, message));
    }
    let request: LegacyRequest = parse(text.as_bytes(), BODY)?;
    let statements = request.statements.into_iter().map(statement);
    Ok((statements.collect::<Result<_, _>>()?, values))
}

/// Counts the commas outside strings, which approximates the number of values. Returns `None` if the nesting
/// is too deep, because nested lists need no commas.
fn commas(text: &str) -> Option<usize> {
    let (mut commas, mut depth, mut is_string) = (0, 0usize, false);
    let mut bytes = text.bytes();
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_string = !is_string,
            // A backslash occurs only in strings, and the byte after it never ends the string.
            b'\\' => {
                bytes.next();
            }
            _ if is_string => {}
            b',' => commas += 1,
            b'[' | b'{' if depth == DEPTH_MAX => return None,
            b'[' | b'{' => depth += 1,
            b']' | b'}' => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    Some(commas)
}

fn statement(statement: LegacyStatement) -> Result<Statement, HttpError> {
    Ok(match statement {
        LegacyStatement::Text(sql) => Statement::new(sql),
        LegacyStatement::Query { q, params } => match params {
            Params::None => Statement::new(q),
            Params::Positional(values) => {
                let args = values.into_iter().map(value).collect::<Result<_, _>>()?;
                Statement::new(q).with_args(args)
            }
            Params::Named(values) => {
                let named = |(name, plain)| value(plain).map(|value| NamedArg { name, value });
                Statement {
                    named_args: values.into_iter().map(named).collect::<Result<_, _>>()?,
                    ..Statement::new(q)
                }
            }
        },
    })
}

fn value(plain: Plain) -> Result<Value, HttpError> {
    Ok(match plain {
        Plain::Null => Value::Null,
        Plain::Bool(flag) => Value::Integer(i64::from(flag)),
        Plain::Integer(number) => Value::Integer(number),
        Plain::Real(number) => Value::Real(number),
        Plain::NonFinite(number) => number.into(),
        Plain::Text(text) => Value::Text(text),
        Plain::Blob { base64 } => Value::Blob(Bytes::from(BASE64.decode(base64).map_err(|error| {
            let message = format!("the body is not {BODY}: invalid base64: {error}");
            HttpError::new(Code::HranaProtoError, message)
        })?)),
    })
}

fn single(statements: Vec<Statement>) -> Batch {
    let steps = statements.into_iter().map(|stmt| Step {
        condition: None,
        stmt,
    });
    Batch {
        steps: steps.collect(),
    }
}

/// Wraps the statements in BEGIN and COMMIT, or ROLLBACK on failure. Each statement runs only if the previous
/// one succeeded and left the transaction open.
///
/// INVARIANT: the added COMMIT either covers all statements or does not run, so its error applies to each of
/// them. Tested by `a_legacy_batch_that_ends_its_transaction_is_told_what_was_done`.
fn in_transaction(statements: Vec<Statement>) -> Batch {
    let mut steps = vec![Step {
        condition: None,
        stmt: Statement::new("BEGIN"),
    }];
    let commit = Statement::new("COMMIT");
    for (before, stmt) in (0..).zip(statements.into_iter().chain([commit])) {
        let is_open = Condition::Not(Box::new(Condition::IsAutocommit));
        steps.push(Step {
            condition: Some(Condition::And(vec![Condition::Ok(before), is_open])),
            stmt,
        });
    }
    let committed = u32::try_from(steps.len() - 1).unwrap_or(u32::MAX);
    steps.push(Step {
        condition: Some(Condition::Error(committed)),
        stmt: Statement::new("ROLLBACK"),
    });
    Batch { steps }
}

/// Returns one reply for each of `count` statements, skipping the steps that [`in_transaction`] added.
fn replies(mut batch: BatchResult, count: usize) -> Vec<LegacyReply> {
    let (mut skip, own) = (0, [0, count + 1]);
    if count > 1 {
        // If BEGIN or COMMIT failed, nothing was applied, whatever the statements returned.
        let mut errors = own
            .iter()
            .filter_map(|step| batch.step_errors.get_mut(*step)?.take());
        if let Some(error) = errors.next() {
            return failed(&error, count);
        }
        skip = 1;
    }
    let steps = batch.step_results.into_iter().zip(batch.step_errors);
    steps
        .skip(skip)
        .take(count)
        .map(|step| match step {
            (Some(result), _) => results(result),
            (None, Some(error)) => LegacyReply::Error {
                message: error.message,
            },
            (None, None) => LegacyReply::Error {
                message: "not run: an earlier statement failed or ended the transaction".to_owned(),
            },
        })
        .collect()
}

/// Returns `error` for all `count` statements, none of which was applied.
///
/// LIMIT: a long message appears only once, because its memory was reserved only once.
fn failed(error: &hrana::Error, count: usize) -> Vec<LegacyReply> {
    let others = match reply_bytes(&error.message) <= ERROR_TEXT_BYTES {
        true => &error.message,
        false => "not applied: see the error of the first statement",
    };
    let messages = once(error.message.as_str()).chain(repeat(others));
    let reply = |message: &str| LegacyReply::Error {
        message: message.to_owned(),
    };
    messages.take(count).map(reply).collect()
}

fn results(result: StatementResult) -> LegacyReply {
    let row = |row: Vec<Value>| row.into_iter().map(plain).collect();
    LegacyReply::Results {
        columns: result
            .cols
            .into_iter()
            .map(|column| column.name.unwrap_or_default())
            .collect(),
        rows: result.rows.into_iter().map(row).collect(),
    }
}

fn plain(value: Value) -> Plain {
    match value {
        Value::Null => Plain::Null,
        Value::Integer(number) => Plain::Integer(number),
        Value::Real(number) => NonFinite::of(number).map_or(Plain::Real(number), Plain::NonFinite),
        Value::Text(text) => Plain::Text(text),
        Value::Blob(bytes) => Plain::Blob {
            base64: BASE64.encode(bytes),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uncommitted_statements_have_no_results() {
        // BEGIN, two statements, COMMIT, ROLLBACK.
        let of = |failed: usize| {
            let error = hrana::Error::new(Code::Unavailable, "the disk is full");
            let mut batch = BatchResult {
                step_results: vec![Some(StatementResult::default()); 5],
                step_errors: vec![None; 5],
                ..BatchResult::default()
            };
            batch.step_results[failed] = None;
            batch.step_errors[failed] = Some(error);
            replies(batch, 2)
        };
        let is_error = |reply: &LegacyReply| match reply {
            LegacyReply::Error { message } => message == "the disk is full",
            LegacyReply::Results { .. } => false,
        };
        for failed in [0, 3] {
            let replies = of(failed);
            assert!(
                replies.len() == 2 && replies.iter().all(is_error),
                "step {failed}"
            );
        }
        let replies: Vec<bool> = of(2).iter().map(is_error).collect();
        assert_eq!(replies, [false, true], "a statement's own error is its own");
    }

    #[test]
    fn a_long_error_is_reported_once() {
        // The second is long only as JSON.
        for long in ["n".repeat(100_000), "\u{1}".repeat(90)] {
            let replies = failed(&hrana::Error::new(Code::Corrupt, &long), 1000);
            let text = serde_json::to_string(&replies).expect("JSON");
            let long = serde_json::to_string(&long).expect("JSON");
            assert_eq!(text.matches(&long).count(), 1);
            assert_eq!(text.matches(r#"{"error":"#).count(), 1000);
        }
    }

    #[test]
    fn blobs_come_with_padding_or_without() {
        for base64 in ["AA", "AA=="].map(str::to_owned) {
            let blob = value(Plain::Blob { base64 }).ok();
            assert_eq!(blob, Some(Value::Blob(Bytes::from_static(&[0]))));
        }
    }

    #[test]
    fn values_are_counted_and_commas_in_texts_are_not() {
        let text = r#"{"statements":["a,b\",,",{"q":"\\","params":[1,2,3]}]}"#;
        assert_eq!(commas(text), Some(4));
        let deepest = r#"{"statements":[{"q":"[[","params":[{"base64":""}]}]}"#;
        assert_eq!(commas(deepest), Some(1));
        assert_eq!(commas(r#"{"statements":[[[[[]]]]]}"#), None);
    }
}
