//! The recovery that one manifest asks for at each start of a group.

use crate::site::{Root, Site, output};

/// Returns whether the group was recovered.
async fn recover_if_silent(site: &Site) -> bool {
    let mut recover = site.nodes[0].command("recover");
    recover.args(["--group-is-lost", "--if-silent-for=10"]);
    !output(recover).await.expect("it succeeds either way").is_empty()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_conditional_recovery_ends_only_a_group_whose_heartbeats_have_stopped() {
    let root = Root::new().await;
    let (mut beating, mut quiet) = (root.site("a").await, root.site("b").await);
    let set = beating.db("groups set-failover a --heartbeats").await;
    set.expect("set");
    for (site, database) in [(&beating, "one"), (&quiet, "two")] {
        site.create(database, 5).await;
        site.archived().await;
    }
    // Nothing but its heartbeats shows that an idle group runs.
    assert_eq!(
        tokio::join!(recover_if_silent(&beating), recover_if_silent(&quiet)),
        (false, false)
    );
    beating.insert("one", 1).await;
    beating.archived().await;
    beating.destroy();
    quiet.destroy();
    assert_eq!(
        tokio::join!(recover_if_silent(&beating), recover_if_silent(&quiet)),
        (true, false)
    );
    beating.start().await;
    beating.owns("one", 6).await;

    quiet.nodes[0].configure("group: b", "group: never-begun");
    assert!(!recover_if_silent(&quiet).await);
}
