//! The `orion group` commands, run as a user would run them.

use crate::nodes::{Cluster, vote};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn members_and_leader_are_changed_from_the_command_line() {
    let dir = tempfile::tempdir().expect("a folder");
    let cluster = Cluster::start(dir.path(), 3).await;
    let old = cluster.wait_for_leader().await;
    let group = cluster.nodes[old].group().await.expect("the group");
    let mut others = group
        .members
        .iter()
        .map(|member| member.node)
        .filter(|node| Some(*node) != group.leader);
    let (next, leaves) = (others.next().expect("one"), others.next().expect("another"));
    let groups = async |arguments: &[&str]| cluster.nodes[old].db(&[&["groups"], arguments].concat()).await;
    let shown = async |what, wished: &dyn Fn(&orion_api::admin::Group) -> bool| {
        cluster.wait_for_group(old, what, wished).await
    };

    let table = groups(&["members", "default"]).await;
    assert!(table.contains("REACHABLE") && !table.contains('?'), "{table}");
    let table = groups(&["runtime"]).await;
    assert!(table.contains("default  leader"), "{table}");
    let table = cluster.nodes[old].db(&["placement", "default"]).await;
    assert!(table.contains("default  active  default"), "{table}");
    assert_eq!(table.matches(" voter ").count(), 3, "{table}");

    // Each twice: they may be repeated.
    for _ in 0..2 {
        groups(&["set-leader", "default", &next.to_string()]).await;
        shown("it leads", &|group| group.leader == Some(next)).await;
    }
    for _ in 0..2 {
        groups(&["set-members", "default", &format!("{leaves}=read_replica")]).await;
        shown("two vote", &|group| vote(group, 2) && group.members.len() == 3).await;
    }
    for _ in 0..2 {
        groups(&["remove-member", "default", &leaves.to_string()]).await;
        shown("two are left", &|group| group.members.len() == 2).await;
    }
    let table = groups(&["members", "default"]).await;
    assert!(
        table.contains(&next.to_string()) && !table.contains(&leaves.to_string()),
        "{table}"
    );
}
