//! Embedded replicas, with a client that applies frames to a file in memory.

use super::*;
use crate::database::{Pull, Transfer};
use orion_api::Code;
use orion_core::replica::Position;

const PAGE: usize = 4096;

struct Client {
    at: Position,
    file: Vec<u8>,
}

async fn body(mut transfer: Transfer) -> Vec<u8> {
    let mut body = Vec::new();
    while let Some(chunk) = transfer.next_chunk().await.expect("a chunk") {
        body.extend(chunk);
    }
    body
}

impl Client {
    async fn new(setup: &Setup) -> Client {
        let (generation, options) = (
            setup.database.new_generation().expect("it leads"),
            RequestOptions::default(),
        );
        let export = setup.database.export_to_replica(generation, &options).await;
        Client {
            at: Position::start_of(generation),
            file: body(export.expect("exported")).await,
        }
    }

    /// Sends one request. Returns the number of frames, or `None` if the client is up to date.
    async fn pull(&mut self, setup: &Setup) -> Option<usize> {
        let pulled = setup.database.pull(self.at, &RequestOptions::default()).await;
        let frames = match pulled.expect("pulled") {
            Pull::End(newest) if newest <= self.at.generation => return None,
            Pull::End(_) => {
                self.at = Position::start_of(self.at.generation + 1);
                return Some(0);
            }
            Pull::Frames(transfer) => body(transfer).await,
        };
        let frames = Vec::from_iter(frames.chunks(24 + PAGE));
        for (index, frame) in frames.iter().enumerate() {
            let number = |at: usize| u32::from_be_bytes(frame[at..at + 4].try_into().expect("four bytes"));
            let (end, size) = (number(0) as usize * PAGE, number(4) as usize * PAGE);
            self.file.resize(self.file.len().max(end), 0);
            self.file[end - PAGE..end].copy_from_slice(&frame[24..]);
            assert_eq!(size > 0, index + 1 == frames.len(), "the last frame commits");
            self.file.resize(if size > 0 { size } else { self.file.len() }, 0);
        }
        self.at.frames += frames.len() as u32;
        Some(frames.len())
    }

    async fn sync(&mut self, setup: &Setup) -> usize {
        let mut frames = 0;
        while let Some(pulled) = self.pull(setup).await {
            frames += pulled;
        }
        assert!(self.file == Client::new(setup).await.file, "the replica differs");
        frames
    }
}

const FILL: &str = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1500) \
                    INSERT INTO t SELECT i, randomblob(3000) FROM n";

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_pulls_only_changed_pages_across_a_restart() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let mut client = Client::new(&setup).await;
    assert_eq!(client.file[18..20], [2, 2]);
    assert_eq!(client.sync(&setup).await, 0);
    setup.run(&[FILL]).await;
    assert!(client.sync(&setup).await > 1500);
    assert_eq!(client.at.frames, 0, "a long generation ends");

    let change = "UPDATE t SET v = randomblob(3000) WHERE id = 700";
    setup.run(&[change]).await;
    assert!(client.sync(&setup).await <= 2);
    for _ in 0..20 {
        setup.run(&[change]).await;
    }
    setup.materialize().await;
    let setup = setup.restart(dir.path()).await;
    assert!(client.sync(&setup).await <= 2);

    setup.run(&["DELETE FROM t WHERE id > 10", "VACUUM"]).await;
    client.sync(&setup).await;
    assert!(client.file.len() < 20 * PAGE);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sync_ends_while_the_database_is_busy_and_needs_no_write_lock() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let mut client = Client::new(&setup).await;
    let insert = ["INSERT INTO t (v) VALUES (1)"];
    setup.run(&insert).await;
    assert!(client.pull(&setup).await.is_some());
    setup.run(&insert).await;
    assert_eq!(client.pull(&setup).await, None);

    let held = setup
        .database
        .queue
        .acquire_write_lock()
        .await
        .expect("the write lock");
    assert!(client.sync(&setup).await > 0);
    drop(held);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_of_another_history_gets_every_page() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().expect("a folder"));
    let one = Setup::start(dirs[0].path(), |_| {}).await;
    let other = Setup::start(dirs[1].path(), |_| {}).await;
    one.run(&["INSERT INTO t VALUES (1, randomblob(50000))"]).await;
    other.run(&["INSERT INTO t VALUES (2, randomblob(20000))"]).await;
    let mut client = Client::new(&one).await;
    let schema_cookie = client.file[40..44].to_vec();
    assert_eq!(client.sync(&other).await, client.file.len() / PAGE);
    assert_ne!(client.file[40..44], schema_cookie);
    one.node.stop().await;
    other.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn another_page_size_is_refused_by_name() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let created = setup.node.create(None, "wide", Limits::default(), None).await;
    created.expect("created");
    node::testing::run(
        &setup.node,
        "wide",
        &["PRAGMA page_size = 8192", "CREATE TABLE t (x)"],
    )
    .await;
    let wide = setup.node.databases.find("wide").expect("there");
    let export = wide.export_to_replica(1, &RequestOptions::default()).await;
    let error = export.err().expect("refused");
    assert_eq!(error.code, Code::InvalidRequest);
    assert!(error.message.contains("page size of 4096"), "{error}");
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_new_generation_is_above_those_of_all_replicas_and_in_its_own_range() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    for _ in 0..5 {
        let client = Client::new(&setup).await;
        let offered = [(); 3].map(|()| setup.database.new_generation().expect("it leads"));
        let ranges = offered.map(|generation| Position::start_of(generation).range());
        assert!(client.at.range() < ranges[0], "{ranges:?}");
        assert!(
            ranges.is_sorted_by(|earlier, later| earlier < later),
            "{ranges:?}"
        );
    }
    setup.node.stop().await;
}
