//! Another process fills the file system of the data directory. Writes are refused, reads continue, the node
//! recovers by itself when space is freed, and no acknowledged row is lost.

use crate::copy;
use crate::oracle::{Oracle, Shape};
use crate::server::{RunOptions, Server, TIMEOUT};
use orion_api::client::{Client, SqlOptions};
use orion_api::hrana::Statement;
use orion_api::{Code, Value};
use std::io::{ErrorKind, Write};
use std::path::Path;
use std::time::{Duration, Instant};

/// 16 writers with 600 KB each put more in flight than the log's first segment holds.
const WRITERS: usize = 16;
const SHAPE: Shape = Shape {
    rows: 3,
    bytes: 200_000,
};

#[tokio::test(flavor = "multi_thread")]
async fn a_full_disk_refuses_writes_serves_reads_and_heals_without_losing_a_row() {
    fills_and_heals(RunOptions {
        disk_mib: Some(96),
        ..RunOptions::default()
    })
    .await;
}

/// Materialization, merges and the archive then run out of space too.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_full_disk_that_also_holds_the_object_store_heals_without_losing_a_row() {
    fills_and_heals(RunOptions {
        keeps_objects: true,
        disk_mib: Some(1024),
        ..RunOptions::default()
    })
    .await;
}

async fn fills_and_heals(run_options: RunOptions<'_>) {
    let dir = tempfile::tempdir().expect("a folder");
    let server = Server::live(dir.path(), run_options).await;
    let mut oracle = Oracle::of(SHAPE);
    oracle.check(&server).await;
    oracle.write_some(&server, 1).await;
    let data = server.path(&dir.path().join(run_options.data));
    let client = Client::new(&server.url, None)
        .expect("a client")
        .with_database("crash");
    for round in 0..3 {
        let filler = data.join("filler");
        // The node deletes old segments, snapshots and objects at any time. It may then accept writes again
        // in the space that it freed, so the disk is filled until the node has nothing left to delete.
        for attempt in 0.. {
            assert!(attempt < 10, "round {round}: a full disk accepts writes");
            fill(&filler);
            oracle.write_until_refused(&server, WRITERS).await;
            if let Some(counts) = counts_while_refusing(&client, &format!("{round}_{attempt}")).await {
                let is_constant = counts.iter().all(|count| *count == counts[0]);
                assert!(is_constant, "round {round}: nothing that was refused appears");
                break;
            }
        }
        std::fs::remove_file(&filler).expect("removed");
        println!("round {round}: {}", usage(&data));
        writable(&client, round, &data).await;
        // With free space again, the writes that were in flight are present, and the refused ones are not.
        oracle.check(&server).await;
    }
    // The file system disappears with the process, so the next run starts from a copy, as after a kill.
    server.stop().await;
    let after = dir.path().join("after");
    copy(&data, &after);
    drop(server);
    let next = RunOptions {
        data: "after",
        disk_mib: None,
        ..run_options
    };
    let server = Server::live(dir.path(), next).await;
    oracle.check(&server).await;
    println!(
        "{} acknowledged, {} unknown",
        oracle.acknowledged(),
        oracle.unknown()
    );
}

/// Counts the rows again and again between two refused writes. Returns `None` if either write succeeded.
async fn counts_while_refusing(client: &Client, attempt: &str) -> Option<Vec<Vec<Vec<Value>>>> {
    let options = SqlOptions::default();
    let refused = async |when: &str| {
        let create = Statement::new(format!("CREATE TABLE {when}{attempt} (a)"));
        let error = client.execute(create, &options).await.err()?;
        assert_eq!(error.code(), Some(Code::Overloaded), "{attempt}: {error}");
        Some(())
    };
    refused("before").await?;
    // Longer than local snapshots, materialization and the log's own retries wait.
    let until = Instant::now() + Duration::from_secs(3);
    let mut counts = Vec::new();
    while Instant::now() < until {
        let count = client.execute(Statement::new("SELECT count(*) FROM t"), &options);
        counts.push(count.await.expect("reads go on").rows);
    }
    refused("after").await?;
    Some(counts)
}

/// Appends until not a byte fits any more.
fn fill(path: &Path) {
    let file = std::fs::File::options().create(true).append(true).open(path);
    let mut file = file.expect("opened");
    for size in [1 << 20, 4096, 1] {
        let part = vec![1; size];
        loop {
            match file.write(&part) {
                Ok(_) => {}
                Err(error) if error.kind() == ErrorKind::StorageFull => break,
                Err(error) => panic!("{error}"),
            }
        }
    }
}

/// Lists the bytes in each directory of `data`, to help diagnose a node that does not recover.
fn usage(data: &Path) -> String {
    fn bytes(path: &Path) -> u64 {
        let entries = std::fs::read_dir(path).into_iter().flatten().flatten();
        entries
            .map(|entry| match entry.metadata() {
                Ok(metadata) if metadata.is_dir() => bytes(&entry.path()),
                Ok(metadata) => metadata.len(),
                Err(_) => 0,
            })
            .sum()
    }
    let folders = std::fs::read_dir(data).into_iter().flatten().flatten();
    folders
        .map(|folder| {
            let path = folder.path();
            format!("{}: {} KiB, ", path.display(), bytes(&path) >> 10)
        })
        .collect()
}

async fn writable(client: &Client, round: usize, data: &Path) {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let create = Statement::new(format!("CREATE TABLE IF NOT EXISTS healed{round} (a)"));
        match client.execute(create, &SqlOptions::default()).await {
            Ok(_) => return,
            Err(error) => assert!(
                Instant::now() < deadline,
                "it does not heal: {error}; {}",
                usage(data)
            ),
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}
