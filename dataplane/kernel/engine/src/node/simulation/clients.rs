//! Simulated clients. They send versioned appends to a node that acts as leader, and strong reads to any
//! node.

use super::World;
use super::checker::{DATABASES, PAGE, name_of, page_of, read};
use super::member::RunningNode;
use bytes::Bytes;
use orion_api::DatabaseId;
use orion_core::entry::{Commit, CommitBody, Create, Kind, PageChange, PageContent, Proposal};
use orion_core::page::checksum;
use orion_group::group::{Database, Outcome};
use orion_raft::raft::Applied;
use orion_testkit::lists::{OPERATIONS, Operation, What};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

/// How long a client waits.
const TIMEOUT: Duration = Duration::from_secs(2);

/// What became of an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Observed {
    Done,
    NotDone,
    Unknown,
}

/// One client, until `stop`; what it has begun it ends.
pub(super) async fn run(world: Arc<World>, stop: CancellationToken) {
    while !stop.is_cancelled() {
        tokio::time::sleep(world.rng.millis(1..30)).await;
        let Some(running) = world.rng.pick(&world.running_nodes()) else {
            continue;
        };
        let element = world.elements.fetch_add(1, Ordering::Relaxed) + 1;
        let list = element / OPERATIONS;
        if world.rng.happens(0.5) {
            append(&world, &running, list, element).await;
        } else {
            strong_read(&world, &running, list).await;
        }
    }
}

async fn append(world: &World, anybody: &RunningNode, list: i64, element: i64) {
    // Usually pick a node that acts as leader. Two nodes may do so at once.
    let serving: Vec<RunningNode> = world
        .running_nodes()
        .into_iter()
        .filter(|running| running.group.serves())
        .collect();
    let running = world.rng.pick(&serving).unwrap_or_else(|| anybody.clone());
    let began = world.checker.time(world);
    let node = running.node;
    world.rng.note(format_args!("append {element} at {node}"));
    let told = tokio::time::timeout(TIMEOUT, commit(&running, list, element));
    let told = match running.ends.run_until_cancelled(told).await {
        Some(Ok(told)) => told,
        Some(Err(_)) | None => Observed::Unknown,
    };
    let ended = match told {
        Observed::NotDone => return world.rng.note(format_args!("{element} was not appended")),
        Observed::Unknown => None,
        Observed::Done => Some(world.checker.time(world)),
    };
    world
        .rng
        .note(format_args!("append {element}: acknowledged {}", ended.is_some()));
    let what = What::Append(element);
    world.checker.happened(list, Operation { what, began, ended });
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

async fn strong_read(world: &World, running: &RunningNode, list: i64) {
    let began = world.checker.time(world);
    let by_quorum = world.rng.happens(0.2);
    let caught_up = async {
        if !by_quorum && running.group.is_current() {
            return true;
        }
        running.group.catch_up(by_quorum).await.is_ok()
    };
    let answered = tokio::time::timeout(TIMEOUT, caught_up);
    if !matches!(running.ends.run_until_cancelled(answered).await, Some(Ok(true))) {
        return;
    }
    let Some(database) = running.group.catalog.find(&name_of(list)) else {
        return;
    };
    let seen = read(running, &database, list);
    let ended = Some(world.checker.time(world));
    world
        .rng
        .note(format_args!("node {} shows {list}: {seen:?}", running.node));
    let what = What::Read(Some(seen));
    world.checker.happened(list, Operation { what, began, ended });
}
