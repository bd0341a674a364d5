//! Forwards other clients' requests to a server, like a reverse proxy.

use super::{Error, NO_TIMEOUT, REQUEST_TIMEOUT, Trust, connector, parse_url};
use http::uri::PathAndQuery;
use http::{Request, Response, Uri};
use hyper::body::{Body, Incoming};
use hyper_rustls::HttpsConnector;
use hyper_util::client::legacy::Client as Http;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;

/// A connection pool to one server for requests with bodies of type `B`. Clones share the connections.
pub struct Relay<B> {
    http: Http<HttpsConnector<HttpConnector>, B>,
    root: String,
}

impl<B> Clone for Relay<B> {
    fn clone(&self) -> Relay<B> {
        Relay {
            http: self.http.clone(),
            root: self.root.clone(),
        }
    }
}

impl<B> Relay<B>
where
    B: Body + Send + Unpin + 'static,
    B::Data: Send,
    B::Error: Into<Box<dyn std::error::Error + Send + Sync>>,
{
    /// Creates a relay to the server at `url`. A path in the URL is treated as a proxy prefix.
    pub fn new(url: &str, trust: &Trust) -> Result<Relay<B>, Error> {
        let parsed = parse_url(url)?;
        Ok(Relay {
            http: Http::builder(TokioExecutor::new()).build(connector(&parsed, trust)?),
            root: parsed.origin().ascii_serialization() + parsed.path().trim_end_matches('/'),
        })
    }

    /// Sends the request once, to the same path at this server, and returns the reply whatever its status is.
    /// Only after [`Error::Lost`] can the server have received it.
    pub async fn send(&self, mut request: Request<B>) -> Result<Response<Incoming>, Error> {
        let path = request.uri().path_and_query().map_or("/", PathAndQuery::as_str);
        let url = format!("{}{path}", self.root);
        *request.uri_mut() = Uri::try_from(&url).map_err(|error| Error::Url {
            url,
            reason: error.to_string(),
        })?;
        // The server's own limits end a request that may take long, and TCP keepalive detects a dead server.
        let is_long = request.uri().path().ends_with("/cursor")
            || ["x-orion-statement-time-ms", "x-orion-more-rows"]
                .iter()
                .any(|name| request.headers().contains_key(*name));
        let limit = if is_long { NO_TIMEOUT } else { REQUEST_TIMEOUT };
        match tokio::time::timeout(limit, self.http.request(request)).await {
            Ok(Ok(reply)) => Ok(reply),
            Ok(Err(error)) if error.is_connect() => Err(Error::connect(&self.root, error)),
            Ok(Err(error)) => Err(Error::lost(&self.root, error)),
            Err(elapsed) => Err(Error::lost(&self.root, elapsed)),
        }
    }
}
