//! Measures moves between groups that share a local S3 server: the pause that a writer sees, how the duration
//! depends on the database's size, and the drain of many small databases.

use super::child::Child;
use super::cold::ObjectStore;
use super::{Line, Suite};
use crate::runtime;
use anyhow::{Context, bail, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use orion_api::admin::{
    ChangePlacement, CreateDatabase, MOVE_FORMAT, OperationId, OperationStatus, StartMove,
};
use orion_api::client::{Client, SqlOptions, Started};
use orion_api::hrana::Statement;
use orion_api::{Code, DatabaseName};
use std::cell::Cell;
use std::time::{Duration, Instant};
use tokio::time::sleep;

/// Moves for each median.
const MOVES: usize = 9;
const WRITERS: usize = 4;
const DRAINED: usize = 1000;
const POLL: Duration = Duration::from_millis(5);
const TIMEOUT: Duration = Duration::from_secs(600);

/// A group, and a client of its server.
#[derive(Clone)]
struct Site {
    group: &'static str,
    client: Client,
}

pub(super) fn measure(suite: &Suite) -> anyhow::Result<Vec<Line>> {
    let program = suite.options.s3_server.as_deref();
    let store = ObjectStore::start(program.context("--s3-server is required; `make bench` passes one")?)?;
    let server = |config: &str| suite.server_with(&(store.section() + config), &store.keys());
    let near = server("more_groups: [second]\n")?;
    let far = server("group: far\ndefault_database: far\n")?;
    let site = |server: &Child, group| {
        let client = Client::new(&format!("http://{}", server.target.address), None)?;
        anyhow::Ok(Site { group, client })
    };
    let (home, second, far) = (
        site(&near, "default")?,
        site(&near, "second")?,
        site(&far, "far")?,
    );
    let lines = async {
        for site in [&home, &second, &far] {
            while site.client.get_group(&site.group.parse()?).await?.format_level < MOVE_FORMAT {
                sleep(POLL).await;
            }
        }
        Ok(vec![
            pause("one server", &home, &second).await?,
            pause("two servers", &home, &far).await?,
            by_size(&home, &second).await?,
            drain(&home, &second).await?,
        ])
    };
    runtime()?.block_on(async { tokio::time::timeout(TIMEOUT, lines).await? })
}

/// The longest time that an insert took during each move. The writers keep the source's URL.
async fn pause(layout: &str, home: &Site, other: &Site) -> anyhow::Result<Line> {
    let name = create(home, &format!("pause-{}", other.group)).await?;
    let database = home.client.with_database(name.as_str());
    let longest = Cell::new(Duration::ZERO);
    let write = async |_| -> anyhow::Result<()> {
        loop {
            let began = Instant::now();
            execute(&database, "INSERT INTO t (payload) VALUES (randomblob(100))").await?;
            longest.set(longest.get().max(began.elapsed()));
        }
    };
    let moves = async {
        let mut waits = Vec::new();
        for (from, to) in [(home, other), (other, home)].into_iter().cycle().take(MOVES) {
            sleep(Duration::from_secs(1)).await;
            longest.take();
            move_database(&name, from, to).await?;
            // The first writes at the target read their pages from the object store.
            sleep(Duration::from_millis(500)).await;
            waits.push(longest.take());
        }
        anyhow::Ok(waits)
    };
    let mut waits = tokio::select! {
        failed = futures::future::try_join_all((0..WRITERS).map(write)) => bail!("a write failed: {failed:?}"),
        waits = moves => waits?,
    };
    let middle = median(&mut waits);
    Ok(Line::new(
        &format!("longest wait of a write during a move, {layout}"),
        format!(
            "median {middle:.0?}, worst {:.0?}; {MOVES} moves, {WRITERS} writers",
            waits[MOVES - 1]
        ),
        "≤ 200 ms",
        middle <= Duration::from_millis(200),
    ))
}

async fn by_size(home: &Site, other: &Site) -> anyhow::Result<Line> {
    let mut medians = Vec::new();
    for mebibytes in [1, 1024] {
        let name = create(home, &format!("size-{mebibytes}")).await?;
        let database = home.client.with_database(name.as_str());
        let fill = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 256) \
                    INSERT INTO t (payload) SELECT randomblob(4000) FROM n";
        for _ in 0..mebibytes {
            // The load outruns the object store, and a refused write has done nothing.
            while let Err(error) = database
                .execute(Statement::new(fill), &SqlOptions::default())
                .await
            {
                ensure!(error.code() == Some(Code::Overloaded), error);
            }
        }
        let mut times = Vec::new();
        for (from, to) in [(home, other), (other, home)].into_iter().cycle().take(MOVES) {
            execute(&database, "INSERT INTO t (payload) VALUES (randomblob(100))").await?;
            times.push(move_database(&name, from, to).await?);
        }
        medians.push(median(&mut times));
    }
    let ratio = medians[1].as_secs_f64() / medians[0].as_secs_f64();
    Ok(Line::new(
        "time to move 1 GiB against 1 MiB",
        format!(
            "{ratio:.2} times: {:.0?} and {:.0?}, medians of {MOVES} moves",
            medians[1], medians[0]
        ),
        "≤ 2 times",
        ratio <= 2.0,
    ))
}

