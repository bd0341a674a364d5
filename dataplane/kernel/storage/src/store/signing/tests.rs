//! The signers against `object_store`'s own signatures, and whole stores against a server with another time.

use super::*;
use crate::store::credentials::SigningKey;
use crate::store::{Config, Credentials, Secret, Store};
use aws_lc_rs::encoding::AsDer;
use aws_lc_rs::signature::{KeyPair, RSA_PKCS1_2048_8192_SHA256, RsaKeyPair, UnparsedPublicKey};
use base64::Engine;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD};
use chrono::{NaiveDateTime, TimeDelta};
use object_store::StaticCredentialProvider;
use object_store::aws::{AwsAuthorizer, AwsCredential};
use object_store::azure::{AzureAccessKey, AzureAuthorizer, AzureCredential};
use parking_lot::Mutex;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpListener;

const AZURE_KEY: &str = "c2VjcmV0";

fn request(method: &str, url: &str) -> HttpRequest {
    let request = http::Request::builder().method(method).uri(url);
    let request = request.header("if-none-match", "*").header("x-ms-meta", "a  b");
    request.body("content".to_owned().into()).expect("a request")
}

fn s3_time(text: &str) -> DateTime<Utc> {
    let time = NaiveDateTime::parse_from_str(text, "%Y%m%dT%H%M%SZ");
    time.expect("a time").and_utc()
}

fn http_time(text: &str) -> DateTime<Utc> {
    DateTime::parse_from_rfc2822(text).expect("a date").to_utc()
}

fn claims_of(token: &str) -> serde_json::Value {
    let claims = BASE64_URL_SAFE_NO_PAD.decode(token.split('.').nth(1).expect("claims"));
    serde_json::from_slice(&claims.expect("Base64")).expect("JSON")
}

fn service_account() -> (String, RsaKeyPair) {
    let key = RsaKeyPair::generate(aws_lc_rs::rsa::KeySize::Rsa2048).expect("a key");
    let der = BASE64_STANDARD.encode(key.as_der().expect("PKCS 8").as_ref());
    let pem = format!("-----BEGIN PRIVATE KEY-----\n{der}\n-----END PRIVATE KEY-----\n");
    let account = serde_json::json!({"private_key": pem, "private_key_id": "1", "client_email": "a@b.test"});
    (account.to_string(), key)
}

/// Signs at another time, and then at the `original` time again.
async fn there_and_back(signer: &dyn Signer, request: &HttpRequest, original: DateTime<Utc>) -> HttpRequest {
    let later = signer.sign_at(request, original + TimeDelta::days(40)).await;
    let later = later.expect("signed");
    assert_ne!(
        later.headers()["authorization"],
        request.headers()["authorization"]
    );
    let back = signer.sign_at(&later, original).await.expect("signed");
    assert_eq!(back.headers(), request.headers());
    later
}

#[tokio::test]
async fn a_signature_for_s3_is_that_of_the_client_at_the_same_time() {
    let keys = || AwsCredential {
        key_id: "id".to_owned(),
        secret_key: "secret".to_owned(),
        token: Some("session".to_owned()),
    };
    let signer = S3Signer(Arc::new(StaticCredentialProvider::new(keys())));
    for url in [
        "https://b.s3.test/a%20b",
        "http://127.0.0.1:9/b?list-type=2&prefix=a%2Fb+c&delete",
    ] {
        let mut request = request("PUT", url);
        let signed = AwsAuthorizer::new(&keys(), "s3", "eu-west-1").try_authorize(&mut request, None);
        signed.expect("signed");
        there_and_back(
            &signer,
            &request,
            s3_time(header(request.headers(), "x-amz-date")),
        )
        .await;
    }
}

#[tokio::test]
async fn a_signature_for_azure_is_that_of_the_client_also_within_a_batch() {
    let key = AzureCredential::AccessKey(AzureAccessKey::try_new(AZURE_KEY).expect("a key"));
    let signed = |method: &str, url: &str| {
        let mut request = request(method, url);
        (AzureAuthorizer::new(&key, "account").try_authorize(&mut request)).expect("signed");
        request
    };
    let signer = AzureSigner(SigningKey::Text(Secret(AZURE_KEY.to_owned())));
    let batch_of = |part: &HttpRequest| {
        let line = |(name, _): (&http::HeaderName, _)| {
            format!("{name}: {}\r\n", header(part.headers(), name.as_str()))
        };
        let headers = String::from_iter(part.headers().iter().map(line));
        format!("--b\r\nContent-ID: 0\r\n\r\nDELETE /c/a%20b HTTP/1.1\r\n{headers}\r\n\r\n--b--\r\n")
    };
    for root in ["https://account.blob.test", "http://127.0.0.1:9/account"] {
        let part = signed("DELETE", &format!("{root}/c/a%20b"));
        let later_part = there_and_back(&signer, &part, http_time(header(part.headers(), "date"))).await;
        let mut batch = signed("POST", &format!("{root}/c?restype=container&comp=batch"));
        *batch.body_mut() = batch_of(&part).into();
        there_and_back(&signer, &batch, http_time(header(batch.headers(), "date"))).await;
        let later = signer
            .sign_at(&batch, http_time(header(later_part.headers(), "date")))
            .await;
        let later = later.expect("signed");
        assert_eq!(later.body().as_bytes().expect("whole"), &batch_of(&later_part));
    }
}

