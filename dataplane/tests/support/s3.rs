//! An S3 server in the test process, behind a layer that injects faults.
//!
//! The server is `s3s` over a directory (`s3s-fs`). It listens on 127.0.0.1 and checks signatures, so the
//! whole client is tested: signing, conditions, retries and XML. `s3s-fs` takes no lock between checking for
//! an object and writing it, so this module serializes conditional puts, as S3 guarantees.
//!
//! Faults come from a seeded generator. The same seed and order of requests give the same faults.

use bytes::Bytes;
use http::{HeaderValue, Method, Response, StatusCode, header};
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use orion::store::{Config, Credentials, Retry, Secret};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use s3s::access::S3Access;
use s3s::auth::SimpleAuth;
use s3s::dto::ListObjectsV2Input;
use s3s::service::{S3Service, S3ServiceBuilder};
use s3s::{S3Request, S3Result};
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

pub const BUCKET: &str = "bucket";
pub const KEY_ID: &str = "key-id";
pub const SECRET: &str = "secret";

/// How many of 1,000 requests get each kind of fault.
#[derive(Clone, Copy, Debug, Default)]
pub struct FaultRates {
    /// Refused with 503 SlowDown.
    pub throttled: u32,
    /// Refused with 500.
    pub failed: u32,
    /// Answered after a pause.
    pub slow: u32,
    /// Never answered.
    pub hung: u32,
    /// A body with flipped bytes.
    pub garbage: u32,
    /// The connection breaks before the request is done.
    pub lost_request: u32,
    /// The request is done, and then the connection breaks.
    pub lost_reply: u32,
    /// Refused with 404 NoSuchBucket.
    pub no_bucket: u32,
    /// Answered by a proxy, with 200 and a page of its own.
    pub foreign: u32,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fate {
    Normal,
    Throttled,
    Failed,
    Slow,
    Hung,
    Garbage,
    LostRequest,
    LostReply,
    NoBucket,
    Foreign,
    WrongListing,
}

/// The server; it ends when this is dropped.
pub struct S3Server {
    pub address: SocketAddr,
    front: Front,
    accepting: JoinHandle<()>,
    _temporary: Option<TempDir>,
}

impl S3Server {
    /// On a free port, over a directory that goes with it.
    pub async fn start(seed: u64) -> io::Result<S3Server> {
        let directory = tempfile::tempdir()?;
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let mut server = S3Server::serve(seed, listener, directory.path())?;
        server._temporary = Some(directory);
        Ok(server)
    }

    /// Over a directory that stays: what a server before this one stored in it is there.
    pub fn serve(seed: u64, listener: TcpListener, directory: &Path) -> io::Result<S3Server> {
        std::fs::create_dir_all(directory.join(BUCKET))?;
        let files =
            s3s_fs::FileSystem::new(directory).map_err(|error| io::Error::other(format!("{error:?}")))?;
        let mut builder = S3ServiceBuilder::new(files);
        builder.set_auth(SimpleAuth::from_single(KEY_ID, SECRET));
        builder.set_access(PrunedListing);
        S3Server::in_front_of(builder.build(), directory.into(), Arc::default(), seed, listener)
    }

    /// Opens another endpoint for the same objects, with its own faults. Two separate servers on one
    /// directory would take each other's temporary files.
    pub fn another_endpoint(&self, seed: u64, listener: TcpListener) -> io::Result<S3Server> {
        let Front {
            service,
            directory,
            conditional,
            ..
        } = self.front.clone();
        S3Server::in_front_of(service, directory, conditional, seed, listener)
    }

    fn in_front_of(
        service: S3Service,
        directory: Arc<Path>,
        conditional: Arc<tokio::sync::Mutex<()>>,
        seed: u64,
        listener: TcpListener,
    ) -> io::Result<S3Server> {
        let front = Front {
            service,
            directory,
            faults: Arc::new(Mutex::new((FaultRates::default(), StdRng::seed_from_u64(seed)))),
            failing: Arc::default(),
            falsified: Arc::default(),
            requests: Arc::default(),
            conditional,
            written: Arc::default(),
        };
        Ok(S3Server {
            address: listener.local_addr()?,
            accepting: tokio::spawn(accept(listener, front.clone())),
            front,
            _temporary: None,
        })
    }

