//! Recognizes a *simple request*: a small HTTP/1.1 `POST` that has arrived whole, and whose headers leave no
//! doubt about where it ends. Everything else is hyper's to judge, so this module rejects nothing.
//!
//! A client mostly repeats its [`Head`], apart from the length. Such a repetition is not parsed again.
//!
//! INVARIANT: hyper would read the same request from the same bytes. Tested by
//! `hyper_agrees_on_every_simple_request`.

use bytes::Bytes;
use http::request::Parts;
use http::{HeaderName, HeaderValue, Method, Request, Uri, header};
use std::ops::Range;
use std::sync::Arc;

/// LIMIT: the header lines of a simple request.
const HEADERS_MAX: usize = 32;

/// LIMIT: the body of a simple request. The memory pool for bodies does not count so few bytes.
const BODY_BYTES_MAX: usize = orion_core::memory_pool::GRAIN as usize;

/// The head of a simple request.
pub(super) struct Head {
    /// It has no `Content-Length`, because that differs between repetitions.
    pub(super) parts: Parts,
    /// The text up to the colon of `Content-Length`.
    before_length: Bytes,
    /// The text after the length's last digit.
    after_length: Bytes,
}

impl Head {
    /// Returns the place of the body if `input` starts with a simple request. `last` then has its head.
    pub(super) fn recognize(last: &mut Option<Arc<Head>>, input: &[u8]) -> Option<Range<usize>> {
        if let Some(body) = last.as_ref().and_then(|head| head.body_in(input)) {
            return Some(body);
        }
        last.insert(Arc::new(Head::parse(input)?)).body_in(input)
    }

    fn body_in(&self, input: &[u8]) -> Option<Range<usize>> {
        let rest = input.strip_prefix(&*self.before_length)?;
        let rest = &rest[rest.iter().take_while(|byte| **byte == b' ').count()..];
        let (digits, rest) = rest.split_at(rest.iter().take_while(|byte| byte.is_ascii_digit()).count());
        let length: usize = std::str::from_utf8(digits).ok()?.parse().ok()?;
        let rest = rest.strip_prefix(&*self.after_length)?;
        let start = input.len() - rest.len();
        (length <= rest.len().min(BODY_BYTES_MAX)).then(|| start..start + length)
    }

