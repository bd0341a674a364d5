//! An application as people write it: the crate `libsql`, and the two variables that a Database's Secret
//! gives. The tests on a Kubernetes cluster run it in a pod (e2e/scenarios). It prints what it read and ends
//! with an error where anything is not as it wrote it. With the argument `keep-writing` or `keep-trying` it
//! writes until the table `stop` has a row. `ORION_CA` has the CA certificate for an `https://` URL.

use anyhow::{Context, Result, ensure};
use hyper_rustls::HttpsConnectorBuilder;
use libsql::{Builder, Connection, TransactionBehavior, params};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use std::time::{Duration, Instant};

#[tokio::main]
async fn main() -> Result<()> {
    let token = std::env::var("LIBSQL_AUTH_TOKEN").context("LIBSQL_AUTH_TOKEN is not set")?;
    let url = std::env::var("LIBSQL_URL").context("LIBSQL_URL is not set")?;
    match std::env::args().nth(1).as_deref() {
        Some("keep-writing") => return keep_writing(&url, &token).await,
        Some("keep-trying") => return keep_trying(&url, &token).await,
        _ => {}
    }
    let through_secret = connect(&url, &token).await?;
    through_secret
        .execute(
            "CREATE TABLE IF NOT EXISTS note (id INTEGER PRIMARY KEY, text TEXT NOT NULL)",
            (),
        )
        .await?;
    let before = count(&through_secret).await?;
    let transaction = through_secret
        .transaction_with_behavior(TransactionBehavior::Immediate)
        .await?;
    for number in 0..10 {
        let text = format!("note {number}");
        transaction
            .execute("INSERT INTO note (text) VALUES (?1)", params![text])
            .await?;
    }
    transaction.commit().await?;

    // The same database by the name of its own Service, where there is one.
    let read = match std::env::var("ORION_SERVICE_URL") {
        Ok(service) => connect(&service, &token).await?,
        Err(_) => through_secret,
    };
    let after = count(&read).await?;
    ensure!(after == before + 10, "{before} notes, 10 written, {after} read");

    let refused = connect(&url, "no-token").await?.query("SELECT 1", ()).await;
    ensure!(refused.is_err(), "a wrong token is let in");
    println!("{after} notes");
    Ok(())
}

/// Inserts numbered rows without retrying any request, and checks that each row is there exactly once. Every
/// other insert uses a new connection, which resolves the host again.
async fn keep_writing(url: &str, token: &str) -> Result<()> {
    let lasting = connect(url, token).await?;
    let (mut written, mut longest) = (0_i64, Duration::ZERO);
    while integer(&lasting, "SELECT count(*) FROM stop")
        .await
        .context("a read failed")?
        == 0
    {
        let connection = match written % 2 {
            0 => lasting.clone(),
            _ => connect(url, token).await?,
        };
        let began = Instant::now();
        let inserted = connection
            .execute("INSERT INTO written VALUES (?1)", params![written])
            .await;
        inserted.with_context(|| format!("write {written} failed"))?;
        (written, longest) = (written + 1, longest.max(began.elapsed()));
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    for sql in [
        "SELECT count(*) FROM written",
        "SELECT count(DISTINCT number) FROM written",
    ] {
        let found = integer(&lasting, sql).await?;
        ensure!(
            found == written,
            "{written} writes were acknowledged, and {sql} is {found}"
        );
    }
    println!(
        "{written} writes, none failed, the longest took {} ms",
        longest.as_millis()
    );
    Ok(())
}

/// Inserts numbered rows on new connections. It prints each error, and repeats that insert.
async fn keep_trying(url: &str, token: &str) -> Result<()> {
    let mut written = 0_i64;
    loop {
        let attempt = async {
            let connection = connect(url, token).await?;
            let sql = "INSERT OR IGNORE INTO written VALUES (?1)";
            connection.execute(sql, params![written]).await?;
            integer(&connection, "SELECT count(*) FROM stop").await
        };
        match attempt.await {
            Ok(0) => written += 1,
            Ok(_) => return Ok(()),
            Err(error) => println!("write {written} failed: {error:#}"),
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

async fn connect(url: &str, token: &str) -> Result<Connection> {
    let mut roots = rustls::RootCertStore::empty();
    for root in CertificateDer::pem_slice_iter(std::env::var("ORION_CA").unwrap_or_default().as_bytes()) {
        roots.add(root?)?;
    }
    let tls = rustls::ClientConfig::builder().with_root_certificates(roots);
    let connector = HttpsConnectorBuilder::new().with_tls_config(tls.with_no_client_auth());
    let database = Builder::new_remote(url.to_owned(), token.to_owned())
        .connector(connector.https_or_http().enable_http1().build())
        .build()
        .await?;
    Ok(database.connect()?)
}

async fn count(connection: &Connection) -> Result<i64> {
    integer(connection, "SELECT count(*) FROM note").await
}

async fn integer(connection: &Connection, sql: &str) -> Result<i64> {
    let mut rows = connection.query(sql, ()).await?;
    Ok(rows.next().await?.context("no row")?.get(0)?)
}
