//! What a server that requires tokens reveals to unauthenticated clients, and token changes while it runs.

use super::running::{Running, TIMEOUT, config, output_of};
use crate::admitted::is_admitted;
use crate::port::free_port;
use orion::auth::{Claims, SigningKey};
use orion::config::{Config, Overrides};
use orion_api::Kind;
use orion_api::admin::{ChangeDatabase, CreateDatabase, ListDatabases, TOKEN_KEYS_MAX, TokenKeys};
use orion_api::client::{Client, SqlOptions};
use orion_api::hrana::Statement;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;

async fn metrics_without_a_token(more: &str) -> Result<String, Kind> {
    let dir = tempfile::tempdir().expect("a folder");
    let auth = format!("auth:\n  tokens: [{{token: 0123456789abcdef, admin: true}}]\n{more}");
    let running = Running::start(config(dir.path(), &auth)).await.expect("starts");
    for path in ["/livez", "/readyz", "/version"] {
        running.client.text(path).await.expect(path);
    }
    let metrics = running.client.text("/metrics").await;
    running.stop().await;
    metrics.map_err(|error| error.kind())
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_are_public_unless_the_configuration_says_no() {
    let shown = metrics_without_a_token("").await.expect("public");
    assert!(shown.contains("orion_http_connections"), "{shown}");
    let hidden = metrics_without_a_token("  metrics_public: false\n").await;
    assert_eq!(hidden, Err(Kind::Unauthenticated));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_read_only_admin_drops_nothing() {
    let dir = tempfile::tempdir().expect("a folder");
    let auth = "auth: {tokens: [{token: 0123456789abcdef, access: ro, admin: true}], metrics_public: false}";
    let running = Running::start(config(dir.path(), auth)).await.expect("starts");
    let client = Client::new(&running.url(), Some("0123456789abcdef")).expect("a client");
    let name: orion_api::DatabaseName = "app".parse().expect("a name");
    for refused in [
        client.drop_database(&name).await,
        client.change_database(&name, &ChangeDatabase::default()).await,
        client.create_database(&CreateDatabase::named(name.clone())).await,
    ] {
        assert_eq!(refused.expect_err("refused").kind(), Kind::Forbidden);
    }
    assert_eq!(client.all_databases(true).await.expect("it may list them"), []);
    client.text("/metrics").await.expect("it may read them");
    running.stop().await;
}

/// A server whose configuration changes under it.
struct Changing {
    dir: tempfile::TempDir,
    port: u16,
    until: Instant,
}

impl Changing {
    fn new() -> Changing {
        Changing {
            dir: tempfile::tempdir().expect("a folder"),
            port: free_port([127, 0, 0, 1].into()),
            until: Instant::now() + TIMEOUT,
        }
    }

    fn file(&self) -> PathBuf {
        self.dir.path().join("orion.yaml")
    }

    fn write(&self, more: &str) {
        let (path, data) = (self.file(), self.dir.path().join("data"));
        let text = format!(
            "data_dir: {}\nlisten: 127.0.0.1:{}\n{more}",
            data.display(),
            self.port
        );
        // Replace the file atomically, as tools do under a running server.
        std::fs::write(path.with_extension("new"), text).expect("written");
        std::fs::rename(path.with_extension("new"), path).expect("renamed");
    }

    fn start(&self) -> JoinHandle<()> {
        let file = self.file();
        let config = Config::load(Some(&file), Overrides::default()).expect("valid");
        let server = orion::server::run(config, move || Config::load_live(Some(&file)));
        tokio::spawn(async move { server.await.expect("it serves") })
    }

    fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    async fn accepts(&self, token: &str) -> bool {
        let client = Client::new(&self.url(), Some(token)).expect("a client");
        client.list_databases(&ListDatabases::default()).await.is_ok()
    }

    async fn wait_for(&self, token: &str) {
        while !self.accepts(token).await {
            assert!(Instant::now() < self.until, "{token} is not accepted");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
}

fn with_token(token: &str) -> String {
    format!("auth:\n  tokens: [{{token: {token}, admin: true}}]\n")
}

#[tokio::test(flavor = "multi_thread")]
async fn tokens_change_without_a_restart() {
    let changing = Changing::new();
    changing.write(&with_token("the-older-one-of-two"));
    let server = changing.start();
    changing.wait_for("the-older-one-of-two").await;
    assert!(!changing.accepts("the-newer-one-of-two").await);
    // Neither a mistake nor the end of all tokens is taken; what is good next is.
    changing.write("auth:\n  tokens: [");
    changing.write("");
    changing.write(&with_token("the-newer-one-of-two"));
    changing.wait_for("the-newer-one-of-two").await;
    assert!(!changing.accepts("the-older-one-of-two").await);
    server.abort();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_limit_of_databases_changes_without_a_restart() {
    let changing = Changing::new();
    let auth = with_token("one-that-stays-good");
    changing.write(&auth);
    let server = changing.start();
    changing.wait_for("one-that-stays-good").await;
    let client = Client::new(&changing.url(), Some("one-that-stays-good")).expect("a client");
    let create = async |name: String| {
        let wish = CreateDatabase::named(name.parse().expect("a name"));
        client.create_database(&wish).await.map(drop)
    };
    create("first".into()).await.expect("there is room");
    changing.write(&format!("{auth}limits: {{databases: 1}}\n"));
    let mut made = 0;
    while let Ok(()) = create(format!("db{made}")).await {
        assert!(Instant::now() < changing.until, "the limit is not in force");
        made += 1;
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let refused = create("one-more".into()).await.expect_err("it is full");
    assert_eq!(refused.kind(), Kind::Quota, "{refused}");
    server.abort();
}

#[tokio::test(flavor = "multi_thread")]
async fn tokens_change_while_another_part_cannot_be_read() {
    let changing = Changing::new();
    changing.write(&with_token("the-older-one-of-two"));
    let server = changing.start();
    changing.wait_for("the-older-one-of-two").await;
    let bad = "cluster:\n  listen: 127.0.0.1:1\n  advertise: a:1\n  tls: {authority: /no, certificate: /no, key: /no}\n";
    changing.write(&(with_token("the-newer-one-of-two") + bad));
    assert!(Config::load(Some(&changing.file()), Overrides::default()).is_err());
    changing.wait_for("the-newer-one-of-two").await;
    server.abort();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_reports_which_keys_it_trusts() {
    let changing = Changing::new();
    let keys = [(); 2].map(|()| SigningKey::generate().expect("a key").public().to_base64());
    let with_keys = |keys: &[String]| {
        let list = keys.join(", ");
        format!("auth:\n  public_keys: [{list}]\n  tokens: [{{token: one-that-stays-good, admin: true}}]\n")
    };
    changing.write(&with_keys(&keys[..1]));
    let server = changing.start();
    changing.wait_for("one-that-stays-good").await;
    let client = Client::new(&changing.url(), Some("one-that-stays-good")).expect("a client");
    let said = async || {
        let group = client.get_group(&"default".parse().expect("a name")).await;
        group.expect("it answers").token_keys.expect("it needs tokens")
    };
    assert_eq!(said().await, keys[..1]);
    changing.write(&with_keys(&keys));
    while said().await != keys {
        assert!(Instant::now() < changing.until, "the new key is not believed");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    server.abort();
}

/// What an operator does by hand: `orion db …`.
async fn orion_db(url: &str, dir: &Path, line: &str) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_orion"));
    command
        .args(["db", "--url", url, "--token", "one-that-stays-good"])
        .args(line.split(' '))
        .current_dir(dir);
    let ended = output_of(command).await;
    assert!(
        ended.status.success(),
        "{}",
        String::from_utf8_lossy(&ended.stderr)
    );
}

/// Whether a token is good on a database, or refused.
async fn is_good(url: &str, token: &str, database: &str) -> bool {
    let client = Client::new(url, Some(token))
        .expect("a client")
        .with_database(database);
    is_admitted(&client, "SELECT 1").await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_tokens_of_one_database_are_revoked_and_no_others() {
    let dir = tempfile::tempdir().expect("a folder");
    let group = SigningKey::generate().expect("a key");
    let own = SigningKey::generate().expect("a key");
    std::fs::write(dir.path().join("own.pub"), own.public().to_pem()).expect("written");
    let auth = format!(
        "auth:\n  public_keys: [{}]\n  tokens: [{{token: one-that-stays-good, admin: true}}]\n",
        group.public().to_base64()
    );
    let start = async || {
        let started = Running::start(config(dir.path(), &auth)).await;
        started.expect("starts")
    };
    let running = start().await;
    for line in ["create app", "create other"] {
        orion_db(&running.url(), dir.path(), line).await;
    }
    let token = |signer: &SigningKey, database: Option<&str>| {
        let claims = Claims {
            id: database.map(str::to_owned),
            ..Claims::default()
        };
        claims.sign(signer).expect("JSON")
    };
    let (old, new) = (token(&group, Some("app")), token(&own, Some("app")));
    let (others, everybodys) = (token(&group, Some("other")), token(&group, None));
    let unchanged = async |url: &str| {
        assert!(is_good(url, &others, "other").await, "another database's");
        for database in ["app", "other"] {
            assert!(is_good(url, &everybodys, database).await, "one for all databases");
            assert!(
                is_good(url, "one-that-stays-good", database).await,
                "a static one"
            );
        }
    };
    let good = async |url: &str| [is_good(url, &old, "app").await, is_good(url, &new, "app").await];

    let url = running.url();
    assert_eq!(good(&url).await, [true, false]);
    orion_db(&url, dir.path(), "set-token-keys app own.pub --with-group").await;
    assert_eq!(good(&url).await, [true, true], "within the overlap");
    orion_db(&url, dir.path(), "set-token-keys app own.pub").await;
    assert_eq!(good(&url).await, [false, true], "after it");
    unchanged(&url).await;
    assert!(
        !is_good(&url, &token(&own, None), "other").await,
        "its key is its own"
    );
    running.stop().await;

    let running = start().await;
    let url = running.url();
    assert_eq!(good(&url).await, [false, true], "after a restart");
    unchanged(&url).await;
    orion_db(&url, dir.path(), "set-token-keys app --reset").await;
    assert_eq!(good(&url).await, [true, false], "the group's again");
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_or_too_many_keys_are_refused_and_nothing_is_changed() {
    let dir = tempfile::tempdir().expect("a folder");
    let running = Running::start(config(dir.path(), "")).await.expect("starts");
    let made = running.create("app").await;
    let key = SigningKey::generate().expect("a key").public().to_base64();
    for own in [vec!["no key".to_owned()], vec![key; TOKEN_KEYS_MAX + 1]] {
        let mut change = ChangeDatabase {
            token_keys: Some(TokenKeys {
                own,
                with_group: false,
            }),
            ..ChangeDatabase::default()
        };
        change.limits.streams = Some(Some(3));
        let refused = running.client.change_database(&made.name, &change).await;
        assert_eq!(refused.expect_err("it is wrong").kind(), Kind::Invalid);
    }
    let there = running.client.get_database(&made.name).await.expect("there");
    assert_eq!((there.limits, there.token_keys), (made.limits, made.token_keys));
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_without_a_name_goes_to_the_only_database_of_its_token() {
    let (dir, key) = (
        tempfile::tempdir().expect("a folder"),
        SigningKey::generate().expect("a key"),
    );
    let keys = format!("public_keys: [{}]", key.public().to_base64());
    let auth = format!("auth:\n  {keys}\n  tokens: [{{token: one-that-stays-good, admin: true}}]\n");
    let running = Running::start(config(dir.path(), &auth)).await.expect("starts");
    let admin = Client::new(&running.url(), Some("one-that-stays-good")).expect("a client");
    let wish = CreateDatabase::named("app".parse().expect("a name"));
    let id = admin.create_database(&wish).await.expect("created").id;
    let options = SqlOptions::default();
    let run_as = async |database: String, sql: &str| {
        let claims = Claims {
            id: Some(database),
            ..Claims::default()
        };
        let client = Client::new(&running.url(), Some(&claims.sign(&key).expect("JSON")));
        client
            .expect("a client")
            .execute(Statement::new(sql), &options)
            .await
    };
    run_as("app".to_owned(), "CREATE TABLE t (v)")
        .await
        .expect("by its name");
    run_as(id.to_string(), "INSERT INTO t VALUES (1)")
        .await
        .expect("by its id");
    run_as("gone".to_owned(), "SELECT 1")
        .await
        .expect_err("there is no such database");
    let read = admin
        .with_database("app")
        .execute(Statement::new("SELECT * FROM t"), &options)
        .await;
    assert_eq!(read.expect("it serves").rows.len(), 1);
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn require_scope_rejects_a_token_for_all_databases_on_every_protocol() {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    let template = orion::config::template();
    assert!(template.contains("\n  require_scope: true\n"));
    let key = SigningKey::generate().expect("a key");
    let sign = |claims| {
        serde_json::from_str::<Claims>(claims)
            .and_then(|it| it.sign(&key))
            .expect("JSON")
    };
    for is_required in [false, true] {
        let dir = tempfile::tempdir().expect("a folder");
        let [postgres, redis] = [(); 2].map(|()| free_port([127, 0, 0, 1].into()));
        let settings = format!(
            "postgres: {{listen: '127.0.0.1:{postgres}'}}\nredis: {{listen: '127.0.0.1:{redis}'}}\nauth:\n  \
             public_keys: [{}]\n  tokens: [{{token: static-for-an-admin, admin: true}}, {{token: static-for-everything}}]\n{}",
            key.public().to_base64(),
            if is_required {
                "  require_scope: true\n"
            } else {
                ""
            },
        );
        let mut config = config(dir.path(), &settings);
        config.default_database = Some("app".parse().expect("a name"));
        let running = Running::start(config).await.expect("starts");
        for (token, is_accepted) in [
            (sign(r#"{"id":"app"}"#), true),
            (sign(r#"{"p":{"ro":{"ns":["app"]}}}"#), true),
            (sign(r#"{"admin":true,"a":"ro"}"#), true),
            ("static-for-an-admin".to_owned(), true),
            (sign("{}"), !is_required),
            (sign(r#"{"a":"ro"}"#), !is_required),
            ("static-for-everything".to_owned(), !is_required),
            (sign(r#"{"id":""}"#), false),
        ] {
            let client = Client::new(&running.url(), Some(&token))
                .expect("a client")
                .with_database("app");
            let over_http = client
                .execute(Statement::new("SELECT 1"), &SqlOptions::default())
                .await;
            let expected = if is_accepted {
                Ok(())
            } else {
                Err(Kind::Unauthenticated)
            };
            assert_eq!(over_http.map(drop).map_err(|it| it.kind()), expected, "{token}");

            let mut client = crate::postgres::client::Postgres::start(postgres, "app").await;
            client.send("p", format!("{token}\0")).await;
            assert_eq!(
                client.replies().await,
                if is_accepted { "[I]" } else { "28P01; closed" }
            );

            let mut socket = tokio::net::TcpStream::connect(("127.0.0.1", redis))
                .await
                .expect("connected");
            socket
                .write_all(format!("AUTH app {token}\r\n").as_bytes())
                .await
                .expect("sent");
            assert_eq!(
                socket.read_u8().await.expect("a reply"),
                if is_accepted { b'+' } else { b'-' }
            );
        }
        running.stop().await;
    }
}
