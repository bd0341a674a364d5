//! Builds a copy of a database from its change feed alone, while clients change rows and the schema.
//!
//! The copy accepts an event only if it has exactly the old row, so a missing, repeated, reordered or
//! undurable event fails at once. The subscriber resumes at a random node whenever its stream ends or stalls.

use super::{any, at, surely};
use crate::moves::persistently;
use orion_api::admin::{OperationId, OperationStatus, StartMove};
use orion_api::client::{SqlOptions, Started};
use orion_api::hrana::{PipelineRequest, Request};
use orion_testkit::event_stream::EventStream;
use orion_testkit::feed_copy::FeedCopy;
use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use std::time::Duration;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

pub const DATABASE: &str = "followed";

/// A node that is silent for this long may be frozen.
const STALL: Duration = Duration::from_secs(2);

pub struct Checker {
    urls: Vec<String>,
    subscriber: Mutex<Subscriber>,
}

#[derive(Default)]
struct Subscriber {
    copy: FeedCopy,
    last_id: String,
    events: usize,
    streams: usize,
}

fn random_script(rng: &mut SmallRng) -> String {
    let (id, other) = (rng.random_range(0..30), rng.random_range(0..30));
    match rng.random_range(0..10) {
        0..4 => format!(
            "BEGIN IMMEDIATE; REPLACE INTO parents (id, v) VALUES ({id}, random());
             INSERT INTO children VALUES (hex(randomblob(8)), {id}, randomblob({other} * 200)); COMMIT"
        ),
        4..7 => format!("UPDATE parents SET v = random() / 3.0 WHERE id BETWEEN {id} AND {id} + 4"),
        7 => format!("DELETE FROM parents WHERE id = {id}"),
        8 => "BEGIN IMMEDIATE; DELETE FROM children; ROLLBACK".to_owned(),
        _ => format!("ALTER TABLE parents ADD COLUMN c{id} DEFAULT {other}"),
    }
}

impl Checker {
    pub async fn begin(urls: &[String]) -> Checker {
        for sql in [
            "PRAGMA change_feed = on",
            "CREATE TABLE IF NOT EXISTS parents (id INTEGER PRIMARY KEY, v)",
            "CREATE TABLE IF NOT EXISTS children (id PRIMARY KEY, p REFERENCES parents ON DELETE CASCADE, v) WITHOUT ROWID",
        ] {
            surely(urls, sql).await;
        }
        Checker {
            urls: urls.to_vec(),
            subscriber: Mutex::default(),
        }
    }

    pub async fn run(&self, seed: u64, stop: &CancellationToken) {
        let write = async {
            let mut rng = SmallRng::seed_from_u64(seed);
            loop {
                let sql = Some(random_script(&mut rng));
                let requests = vec![Request::Sequence { sql, sql_id: None }, Request::Close];
                let (client, pipeline) = (
                    any(&self.urls, &mut rng),
                    PipelineRequest {
                        baton: None,
                        requests,
                    },
                );
                // Only the feed says what was applied.
                let _ = timeout(STALL, client.pipeline(&pipeline, &SqlOptions::default())).await;
                tokio::time::sleep(Duration::from_millis(30)).await;
            }
        };
        let follow = async {
            let mut rng = SmallRng::seed_from_u64(!seed);
            loop {
                self.follow(&self.urls[rng.random_range(0..self.urls.len())])
                    .await;
                tokio::time::sleep(Duration::from_millis(30)).await;
            }
        };
        stop.run_until_cancelled(futures::future::join(write, follow))
            .await;
    }

    /// Applies events until the stream ends or stalls.
    async fn follow(&self, url: &str) {
        let (url, last_id) = (
            format!("{url}changes?after=0"),
            self.subscriber.lock().last_id.clone(),
        );
        let mut stream = match timeout(STALL, EventStream::open(&url, &[("last-event-id", &last_id)])).await {
            Ok(Ok(stream)) => stream,
            Ok(Err((0 | 500.., _))) | Err(_) => return,
            Ok(Err(refusal)) => panic!("no fault explains this refusal: {refusal:?}"),
        };
        self.subscriber.lock().streams += 1;
        while let Ok(Some(Ok(event))) = timeout(STALL, stream.next_event()).await {
            let mut subscriber = self.subscriber.lock();
            subscriber.copy.apply(&event);
            subscriber.last_id = stream.last_id.clone().expect("an event has an id");
            subscriber.events += 1;
        }
    }

    pub async fn move_to(&self, group: &str) {
        let (client, name, id) = (
            at(&self.urls[0]),
            DATABASE.parse().expect("a name"),
            OperationId::new_v4(),
        );
        let request = StartMove::to(group.parse().expect("a name"));
        persistently("the move starts", async || {
            match client.start_move(None, &name, id, &request).await {
                Ok(Started::Recorded(_)) => Ok(()),
                other => Err(other),
            }
        })
        .await;
        persistently("the move completes", async || {
            match client.get_operation(&name, id).await {
                Ok(operation) if operation.status == OperationStatus::Completed => Ok(()),
                other => Err(other),
            }
        })
        .await;
    }

    pub async fn check(&self) {
        // A write whose client gave up may still arrive.
        persistently("the copy equals the database", async || {
            self.follow(&self.urls[0]).await;
            for sql in [
                "SELECT sql FROM sqlite_schema WHERE name != '_orion_changes' ORDER BY name",
                "SELECT * FROM parents ORDER BY id",
                "SELECT * FROM children ORDER BY id",
            ] {
                let rows = surely(&self.urls, sql).await.rows;
                if self.subscriber.lock().copy.rows(sql) != rows {
                    return Err(sql);
                }
            }
            Ok(())
        })
        .await;
        let Subscriber { events, streams, .. } = *self.subscriber.lock();
        println!("feed: {events} events in {streams} streams");
        assert!(events > 20 && streams > 1, "too little happened");
    }
}
