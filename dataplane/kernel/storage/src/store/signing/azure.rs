//! Azure's Shared Key, for a request that is signed already. A request with a bearer token needs only its
//! `Date`. A batch of deletions has further signed requests in its body.
//!
//! <https://learn.microsoft.com/rest/api/storageservices/authorize-with-shared-key>

use super::{Signer, header, hmac_sha256};
use crate::store::credentials::SigningKey;
use async_trait::async_trait;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use chrono::{DateTime, Utc};
use http::header::{AUTHORIZATION, DATE};
use http::{HeaderMap, HeaderName};
use object_store::client::HttpRequest;
use std::collections::BTreeMap;
use url::Url;

/// The standard headers that are signed, in their order.
const SIGNED_HEADERS: [&str; 11] = [
    "content-encoding",
    "content-language",
    "content-length",
    "content-md5",
    "content-type",
    "date",
    "if-modified-since",
    "if-match",
    "if-none-match",
    "if-unmodified-since",
    "range",
];

#[derive(Debug)]
pub(in crate::store) struct AzureSigner(pub(in crate::store) SigningKey);

#[async_trait]
impl Signer for AzureSigner {
    async fn sign_at(&self, request: &HttpRequest, time: DateTime<Utc>) -> Option<HttpRequest> {
        let url = Url::parse(&request.uri().to_string()).ok()?;
        let stamp = Stamp {
            date: time.format("%a, %d %h %Y %T GMT").to_string(),
            key: self.0.read().and_then(|key| BASE64_STANDARD.decode(key).ok()),
        };
        let mut signed = request.clone();
        stamp.apply(request.method().as_str(), &url, signed.headers_mut())?;
        if url
            .query_pairs()
            .any(|(name, value)| name == "comp" && value == "batch")
        {
            let body = str::from_utf8(request.body().as_bytes()?).ok()?;
            *signed.body_mut() = stamp.apply_to_batch(body, &url)?.into();
        }
        Some(signed)
    }
}

/// A time, and the account's key if the node has one.
struct Stamp {
    date: String,
    key: Option<Vec<u8>>,
}

impl Stamp {
    fn apply(&self, method: &str, url: &Url, headers: &mut HeaderMap) -> Option<()> {
        headers.insert(DATE, self.date.parse().ok()?);
        if let Some(signed) = header(headers, "authorization").strip_prefix("SharedKey ") {
            let (account, _) = signed.split_once(':')?;
            let signature = hmac_sha256(self.key.as_ref()?, &text_to_sign(method, url, headers, account));
            let value = format!("SharedKey {account}:{}", BASE64_STANDARD.encode(signature));
            headers.insert(AUTHORIZATION, value.parse().ok()?);
        }
        Some(())
    }

    /// Dates and signatures have a fixed length, so the body keeps its `Content-Length`.
    fn apply_to_batch(&self, body: &str, url: &Url) -> Option<String> {
        let mut blocks = Vec::new();
        for block in body.split("\r\n\r\n") {
            let mut lines = block.lines();
            let Some(target) = lines.next().and_then(|line| line.strip_prefix("DELETE ")) else {
                blocks.push(block.to_owned());
                continue;
            };
            // The path is relative to the account's URL, which has a path of its own on an emulator.
            let path = target.split(' ').next()?.trim_start_matches('/');
            let first = path.split('/').next()?;
            let container = format!("{}/", url.path().trim_end_matches('/'));
            let (root, _) = container.rsplit_once(&format!("/{first}/"))?;
            let mut headers = HeaderMap::new();
            for (name, value) in lines.filter_map(|line| line.split_once(": ")) {
                headers.append(name.parse::<HeaderName>().ok()?, value.parse().ok()?);
            }
            let before = headers.clone();
            self.apply("DELETE", &url.join(&format!("{root}/{path}")).ok()?, &mut headers)?;
            let mut block = block.to_owned();
            for name in ["date", "authorization"]
                .into_iter()
                .filter(|name| before.contains_key(*name))
            {
                block = block.replace(header(&before, name), header(&headers, name));
            }
            blocks.push(block);
        }
        Some(blocks.join("\r\n\r\n"))
    }
}

fn text_to_sign(method: &str, url: &Url, headers: &HeaderMap, account: &str) -> String {
    let mut lines = vec![method.to_owned()];
    for name in SIGNED_HEADERS {
        let value = Some(header(headers, name)).filter(|value| name != "content-length" || *value != "0");
        lines.push(value.unwrap_or_default().to_owned());
    }
    let mut own = Vec::from_iter(
        headers
            .keys()
            .map(HeaderName::as_str)
            .filter(|name| name.starts_with("x-ms")),
    );
    own.sort_unstable();
    lines.extend(own.iter().map(|name| format!("{name}:{}", header(headers, name))));
    lines.push(format!("/{account}{}", url.path()));
    let mut query = BTreeMap::<String, Vec<String>>::new();
    for (name, value) in url.query_pairs() {
        query
            .entry(name.to_lowercase())
            .or_default()
            .push(value.into_owned());
    }
    for (name, mut values) in query {
        values.sort_unstable();
        lines.push(format!("{name}:{}", values.join(",")));
    }
    lines.join("\n")
}
