//! Publish and subscribe on one node.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn messages_reach_the_subscribers_of_their_database() {
    let site = Site::start("").await;
    site.server.create("other").await;
    let (mut old, mut new, mut publisher) =
        (site.connect().await, site.connect().await, site.connect().await);
    old.run("SUBSCRIBE news").await;
    new.run("HELLO 3; PSUBSCRIBE n*").await;
    publisher
        .check(
            "AUTH other x; PUBLISH news 0; PUBSUB CHANNELS; AUTH app x",
            "+OK; :0; *[]; +OK",
        )
        .await;
    publisher
        .run("MULTI; PUBLISH news discarded; DISCARD; MULTI; PUBLISH news 1; SET k v")
        .await;
    publisher
        .check("EXEC; PUBLISH notes 2; PUBLISH sport 3", "*[:2 +OK]; :1; :0")
        .await;
    assert_eq!(old.replies(1).await, "*[message news 1]");
    assert_eq!(
        new.replies(2).await,
        ">[pmessage n* news 1]; >[pmessage n* notes 2]"
    );
    new.check("GET k", "v").await;
    drop((old, new));
    publisher.until("PUBSUB CHANNELS; PUBSUB NUMPAT", "*[]; :0").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscriber_that_does_not_read_is_disconnected() {
    let site = Site::start("").await;
    let (mut slow, mut publisher) = (site.connect().await, site.connect().await);
    slow.run("SUBSCRIBE c").await;
    let publish = encode(&["PUBLISH", "c", &"x".repeat(1 << 20)]);
    for _ in 0..100 {
        publisher.write(&publish).await;
    }
    let counts = publisher.replies(100).await;
    assert!(counts.starts_with(":1") && counts.ends_with(":0"), "{counts}");
    let mut last = slow.read().await;
    while !last.items().is_empty() {
        last = slow.read().await;
    }
    assert!(last.to_string().contains("too far behind"), "{last}");
    assert_eq!(slow.read().await, Frame::Closed);
}
