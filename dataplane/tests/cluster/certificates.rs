//! TLS between nodes: unauthenticated peers are rejected, and certificates are rotated while the nodes run.

use crate::archive::wait_until_archived;
use crate::authority::{self, Authority, Identity};
use crate::checkers::{Observed, ask, at, integer, surely};
use crate::environment::Environment;
use crate::nodes::{Cluster, TIMEOUT, vote};
use orion_api::client::SqlOptions;
use orion_api::hrana::Statement;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::crypto::aws_lc_rs;
use tokio_rustls::rustls::{ClientConfig, RootCertStore};
use tokio_util::sync::CancellationToken;

/// What all certificates are for.
const NAME: &str = "orion-peer";

/// Seconds of a year, and a bit.
const YEAR: u64 = 366 * 86_400;

/// The lines of a node's configuration that name its files, which are written.
fn configure(authority: &Authority, dir: &Path, node: usize) -> String {
    let name = format!("node{node}");
    let own = authority.certify(NAME, 4000);
    authority::write(dir, &name, Some(authority.pem()), Some(&own));
    let line = |what: &str| {
        format!(
            "    {what}: {}\n",
            dir.join(format!("{name}-{what}.pem")).display()
        )
    };
    format!(
        "  tls:\n{}{}{}",
        line("authority"),
        line("certificate"),
        line("key")
    )
}

/// Returns whether the server at `address` speaks HTTP/2 with a client that has this identity.
async fn is_heard(address: SocketAddr, theirs: &Authority, identity: Option<Identity>) -> bool {
    let mut roots = RootCertStore::empty();
    roots.add(theirs.der()).expect("an authority");
    let config = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
        .with_safe_default_protocol_versions()
        .expect("versions")
        .with_root_certificates(roots);
    let mut config = match identity {
        None => config.with_no_client_auth(),
        Some((certificate, key)) => config
            .with_client_auth_cert(vec![certificate], key)
            .expect("a certificate and its key"),
    };
    config.alpn_protocols = vec![b"h2".to_vec()];
    let stream = TcpStream::connect(address).await.expect("it listens");
    let name = NAME.try_into().expect("a name");
    match TlsConnector::from(Arc::new(config)).connect(name, stream).await {
        Ok(stream) => speaks_http2(stream).await,
        Err(_) => false,
    }
}

/// In TLS 1.3 a client hears only with the first bytes that it was refused.
async fn speaks_http2(mut stream: impl AsyncRead + AsyncWrite + Unpin) -> bool {
    const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
    const SETTINGS: u8 = 4;
    let exchange = async {
        stream.write_all(PREFACE).await.ok()?;
        let mut head = [0; 9];
        stream.read_exact(&mut head).await.ok()?;
        Some(head[3])
    };
    let first = tokio::time::timeout(TIMEOUT, exchange).await;
    first.expect("an answer, or an end") == Some(SETTINGS)
}

#[tokio::test(flavor = "multi_thread")]
async fn only_nodes_with_a_certificate_of_the_authority_are_heard() {
    let dir = tempfile::tempdir().expect("a folder");
    let (ours, theirs) = (Authority::new(), Authority::new());
    let authorities = [&ours, &ours, &ours, &theirs];
    let cluster = authorities.iter().enumerate();
    let environment = Environment {
        cluster: cluster
            .map(|(node, authority)| configure(authority, dir.path(), node))
            .collect(),
        ..Environment::default()
    };
    let mut cluster = Cluster::prepare_on(environment, dir.path(), 4).await;
    cluster.nodes[..3].iter_mut().for_each(|node| node.start());
    cluster.wait_until_ready().await;
    for number in 0..3 {
        cluster
            .wait_for_group(number, "three vote", |group| vote(group, 3))
            .await;
    }
    let url = cluster.nodes[0].url.clone();
    surely(
        std::slice::from_ref(&url),
        "CREATE TABLE t (id INTEGER PRIMARY KEY)",
    )
    .await;
    surely(std::slice::from_ref(&url), "INSERT INTO t DEFAULT VALUES").await;
    for node in &cluster.nodes[..3] {
        let count = Statement::new("SELECT count(*) FROM t");
        let told = ask(&at(&node.url), count, &SqlOptions::default()).await;
        let (result, _) = told.done().expect("every node answers strong reads");
        assert_eq!(integer(&result.rows[0], 0), 1);
        assert!(
            is_heard(node.peers_at, &ours, Some(ours.identity(NAME))).await,
            "ours"
        );
        assert!(
            !is_heard(node.peers_at, &ours, None).await,
            "without a certificate"
        );
        assert!(
            !is_heard(node.peers_at, &ours, Some(theirs.identity(NAME))).await,
            "of another authority"
        );
        let plain = TcpStream::connect(node.peers_at).await.expect("it listens");
        assert!(!speaks_http2(plain).await, "in the clear");
    }
    // A whole node of another authority asks again and again, and is not taken in.
    cluster.nodes[3].start();
    cluster.links.wait_for_calls(3, 10).await;
    let group = cluster.nodes[0].group().await.expect("the group");
    assert_eq!(group.members.len(), 3, "{group:?}");
    assert!(
        cluster.nodes[3].client().text("/readyz").await.is_err(),
        "it has no group"
    );
    // So says a member that comes back with the wrong ones, although it is also behind the archive.
    cluster.nodes[2].kill();
    surely(&[url], "INSERT INTO t DEFAULT VALUES").await;
    wait_until_archived(&cluster, 3).await;
    configure(&theirs, dir.path(), 2);
    cluster.nodes[2].start();
    cluster.wait_for_problem(2, "TLS handshake with").await;
}

