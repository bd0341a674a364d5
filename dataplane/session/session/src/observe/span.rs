//! The span of a request, with the attribute names of OpenTelemetry's conventions where they have one.
//!
//! INVARIANT: a span has no SQL, parameter, token, URL or error message, because all of them can hold
//! secrets. Tested by `spans_describe_requests_without_their_secrets`.

use super::observation::{Facts, Observation, Request, Source};
use crate::forward::Verdict;
use crate::wire;
use orion_api::hrana::{Error, Outcome, Response, StatementResult};
use orion_telemetry::traces::{Parent, Span, Tracer};

/// Probes and scrapes arrive every few seconds, and their spans would tell nothing.
const UNTRACED: [&str; 4] = ["/health", "/livez", "/readyz", "/metrics"];

pub(super) fn begin(tracer: &Tracer, source: &Source, request: &Request<'_>) -> Option<Span> {
    let carrier = wire::carrier_of(request.trace);
    let parent = match source {
        _ if request.is_safe() && UNTRACED.contains(&request.path) => return None,
        Source::Client | Source::Peer(_) => Parent::Remote(&carrier),
        Source::Loopback(outer) => Parent::Local(outer.span.as_ref()?),
        // A socket outlives the operation that opened it.
        Source::Socket(..) => Parent::Linked(&carrier),
    };
    Some(tracer.span(parent))
}

pub(super) fn end(observation: &Observation, facts: &Facts) {
    let Some(span) = observation.span.as_ref().filter(|span| span.is_recording()) else {
        return;
    };
    describe_request(span, observation, facts);
    describe_reply(span, facts);
    span.end(observation.name(facts));
}

fn describe_request(span: &Span, observation: &Observation, facts: &Facts) {
    span.set("orion.node", observation.observer.node.clone());
    if let Some(client) = observation.client {
        span.set("client.address", client.to_string());
    }
    if let Source::Peer(node) = observation.source {
        span.set("orion.forwarded_from", node.to_string());
    }
    if !matches!(observation.source, Source::Socket(..)) {
        span.set("http.request.method", observation.method);
        if let Some(route) = &facts.route {
            span.set("http.route", route.clone());
        }
    }
    if let Some(database) = &facts.database {
        span.set("db.system.name", "sqlite");
        span.set("db.namespace", database.clone());
    }
}

fn describe_reply(span: &Span, facts: &Facts) {
    let Some(reply) = facts.reply else {
        return span.set("error.type", "cancelled");
    };
    if let Some(status) = reply.status {
        span.set("http.response.status_code", i64::from(status));
    }
    if let Some(code) = reply.code {
        span.set("error.type", code.as_str());
    }
    let of_code = Verdict {
        kind: reply.code.map(orion_api::Code::kind),
        ..Verdict::default()
    };
    if reply
        .status
        .map_or(of_code.is_server_error(), |status| status >= 500)
    {
        span.fail();
    }
    if let Some(statements) = &facts.statements {
        span.set("db.response.returned_rows", statements.returned_rows);
        span.set("orion.affected_rows", statements.affected_rows);
        if let Some(code) = &statements.first_error {
            span.set("db.response.status_code", code.clone());
            span.fail();
        }
    }
}

/// The totals over the statements of a pipeline.
#[derive(Default)]
pub(super) struct Statements {
    returned_rows: i64,
    affected_rows: i64,
    /// The code of the first statement that failed.
    first_error: Option<String>,
}

impl Statements {
    pub(super) fn of(outcomes: &[Outcome]) -> Statements {
        let mut totals = Statements::default();
        for outcome in outcomes {
            match outcome {
                Outcome::Ok(Response::Execute(result)) => totals.add(result),
                Outcome::Ok(Response::Batch(batch)) => {
                    batch.step_results.iter().flatten().for_each(|it| totals.add(it));
                    batch.step_errors.iter().flatten().for_each(|it| totals.fail(it));
                }
                Outcome::Ok(_) => {}
                Outcome::Error(error) => totals.fail(error),
            }
        }
        totals
    }

    fn add(&mut self, result: &StatementResult) {
        self.returned_rows += result.rows.len() as i64;
        self.affected_rows += result.affected_row_count as i64;
    }

    fn fail(&mut self, error: &Error) {
        self.first_error.get_or_insert_with(|| error.code.clone());
    }
}
