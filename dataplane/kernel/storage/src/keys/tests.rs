use super::*;

fn root(seeds: &[u8]) -> Vec<RootKey> {
    seeds
        .iter()
        .map(|seed| RootKey::new(&[*seed; KEY_BYTES]))
        .collect()
}

fn fingerprints(seeds: &[u8]) -> Vec<String> {
    root(seeds).into_iter().map(|it| it.fingerprint).collect()
}

async fn started(store: &Store, seeds: &[u8]) -> Keys {
    let keys = Keys::new(store.clone(), root(seeds));
    keys.update_keyring(None).await.expect("the keyring opens");
    keys
}

#[tokio::test]
async fn nodes_that_race_agree_on_each_key() {
    let (store, database) = (Store::memory(), DatabaseId::random());
    let (a, b) = tokio::join!(started(&store, &[1]), started(&store, &[1]));
    let created = tokio::try_join!(
        a.create(database, Coverage::All),
        b.create(database, Coverage::Later)
    );
    let (of_a, of_b) = created.expect("created");
    assert_eq!(of_b.open(b"", &of_a.seal(b"", b"text")), Some(b"text".to_vec()));
    assert_eq!(a.coverage(database).await.expect("read"), Some(Coverage::All));
}

#[tokio::test]
async fn a_rotation_survives_nodes_with_older_files() {
    let (store, database) = (Store::memory(), DatabaseId::random());
    let (first, slow) = (started(&store, &[1]).await, started(&store, &[1]).await);
    let sealed = first
        .create(database, Coverage::All)
        .await
        .expect("created")
        .seal(b"", b"text");
    first.update_keyring(Some(root(&[2, 1]))).await.expect("added");
    slow.update_keyring(None)
        .await
        .expect("the old key still opens it");
    assert_eq!(slow.fingerprints(), fingerprints(&[1, 2]));
    first.update_keyring(Some(root(&[2]))).await.expect("retired");
    for file in [[2, 1], [1, 2]] {
        slow.update_keyring(Some(root(&file)))
            .await
            .expect("the new key opens it");
        assert_eq!(slow.fingerprints(), fingerprints(&[2]));
    }
    assert_eq!(store.list(&"keyring".into()).await.expect("listed").len(), 1);

    let group = "default".parse().expect("a name");
    let with_old = Keys::new(store.clone(), root(&[1])).check(&group).await;
    assert!(matches!(with_old, Err(Error::WrongRootKey(_))));
    let key = Keys::new(store, root(&[2])).load(database).await.expect("loaded");
    assert_eq!(key.open(b"", &sealed), Some(b"text".to_vec()));
}

#[tokio::test]
async fn a_key_that_replaces_the_only_one_opens_the_keyring() {
    let store = Store::memory();
    let running = started(&store, &[1]).await;
    running.update_keyring(Some(root(&[2]))).await.expect("added");
    assert_eq!(running.fingerprints(), fingerprints(&[1, 2]));
    let restarted = started(&store, &[2]).await;
    assert_eq!(restarted.fingerprints(), fingerprints(&[2]));
    let retired = restarted.update_keyring(Some(root(&[1]))).await;
    assert!(matches!(retired, Err(Error::WrongRootKey(needs)) if needs == fingerprints(&[2])));
    let stranger = Keys::new(store, root(&[3])).update_keyring(None).await;
    assert!(matches!(stranger, Err(Error::WrongRootKey(_))));
}

#[tokio::test]
async fn a_destroyed_key_stays_destroyed() {
    let (store, database) = (Store::memory(), DatabaseId::random());
    let keys = started(&store, &[1]).await;
    let key = keys.create(database, Coverage::All).await.expect("created");
    keys.destroy(database).await.expect("destroyed");
    keys.update_keyring(Some(root(&[2, 1]))).await.expect("rotated");
    for keys in [&keys, &started(&store, &[2, 1]).await] {
        assert!(matches!(keys.load(database).await, Err(Error::Destroyed(_))));
        assert!(matches!(
            keys.create(database, Coverage::All).await,
            Err(Error::Destroyed(_))
        ));
        assert_eq!(keys.coverage(database).await.expect("read"), Some(Coverage::All));
    }
    let late = keys.for_sealing(database).expect("a late write is not plain");
    assert_eq!(key.open(b"", &late.seal(b"", b"text")), None);
}

#[tokio::test]
async fn a_lost_keyring_is_not_replaced() {
    let store = Store::memory();
    let keys = started(&store, &[1]).await;
    keys.create(DatabaseId::random(), Coverage::All)
        .await
        .expect("created");
    store
        .delete_below(&"keyring".into(), |_| true)
        .await
        .expect("deleted");
    for keys in [keys, Keys::new(store.clone(), root(&[1]))] {
        assert!(matches!(keys.update_keyring(None).await, Err(Error::NoKeyring)));
    }
}

#[tokio::test]
async fn a_key_under_another_name_is_damage() {
    let (store, ours, other) = (Store::memory(), DatabaseId::random(), DatabaseId::random());
    let keys = started(&store, &[1]).await;
    keys.create(ours, Coverage::All).await.expect("created");
    let stored = store.get(&path(ours)).await.expect("read").expect("there");
    store.put(&path(other), stored).await.expect("written");
    assert_eq!(
        keys.find(other).await.expect_err("refused").kind(),
        store::Kind::Corrupt
    );
}

#[tokio::test(start_paused = true)]
async fn a_node_starts_while_another_turns_encryption_on() {
    use object_store::throttle::{ThrottleConfig, ThrottledStore};
    use std::time::Duration;
    let slow = ThrottleConfig {
        wait_get_per_call: Duration::from_secs(1),
        ..ThrottleConfig::default()
    };
    let group = "default".parse().expect("a name");
    for delay_ms in [500, 1500, 2500] {
        let store = Store::memory();
        let slow = Store::wrap(Arc::new(ThrottledStore::new(store.objects(), slow)));
        let starting = Keys::new(slow, root(&[1]));
        let turn_on = async {
            tokio::time::sleep(Duration::from_millis(delay_ms)).await;
            started(&store, &[1]).await.mark(&group).await
        };
        tokio::try_join!(starting.check(&group), turn_on).expect("both start");
    }
}