    /// From the next request on.
    pub fn make(&self, faults: FaultRates) {
        self.front.faults.lock().expect("nobody panics with it").0 = faults;
    }

    /// From now on requests fail that have this text in their method, path and query.
    pub fn fail_those_with(&self, text: Option<&str>) {
        *self.front.failing.lock().expect("nobody panics with it") = text.map(str::to_owned);
    }

    /// From now on, `share` of 1,000 listings with this text in their query omit some or all of their
    /// entries.
    pub fn falsify_listings(&self, text: &str, share: u32) {
        *self.front.falsified.lock().expect("nobody panics with it") = (text.to_owned(), share);
    }

    /// Method, path, query and any server-side encryption of all requests since the last call, as they came.
    pub fn take_requests(&self) -> Vec<String> {
        std::mem::take(&mut *self.front.requests.lock().expect("nobody panics with it"))
    }

    /// How the server's bucket is reached, by a client that does not give up soon nor wait for long.
    pub fn store_config(&self) -> Config {
        let mut config = Config::new(format!("s3://{BUCKET}/root").parse().expect("a URL"));
        config.endpoint = Some(self.endpoint());
        config.path_style = true;
        config.allow_http = true;
        config.credentials = Credentials::Keys {
            id: KEY_ID.to_owned(),
            secret: Secret(SECRET.to_owned()),
        };
        config.retry = Retry {
            attempts: 2,
            pause: Duration::from_millis(1),
            attempt: Duration::from_secs(2),
            total: Duration::from_secs(5),
        };
        config
    }

    pub fn endpoint(&self) -> String {
        format!("http://{}", self.address)
    }
}

impl Drop for S3Server {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

/// Makes the cost of a listing depend on its prefix, as in S3, and not on the size of the bucket.
///
/// `s3s-fs` reads every folder on the way to the prefix, so the prefix's [`Folder`] poses as the bucket.
struct PrunedListing;

/// The deepest existing folder of a listing's prefix, with a final slash.
#[derive(Clone)]
struct Folder(String);

impl Folder {
    fn of(uri: &http::Uri, directory: &Path) -> Option<Folder> {
        let prefix = uri
            .query()?
            .split('&')
            .find_map(|pair| pair.strip_prefix("prefix="))?;
        let prefix = prefix.replace("%2F", "/");
        let mut folders = prefix.rmatch_indices('/').map(|(end, _)| &prefix[..=end]);
        let found = folders.find(|it| directory.join(BUCKET).join(it).is_dir())?;
        Some(Folder(found.to_owned()))
    }

