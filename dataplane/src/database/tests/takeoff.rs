//! When what is merged is proposed.

use super::{Setup, run, until};
use std::sync::Arc;
use std::time::Duration;

#[tokio::test(flavor = "multi_thread")]
async fn without_peers_writes_behind_an_entry_share_the_next() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |options| options.database.merge_time = Duration::MAX).await;
    let (before, queue) = (setup.database.position().version, &setup.database.queue);
    let write = || {
        let database = Arc::clone(&setup.database);
        tokio::spawn(async move { run(&database, &["INSERT INTO t (v) VALUES (1)"]).await })
    };
    let stalls = crate::failpoints::Fault::inject("log::sync_error", "pause", dir.path());
    let mut writes = vec![write()];
    until("it is on its way", || setup.node.home.group.on_their_way() == 1).await;
    for merged in 1..=3 {
        writes.push(write());
        until("it has run, and waits", || queue.fresh_requests() == merged).await;
    }
    drop(stalls);
    for write in writes {
        write.await.expect("no panic").expect("it runs");
    }
    assert_eq!(setup.database.position().version, before.next().next());
    setup.node.stop().await;
}
