//! Appends to a list at a node that acts as leader.

use super::checker::{DATABASES, PAGE, name_of, page_of, read};
use super::member::RunningNode;
use bytes::Bytes;
use orion_api::DatabaseId;
use orion_core::entry::{Commit, CommitBody, Create, Kind, PageChange, PageContent, Proposal};
use orion_core::page::checksum;
use orion_group::group::{Database, Outcome};
use orion_raft::raft::Applied;
use tokio::sync::oneshot;

/// What became of an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Observed {
    Done,
    NotDone,
    Unknown,
}

pub(super) async fn commit(running: &RunningNode, list: i64, element: i64) -> Observed {
    let Some(database) = running.group.catalog.find(&name_of(list)) else {
        create(running).await;
        return Observed::NotDone;
    };
    let kind = next_version(running, &database, list, element);
    let (sender, receiver) = oneshot::channel();
    let proposed = running
        .group
        .propose(Proposal::new(kind), move |outcome| drop(sender.send(outcome)));
    if proposed.is_err() {
        return Observed::NotDone;
    }
    match receiver.await.unwrap_or(Outcome::Unknown) {
        Outcome::Applied(Applied::Done(_)) => Observed::Done,
        Outcome::Applied(_) | Outcome::NotLeader => Observed::NotDone,
        Outcome::Unknown => Observed::Unknown,
    }
}

/// On top of what this node has applied.
fn next_version(running: &RunningNode, database: &Database, list: i64, element: i64) -> Kind {
    let mut elements = read(running, database, list);
    elements.push(element);
    let mut image: Vec<u8> = elements
        .iter()
        .flat_map(|element| element.to_le_bytes())
        .collect();
    image.resize(PAGE, 0);
    let (image, no) = (Bytes::from(image), page_of(list));
    let before = database.published.load();
    let body = CommitBody {
        database: Bytes::copy_from_slice(database.id.as_bytes()),
        epoch: before.epoch.0,
        base_version: before.version.0,
        page_count: before.extent.page_count.max(no.get()),
        page_size: PAGE as u32,
        pages: vec![PageChange {
            number: no.get(),
            checksum: checksum(database.id, no, &image).0,
            content: Some(PageContent::Image(image)),
        }],
        ..CommitBody::default()
    };
    Kind::Commit(Commit::link(before.chain, &body).0)
}

async fn create(running: &RunningNode) {
    for number in 0..DATABASES {
        let id = DatabaseId::from_bytes([number as u8 + 1; 16]);
        let create = Create {
            controls: None,
            usage: None,
            earlier_lives: None,
            secret: Bytes::new(),
            database: Bytes::copy_from_slice(id.as_bytes()),
            name: name_of(number),
            epoch: 1,
            created_at_ms: 1,
            limits: None,
            name_position: 1,
            token_keys: None,
        };
        // This fails on a follower and for an existing database.
        let _ = running.group.write(Kind::Create(create)).await;
    }
}
