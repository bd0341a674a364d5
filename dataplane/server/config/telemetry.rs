//! The `traces` and `audit` sections.

use super::Error;
use super::raw::{fraction, http_url};
use orion_telemetry::{audit, traces};
use serde::Deserialize;

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct RawTraces {
    endpoint: Option<String>,
    sample_rate: Option<f64>,
}

impl RawTraces {
    /// Returns `None` if traces are disabled.
    pub(super) fn check(self) -> Result<Option<traces::Options>, Error> {
        let sample_rate = fraction("traces.sample_rate", self.sample_rate.unwrap_or(1.0))?;
        let Some(endpoint) = self.endpoint else {
            return Ok(None);
        };
        let endpoint = http_url("traces.endpoint", &endpoint)?;
        if endpoint.authority().contains('@') || endpoint.query().or(endpoint.fragment()).is_some() {
            let reason = "must not contain a user, `?` or `#`; put credentials in OTEL_EXPORTER_OTLP_HEADERS";
            return Err(Error::value("traces.endpoint", reason));
        }
        Ok(Some(traces::Options {
            endpoint,
            sample_rate,
        }))
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct RawAudit {
    output: Option<String>,
    pub(super) writes: bool,
}

impl RawAudit {
    /// Returns `None` if the audit log is disabled.
    pub(super) fn check(self) -> Result<Option<audit::Output>, Error> {
        match self.output.as_deref() {
            None if self.writes => Err(Error::value("audit.writes", "needs `audit.output`")),
            None => Ok(None),
            Some("stdout") => Ok(Some(audit::Output::Stdout)),
            // Without this rule, a word such as `stderr` or `off` would become the name of a file.
            Some(path) if path.contains(['/', '.']) => Ok(Some(audit::Output::File(path.into()))),
            Some(other) => Err(Error::value(
                "audit.output",
                format!("{other:?} is neither `stdout` nor a path, such as ./audit.jsonl"),
            )),
        }
    }
}