#[tokio::test]
async fn a_token_for_google_keeps_its_claims_and_gets_a_valid_signature() {
    let (account, key) = service_account();
    let signer = GoogleSigner::new(SigningKey::Text(Secret(account)));
    let mut request = request("GET", "https://storage.test/b/o");
    let claims = BASE64_URL_SAFE_NO_PAD.encode(r#"{"iss":"a@b.test","iat":1,"exp":3601}"#);
    let bearer = format!("Bearer head.{claims}.old").parse().expect("a value");
    request.headers_mut().insert("authorization", bearer);
    let time = DateTime::from_timestamp(5000, 0).expect("a time");
    let signed = signer.sign_at(&request, time).await.expect("signed");
    let token = header(signed.headers(), "authorization").trim_start_matches("Bearer ");
    assert_eq!(
        claims_of(token),
        serde_json::json!({"iss": "a@b.test", "iat": 5000, "exp": 8600})
    );
    let (message, signature) = token.rsplit_once('.').expect("a signature");
    let signature = BASE64_URL_SAFE_NO_PAD.decode(signature).expect("Base64");
    let public = UnparsedPublicKey::new(&RSA_PKCS1_2048_8192_SHA256, key.public_key().as_ref());
    public.verify(message.as_bytes(), &signature).expect("valid");
}

/// How far the clock of a [`serve`]d store is ahead, what its `Date` adds to that, and what it has refused.
#[derive(Default)]
struct Clocks {
    ahead: TimeDelta,
    date_error: TimeDelta,
    refusals: usize,
}

/// A store without objects, which refuses a request whose time is 15 minutes off.
async fn serve(listener: TcpListener, clocks: Arc<Mutex<Clocks>>) {
    while let Ok((stream, _)) = listener.accept().await {
        let mut stream = BufReader::new(stream);
        let mut signed_at = None;
        let mut line = String::new();
        while stream.read_line(&mut line).await.is_ok_and(|read| read > 2) {
            signed_at = match line.trim_end().split_once(": ") {
                Some(("x-amz-date", time)) => Some(s3_time(time)),
                Some(("date", time)) => Some(http_time(time)),
                Some(("authorization", token)) if token.starts_with("Bearer ") => {
                    DateTime::from_timestamp(claims_of(token)["iat"].as_i64().expect("a time"), 0)
                }
                _ => signed_at,
            };
            line.clear();
        }
        let reply = {
            let mut clocks = clocks.lock();
            let now = Utc::now() + clocks.ahead;
            let is_refused = (now - signed_at.expect("signed")).abs() > TimeDelta::minutes(15);
            clocks.refusals += usize::from(is_refused);
            let status = if is_refused { 403 } else { 404 };
            let date = (now + clocks.date_error).to_rfc2822();
            format!("HTTP/1.1 {status} No\r\ndate: {date}\r\nconnection: close\r\n\r\n<Code>NoSuchKey</Code>")
        };
        stream.write_all(reply.as_bytes()).await.expect("sent");
    }
}

/// A store of each provider, on one server.
async fn stores(clocks: &Arc<Mutex<Clocks>>, keys: &std::path::Path) -> [Store; 3] {
    for (name, text) in [
        ("AWS_ACCESS_KEY_ID", "id"),
        ("AWS_SECRET_ACCESS_KEY", "secret"),
        ("AZURE_STORAGE_ACCOUNT_NAME", "account"),
        ("AZURE_STORAGE_ACCOUNT_KEY", AZURE_KEY),
        ("GOOGLE_SERVICE_ACCOUNT_KEY", &service_account().0),
    ] {
        std::fs::write(keys.join(name), text).expect("written");
    }
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let endpoint = format!("http://{}", listener.local_addr().expect("bound"));
    tokio::spawn(serve(listener, Arc::clone(clocks)));
    ["s3", "az", "gs"].map(|scheme| {
        let config = Config {
            endpoint: Some(endpoint.clone()),
            allow_http: true,
            credentials: Credentials::Directory(keys.to_owned()),
            ..Config::new(format!("{scheme}://bucket/root").parse().expect("a URL"))
        };
        Store::open(&config).expect("it opens")
    })
}

#[tokio::test]
async fn a_node_with_a_wrong_clock_keeps_its_store_at_the_price_of_one_refusal() {
    let clocks = Arc::default();
    let keys = tempfile::tempdir().expect("a folder");
    for store in stores(&clocks, keys.path()).await {
        for minutes in [20, -20, 60 * 24 * 30, 0] {
            *clocks.lock() = Clocks {
                ahead: TimeDelta::minutes(minutes),
                ..Clocks::default()
            };
            for _ in 0..3 {
                assert_eq!(store.get(&"object".into()).await.expect("answered"), None);
            }
            assert_eq!(clocks.lock().refusals, 1, "{minutes} minutes");
            assert_eq!(store.clock().disagreement().is_some(), minutes != 0);
        }
    }
}

#[tokio::test]
async fn a_wrong_date_of_the_store_breaks_no_signature() {
    let clocks = Arc::new(Mutex::new(Clocks {
        date_error: TimeDelta::hours(3),
        ..Clocks::default()
    }));
    let keys = tempfile::tempdir().expect("a folder");
    for store in stores(&clocks, keys.path()).await {
        for _ in 0..2 {
            assert_eq!(store.get(&"object".into()).await.expect("answered"), None);
        }
    }
    assert_eq!(clocks.lock().refusals, 0);
}
