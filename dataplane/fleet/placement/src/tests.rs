//! Tests that step through moves between two nodes on one object store, with recoveries between the steps.

use super::driver::Driver;
use super::*;
use bytes::Bytes;
use orion_api::admin::OperationStatus;
use orion_api::{Epoch, Value};
use orion_core::entry::keys_at_target;
use orion_core::entry::{Limits, TokenKeys};
use orion_engine::database::RequestOptions;
use orion_engine::node::Options;
use orion_engine::node::testing::{Script, options, recovery, run, started};
use orion_group::group::State;
use orion_session::auth::{Auth, SigningKey};
use orion_testkit::wait::until;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use tokio_util::sync::CancellationToken;

/// A node with one group, whose moves only the test advances until it calls [`Site::run`].
struct Site {
    options: Options,
    node: Arc<Node>,
    placement: Arc<Placement>,
    stop: CancellationToken,
}

impl Site {
    async fn start(options: Options) -> Site {
        let node = started(options.clone()).await;
        let auth = SharedAuth::new(Auth::Disabled);
        Site {
            placement: Placement::new(Arc::clone(&node), auth, ClientTransport::Plain, String::new()),
            options,
            node,
            stop: CancellationToken::new(),
        }
    }

    fn run(&self) {
        tokio::spawn(Arc::clone(&self.placement).run(self.stop.clone()));
    }

    fn record(&self, id: OperationId) -> Arc<MoveRecord> {
        self.node.home.group.catalog.moves.get(id).expect("recorded")
    }

    /// Takes the move to its next stage.
    async fn step(&self, id: OperationId) {
        let record = self.record(id);
        let driver = Driver::new(Arc::clone(&self.placement), Arc::clone(&self.node.home), &record);
        driver.step(&record).await.expect("the step");
    }

    async fn ended(&self, id: OperationId) -> Operation {
        until("the move ends", || !self.record(id).stage.is_running()).await;
        self.placement.operation(&app(), id).expect("recorded")
    }

    async fn rows(&self) -> Value {
        let mut results = run(&self.node, "app", &["SELECT count(*) FROM t"]).await;
        results.remove(0).expect("counted").rows[0][0].clone()
    }

    async fn insert(&self) {
        let results = run(&self.node, "app", &["INSERT INTO t VALUES (1)"]).await;
        assert!(results[0].is_ok(), "{results:?}");
    }

    /// The objects in the group's archive now.
    fn archive(&self) -> BTreeSet<PathBuf> {
        let root = self.options.store.url.to_file_path().expect("a folder");
        let (mut files, mut folders) = (
            BTreeSet::new(),
            vec![root.join("archive").join(self.options.group.as_str())],
        );
        while let Some(folder) = folders.pop() {
            for entry in std::fs::read_dir(folder).expect("a folder") {
                match entry.expect("an entry").path() {
                    path if path.is_dir() => folders.push(path),
                    path => _ = files.insert(path),
                }
            }
        }
        files
    }

    /// Loses the node's disk and all of its archive but `kept`, recovers the group, and starts it again.
    async fn lose_disk_and_recover(self, dir: &Path, kept: Option<&BTreeSet<PathBuf>>) -> Site {
        self.stop.cancel();
        self.node.stop().await;
        for lost in kept.into_iter().flat_map(|kept| &self.archive() - kept) {
            std::fs::remove_file(lost).expect("deleted");
        }
        let mut recovery = recovery(self.node.store(), dir);
        recovery.group = self.options.group.clone();
        recovery.run().await.expect("recovered");
        let mut options = self.options;
        options.data_dir.as_mut_os_string().push("-anew");
        Site::start(options).await
    }
}

fn app() -> DatabaseName {
    "app".parse().expect("a name")
}

/// A source with one row in `app`, a target, and a move between them that both have recorded and archived.
async fn planned(dir: &Path) -> (Site, Site, OperationId) {
    let site = |group: &str| {
        let mut options = options(dir);
        (options.group, options.data_dir) = (group.parse().expect("a name"), dir.join(group));
        // The archiver writes only when a move wakes it, so the test knows where the archive ends.
        options.archive.as_mut().expect("an archive").interval = std::time::Duration::from_secs(3600);
        Site::start(options)
    };
    let (source, target) = (site("source").await, site("target").await);
    source
        .node
        .create(None, "app", Limits::default(), None)
        .await
        .expect("created");
    run(&source.node, "app", &["CREATE TABLE t (x)"]).await;
    source.insert().await;
    let request = StartMove {
        target_url: Some("http://target.invalid".into()),
        ..StartMove::to(target.options.group.clone())
    };
    let id = OperationId::new_v4();
    let arrival = source
        .placement
        .plan(&app(), &request)
        .await
        .expect("a plan")
        .arrival;
    target
        .placement
        .expect(&request.target_group, id, &arrival)
        .await
        .expect("expected");
    source
        .placement
        .start(&app(), id, &request)
        .await
        .expect("started");
    for site in [&source, &target] {
        let record = site.record(id);
        let driver = Driver::new(Arc::clone(&site.placement), Arc::clone(&site.node.home), &record);
        driver.wait_until_archived(&record).await;
    }
    (source, target, id)
}