    fn parse(input: &[u8]) -> Option<Head> {
        if !input.starts_with(b"POST /") {
            return None;
        }
        let mut lines = [httparse::EMPTY_HEADER; HEADERS_MAX];
        let mut request = httparse::Request::new(&mut lines);
        let httparse::Status::Complete(end) = request.parse(input).ok()? else {
            return None;
        };
        request.version.filter(|minor| *minor == 1)?;
        let text = Bytes::copy_from_slice(&input[..end]);
        let place = |piece: &[u8]| {
            let start = piece.as_ptr().addr() - input.as_ptr().addr();
            start..start + piece.len()
        };
        let (mut parts, ()) = Request::new(()).into_parts();
        parts.method = Method::POST;
        parts.uri = Uri::from_maybe_shared(text.slice(place(request.path?.as_bytes()))).ok()?;
        let mut length = None;
        for line in request.headers {
            match HeaderName::from_bytes(line.name.as_bytes()).ok()? {
                _ if line.value.is_empty() => return None,
                header::CONTENT_LENGTH if length.is_none() => {
                    length = Some(place(line.name.as_bytes()).end + 1..place(line.value).end);
                }
                header::CONNECTION if !line.value.eq_ignore_ascii_case(b"keep-alive") => return None,
                header::CONTENT_LENGTH | header::TRANSFER_ENCODING | header::EXPECT | header::UPGRADE => {
                    return None;
                }
                name => {
                    let value = HeaderValue::from_maybe_shared(text.slice(place(line.value))).ok()?;
                    parts.headers.append(name, value);
                }
            }
        }
        let length = length?;
        Some(Head {
            parts,
            before_length: text.slice(..length.start),
            after_length: text.slice(length.end..),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use http_body_util::BodyExt;
    use hyper::body::Incoming;
    use hyper::service::service_fn;
    use hyper_util::rt::TokioIo;
    use parking_lot::Mutex;
    use proptest::prelude::*;
    use proptest::sample::{Index, select};
    use tokio::io::{AsyncWriteExt, duplex};

    const NEXT: &[u8] = b"GET /next HTTP/1.1\r\n\r\n";

    const USUAL: &[u8] = b"POST /app/v2/pipeline?a=b HTTP/1.1\r\nHost: x\r\nContent-Length: 4\r\n\
                           connection: Keep-Alive\r\nx-a: 1\r\nx-a: 2\r\n\r\nbody0123456789";

    const PIECES: &[&[u8]] = &[
        b"\r\n",
        b"\n",
        b"\r",
        b" ",
        b"\t",
        b"\0",
        b"\xff",
        b":",
        b",",
        b"+",
        b"0",
        b"1",
        b"#",
        b"18446744073709551620",
        b"\r\ncontent-length: 4",
        b"\r\ntransfer-encoding: chunked",
        b"\r\nconnection: close",
        b"\r\nexpect: 100-continue",
        b"\r\nupgrade: websocket",
    ];

    /// The requests that hyper reads.
    fn of_hyper(input: &[u8]) -> Vec<Request<Bytes>> {
        let (mut client, io) = duplex(1 << 16);
        let sent = client.write_all(input).now_or_never();
        sent.expect("it fits").expect("it is open");
        let requests = Mutex::new(Vec::new());
        let service = service_fn(|request: Request<Incoming>| async {
            let (parts, body) = request.into_parts();
            let body = body.collect().await?.to_bytes();
            requests.lock().push(Request::from_parts(parts, body));
            Ok::<_, hyper::Error>(http::Response::new(String::new()))
        });
        let builder = super::super::served::builder(&Default::default());
        let mut serving = Box::pin(builder.serve_connection(TokioIo::new(io), service));
        let _ended = (0..8).any(|_| serving.as_mut().now_or_never().is_some());
        drop(serving);
        requests.into_inner()
    }

    fn edited(edits: &[(Index, usize, &[u8])]) -> Vec<u8> {
        let mut text = USUAL.to_vec();
        for (place, removed, inserted) in edits {
            let start = place.index(text.len());
            text.splice(start..text.len().min(start + removed), inserted.iter().copied());
        }
        text
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(orion_testkit::tier::pick(5_000, 1_000_000)))]

        #[test]
        fn hyper_agrees_on_every_simple_request(
            edits in prop::collection::vec((any::<Index>(), 0..3usize, select(PIECES)), 0..4),
            is_repeated: bool,
        ) {
            let input = edited(&edits);
            let mut last = is_repeated.then(|| Head::parse(USUAL)).flatten().map(Arc::new);
            if let Some(body) = Head::recognize(&mut last, &input) {
                let ours = last.expect("a head").parts.clone();
                let mut theirs = of_hyper(&[&input[..body.end], NEXT].concat());
                prop_assert_eq!(theirs.len(), 2);
                prop_assert_eq!(theirs[1].uri(), "/next");
                theirs[0].headers_mut().remove(header::CONTENT_LENGTH);
                prop_assert_eq!(theirs[0].method(), ours.method);
                prop_assert_eq!(theirs[0].uri(), &ours.uri);
                prop_assert_eq!(theirs[0].headers(), &ours.headers);
                prop_assert_eq!(theirs[0].body(), &input[body]);
            }
        }
    }

    #[test]
    fn a_repeated_head_may_have_another_length_and_needs_its_whole_body() {
        let mut last = None;
        let mut body_of = |length: &str, body: &str| {
            let text = format!("POST / HTTP/1.1\r\ncontent-length:{length}\r\na: b\r\n\r\n{body}");
            Head::recognize(&mut last, text.as_bytes()).map(|place| text[place].to_owned())
        };
        assert_eq!(body_of(" 2", "abc").as_deref(), Some("ab"));
        assert_eq!(body_of("   10", "0123456789").as_deref(), Some("0123456789"));
        assert_eq!(body_of("0", "").as_deref(), Some(""));
        assert_eq!(body_of(" 4", "abc"), None);
        assert_eq!(body_of(" 1, 1", "abc"), None);
        assert_eq!(body_of(" 20000", &"x".repeat(20_000)), None);
        assert!(Head::recognize(&mut None, USUAL).is_some());
    }
}
