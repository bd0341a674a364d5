//! A typed HTTP/1.1 client for the admin API and Hrana pipelines, used by the CLI, the operator and tests.
//!
//! [`Client`] never retries. The caller decides whether a retry is safe, with the help of [`Error::kind`].
//! HTTPS certificates are verified against the platform's roots and any that [`Trust`] adds.

mod actions;
mod admin;
mod download;
mod error;
mod fleet;
mod history;
mod import;
mod in_process;
mod operations;
mod placement;
mod relay;
mod rollouts;
mod sql;
mod stream;
mod tenants;
mod transfer;
mod trust;

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Method, Request, Response, Uri, header};
use http_body_util::{BodyExt, Full, Limited};
use hyper_rustls::{FixedServerNameResolver, HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client as Http;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use serde::Serialize;

use crate::json::FromJson;

pub use download::{DownloadError, Downloads};
pub use error::{Error, cause};
pub use in_process::{Handler, PendingReply, ReplyBody};
pub use placement::Started;
pub use relay::Relay;
pub use sql::{ChangeFeed, SqlOptions, StatementTime};
pub use stream::Stream;
pub use trust::Trust;

/// A server that does not accept a connection within this time counts as unreachable.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Idle time before TCP keepalive probes start. With the defaults, TCP takes many minutes to detect a dead
/// host.
const SILENCE: Duration = Duration::from_secs(4);
/// Time between two probes.
const PROBE: Duration = Duration::from_secs(1);
/// Number of unanswered probes after which the connection is closed.
const PROBES: u32 = 4;
/// The TCP user timeout: how long data may stay unacknowledged, or unsent because the peer does not read (RFC
/// 5482, tcp(7)). Keepalive probes are not sent in that state. It exceeds the time for which a server lets a
/// request body wait for memory.
#[cfg(target_os = "linux")]
const GONE: Duration = Duration::from_secs(15);
/// Longer than the server's usual limits on the time of one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);
const NO_TIMEOUT: Duration = Duration::from_secs(365 * 24 * 3600);
/// Exceeds the largest response that an Orion server sends.
const REPLY_BYTES_MAX: usize = 256 * 1024 * 1024;

/// An exchange in progress. It is boxed, so that the HTTP client is compiled only in this crate.
type Pending<'a, T> = Pin<Box<dyn Future<Output = Result<T, Error>> + Send + 'a>>;

/// A server, and one of its databases. Cheap to clone; clones share connections.
#[derive(Clone, Debug)]
pub struct Client {
    transport: Transport,
    /// `http://host:port`.
    root: String,
    /// Empty for the default database, else `/name`.
    database: String,
    authorization: Option<HeaderValue>,
    /// An admin's authorization, which only lifts the limits of requests that ask for that.
    admin: Option<HeaderValue>,
    /// Timeout for a response.
    patience: Duration,
    reply_bytes_max: usize,
    /// Whether a stream continues at the `base_url` that the server names.
    follows_base_url: bool,
    /// Whether requests of the admin API stay with the server's own groups.
    is_local: bool,
}

#[derive(Clone, Debug)]
enum Transport {
    Network(Arc<Http<HttpsConnector<HttpConnector>, Full<Bytes>>>),
    InProcess(Arc<dyn Handler>),
}

impl Client {
    /// Creates a client for `http://host:port`, or `http://host:port/appdb/` to select a database. It trusts
    /// the platform's root certificates. Behind a proxy, a path prefix may precede the database; see
    /// [`Client::located`].
    pub fn new(url: &str, token: Option<&str>) -> Result<Client, Error> {
        Client::trusting(url, token, &Trust::default())
    }

    /// Like [`Client::new`], but verifies certificates with `trust`.
    pub fn trusting(url: &str, token: Option<&str>, trust: &Trust) -> Result<Client, Error> {
        let invalid = |reason: String| Error::Url {
            url: url.to_owned(),
            reason,
        };
        let parsed = parse_url(url)?;
        let authorization = match token {
            None => None,
            Some(token) => {
                let mut value = HeaderValue::from_bytes(format!("Bearer {token}").as_bytes())
                    .map_err(|_| invalid("the token contains invalid characters".into()))?;
                value.set_sensitive(true);
                Some(value)
            }
        };
        let connector = connector(&parsed, trust)?;
        let path = parsed.path().trim_end_matches('/');
        let (prefix, database) = path.split_at(path.rfind('/').unwrap_or(0));
        Ok(Client {
            transport: Transport::Network(Arc::new(Http::builder(TokioExecutor::new()).build(connector))),
            root: parsed.origin().ascii_serialization() + prefix,
            database: database.to_owned(),
            authorization,
            admin: None,
            patience: REQUEST_TIMEOUT,
            reply_bytes_max: REPLY_BYTES_MAX,
            follows_base_url: true,
            is_local: false,
        })
    }

    /// Sets the response timeout. The default exceeds every server-side limit, which is too long for a caller
    /// that tries several servers in sequence, because a dead host never responds.
    pub fn within(self, patience: Duration) -> Client {
        Client { patience, ..self }
    }

    /// Waits for a response for as long as the connection lives. TCP keepalive detects a dead server.
    pub fn without_timeout(self) -> Client {
        self.within(NO_TIMEOUT)
    }

    /// Lets requests for [`StatementTime::Unlimited`] show the token of `admin`. They still run with this
    /// client's token.
    pub fn vouched_for_by(self, admin: &Client) -> Client {
        Client {
            admin: admin.authorization.clone(),
            ..self
        }
    }

    /// Sets the maximum response size. A larger response fails with [`Error::Lost`].
    pub fn taking(self, reply_bytes_max: usize) -> Client {
        Client {
            reply_bytes_max,
            ..self
        }
    }

    /// Keeps streams at this client's URL, even if the server names another one. Use this through a tunnel,
    /// where the nodes' own URLs are not reachable.
    pub fn ignoring_base_url(self) -> Client {
        Client {
            follows_base_url: false,
            ..self
        }
    }

    /// Returns a client for another database on the same server. The name is a string because `_orion` is not
    /// a valid [`crate::DatabaseName`].
    pub fn with_database(&self, name: &str) -> Client {
        Client {
            database: format!("/{name}"),
            ..self.clone()
        }
    }

    /// `http://host:port`, followed by the proxy prefix if there is one.
    pub fn root(&self) -> &str {
        &self.root
    }

    /// Name of the database that SQL goes to; none for the server's default one.
    pub fn database(&self) -> Option<&str> {
        self.database.strip_prefix('/')
    }

    /// The text of any page of the server, such as `/metrics`.
    pub async fn text(&self, path: &str) -> Result<String, Error> {
        let url = format!("{}{path}", self.root);
        let body = self
            .send(Method::GET, url, HeaderMap::new(), Bytes::new())
            .await?;
        String::from_utf8(body.into()).map_err(|_| Error::Protocol("the response is not UTF-8".into()))
    }

    async fn json<T: FromJson>(
        &self,
        method: Method,
        url: String,
        headers: HeaderMap,
        body: Option<&impl Serialize>,
    ) -> Result<T, Error> {
        let body = match body {
            None => Vec::new(),
            Some(body) => serde_json::to_vec(body).map_err(|error| Error::Protocol(error.to_string()))?,
        };
        parsed(&self.send(method, url, headers, body.into()).await?)
    }

    fn send(&self, method: Method, url: String, headers: HeaderMap, body: Bytes) -> Pending<'_, Bytes> {
        let exchange = async move {
            let reply = self.begin(self.request(method, &url, headers, body)?).await?;
            let status = reply.status();
            let body = Limited::new(reply.into_body(), self.reply_bytes_max);
            let bytes = body
                .collect()
                .await
                .map_err(|error| Error::lost(&self.root, error))?
                .to_bytes();
            match status.is_success() {
                true => Ok(bytes),
                false => Err(Error::from_reply(status, &bytes)),
            }
        };
        Box::pin(self.in_time(exchange))
    }

    /// Streams a response body of any size to `take`. The timeout applies to each chunk.
    async fn download(
        &self,
        url: String,
        mut take: impl FnMut(Bytes) -> std::io::Result<()>,
    ) -> Result<(), Error> {
        let request = self.request(Method::GET, &url, HeaderMap::new(), Bytes::new())?;
        let reply = self.in_time(self.begin(request)).await?;
        let status = reply.status();
        if !status.is_success() {
            let body = Limited::new(reply.into_body(), self.reply_bytes_max);
            let lost = |error| Error::lost(&self.root, error);
            let all = self.in_time(async { body.collect().await.map_err(lost) }).await?;
            return Err(Error::from_reply(status, &all.to_bytes()));
        }
        let mut body = reply.into_body();
        loop {
            let frame = self.in_time(async { Ok(body.frame().await) }).await?;
            let Some(frame) = frame else { return Ok(()) };
            let frame = frame.map_err(|error| Error::lost(&self.root, error))?;
            if let Ok(data) = frame.into_data() {
                take(data).map_err(Error::Write)?;
            }
        }
    }

    fn request(
        &self,
        method: Method,
        url: &str,
        headers: HeaderMap,
        body: Bytes,
    ) -> Result<Request<Full<Bytes>>, Error> {
        let uri = Uri::try_from(url).map_err(|error| Error::Url {
            url: url.to_owned(),
            reason: error.to_string(),
        })?;
        let has_body = !body.is_empty();
        let mut request = Request::new(Full::new(body));
        *request.method_mut() = method;
        *request.uri_mut() = uri;
        *request.headers_mut() = headers;
        if has_body {
            request
                .headers_mut()
                .entry(header::CONTENT_TYPE)
                .or_insert(HeaderValue::from_static("application/json"));
        }
        if self.is_local {
            let yes = HeaderValue::from_static("true");
            request.headers_mut().insert(crate::admin::LOCAL_HEADER, yes);
        }
        if let Some(authorization) = &self.authorization {
            request
                .headers_mut()
                .insert(header::AUTHORIZATION, authorization.clone());
        }
        Ok(request)
    }

    /// Sends the request and waits for the response headers.
    fn begin(&self, request: Request<Full<Bytes>>) -> Pending<'_, Response<ReplyBody>> {
        Box::pin(async move {
            let http = match &self.transport {
                Transport::Network(http) => http,
                Transport::InProcess(handler) => return Ok(handler.handle(request).await),
            };
            match http.request(request).await {
                Ok(reply) => Ok(reply.map(|body| body.map_err(std::io::Error::other).boxed_unsync())),
                Err(error) if error.is_connect() => Err(Error::connect(&self.root, error)),
                Err(error) => Err(Error::lost(&self.root, error)),
            }
        })
    }

    async fn in_time<T>(&self, exchange: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        match tokio::time::timeout(self.patience, exchange).await {
            Ok(result) => result,
            Err(_) => Err(Error::lost(
                &self.root,
                format!("no reply in {} s", self.patience.as_secs_f32()),
            )),
        }
    }
}

