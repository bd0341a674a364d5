//! Tests of requests that were authorized with keys that have since been replaced.

use super::{Setup, until};
use crate::database::{Admission, ForwardTo, RequestOptions};
use crate::node::tests::Script;
use orion_core::entry::{FORMAT_LEVEL, TokenKeys};

async fn revoke(setup: &Setup) {
    let catalog = &setup.node.home.group.catalog;
    until("the level", || catalog.format_level() == FORMAT_LEVEL).await;
    let keys = TokenKeys {
        own: vec![vec![7; 32].into()],
        with_group: false,
        revoked: None,
    };
    setup.node.set_token_keys("app", keys).await.expect("set");
}

/// By the keys that count now.
fn by_token(setup: &Setup) -> Admission {
    Admission::Token {
        keys: setup.database.token_keys(),
        recheck: None,
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_authorized_by_old_keys_is_answered_only_by_the_leader() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let group = &setup.node.home.group;
    let ask = async |admission: Admission| {
        let options = RequestOptions {
            admission,
            ..RequestOptions::default()
        };
        let asked = setup.database.run(Script::new(&["SELECT 1"]), &options).await;
        asked.map(drop).map_err(|error| error.elsewhere)
    };
    let before = by_token(&setup);
    assert_eq!(ask(before.clone()).await, Ok(()));
    revoke(&setup).await;
    assert_eq!(
        ask(before).await,
        Err(Some(ForwardTo::Leader(group.name.clone())))
    );
    assert_eq!(ask(by_token(&setup)).await, Ok(()));
    assert_eq!(ask(Admission::Within).await, Ok(()));
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_authorized_by_old_keys_commits_nothing() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let before = RequestOptions {
        admission: by_token(&setup),
        ..RequestOptions::default()
    };
    let stream = setup.stream();
    let begin = Script::new(&["BEGIN", "INSERT INTO t VALUES (1, 1)"]);
    stream.run(begin, &before).await.expect("it runs");
    revoke(&setup).await;
    let refused = stream.run(Script::new(&["COMMIT"]), &before).await;
    assert_eq!(refused.map(drop).map_err(|error| error.elsewhere), Err(None));
    stream.close();
    assert_eq!(setup.number("SELECT count(*) FROM t").await, 0);
    setup.node.stop().await;
}
