//! The `http` section, and the node-wide keys of `limits` that restrict connections and their memory.

use super::raw::{at_least, http_url, time, written};
use super::{Error, defaults};
use orion_http::http::HttpSettings;
use orion_listener::connections;
use orion_listener::{Certificate, CertificateError, Pace};
use serde::Deserialize;
use std::path::PathBuf;
use std::time::Duration;

/// The limits of client connections, and this node's own URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Http {
    /// The URL of this particular node, without a trailing slash. Clients send a stream's requests there.
    pub base_url: Option<String>,
    /// The maximum number of connections. `None` means as many as the file descriptors allow, up to the
    /// default.
    pub connections_max: Option<usize>,
    /// Time without a request after which a connection is closed.
    pub idle: Duration,
    /// The time allowed for receiving the head of a request.
    pub head: Duration,
    /// The value of `http.tick_ms`, which is accepted and ignored.
    pub tick: Option<Duration>,
    /// The maximum number of streams on the node that hold their own SQLite connection.
    pub streams_total: usize,
    /// The node's memory limit for request bodies that are being received or processed.
    pub body_bytes_total: u64,
    /// The node's memory limit for replies that are being built or have not been read yet.
    pub reply_bytes_total: u64,
    /// How fast bodies must be sent and replies be read.
    pub pace: Pace,
}

impl Http {
    /// The limits for the listener, with at most `most` connections.
    pub fn connection_limits(&self, most: usize) -> connections::Limits {
        connections::Limits {
            most,
            idle: self.idle,
            head: self.head,
            reply: self.pace,
            ..connections::Limits::default()
        }
    }
}

/// The keys of `limits` that apply to the whole node.
#[derive(Clone, Copy, Debug)]
pub(super) struct NodeWide {
    pub connections_max: Option<usize>,
    pub streams_total: Option<usize>,
    pub body_bytes_total: Option<u64>,
    pub reply_bytes_total: Option<u64>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct RawHttp {
    base_url: Option<String>,
    idle_timeout_ms: Option<u64>,
    head_timeout_ms: Option<u64>,
    stall_timeout_ms: Option<u64>,
    tick_ms: Option<u64>,
    #[serde(deserialize_with = "super::size::size")]
    bytes_per_second_min: Option<u64>,
    #[serde(deserialize_with = "written")]
    tls: Option<RawTls>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct RawTls {
    certificate: PathBuf,
    key: PathBuf,
    #[serde(default)]
    optional: bool,
    public: Option<RawPublic>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct RawPublic {
    certificate: PathBuf,
    key: PathBuf,
}

impl RawTls {
    fn read(&self) -> Result<Certificate, CertificateError> {
        let mut certificate = Certificate::read(&self.certificate, &self.key)?;
        if let Some(public) = &self.public {
            certificate = certificate.with_public(&public.certificate, &public.key)?;
        }
        Ok(if self.optional {
            certificate.optional()
        } else {
            certificate
        })
    }
}

impl RawHttp {
    /// Reads the server certificate, if HTTPS is configured.
    pub(super) fn certificate(&self) -> Result<Option<Certificate>, Error> {
        let tls = self.tls.as_ref();
        if tls.is_some_and(|tls| tls.certificate.as_os_str().is_empty()) {
            let message = "names no certificate; set `certificate` and `key`, or remove the section to serve \
                 plain HTTP";
            return Err(Error::value("http.tls", message));
        }
        let read = tls.map(RawTls::read);
        read.transpose()
            .map_err(|error| Error::value("http.tls", orion_core::error_chain::text(&error)))
    }

    pub(super) fn check(self, limits: NodeWide, result_bytes: u64) -> Result<Http, Error> {
        let default = defaults::http();
        let body_bytes_max = HttpSettings::default().body_bytes_max as u64;
        if let Some(most) = limits.connections_max {
            at_least("limits.connections_max", most as u64, 1)?;
        }
        let streams_total = limits.streams_total.unwrap_or(default.streams_total);
        at_least("limits.streams_total", streams_total as u64, 1)?;
        let base_url = self.base_url.map(|text| http_url("http.base_url", &text));
        Ok(Http {
            base_url: base_url
                .transpose()?
                .map(|url| url.as_str().trim_end_matches('/').to_owned()),
            connections_max: limits.connections_max,
            streams_total,
            // The pool reserves one body of the maximum size, so that one of many concurrent uploads can
            // always finish.
            body_bytes_total: at_least(
                "limits.body_bytes_total",
                limits.body_bytes_total.unwrap_or(default.body_bytes_total),
                2 * body_bytes_max,
            )?,
            // Otherwise a result within its own limit might never fit.
            reply_bytes_total: at_least(
                "limits.reply_bytes_total",
                limits.reply_bytes_total.unwrap_or(default.reply_bytes_total),
                result_bytes,
            )?,
            idle: time("http.idle_timeout_ms", self.idle_timeout_ms, default.idle)?,
            head: time("http.head_timeout_ms", self.head_timeout_ms, default.head)?,
            tick: self.tick_ms.map(Duration::from_millis),
            pace: Pace {
                stall: time("http.stall_timeout_ms", self.stall_timeout_ms, default.pace.stall)?,
                bytes_per_second: at_least(
                    "http.bytes_per_second_min",
                    self.bytes_per_second_min.unwrap_or(default.pace.bytes_per_second),
                    1,
                )?,
            },
        })
    }
}
