//! The two records that a server can keep of its requests: OpenTelemetry [`traces`] and the [`audit`] log.
//!
//! Each has a bounded queue and a thread of its own, so a request never waits for a collector or a disk. The
//! HTTP layer decides what to record.

pub mod audit;
pub mod traces;

use std::path::PathBuf;
use std::time::Duration;

/// How long a stopping server waits for each queue to be written.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(3);

/// The records that are enabled. The default has none.
#[derive(Debug, Default)]
pub struct Telemetry {
    /// Exports spans.
    pub tracer: Option<traces::Tracer>,
    /// Records admin actions and refused tokens.
    pub audit: Option<audit::AuditLog>,
    /// Whether that log also gets the statements that write.
    pub audits_writes: bool,
}

impl Telemetry {
    /// Whether anything is recorded.
    pub fn is_enabled(&self) -> bool {
        self.tracer.is_some() || self.audit.is_some()
    }

    /// Writes what is queued. This blocks, for a few seconds at most.
    pub fn close(&self) {
        if let Some(audit) = &self.audit {
            audit.flush();
        }
        if let Some(tracer) = &self.tracer {
            tracer.close();
        }
    }
}

/// Why a record cannot be started.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The file of the audit log cannot be opened.
    #[error("cannot open the audit log {0:?} (audit.output)")]
    AuditFile(PathBuf, #[source] std::io::Error),
    /// The thread that writes the audit log cannot be started.
    #[error("cannot start the thread that writes the audit log")]
    AuditThread(#[source] std::io::Error),
    /// The exporter rejects its settings.
    #[error("cannot export traces; check traces.endpoint and the OTEL_ environment variables")]
    Exporter(#[from] opentelemetry_otlp::ExporterBuildError),
}
