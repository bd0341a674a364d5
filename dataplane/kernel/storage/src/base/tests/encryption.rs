//! Tests of encrypted bases.

use super::sharing::assert_inherited;
use super::*;
use crate::base::Kind;
use crate::keys::{self, Coverage, Keys};
use orion_core::encryption::RootKey;

/// A node that has read nothing yet.
pub(super) async fn node(store: &Store) -> Bases {
    let keys = Keys::new(store.clone(), vec![RootKey::new(&[1; 32])]);
    keys.update_keyring(None).await.expect("the keyring opens");
    Bases::with_keys(store.clone(), options(), keys)
}

pub(super) async fn with_key(bases: &Bases) -> DatabaseId {
    let id = DatabaseId::random();
    bases.keys().create(id, Coverage::All).await.expect("a key");
    id
}

pub(super) async fn written(mut writer: Writer, version: u64, pages: u32) -> Checkpoint {
    let at = materialize(&mut writer, version, 1..=pages).await;
    writer.close().await.expect("closed");
    at
}

#[tokio::test]
async fn a_key_that_cannot_be_fetched_is_no_damage() {
    let (store, directory) = directory();
    let bases = node(&store).await;
    let at = written(
        bases.writer(with_key(&bases).await, EPOCH).await.expect("open"),
        7,
        20,
    )
    .await;
    let without = Bases::new(store.clone(), options());
    let refused = without.page(&at, no(1)).await.expect_err("it has no root key");
    assert_ne!(refused.kind(), Kind::Corrupt, "{refused}");

    // A link to itself fails each read.
    let (key, aside) = (
        directory.path().join(format!("keys/{}", at.database)),
        directory.path().join("aside"),
    );
    std::fs::rename(&key, &aside).expect("moved");
    std::os::unix::fs::symlink(&key, &key).expect("linked");
    let cold = node(&store).await;
    let failed = cold.page(&at, no(1)).await.expect_err("the key is not available");
    assert_ne!(failed.kind(), Kind::Corrupt, "{failed}");
    std::fs::rename(&aside, &key).expect("moved back");
    assert_page(&cold, &at, 1, 7).await;
}

#[tokio::test]
async fn a_plain_block_is_damage_if_the_database_was_always_encrypted() {
    let store = Store::memory();
    for coverage in [Coverage::Later, Coverage::All] {
        let (id, without_key) = (DatabaseId::random(), Bases::new(store.clone(), options()));
        let at = written(without_key.writer(id, EPOCH).await.expect("open"), 7, 20).await;
        node(&store)
            .await
            .keys()
            .create(id, coverage)
            .await
            .expect("a key");
        let read = node(&store).await.page(&at, no(1)).await;
        assert_eq!(
            read.err().map(|it| it.kind()),
            (coverage == Coverage::All).then_some(Kind::Corrupt)
        );
    }
}

#[tokio::test]
async fn a_branch_keeps_the_key_of_its_purged_parent_until_it_goes() {
    let store = Store::memory();
    let bases = node(&store).await;
    let parent = written(
        bases.writer(with_key(&bases).await, EPOCH).await.expect("open"),
        7,
        200,
    )
    .await;
    let branch = written(
        bases
            .share(&parent, with_key(&bases).await, EPOCH)
            .await
            .expect("shared"),
        1,
        1,
    )
    .await;
    bases.purge(parent.database).await.expect("purged");
    assert!(!bases.destroy_key(parent.database).await.expect("read"));

    let cold = node(&store).await;
    assert_inherited(&cold, &branch, 200, 7).await;
    assert_page(&cold, &branch, 1, 1).await;
    cold.purge(branch.database).await.expect("purged");
    let key = node(&store).await.keys().load(parent.database).await;
    assert!(matches!(key, Err(keys::Error::Destroyed(_))), "{key:?}");
}
