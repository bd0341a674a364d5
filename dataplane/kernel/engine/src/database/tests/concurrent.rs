//! Tests that concurrent transactions are serializable. Each transaction records itself in a journal.
//! Replayed in journal order, stock SQLite must return the same results and end with the same content. Every
//! concurrent read must match one point in that order.

use super::{Setup, run};
use orion_api::Value;
use orion_sqlite::sql::{Error, StatementResult};
use orion_testkit::sql_scripts::{Outcome, Sql, create, statement};
use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;

const WRITERS: i64 = 4;
const READERS: u64 = 2;

/// Of each client.
const TRANSACTIONS: i64 = 40;

const JOURNAL: &str = "CREATE TABLE journal (at INTEGER PRIMARY KEY AUTOINCREMENT, client, number)";

/// The queries of a reader.
const QUERIES: [&str; 3] = [
    "SELECT * FROM t0 ORDER BY id",
    "SELECT count(*), sum(n) FROM t1",
    "SELECT name FROM sqlite_schema ORDER BY name",
];

struct Transaction {
    statements: Vec<String>,
    outcomes: Vec<Outcome>,
}

/// Random scripts, including savepoints and aborted transactions. Neither may affect another request's
/// writes.
fn scripts(random: &mut StdRng) -> Vec<String> {
    let mut seed = [0; 32];
    random.fill(&mut seed);
    let rng = TestRng::from_seed(RngAlgorithm::ChaCha, &seed);
    let mut runner = TestRunner::new_with_rng(Config::default(), rng);
    // A pragma would outlast its request in stock SQLite; what is large is more than one result may be.
    let is_alike = |sql: &String| !sql.starts_with("PRAGMA") && !sql.contains("zeroblob");
    let many = random.random_range(1..6);
    let one = statement().prop_filter("stock SQLite answers otherwise", is_alike);
    let drawn = (0..many).map(|_| one.new_tree(&mut runner).expect("a statement").current());
    drawn.collect()
}

fn outcome(result: Result<StatementResult, Error>) -> Outcome {
    result
        .map(|result| result.rows)
        .map_err(|error| error.extended().unwrap_or_else(|| panic!("{error:?}")))
}

async fn transact(setup: &Setup, first: &str, inner: impl IntoIterator<Item = String>) -> Transaction {
    let inner = inner.into_iter();
    let statements: Vec<String> = [first.to_owned()]
        .into_iter()
        .chain(inner)
        .chain(["COMMIT".to_owned()])
        .collect();
    let texts: Vec<&str> = statements.iter().map(String::as_str).collect();
    let results = run(&setup.database, &texts).await.expect("it runs");
    Transaction {
        outcomes: results.into_iter().map(outcome).collect(),
        statements,
    }
}

/// Runs one client's numbered requests. Each first records itself in the journal, even if the rest fails.
async fn write(setup: &Setup, client: i64, mut random: StdRng) -> Vec<((i64, i64), Transaction)> {
    let mut committed = Vec::new();
    for number in 0..TRANSACTIONS {
        let entry = format!("INSERT INTO journal (client, number) VALUES ({client}, {number})");
        let inner = ["BEGIN IMMEDIATE".to_owned()]
            .into_iter()
            .chain(scripts(&mut random));
        committed.push(((client, number), transact(setup, &entry, inner).await));
    }
    committed
}

/// What it saw, by the newest entry of the journal that it saw with it.
async fn read(setup: &Setup) -> Vec<(i64, Vec<Outcome>)> {
    let mut seen = Vec::new();
    for _ in 0..TRANSACTIONS {
        let newest = "SELECT coalesce(max(at), 0) FROM journal";
        let queries = [newest].into_iter().chain(QUERIES).map(str::to_owned);
        let mut outcomes = transact(setup, "BEGIN", queries).await.outcomes;
        let at = outcomes[1].as_ref().expect("the journal is there")[0][0].clone();
        let Value::Integer(at) = at else { panic!("{at:?}") };
        seen.push((at, outcomes.drain(2..2 + QUERIES.len()).collect()));
    }
    seen
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_of_many_clients_are_as_if_one_ran_after_the_other() {
    let mut random = StdRng::seed_from_u64(orion_testkit::seed::seed());
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let mut stock = rusqlite::Connection::open_in_memory().expect("opens");
    stock
        .run("CREATE TABLE t (id INTEGER PRIMARY KEY, v)")
        .expect("made");
    for sql in [JOURNAL, &create("t0"), &create("t1")] {
        stock.run(sql).expect("made");
        setup.run(&[sql]).await[0].as_ref().expect("made");
    }
    let writers = (0..WRITERS).map(|client| write(&setup, client, StdRng::seed_from_u64(random.random())));
    let readers = (0..READERS).map(|_| read(&setup));
    let (written, seen) = futures::join!(
        futures::future::join_all(writers),
        futures::future::join_all(readers)
    );
    let mut committed: BTreeMap<(i64, i64), Transaction> = written.into_iter().flatten().collect();
    let mut seen: Vec<(i64, Vec<Outcome>)> = seen.into_iter().flatten().collect();
    seen.sort_by_key(|(at, _)| std::cmp::Reverse(*at));
    let journal = setup
        .run(&["SELECT at, client, number FROM journal ORDER BY at"])
        .await;
    let journal = journal[0].as_ref().expect("it is there").rows.clone();
    assert_eq!(
        journal.len(),
        committed.len(),
        "what was acknowledged is there, and nothing else"
    );
    assert_eq!(journal.len() as i64, WRITERS * TRANSACTIONS);
    let query = |stock: &mut rusqlite::Connection| QUERIES.map(|sql| stock.run(sql)).to_vec();
    let mut check_seen = |stock: &mut rusqlite::Connection, now: i64| {
        while let Some((_, saw)) = seen.pop_if(|(at, _)| *at == now) {
            assert_eq!(saw, query(stock), "what was read at entry {now}");
        }
    };
    check_seen(&mut stock, 0);
    for entry in journal {
        let [Value::Integer(at), Value::Integer(client), Value::Integer(number)] = entry[..] else {
            panic!("{entry:?}")
        };
        let done = committed.remove(&(client, number)).expect("it was acknowledged");
        for (sql, outcome) in done.statements.iter().zip(done.outcomes) {
            assert_eq!(
                outcome,
                stock.run(sql),
                "{sql}, of client {client}, at entry {at}"
            );
        }
        if !stock.is_autocommit() {
            // A deferred constraint refused its COMMIT.
            stock.run("ROLLBACK").expect("undone");
        }
        check_seen(&mut stock, at);
    }
    assert!(seen.is_empty(), "entries that nobody wrote were read");
    let in_the_end: Vec<Outcome> = setup.run(&QUERIES).await.into_iter().map(outcome).collect();
    assert_eq!(in_the_end, query(&mut stock));
    let check = setup.run(&["PRAGMA quick_check"]).await.remove(0);
    assert_eq!(outcome(check), Ok(vec![vec![Value::Text("ok".into())]]));
    setup.node.stop().await;
}
