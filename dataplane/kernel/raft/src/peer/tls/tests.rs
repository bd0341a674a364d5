//! Tests of certificate reloading and TLS handshakes.

use super::{Tls, accepted, server_name};
use crate::peer::tests::certificates;
use futures::StreamExt;
use orion_testkit::authority::{Authority, write};
use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
use rustls::client::Resumption;
use rustls::{ClientConfig, HandshakeKind};
use std::path::Path;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Builder;
use tokio_rustls::TlsConnector;

const YEAR: Duration = Duration::from_secs(366 * 86_400);

fn read(dir: &Path) -> Tls {
    let file = |what: &str| dir.join(format!("node-{what}.pem"));
    Tls::read(&file("authority"), &file("certificate"), &file("key")).expect("usable")
}

#[test]
fn unusable_files_change_nothing() {
    let dir = tempfile::tempdir().expect("a folder");
    let (ours, theirs) = (Authority::new(), Authority::new());
    let certify = |year| ours.certify("orion-peer", year);
    let good = certify(3000);
    write(dir.path(), "node", Some(ours.pem()), Some(&good));
    let tls = read(dir.path());
    let ends_in = tls.ends_in();
    assert!(ends_in > 900 * YEAR && ends_in < 1000 * YEAR, "{ends_in:?}");
    let another_key = (good.0.clone(), certify(3000).1);
    let bad = [
        (
            "of another authority",
            (ours.pem(), theirs.certify("orion-peer", 3500)),
        ),
        ("over", (ours.pem(), certify(2020))),
        ("of another name", (ours.pem(), ours.certify("elsewhere", 3500))),
        ("with another key", (ours.pem(), another_key)),
        ("of an authority that is gone", (theirs.pem(), certify(3500))),
        (
            "for servers only",
            (ours.pem(), ours.certify_for(vec![ServerAuth], "orion-peer", 3500)),
        ),
        (
            "for clients only",
            (ours.pem(), ours.certify_for(vec![ClientAuth], "orion-peer", 3500)),
        ),
        ("without an authority", (String::new(), certify(3500))),
        ("half an authority", (ours.pem()[..200].to_owned(), certify(3500))),
    ];
    let many = bad.len() as u64;
    for (what, (authority, own)) in bad {
        write(dir.path(), "node", Some(authority), Some(&own));
        assert!(tls.reload().is_err(), "{what}");
        assert!(ends_in - tls.ends_in() < Duration::from_secs(60), "{what}");
    }
    std::fs::remove_file(dir.path().join("node-key.pem")).expect("removed");
    assert!(tls.reload().is_err(), "no key");
    assert_eq!(tls.failures(), many + 1);
    write(dir.path(), "node", Some(ours.pem()), Some(&certify(2500)));
    assert!(tls.reload().expect("good"), "something else than before");
    assert!(!tls.reload().expect("good"), "the same");
    assert!(tls.ends_in() < 500 * YEAR);
}

/// A node that is started with such a certificate waits for a better one.
#[test]
fn an_expired_certificate_can_be_renewed() {
    let dir = tempfile::tempdir().expect("a folder");
    let ours = Authority::new();
    write(
        dir.path(),
        "node",
        Some(ours.pem()),
        Some(&ours.certify("orion-peer", 2020)),
    );
    let tls = read(dir.path());
    assert_eq!(tls.ends_in(), Duration::ZERO);
    let said = tls.reload().expect_err("it is said").to_string();
    assert!(said.contains("has expired"), "{said}");
    write(dir.path(), "node", None, Some(&ours.certify("orion-peer", 3000)));
    assert!(tls.reload().expect("good"));
    assert!(tls.ends_in() > 900 * YEAR);
}

#[tokio::test]
async fn each_connection_shows_its_certificate() {
    let dir = tempfile::tempdir().expect("a folder");
    let tls = certificates(dir.path(), "node");
    let mut would_resume = ClientConfig::clone(&tls.client());
    would_resume.resumption = Resumption::default();
    let connector = TlsConnector::from(Arc::new(would_resume));
    for _ in 0..2 {
        let (near, far) = tokio::io::duplex(64 << 10);
        let ends = tokio::try_join!(connector.connect(server_name(), near), tls.acceptor().accept(far));
        let (mut client, mut server) = ends.expect("a handshake");
        assert_eq!(server.get_ref().1.handshake_kind(), Some(HandshakeKind::Full));
        // Tickets would come before it.
        server.write_u8(0).await.expect("sent");
        client.read_u8().await.expect("it arrives");
    }
}

#[tokio::test]
async fn handshakes_are_left_to_their_own_threads() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("its address");
    // This runtime is never driven, so its tasks stay pending.
    let aside = Builder::new_current_thread().build().expect("a runtime");
    let dir = tempfile::tempdir().expect("a folder");
    let tls = certificates(dir.path(), "node");
    let mut incoming = pin!(accepted(tls, listener.into(), aside.handle().clone()));
    let _unauthenticated = TcpStream::connect(address).await.expect("a connection");
    let is_given = async {
        while aside.metrics().num_alive_tasks() == 0 {
            assert!(futures::poll!(incoming.next()).is_pending());
            tokio::task::yield_now().await;
        }
    };
    let given = tokio::time::timeout(Duration::from_secs(30), is_given).await;
    aside.shutdown_background();
    given.expect("the handshake is there");
}
