//! Tests of the admin API on a complete node.

use super::*;
use orion_core::memory_pool::MemoryPool;
use orion_engine::database::{IdempotencyKey, RequestOptions};
use orion_engine::node::Options;
use orion_engine::node::testing::{Script, options, until_first_entries_are_written};
use orion_session::auth::{Auth, SharedAuth};
use orion_session::hrana::{ConnectionPermits, Service};
use orion_testkit::wait::until;
use std::path::Path;
use std::time::Duration;

/// A node, and the API on it.
async fn start(dir: &Path) -> (Arc<Node>, Arc<NodeAdmin>) {
    start_with(options(dir)).await
}

async fn start_with(options: Options) -> (Arc<Node>, Arc<NodeAdmin>) {
    let node = Node::start(options).await.expect("starts");
    node.wait_for_secrets().await;
    let auth = SharedAuth::new(Auth::Disabled);
    let placement = Placement::new(
        Arc::clone(&node),
        auth.clone(),
        orion_placement::ClientTransport::Plain,
        "http://here".into(),
    );
    let manifests = Arc::new(Manifests::new(Arc::clone(&node), Arc::clone(&placement)));
    let memory = || MemoryPool::new(1 << 20, 0, Duration::ZERO);
    let sessions = Arc::new(Sessions {
        databases: Arc::clone(&node.databases),
        directory: None,
        service: Service::new(node.id(), Default::default(), memory()),
        auth,
        bodies: memory(),
        requests: ConnectionPermits::new(1, 1),
        errors: Default::default(),
        templates: Default::default(),
        default_database: None,
        has_warned_of_default: Default::default(),
    });
    let rollouts = Rollouts::new(
        Arc::clone(&node),
        Arc::clone(&sessions),
        Arc::clone(&placement),
        Default::default(),
    );
    let admin = NodeAdmin::new(
        Arc::clone(&node),
        "http://here".into(),
        manifests,
        sessions,
        placement,
        Arc::new(rollouts),
    );
    (node, Arc::new(admin))
}

fn wish(name: &str) -> CreateDatabase {
    CreateDatabase::named(name.parse().expect("a name"))
}