/// None of the databases is in the object store yet, so each move has a flush to wait for.
async fn drain(home: &Site, other: &Site) -> anyhow::Result<Line> {
    let names = stream::iter(0..DRAINED).map(|number| format!("drained-{number}"));
    let created = names
        .map(async |name| create(home, &name).await)
        .buffer_unordered(16);
    created.try_collect::<Vec<_>>().await?;
    let change = ChangePlacement {
        drain: Some(true),
        standby_targets: Some(vec![other.group.parse()?]),
        ..ChangePlacement::default()
    };
    let (group, began) = (home.group.parse()?, Instant::now());
    let mut status = home.client.change_placement(&group, &change).await?.drain;
    while status.is_some_and(|status| status.remaining > 0) {
        sleep(POLL * 20).await;
        status = home.client.get_group(&group).await?.drain;
    }
    let time = began.elapsed();
    Ok(Line::new(
        "drain of 1,000 small databases",
        format!("{time:.1?}"),
        "≤ 60 s",
        time <= Duration::from_secs(60),
    ))
}

async fn create(site: &Site, name: &str) -> anyhow::Result<DatabaseName> {
    let name = site
        .client
        .create_database(&CreateDatabase::named(name.parse()?))
        .await?
        .name;
    let table = "CREATE TABLE t (id INTEGER PRIMARY KEY, payload BLOB)";
    execute(&site.client.with_database(name.as_str()), table).await?;
    Ok(name)
}

async fn execute(database: &Client, sql: &str) -> anyhow::Result<()> {
    database
        .execute(Statement::new(sql), &SqlOptions::default())
        .await?;
    Ok(())
}

/// Returns the time from the request to the end of the move.
async fn move_database(name: &DatabaseName, from: &Site, to: &Site) -> anyhow::Result<Duration> {
    let target = Some(&to.client).filter(|target| target.root() != from.client.root());
    let request = StartMove {
        target_url: target.map(|target| target.root().to_owned()),
        ..StartMove::to(to.group.parse()?)
    };
    let began = Instant::now();
    let mut operation = match from
        .client
        .start_move(target, name, OperationId::new_v4(), &request)
        .await?
    {
        Started::Recorded(operation) => *operation,
        Started::Refused(refusals) => bail!("the move was refused: {refusals:?}"),
    };
    while operation.status == OperationStatus::Running {
        sleep(POLL).await;
        operation = from.client.get_operation(name, operation.id).await?;
    }
    ensure!(
        operation.status == OperationStatus::Completed,
        "the move failed: {:?}",
        operation.reason
    );
    Ok(began.elapsed())
}

/// Sorts the times.
fn median(times: &mut [Duration]) -> Duration {
    times.sort_unstable();
    times[times.len() / 2]
}
