//! Checks that HTTP responses really come from the object store. The `object_store` crate relies on the
//! status alone. It treats any 404 as a missing object, and any 200 as a list, which is empty if the body is
//! not a list. [`Checking`] creates HTTP clients that turn such responses into errors ([`Doubt`]). The
//! clients also pass the `Date` of each response to the node's clock, which therefore learns the store's
//! time without a request.
//!
//! INVARIANT: only the store itself can report that an object is missing, or what a prefix contains. A
//! briefly missing bucket or a proxy's own page counts as an outage. Trusting them could stop nodes, leave
//! holes in the archive and truncate recoveries. Tested by `only_the_stores_own_not_found_answer_is_trusted`
//! and `a_faulty_object_store_stops_only_writes_and_only_at_the_limit`.
//!
//! LIMIT: S3 and Google give no error code in the 404 response to a HEAD request.
//!
//! The error codes of S3, which Google's XML API shares, and of Azure:
//! <https://docs.aws.amazon.com/AmazonS3/latest/API/ErrorResponses.html>,
//! <https://learn.microsoft.com/rest/api/storageservices/blob-service-error-codes>.

use super::rewrites::REWRITE_INTERVAL;
use super::signing::{Signer, Signing};
use async_trait::async_trait;
use chrono::DateTime;
use http::header::{CONTENT_TYPE, DATE};
use http::{HeaderMap, Method, StatusCode, Uri};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
    ReqwestConnector,
};
use orion_core::checked_clock::CheckedClock;
use std::sync::Arc;

/// Why a response is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
enum Doubt {
    #[error("the bucket does not exist; create it, or correct object_store.url")]
    NoBucket,
    #[error("the response did not come from an object store; check object_store.endpoint and any proxies")]
    Foreign,
    /// SlateDB would assume that the object exists, not find it, and retry without a pause.
    #[error("another write of the object is in progress")]
    Undecided,
    /// MinIO answers so when a completion is repeated after its reply was lost, and any store does after a
    /// lifecycle rule has aborted the upload. As "not found" it would be taken for a lost object.
    #[error("the store no longer knows this multipart upload")]
    UploadGone,
}

impl From<Doubt> for HttpError {
    fn from(doubt: Doubt) -> HttpError {
        let kind = match doubt {
            // Not sent again.
            Doubt::NoBucket | Doubt::UploadGone => HttpErrorKind::Unknown,
            // Sent again where that is safe.
            Doubt::Foreign => HttpErrorKind::Interrupted,
            Doubt::Undecided => HttpErrorKind::Request,
        };
        HttpError::new(kind, doubt)
    }
}

/// Creates clients that check their responses. Not for credential requests, which go to other servers.
#[derive(Debug, Default)]
pub(super) struct Checking(pub(super) CheckedClock);

impl Checking {
    /// The connector for a store whose requests `signer` can sign again.
    pub(super) fn signed_by(self, signer: impl Signer + 'static) -> impl HttpConnector {
        Connector {
            clock: self.0,
            signer: Arc::new(signer),
        }
    }
}

#[derive(Debug)]
struct Connector {
    clock: CheckedClock,
    signer: Arc<dyn Signer>,
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let checked = HttpClient::new(Checked {
            client: ReqwestConnector::default().connect(options)?,
            clock: self.clock.clone(),
        });
        let signing = Signing::new(checked, Arc::clone(&self.signer), self.clock.clone());
        Ok(HttpClient::new(signing))
    }
}

#[derive(Debug)]
struct Checked {
    client: HttpClient,
    clock: CheckedClock,
}

#[async_trait]
impl HttpService for Checked {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let asked = Asked::by(request.method(), request.uri());
        let is_put = request.method() == Method::PUT;
        let (head, body) = self.client.execute(request).await?.into_parts();
        // Another node, or an attempt whose reply was lost, has just written the name. Without this pause,
        // all retries could fall within the second in which the store refuses them.
        if is_put && head.status == StatusCode::TOO_MANY_REQUESTS {
            tokio::time::sleep(REWRITE_INTERVAL).await;
        }
        if let Some(time_ms) = date_ms(&head.headers) {
            self.clock.follow_store(time_ms);
        }
        let is_document = match head.status {
            StatusCode::NOT_FOUND | StatusCode::CONFLICT => true,
            status => status.is_success() && matches!(asked, Asked::Document(_) | Asked::Change),
        };
        if !is_document {
            asked.check(head.status, &head.headers, "")?;
            return Ok(HttpResponse::from_parts(head, body));
        }
        let body = body.bytes().await?;
        asked.check(head.status, &head.headers, &String::from_utf8_lossy(&body))?;
        Ok(HttpResponse::from_parts(head, body.into()))
    }
}

/// What a request is for.
#[derive(Clone, Copy, Debug)]
enum Asked {
    Content,
    Head,
    /// XML with one of these in it.
    Document(&'static [&'static str]),
    Change,
}

impl Asked {
    fn by(method: &Method, uri: &Uri) -> Asked {
        let has = |wanted: &[&str]| {
            uri.query()
                .unwrap_or_default()
                .split('&')
                .any(|pair| wanted.contains(&pair))
        };
        match *method {
            // Stores that are like S3 have several names for the root.
            Method::GET if has(&["list-type=2"]) => Asked::Document(&["<ListBucket", "<IsTruncated"]),
            Method::GET if has(&["comp=list"]) => Asked::Document(&["<EnumerationResults"]),
            // `object_store` recognizes an error in this response, and retries.
            Method::POST if has(&["delete", "delete="]) => Asked::Document(&["<Delete", "<Error"]),
            Method::GET => Asked::Content,
            Method::HEAD => Asked::Head,
            _ => Asked::Change,
        }
    }