fn parse_url(url: &str) -> Result<url::Url, Error> {
    let invalid = |reason: String| Error::Url {
        url: url.to_owned(),
        reason,
    };
    let parsed = url::Url::parse(url).map_err(|error| invalid(error.to_string()))?;
    match parsed.scheme() {
        "http" | "https" if parsed.has_host() => Ok(parsed),
        "http" | "https" => Err(invalid("it has no host".into())),
        other => Err(invalid(format!(
            "only http:// and https:// are supported, not {other}://"
        ))),
    }
}

fn connector(url: &url::Url, trust: &Trust) -> Result<HttpsConnector<HttpConnector>, Error> {
    let mut connector = HttpConnector::new();
    connector.set_nodelay(true);
    connector.set_connect_timeout(Some(CONNECT_TIMEOUT));
    connector.set_keepalive(Some(SILENCE));
    connector.set_keepalive_interval(Some(PROBE));
    connector.set_keepalive_retries(Some(PROBES));
    #[cfg(target_os = "linux")]
    connector.set_tcp_user_timeout(Some(GONE));
    connector.enforce_http(false);
    let tls = trust
        .config(url.scheme() == "https")
        .map_err(|error| Error::Url {
            url: url.to_string(),
            reason: error.to_string(),
        })?;
    let secure = HttpsConnectorBuilder::new().with_tls_config(tls).https_or_http();
    let secure = match trust.name() {
        Some(name) => secure.with_server_name_resolver(FixedServerNameResolver::new(name)),
        None => secure,
    };
    Ok(secure.enable_http1().wrap_connector(connector))
}