#[tokio::test(flavor = "multi_thread")]
async fn exactly_one_of_concurrent_creates_of_a_name_creates_the_database() {
    let dir = tempfile::tempdir().expect("a folder");
    let (node, admin) = start(dir.path()).await;
    let creates = (0..16).map(|_| {
        let admin = Arc::clone(&admin);
        tokio::spawn(async move { admin.create_database(wish("app")).await })
    });
    let mut new = 0;
    for created in futures::future::join_all(creates).await {
        let database = match created.expect("no panic").expect("it is there") {
            Created::New(database) => {
                new += 1;
                database
            }
            Created::Existing(database) => database,
        };
        assert_eq!(database.id, node.get("app").expect("there").id);
    }
    assert_eq!(new, 1);
    let mut other = wish("app");
    other.limits.streams = Some(7);
    let refused = admin.create_database(other).await.expect_err("other wishes");
    assert_eq!(refused.code, Code::DatabaseExists);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn exports_beyond_a_few_wait_for_a_permit() {
    let dir = tempfile::tempdir().expect("a folder");
    let (node, admin) = start(dir.path()).await;
    admin.create_database(wish("app")).await.expect("created");
    let copy = || admin.copy_database(wish("app").name);
    let copies = futures::future::try_join_all((0..COPIES_AT_ONCE).map(|_| copy())).await;
    let (mut copies, mut next) = (copies.expect("begun"), copy());
    let early = tokio::time::timeout(Duration::from_millis(200), &mut next).await;
    assert!(early.is_err(), "it has not waited");
    copies.pop();
    next.await.expect("its turn");
    drop(copies);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_create_or_drop_waits_for_the_one_whose_client_left() {
    let dir = tempfile::tempdir().expect("a folder");
    let (node, admin) = start(dir.path()).await;
    until_first_entries_are_written(&node).await;
    let create = || admin.create_database(wish("app"));
    let drop_it = || admin.drop_database("app".parse().expect("a name"), None);
    let stall = || orion_core::failpoints::Fault::inject("log::sync_error", "pause", dir.path());
    let is_proposed = || until("it is on its way", || node.home.group.proposals_in_flight() > 0);

    let stalls = stall();
    tokio::select! {
        created = create() => panic!("{:?}", created.map(drop)),
        () = is_proposed() => {}
    }
    let mut taken_back = Box::pin(drop_it());
    assert!(futures::poll!(&mut taken_back).is_pending());
    drop(stalls);
    assert_eq!(
        taken_back.await.expect("it was there").state,
        DatabaseState::Dropped
    );

    create().await.expect("created");
    let stalls = stall();
    tokio::select! {
        dropped = drop_it() => panic!("{dropped:?}"),
        () = is_proposed() => {}
    }
    let mut taken_back = Box::pin(create());
    assert!(futures::poll!(&mut taken_back).is_pending());
    drop(stalls);
    let Created::New(new) = taken_back.await.expect("created") else {
        panic!("the one that was dropped");
    };
    assert_eq!(node.get("app").expect("there").id, new.id);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drop_or_change_by_id_leaves_the_next_database_of_the_name_alone() {
    let dir = tempfile::tempdir().expect("a folder");
    let (node, admin) = start(dir.path()).await;
    let drop = async |id| {
        admin
            .drop_database("app".parse().expect("a name"), Some(id))
            .await
    };
    admin.create_database(wish("app")).await.expect("created");
    let first = node.get("app").expect("there").id;
    for _ in 0..2 {
        let tombstone = drop(first).await.expect("dropped");
        assert_eq!((tombstone.id, tombstone.state), (first, DatabaseState::Dropped));
        admin.create_database(wish("app")).await.expect("there");
    }
    let refused = drop(DatabaseId::random()).await.expect_err("there never was one");
    assert_eq!(refused.code, Code::DatabaseNotFound);
    assert_eq!(
        node.list(true).len(),
        2,
        "the first, and the second as it was made"
    );
    let second = node.get("app").expect("there").id;
    assert_ne!(second, first);
    for (id, streams) in [(first, None), (second, Some(3))] {
        let mut change = ChangeDatabase::default();
        change.limits.streams = Some(Some(3));
        let name = "app".parse().expect("a name");
        let changed = admin.change_database(name, Some(id), change).await;
        assert_eq!(changed.ok().and_then(|changed| changed.limits.streams), streams);
    }
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_show_a_database_beside_those_of_its_name_that_were_dropped() {
    let dir = tempfile::tempdir().expect("a folder");
    let (node, admin) = start(dir.path()).await;
    for _ in 0..3 {
        admin.create_database(wish("app")).await.expect("created");
        let name = "app".parse().expect("a name");
        admin.drop_database(name, None).await.expect("dropped");
    }
    for name in ["app", "app-b"] {
        admin.create_database(wish(name)).await.expect("created");
    }
    let mut query = ListDatabases {
        include_deleted: true,
        limit: Some(1),
        ..ListDatabases::default()
    };
    let (mut dropped, mut active) = (0, Vec::new());
    loop {
        let page = admin.list_databases(query.clone()).await.expect("a page");
        for database in page.databases {
            match database.state {
                DatabaseState::Active => active.push(database.name.to_string()),
                _ => dropped += 1,
            }
        }
        if page.next.is_none() {
            break;
        }
        query.after = page.next;
    }
    assert_eq!((dropped, active), (3, vec!["app".to_owned(), "app-b".to_owned()]));
    // A cursor from an earlier release, which is a bare name.
    let query = ListDatabases {
        after: Some("app".to_owned()),
        ..ListDatabases::default()
    };
    let rest = admin.list_databases(query).await.expect("a page").databases;
    let names: Vec<&str> = rest.iter().map(|database| database.name.as_str()).collect();
    assert_eq!(names, ["app-b"]);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn limits_in_force_are_shown_and_none_can_be_0() {
    let dir = tempfile::tempdir().expect("a folder");
    let (node, admin) = start(dir.path()).await;
    let mut none = wish("app");
    none.limits.size_bytes = Some(0);
    let refused = admin.create_database(none).await.expect_err("no byte");
    assert_eq!(refused.code, Code::InvalidRequest);
    let Ok(Created::New(made)) = admin.create_database(wish("app")).await else {
        panic!("it was not there");
    };
    let defaults = &node.options().database;
    assert_eq!(made.limits.size_bytes, Some(defaults.database_bytes));
    let mut change = ChangeDatabase::default();
    change.limits.streams = Some(Some(0));
    let refused = admin.change_database(made.name.clone(), None, change).await;
    assert_eq!(refused.expect_err("no stream").code, Code::InvalidRequest);
    let mut change = ChangeDatabase::default();
    change.limits.result_bytes = Some(Some(5_000));
    let changed = admin.change_database(made.name.clone(), None, change).await;
    assert_eq!(changed.expect("changed").limits.result_bytes, Some(5_000));
    // What is only shown has not become the database's own.
    assert_eq!(node.get("app").expect("there").limits.database_bytes, 0);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_count_idempotency_keys() {
    let dir = tempfile::tempdir().expect("a folder");
    let (node, admin) = start(dir.path()).await;
    admin.create_database(wish("app")).await.expect("created");
    let database = node.databases.find("app").expect("there");
    for (key, hash) in [("a", 1), ("b", 1), ("a", 1), ("a", 2)] {
        let options = RequestOptions {
            idempotency: Some(IdempotencyKey {
                key: key.to_owned(),
                request_hash: [hash; 32],
            }),
            ..RequestOptions::default()
        };
        let script = Script::new(&[&format!("CREATE TABLE {key} (a)")]);
        let finished = database.run(script, &options).await;
        assert_eq!(finished.is_err(), hash == 2);
    }
    let counted = admin.metrics().await.expect("numbers").idempotency;
    let expected = IdempotencyMetrics {
        records: 2,
        reused_total: 1,
        conflicts_total: 1,
    };
    assert_eq!(counted, expected);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_database_is_named_as_the_id_of_another() {
    let dir = tempfile::tempdir().expect("a folder");
    let (node, admin) = start(dir.path()).await;
    admin.create_database(wish("app")).await.expect("created");
    let id = node.get("app").expect("there").id.to_string();
    for id in [id, orion_group::group::Database::VIEWS.to_string()] {
        let refused = admin
            .create_database(wish(&id))
            .await
            .expect_err("its tokens would open the other");
        assert!(refused.message.contains("id of another"), "{refused}");
    }
    let unused = orion_api::DatabaseId::random().to_string();
    admin.create_database(wish(&unused)).await.expect("created");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tombstone_says_when_it_was_purged() {
    let dir = tempfile::tempdir().expect("a folder");
    let (node, admin) = start(dir.path()).await;
    admin.create_database(wish("app")).await.expect("created");
    let (_, database) = node.groups.find("app").expect("there");
    let dropped = admin
        .drop_database(wish("app").name, None)
        .await
        .expect("dropped");
    assert_eq!(dropped.purged_at_ms, None);
    node.home.purge(&database).await.expect("purged");
    let purged = admin.get_database(wish("app").name).await.expect("its tombstone");
    assert!(purged.purged_at_ms.is_some());
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_is_missing_only_if_all_groups_say_so() {
    let dir = tempfile::tempdir().expect("a folder");
    let second: GroupName = "second".parse().expect("a name");
    let more_groups = vec![second.clone()];
    let (node, admin) = start_with(Options {
        more_groups,
        ..options(dir.path())
    })
    .await;
    let codes = async || {
        let name = || wish("app").name;
        let answers = tokio::join!(
            admin.drop_database(name(), None),
            admin.change_database(name(), None, ChangeDatabase::default()),
            admin.copy_database(name()),
            admin.get_database(name()),
            admin.checksum(name()),
        );
        let (dropped, changed, copied, got, summed) = answers;
        [
            dropped.err(),
            changed.err(),
            copied.err(),
            got.err(),
            summed.err(),
        ]
        .map(|error| error.map(|error| error.code))
    };
    assert_eq!(codes().await, [Some(Code::DatabaseNotFound); 5]);
    admin.hosted(&second).expect("there").group.stop().await;
    assert_eq!(codes().await, [Some(Code::NotLeader); 5]);
    node.stop().await;
}
