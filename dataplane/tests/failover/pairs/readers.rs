//! What readers see of a write that has not reached its durability.

use super::{Pair, follow};
use crate::actions::Api;
use crate::replicas::Replica;
use crate::site::{Root, Site, eventually, name, output, value};
use axum::Router;
use axum::routing::post;
use orion_api::client::{Client, SqlOptions};
use orion_api::hrana::{ReadPolicy, Statement};
use orion_api::{Code, Value};
use orion_testkit::event_stream::EventStream;
use parking_lot::Mutex;
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

const COUNT: &str = "SELECT count(*) FROM t";
const DEADLINE: &str = "transactions: {commit_deadline_ms: 2000}\n";
const WEBHOOK: &str = "/app/webhooks/w";

fn insert(marker: &str) -> String {
    format!("INSERT INTO t (filler) VALUES ('{marker}')")
}

/// Collects the bodies that a webhook sends.
struct Receiver {
    url: String,
    bodies: Arc<Mutex<String>>,
    _server: AbortOnDropHandle<std::io::Result<()>>,
}

impl Receiver {
    async fn start() -> Receiver {
        let bodies = Arc::new(Mutex::new(String::new()));
        let shared = Arc::clone(&bodies);
        let router = Router::new().route(
            "/hook",
            post(async move |body: String| shared.lock().push_str(&body)),
        );
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        Receiver {
            url: format!("http://{}/hook", listener.local_addr().expect("an address")),
            bodies,
            _server: AbortOnDropHandle::new(tokio::spawn(axum::serve(listener, router).into_future())),
        }
    }

    fn settings(&self) -> String {
        format!("webhooks: {{urls: ['{}']}}\n", self.url)
    }

    async fn subscribe(&self, site: &Site) {
        site.db("set-changes app on").await.expect("a feed");
        let api = Api::at(site.url(), None);
        api.ok(&format!("PUT {WEBHOOK}"), json!({"url": self.url})).await;
    }

    fn has(&self, marker: &str) -> bool {
        self.bodies.lock().contains(marker)
    }

    async fn gets(&self, marker: &str) {
        eventually(marker, async || self.has(marker).then_some(()).ok_or(())).await;
    }
}

async fn next_with(stream: &mut EventStream, marker: &str) {
    while !format!("{:?}", stream.next_event().await.expect("an event")).contains(marker) {}
}

