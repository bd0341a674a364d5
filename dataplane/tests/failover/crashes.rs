//! A taker that dies at each step of a takeover.

use crate::automatic::PROMOTE_AFTER_MS;
use crate::site::{Root, Site, output};
use futures::{StreamExt, stream};
use orion_api::admin::{Group, OperationStatus};
use orion_testkit::tier;

/// The failpoints of a takeover, in their order.
const STEPS: [&str; 11] = [
    "takeover::before_seal",
    "takeover::after_seal",
    "takeover::after_take",
    "takeover::after_plan",
    "recover::after_clone",
    "takeover::after_offer",
    "move::before_claim",
    "move::after_claim",
    "move::after_attach",
    "takeover::before_seed",
    "takeover::after_seed",
];

/// Destroys a source with two databases, and returns it with its standby, which has died at `step`.
async fn taker_dead_at(root: &Root, step: &str) -> (Site, Site) {
    let (mut us, mut eu) = tokio::join!(
        root.site_with("us", 1, "materialize: {flush_bytes: 65536}\n", None),
        root.site("eu")
    );
    us.create("a", 1000).await;
    us.create("b", 2).await;
    us.insert("a", 1).await;
    us.fail_over_to(&[&eu], PROMOTE_AFTER_MS).await;
    eu.kill();
    eu.nodes[0].spawn(Some(step));
    us.destroy();
    eu.nodes[0].exited().await;
    (us, eu)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_takeover_resumes_after_a_kill_at_each_step() {
    let one = async |step| {
        let root = Root::new().await;
        let (mut us, mut eu) = taker_dead_at(&root, step).await;
        eu.start().await;
        assert_eq!(eu.took_over().await.databases, 2, "after a kill at {step}");
        eu.owns("a", 1001).await;
        eu.owns("b", 2).await;
        us.start().await;
        assert_eq!(
            us.until("it serves", |_| true).await.databases,
            0,
            "after a kill at {step}"
        );
    };
    stream::iter(STEPS.into_iter().step_by(tier::pick(3, 1)))
        .for_each_concurrent(4, one)
        .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_taker_that_loses_its_own_disk_after_a_claim_recovers_and_goes_on() {
    let root = Root::new().await;
    let (_us, mut eu) = taker_dead_at(&root, "move::after_claim").await;
    eu.destroy();
    let mut recover = eu.nodes[0].command("recover");
    recover.arg("--group-is-lost");
    output(recover).await.expect("recovered");
    eu.start().await;
    assert_eq!(eu.took_over().await.databases, 2);
    eu.owns("a", 1001).await;
    eu.owns("b", 2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_of_the_source_finishes_what_a_dead_taker_has_left() {
    let root = Root::new().await;
    let (mut us, mut eu) = taker_dead_at(&root, "takeover::after_offer").await;
    let mut recover = us.nodes[0].command("recover");
    recover.arg("--group-is-lost");
    output(recover).await.expect("recovered");
    us.start().await;
    us.owns("a", 1001).await;
    eu.start().await;
    let has_failed = |it: &Group| it.takeovers[0].status == OperationStatus::Failed;
    assert_eq!(eu.until("the takeover fails", has_failed).await.databases, 0);
    us.owns("a", 1002).await;
}
