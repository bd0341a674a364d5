//! The pulls of Turso Sync. `tests/functions/test_sync.py` runs a real client.

use crate::fleet::{create, fail_over, member};
use crate::site::{Root, Site};
use bytes::Bytes;
use http::Request;
use http_body_util::{BodyExt, Full};
use orion_api::client::{Relay, Trust};
use prost::Message;

const PAGE_BYTES: usize = 4096;

#[derive(Message)]
struct Pull {
    #[prost(string, tag = "2")]
    server_revision: String,
    #[prost(string, tag = "3")]
    client_revision: String,
    #[prost(uint32, tag = "4")]
    long_poll_timeout_ms: u32,
}

#[derive(Message)]
struct Head {
    #[prost(string, tag = "1")]
    revision: String,
    #[prost(uint32, tag = "2")]
    page_count: u32,
}

#[derive(Message)]
struct Page {
    #[prost(uint32, tag = "1")]
    id: u32,
    #[prost(bytes, tag = "2")]
    image: Vec<u8>,
}

/// A client's copy of a database.
#[derive(Clone, Default, PartialEq)]
pub struct Replica {
    revision: String,
    file: Vec<u8>,
    pub token: Option<String>,
}

impl Replica {
    /// Returns the number of pages that it got, or the body of a refusal, or why no reply came.
    async fn send(&mut self, url: &str, database: &str, pull: Pull) -> Result<usize, String> {
        let relay = Relay::<Full<Bytes>>::new(url, &Trust::default()).expect("a URL");
        let mut request = Request::post(format!("/{database}/pull-updates"));
        if let Some(token) = &self.token {
            request = request.header("authorization", format!("Bearer {token}"));
        }
        let request = request.body(pull.encode_to_vec().into());
        let (head, body) = relay
            .send(request.expect("a request"))
            .await
            .map_err(|error| error.to_string())?
            .into_parts();
        let mut body = body
            .collect()
            .await
            .map_err(|error| error.to_string())?
            .to_bytes();
        if !head.status.is_success() {
            return Err(String::from_utf8_lossy(&body).into_owned());
        }
        let (head, mut pages) = (Head::decode_length_delimited(&mut body).expect("a head"), 0);
        self.revision = head.revision;
        self.file.resize(head.page_count as usize * PAGE_BYTES, 0);
        while !body.is_empty() {
            let page = Page::decode_length_delimited(&mut body).expect("a page");
            self.file[page.id as usize * PAGE_BYTES..][..PAGE_BYTES].copy_from_slice(&page.image);
            pages += 1;
        }
        Ok(pages)
    }

    /// Pulls, and returns the file. After a refusal, the next pull starts anew.
    pub async fn update(&mut self, url: &str, database: &str) -> Result<&[u8], String> {
        let pull = Pull {
            client_revision: std::mem::take(&mut self.revision),
            ..Pull::default()
        };
        self.send(url, database, pull).await.map(|_| &self.file[..])
    }

    /// Pulls, asserts that the result equals a new copy, and returns the number of pages that it got.
    async fn pull(&mut self, site: &Site, long_poll_timeout_ms: u32) -> usize {
        let pull = Pull {
            client_revision: self.revision.clone(),
            long_poll_timeout_ms,
            ..Pull::default()
        };
        let pages = self.send(site.url(), "app", pull).await.expect("a pull");
        assert!(
            Replica::at(site, &self.revision).await.as_ref() == Ok(self),
            "the pages differ"
        );
        pages
    }

    async fn at(site: &Site, revision: &str) -> Result<Replica, String> {
        let (mut copy, server_revision) = (Replica::default(), revision.to_owned());
        let pull = Pull {
            server_revision,
            ..Pull::default()
        };
        copy.send(site.url(), "app", pull).await.map(|_| copy)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revision_lasts_through_a_move_and_ends_with_its_history() {
    let root = Root::new().await;
    let (mut a, b) = tokio::join!(member(&root, "a", "off", ""), member(&root, "b", "off", ""));
    create(&b, "app", Some("b")).await;
    b.sql("app", "CREATE TABLE t (id INTEGER PRIMARY KEY, filler BLOB)")
        .await
        .expect("a table");
    b.insert("app", 8000).await;
    let mut replica = Replica::default();
    let all = replica.pull(&b, 0).await;
    assert!(all > 600);
    let (first, version) = (replica.clone(), b.database("app").await.version);
    assert_eq!(replica.pull(&a, 50).await, 0);

    let change = async || {
        b.sql("app", "UPDATE t SET filler = randomblob(300) WHERE id = 77")
            .await
            .expect("changed")
    };
    assert_eq!(tokio::join!(replica.pull(&a, 60_000), change()).0, 2);
    change().await;
    b.db("move app --target-group a").await.expect("moved");
    assert_eq!(replica.pull(&b, 0).await, 2);
    assert!(
        Replica::at(&b, &first.revision).await == Ok(first.clone()),
        "an earlier revision keeps its pages"
    );
    let forged = first
        .revision
        .replacen(&format!(".{version}."), &format!(".{}.", version.0 - 1), 1);
    assert!(
        Replica::at(&b, &forged)
            .await
            .is_err_and(|it| it.contains("ORION_POSITION_GONE"))
    );

    b.db(&format!("restore app --in-place --at v{version}"))
        .await
        .expect("restored");
    assert_eq!(replica.pull(&b, 0).await, all);
    assert!(replica.file[PAGE_BYTES..] == first.file[PAGE_BYTES..]);

    // The takeover loses a write that the replica has, and uses its version again.
    a.db("groups set-durability a quorum").await.expect("set");
    fail_over(&b, "a", "b").await;
    a.cut_off();
    a.sql("app", "DELETE FROM t WHERE id = 5000")
        .await
        .expect("deleted");
    replica.pull(&a, 0).await;
    a.destroy();
    b.took_over().await;
    change().await;
    assert_eq!(replica.pull(&b, 0).await, all);
}
