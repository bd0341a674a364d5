//! Runs all checkers at once against one cluster while faults are injected.

use crate::checkers::{
    accounts, at, bounds, feed, large_table, lists, retries, sessions, surely, transactions,
};
use crate::environment::Environment;
use crate::groups::{self, SECOND};
use crate::nemesis;
use crate::nodes::{Cluster, TIMEOUT};
use crate::s3::S3Server;
use crate::seed::seeded;
use orion_api::GroupName;
use orion_simulator::control::Simulation;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

/// A small disk: a few segments of the log, their spares, and a local snapshot.
const DISK_MIB: u32 = 96;

#[tokio::test(flavor = "multi_thread")]
async fn the_checkers_pass_under_random_faults() {
    let (mut rng, rounds) = seeded(crate::tier::pick(1, 2));
    let mut choices: [bool; 3] = rng.random();
    if Simulation::current().is_some() {
        // A simulated process cannot mount a small disk.
        choices[1] = false;
    } else if rounds == 1 {
        // Only this setup allows every kind of fault.
        choices = [true; 3];
    }
    for round in 0..rounds {
        let seed = rng.random();
        println!("round {round}, seed {seed}");
        run(
            environment(choices, seed).await,
            &mut SmallRng::seed_from_u64(seed),
        )
        .await;
        // Each two rounds have both sides of every choice, and so every fault.
        choices = match round % 2 {
            0 => choices.map(|choice| !choice),
            _ => rng.random(),
        };
    }
}

/// Chooses between a directory and an S3 server, the machine's disk and small disks, and one group or two.
async fn environment([on_s3, on_small_disks, of_two]: [bool; 3], seed: u64) -> Environment {
    println!("on S3: {on_s3}, on small disks: {on_small_disks}, of two groups: {of_two}");
    let s3 = match on_s3 {
        true => Some(S3Server::start(seed).await.expect("the server")),
        false => None,
    };
    Environment {
        s3,
        disk_mib: on_small_disks.then_some(DISK_MIB),
        more: match of_two {
            true => format!("more_groups: [{SECOND}]\n"),
            false => String::new(),
        } + large_table::SETTINGS,
        disk_reserve: Some(u64::from(DISK_MIB / 8) << 20),
        ..Environment::default()
    }
}

/// Where clients reach a database of the second group, if there is one; else the default database.
async fn in_second_group(cluster: &Cluster, urls: &[String]) -> Vec<String> {
    if !cluster.environment.more.contains("more_groups") {
        return urls.to_vec();
    }
    groups::wait_until_all_vote(cluster).await;
    another_database(urls, "second", Some(groups::second())).await
}

/// Where clients reach it.
async fn another_database(urls: &[String], name: &str, group: Option<GroupName>) -> Vec<String> {
    groups::create(&at(&urls[0]), name, group).await;
    urls.iter().map(|url| format!("{url}/{name}/")).collect()
}

async fn run(environment: Environment, rng: &mut SmallRng) {
    let dir = tempfile::tempdir().expect("a folder");
    let mut cluster = Cluster::start_on(environment, dir.path(), 3).await;
    let urls: Vec<String> = cluster.nodes.iter().map(|node| node.url.clone()).collect();
    let of_second = in_second_group(&cluster, &urls).await;
    let clock = Instant::now();
    let lists = lists::Checker::begin(&urls, clock).await;
    let accounts = accounts::Checker::begin(&of_second).await;
    let retries = retries::Checker::begin(&of_second).await;
    let sessions = sessions::Checker::begin(&urls).await;
    let bounds = bounds::Checker::begin(&urls).await;
    let transactions =
        transactions::Checker::begin(&another_database(&urls, "interactive", None).await).await;
    let large = large_table::Checker::begin(&another_database(&urls, "large", None).await).await;
    let feed = feed::Checker::begin(&another_database(&urls, feed::DATABASE, None).await).await;
    let stop = CancellationToken::new();
    let (seed, faults_seed) = (rng.random(), rng.random());
    let clients = async {
        tokio::join!(
            lists.run(seed, &stop),
            accounts.run(seed, &stop),
            retries.run(seed, &stop),
            sessions.run(seed, &stop),
            bounds.run(seed, &stop),
            transactions.run(seed, &stop),
            large.run(&urls, seed, &stop),
            feed.run(seed, &stop),
        );
    };
    let mut faults_rng = SmallRng::seed_from_u64(faults_seed);
    let faults = async {
        let has_two_groups = of_second != urls;
        if has_two_groups {
            feed.move_to(SECOND).await;
        }
        nemesis::strike_with_all(&mut cluster, &mut faults_rng).await;
        cluster.repair().await;
        if has_two_groups {
            feed.move_to("default").await;
        }
        // Writes must work again by themselves.
        for group in [&urls, &of_second] {
            surely(group, "PRAGMA user_version = 1").await;
        }
        tokio::time::sleep(Duration::from_millis(500)).await;
        stop.cancel();
    };
    let both = futures::future::join(clients, faults);
    let most = TIMEOUT * 4;
    tokio::time::timeout(most, both)
        .await
        .expect("clients and faults end");
    lists.check(&urls).await;
    accounts.check(&of_second).await;
    retries.check(&of_second).await;
    sessions.check();
    bounds.check();
    transactions.check().await;
    large.check().await;
    feed.check().await;
    crate::checkers::same_everywhere::check(&urls).await;
    crate::checkers::same_everywhere::check(&of_second).await;
    crate::archive::check_replay(&cluster, &urls).await;
}
