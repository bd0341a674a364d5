//! Tests of bases that use the tables of other databases.

use super::*;
use crate::base::{DEPTH_MAX, Error};

async fn parent(bases: &Bases) -> Checkpoint {
    let mut writer = bases.writer(DatabaseId::random(), EPOCH).await.expect("open");
    writer.put_record(b"key", u64::MAX, b"reply").await.expect("put");
    let at = materialize(&mut writer, 7, 1..=200).await;
    writer.close().await.expect("closed");
    at
}

/// A branch that has changed this page.
async fn branch(bases: &Bases, from: &Checkpoint, page: u32) -> Checkpoint {
    let mut writer = bases
        .share(from, DatabaseId::random(), EPOCH)
        .await
        .expect("shared");
    let at = materialize(&mut writer, 1, page..=page).await;
    writer.close().await.expect("closed");
    at
}

pub(super) async fn assert_inherited(bases: &Bases, at: &Checkpoint, number: u32, version: u64) {
    let found = bases
        .uncached()
        .page(at, no(number))
        .await
        .expect("read")
        .expect("stored");
    assert!(
        found.version == Version(0) && found.image == image(number, version),
        "page {number}"
    );
}

async fn objects(store: &Store) -> Vec<String> {
    let (of_databases, markers) = (store.list(&"db".into()).await, store.list(&"pinned".into()).await);
    let all = [of_databases.expect("listed"), markers.expect("listed")].concat();
    all.iter().map(ToString::to_string).collect()
}

#[tokio::test]
async fn a_chain_of_branches_outlives_its_ancestors_and_leaves_nothing() {
    let store = Store::memory();
    let bases = Bases::new(store.clone(), options());
    let mut chain = vec![parent(&bases).await];
    while bases.can_share(&chain[chain.len() - 1]).await.expect("read") {
        chain.push(branch(&bases, &chain[chain.len() - 1], chain.len() as u32).await);
    }
    assert_eq!(chain.len(), DEPTH_MAX + 1);
    let last = chain.pop().expect("a branch");
    for ancestor in &chain {
        bases.purge(ancestor.database).await.expect("purged");
    }
    assert_inherited(&bases, &last, 200, 7).await;
    assert_inherited(&bases, &last, 3, 1).await;
    assert_page(&bases, &last, DEPTH_MAX as u32, 1).await;
    assert_eq!(bases.record(&last, b"key").await.expect("read"), None);
    assert_eq!(bases.record_keys(&last, 0, 9).await.expect("read"), []);
    bases.purge(last.database).await.expect("purged");
    assert_eq!(objects(&store).await, Vec::<String>::new());
}

#[tokio::test]
async fn a_closed_base_gets_no_branch() {
    let store = Store::memory();
    let bases = Bases::new(store.clone(), options());
    let at = parent(&bases).await;
    let (first, late) = (branch(&bases, &at, 1).await, DatabaseId::random());
    let mut writer = bases.writer(at.database, EPOCH).await.expect("open");
    materialize(&mut writer, 8, 1..=200).await;
    let tables = async || {
        objects(&store)
            .await
            .iter()
            .filter(|it| it.ends_with(".sst"))
            .count()
    };
    let before = tables().await;
    bases.purge(at.database).await.expect("purged");
    assert_eq!(tables().await, before - 1, "the table of version 8 is not pinned");
    let refused = bases.share(&at, late, EPOCH).await.map(drop);
    assert!(matches!(refused, Err(Error::CheckpointGone(_))), "{refused:?}");
    bases.purge(late).await.expect("purged");
    assert_inherited(&bases, &first, 2, 7).await;
    bases.purge(first.database).await.expect("purged");
    assert_eq!(tables().await, 0);
}

#[tokio::test]
async fn a_branch_shares_its_tables_through_writes_merges_and_cleanups() {
    let store = Store::memory();
    let bases = Bases::new(store.clone(), options());
    let mut writer = bases.writer(DatabaseId::random(), EPOCH).await.expect("open");
    materialize(&mut writer, 1, 1..=2000).await;
    materialize(&mut writer, 2, 1..=2000).await;
    bases
        .merge(writer.database(), EPOCH, Tables::All)
        .await
        .expect("merged");
    let at = materialize(&mut writer, 3, 1..=1).await;
    let mut child = bases
        .share(&at, DatabaseId::random(), EPOCH)
        .await
        .expect("shared");
    let mut newest = at;
    for version in 1..=20 {
        newest = materialize(&mut child, version, 5..=5).await;
        child.compact().await.expect("merged");
    }
    let survey = bases.survey(newest).await.expect("surveyed");
    // At half of the size, most databases would be merged.
    assert!(!survey.remedies(1000 * 4096).await.expect("read").merge);
    let bytes = bases.stored_bytes(&newest).await.expect("read");
    assert!(bytes.shared > 2000 * 4096 && bytes.own < 30 * 4096, "{bytes:?}");

    // A branch that has merged everything releases its parent, and the sweep deletes that.
    bases.purge(at.database).await.expect("purged");
    bases
        .merge(child.database(), EPOCH, Tables::All)
        .await
        .expect("merged");
    let newest = materialize(&mut child, 21, 5..=5).await;
    for old in child.checkpoints().iter().filter(|it| **it != newest) {
        child.delete_checkpoint(old).await.expect("deleted");
    }
    let has_parent = async || {
        objects(&store)
            .await
            .iter()
            .any(|it| it.contains(&at.database.to_string()))
    };
    // The checkpoints of the merge itself expire after a second.
    for _ in 0..50 {
        child.collect_garbage().await.expect("collected");
        bases.sweep_pinned().await.expect("swept");
        if !has_parent().await {
            break;
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    assert!(!has_parent().await);
    assert_inherited(&bases, &newest, 2000, 2).await;
}
