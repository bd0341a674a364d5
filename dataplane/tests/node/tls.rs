//! HTTPS, served directly and through a proxy that terminates TLS.

use super::authority::{Authority, write};
use super::running::{Running, config, output_of};
use orion_api::Value;
use orion_api::admin::CreateDatabase;
use orion_api::client::{Client, Error, SqlOptions, Trust};
use orion_api::hrana::Statement;
use std::path::Path;
use std::process::{Command, Output};
use std::sync::Arc;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::crypto::aws_lc_rs;

/// TLS in front of `server`, for a certificate with this name; answers the address.
async fn proxy(authority: &Authority, name: &str, server: &str) -> String {
    let (certificate, key) = authority.identity(name);
    let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .expect("versions")
        .with_no_client_auth()
        .with_single_cert(vec![certificate], key)
        .expect("a certificate and its key");
    let acceptor = TlsAcceptor::from(Arc::new(config));
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("bound");
    let server = server.replace("http://", "");
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let (acceptor, server) = (acceptor.clone(), server.clone());
            tokio::spawn(async move {
                let Ok(mut outer) = acceptor.accept(stream).await else {
                    return;
                };
                let mut inner = TcpStream::connect(server).await.expect("it listens");
                let _ = tokio::io::copy_bidirectional(&mut outer, &mut inner).await;
            });
        }
    });
    format!("https://{address}")
}

async fn orion(url: &str, more: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_orion"));
    command.args(["db", "list", "--url", url]).args(more);
    output_of(command).await
}

fn written(dir: &Path, authority: &Authority) -> String {
    let path = dir.join("ca.pem");
    std::fs::write(&path, authority.pem()).expect("written");
    path.display().to_string()
}

