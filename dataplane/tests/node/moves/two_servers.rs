//! Moves between groups that run in separate servers.

use super::*;
use crate::running::config;
use orion::auth::{Claims, SigningKey};
use orion_api::Code;
use orion_api::admin::{ChangeDatabase, CreateDatabase, DatabaseState, RefusalReason};
use std::path::{Path, PathBuf};

/// A server of one group with a signing key of its own.
struct Site {
    group: &'static str,
    key: SigningKey,
    root: PathBuf,
    server: Running,
}

impl Site {
    async fn start(root: &Path, group: &'static str) -> Site {
        Site::start_with(root, group, SigningKey::generate().expect("a key")).await
    }

    async fn start_with(root: &Path, group: &'static str, key: SigningKey) -> Site {
        let public = key.public().to_base64();
        let mut config = config(
            root,
            &format!("group: {group}\nauth:\n  public_keys: [\"{public}\"]\n"),
        );
        config.data_dir = root.join(group);
        let site = Site {
            group,
            key,
            root: root.to_owned(),
            server: Running::start(config).await.expect("starts"),
        };
        wait_for_format(&site.admin(), group).await;
        site
    }

    async fn restart(self) -> Site {
        self.server.stop().await;
        Site::start_with(&self.root, self.group, self.key).await
    }

    fn admin_token(&self) -> String {
        let claims = Claims {
            admin: true,
            ..Claims::default()
        };
        claims.sign(&self.key).expect("signed")
    }

    fn admin(&self) -> Client {
        Client::new(&self.server.url(), Some(&self.admin_token())).expect("a client")
    }

    fn token_for(&self, database: &str) -> String {
        let claims = Claims {
            id: Some(database.to_owned()),
            ..Claims::default()
        };
        claims.sign(&self.key).expect("signed")
    }

    fn database(&self, database: &str, token: &str) -> Client {
        Client::new(&self.server.url(), Some(token))
            .expect("a client")
            .with_database(database)
    }

    async fn create(&self, database: &str) {
        self.admin()
            .create_database(&CreateDatabase::named(name(database)))
            .await
            .expect("created");
    }

    fn as_target(&self) -> StartMove {
        StartMove {
            target_url: Some(self.server.url()),
            ..StartMove::to(name(self.group))
        }
    }

    async fn move_to(&self, target: &Site) {
        let operation = start(&self.admin(), Some(&target.admin()), "app", &target.as_target()).await;
        let operation = ended(&self.admin(), &operation).await;
        assert_eq!(operation.status, OperationStatus::Completed, "{operation:?}");
    }
}

