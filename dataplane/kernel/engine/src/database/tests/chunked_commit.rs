//! Tests of chunked commits.

use super::{Setup, until};
use crate::database::chunked_commit::ChunkedCommit;
use bytes::Bytes;
use orion_api::Code;
use orion_core::entry::{Kind, PageChange, PageContent, Pages, Proposal};
use std::sync::Arc;
use tokio::sync::oneshot;

impl Setup {
    /// Parts with these numbers of one transaction, of a page each.
    fn parts(&self, numbers: &[u32]) -> Vec<Pages> {
        let part = |number: &u32| Pages {
            database: Bytes::copy_from_slice(self.database.id().as_bytes()),
            epoch: self.database.entry.epoch.0,
            transaction: 7,
            part: *number,
            pages: vec![PageChange {
                number: number + 1,
                checksum: 0,
                content: Some(PageContent::Image(Bytes::from_static(&[1; 4096]))),
            }],
        };
        numbers.iter().map(part).collect()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_chunked_commit_ends_at_the_first_refused_chunk() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let (queue, group) = (&setup.database.queue, &setup.node.home.group);
    let stalls = orion_core::failpoints::Fault::inject("log::sync_error", "pause", dir.path());
    let comes_between = async {
        until("two parts are on their way", || group.proposals_in_flight() == 2).await;
        // These restart the transaction and take the place of its third part. A proposal is counted just
        // before Raft has it, so the third alone could overtake the second and be refused itself.
        for part in setup.parts(&[0, 1, 2]) {
            let other = Kind::Pages(Pages {
                transaction: queue.last_in_parts(),
                ..part
            });
            group.propose(Proposal::new(other), drop).expect("proposed");
        }
        drop(stalls);
    };
    let (refused, ()) = tokio::join!(
        setup.try_run(&["INSERT INTO t (v) VALUES (randomblob(7000000))"]),
        comes_between
    );
    let error = refused.expect_err("a part is refused");
    assert_eq!(error.code, Code::NotLeader, "nothing was applied: {error:?}");
    assert!(queue.parts_arrived() <= 3, "and what was in the air with it");
    until("the parts are dropped", || {
        setup.database.entry.pages_in_parts() == 0
    })
    .await;
    // The next one is a transaction like any other.
    setup
        .run(&["INSERT INTO t (v) VALUES (randomblob(3000000))"])
        .await;
    assert_eq!(setup.number("SELECT length(v) FROM t").await, 3_000_000);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_chunked_commit_ends_when_all_chunks_are_applied() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let queue = &setup.database.queue;
    let (sender, ended) = oneshot::channel();
    let numbers: Vec<u32> = (0..50).collect();
    ChunkedCommit::start(Arc::clone(queue), setup.parts(&numbers), move |way| {
        drop(sender.send(way))
    });
    ended.await.expect("once").expect("all are taken");
    assert_eq!(setup.database.entry.pages_in_parts(), 50);
    assert_eq!(queue.parts_arrived(), 50);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_transaction_waits_for_in_flight_proposals() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let stalls = orion_core::failpoints::Fault::inject("log::sync_error", "pause", dir.path());
    let small = setup.run(&["INSERT INTO t (v) VALUES (1)"]);
    let large = async {
        // Else both could be merged into one entry.
        until("the small one is on its way", || {
            setup.node.home.group.proposals_in_flight() == 1
        })
        .await;
        setup
            .run(&["INSERT INTO t (v) VALUES (randomblob(3000000))"])
            .await
    };
    let released = async {
        until("it has run, and waits", || {
            setup.database.queue.pending_bytes() > 3_000_000
        })
        .await;
        drop(stalls);
    };
    tokio::join!(small, large, released);
    assert_eq!(setup.number("SELECT sum(length(v)) FROM t").await, 3_000_001);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_chunks_of_a_refused_commit_are_dropped() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let stalls = orion_core::failpoints::Fault::inject("log::sync_error", "pause", dir.path());
    let fills = async {
        until("both parts are on their way", || {
            setup.node.home.group.proposals_in_flight() == 2
        })
        .await;
        // The first segment is smaller than the reserve.
        stalls.turn_into("log::no_spare", "return")
    };
    let (refused, no_room) = tokio::join!(
        setup.try_run(&["INSERT INTO t (v) VALUES (randomblob(1900000))"]),
        fills
    );
    assert_eq!(refused.expect_err("the disk is full").code, Code::Overloaded);
    assert_eq!(setup.database.queue.parts_arrived(), 2);
    until("the parts are dropped", || {
        setup.database.entry.pages_in_parts() == 0
    })
    .await;
    drop(no_room);
    setup.node.stop().await;
}