#[tokio::test(flavor = "multi_thread")]
async fn tools_speak_https_to_servers_that_they_trust() {
    let dir = tempfile::tempdir().expect("a folder");
    let running = Running::start(config(dir.path(), "")).await.expect("starts");
    running.create("appdb").await;
    let authority = Authority::new();
    let url = proxy(&authority, "127.0.0.1", running.client.root()).await;
    let trust = Trust::with_pem(authority.pem().as_bytes()).expect("a certificate");
    let client = Client::trusting(&url, None, &trust).expect("a URL");
    let databases = client.all_databases(false).await.expect("listed");
    assert_eq!(databases.len(), 1);
    // Nobody else's roots are of this authority.
    let stranger = Client::new(&url, None).expect("a URL");
    let refused = stranger.all_databases(false).await.expect_err("not believed");
    assert!(
        matches!(refused, Error::Connect { .. }) && refused.of_tls().is_some(),
        "{refused:?}"
    );
    // Nor is a certificate good for another name.
    let elsewhere = proxy(&authority, "elsewhere.example", running.client.root()).await;
    let client = Client::trusting(&elsewhere, None, &trust).expect("a URL");
    let refused = client.all_databases(false).await.expect_err("another name");
    assert!(refused.of_tls().is_some(), "{refused:?}");
    let ca = written(dir.path(), &authority);
    let listed = orion(&url, &["--ca-cert", &ca]).await;
    assert!(listed.status.success(), "{listed:?}");
    assert!(String::from_utf8_lossy(&listed.stdout).contains("appdb"));
    let refused = orion(&url, &[]).await;
    assert_eq!(refused.status.code(), Some(1));
    assert!(
        String::from_utf8_lossy(&refused.stderr).contains("--ca-cert"),
        "{refused:?}"
    );
    let refused = orion(&running.client.root().replace("http://", "https://"), &[]).await;
    assert!(
        String::from_utf8_lossy(&refused.stderr).contains("does not use TLS"),
        "{refused:?}"
    );
    let missing = orion(&url, &["--ca-cert", "/no/such"]).await;
    assert!(
        String::from_utf8_lossy(&missing.stderr).contains("/no/such"),
        "{missing:?}"
    );
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_with_a_certificate_speaks_https_and_nothing_else() {
    let dir = tempfile::tempdir().expect("a folder");
    let authority = Authority::new();
    write(
        dir.path(),
        "web",
        None,
        Some(&authority.certify("127.0.0.1", 3000)),
    );
    let file = |what: &str| dir.path().join(format!("web-{what}.pem")).display().to_string();
    let tls = format!(
        "http:\n  tls:\n    certificate: {}\n    key: {}\n",
        file("certificate"),
        file("key")
    );
    let running = Running::start(config(dir.path(), &tls)).await.expect("starts");
    let plain = running.client.root().to_owned();
    // They say nothing, and nobody waits for them.
    let silent = (0..50).map(|_| TcpStream::connect(plain.trim_start_matches("http://")));
    let _silent = futures::future::try_join_all(silent).await.expect("connected");
    let trust = Trust::with_pem(authority.pem().as_bytes()).expect("a certificate");
    let client = Client::trusting(&plain.replace("http://", "https://"), None, &trust).expect("a URL");
    let wish = CreateDatabase::named("app".parse().expect("a name"));
    client.create_database(&wish).await.expect("created");
    let (app, options) = (client.with_database("app"), SqlOptions::default());
    for sql in ["CREATE TABLE t (v)", "INSERT INTO t VALUES (zeroblob(3000000))"] {
        app.execute(Statement::new(sql), &options).await.expect(sql);
    }
    // Both ways more than a connection holds at once, and several at a time.
    let sizes = (0..20).map(|_| app.execute(Statement::new("SELECT hex(v), 1 FROM t"), &options));
    for read in futures::future::join_all(sizes).await {
        let rows = read.expect("read").rows;
        assert!(matches!(&rows[0][0], Value::Text(text) if text.len() == 6_000_000));
    }
    let long = format!("SELECT length('{}')", "x".repeat(500_000));
    let found = app
        .execute(Statement::new(&long), &options)
        .await
        .expect("sent")
        .rows;
    assert_eq!(found, [[Value::Integer(500_000)]]);
    running
        .client
        .all_databases(false)
        .await
        .expect_err("not in the clear");
    let refused = orion(&plain, &[]).await;
    assert!(
        String::from_utf8_lossy(&refused.stderr).contains("https://"),
        "{refused:?}"
    );
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn optional_tls_serves_both_kinds_of_clients_and_the_public_certificate_by_name() {
    let dir = tempfile::tempdir().expect("a folder");
    let (private, public) = (Authority::new(), Authority::new());
    write(dir.path(), "peer", None, Some(&private.certify("main.svc", 3000)));
    write(
        dir.path(),
        "web",
        None,
        Some(&public.certify("db.example.com", 3000)),
    );
    let files = |name: &str| {
        let start = dir.path().join(name).display().to_string();
        format!("certificate: {start}-certificate.pem, key: {start}-key.pem")
    };
    let [redis, postgres, mysql] = [(); 3].map(|()| crate::port::free_port([127, 0, 0, 1].into()));
    let more = format!(
        "http: {{tls: {{{}, optional: true, public: {{{}}}}}}}\nredis: {{listen: '127.0.0.1:{redis}'}}\n\
         postgres: {{listen: '127.0.0.1:{postgres}'}}\nmysql: {{listen: '127.0.0.1:{mysql}'}}\n",
        files("peer"),
        files("web")
    );
    let mut config = config(dir.path(), &more);
    config.default_database = "app".parse().ok();
    let running = Running::start(config).await.expect("starts");
    let plain = running.client.root().to_owned();
    assert_eq!(
        running
            .client
            .all_databases(false)
            .await
            .expect("in the clear")
            .len(),
        1
    );
    for (authority, name, works) in [
        (&private, "main.svc", true),
        (&public, "db.example.com", true),
        (&public, "main.svc", false),
    ] {
        let mut roots = tokio_rustls::rustls::RootCertStore::empty();
        roots.add(authority.der()).expect("a certificate");
        let config = tokio_rustls::rustls::ClientConfig::builder_with_provider(Arc::new(
            aws_lc_rs::default_provider(),
        ));
        let config = config
            .with_safe_default_protocol_versions()
            .expect("versions")
            .with_root_certificates(roots);
        let connector = tokio_rustls::TlsConnector::from(Arc::new(config.with_no_client_auth()));
        for address in [plain.replace("http://", ""), format!("127.0.0.1:{redis}")] {
            let stream = TcpStream::connect(&address).await.expect("connected");
            let secured = connector.connect(name.try_into().expect("a name"), stream).await;
            assert_eq!(secured.is_ok(), works, "{name} at {address}");
        }
    }
    assert_eq!(
        crate::redis::resp::Redis::connect(redis).await.run("PING").await,
        "+PONG"
    );
    crate::postgres::client::Postgres::connect(postgres, "app")
        .await
        .run("SELECT 1")
        .await;
    crate::mysql::client::Mysql::log_in(mysql, "app", "")
        .await
        .expect("in the clear");
    running.stop().await;
}

#[tokio::test]
async fn a_check_names_the_fault_of_a_configuration_and_starts_nothing() {
    let dir = tempfile::tempdir().expect("a folder");
    let (file, data) = (dir.path().join("orion.yaml"), dir.path().join("data"));
    for (text, fault) in [
        ("log: {filter: debug}", None),
        ("lgo: {}", Some("lgo")),
        ("log: {filter: 'a=b=c'}", Some("log.filter")),
        (
            "http: {tls: {certificate: /no/such.crt, key: /no/such.key}}",
            Some("/no/such.crt"),
        ),
    ] {
        std::fs::write(&file, format!("data_dir: {}\n{text}\n", data.display())).expect("written");
        let mut command = Command::new(env!("CARGO_BIN_EXE_orion"));
        command.args(["server", "--check", "--config"]).arg(&file);
        let output = output_of(command).await;
        let said = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.success(), fault.is_none(), "{text}: {said}");
        assert!(
            said.contains(fault.unwrap_or("valid")) && !data.exists(),
            "{text}: {said}"
        );
    }
}
