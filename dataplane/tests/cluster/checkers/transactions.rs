//! Checks that interactive transactions are atomic and lose no update, whichever node each request reaches.
//!
//! Each transaction reads a counter, increments it, and records its own id under the new value. The checker
//! uses a separate database, because an abandoned transaction blocks other writers until it times out.

use super::{ANSWER, Observed, any, integer, refused, surely};
use orion_api::Code;
use orion_api::client::{Error, SqlOptions};
use orion_api::hrana::{Outcome, PipelineRequest, Request, Response, Statement, StatementResult};
use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

pub struct Checker {
    urls: Vec<String>,
    /// What each that sent its COMMIT was told, by its id.
    commits: Mutex<BTreeMap<i64, Observed<StatementResult>>>,
}

impl Checker {
    pub async fn begin(urls: &[String]) -> Checker {
        surely(urls, "CREATE TABLE IF NOT EXISTS counter AS SELECT 0 AS number").await;
        surely(urls, "CREATE TABLE IF NOT EXISTS taken (number, id)").await;
        Checker {
            urls: urls.to_vec(),
            commits: Mutex::default(),
        }
    }

    pub async fn run(&self, seed: u64, stop: &CancellationToken) {
        tokio::join!(
            self.count(seed ^ 61, "BEGIN IMMEDIATE", stop),
            self.count(seed ^ 62, "BEGIN DEFERRED", stop)
        );
    }

    async fn count(&self, seed: u64, begin: &str, stop: &CancellationToken) {
        let mut stream = Stream {
            urls: &self.urls,
            rng: SmallRng::seed_from_u64(seed),
            baton: None,
        };
        while super::goes_on(stop).await {
            let id = stream.rng.random_range(0..i64::MAX);
            if stream.take_number(begin, id).await.is_some() && stream.rng.random_bool(0.9) {
                let told = stream.execute("COMMIT").await;
                self.commits.lock().insert(id, told);
            }
            if stream.baton.is_some() {
                stream.send(Request::Close).await;
            }
            // Leave the machine to the others.
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    pub async fn check(&self) {
        let taken = "SELECT taken.number, id, counter.number FROM taken, counter ORDER BY 1";
        let taken = surely(&self.urls, taken).await.rows;
        let commits = self.commits.lock();
        for (row, number) in taken.iter().zip(1..) {
            assert_eq!(integer(row, 0), number, "each number is taken once");
            assert_eq!(integer(row, 2), taken.len() as i64, "half a transaction");
            let told = commits.get(&integer(row, 1));
            assert!(
                matches!(told, Some(Observed::Done(_) | Observed::Unknown(_))),
                "{number} is there, and its COMMIT was told {told:?}"
            );
        }
        let there = BTreeSet::from_iter(taken.iter().map(|row| integer(row, 1)));
        let done = commits
            .iter()
            .filter(|(_, told)| matches!(told, Observed::Done(_)));
        let done = BTreeSet::from_iter(done.map(|(id, _)| *id));
        assert!(!done.is_empty(), "nothing was tried");
        assert!(done.is_subset(&there), "an acknowledged transaction is lost");
        println!(
            "{} of {} interactive commits acknowledged",
            done.len(),
            commits.len()
        );
    }
}

/// A client behind a load balancer.
struct Stream<'a> {
    urls: &'a [String],
    rng: SmallRng,
    baton: Option<String>,
}

impl Stream<'_> {
    /// All but the COMMIT; None after the first error.
    async fn take_number(&mut self, begin: &str, id: i64) -> Option<StatementResult> {
        self.execute(begin).await.done()?;
        let read = self.execute("SELECT number FROM counter").await.done()?;
        let next = integer(&read.rows[0], 0) + 1;
        self.execute(&format!("UPDATE counter SET number = {next}"))
            .await
            .done()?;
        self.execute(&format!("INSERT INTO taken VALUES ({next}, {id})"))
            .await
            .done()
    }

    async fn execute(&mut self, sql: &str) -> Observed<StatementResult> {
        self.send(Request::Execute(Statement::new(sql))).await
    }

    async fn send(&mut self, request: Request) -> Observed<StatementResult> {
        let pipeline = PipelineRequest {
            baton: self.baton.take(),
            requests: vec![request],
        };
        let mut reply = loop {
            let (node, options) = (any(self.urls, &mut self.rng), SqlOptions::default());
            match tokio::time::timeout(ANSWER, node.pipeline(&pipeline, &options)).await {
                Err(_) => return Observed::Unknown("no answer in time".into()),
                // Usually try another node. Otherwise few transactions would finish while a node is down.
                Ok(Err(Error::Connect { .. })) if self.rng.random_bool(0.95) => {}
                Ok(Err(error))
                    if matches!(error.code(), Some(Code::StreamExpired | Code::TransactionTimeout)) =>
                {
                    return Observed::NotDone(error.to_string());
                }
                Ok(Err(error)) => return refused(&error),
                Ok(Ok(reply)) => break reply,
            }
        };
        self.baton = reply.baton;
        match reply.results.remove(0) {
            Outcome::Ok(Response::Execute(result)) => Observed::Done(result),
            other => Observed::NotDone(format!("{other:?}")),
        }
    }
}