async fn code_of(database: &Client) -> Option<Code> {
    database
        .execute(Statement::new("SELECT 1"), &SqlOptions::default())
        .await
        .err()?
        .code()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_old_url_and_the_old_token_work_through_three_moves() {
    let dir = tempfile::tempdir().expect("a folder");
    let (us, eu, asia) = tokio::join!(
        Site::start(dir.path(), "us"),
        Site::start(dir.path(), "eu"),
        Site::start(dir.path(), "asia")
    );
    us.create("app").await;
    let load = Load::start(us.database("app", &us.token_for("app"))).await;
    us.move_to(&eu).await;
    load.goes_on().await;
    eu.move_to(&asia).await;
    load.goes_on().await;
    let found = us.admin().get_database(&name("app")).await.expect("known");
    assert_eq!(
        (found.state, found.group.as_str()),
        (DatabaseState::Released, "asia")
    );
    asia.move_to(&us).await;
    load.finish().await;
    assert_eq!(code_of(&eu.database("app", &us.token_for("app"))).await, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_keys_of_the_source_open_nothing_else_at_the_target() {
    let dir = tempfile::tempdir().expect("a folder");
    let (us, eu) = tokio::join!(Site::start(dir.path(), "us"), Site::start(dir.path(), "eu"));
    us.create("app").await;
    eu.create("other").await;
    let mut stream = us.database("app", &us.token_for("app")).stream();
    stream
        .sequence("BEGIN; CREATE TABLE t (x); COMMIT")
        .await
        .expect("committed");
    us.move_to(&eu).await;
    stream.close().await.expect("a close after the move succeeds");

    for site in [&us, &eu] {
        assert_eq!(code_of(&site.database("app", &us.token_for("app"))).await, None);
        assert_eq!(code_of(&site.database("app", &eu.token_for("app"))).await, None);
        assert_eq!(
            code_of(&site.database("app", &us.token_for("other"))).await,
            Some(Code::AuthForbidden)
        );
        assert_eq!(
            code_of(&site.database("app", "guessed")).await,
            Some(Code::AuthInvalid)
        );
    }
    assert_eq!(
        code_of(&eu.database("other", &us.admin_token())).await,
        Some(Code::AuthInvalid)
    );
    let as_admin = Client::new(&eu.server.url(), Some(&us.admin_token())).expect("a client");
    let refused = as_admin
        .drop_database(&name("app"))
        .await
        .expect_err("no admin there");
    assert_eq!(refused.code(), Some(Code::AuthInvalid));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_source_never_takes_a_moved_database_for_dropped() {
    let dir = tempfile::tempdir().expect("a folder");
    let (us, eu) = tokio::join!(Site::start(dir.path(), "us"), Site::start(dir.path(), "eu"));
    let keyed = CreateDatabase {
        idempotency_key: Some("once".into()),
        ..CreateDatabase::named(name("app"))
    };
    us.admin().create_database(&keyed).await.expect("created");
    value(
        &us.database("app", &us.token_for("app")),
        "CREATE TABLE t AS SELECT 42 AS x",
    )
    .await;
    let (token, url) = (us.admin_token(), eu.server.url());
    let command = format!("move app --target-group eu --token {token} --target-url {url}");
    let error = orion_db(&us.server, &command)
        .await
        .expect_err("no token for the target");
    assert!(error.contains("--target-token"), "{error}");
    orion_db(
        &us.server,
        &format!("{command} --target-token {}", eu.admin_token()),
    )
    .await
    .expect("moved");
    let us = us.restart().await;

    let admin = us.admin();
    for request in [keyed, CreateDatabase::named(name("app"))] {
        assert_eq!(
            admin.create_database(&request).await.expect_err("taken").code(),
            Some(Code::DatabaseExists)
        );
    }
    assert_eq!(
        admin.drop_database(&name("app")).await.expect_err("moved").code(),
        Some(Code::Moved)
    );
    let changed = admin
        .change_database(&name("app"), &ChangeDatabase::default())
        .await;
    assert_eq!(changed.expect_err("moved").code(), Some(Code::Moved));
    assert_eq!(admin.all_databases(false).await.expect("listed"), []);
    let found = admin.get_database(&name("app")).await.expect("known");
    assert_eq!(
        (found.state, found.endpoint),
        (DatabaseState::Released, Some(format!("{url}/app/")))
    );
    let old = us.database("app", &us.token_for("app"));
    assert_eq!(value(&old, "SELECT x FROM t").await, Value::Integer(42));

    // The end of the source deletes nothing of the database.
    while !admin.end_group(&name("us")).await.expect("ended").ended {}
    let eu = eu.restart().await;
    assert_eq!(
        value(&eu.database("app", &us.token_for("app")), "SELECT x FROM t").await,
        Value::Integer(42)
    );
    // The target listens on another port now.
    assert_eq!(code_of(&old).await, Some(Code::Unavailable));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_target_with_a_taken_name_or_other_auth_settings_is_refused() {
    let [dir, other_dir] = [(); 2].map(|()| tempfile::tempdir().expect("a folder"));
    let (us, far) = tokio::join!(
        Site::start(dir.path(), "us"),
        Site::start(other_dir.path(), "far")
    );
    let open = Running::start(config(dir.path(), "group: open\n"))
        .await
        .expect("starts");
    wait_for_format(&open.client, "open").await;
    us.create("app").await;
    far.create("app").await;
    for (target, group, reason) in [
        (far.admin(), "far", RefusalReason::OtherRoot),
        (far.admin(), "mars", RefusalReason::NoSuchGroup),
        (open.client.clone(), "open", RefusalReason::OtherAuth),
    ] {
        let request = StartMove {
            target_url: Some(target.root().to_owned()),
            ..StartMove::to(name(group))
        };
        let started = us
            .admin()
            .start_move(Some(&target), &name("app"), OperationId::new_v4(), &request)
            .await;
        let Ok(Started::Refused(refusals)) = started else {
            panic!("{started:?}");
        };
        assert_eq!(
            Vec::from_iter(refusals.iter().map(|refusal| refusal.reason)),
            [reason]
        );
    }
    assert_eq!(
        us.admin()
            .list_operations(&name("app"))
            .await
            .expect("listed")
            .operations,
        []
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_drain_command_moves_databases_to_another_server() {
    let dir = tempfile::tempdir().expect("a folder");
    let (us, eu) = tokio::join!(Site::start(dir.path(), "us"), Site::start(dir.path(), "eu"));
    for database in ["a", "b", "c"] {
        us.create(database).await;
    }
    let (token, url, target_token) = (us.admin_token(), eu.server.url(), eu.admin_token());
    let command = format!(
        "groups drain us --standby-targets eu --token {token} --target-url {url} --target-token {target_token}"
    );
    orion_db(&us.server, &command).await.expect("drained");
    assert_eq!(eu.admin().all_databases(false).await.expect("listed").len(), 3);
    assert_eq!(code_of(&us.database("b", &us.token_for("b"))).await, None);
}

/// Three servers without tokens. `us` and `eu` share a root. `staging` has its own, with a group of the same
/// name as the target. `us` and `staging` each have a database `app` with an empty table.
async fn us_eu_and_staging(root: &Path) -> [Running; 3] {
    let server = async |root: &Path, group: &str| {
        let mut config = config(root, &format!("group: {group}\n"));
        config.data_dir = root.join(group);
        let server = Running::start(config).await.expect("starts");
        wait_for_format(&server.client, group).await;
        server
    };
    let other_root = root.join("other");
    std::fs::create_dir(&other_root).expect("a folder");
    let (us, eu, staging) = tokio::join!(server(root, "us"), server(root, "eu"), server(&other_root, "eu"));
    for server in [&us, &staging] {
        orion_db(server, "create app").await.expect("created");
        value(&server.client.with_database("app"), "CREATE TABLE t (x)").await;
    }
    [us, eu, staging]
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forward_url_that_does_not_lead_to_the_target_is_refused() {
    let dir = tempfile::tempdir().expect("a folder");
    let [us, eu, staging] = us_eu_and_staging(dir.path()).await;
    let target = format!("--target-url {} --forward-url", eu.url());
    for (url, why) in [
        (staging.url(), "not a member of group \"eu\""),
        (us.url(), "not a member of group \"eu\""),
        (format!("{}/no/such/prefix", eu.url()), "status 404"),
        (eu.url().replace("http:", "https:"), "cannot connect"),
    ] {
        for command in [
            "plan app --target-group eu",
            "move app --target-group eu",
            "promote app --target-group eu",
            "groups drain us --standby-targets eu",
        ] {
            let error = orion_db(&us, &format!("{command} {target} {url}")).await;
            let error = error.expect_err(command);
            assert!(error.contains(why) && error.contains("--forward-url"), "{error}");
        }
    }
    let group = us.client.get_group(&name("us")).await.expect("known");
    assert_eq!((group.databases, group.drain), (1, None));

    let other_spelling = eu.url().replace("127.0.0.1", "localhost");
    let command = format!("move app --target-group eu {target} {other_spelling}");
    orion_db(&us, &command).await.expect("moved");
    assert_eq!(code_of(&us.client.with_database("app")).await, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forwarded_request_reaches_no_other_database_of_its_name() {
    let dir = tempfile::tempdir().expect("a folder");
    let [us, eu, staging] = us_eu_and_staging(dir.path()).await;
    // The library does not check the URL, and a URL can lead elsewhere later.
    let request = StartMove {
        target_url: Some(staging.url()),
        ..StartMove::to(name("eu"))
    };
    let operation = start(&us.client, Some(&eu.client), "app", &request).await;
    assert_eq!(
        ended(&us.client, &operation).await.status,
        OperationStatus::Completed
    );
    let is_refused = async || {
        let (old, insert) = (
            us.client.with_database("app"),
            Statement::new("INSERT INTO t VALUES (1)"),
        );
        let error = old
            .execute(insert, &SqlOptions::default())
            .await
            .expect_err("refused");
        assert_eq!(error.code(), Some(Code::DatabaseNotFound));
        assert!(error.to_string().contains("is another database"), "{error}");
        let rows = value(&staging.client.with_database("app"), "SELECT count(*) FROM t").await;
        assert_eq!(rows, Value::Integer(0));
    };
    is_refused().await;

    // The wrong server does not pass the request on under the id of its own database either.
    let mut config = config(&dir.path().join("other"), "group: asia\n");
    config.data_dir = dir.path().join("asia");
    let asia = Running::start(config).await.expect("starts");
    wait_for_format(&asia.client, "asia").await;
    let command = format!("move app --target-group asia --target-url {}", asia.url());
    orion_db(&staging, &command).await.expect("moved");
    is_refused().await;
}