#[tokio::test(flavor = "multi_thread")]
async fn no_reader_sees_a_write_before_it_is_durable() {
    let (root, receiver) = (Root::new().await, Receiver::start().await);
    let site = root
        .site_with("us", 1, &(receiver.settings() + DEADLINE), None)
        .await;
    site.create("app", 0).await;
    site.db("set-policy app --durability archive").await.expect("set");
    receiver.subscribe(&site).await;
    let open = async |path: &str| {
        let opened = EventStream::open(&format!("{}/app/{path}", site.url()), &[]).await;
        opened.expect(path)
    };
    let mut live = open("live?sql=SELECT+filler+FROM+t").await;
    let mut feed = open("changes?after=now").await;
    site.sql("app", &insert("first")).await.expect("acknowledged");
    tokio::join!(
        receiver.gets("first"),
        next_with(&mut live, "first"),
        next_with(&mut feed, "first")
    );

    site.cut_off();
    let unknown = site
        .sql("app", &insert("pending"))
        .await
        .expect_err("not archived");
    assert_eq!(unknown.code(), Some(Code::CommitUnknown), "{unknown}");
    assert_eq!(site.sql("app", COUNT).await.expect("read"), Value::Integer(1));
    let app = site.admin().with_database("app");
    let mut stream = app.stream();
    stream.execute(Statement::new("BEGIN")).await.expect("begun");
    let read = stream.execute(Statement::new(COUNT)).await.expect("read");
    assert_eq!(read.rows, [[Value::Integer(1)]]);
    let local = SqlOptions {
        read_policy: Some(ReadPolicy::Local),
        ..SqlOptions::default()
    };
    assert_eq!(value(&app, COUNT, &local).await.expect("read"), Value::Integer(2));
    let export = site.nodes[0].data.with_extension("sqlite");
    site.db(&format!("export app {}", export.display()))
        .await
        .expect("exported");
    for file in [
        Replica::new(site.url()).await.file,
        std::fs::read(export).expect("read"),
    ] {
        let text = String::from_utf8_lossy(&file);
        assert!(text.contains("first") && !text.contains("pending"));
    }
    let streams = async {
        tokio::select! { () = next_with(&mut live, "pending") => {}, () = next_with(&mut feed, "pending") => {} }
    };
    assert!(timeout(Duration::from_millis(300), streams).await.is_err());
    assert!(!receiver.has("pending"));

    // No further write is needed to wake them.
    site.reconnect();
    tokio::join!(
        receiver.gets("pending"),
        next_with(&mut live, "pending"),
        next_with(&mut feed, "pending")
    );
    assert_eq!(site.sql("app", COUNT).await.expect("read"), Value::Integer(2));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn strong_reads_see_the_durable_version_while_the_standby_is_down() {
    let mut pair = Pair::start((3, 1), |_| DEADLINE.to_owned()).await;
    follow(&pair.us, &pair.dr, "").await;
    pair.us.db("groups set-durability us standby").await.expect("set");
    pair.us.create("idle", 3).await;
    pair.us.create("app", 1).await;
    // The log records the standby's progress every second.
    tokio::time::sleep(Duration::from_millis(2500)).await;
    pair.dr.kill();
    let unknown = pair
        .us
        .sql("app", &insert("pending"))
        .await
        .expect_err("no standby");
    assert_eq!(unknown.code(), Some(Code::CommitUnknown), "{unknown}");
    for node in &pair.us.nodes {
        let app = Client::new(&node.url, None)
            .expect("a client")
            .with_database("app");
        let read = value(&app, COUNT, &SqlOptions::default()).await;
        assert_eq!(read.expect("read"), Value::Integer(1), "{}", node.url);
    }

    // A new leader cannot know whether the last write was acknowledged.
    pair.us.kill();
    pair.us.start().await;
    let idle = eventually("a leader answers", async || pair.us.sql("idle", COUNT).await).await;
    assert_eq!(idle, Value::Integer(3));
    let refused = pair.us.sql("app", COUNT).await.expect_err("it is in doubt");
    assert!(refused.to_string().contains("reached the standby"), "{refused}");
    pair.us
        .db("set-policy app --durability quorum")
        .await
        .expect("lowered");
    pair.us.owns("app", 2).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn creates_and_drops_wait_for_the_level_and_revocations_report_it() {
    let mut pair = Pair::start((1, 1), |_| String::new()).await;
    follow(&pair.us, &pair.dr, "").await;
    let us = &pair.us;
    us.db("groups set-durability us standby").await.expect("set");
    us.create("app", 100).await;
    us.db("create empty").await.expect("created");
    assert_eq!(
        pair.dr.sql("empty", "SELECT 1").await.expect("read"),
        Value::Integer(1)
    );
    us.db("branch app copy").await.expect("branched");
    assert_eq!(
        pair.dr.sql("copy", COUNT).await.expect("read"),
        Value::Integer(100)
    );
    us.db("drop copy").await.expect("dropped");
    pair.dr.sql("copy", COUNT).await.expect_err("it is gone");
    let revoked = us.admin().revoke_tokens(&name("app")).await.expect("revoked");
    assert_eq!(revoked.not_durable, None);

    pair.dr.kill();
    let (revoked, erased) = tokio::join!(us.db("tokens revoke app"), us.db("drop empty --erase --yes"));
    assert!(
        revoked
            .as_ref()
            .is_ok_and(|it| it.contains("has not reached the standby")),
        "{revoked:?}"
    );
    assert!(
        erased
            .as_ref()
            .is_ok_and(|it| it.contains("group dr has not confirmed")),
        "{erased:?}"
    );
    let refusals = tokio::join!(
        us.db("create late"),
        us.db("create late2 --template app"),
        us.db("drop app")
    );
    for refused in <[_; 3]>::from(refusals) {
        assert!(
            refused
                .as_ref()
                .is_err_and(|it| it.contains("the standby is unreachable")),
            "{refused:?}"
        );
    }
    us.db("groups set-durability us quorum").await.expect("lowered");
    us.db("groups remove-standby us --force").await.expect("removed");
    us.owns("app", 100).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_webhook_stops_after_a_recovery_unless_the_level_has_covered_it() {
    for (level, state) in [("quorum", "stopped"), ("archive", "active")] {
        let (root, receiver) = (Root::new().await, Receiver::start().await);
        let mut site = root.site_with("us", 1, &receiver.settings(), None).await;
        site.create("app", 0).await;
        site.db(&format!("set-policy app --durability {level}"))
            .await
            .expect("set");
        receiver.subscribe(&site).await;
        site.archived().await;
        if level == "quorum" {
            site.cut_off();
        }
        site.sql("app", &insert("last")).await.expect("acknowledged");
        receiver.gets("last").await;
        site.destroy();
        site.reconnect();
        let mut recover = site.nodes[0].command("recover");
        recover.arg("--group-is-lost");
        output(recover).await.expect("recovered");
        site.start().await;

        let api = Api::at(site.url(), None);
        let shown = api.until(WEBHOOK, |it| it["state"] == state).await;
        site.sql("app", &insert("later")).await.expect("acknowledged");
        if level == "quorum" {
            assert!(
                shown["error"].to_string().contains("may have lost writes"),
                "{shown}"
            );
            assert!(!receiver.has("later"));
            api.ok(&format!("POST {WEBHOOK}/resume"), "").await;
        }
        receiver.gets("later").await;
    }
}