fn parsed<T: FromJson>(reply: &[u8]) -> Result<T, Error> {
    let malformed =
        |error: &dyn std::error::Error| Error::Protocol(format!("the reply is malformed: {error}"));
    let text = str::from_utf8(reply).map_err(|error| malformed(&error))?;
    T::from_json(text).map_err(|error| malformed(&error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_silent_server_times_out() {
        // The kernel accepts connections, but no response ever comes, as with a dead host.
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("it has an address");
        let client = Client::new(&format!("http://{address}"), None).expect("a URL");
        let began = std::time::Instant::now();
        let reply = client.within(Duration::from_millis(50)).text("/livez").await;
        assert!(matches!(reply, Err(Error::Lost { .. })), "{reply:?}");
        assert!(began.elapsed() < REQUEST_TIMEOUT / 2);
    }

    #[tokio::test]
    async fn a_list_whose_pages_are_too_large_in_total_is_abandoned() {
        use std::io::{BufRead, BufReader, Write};
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("it has an address");
        let server = std::thread::spawn(move || {
            let (mut socket, _) = listener.accept().expect("a client");
            let lines = BufReader::new(socket.try_clone().expect("a socket")).lines();
            let requests = lines.map_while(Result::ok).filter(String::is_empty);
            let answer = |(number, _)| {
                let page = format!(r#"{{"databases":[],"next":"{number:074}"}}"#);
                write!(socket, "HTTP/1.1 200 OK\r\ncontent-length: 100\r\n\r\n{page}").ok()
            };
            requests.take(50).enumerate().map_while(answer).count()
        });
        let client = Client::new(&format!("http://{address}"), None).expect("a URL");
        let all = client.taking(1000).all_databases(false).await;
        assert!(matches!(all, Err(Error::Lost { .. })), "{all:?}");
        let pages = tokio::task::spawn_blocking(|| server.join()).await;
        assert_eq!(pages.expect("it ends").expect("no panic"), 11);
    }
}
