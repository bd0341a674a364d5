//! The list of databases at each step of a move. The node runs no moves by itself, so the test logs the
//! steps.

use super::name;
use orion_api::admin::{DatabaseState, OperationId};
use orion_core::entry::{Fence, Limits, MoveStep, MoveTerms};
use orion_engine::node::testing::{options, started};
use orion_engine::node::{Hosted, Node};
use orion_group::group::moves::MoveRecord;
use orion_group::group::place;

/// The name, group and state of each live database, read in pages of one.
fn listed(node: &Node) -> Vec<String> {
    let (mut all, mut after) = (Vec::new(), String::new());
    while let Some(info) = node.after(&after, false, 1).pop() {
        all.push(format!("{} {} {}", info.name, info.group, info.state().as_str()));
        after = place(&info.name, info.id);
    }
    assert_eq!(node.list(false).len(), all.len());
    all
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_is_listed_while_its_target_has_not_attached_it() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut options = options(dir.path());
    options.group = name("us");
    options.more_groups = vec![name("eu")];
    let node = started(options).await;
    let [us, eu] = ["us", "eu"].map(|group| node.hosted_named(&name(group)).expect("a group"));
    let has_moves = async || (eu.group.catalog.format_level() >= orion_api::admin::MOVE_FORMAT).then_some(());
    super::eventually("the format level is raised", has_moves).await;
    let app = node
        .create(None, "app", Limits::default(), None)
        .await
        .expect("created");
    let id = OperationId::new_v4();
    let log = async |hosted: &Hosted, step| {
        let entry = MoveRecord::entry_of(id, app.id, step);
        hosted.group.write(entry).await.expect("logged");
    };
    let terms = |peer: &str| MoveTerms {
        name: "app".into(),
        epoch: app.epoch.0,
        peer: peer.into(),
        ..MoveTerms::default()
    };
    log(&us, MoveStep::Begin(terms("eu"))).await;
    log(&us, MoveStep::Fence(Fence::default())).await;
    log(&us, MoveStep::Release(())).await;
    assert_eq!(listed(&node), ["app us fenced"]);
    let database = us.group.catalog.get(app.id).expect("known");
    let offer = us.group.catalog.offer(None, &database, None).expect("an offer");

    // This is the order in which a node that lags in the target group applies the entries.
    log(&us, MoveStep::Complete(())).await;
    assert_eq!(listed(&node), ["app eu fenced"]);
    log(&eu, MoveStep::Expect(terms("us"))).await;
    log(&eu, MoveStep::Claim(())).await;
    assert_eq!(listed(&node), ["app eu fenced"]);
    assert_eq!(node.list(true)[0].state(), DatabaseState::Fenced);
    log(&eu, MoveStep::Attach(Box::new(offer))).await;
    assert_eq!(listed(&node), ["app eu active"]);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_page_reaches_past_many_tombstones() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = started(options(dir.path())).await;
    for number in 0..70 {
        let name = format!("db{number:02}");
        node.create(None, &name, Limits::default(), None)
            .await
            .expect("created");
        if number % 69 > 0 {
            node.drop_database(&name).await.expect("dropped");
        }
    }
    assert_eq!(listed(&node), ["db00 default active", "db69 default active"]);
    assert_eq!(node.after("", true, 65).len(), 65);
    node.stop().await;
}
