//! The loss of each of the three places, under the list checker of `partition.rs`.

use super::{Pair, caught_up, fail_over, follow};
use crate::partition::{PROMOTE_AFTER_MS, Recorder, Side};
use crate::roots::to;
use crate::s3::FaultRates;
use crate::site::{Site, eventually, name};
use futures::future::join_all;
use orion_api::Value;
use orion_api::admin::ProblemKind;
use orion_api::client::SqlOptions;
use orion_api::hrana::Statement;
use orion_testkit::tier;
use rand::SeedableRng;
use rand::rngs::SmallRng;
use rustix::process::Signal;
use std::time::Duration;
use tokio::time::sleep;

const PROMOTE_AFTER: Duration = Duration::from_millis(PROMOTE_AFTER_MS);

fn dead() -> FaultRates {
    FaultRates {
        lost_request: 1000,
        ..FaultRates::default()
    }
}

/// Runs `faults` while clients of both groups append to the lists of `app` and read them.
async fn under_load(pair: &mut Pair, faults: impl AsyncFnOnce(&mut Pair, &Recorder)) -> Recorder {
    let recorder = Recorder::default();
    let urls = [(Side::Source, &pair.us), (Side::Successor, &pair.dr)]
        .map(|(side, site)| [0, 1, 2].map(|n| (side, site.nodes[n % site.nodes.len()].url.clone())));
    let clients = (urls.iter().flatten().zip(0..))
        .map(|((side, url), seed)| recorder.client(*side, url, SmallRng::seed_from_u64(seed)));
    let faults = async {
        let _stop = recorder.stop.clone().drop_guard();
        progress(&recorder).await;
        faults(pair, &recorder).await;
        progress(&recorder).await;
    };
    tokio::join!(join_all(clients), faults);
    recorder
}

/// Waits until more requests have been answered.
async fn progress(recorder: &Recorder) {
    let before = recorder.answers();
    eventually("the clients get answers", async || {
        (recorder.answers() > before + 30).then_some(()).ok_or(())
    })
    .await;
}

async fn rows(site: &Site) -> Vec<Vec<Value>> {
    let (app, options) = (site.admin().with_database("app"), SqlOptions::default());
    let everything = Statement::new("SELECT list, element FROM lists ORDER BY at");
    eventually("it is read", async || {
        app.execute(everything.clone(), &options).await
    })
    .await
    .rows
}

