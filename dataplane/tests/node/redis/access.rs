//! Tokens, TLS, and databases that leave the server.

use super::*;
use crate::authority::{Authority, write};
use crate::moves::{name, wait_for_format};
use crate::running::output_of;
use futures::future::join_all;
use orion::auth::{Claims, SigningKey};
use orion_api::admin::{ChangeDatabase, CreateDatabase, GetUsage, OperationId, StartMove, TokenKeys};
use orion_api::client::Client;

pub const TOKENS: &str =
    "auth:\n  tokens: [{token: token-that-writes, admin: true}, {token: token-that-reads, access: ro}]\n";

#[tokio::test(flavor = "multi_thread")]
async fn nothing_runs_without_a_token_that_allows_it() {
    let site = Site::start(TOKENS).await;
    let mut redis = site.connect().await;
    for command in [
        "SET a 0",
        "GET a",
        "PING",
        "INFO",
        "MULTI",
        "SUBSCRIBE c",
        "PUBLISH c m",
        "HELLO 3",
    ] {
        redis.check(command, "-NOAUTH").await;
    }
    redis
        .check("AUTH wrong; HELLO 3 AUTH app wrong", "-WRONGPASS; -WRONGPASS")
        .await;
    redis.check("AUTH token-that-writes; SETNX a 1", "+OK; :1").await;
    redis
        .check(
            "AUTH default token-that-reads; GET a; DEL a; GET a",
            "+OK; 1; -NOPERM; 1",
        )
        .await;
    redis
        .check(
            "PUBLISH c m; MULTI; DEL a; EXEC",
            "-NOPERM; +OK; +QUEUED; -NOPERM",
        )
        .await;
    redis.check("BLPOP empty 0", "-NOPERM").await;
    redis.check("RESET; GET a", "+RESET; -NOAUTH").await;
    redis.run("HELLO 3 AUTH app token-that-reads SETNAME me").await;
    redis.check("MGET a b; CLIENT GETNAME", "*[1 _]; me").await;

    let mut unauthenticated = site.connect().await;
    unauthenticated.write(b"*2\r\n$4\r\nAUTH\r\n$100000\r\n").await;
    unauthenticated.ends_with("larger than the limit").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_of_many_connections_share_transactions_but_no_rights_or_errors() {
    const ROUNDS: usize = 30;
    const EACH: usize = 8;
    let site = &Site::start(&format!("{TOKENS}limits: {{result_bytes: 4MiB}}")).await;
    let admin = Client::new(&site.server.url(), Some("token-that-writes")).expect("a client");
    (admin.create_database(&CreateDatabase::named(name("other"))).await).expect("created");
    let repeat = async |login: &str, command: &str| {
        let clients = (0..EACH).map(async |_| {
            let (mut redis, mut replies) = (site.connect().await, Vec::new());
            redis.check(&format!("AUTH {login}"), "+OK").await;
            for _ in 0..ROUNDS {
                replies.push(redis.run(command).await);
            }
            replies
        });
        join_all(clients).await.concat()
    };
    let writer = "app token-that-writes";
    let (mut here, mut there, read, refused, failed) = tokio::join!(
        repeat(writer, "INCR n"),
        repeat("other token-that-writes", "INCR n"),
        repeat(writer, "GET missing"),
        repeat("app token-that-reads", "INCR n"),
        repeat(writer, "SETRANGE a 500000000 x"),
    );
    for counted in [&mut here, &mut there] {
        counted.sort_by_key(|reply| (reply.len(), reply.clone()));
        assert_eq!(
            *counted,
            Vec::from_iter((1..=EACH * ROUNDS).map(|n| format!(":{n}")))
        );
    }
    for (replies, expected) in [
        (read, "$-1"),
        (refused, "-NOPERM"),
        (failed, "-RESPONSE_TOO_LARGE"),
    ] {
        assert_eq!(replies, vec![expected; EACH * ROUNDS]);
    }
    // The search for expired keys is no request.
    let usage = admin.usage(&name("other"), GetUsage::default()).await;
    assert_eq!(usage.expect("the usage").total.requests, (EACH * ROUNDS) as u64);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_misspelled_database_does_not_fall_back_to_the_default_one() {
    let site = Site::start("").await;
    let mut redis = site.connect().await;
    redis
        .check(
            "AUTH missing x; SET a 1; AUTH app x; GET a",
            "-WRONGPASS; -NOAUTH; +OK; $-1",
        )
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revoked_token_stops_commands_and_messages() {
    let [key, next_key] = [(); 2].map(|()| SigningKey::generate().expect("a key"));
    let site = Site::start(&format!(
        "{TOKENS}  public_keys: ['{}']",
        key.public().to_base64()
    ))
    .await;
    let admin = Client::new(&site.server.url(), Some("token-that-writes")).expect("a client");
    admin
        .create_database(&CreateDatabase::named(name("shop")))
        .await
        .expect("created");
    wait_for_format(&admin, "default").await;
    let claims = Claims {
        id: Some("shop".into()),
        ..Claims::default()
    };
    let [token, next_token] = [&key, &next_key].map(|key| claims.sign(key).expect("signed"));
    let (mut redis, mut subscriber) = (site.connect().await, site.connect().await);
    subscriber.run(&format!("AUTH {token}; SUBSCRIBE c")).await;
    redis
        .check(
            &format!("AUTH app {token}; AUTH default {token}; PUBLISH c 1"),
            "-WRONGPASS; +OK; :1",
        )
        .await;
    assert_eq!(subscriber.replies(1).await, "*[message c 1]");

    let token_keys = Some(TokenKeys {
        own: vec![next_key.public().to_base64()],
        with_group: false,
    });
    let change = ChangeDatabase {
        token_keys,
        ..ChangeDatabase::default()
    };
    admin
        .change_database(&name("shop"), &change)
        .await
        .expect("changed");
    redis
        .check(&format!("GET a; AUTH shop {next_token}"), "-NOAUTH; +OK")
        .await;
    redis.run("PUBLISH c secret").await;
    subscriber.ends_with("NOAUTH").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn redis_cli_works_over_tls_and_plain_text_does_not() {
    let (dir, authority) = (Arc::new(tempfile::tempdir().expect("a folder")), Authority::new());
    let certificate = authority.certify("127.0.0.1", 4000);
    write(dir.path(), "tls", Some(authority.pem()), Some(&certificate));
    let file = |what: &str| format!("{}/tls-{what}.pem", dir.path().display());
    let tls = format!(
        "{TOKENS}http: {{tls: {{certificate: {}, key: {}}}}}",
        file("certificate"),
        file("key")
    );
    let site = Site::start_in(Arc::clone(&dir), &tls).await;
    std::fs::write(dir.path().join("input"), "INCR n\r\n".repeat(50)).expect("written");
    let cli = async |scheme: &str, arguments: &str| {
        let mut command = program("redis-cli");
        let url = format!("{scheme}://app:token-that-writes@127.0.0.1:{}", site.port);
        // The test authority and its certificates have the same subject, which OpenSSL takes for self-signed.
        command
            .args(["-u", &url, "--cacert", &file("certificate")])
            .args(arguments.split(' '));
        command.stdin(std::fs::File::open(dir.path().join("input")).expect("opened"));
        String::from_utf8(output_of(command).await.stdout).expect("text")
    };
    assert_eq!(cli("redis", "SET plain 1").await.trim(), "");
    assert_eq!(cli("rediss", "HSET h a 1").await, "1\n");
    assert_eq!(cli("rediss", "-3 --json HGETALL h").await, "{\"a\":\"1\"}\n");
    assert!(cli("rediss", "--pipe").await.contains("errors: 0, replies: 50"));
    assert_eq!(cli("rediss", "--scan").await, "h\nn\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_to_another_server_ends_the_connections() {
    let (source, port) = (Site::start("").await, free_port([127, 0, 0, 1].into()));
    let mut config = config(
        source.dir.path(),
        &format!("group: eu\nredis: {{listen: '127.0.0.1:{port}'}}"),
    );
    config.data_dir = source.dir.path().join("eu");
    let (from, target) = (
        &source.server.client,
        Running::start(config).await.expect("starts"),
    );
    tokio::join!(
        wait_for_format(from, "default"),
        wait_for_format(&target.client, "eu")
    );
    let (mut redis, mut subscriber, mut worker) = (
        source.connect().await,
        source.connect().await,
        source.connect().await,
    );
    redis.check("INCR n", ":1").await;
    subscriber.run("SUBSCRIBE c").await;
    worker.send("BLPOP jobs 0").await;
    let request = StartMove {
        target_url: Some(target.url()),
        ..StartMove::to(name("eu"))
    };
    from.start_move(
        Some(&target.client),
        &name("app"),
        OperationId::new_v4(),
        &request,
    )
    .await
    .expect("started");
    subscriber.ends_with("connect again").await;
    worker.ends_with("connect again").await;
    redis.send("INCR n; INCR n").await;
    redis.ends_with("ORION_MOVED").await;

    let (mut direct, mut relayed) = (Redis::connect(port).await, source.connect().await);
    direct.until("AUTH app x; GET n", "+OK; 1").await;
    direct.run("SUBSCRIBE c").await;
    relayed
        .check("INCR n; PUBLISH c m; SUBSCRIBE c", ":2; :1; -ORION_MOVED")
        .await;
    assert_eq!(direct.replies(1).await, "*[message c m]");
}

#[tokio::test(flavor = "multi_thread")]
async fn errors_advise_auth_instead_of_headers() {
    let key = SigningKey::generate().expect("a key");
    let site = Site::start(&format!(
        "auth: {{public_keys: ['{}']}}",
        key.public().to_base64()
    ))
    .await;
    let claims = Claims {
        id: Some("other".into()),
        ..Claims::default()
    };
    let mut redis = site.connect().await;
    for token in ["", &claims.sign(&key).expect("signed")] {
        redis.write(&encode(&["AUTH", "app", token])).await;
        let error = redis.read().await.to_string();
        assert!(error.ends_with("AUTH <database> <token>"), "{error}");
        assert!(!error.contains("header") && !error.contains("Bearer"), "{error}");
    }
}
