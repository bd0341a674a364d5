//! `POST /_api/cursor` runs a query to its end, and cuts its result into batches.

use super::{Needs, refuse};
use crate::call::Call;
use crate::cursors::Cursor;
use crate::error::{BAD_PARAMETER, INVALID_JSON, fail};
use crate::json;
use crate::query::{self, Parsed, Settings};
use crate::value::{entries, get, truth};
use orion_graph::value::map;
use orion_graph::{Context, Result, Value};
use serde::Deserialize;
use std::time::{Duration, Instant};

/// LIMIT: how long a cursor lasts after a request, in seconds, because it holds its whole result.
const LIFETIME_MAX: f64 = 600.0;

/// The parts of the body that are needed before the transaction.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Head {
    query: String,
    options: Option<Limits>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Limits {
    max_runtime: f64,
}

pub(super) fn needs(call: &Call) -> Result<Needs> {
    let head: Head = if call.body.is_empty() {
        Head::default()
    } else {
        serde_json::from_slice(&call.body)
            .or_else(|cause| fail(INVALID_JSON, format!("invalid JSON: {cause}")))?
    };
    let time = head
        .options
        .and_then(|limits| Duration::try_from_secs_f64(limits.max_runtime).ok())
        .filter(|time| !time.is_zero());
    query::parse(&head.query).map(|query| Needs {
        writes: query.writes,
        changes_schema: false,
        time,
        query: Some(query),
    })
}

pub(super) fn run(call: &Call, parsed: &Parsed, context: &mut Context<'_>) -> Result<Cursor> {
    let (body, began) = (call.json(context)?, Instant::now());
    let option = |name: &str| {
        Some(get(&body, name))
            .filter(|value| !value.is_null())
            .unwrap_or_else(|| get(&get(&body, "options"), name))
    };
    refuse(&body, &["memoryLimit"]).and(refuse(&get(&body, "options"), &["profile", "memoryLimit"]))?;
    let size = option("batchSize").as_float().unwrap_or(1000.0) as i64;
    if size < 1 {
        return fail(BAD_PARAMETER, "expecting non-zero value for <batchSize>");
    }
    let settings = Settings {
        parameters: entries(&get(&body, "bindVars")),
        wants_full_count: truth(&option("fullCount")),
    };
    let (mut batches, mut count) = (vec![String::new()], 0);
    let stats = query::run(parsed, &settings, context, &mut |context, value| {
        let text = json::write_within(value, context)?;
        match (batches.last_mut(), count % size) {
            (Some(batch), 0) if count == 0 => *batch += &text,
            (Some(batch), 1..) => batch.extend([",", &text]),
            _ => batches.push(text.clone()),
        }
        count += 1;
        context.emit(text.len() + 1)
    })?;
    if let (Some((number, message)), true) = (context.warnings.first(), truth(&option("failOnWarning"))) {
        return fail(*number, message);
    }
    let warnings = context.warnings.iter().map(|(number, message)| {
        map([
            ("code", i64::from(*number).into()),
            ("message", message.as_str().into()),
        ])
    });
    let counts = [
        ("writesExecuted", &stats.written),
        ("writesIgnored", &stats.ignored),
        ("scanned", &stats.scanned),
    ]
    .map(|(name, count)| (name, count.get().into()));
    let full_count = settings
        .wants_full_count
        .then(|| ("fullCount", stats.full_count.get().unwrap_or(count).into()));
    let stats = map(counts
        .into_iter()
        .chain(full_count)
        .chain([("executionTime", began.elapsed().as_secs_f64().into())]));
    let extra = map([("warnings", Value::from_iter(warnings)), ("stats", stats)]);
    let attributes = json::write(&map([("cached", false.into()), ("extra", extra)]
        .into_iter()
        .chain(truth(&option("count")).then(|| ("count", count.into())))));
    Ok(Cursor {
        batches: batches.into_iter().map(Into::into).collect(),
        attributes: attributes[1..attributes.len() - 1].to_owned(),
        lifetime: Duration::from_secs_f64(
            option("ttl")
                .as_float()
                .filter(|seconds| *seconds > 0.0)
                .unwrap_or(30.0)
                .min(LIFETIME_MAX),
        ),
        allows_retry: truth(&option("allowRetry")),
    })
}