    /// Makes the keys of a listing start at the real bucket.
    fn prepend_to(&self, listing: &[u8]) -> Vec<u8> {
        let text = String::from_utf8_lossy(listing).into_owned();
        let prepend = |text: String, tag| text.replace(tag, &format!("{tag}{}", self.0));
        ["<Key>", "<Prefix>"].into_iter().fold(text, prepend).into()
    }
}

#[async_trait::async_trait]
impl S3Access for PrunedListing {
    async fn list_objects_v2(&self, request: &mut S3Request<ListObjectsV2Input>) -> S3Result<()> {
        if let Some(Folder(folder)) = request.extensions.get() {
            let input = &mut request.input;
            input.bucket = format!("{}/{folder}", input.bucket);
            for key in [&mut input.prefix, &mut input.start_after].into_iter().flatten() {
                *key = key.strip_prefix(folder).unwrap_or(key).to_owned();
            }
        }
        Ok(())
    }
}

async fn accept(listener: TcpListener, front: Front) {
    while let Ok((stream, _)) = listener.accept().await {
        let front = front.clone();
        tokio::spawn(async move {
            let serve = service_fn(move |request| {
                let answer = front.clone().answer(request);
                async move { Ok::<_, io::Error>(answer.await?.map(Full::new)) }
            });
            // An error is a broken connection: the client's affair, or ours on purpose.
            let _ = hyper::server::conn::http1::Builder::new()
                .serve_connection(TokioIo::new(stream), serve)
                .await;
        });
    }
}

/// Starts the line that the list of requests gets for a write that came too soon after the last one of its name.
pub const TOO_FAST: &str = "TOO-FAST";

#[derive(Clone)]
struct Front {
    service: S3Service,
    directory: Arc<Path>,
    faults: Arc<Mutex<(FaultRates, StdRng)>>,
    failing: Arc<Mutex<Option<String>>>,
    /// The text that selects listings, and how many of 1,000 of them are wrong.
    falsified: Arc<Mutex<(String, u32)>>,
    requests: Arc<Mutex<Vec<String>>>,
    conditional: Arc<tokio::sync::Mutex<()>>,
    /// When each name was last written.
    written: Arc<Mutex<std::collections::HashMap<String, std::time::Instant>>>,
}

impl Front {
    async fn answer(self, request: http::Request<Incoming>) -> io::Result<Response<Bytes>> {
        let mut line = format!("{} {}", request.method(), request.uri());
        for name in [
            "x-amz-server-side-encryption",
            "x-amz-server-side-encryption-aws-kms-key-id",
        ] {
            line.extend(request.headers().get(name).map(|value| format!(" {value:?}")));
        }
        let fate = self.fate(&line);
        self.requests.lock().expect("nobody panics with it").push(line);
        if lists_from_outside(request.uri()) {
            return Ok(refusal(StatusCode::NOT_IMPLEMENTED, "NotImplemented"));
        }
        match fate {
            Fate::Throttled => Ok(refusal(StatusCode::SERVICE_UNAVAILABLE, "SlowDown")),
            Fate::Failed => Ok(refusal(StatusCode::INTERNAL_SERVER_ERROR, "InternalError")),
            Fate::NoBucket => Ok(refusal(StatusCode::NOT_FOUND, "NoSuchBucket")),
            Fate::Foreign => {
                let page = Response::builder()
                    .header(header::CONTENT_TYPE, "text/html")
                    .header(header::ETAG, "\"1\"");
                page.body("<html>Back soon</html>".into())
                    .map_err(io::Error::other)
            }
            Fate::LostRequest => Err(io::ErrorKind::ConnectionReset.into()),
            Fate::Slow => {
                tokio::time::sleep(Duration::from_millis(30)).await;
                self.serve(request).await
            }
            Fate::Hung => std::future::pending().await,
            Fate::LostReply => {
                self.serve(request).await?;
                Err(io::ErrorKind::ConnectionReset.into())
            }
            Fate::Garbage => Ok(self.garble(self.serve(request).await?)),
            Fate::WrongListing => Ok(self.omit_entries(self.serve(request).await?)),
            Fate::Normal => self.serve(request).await,
        }
    }

    async fn serve(&self, request: http::Request<Incoming>) -> io::Result<Response<Bytes>> {
        let is_conditional = request.method() == Method::PUT
            && (request.headers().contains_key(header::IF_NONE_MATCH)
                || request.headers().contains_key(header::IF_MATCH));
        let (mut parts, body) = request.into_parts();
        let folder = Folder::of(&parts.uri, &self.directory);
        if let Some(folder) = &folder {
            parts.extensions.insert(folder.clone());
        }
        let body = body.collect().await.map_err(io::Error::other)?.to_bytes();
        let guard = match is_conditional {
            true => Some(self.conditional.lock().await),
            false => None,
        };
        // Like Google Cloud Storage and R2, this store allows one write a second to a name.
        let is_write = parts.method == Method::PUT && parts.uri.query().is_none();
        let name = parts.uri.path().to_owned();
        let last = self
            .written
            .lock()
            .expect("nobody panics with it")
            .get(&name)
            .copied();
        let is_early = last.is_some_and(|at| at.elapsed() < Duration::from_secs(1));
        if is_write && is_early && !parts.headers.contains_key(header::IF_NONE_MATCH) {
            self.requests
                .lock()
                .expect("nobody panics with it")
                .push(format!("{TOO_FAST} {name}"));
            return Ok(refusal(StatusCode::TOO_MANY_REQUESTS, "SlowDown"));
        }
        let request = http::Request::from_parts(parts, s3s::Body::from(body));
        let answer = self.service.call(request).await;
        let answer = answer.map_err(|error| io::Error::other(format!("{error:?}")))?;
        let (mut parts, mut body) = answer.into_parts();
        if is_write && parts.status.is_success() {
            let written = &mut self.written.lock().expect("nobody panics with it");
            written.insert(name, std::time::Instant::now());
        }
        // After the end of a range, `s3s-fs` goes on reading to the end of the file.
        let length = parts.headers.get(header::CONTENT_LENGTH);
        let length = length.and_then(|length| length.to_str().ok()?.parse().ok());
        let mut bytes = Vec::new();
        while Some(bytes.len()) != length
            && let Some(frame) = body.frame().await
        {
            bytes.extend_from_slice(&frame.map_err(io::Error::other)?.into_data().unwrap_or_default());
        }
        drop(guard);
        if let Some(folder) = folder {
            bytes = folder.prepend_to(&bytes);
            parts.headers.remove(header::CONTENT_LENGTH);
        }
        Ok(Response::from_parts(parts, bytes.into()))
    }

