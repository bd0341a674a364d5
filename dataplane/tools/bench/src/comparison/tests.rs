//! Tests comparisons against mock servers that speak both protocols and record every request.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use clap::Parser;
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};

use crate::tests::{Line, read_request};

const INSERT: &str = "INSERT INTO bench_insert";
const SELECT: &str = "SELECT payload";
const FILL: &str = "INSERT INTO bench_select";

/// A mock cluster of two nodes.
struct Cluster {
    urls: [String; 2],
    state: Arc<Mutex<State>>,
    _runtime: tokio::runtime::Runtime,
}

#[derive(Default)]
struct State {
    requests: Vec<Request>,
    inserted: usize,
    loaded: usize,
    /// If set, inserts get this reply and are not applied.
    insert_reply: Option<Value>,
}

#[derive(Clone)]
struct Request {
    node: usize,
    time: Instant,
    head: String,
    body: String,
}

impl Request {
    fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap()
    }

    fn path(&self) -> &str {
        self.head.split(' ').nth(1).unwrap()
    }
}

impl Cluster {
    fn start() -> Cluster {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap();
        let state = Arc::new(Mutex::new(State::default()));
        let urls = [0, 1].map(|node| {
            let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
            let url = format!("http://{}", listener.local_addr().unwrap());
            let state = state.clone();
            runtime.spawn(async move {
                while let Ok((stream, _)) = listener.accept().await {
                    tokio::spawn(serve(stream, node, state.clone()));
                }
            });
            url
        });
        Cluster {
            urls,
            state,
            _runtime: runtime,
        }
    }

    /// The requests so far whose body contains `text`.
    fn requests(&self, text: &str) -> Vec<Request> {
        let mut requests = self.state.lock().unwrap().requests.clone();
        requests.retain(|request| request.body.contains(text));
        requests
    }
}

impl State {
    fn answer(&mut self, request: Request) -> Value {
        self.requests.push(request.clone());
        let inserts = request.body.matches(INSERT).count() + request.body.matches("'),('").count();
        if inserts > 0
            && let Some(reply) = &self.insert_reply
        {
            return reply.clone();
        }
        self.inserted += inserts;
        let value = if request.body.contains("max(id)") {
            self.loaded
        } else {
            self.inserted
        };
        if request.path().starts_with("/db/") {
            return json!({"results": [{"values": [[value]]}]});
        }
        let result = json!({"rows": [[{"value": value.to_string()}]]});
        json!({"results": [{"type": "ok", "response": {"result": result}}, {"type": "ok"}]})
    }
}

async fn serve(mut stream: TcpStream, node: usize, state: Arc<Mutex<State>>) -> Option<()> {
    let mut buffer = Vec::new();
    loop {
        let (head, body) = read_request(&mut stream, &mut buffer).await?;
        let request = Request {
            node,
            time: Instant::now(),
            head,
            body,
        };
        let body = state.lock().unwrap().answer(request).to_string();
        let reply = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len());
        stream.write_all(reply.as_bytes()).await.ok()?;
    }
}

/// Runs a command line, and returns its output and its result.
fn bench(words: &str) -> (String, Result<(), String>) {
    let words = format!("bench {words} --warm-up 0 -d 0.25 --disk-seconds 0");
    let mut out = Vec::new();
    let result = match Line::try_parse_from(words.split(' ')) {
        Ok(line) => crate::run(&line.options, &mut out).map_err(|error| format!("{error:#}")),
        Err(error) => Err(error.to_string()),
    };
    (String::from_utf8(out).unwrap(), result)
}

fn compare(orion: &Cluster, target: &Cluster, words: &str) -> (String, Result<(), String>) {
    let (urls, target_urls) = (orion.urls.join(","), target.urls.join(","));
    bench(&format!("{words} -c 2 --url {urls} --target-url {target_urls}"))
}

/// Runs a comparison that must succeed, and returns both clusters and the output.
fn compared(words: &str) -> (Cluster, Cluster, String) {
    let (orion, target) = (Cluster::start(), Cluster::start());
    let (out, result) = compare(&orion, &target, words);
    assert_eq!(result, Ok(()), "{out}");
    (orion, target, out)
}

#[test]
fn servers_run_in_turn_on_all_nodes_and_give_the_median_ratio() {
    let (orion, rqlite, out) = compared("insert --target rqlite -o json");
    let mut order = Vec::new();
    for (side, requests) in [orion.requests(INSERT), rqlite.requests(INSERT)]
        .iter()
        .enumerate()
    {
        let nodes: BTreeSet<_> = requests.iter().map(|request| request.node).collect();
        assert_eq!(nodes.len(), 2);
        order.extend(requests.iter().map(|request| (request.time, side)));
    }
    order.sort();
    let mut sides: Vec<_> = order.into_iter().map(|(_, side)| side).collect();
    sides.dedup();
    assert_eq!(sides, [0, 1, 0, 1, 0, 1]);

    let summary: Value = serde_json::from_str(&out).unwrap();
    let rate = |pair: usize, side: &str| summary["pairs"][pair][side]["ops_per_second"].as_f64().unwrap();
    let mut ratios = [0, 1, 2].map(|pair| rate(pair, "orion") / rate(pair, "target"));
    ratios.sort_by(f64::total_cmp);
    assert_eq!(summary["median_ratio"], ratios[1]);
    assert_eq!(rqlite.requests(INSERT)[0].path(), "/db/execute");
}

