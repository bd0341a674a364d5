//! Tests leader election with operator processes: one replica acts, and another starts only after it has
//! stopped.

use crate::program::{Ground, Proxy};
use crate::stage::until;
use k8s_openapi::jiff::Timestamp;
use kube::Api;
use kube::api::{Patch, PatchParams};
use orion_operator::lease::{Election, Gate, Times};
use serde_json::json;
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

const WRITES: [&str; 4] = ["POST", "PUT", "PATCH", "DELETE"];

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn of_two_replicas_one_acts_and_the_other_takes_over() {
    let ground = Ground::new().await;
    let kubeconfig = ground.server.kubeconfig();
    let mut first = ground.program("first", kubeconfig);
    ground.is_held_by("first").await;
    let mut second = ground.program("second", kubeconfig);
    second.is_ready().await;
    ground.is_served("one").await;
    assert_eq!(first.metric("orion_operator_leader", "").await, 1.0);
    // A reconcile is counted when it ends, which is after its writes are visible.
    until("the reconcile ends", || async {
        let reconciles = first
            .metric("orion_operator_reconciles_total", "ReplicationGroup")
            .await;
        if reconciles > 0.0 { Ok(()) } else { Err(reconciles) }
    })
    .await;
    assert_eq!(second.metric("orion_operator_leader", "").await, 0.0);
    assert_eq!(second.metric("orion_operator_queue_depth", "").await, 0.0);
    for verb in WRITES {
        assert_eq!(
            second.metric("orion_operator_api_requests_total", verb).await,
            0.0
        );
    }

    first.child.kill().expect("it is killed");
    let killed = Instant::now();
    ground.is_held_by("second").await;
    assert!(
        killed.elapsed() <= Duration::from_secs(20),
        "{:?}",
        killed.elapsed()
    );
    ground.is_served("two").await;

    let mut third = ground.program("third", kubeconfig);
    third.is_ready().await;
    second.signal("-TERM");
    let asked = Instant::now();
    assert!(second.end().await.success(), "a requested stop is not a failure");
    ground.is_held_by("third").await;
    // The next attempt of who waits takes it: not after its duration.
    assert!(asked.elapsed() <= Duration::from_secs(6), "{:?}", asked.elapsed());
    ground.is_served("three").await;
    third.signal("-TERM");
    assert!(third.end().await.success());
    assert_eq!(ground.holder().await.as_deref(), Some(""), "nobody's");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_lease_is_released_after_a_renewal_without_an_answer() {
    let ground = Ground::without_kinds(orion_apiserver::Controllers::Off).await;
    let (api, name) = (
        Api::namespaced(ground.client.clone(), &ground.namespace),
        "orion-operator",
    );
    for (holder, after) in [("first", ""), ("another", "another")] {
        let election = Election {
            api: api.clone(),
            name: name.into(),
            identity: "first".into(),
            times: Times::default(),
            gate: Gate::closed(),
        };
        let held = election
            .acquire(&CancellationToken::new())
            .await
            .expect("it is free");
        let renewed = json!({"spec": {"holderIdentity": holder, "renewTime": "2030-01-01T00:00:00.000000Z"}});
        let written = api
            .patch(name, &PatchParams::default(), &Patch::Merge(renewed))
            .await;
        written.expect("it is there");
        held.release().await;
        assert_eq!(ground.holder().await.as_deref(), Some(after));
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_holder_without_the_server_stops_before_another_begins() {
    let ground = Ground::new().await;
    let proxy = Proxy::to(&ground.server).await;
    let mut first = ground.program("first", &proxy.kubeconfig);
    ground.is_held_by("first").await;
    let second = ground.program("second", ground.server.kubeconfig());
    second.is_ready().await;
    proxy.cut.cancel();
    assert!(
        !first.end().await.success(),
        "a replica that lost its Lease has failed"
    );
    let ended = Timestamp::now();
    ground.is_held_by("second").await;
    let spec = ground
        .lease()
        .await
        .and_then(|lease| lease.spec)
        .expect("it is there");
    let begun = spec.acquire_time.expect("it was taken").0;
    assert!(
        ended < begun,
        "the first ended at {ended}, the second began at {begun}"
    );
    ground.is_served("one").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn an_operator_waits_for_the_kinds_and_says_so() {
    let ground = Ground::without_kinds(orion_apiserver::Controllers::Off).await;
    let program = ground.program("first", ground.server.kubeconfig());
    until("it has reconciled", || async {
        let reconciled = program.metric("orion_operator_api_requests_total", "404").await;
        if reconciled > 0.0 { Ok(()) } else { Err(reconciled) }
    })
    .await;
    assert_eq!(program.page("/readyz").await, None, "it is not ready");
    assert!(program.page("/livez").await.is_some());
    assert_eq!(ground.holder().await, None, "it is no candidate");
    let installed = std::process::Command::new(env!("CARGO_BIN_EXE_orion-operator"))
        .args(["crds", "apply"])
        .env("KUBECONFIG", ground.server.kubeconfig())
        .status();
    assert!(installed.expect("it runs").success());
    program.is_ready().await;
    ground.is_held_by("first").await;
    ground.is_served("one").await;
}