    fn check(self, status: StatusCode, headers: &HeaderMap, body: &str) -> Result<(), Doubt> {
        let is_page = || {
            headers
                .get(CONTENT_TYPE)
                .is_some_and(|kind| kind.as_bytes().starts_with(b"text/html"))
        };
        match (status, self) {
            (StatusCode::NOT_FOUND, _) => match (code(headers, body), self) {
                (Some("NoSuchKey" | "BlobNotFound"), _) | (None, Asked::Head) => Ok(()),
                (Some("NoSuchUpload"), _) => Err(Doubt::UploadGone),
                (Some("NoSuchBucket" | "ContainerNotFound"), _) => Err(Doubt::NoBucket),
                _ => Err(Doubt::Foreign),
            },
            (StatusCode::CONFLICT, _) => match code(headers, body) {
                Some("ConditionalRequestConflict" | "OperationAborted") => Err(Doubt::Undecided),
                _ => Ok(()),
            },
            _ if !status.is_success() => Ok(()),
            (_, Asked::Document(marks)) if !marks.iter().any(|mark| body.contains(mark)) => {
                Err(Doubt::Foreign)
            }
            // Google labels its own responses to writes as `text/html`, both empty ones and those with XML.
            (_, Asked::Change) if body.is_empty() || body.contains("Result") => Ok(()),
            (_, Asked::Content | Asked::Head | Asked::Change) if is_page() => Err(Doubt::Foreign),
            _ => Ok(()),
        }
    }
}

/// The time of a response, in Unix milliseconds.
fn date_ms(headers: &HeaderMap) -> Option<u64> {
    let date = DateTime::parse_from_rfc2822(headers.get(DATE)?.to_str().ok()?).ok()?;
    date.timestamp_millis().try_into().ok()
}

/// Extracts the error code of a response.
fn code<'a>(headers: &'a HeaderMap, body: &'a str) -> Option<&'a str> {
    match headers.get("x-ms-error-code") {
        Some(code) => code.to_str().ok(),
        None => Some(body.split_once("<Code>")?.1.split_once("</Code>")?.0.trim()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Doubt::{Foreign, NoBucket, Undecided, UploadGone};

    /// `answer` is a status, and a header or a body.
    fn doubt(request: &str, answer: &str) -> Option<Doubt> {
        let ((method, uri), (status, rest)) = (request.split_once(' ')?, answer.split_once(' ')?);
        let header = rest
            .split_once(": ")
            .map(|(name, value)| (name.parse(), value.parse()));
        let headers =
            HeaderMap::from_iter(header.map(|(name, value)| (name.expect(rest), value.expect(rest))));
        let asked = Asked::by(&method.parse().expect(method), &uri.parse().expect(uri));
        let body = if headers.is_empty() { rest } else { "" };
        asked.check(status.parse().expect(status), &headers, body).err()
    }

    #[test]
    fn only_the_stores_own_not_found_answer_is_trusted() {
        let (list, azure_list) = (
            "GET /b?list-type=2&prefix=a",
            "GET /c?restype=container&comp=list",
        );
        for (request, answer, expected) in [
            ("GET /b/o", "404 <Error><Code>NoSuchKey</Code></Error>", None),
            (
                "GET /b/o",
                "404 <Error><Code>NoSuchBucket</Code></Error>",
                Some(NoBucket),
            ),
            ("GET /b/o", "404 page not found", Some(Foreign)),
            (
                "POST /b/o?uploadId=1",
                "404 <Error><Code>NoSuchUpload</Code></Error>",
                Some(UploadGone),
            ),
            (
                "GET /b/o",
                "200 content-type: text/html; charset=utf-8",
                Some(Foreign),
            ),
            ("GET /b/o", "206 content-type: application/octet-stream", None),
            ("GET /b/o", "403 content-type: text/html", None),
            ("HEAD /b/o", "404 ", None),
            ("HEAD /b/o", "200 content-type: text/html", Some(Foreign)),
            ("POST /b?delete", "200 <Error><Code>SlowDown</Code></Error>", None),
            ("HEAD /c/o", "404 x-ms-error-code: BlobNotFound", None),
            (
                "HEAD /c/o",
                "404 x-ms-error-code: ContainerNotFound",
                Some(NoBucket),
            ),
            ("PUT /b/o", "200 content-type: text/html", None),
            (
                "PUT /b/o",
                "409 <Error><Code>ConditionalRequestConflict</Code></Error>",
                Some(Undecided),
            ),
            ("PUT /c/o", "409 x-ms-error-code: BlobAlreadyExists", None),
            ("POST /b?delete", "200 <DeleteResult/>", None),
            ("POST /b?delete", "200 <html></html>", Some(Foreign)),
            (
                "POST /b?delete",
                "404 <Error><Code>NoSuchBucket</Code></Error>",
                Some(NoBucket),
            ),
            (
                list,
                "200 <?xml version='1.0'?><ListBucketResult xmlns=''/>",
                None,
            ),
            (
                list,
                "200 <Error><Code>InternalError</Code></Error>",
                Some(Foreign),
            ),
            (list, "200 ", Some(Foreign)),
            (azure_list, "200 <EnumerationResults></EnumerationResults>", None),
            (azure_list, "200 <html></html>", Some(Foreign)),
        ] {
            assert_eq!(doubt(request, answer), expected, "{request}: {answer}");
        }
    }
}
