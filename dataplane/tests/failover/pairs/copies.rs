//! No move, recovery or takeover gives up the most complete copy of a database.

use super::{Pair, caught_up, follow};
use crate::fleet::{fail_over, member};
use crate::partition::PROMOTE_AFTER_MS;
use crate::roots::to;
use crate::site::{Root, Site, eventually, name, output, until};
use orion_api::Value;
use orion_api::admin::{Fleet, Group, StandbyState};
use orion_core::clock::now_ms;
use rustix::process::Signal;
use std::time::{Duration, Instant};

const COUNT: &str = "SELECT count(*) FROM t";

async fn follow_at_standby_level(source: &Site, standby: &Site) {
    follow(source, standby, "").await;
    let set = format!("groups set-durability {} standby", source.group);
    source.db(&set).await.expect("set");
}

async fn recover(site: &Site, more: &[&str]) -> Result<String, String> {
    let mut command = site.nodes[0].command("recover");
    command.arg("--group-is-lost").args(more);
    output(command).await
}

fn reports(text: &str) -> impl Fn(&Group) -> bool {
    move |group| {
        group
            .following
            .iter()
            .flat_map(|it| &it.error)
            .any(|it| it.contains(text))
    }
}

async fn has_rows(site: &Site, database: &str, rows: i64) {
    let count = async || site.sql(database, COUNT).await;
    until("it has the rows", count, |it| *it == Value::Integer(rows)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_between_paired_groups_always_leaves_a_copy_in_the_other_cloud() {
    let (first, second) = tokio::join!(Root::new(), Root::new());
    let (mut us, mut eu, us_dr, eu_dr) = tokio::join!(
        first.site("us"),
        first.site("eu"),
        second.site("us-dr"),
        second.site("eu-dr")
    );
    tokio::join!(
        follow_at_standby_level(&us, &us_dr),
        follow_at_standby_level(&eu, &eu_dr)
    );
    tokio::join!(us.create("copied", 10), us.create("app", 30));

    us.db(&format!("move copied {}", to(&eu))).await.expect("moved");
    eventually("the new standby has it", async || {
        eu.sql("copied", "DELETE FROM t WHERE id = 1").await
    })
    .await;
    let standbys = async || us_dr.admin().list_standbys(&name("copied")).await;
    let is_gone = |it: &orion_api::admin::StandbyList| it.standbys.is_empty();
    until("the old standby drops its copy", standbys, is_gone).await;

    // This standby hears of the database, but cannot store a copy.
    eu_dr.cut_off();
    us.db(&format!("move app {}", to(&eu))).await.expect("moved");
    caught_up(&us_dr).await;
    us.destroy();
    eu.destroy();
    first.delete_bucket().await;
    eu_dr.reconnect();
    let refused = eu_dr.db("promote app --target-group eu-dr --force").await;
    assert!(
        refused
            .as_ref()
            .is_err_and(|it| it.contains("group \"us-dr\" has a more complete copy")),
        "{refused:?}"
    );
    eu_dr
        .db("promote copied --target-group eu-dr --force")
        .await
        .expect("promoted");
    let reason = eu_dr.took_over().await.reason;
    assert!(
        reason
            .as_ref()
            .is_some_and(|it| it.contains("\"app\"") && it.contains("us-dr")),
        "{reason:?}"
    );
    eu_dr.owns("copied", 9).await;
    let refused = us_dr.db("promote app --target-group us-dr").await;
    assert!(
        refused
            .as_ref()
            .is_err_and(|it| it.contains("group \"eu-dr\" may have")),
        "{refused:?}"
    );
    us_dr
        .db("promote app --target-group us-dr --force")
        .await
        .expect("promoted");
    us_dr.owns("app", 30).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failback_keeps_the_database_in_both_clouds() {
    let mut pair = Pair::start((1, 1), |_| String::new()).await;
    follow_at_standby_level(&pair.dr, &pair.us).await;
    follow_at_standby_level(&pair.us, &pair.dr).await;
    tokio::join!(pair.dr.create("early", 5), pair.dr.create("app", 30));
    pair.dr
        .db(&format!("move early {}", to(&pair.us)))
        .await
        .expect("moved");
    pair.us.owns("early", 5).await;
    pair.dr
        .db(&format!("move app {}", to(&pair.us)))
        .await
        .expect("moved");
    pair.us.destroy();
    pair.roots[0].delete_bucket().await;
    pair.dr
        .db("promote app --target-group dr --force")
        .await
        .expect("promoted");
    pair.dr.took_over().await;
    pair.dr
        .db("groups set-durability dr quorum")
        .await
        .expect("lowered");
    pair.dr.owns("app", 30).await;
    pair.dr.owns("early", 6).await;
    pair.dr.db("verify app").await.expect("sound");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_that_is_left_behind_is_stale_and_accepts_no_token() {
    let (first, second) = tokio::join!(Root::new(), Root::new());
    let token = "the-long-admin-token";
    let auth = format!("auth: {{tokens: [{{token: {token}, admin: true}}]}}\n");
    let site = async |root: &Root, group| root.site_with(group, 1, &auth, Some(token.to_owned())).await;
    let (us, eu, us_dr, mut eu_dr) = tokio::join!(
        site(&first, "us"),
        site(&first, "eu"),
        site(&second, "us-dr"),
        site(&second, "eu-dr")
    );
    let with_token = format!(" --target-token {token}");
    tokio::join!(follow(&us, &us_dr, &with_token), follow(&eu, &eu_dr, &with_token));
    us.create("app", 3).await;
    has_rows(&us_dr, "app", 3).await;
    eu_dr.kill();
    us.db(&format!("move app {}{with_token}", to(&eu)))
        .await
        .expect("moved");
    caught_up(&us_dr).await;

    let refused = us_dr
        .sql("app", COUNT)
        .await
        .expect_err("it hears of no revocation");
    assert!(
        refused.to_string().contains("gets no further changes"),
        "{refused}"
    );
    let standbys = async || {
        us_dr
            .admin()
            .list_standbys(&name("app"))
            .await
            .expect("listed")
            .standbys
    };
    assert_eq!(
        (standbys().await[0].state, standbys().await[0].lag_ms),
        (StandbyState::Stale, None)
    );
    us_dr
        .db("refresh-standby app --target-group us-dr --remove")
        .await
        .expect("removed");
    assert_eq!(standbys().await, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_names_the_standby_for_a_database_that_the_archive_lacks() {
    let mut pair = Pair::start((1, 1), |_| "archive: {interval_ms: 60000}\n".to_owned()).await;
    follow_at_standby_level(&pair.us, &pair.dr).await;
    pair.us.create("new", 5).await;
    pair.us.destroy();
    let refused = recover(&pair.us, &[]).await.expect_err("the standby has more");
    assert!(
        refused.contains("group \"dr\" has a more complete copy"),
        "{refused}"
    );
    recover(&pair.us, &["--force"]).await.expect("recovered");
    pair.us.start().await;
    pair.dr
        .until("it holds its copy", reports("keeps its more complete copy"))
        .await;
    assert_eq!(pair.dr.sql("new", COUNT).await.expect("read"), Value::Integer(5));
}

/// `us` has lost its disks, and its archive lacks 5 of the 6 rows that `dr` has.
async fn lose_unarchived_rows(level: &str) -> Pair {
    let mut pair = Pair::start((1, 1), |_| String::new()).await;
    follow(&pair.us, &pair.dr, "").await;
    pair.us
        .db(&format!("groups set-durability us {level}"))
        .await
        .expect("set");
    pair.us.create("app", 1).await;
    has_rows(&pair.dr, "app", 1).await;
    pair.us.archived().await;
    pair.us.cut_off();
    pair.us.insert("app", 5).await;
    has_rows(&pair.dr, "app", 6).await;
    pair.us.destroy();
    pair.us.reconnect();
    pair
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_names_the_standby_which_keeps_what_a_forced_one_loses() {
    let mut pair = lose_unarchived_rows("standby").await;
    let refused = recover(&pair.us, &[]).await.expect_err("the standby has more");
    assert!(
        refused.contains("(app, and any that were just created), and group \"dr\" has a more complete copy"),
        "{refused}"
    );
    let report = recover(&pair.us, &["--force"]).await.expect("recovered");
    assert!(
        report.contains("MAY LOSE") && report.contains("(app, "),
        "{report}"
    );
    pair.us.start().await;

    let held = pair
        .dr
        .until("it holds its copy", reports("keeps its more complete copy"))
        .await;
    assert_eq!(held.following[0].state, StandbyState::Failed);
    assert_eq!(pair.dr.sql("app", COUNT).await.expect("read"), Value::Integer(6));
    assert_eq!(pair.us.sql("app", COUNT).await.expect("read"), Value::Integer(1));
    let refused = pair.dr.db("promote app --target-group dr --force").await;
    assert!(
        refused.as_ref().is_err_and(|it| it.contains("--discard")),
        "{refused:?}"
    );
    let file = pair.dr.nodes[0].data.with_extension("sqlite");
    pair.dr
        .db(&format!("export app {}", file.display()))
        .await
        .expect("exported");
    pair.us
        .db(&format!("import rescued {}", file.display()))
        .await
        .expect("imported");
    pair.us.owns("rescued", 6).await;
    let (other, now) = (
        async || pair.dr.admin().list_standbys(&name("rescued")).await,
        Some(now_ms()),
    );
    until("the other copy stays fresh", other, |it| {
        it.standbys[0].complete_until_ms > now
    })
    .await;

    follow(&pair.us, &pair.dr, " --discard").await;
    pair.us.owns("app", 1).await;
    assert_eq!(pair.dr.sql("app", COUNT).await.expect("read"), Value::Integer(2));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_standby_says_so_when_it_goes_back_with_its_recovered_source() {
    let mut pair = lose_unarchived_rows("quorum").await;
    let report = recover(&pair.us, &[]).await.expect("recovered");
    assert!(
        report.contains("group \"dr\" in another root may have later writes"),
        "{report}"
    );
    pair.us.start().await;
    has_rows(&pair.dr, "app", 1).await;
    caught_up(&pair.dr).await;
    pair.dr.until("it says so", reports("went back")).await;
    assert!(
        pair.dr
            .db("standbys")
            .await
            .expect("listed")
            .contains("went back")
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_manual_takeover_in_the_own_root_names_the_standby() {
    let pair = lose_unarchived_rows("standby").await;
    let eu = pair.roots[0].site("eu").await;
    let refused = eu
        .db("promote app --target-group eu")
        .await
        .expect_err("the standby has more");
    assert!(
        refused.contains("group \"dr\" has a more complete copy"),
        "{refused}"
    );
    eu.db("promote app --target-group eu --force")
        .await
        .expect("forced");
    let may_lose = eu.took_over().await.may_lose;
    assert!(
        may_lose.as_ref().is_some_and(|it| it.contains("(app, ")),
        "{may_lose:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_takeover_in_the_own_root_loses_no_write_at_standby_durability() {
    let mut pair = Pair::start((1, 1), |_| "archive: {interval_ms: 60000}\n".to_owned()).await;
    let eu = pair.roots[0].site("eu").await;
    follow_at_standby_level(&pair.us, &pair.dr).await;
    pair.us.fail_over_to(&[&eu], PROMOTE_AFTER_MS).await;
    pair.us.create("app", 1).await;
    for _ in 0..20 {
        pair.us.insert("app", 1).await;
    }
    pair.us.destroy();
    assert!(eu.took_over().await.automatic);
    eu.owns("app", 21).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_archive_has_every_covered_write_of_a_group_with_both_levels() {
    let mut pair = Pair::start((1, 1), |_| "archive: {interval_ms: 60000}\n".to_owned()).await;
    follow_at_standby_level(&pair.us, &pair.dr).await;
    tokio::join!(pair.us.create("app", 1), pair.us.create("other", 1));
    pair.us
        .db("set-policy other --durability archive")
        .await
        .expect("set");
    pair.us.insert("other", 1).await;
    pair.us.insert("app", 5).await;
    pair.us.destroy();
    recover(&pair.us, &[]).await.expect("recovered");
    pair.us.start().await;
    has_rows(&pair.us, "app", 6).await;
    pair.us.owns("other", 2).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_witness_starts_no_takeover_that_loses_a_write_at_archive_durability() {
    let mut pair = Pair::witnessed((1, 1)).await;
    pair.us.db("groups set-durability us archive").await.expect("set");
    pair.us.insert("app", 1).await;
    assert_eq!(pair.dr.sql("app", COUNT).await.expect("read"), Value::Integer(11));

    // Writes go on without the standby.
    pair.dr.kill();
    pair.us.insert("app", 1).await;
    pair.us.destroy();
    pair.dr.start().await;
    let waiting = pair.dr.until("it waits", reports("use `orion recover`")).await;
    assert_eq!(waiting.takeovers, []);
    let refused = pair
        .dr
        .db("promote app --target-group dr")
        .await
        .expect_err("it lacks a row");
    assert!(refused.contains("more complete copy"), "{refused}");
    recover(&pair.us, &[]).await.expect("recovered");
    pair.us.start().await;
    has_rows(&pair.us, "app", 12).await;

    // Once the standby has caught up, it takes over by itself again.
    caught_up(&pair.dr).await;
    tokio::time::sleep(Duration::from_millis(PROMOTE_AFTER_MS)).await;
    pair.us.insert("app", 1).await;
    pair.us.destroy();
    assert!(pair.dr.took_over().await.automatic);
    pair.dr.owns("app", 13).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_takeover_in_another_root_keeps_the_usage_of_reads() {
    let mut pair = Pair::start((1, 1), |_| String::new()).await;
    pair.us.create("app", 1000).await;
    follow(&pair.us, &pair.dr, "").await;
    pair.us
        .sql("app", "SELECT sum(length(filler)) FROM t")
        .await
        .expect("read");
    let rows_read = async |site: &Site| {
        let usage = site.db("usage app -o json").await.expect("the usage");
        serde_json::from_str::<serde_json::Value>(&usage).expect("JSON")["total"]["rows_read"].as_u64()
    };
    let before = rows_read(&pair.us).await;
    assert!(before >= Some(1000), "{before:?}");
    // The leader logs the usage every 30 s.
    tokio::time::sleep(Duration::from_secs(32)).await;
    caught_up(&pair.dr).await;
    pair.us.destroy();
    pair.dr
        .db("promote app --target-group dr --force")
        .await
        .expect("promoted");
    assert!(rows_read(&pair.dr).await >= before);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_erasure_reaches_the_standby_from_before_a_move() {
    let (first, second) = tokio::join!(Root::new(), Root::new());
    let (us, eu, dr) = tokio::join!(first.site("us"), first.site("eu"), second.site("dr"));
    us.create("app", 3).await;
    let declare = format!("refresh-standby app {} --refresh-interval-ms 200", to(&dr));
    us.db(&declare).await.expect("declared");
    let plan = us.db(&format!("plan app {}", to(&eu))).await.expect("planned");
    assert!(
        plan.contains("the standby in group \"dr\" stops following"),
        "{plan}"
    );
    us.db(&format!("move app {}", to(&eu))).await.expect("moved");
    let report = eu.db("drop app --erase --yes").await.expect("erased");
    assert!(report.contains("a standby in group dr"), "{report}");
    let standbys = async || dr.admin().list_standbys(&name("app")).await;
    until("the standby erases itself", standbys, |it| it.standbys.is_empty()).await;
    dr.db("promote app --target-group dr --force")
        .await
        .expect_err("it has no copy");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_rebalancer_leaves_a_database_with_a_standby_in_another_root() {
    let (first, second) = tokio::join!(Root::new(), Root::new());
    let (us, dr) = tokio::join!(member(&first, "us", "plan", ""), second.site("dr"));
    us.create("followed", 1).await;
    us.db(&format!("refresh-standby followed {}", to(&dr)))
        .await
        .expect("declared");
    us.create("free", 1).await;
    let _eu = member(&first, "eu", "plan", "").await;
    let movable = async |wanted: &[&str]| {
        let is_wanted = |fleet: &Fleet| {
            let offered = fleet.groups.iter().flat_map(|group| &group.movable);
            offered.map(|it| it.name.as_str()).eq(wanted.iter().copied())
        };
        until(
            "the report is current",
            async || us.admin().fleet().await,
            is_wanted,
        )
        .await;
    };
    movable(&["free"]).await;
    // The other group has no standby, so it would end that of the whole group.
    follow(&us, &dr, "").await;
    movable(&[]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_request_does_not_wait_for_a_paused_group_across_its_takeover() {
    let root = Root::new().await;
    let us = member(&root, "us", "off", "").await;
    us.create("app", 3).await;
    let eu = member(&root, "eu", "off", "").await;
    fail_over(&us, "us", "eu").await;
    assert_eq!(eu.sql("app", COUNT).await.expect("relayed"), Value::Integer(3));
    us.nodes[0].signal(Signal::STOP);
    let began = Instant::now();
    has_rows(&eu, "app", 3).await;
    assert!(began.elapsed() < Duration::from_secs(40), "{:?}", began.elapsed());
}
