//! Downloads files from user-supplied URLs.
//!
//! INVARIANT: only URLs under an allowed prefix are fetched. A server can reach hosts that its users cannot,
//! and must not expose their content (server-side request forgery). Tested by
//! `only_urls_below_an_allowed_url_are_read`.

use super::{Client, Error};
use bytes::Bytes;
use http::{HeaderMap, Method, StatusCode};
use std::time::Duration;
use tokio::sync::{Mutex, MutexGuard};
use url::{Position, Url};

/// A downloaded script is sent as one request, and a node accepts requests of at most 32 MiB.
const FILE_BYTES_MAX: usize = 16 << 20;

/// Timeout for a download, longer than a healthy server needs.
const DOWNLOAD: Duration = Duration::from_secs(30);

/// The allowed URL prefixes, and a lock that permits one download at a time.
#[derive(Debug, Default)]
pub struct Downloads {
    allowed: Vec<Url>,
    turn: Mutex<()>,
}

impl From<Vec<Url>> for Downloads {
    /// Allows downloads under these prefixes.
    fn from(allowed: Vec<Url>) -> Downloads {
        Downloads {
            allowed,
            turn: Mutex::default(),
        }
    }
}

impl Downloads {
    /// Takes the download lock, or returns `None` if it is held. Hold it while the file is in memory, so that
    /// only one file is in memory at a time.
    pub fn turn(&self) -> Option<MutexGuard<'_, ()>> {
        self.turn.try_lock().ok()
    }

    /// Downloads the file at `url`.
    pub async fn read(&self, url: &str) -> Result<Vec<u8>, DownloadError> {
        let wanted = Url::parse(url).map_err(DownloadError::Url)?;
        if !self.allowed.iter().any(|allowed| is_below(&wanted, allowed)) {
            return Err(DownloadError::NotAllowed);
        }
        let place = &wanted[Position::BeforePath..Position::AfterQuery];
        let read = async {
            let server = Client::new(&wanted.origin().ascii_serialization(), None)?;
            let server = server.within(DOWNLOAD).taking(FILE_BYTES_MAX);
            let url = format!("{}{place}", server.root());
            server
                .send(Method::GET, url, HeaderMap::new(), Bytes::new())
                .await
        };
        read.await.map(Vec::from).map_err(|error: Error| match error {
            Error::Refused { status, .. } => DownloadError::Refused(status),
            Error::Protocol(_) => DownloadError::NoText,
            _ => DownloadError::Lost,
        })
    }
}

/// Why a download failed. Only the status of the response is included, because the remote server may be one
/// that the user must not read from.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DownloadError {
    /// The URL is not under an allowed prefix.
    #[error("the URL is not under an allowed prefix")]
    NotAllowed,
    /// The URL cannot be parsed.
    #[error("invalid URL: {0}")]
    Url(url::ParseError),
    /// The remote server returned an error status.
    #[error("the remote server returned {0}")]
    Refused(StatusCode),
    /// It is not UTF-8.
    #[error("the file is not UTF-8")]
    NoText,
    /// The download failed, timed out or exceeded the size limit.
    #[error("the download failed, took more than {} s or exceeded {} MiB", DOWNLOAD.as_secs(), FILE_BYTES_MAX >> 20)]
    Lost,
}

/// Both URLs are normalized: they have no `..` segments, even percent-encoded ones.
fn is_below(wanted: &Url, allowed: &Url) -> bool {
    let folder = allowed.path().trim_end_matches('/');
    let rest = wanted.path().strip_prefix(folder);
    let is_plain = wanted.username().is_empty() && wanted.password().is_none();
    // Some servers read these as `/` or `..` after decoding twice or stripping path parameters.
    let path = wanted.path().to_ascii_lowercase().replace("%2e", ".");
    let hides_parent = ["%2f", "%5c", "%25", "/.."]
        .iter()
        .any(|hidden| path.contains(hidden));
    is_plain
        && !hides_parent
        && wanted.origin() == allowed.origin()
        && rest.is_some_and(|rest| rest.starts_with('/'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_urls_below_an_allowed_url_are_read() {
        let is_below = |wanted: &str| {
            let allowed = ["https://dumps.example.com/public/", "http://minio.data:9000"];
            let wanted = Url::parse(wanted).expect("a URL");
            allowed
                .iter()
                .any(|allowed| super::is_below(&wanted, &Url::parse(allowed).expect("a URL")))
        };
        for url in [
            "https://dumps.example.com/public/a.sql",
            "https://dumps.example.com:443/public/b/../c.sql?signature=x",
            "http://minio.data:9000/bucket/dump.sql",
        ] {
            assert!(is_below(url), "{url}");
        }
        for url in [
            "http://dumps.example.com/public/a.sql",
            "https://dumps.example.com/private/a.sql",
            "https://dumps.example.com/public",
            "https://dumps.example.com/publicity/a.sql",
            "https://dumps.example.com/public/../private/a.sql",
            "https://dumps.example.com/public/%2e%2e/private/a.sql",
            "https://dumps.example.com/public/x%2F..%2f../private/a.sql",
            "https://dumps.example.com/public/..;/private/a.sql",
            "https://dumps.example.com/public/%2e%2E;/private/a.sql",
            "https://dumps.example.com/public/%252e%252e/private/a.sql",
            "https://dumps.example.com:8443/public/a.sql",
            "https://dumps.example.com.evil.net/public/a.sql",
            "https://somebody@dumps.example.com/public/a.sql",
            "http://minio.data/bucket/dump.sql",
            "http://169.254.169.254/latest/meta-data",
        ] {
            assert!(!is_below(url), "{url}");
        }
    }

    #[tokio::test]
    async fn download_errors_do_not_quote_the_response_body() {
        let routes = axum::Router::new()
            .route("/a.sql", axum::routing::get(async || "CREATE TABLE t(v)"))
            .route(
                "/large",
                axum::routing::get(async || vec![b' '; FILE_BYTES_MAX + 1]),
            )
            .fallback(async || (http::StatusCode::FORBIDDEN, "hunter2"));
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0")
            .await
            .expect("a port");
        let root = format!("http://{}/", listener.local_addr().expect("its address"));
        tokio::spawn(axum::serve(listener, routes).into_future());
        let downloads = Downloads::from(vec![Url::parse(&root).expect("a URL")]);
        let read = async |path: &str| downloads.read(&format!("{root}{path}")).await;
        assert_eq!(read("a.sql").await.expect("it is there"), b"CREATE TABLE t(v)");
        assert_eq!(read("large").await, Err(DownloadError::Lost), "too much");
        let refused = read("b.sql").await.expect_err("there is none");
        assert_eq!(refused, DownloadError::Refused(StatusCode::FORBIDDEN));
        assert!(!refused.to_string().contains("hunter2"), "{refused}");
        let elsewhere = Downloads::default().read(&root).await;
        assert_eq!(elsewhere, Err(DownloadError::NotAllowed));
    }
}
