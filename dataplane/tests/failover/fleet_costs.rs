//! The requests that a fleet and its standbys send while they are idle, and what a Fleet needs of its groups.

use crate::fleet::{create, member};
use crate::site::{Root, Site, name, until};
use futures::future::join_all;
use orion_api::admin::{ChangePlacement, Fleet, Group, RaftState, StandbyState};
use orion_api::client::Client;
use std::time::{Duration, Instant};

const WATCHED_FOR: Duration = Duration::from_secs(5);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn the_reads_of_reports_grow_with_the_groups_and_not_with_their_square() {
    let root = Root::new().await;
    let names = ["a", "b", "c", "d", "e", "f"];
    // An interval is long against the time that the reads take, as in production.
    let fleet = "fleet: {name: main, rebalance: auto, interval_ms: 2000}\n";
    let sites = join_all(names.map(|group| root.site_with(group, 1, fleet, None))).await;
    let has_all = |fleet: &Fleet| fleet.groups.len() == names.len();
    until(
        "all have joined",
        async || sites[0].admin().fleet().await,
        has_all,
    )
    .await;
    tokio::time::sleep(WATCHED_FOR).await;
    let reads = |site: &Site| {
        let requests = site.store.take_requests().into_iter();
        requests
            .filter(|line| line.starts_with("GET") && line.contains("/fleets/main/"))
            .count()
    };
    let began = Instant::now();
    sites.iter().map(reads).for_each(drop);
    tokio::time::sleep(2 * WATCHED_FOR).await;
    let count: usize = sites.iter().map(reads).sum();
    let per_interval = count as f64 / began.elapsed().div_duration_f64(Duration::from_secs(2));
    // If every leader read every report, that would be 36, and one leader makes it 6.
    assert!(
        (2.0..12.0).contains(&per_interval),
        "{per_interval} reads in an interval"
    );
}

async fn store_reads(node: &Client) -> f64 {
    let text = node.text("/metrics").await.expect("metrics");
    let series = r#"orion_object_store_requests_total{operation="get",area="archive"} "#;
    let value = text.lines().find_map(|line| line.strip_prefix(series));
    value.expect("the series").parse().expect("a number")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn only_the_leader_of_a_standby_polls_its_source() {
    let root = Root::new().await;
    let mut source = root.site("us").await;
    let mut standby = root.site_with("eu", 3, "", None).await;
    source.create("app", 3).await;
    source.fail_over_to(&[&standby], 4000).await;
    let nodes = Vec::from_iter(
        standby
            .nodes
            .iter()
            .map(|node| Client::new(&node.url, None).expect("a client")),
    );
    // Each member loads the archive once, in its own time.
    for node in &nodes {
        let is_loaded = |group: &Group| group.following.iter().any(|it| it.state == StandbyState::Fresh);
        until(
            "it has loaded the archive",
            async || node.get_group(&name("eu")).await,
            is_loaded,
        )
        .await;
    }
    let before = join_all(nodes.iter().map(store_reads)).await;
    tokio::time::sleep(WATCHED_FOR).await;
    let mut leader = None;
    for (place, node) in nodes.iter().enumerate() {
        let reads = store_reads(node).await - before[place];
        let group = node.get_group(&name("eu")).await.expect("the group");
        assert_eq!(group.following[0].state, StandbyState::Fresh);
        match group.state {
            RaftState::Leader => leader = Some((place, reads)),
            _ => assert!(reads <= 2.0, "a follower has sent {reads} requests"),
        }
    }
    let (leader, reads) = leader.expect("a leader");
    assert!(reads >= 5.0, "{reads}");

    // A member that has rested answers with the present state, and takes over with it.
    source.create("late", 2).await;
    source.archived().await;
    let listed = nodes[(leader + 1) % 3]
        .all_standbys()
        .await
        .expect("listed")
        .standbys;
    assert!(
        listed.iter().any(|one| one.database.as_str() == "late"),
        "{listed:?}"
    );
    source.insert("app", 1).await;
    source.archived().await;
    source.kill();
    standby.nodes.remove(leader).kill();
    standby.took_over().await;
    standby.owns("app", 4).await;
    standby.owns("late", 2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_report_says_what_keeps_a_group_and_a_drain_can_pass_its_standby_by() {
    let root = Root::new().await;
    let fleet = "fleet: {name: main, interval_ms: 500, drain_to: fleet, capacity_bytes: 1GiB}\n";
    let source = root.site_with("a", 1, fleet, None).await;
    let _standby = member(&root, "b", "plan", "").await;
    let other = member(&root, "c", "plan", "").await;
    for database in ["kept", "dropped"] {
        create(&source, database, Some("a")).await;
    }
    let admin = source.admin();
    admin.drop_database(&name("dropped")).await.expect("dropped");
    let is_counted = |fleet: &Fleet| {
        let report = &fleet.groups[0];
        (report.pinned, report.dropped, report.capacity_bytes) == (1, 1, Some(1 << 30))
    };
    until(
        "the report has the counts",
        async || admin.fleet().await,
        is_counted,
    )
    .await;

    let closed = ChangePlacement {
        accepts_moves: Some(false),
        ..ChangePlacement::default()
    };
    admin.change_placement(&name("b"), &closed).await.expect("closed");
    let drain = ChangePlacement {
        drain: Some(true),
        standby_targets: Some(vec![name("b")]),
        ..ChangePlacement::default()
    };
    admin.change_placement(&name("a"), &drain).await.expect("drained");
    source.until("it is empty", |group| group.databases == 0).await;
    assert_eq!(other.database("kept").await.group.as_str(), "c");
}
