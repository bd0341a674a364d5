//! The paths, request bodies and replies of rqlite's HTTP API.

use memchr::memmem::find;
use serde::Deserialize;

use super::outcome::{Outcome, transport_error};
use super::payload::Random;
use super::workload::Bodies;

/// A write that is acknowledged after its commit, as in Orion. A queued write would be acknowledged earlier.
pub(crate) const EXECUTE: &str = "/db/execute";
/// Like [`EXECUTE`], with all statements in one transaction.
pub(crate) const TRANSACTION: &str = "/db/execute?transaction";
/// The cheapest read that sees every acknowledged write. The level `strong` would also write to the log.
pub(crate) const QUERY: &str = "/db/query?level=linearizable";
/// A read that involves no other node.
pub(crate) const LOCAL_QUERY: &str = "/db/query?level=none";

/// A body is a list of statements. A statement is a list of its SQL and its parameters.
pub(crate) const BODIES: Bodies = Bodies {
    insert: [
        br#"[["INSERT INTO bench_insert (payload) VALUES (?)",""#,
        br#""]]"#,
    ],
    select: [br#"[["SELECT payload FROM bench_select WHERE id = ?","#, b"]]"],
    values: [br#"[["INSERT INTO bench_insert (payload) VALUES ('"#, br#"')"]]"#],
    write_bulk,
};

fn write_bulk(random: &mut Random, rows: u32, out: &mut Vec<u8>) {
    let [before, after] = BODIES.insert;
    out.extend_from_slice(before);
    for row in 0..rows {
        if row > 0 {
            out.extend_from_slice(br#""],["INSERT INTO bench_insert (payload) VALUES (?)",""#);
        }
        random.write_payload(out);
    }
    out.extend_from_slice(after);
}

#[derive(Deserialize)]
struct Reply {
    #[serde(default)]
    results: Vec<StatementResult>,
    error: Option<String>,
}

#[derive(Deserialize)]
struct StatementResult {
    error: Option<String>,
}

/// Classifies a reply. As with Hrana, a successful reply is recognized without parsing, so that the client
/// spends about the same CPU time on both servers.
pub(crate) fn judge(code: u16, body: &[u8]) -> Outcome {
    if !(200..300).contains(&code) {
        return transport_error(code, body);
    }
    let has_results = body.starts_with(br#"{"results":[{"#) && body.trim_ascii_end().ends_with(b"}]}");
    if has_results && find(body, br#""error""#).is_none() {
        return Outcome::Done;
    }
    let Ok(reply) = serde_json::from_slice::<Reply>(body) else {
        return Outcome::Unknown("MALFORMED_REPLY".into());
    };
    if reply.error.is_some() {
        // Replication or forwarding failed, possibly after the write reached the log.
        Outcome::Unknown("RQLITE_REQUEST_ERROR".into())
    } else if reply.results.iter().any(|result| result.error.is_some()) {
        Outcome::Refused("RQLITE_STATEMENT_ERROR".into())
    } else if reply.results.is_empty() {
        Outcome::Unknown("MISSING_RESULTS".into())
    } else {
        Outcome::Done
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_results_without_errors_are_operations() {
        let unknown = |code: &str| Outcome::Unknown(code.into());
        for (body, outcome) in [
            (r#"{"results":[{}]}"#, Outcome::Done),
            (r#"{"results":[{"values":[["error"]]}]}"#, Outcome::Done),
            (r#"{ "results": [ {"rows_affected": 1} ] }"#, Outcome::Done),
            (
                r#"{"results":[{"rows_affected":1},{"error":"full"}]}"#,
                Outcome::Refused("RQLITE_STATEMENT_ERROR".into()),
            ),
            (
                r#"{"results":[],"error":"timeout"}"#,
                unknown("RQLITE_REQUEST_ERROR"),
            ),
            (r#"{"results":[]}"#, unknown("MISSING_RESULTS")),
            (r#"{"results":[{"rows"#, unknown("MALFORMED_REPLY")),
        ] {
            assert_eq!(judge(200, body.as_bytes()), outcome, "{body}");
        }
        assert_eq!(judge(503, b"no leader"), unknown("HTTP_503"));
    }
}