#[test]
fn the_median_of_an_even_count_is_the_mean_of_the_middle_values() {
    assert_eq!(super::median(vec![9.0, 1.0, 3.0, 2.0]), Some(2.5));
}

#[test]
fn both_servers_load_the_same_rows_once_and_get_the_same_selects() {
    let (orion, rqlite, _) = compared("select --rows 15000 --target rqlite --pairs 2");
    for text in ["CREATE TABLE", FILL, SELECT] {
        let (ours, theirs) = (orion.requests(text)[0].json(), rqlite.requests(text)[0].json());
        assert_eq!(ours["requests"][0]["stmt"]["sql"], theirs[0][0]);
    }
    assert_eq!((orion.requests(FILL).len(), rqlite.requests(FILL).len()), (2, 2));
    for select in rqlite.requests(SELECT) {
        assert_eq!(select.path(), "/db/query?level=linearizable");
        assert!((1..=15_000).contains(&select.json()[0][1].as_u64().unwrap()));
    }
}

#[test]
fn bulk_is_one_transaction_or_one_statement() {
    let (orion, rqlite, _) = compared("bulk --rows 3 --target rqlite --pairs 1");
    let (ours, theirs) = (
        orion.requests(INSERT)[0].json(),
        rqlite.requests(INSERT).remove(0),
    );
    assert_eq!(theirs.path(), "/db/execute?transaction");
    let statements: [[String; 2]; 3] = serde_json::from_str(&theirs.body).unwrap();
    for [sql, payload] in statements {
        assert_eq!(ours["requests"][0]["batch"]["steps"][1]["stmt"]["sql"], sql);
        assert_eq!(payload.len(), 100);
    }
    let (_, rqlite, _) = compared("bulk --rows 3 --values --target rqlite --pairs 1");
    let [[sql]]: [[String; 1]; 1] = serde_json::from_str(&rqlite.requests(INSERT)[0].body).unwrap();
    assert_eq!(sql.matches("('").count(), 3);
}

#[test]
fn a_read_policy_applies_to_the_selects_but_not_to_the_row_count() {
    let (orion, rqlite, _) = compared("mixed --read-policy local --database a --target rqlite --pairs 1");
    assert!(
        orion.requests(SELECT)[0]
            .head
            .contains("\r\nx-orion-read-policy: local\r\n")
    );
    assert_eq!(rqlite.requests(SELECT)[0].path(), "/db/query?level=none");
    assert!(!orion.requests("count(*)")[0].head.contains("policy"));
    assert_eq!(
        rqlite.requests("count(*)")[0].path(),
        "/db/query?level=linearizable"
    );
}

#[test]
fn a_second_orion_gets_the_database_name_but_not_the_token() {
    let (orion, target, out) = compared("insert --token secret --database a --target orion --pairs 1");
    assert!(
        out.contains("ops/s  target") && out.contains("median ratio"),
        "{out}"
    );
    assert!(orion.requests(INSERT)[0].head.contains("secret"));
    for request in target.requests("") {
        assert_eq!(request.path(), "/a/v2/pipeline");
        assert!(!request.head.contains("secret"));
    }
}

#[test]
fn errors_inside_a_200_and_lost_rows_fail_the_comparison() {
    for (result, expected) in [
        (json!({"error": "full"}), "RQLITE_STATEMENT_ERROR"),
        (json!({"rows_affected": 1}), "rqlite: WRONG row count"),
    ] {
        let (orion, rqlite) = (Cluster::start(), Cluster::start());
        rqlite.state.lock().unwrap().insert_reply = Some(json!({"results": [result]}));
        let (out, result) = compare(&orion, &rqlite, "insert --target rqlite --pairs 1");
        assert!(out.contains(expected), "{out}");
        assert!(result.unwrap_err().contains("not valid"));
    }
}

#[test]
fn loaded_rows_are_reused_and_no_load_checks_them_only_afterwards() {
    let orion = Cluster::start();
    orion.state.lock().unwrap().loaded = 50;
    let select = |words: &str| bench(&format!("select {words} --url {}", orion.urls[0])).1;
    assert_eq!(select("--rows 50 --no-load"), Ok(()));
    assert!(orion.requests("")[0].body.contains(SELECT));
    assert_eq!(select("--rows 50"), Ok(()));
    assert!(select("--rows 51 --no-load").unwrap_err().contains("has 50 rows"));
    assert!(orion.requests(FILL).is_empty() && orion.requests("count(*)").is_empty());
}

#[test]
fn bad_input_is_refused_before_any_request() {
    let cluster = Cluster::start();
    for (words, expected) in [
        ("insert --target rqlite", "--target-url <"),
        ("insert --target-url URL", "--target <"),
        ("insert --pairs 2", "--target <"),
        ("insert --target other --target-url URL", "invalid value"),
        ("insert --target rqlite --target-url URL --pairs 0", "at least 1"),
        (
            "insert --target rqlite --target-url URL --rate 5",
            "cannot be used with",
        ),
        (
            "insert --target rqlite --target-url URL --target-token t",
            "bearer tokens",
        ),
        ("insert --target rqlite --target-url URL,URL", "at least 2"),
        ("insert --target rqlite --target-url URL, -c 2", "is not a URL"),
        ("databases --target rqlite --target-url URL", "only one database"),
        ("select --rows 0", "invalid value"),
    ] {
        let (_, result) = bench(&format!("{words} --url URL").replace("URL", &cluster.urls[0]));
        let error = result.unwrap_err();
        assert!(error.contains(expected), "{words}: {error}");
    }
    assert!(cluster.requests("").is_empty());
}
