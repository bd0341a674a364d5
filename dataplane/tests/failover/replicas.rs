//! Embedded replicas across changes of leader, moves and the loss of a group.

use crate::promotion::protected;
use crate::restore::DIGEST;
use crate::site::{Root, Site, eventually};
use bytes::Bytes;
use http_body_util::{BodyExt, Empty};
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use orion_api::Value;
use orion_api::admin::Group;
use orion_testkit::event_stream::EventStream;

const PAGE: usize = 4096;

pub async fn get(url: &str, token: Option<&str>) -> (u16, Bytes) {
    try_get(url, token).await.expect("a whole reply")
}

async fn try_get(url: &str, token: Option<&str>) -> Result<(u16, Bytes), String> {
    let mut request = http::Request::get(url);
    if let Some(token) = token {
        request = request.header("authorization", format!("Bearer {token}"));
    }
    let client = Client::builder(TokioExecutor::new()).build_http::<Empty<Bytes>>();
    let reply = client
        .request(request.body(Empty::new()).expect("a request"))
        .await;
    let reply = reply.map_err(|error| error.to_string())?;
    let status = reply.status().as_u16();
    let body = reply.collect().await.map_err(|error| error.to_string())?;
    Ok((status, body.to_bytes()))
}

async fn body_of(url: &str) -> Result<Bytes, String> {
    match try_get(url, None).await? {
        (200, body) => Ok(body),
        refusal => Err(format!("{refusal:?}")),
    }
}

fn number(body: &[u8], field: &str) -> u64 {
    let json: serde_json::Value = serde_json::from_slice(body).expect("JSON");
    json[field].as_u64().unwrap_or_else(|| panic!("{json}"))
}

/// A client that keeps its file in memory.
pub struct Replica {
    generation: u64,
    frames: usize,
    pub file: Vec<u8>,
}

impl Replica {
    /// A replica of database `app` of the server at `url`.
    pub async fn new(url: &str) -> Replica {
        Replica::download(&format!("{url}/app"))
            .await
            .expect("a first copy")
    }

    /// A replica of the database at `url`.
    pub async fn download(url: &str) -> Result<Replica, String> {
        let generation = number(&body_of(&format!("{url}/info")).await?, "current_generation");
        Ok(Replica {
            generation,
            frames: 0,
            file: body_of(&format!("{url}/export/{generation}")).await?.into(),
        })
    }

    /// Pulls all frames of the database at `url`, and returns their number. Status 503 is retried.
    pub async fn pull(&mut self, url: &str) -> Result<usize, String> {
        let mut pulled = 0;
        loop {
            let (generation, start) = (self.generation, self.frames + 1);
            let url = format!("{url}/sync/{generation}/{start}/{}", start + 128);
            let pull = async move || match try_get(&url, None).await {
                Ok((503, why)) => Err(why),
                reply => Ok(reply),
            };
            match eventually("the server answers", pull).await? {
                (200, frames) => {
                    frames.chunks(24 + PAGE).for_each(|frame| self.apply(frame));
                    pulled += frames.len() / (24 + PAGE);
                }
                (400, end) if number(&end, "generation") == generation => return Ok(pulled),
                (400, _) => (self.generation, self.frames) = (generation + 1, 0),
                refusal => return Err(format!("{refusal:?}")),
            }
        }
    }

    /// Pulls from the server at `url`, compares the result with `site`, and returns the number of frames.
    pub async fn sync(&mut self, url: &str, site: &Site) -> usize {
        let pulled = self.pull(&format!("{url}/app")).await.expect("a pull");
        let dir = tempfile::tempdir().expect("a folder");
        std::fs::write(dir.path().join("app.db"), &self.file).expect("written");
        let local = rusqlite::Connection::open(dir.path().join("app.db")).expect("it opens");
        let text = |sql| {
            local
                .query_row(sql, [], |row| row.get::<_, String>(0))
                .expect("read")
        };
        assert_eq!(text("PRAGMA integrity_check"), "ok");
        assert_eq!(
            Value::Text(text(DIGEST)),
            site.sql("app", DIGEST).await.expect("read")
        );
        pulled
    }

    fn apply(&mut self, frame: &[u8]) {
        let bytes =
            |at: usize| u32::from_be_bytes(frame[at..at + 4].try_into().expect("four")) as usize * PAGE;
        let (end, size) = (bytes(0), bytes(4));
        self.file.resize(self.file.len().max(end), 0);
        self.file[end - PAGE..end].copy_from_slice(&frame[24..]);
        if size > 0 {
            self.file.resize(size, 0);
        }
        self.frames += 1;
    }
}