fn nodes() -> (usize, usize) {
    tier::pick((1, 1), (3, 3))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cloud_that_dies_with_its_bucket_loses_no_write_at_standby_durability() {
    let mut pair = Pair::witnessed(nodes()).await;
    pair.us.db("groups set-durability us standby").await.expect("set");
    let recorder = under_load(&mut pair, async |pair, _| {
        pair.us.destroy();
        pair.roots[0].delete_bucket().await;
        let takeover = pair.dr.took_over().await;
        assert_eq!((takeover.automatic, takeover.databases), (true, 1));
    });
    recorder.await.check_as_one(&rows(&pair.dr).await);
    pair.dr.owns("app", 10).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_takeover_between_roots_loses_no_write_by_default() {
    let mut pair = Pair::witnessed(nodes()).await;
    let recorder = under_load(&mut pair, async |pair, _| {
        pair.us.destroy();
        assert!(pair.dr.took_over().await.automatic);
    });
    recorder.await.check_as_one(&rows(&pair.dr).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_that_lacks_writes_from_before_automatic_failover_waits_for_a_person() {
    let mut pair = Pair::start((1, 1), |_| String::new()).await;
    pair.us.create("app", 1).await;
    follow(&pair.us, &pair.dr, "").await;
    // The standby hears of this database, but cannot store its copy.
    pair.dr.store.fail_those_with(Some("/db/"));
    pair.us.create("late", 3000).await;
    let set = format!("groups set-failover us --automatic --promote-after-ms {PROMOTE_AFTER_MS}");
    eventually("automatic failover begins", async || pair.us.db(&set).await).await;
    sleep(Duration::from_millis(1500)).await;
    pair.us.kill();
    let waits = |group: &orion_api::admin::Group| {
        let mut errors = group.following.iter().flat_map(|source| &source.error);
        errors.any(|error| error.contains("from before automatic failover began"))
    };
    assert_eq!(pair.dr.until("it waits", waits).await.takeovers, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cloud_that_dies_loses_only_the_reported_window_at_quorum_durability() {
    let mut pair = Pair::witnessed(nodes()).await;
    pair.us.db("groups set-durability us quorum").await.expect("set");
    let recorder = under_load(&mut pair, async |pair, _| {
        pair.us.destroy();
        pair.dr.took_over().await;
    })
    .await;
    let complete_until_ms = pair.dr.took_over().await.complete_until_ms.expect("it is known");
    recorder.check(Duration::from_millis(complete_until_ms), &rows(&pair.dr).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_source_that_loses_only_its_bucket_hands_over_every_write() {
    let mut pair = Pair::witnessed(nodes()).await;
    let recorder = under_load(&mut pair, async |pair, _| {
        pair.us.store.make(FaultRates {
            no_bucket: 1000,
            ..FaultRates::default()
        });
        pair.roots[0].delete_bucket().await;
        pair.dr.took_over().await;
    });
    recorder.await.check_as_one(&rows(&pair.dr).await);
    // The source forwards its clients.
    pair.us.owns("app", 10).await;
    pair.dr.owns("app", 11).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_source_that_is_paused_past_its_lease_serves_nothing_when_it_resumes() {
    let mut pair = Pair::witnessed(nodes()).await;
    pair.us.db("groups set-durability us standby").await.expect("set");
    let recorder = under_load(&mut pair, async |pair, recorder| {
        let signal = |signal| pair.us.nodes.iter().for_each(|node| node.signal(signal));
        // A pause within the lease changes nothing.
        signal(Signal::STOP);
        sleep(PROMOTE_AFTER / 3).await;
        signal(Signal::CONT);
        progress(recorder).await;
        pair.dr
            .until("it has not taken over", |it| it.takeovers.is_empty())
            .await;
        signal(Signal::STOP);
        pair.dr.took_over().await;
        progress(recorder).await;
        signal(Signal::CONT);
        let knows =
            |it: &orion_api::admin::Group| it.troubles.iter().any(|it| it.kind == ProblemKind::Replaced);
        pair.us.until("the source knows", knows).await;
    });
    recorder.await.check_as_one(&rows(&pair.dr).await);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn the_loss_of_the_witness_or_of_the_standby_alone_stops_nothing() {
    let mut pair = Pair::witnessed(nodes()).await;
    let recorder = under_load(&mut pair, async |pair, recorder| {
        pair.roots[2].store.make(dead());
        sleep(2 * PROMOTE_AFTER).await;
        progress(recorder).await;
        // Without both, the source cannot know that the standby has not taken over.
        pair.dr.kill();
        sleep(PROMOTE_AFTER).await;
        let refused = pair
            .us
            .sql("app", "DELETE FROM t")
            .await
            .expect_err("it has no lease");
        assert!(refused.to_string().contains("lease"), "{refused}");
        pair.roots[2].store.make(FaultRates::default());
        sleep(PROMOTE_AFTER).await;
        progress(recorder).await;
        pair.dr.start().await;
        caught_up(&pair.dr).await;
    });
    recorder.await.check_as_one(&rows(&pair.us).await);
    pair.dr
        .until("it has not taken over", |it| it.takeovers.is_empty())
        .await;
    pair.us.owns("app", 10).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_standby_that_is_too_far_behind_waits_for_a_person() {
    let mut pair = Pair::witnessed((1, 1)).await;
    // Only the witness learns of the new limit.
    pair.dr.kill();
    pair.us
        .db("groups set-failover us --max-staleness-ms 2000")
        .await
        .expect("set");
    sleep(Duration::from_secs(4)).await;
    pair.us.insert("app", 1).await;
    pair.us.kill();
    pair.dr.start().await;
    let waits = |it: &orion_api::admin::Group| {
        it.following
            .iter()
            .flat_map(|it| &it.error)
            .any(|it| it.contains("max_staleness_ms"))
    };
    assert_eq!(pair.dr.until("it waits", waits).await.takeovers, []);
    pair.dr
        .db("promote app --target-group dr --force")
        .await
        .expect("promoted");
    pair.dr.owns("app", 10).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_database_that_is_leaving_is_taken_over_only_by_force() {
    let mut pair = Pair::witnessed((1, 1)).await;
    let eu = pair.roots[0].site("eu").await;
    pair.us.create("stays", 3).await;
    caught_up(&pair.dr).await;
    pair.us.restart_to_die_at("move::after_offer").await;
    let moving = format!("move app {}", to(&eu));
    tokio::select! {
        said = pair.us.db(&moving) => drop(said),
        _ = eventually("it arrives", async || eu.sql("app", "SELECT 1").await) => {}
    }
    let takeover = pair.dr.took_over().await;
    assert_eq!(takeover.databases, 1);
    assert!(
        takeover
            .reason
            .is_some_and(|it| it.contains("\"app\": it was moving"))
    );
    pair.dr.owns("stays", 3).await;
    eu.owns("app", 10).await;
    pair.dr
        .sql("app", "DELETE FROM t")
        .await
        .expect_err("it is a copy");
    pair.dr
        .db("promote app --target-group dr")
        .await
        .expect_err("it needs force");
    pair.dr
        .db("promote app --target-group dr --force")
        .await
        .expect("promoted");
    pair.dr.owns("app", 10).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_replaced_source_becomes_the_standby_and_gets_its_databases_back() {
    let mut pair = Pair::witnessed(nodes()).await;
    pair.us.db("groups set-durability us quorum").await.expect("set");
    pair.us.create("second", 20).await;
    caught_up(&pair.dr).await;
    // The standby never sees this row.
    pair.dr.kill();
    pair.us.insert("second", 1).await;
    pair.us.kill();
    // It also dies in the middle of its takeover.
    pair.dr
        .nodes
        .iter_mut()
        .for_each(|node| node.spawn(Some("pair::after_claim")));
    if pair.dr.nodes.len() == 1 {
        pair.dr.nodes[0].exited().await;
    }
    pair.dr.kill();
    pair.dr.start().await;
    pair.dr.took_over().await;
    pair.us.start().await;
    pair.us.until("it learns", |it| it.replaced_by.is_some()).await;
    for command in [
        "create late",
        "drop second",
        "set-policy second --durability archive",
    ] {
        let refused = pair.us.db(command).await.expect_err(command);
        assert!(refused.contains("was replaced by group \"dr\""), "{refused}");
    }
    let count = "SELECT count(*) FROM t";
    assert_eq!(
        pair.us.sql("second", count).await.expect("forwarded"),
        Value::Integer(20)
    );
    let file = pair.us.nodes[0].data.with_extension("sqlite");
    pair.us
        .db(&format!("export second {}", file.display()))
        .await
        .expect("exported");
    pair.dr
        .db(&format!("import rescued {}", file.display()))
        .await
        .expect("imported");
    pair.dr.owns("rescued", 21).await;

    let set = format!("groups set-standby dr {}", to(&pair.us));
    let refused = pair.dr.db(&set).await.expect_err("it has writes of its own");
    assert!(refused.contains("--discard"), "{refused}");
    let recorder = under_load(&mut pair, async |Pair { us, dr, .. }, recorder| {
        follow(dr, us, " --discard").await;
        fail_over(dr, us).await;
        progress(recorder).await;
        us.db("promote app --target-group us").await.expect("moved back");
        assert_eq!(us.database("app").await.group, name("us"));
    });
    recorder.await.check_as_one(&rows(&pair.us).await);
    caught_up(&pair.us).await;
    pair.dr.destroy();
    assert_eq!(pair.us.took_over().await.databases, 2);
    pair.us.kill();
    pair.us.start().await;
    pair.us.owns("second", 20).await;
    pair.us.owns("rescued", 22).await;
    pair.us.owns("app", 10).await;
    pair.us.db("verify app").await.expect("sound");
}
