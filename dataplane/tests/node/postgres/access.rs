//! Tokens, TLS, limits on connections, and databases that leave the server.

use super::*;
use crate::authority::{Authority, write};
use crate::moves::{name, wait_for_format};
use crate::running::output_of;
use orion_api::admin::{OperationId, StartMove};
use orion_testkit::program::program;

const TOKENS: &str = "auth:\n  tokens: [{token: token-that-writes}, {token: token-that-reads, access: ro}]\n";

#[tokio::test(flavor = "multi_thread")]
async fn nothing_runs_without_a_token_that_allows_it() {
    let site = Site::start(TOKENS).await;
    let log_in = async |database, password: &str, expected| {
        let mut client = Postgres::start(site.port, database).await;
        client.send("p", format!("{password}\0")).await;
        assert_eq!(client.replies().await, expected, "{database} {password:.20}");
        client
    };
    Postgres::start(site.port, "app")
        .await
        .check("CREATE TABLE t (v)", "08P01; closed")
        .await;
    let advice = log_in("app", "", "28P01; closed").await.error;
    assert!(!advice.contains("Bearer"), "{advice}");
    log_in("app", &"long".repeat(5000), "08P01; closed").await;
    let refused = log_in("app", "wrong", "28P01; closed").await;
    assert_eq!(
        log_in("missing", "wrong", "28P01; closed").await.error,
        refused.error
    );
    log_in("missing", "token-that-writes", "3D000; closed").await;

    log_in("app", "token-that-writes", "[I]")
        .await
        .check("CREATE TABLE t (v)", "CREATE TABLE; [I]")
        .await;
    let mut reader = log_in("app", "token-that-reads", "[I]").await;
    reader.check("DROP TABLE t", "42501; [I]").await;
    reader
        .check(
            "BEGIN; SELECT tablename FROM pg_tables; DROP TABLE t",
            "BEGIN; t; SELECT 1; 42501; [E]",
        )
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_with_a_certificate_requires_tls() {
    let (dir, authority) = (tempfile::tempdir().expect("a folder"), Authority::new());
    write(
        dir.path(),
        "tls",
        Some(authority.pem()),
        Some(&authority.certify("127.0.0.1", 4000)),
    );
    let [certificate, key] =
        ["certificate", "key"].map(|it| format!("{}/tls-{it}.pem", dir.path().display()));
    let site = Site::start(&format!(
        "{TOKENS}http: {{tls: {{certificate: {certificate}, key: {key}}}}}"
    ))
    .await;
    assert_eq!(
        Postgres::start(site.port, "app").await.replies().await,
        "28000; closed"
    );
    for option in [
        "sslnegotiation=postgres",
        "sslnegotiation=direct",
        "max_protocol_version=3.2",
    ] {
        let mut psql = program("psql");
        let url = format!("postgresql://me:token-that-reads@127.0.0.1:{}/app", site.port);
        psql.arg(format!(
            "{url}?sslmode=verify-full&sslrootcert={certificate}&{option}"
        ));
        psql.args(["-XAtc", "SELECT current_user, current_database()"]);
        let output = output_of(psql).await;
        assert_eq!(output.stdout, b"me|app\n", "{option}: {output:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_connection_without_a_login_has_an_idle_timeout() {
    let site = Site::start("http: {idle_timeout_ms: 2000}").await;
    let mut client = site.connect().await;
    assert_eq!(Postgres::open(site.port).await.replies().await, "closed");
    client.check("SELECT 7", "7; SELECT 1; [I]").await;
    let (_, last) = tokio::join!(site.server.stop(), client.replies());
    assert_eq!(last, "57P01; closed");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_to_another_server_ends_the_connections() {
    let source = Site::start("").await;
    let mut config = config(source.dir.path(), "group: eu");
    config.data_dir = source.dir.path().join("eu");
    let (from, target) = (
        &source.server.client,
        Running::start(config).await.expect("starts"),
    );
    tokio::join!(
        wait_for_format(from, "default"),
        wait_for_format(&target.client, "eu")
    );
    let mut client = source.connect().await;
    client.check("INSERT INTO t VALUES (1)", "INSERT 0 1; [I]").await;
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
    client.until("SELECT v FROM t", "57P01; closed").await;
    assert!(client.error.contains("connect again"), "{}", client.error);

    let mut relayed = source.connect().await;
    relayed
        .check(
            "BEGIN; INSERT INTO t VALUES (2); COMMIT",
            "BEGIN; INSERT 0 1; COMMIT; [I]",
        )
        .await;
    assert_eq!(target.run("app", "SELECT v FROM t").await.expect("rows").len(), 2);
}