    fn fate(&self, line: &str) -> Fate {
        let failing = self.failing.lock().expect("nobody panics with it").clone();
        if failing.is_some_and(|text| line.contains(&text)) {
            return Fate::Failed;
        }
        let mut guard = self.faults.lock().expect("nobody panics with it");
        let (faults, random) = &mut *guard;
        let (text, share) = self.falsified.lock().expect("nobody panics with it").clone();
        if share > 0
            && line.contains("list-type=")
            && line.contains(&text)
            && random.random_ratio(share, 1000)
        {
            return Fate::WrongListing;
        }
        let mut dice = random.random_range(0..1000u32);
        for (share, fate) in [
            (faults.throttled, Fate::Throttled),
            (faults.failed, Fate::Failed),
            (faults.slow, Fate::Slow),
            (faults.hung, Fate::Hung),
            (faults.garbage, Fate::Garbage),
            (faults.lost_request, Fate::LostRequest),
            (faults.lost_reply, Fate::LostReply),
            (faults.no_bucket, Fate::NoBucket),
            (faults.foreign, Fate::Foreign),
        ] {
            if dice < share {
                return fate;
            }
            dice -= share;
        }
        Fate::Normal
    }

    /// Removes all entries from a listing, or each with a chance of one half.
    fn omit_entries(&self, answer: Response<Bytes>) -> Response<Bytes> {
        let random = &mut self.faults.lock().expect("nobody panics with it").1;
        let (mut parts, body) = answer.into_parts();
        let mut listing = String::from_utf8_lossy(&body).into_owned();
        let omits_all = random.random_bool(0.5);
        for tag in ["Contents", "CommonPrefixes"] {
            let (open, close) = (format!("<{tag}>"), format!("</{tag}>"));
            let entries = listing.match_indices(&open).zip(listing.match_indices(&close));
            let entries = Vec::from_iter(entries.map(|((start, _), (end, _))| start..end + close.len()));
            for entry in entries
                .into_iter()
                .rev()
                .filter(|_| omits_all || random.random_bool(0.5))
            {
                listing.replace_range(entry, "");
            }
        }
        parts.headers.remove(header::CONTENT_LENGTH);
        Response::from_parts(parts, listing.into())
    }

    /// Flips a byte in each 512 or so of the body.
    fn garble(&self, answer: Response<Bytes>) -> Response<Bytes> {
        let mut guard = self.faults.lock().expect("nobody panics with it");
        answer.map(|body| {
            let mut bytes = body.to_vec();
            for _ in 0..bytes.len().div_ceil(512) {
                let place = guard.1.random_range(0..bytes.len());
                bytes[place] ^= guard.1.random_range(1..=255u8);
            }
            bytes.into()
        })
    }
}

/// Returns whether a listing starts outside its prefix. Amazon S3 accepts that, some MinIO releases refuse
/// it, and SeaweedFS returns wrong results.
fn lists_from_outside(uri: &http::Uri) -> bool {
    let pairs = || uri.query().unwrap_or_default().split('&');
    let value = |key| pairs().find_map(|pair| pair.strip_prefix(key));
    value("start-after=").is_some_and(|after| !after.starts_with(value("prefix=").unwrap_or_default()))
}

fn refusal(status: StatusCode, code: &str) -> Response<Bytes> {
    let body = format!("<?xml version=\"1.0\"?><Error><Code>{code}</Code><Message>trouble</Message></Error>");
    let mut answer = Response::new(body.into());
    *answer.status_mut() = status;
    answer
        .headers_mut()
        .insert(header::CONTENT_TYPE, HeaderValue::from_static("application/xml"));
    answer
}