/// Steps until the source has written its offer and the target has logged its claim.
async fn until_claim(source: &Site, target: &Site, id: OperationId) {
    let of_source = async {
        source.step(id).await;
        source.step(id).await;
        source.step(id).await;
        unreachable!("nobody claims the epoch");
    };
    tokio::select! {
        () = of_source => {}
        () = target.step(id) => {}
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_released_database_answers_no_read() {
    let dir = tempfile::tempdir().expect("a folder");
    let (source, target, id) = planned(dir.path()).await;
    let handle = source.node.databases.find("app").expect("open");
    until_claim(&source, &target, id).await;
    target.step(id).await;
    target.insert().await;

    let read = handle
        .run(
            Script::new(&["SELECT count(*) FROM t"]),
            &RequestOptions::default(),
        )
        .await;
    assert_eq!(read.err().map(|error| error.code), Some(Code::Fenced));
    assert_eq!(target.rows().await, Value::Integer(2));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_source_takes_the_database_back_from_a_target_that_stalls() {
    let dir = tempfile::tempdir().expect("a folder");
    let (source, target, id) = planned(dir.path()).await;
    until_claim(&source, &target, id).await;
    source.run();
    let ended = source.ended(id).await;
    assert_eq!(ended.status, OperationStatus::Failed);
    assert!(
        ended
            .reason
            .is_some_and(|reason| reason.contains("did not take the database"))
    );
    source.insert().await;

    target.run();
    assert_eq!(target.ended(id).await.status, OperationStatus::Failed);
    assert!(target.node.get("app").is_err());
    assert_eq!(source.rows().await, Value::Integer(2));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_target_learns_of_a_cancel_before_the_fence() {
    let dir = tempfile::tempdir().expect("a folder");
    let (source, target, id) = planned(dir.path()).await;
    let record = source.record(id);
    let driver = Driver::new(
        Arc::clone(&source.placement),
        Arc::clone(&source.node.home),
        &record,
    );
    source
        .placement
        .cancel(&app(), id, Some("not today".into()))
        .await
        .expect("cancelled");
    driver.run().await;
    target.run();
    assert_eq!(target.ended(id).await.reason.as_deref(), Some("not today"));
    assert_eq!(target.node.home.group.catalog.moves.arrivals(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_target_that_loses_its_disks_after_the_claim_recovers_the_database() {
    let dir = tempfile::tempdir().expect("a folder");
    let (source, target, id) = planned(dir.path()).await;
    let before_attach = target.archive();
    until_claim(&source, &target, id).await;
    target.step(id).await;
    source.step(id).await;

    let target = target
        .lose_disk_and_recover(dir.path(), Some(&before_attach))
        .await;
    assert_eq!(target.ended(id).await.status, OperationStatus::Completed);
    assert_eq!(target.node.get("app").expect("there").epoch, Epoch(3));
    target.insert().await;
    assert_eq!(target.rows().await, Value::Integer(2));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_target_that_is_recovered_before_its_claim_goes_on_with_the_move() {
    let dir = tempfile::tempdir().expect("a folder");
    let (source, target, id) = planned(dir.path()).await;
    let target = target.lose_disk_and_recover(dir.path(), None).await;
    source.run();
    target.run();
    assert_eq!(source.ended(id).await.status, OperationStatus::Completed);
    target.ended(id).await;
    assert_eq!(target.rows().await, Value::Integer(1));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_source_whose_archive_lacks_the_release_is_recovered_without_the_database() {
    let dir = tempfile::tempdir().expect("a folder");
    let (source, target, id) = planned(dir.path()).await;
    let before_fence = source.archive();
    until_claim(&source, &target, id).await;
    target.step(id).await;
    target.insert().await;

    let source = source
        .lose_disk_and_recover(dir.path(), Some(&before_fence))
        .await;
    assert_eq!(source.ended(id).await.status, OperationStatus::Completed);
    let destination = source.node.groups.destination("app").expect("a redirect");
    assert_eq!(
        destination.endpoint.as_ref().map(|to| to.url.as_str()),
        Some("http://target.invalid")
    );
    let again = source.node.create(None, "app", Limits::default(), None).await;
    assert!(matches!(again, Err(LifecycleError::Exists(_))), "{again:?}");
    assert_eq!(target.rows().await, Value::Integer(2));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_that_claims_first_lifts_the_fence_and_fails_the_move() {
    let dir = tempfile::tempdir().expect("a folder");
    let (source, target, id) = planned(dir.path()).await;
    let before_release = source.archive();
    until_claim(&source, &target, id).await;

    let source = source
        .lose_disk_and_recover(dir.path(), Some(&before_release))
        .await;
    assert_eq!(source.ended(id).await.status, OperationStatus::Failed);
    source.insert().await;
    target.run();
    assert_eq!(target.ended(id).await.status, OperationStatus::Failed);
    assert!(target.node.get("app").is_err());
    assert_eq!(source.rows().await, Value::Integer(2));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_source_that_is_recovered_after_its_release_goes_on_with_the_move() {
    let dir = tempfile::tempdir().expect("a folder");
    let (source, target, id) = planned(dir.path()).await;
    until_claim(&source, &target, id).await;

    let source = source.lose_disk_and_recover(dir.path(), None).await;
    let database = source.node.home.group.catalog.find("app").expect("there");
    assert_eq!(database.state(), State::Released);
    target.step(id).await;
    source.run();
    assert_eq!(source.ended(id).await.status, OperationStatus::Completed);
    assert_eq!(target.rows().await, Value::Integer(1));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_source_whose_archive_lacks_its_cancel_recovers_the_database() {
    let dir = tempfile::tempdir().expect("a folder");
    let (source, target, id) = planned(dir.path()).await;
    let before_fence = source.archive();
    until_claim(&source, &target, id).await;
    source
        .placement
        .cancel(&app(), id, None)
        .await
        .expect("requested");
    source.step(id).await;

    let source = source
        .lose_disk_and_recover(dir.path(), Some(&before_fence))
        .await;
    assert_eq!(source.node.get("app").expect("there").epoch, Epoch(3));
    source.insert().await;
    assert_eq!(source.rows().await, Value::Integer(2));
}

#[test]
fn the_keys_of_the_source_group_travel_only_where_they_counted() {
    let [a, b, own] = [(); 3].map(|()| SigningKey::generate().expect("a key").public());
    let keys = |keys: &[&orion_session::auth::PublicKey], with_group| TokenKeys {
        own: keys
            .iter()
            .map(|key| Bytes::copy_from_slice(key.as_bytes()))
            .collect(),
        with_group,
        revoked: None,
    };
    let (of_a, of_b) = ([a.to_base64()], [b.to_base64()]);
    assert_eq!(keys_at_target(None, &of_a, &of_b), Some(keys(&[&a], true)));
    assert_eq!(keys_at_target(None, &of_a, &of_a), None);
    let alone = keys(&[&own], false);
    assert_eq!(keys_at_target(Some(&alone), &of_a, &of_b), Some(alone));
    assert_eq!(
        keys_at_target(Some(&keys(&[&own], true)), &of_a, &of_b),
        Some(keys(&[&own, &a], true))
    );
    // Back in the first group, that group's key is no longer a key of the database.
    assert_eq!(
        keys_at_target(Some(&keys(&[&a], true)), &of_b, &of_a),
        Some(keys(&[&b], true))
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_moved_database_is_recovered_from_a_checkpoint_that_is_newer_than_the_archive() {
    let dir = tempfile::tempdir().expect("a folder");
    let (source, target, id) = planned(dir.path()).await;
    until_claim(&source, &target, id).await;
    target.step(id).await;
    let group = Arc::clone(&target.node.home.group);
    let attached = group.metrics().last_log_index.expect("entries");
    let is_archived = || {
        group.fencing.wake_archiver();
        group.archived_below() > attached
    };
    until("the attach is archived", is_archived).await;
    let before_insert = target.archive();
    target.insert().await;
    let database = group.catalog.find("app").expect("there");
    group.catalog.ask_for_materialization(database.id);
    until("it is materialized", || {
        database.published.load().changed_since.is_none()
    })
    .await;

    let target = target
        .lose_disk_and_recover(dir.path(), Some(&before_insert))
        .await;
    assert_eq!(target.rows().await, Value::Integer(2));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_source_does_not_fence_for_a_target_that_has_cancelled() {
    let dir = tempfile::tempdir().expect("a folder");
    let (source, target, id) = planned(dir.path()).await;
    let mailbox = source
        .node
        .home
        .chains
        .mailbox(source.record(id).database, Epoch(1), id);
    target.run();
    while mailbox.answer().await.expect("read").is_none() {
        tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    }
    target
        .placement
        .cancel(&app(), id, Some("full soon".into()))
        .await
        .expect("cancelled");
    while mailbox.withdrawal().await.expect("read").is_none() {
        tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    }
    source.run();
    let ended = source.ended(id).await;
    assert_eq!(
        (ended.reason.as_deref(), ended.pause_ms),
        (Some("full soon"), None)
    );
}
