//! Files behind URLs that somebody else names.
//!
//! INVARIANT: only those below URLs that are allowed are read. A server reaches what many of those who may name a URL to it do not, and would
//! show it to them. Tested by `only_what_lies_below_an_allowed_url_is_read`.

use super::{Client, Error};
use bytes::Bytes;
use http::{HeaderMap, Method, StatusCode};
use std::time::Duration;
use tokio::sync::{Mutex, MutexGuard};
use url::{Position, Url};

/// A script becomes a request, and a node takes none of more than 32 MiB.
const FILE_BYTES_MAX: usize = 16 << 20;

/// Longer than that a healthy server takes for it.
const DOWNLOAD: Duration = Duration::from_secs(30);

/// Where files may be read, and whose turn it is.
#[derive(Debug, Default)]
pub struct Downloads {
    allowed: Vec<Url>,
    turn: Mutex<()>,
}

impl From<Vec<Url>> for Downloads {
    /// They may lie below these.
    fn from(allowed: Vec<Url>) -> Downloads {
        Downloads {
            allowed,
            turn: Mutex::default(),
        }
    }
}

impl Downloads {
    /// To be held for as long as a file is in memory: there is room for one. None: it is another's turn.
    pub fn turn(&self) -> Option<MutexGuard<'_, ()>> {
        self.turn.try_lock().ok()
    }

    /// What lies there.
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

/// Why a file was not read. Nothing of what its server said beside the status: it may be one that was not meant to be asked.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DownloadError {
    /// It does not lie below a URL that is allowed.
    #[error("nothing is read from there")]
    NotAllowed,
    /// It has no place.
    #[error("this is no URL: {0}")]
    Url(url::ParseError),
    /// Its server said so.
    #[error("its server answers {0}")]
    Refused(StatusCode),
    /// It is not UTF-8.
    #[error("what lies there is not UTF-8")]
    NoText,
    /// No answer came, or too much.
    #[error("nobody answers within {} s, or with more than {} MiB", DOWNLOAD.as_secs(), FILE_BYTES_MAX >> 20)]
    Lost,
}

/// Both are normal: without `..`, also where that was written in percents.
fn is_below(wanted: &Url, allowed: &Url) -> bool {
    let folder = allowed.path().trim_end_matches('/');
    let rest = wanted.path().strip_prefix(folder);
    let is_plain = wanted.username().is_empty() && wanted.password().is_none();
    // What some servers take for `/` or `..` when they decode it once more, or leave parameters out.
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
    fn only_what_lies_below_an_allowed_url_is_read() {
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
    async fn what_a_server_says_beside_the_script_is_not_repeated() {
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