/// Writes to any node, one after the other, until `stop`: how many were done, and what was not.
async fn load(urls: Vec<String>, done: Arc<AtomicU64>, stop: CancellationToken) -> Vec<String> {
    let mut failed = Vec::new();
    for url in urls.iter().cycle() {
        if stop.is_cancelled() {
            break;
        }
        let insert = Statement::new("INSERT INTO t DEFAULT VALUES");
        match ask(&at(url), insert, &SqlOptions::default()).await {
            Observed::Done(_) => drop(done.fetch_add(1, Ordering::Relaxed)),
            Observed::NotDone(why) | Observed::Unknown(why) => failed.push(why),
        }
    }
    failed
}

/// What a node says of its certificate: `expires_seconds`, `failures_total`.
async fn metric(url: &str, name: &str) -> u64 {
    let text = at(url).text("/metrics").await.expect("metrics");
    let name = format!("orion_peer_certificate_{name} ");
    let line = text.lines().find_map(|line| line.strip_prefix(&name));
    line.expect("it is there").parse().expect("a number")
}

/// Waits until every node's certificate ends within so many years.
async fn wait_for_years(urls: &[String], years: std::ops::Range<u64>) {
    let until = Instant::now() + TIMEOUT;
    for url in urls {
        while !(years.start * YEAR..years.end * YEAR).contains(&metric(url, "expires_seconds").await) {
            assert!(Instant::now() < until, "{url} has not read its files again");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn certificates_and_their_authority_change_under_load() {
    let dir = tempfile::tempdir().expect("a folder");
    let (old, new, theirs) = (Authority::new(), Authority::new(), Authority::new());
    let environment = Environment {
        cluster: (0..3).map(|node| configure(&old, dir.path(), node)).collect(),
        ..Environment::default()
    };
    let mut cluster = Cluster::start_on(environment, dir.path(), 3).await;
    let urls: Vec<String> = cluster.nodes.iter().map(|node| node.url.clone()).collect();
    surely(&urls, "CREATE TABLE t (id INTEGER PRIMARY KEY)").await;
    let (done, stop) = (Arc::<AtomicU64>::default(), CancellationToken::new());
    let loading = tokio::spawn(load(urls.clone(), Arc::clone(&done), stop.clone()));
    let write = |authority: Option<String>, signs: Option<(&Authority, i32)>| {
        for node in 0..3 {
            let own = signs.map(|(authority, year)| authority.certify(NAME, year));
            authority::write(
                dir.path(),
                &format!("node{node}"),
                authority.clone(),
                own.as_ref(),
            );
        }
    };
    // A certificate is renewed.
    write(None, Some((&old, 3000)));
    wait_for_years(&urls, 900..1100).await;
    // Neither a certificate from an untrusted authority nor a truncated file replaces the current one.
    write(None, Some((&theirs, 3500)));
    wait_for_failures(&urls).await;
    write(Some("-----BEGIN CERTIFICATE-----\nMIIB".to_owned()), None);
    wait_for_failures(&urls).await;
    wait_for_years(&urls, 900..1100).await;
    // The authority: first all know both, then all have one of the new one, then the old one goes.
    write(Some(old.pem() + &new.pem()), Some((&old, 2500)));
    wait_for_years(&urls, 400..600).await;
    write(None, Some((&new, 2400)));
    wait_for_years(&urls, 300..400).await;
    write(Some(new.pem()), Some((&new, 2300)));
    wait_for_years(&urls, 200..300).await;
    for node in &cluster.nodes {
        assert!(
            is_heard(node.peers_at, &new, Some(new.identity(NAME))).await,
            "the new one"
        );
        assert!(
            !is_heard(node.peers_at, &new, Some(old.identity(NAME))).await,
            "the old one"
        );
        assert!(
            !is_heard(node.peers_at, &new, Some(theirs.identity(NAME))).await,
            "a stranger"
        );
    }
    stop.cancel();
    let failed = loading.await.expect("no panic");
    assert!(done.load(Ordering::Relaxed) > 100, "so few writes are no load");
    assert_eq!(failed, Vec::<String>::new());
    // Restart a node, so that all connections to and from it use the current certificates.
    cluster.nodes[0].kill();
    cluster.nodes[0].start();
    cluster.wait_until_ready().await;
    lead(&cluster, 0).await;
    for url in &urls {
        surely(std::slice::from_ref(url), "INSERT INTO t DEFAULT VALUES").await;
    }
}

/// Makes a node the leader, so that the others forward writes to it.
async fn lead(cluster: &Cluster, number: usize) {
    let client = cluster.nodes[number].client();
    let id = client.list_nodes().await.expect("itself").nodes[0].id;
    let group = "default".parse().expect("a name");
    let until = Instant::now() + TIMEOUT;
    while let Err(error) = client.change_leader(&group, id).await {
        assert!(Instant::now() < until, "{error}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    cluster
        .wait_for_group(number, "it leads", |group| group.leader == Some(id))
        .await;
}

/// Waits until every node has once more found its files of no use.
async fn wait_for_failures(urls: &[String]) {
    for url in urls {
        let (before, until) = (metric(url, "failures_total").await, Instant::now() + TIMEOUT);
        while metric(url, "failures_total").await == before {
            assert!(Instant::now() < until, "{url} takes anything");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}
