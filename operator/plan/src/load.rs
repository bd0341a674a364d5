//! Runs the script that initializes a database. The caller fetches the script's bytes and sends the request.
//! [`Load`] builds that request and interprets the response.
//!
//! The script runs atomically and at most once. It is one transaction that only an empty database accepts
//! ([`as_one_transaction`]). It also carries an idempotency key, so for one day a node answers a retry with
//! the original result.

use crate::SourceSeen;
use crate::script::{NOT_EMPTY, as_one_transaction, decode};
use aws_lc_rs::digest::{SHA256, digest};
use orion_api::hrana::{Outcome, PipelineRequest, Request, Response};
use orion_api::{Code, Kind, Version};
use orion_crds::Database;
use orion_crds::database::SqlDump;

/// A script that can be run.
#[derive(Debug)]
pub struct Load {
    /// What is sent.
    pub request: PipelineRequest,
    /// Under which key.
    pub idempotency_key: String,
    /// Whether the script may be hidden from users who can read the status.
    is_secret: bool,
}

/// The script that `database` begins with.
pub fn script_of(database: &Database) -> Option<&SqlDump> {
    database.spec.source.as_ref()?.sql_dump.as_ref()
}

impl Load {
    /// These `bytes` for `database`, or why they cannot be run. People know them as `what`.
    pub fn new(database: &Database, script: &SqlDump, what: &str, bytes: Vec<u8>) -> Result<Load, String> {
        if let Some(wanted) = &script.sha256 {
            let sum = digest(&SHA256, &bytes);
            let is: String = sum.as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
            if !wanted.eq_ignore_ascii_case(&is) {
                return Err(format!("the checksum of {what} does not match sqlDump.sha256"));
            }
        }
        let text = decode(&bytes).map_err(|why| format!("{what} cannot be read: {why}"))?;
        let text = as_one_transaction(&text).map_err(|why| format!("the script cannot be run: {why}"))?;
        let sequence = Request::Sequence {
            sql: Some(text),
            sql_id: None,
        };
        let uid = database.metadata.uid.as_deref().unwrap_or_default();
        Ok(Load {
            request: PipelineRequest {
                baton: None,
                requests: vec![sequence, Request::GetAutocommit, Request::Close],
            },
            idempotency_key: format!("source of {uid}"),
            is_secret: script.config_map.is_none(),
        })
    }

    /// Reports errors in full. Use it if every reader of the errors may also read the script.
    pub fn open(self) -> Load {
        Load {
            is_secret: false,
            ..self
        }
    }

    /// What the results say, where the database was at `before`.
    pub fn ran(&self, results: &[Outcome], before: Version) -> SourceSeen {
        match results {
            [Outcome::Error(error), ..] if before != Version(0) && error.message == NOT_EMPTY => {
                refused_script("a script can run only in an empty database".into(), before)
            }
            [Outcome::Error(error), ..] => {
                let what = self.visible_error(&error.code, &error.message);
                refused_script(format!("the script has an error: {what}"), before)
            }
            [
                _,
                Outcome::Ok(Response::GetAutocommit { is_autocommit: true }),
                ..,
            ] => SourceSeen::Loaded,
            _ => refused_script("the script leaves a transaction open".into(), before),
        }
    }

    /// What it means that the request was not taken. None: it is to be sent again.
    pub fn was_refused(
        &self,
        (kind, code): (Kind, Option<Code>),
        message: &str,
        before: Version,
    ) -> Option<SourceSeen> {
        match kind {
            // An earlier text of the script ran.
            _ if code == Some(Code::IdempotencyConflict) => Some(SourceSeen::Loaded),
            Kind::Invalid | Kind::Quota | Kind::Forbidden => {
                let why = self.visible_error(code.map_or("an error", Code::as_str), message);
                Some(refused_script(
                    format!("the group refuses the script: {why}"),
                    before,
                ))
            }
            _ => None,
        }
    }

    /// INVARIANT: an error message of a secret script is never published, because SQLite quotes the text that
    /// it cannot parse. Tested by `an_error_says_nothing_of_a_secret`.
    fn visible_error<'a>(&self, code: &'a str, message: &'a str) -> &'a str {
        if self.is_secret { code } else { message }
    }
}

/// That a script does not run, in a database that was at `before`. One that fails leaves nothing there, so
/// what is there is from elsewhere, or from a run whose outcome got lost.
pub fn refused_script(why: String, before: Version) -> SourceSeen {
    SourceSeen::Refused(match before {
        Version(0) => why,
        _ => format!(
            "the database already contains data, possibly from this script; to keep the data, delete this object with deletionPolicy Retain and apply it again with adopt and without source ({why})"
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use orion_api::hrana;

    fn load(is_secret: bool) -> Load {
        Load {
            request: PipelineRequest {
                baton: None,
                requests: Vec::new(),
            },
            idempotency_key: String::new(),
            is_secret,
        }
    }

    #[test]
    fn an_error_says_nothing_of_a_secret() {
        let message = "near \"hunter2\": syntax error";
        let error = hrana::Error {
            message: message.into(),
            code: "SQLITE_ERROR".into(),
            extended_code: None,
        };
        let kind = (Kind::Invalid, Some(Code::InvalidRequest));
        let visible_error = |is_secret| {
            let load = load(is_secret);
            let results = [Outcome::Error(error.clone())];
            let whole = load.was_refused(kind, message, Version(0));
            format!("{:?} {whole:?}", load.ran(&results, Version(3)))
        };
        assert_eq!(
            visible_error(false).matches("hunter2").count(),
            2,
            "{}",
            visible_error(false)
        );
        assert!(!visible_error(true).contains("hunter2") && visible_error(true).contains("SQLITE_ERROR"));
    }

    #[test]
    fn an_unanswered_load_is_sent_again() {
        let load = load(false);
        let lost = (Kind::CommitUnknown, Some(Code::CommitUnknown));
        assert_eq!(load.was_refused(lost, "lost", Version(0)), None);
        let ran = (Kind::Conflict, Some(Code::IdempotencyConflict));
        assert_eq!(load.was_refused(ran, "", Version(9)), Some(SourceSeen::Loaded));
    }
}
