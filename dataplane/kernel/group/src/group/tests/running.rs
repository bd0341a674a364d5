//! Tests of a group with a real Raft instance and log, but without a node around it.

use crate::group::{Group, Options, Start};
use openraft::raft::VoteRequest;
use openraft::storage::RaftLogStorage;
use orion_raft::log::{self, Disk};
use orion_raft::peer::Member;
use orion_raft::raft::Vote;
use orion_storage::base::{self, Bases};
use orion_storage::overlay::{PageCache, Pages};
use orion_storage::store::Store;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

const NAME: &str = "default";

fn open_log(dir: &Path) -> Disk {
    Disk::open(&dir.join("log"), log::Options::default()).expect("the log opens")
}

/// The group's archive has the entries before `committed_below`.
async fn start(dir: &Path, disk: &Disk, committed_below: u64) -> Arc<Group> {
    let bases = Arc::new(Bases::new(Store::memory(), base::Options::default()));
    let here = tokio::runtime::Handle::current();
    let pages = Pages::new(PageCache::new(1 << 16), bases, here, Duration::from_secs(5));
    let started = Group::start(Start {
        name: NAME.parse().expect("a name"),
        incarnation: orion_storage::owner::Incarnation(1),
        node: orion_api::NodeId(8),
        committed_below,
        store_check: crate::group::StoreCheck::Done,
        format_level: 1,
        log: disk.group(NAME),
        clock: orion_core::clock::Clock::default(),
        dir: dir.join("group"),
        pages: Arc::new(pages),
        peers: None,
        options: Options::default(),
    });
    started.await.expect("it starts")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_behind_the_archive_starts_and_votes_only_for_nodes_that_have_it() {
    let dir = tempfile::tempdir().expect("a folder");
    let of_the_leader = Vote::new_committed(1, 7);
    // Vote before a restart, because a member that has just written a vote grants no pre-vote
    // (`raft/election.rs`).
    let disk = open_log(dir.path());
    disk.group(NAME).save_vote(&of_the_leader).await.expect("durable");
    drop(disk);
    let disk = open_log(dir.path());
    let group = start(dir.path(), &disk, 100).await;
    for (newest, is_heard) in [(98, false), (99, true)] {
        let newest = log::log_id(1, 7, newest);
        let mut request = VoteRequest::new(Vote::new(2, 9), Some(newest));
        request.leadership_transfer_from = Some(of_the_leader);
        let voted = Member::vote(&*group, request, true).await;
        assert_eq!(voted.is_ok(), is_heard, "{newest}: {voted:?}");
    }
    group.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_to_a_stopping_raft_is_refused_as_having_no_leader() {
    use crate::group::NotProposed;
    use orion_core::entry::{Kind, Proposal, SetFormatLevel};
    use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};

    /// Sends each proposal from the previous one's callback. Raft drops its callbacks while it shuts down, so
    /// the next proposal hits exactly that moment.
    fn send_until_refused(group: &Arc<Group>, most: u32, refusals: UnboundedSender<NotProposed>) {
        let (again, told) = (Arc::clone(group), refusals.clone());
        let proposal = Proposal::new(Kind::SetFormatLevel(SetFormatLevel { level: 1 }));
        let sent = group.send(proposal, move |_| {
            if most > 1 {
                send_until_refused(&again, most - 1, told);
            }
        });
        if let Err(why) = sent {
            refusals.send(why).expect("the test listens");
        }
    }

    let dir = tempfile::tempdir().expect("a folder");
    let disk = open_log(dir.path());
    let group = start(dir.path(), &disk, 0).await;
    group.wait_until_serving().await.expect("it leads");
    let _fault = orion_core::failpoints::Fault::inject("log::sync_error", "return", dir.path());
    for moment in ["while it ends", "after its end"] {
        let (refusals, mut refused) = unbounded_channel();
        send_until_refused(&group, 10, refusals);
        assert_eq!(refused.recv().await, Some(NotProposed::NotLeader), "{moment}");
        assert_eq!(refused.recv().await, None, "what is refused has no outcome");
        group.stop().await;
    }
    assert_eq!(group.proposals_in_flight(), 0);
}