const ONE_ROW: &str = "UPDATE t SET filler = randomblob(length(filler)) WHERE id = 7";

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_pulls_one_row_at_any_node_across_a_change_of_leader_and_moves() {
    let (root, other_root) = tokio::join!(Root::new(), Root::new());
    let (us, eu, dr) = tokio::join!(
        root.site_with("us", 3, "", None),
        root.site("eu"),
        other_root.site("dr")
    );
    us.create("app", 5000).await;
    let mut replica = Replica::new(&us.nodes[1].url).await;
    let mut one_row = async |owner: &Site, url: &str| {
        owner.sql("app", ONE_ROW).await.expect("updated");
        replica.sync(url, owner).await
    };
    for node in &us.nodes {
        assert!(one_row(&us, &node.url).await <= 2);
    }
    let group = us.until("a leader", |it| it.leader.is_some()).await;
    let follower = group.members.iter().find(|it| Some(it.node) != group.leader);
    let follower = follower.expect("a follower").node;
    eventually("it leads", async || {
        us.admin().change_leader(&group.name, follower).await
    })
    .await;
    assert!(one_row(&us, us.url()).await <= 2);

    let to = |site: &Site| {
        format!(
            "move app --target-group {} --target-url {}",
            site.group,
            site.url()
        )
    };
    us.db(&to(&eu)).await.expect("moved");
    assert!(one_row(&eu, us.url()).await <= 2, "the old group forwards");
    eu.db(&to(&dr)).await.expect("moved");
    assert!(one_row(&dr, dr.url()).await <= 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_has_pulled_lost_writes_gets_the_recovered_history() {
    let root = Root::new().await;
    let mut us = root.site("us").await;
    us.create("app", 5000).await;
    let (mut behind, mut ahead) = (Replica::new(us.url()).await, Replica::new(us.url()).await);
    us.insert("app", 1).await;
    us.archived().await;
    us.cut_off();
    us.sql("app", "DELETE FROM t WHERE id BETWEEN 3000 AND 3100")
        .await
        .expect("deleted");
    ahead.sync(us.url(), &us).await;
    us.destroy();
    us.reconnect();
    let mut recover = us.nodes[0].command("recover");
    recover.arg("--group-is-lost");
    crate::site::output(recover).await.expect("recovered");
    us.start().await;
    us.until("it leads", |it: &Group| it.leader.is_some()).await;
    us.owns("app", 5001).await;
    let all = ahead.sync(us.url(), &us).await;
    assert!(all >= ahead.file.len() / PAGE);
    assert!(behind.sync(us.url(), &us).await < all);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_needs_a_token_for_its_database() {
    let root = Root::new().await;
    let (us, of_app) = protected(&root, "us").await;
    us.create("app", 1).await;
    us.create("other", 1).await;
    for path in ["info", "export/70000", "sync/70000/1/129"] {
        let status = async |database, token| get(&format!("{}/{database}/{path}", us.url()), token).await.0;
        assert_eq!(status("app", None).await, 401, "{path}");
        assert_eq!(status("other", Some(&of_app)).await, 403, "{path}");
        let allowed = if path.starts_with("sync") { 400 } else { 200 };
        assert_eq!(status("app", Some(&of_app)).await, allowed, "{path}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_a_leader_gives_no_error_status_to_clients_that_would_not_recover() {
    let root = Root::new().await;
    let mut us = root.site_with("us", 3, "", None).await;
    us.create("app", 1).await;
    us.sql("app", "PRAGMA change_feed = on").await.expect("it is on");
    let first = Replica::new(us.url()).await;
    let mut follower = None;
    for (index, node) in us.nodes.iter().enumerate() {
        let client = orion_api::client::Client::new(&node.url, None).expect("a client");
        let group = client
            .get_group(&crate::site::name("us"))
            .await
            .expect("the group");
        follower = follower.or((group.node != group.leader).then_some(index));
    }
    let follower = follower.expect("a follower");
    let url = us.nodes[follower].url.clone();
    // A strong read shows that the follower has applied everything so far.
    let client = orion_api::client::Client::new(&url, None).expect("a client");
    crate::site::value(&client.with_database("app"), "SELECT 1", &Default::default())
        .await
        .expect("read");
    for index in (0..3).filter(|index| *index != follower) {
        us.nodes[index].kill();
    }

    let (status, info) = get(&format!("{url}/app/info"), None).await;
    assert_eq!(status, 200);
    assert!(number(&info, "current_generation") > first.generation);
    // The node cannot tell whether this database exists.
    let (status, info) = get(&format!("{url}/unknown/info"), None).await;
    assert_eq!((status, number(&info, "current_generation")), (200, 0));

    let changes = format!("{url}/app/changes");
    assert_eq!(get(&changes, None).await.0, 503);
    let mut resumed = EventStream::open(&changes, &[("last-event-id", "0")])
        .await
        .expect("status 200");
    assert!(matches!(resumed.next_event().await, Some(Err(_))));
    assert_eq!(resumed.last_id.as_deref(), Some("0"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_follows_large_commits() {
    let root = Root::new().await;
    let site = root.site_with("us", 1, crate::large::LOW, None).await;
    site.create("app", 2000).await;
    let mut replica = Replica::new(site.url()).await;
    for sql in [
        ONE_ROW,
        crate::large::GROW,
        "DELETE FROM t WHERE id % 2 = 0",
        "VACUUM",
        ONE_ROW,
    ] {
        site.sql("app", sql).await.expect(sql);
        assert!(replica.sync(site.url(), &site).await > 0, "{sql}");
    }
}
