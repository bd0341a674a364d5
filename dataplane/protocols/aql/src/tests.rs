//! Answers requests on Orion's SQLite, in memory and without a server.

use crate::api::{self, Answer, Needs};
use crate::call::Call;
use crate::error;
use orion_graph::testing::{Database, with_stack};
use orion_graph::{Context, Result};
use serde_json::{Value, json};

fn send(database: &mut Database, method: &str, path: &str, body: &Value) -> Result<Value> {
    let (path, query) = path.split_once('?').unwrap_or((path, ""));
    let path = ["_api"]
        .into_iter()
        .chain(path.split('/'))
        .map(str::to_owned)
        .collect();
    let call = Call {
        method: method.into(),
        path,
        options: serde_urlencoded::from_str(query).expect("options"),
        body: body.to_string().into(),
        ..Call::default()
    };
    let needs = Needs::of(&call)?;
    let reply = match database.transact(|host| {
        api::answer(
            &call,
            &needs,
            &mut Context::new(host, &Default::default(), jiff::Timestamp::now()),
        )
    })? {
        Answer::Reply(reply) => reply,
        Answer::Cursor(cursor) => cursor.reply(201, "", 1),
    };
    Ok(serde_json::from_slice(&reply.body).expect("JSON"))
}

/// The result as JSON with single quotes, or the number of the error.
fn query(database: &mut Database, text: &str) -> String {
    let reply = send(database, "POST", "cursor", &json!({"query": text}));
    reply.map_or_else(
        |cause| error::number(&cause).to_string(),
        |reply| reply["result"].to_string().replace('"', "'"),
    )
}

fn with_graph(test: impl FnOnce(&mut Database) + Send) {
    with_stack(|| {
        let database = &mut Database::new(crate::store::SCHEMA);
        let graph =
            json!({"name": "g", "edgeDefinitions": [{"collection": "e", "from": ["v"], "to": ["v"]}]});
        send(database, "POST", "gharial", &graph).expect("created");
        assert_eq!(
            query(
                database,
                "FOR k IN ['a', 'b', 'c', 'D'] INSERT {_key: k, n: LENGTH(k) + (k > 'b')} INTO v"
            ),
            "[]"
        );
        assert_eq!(
            query(
                database,
                "FOR p IN ['ab1', 'bc1', 'ac5', 'cD1'] INSERT {_from: CONCAT('v/', LEFT(p, 1)), _to: CONCAT('v/', SUBSTRING(p, 1, 1)), w: +RIGHT(p, 1)} IN e"
            ),
            "[]"
        );
        test(database);
    });
}

#[test]
fn queries_read_group_traverse_and_write() {
    with_graph(|database| {
        for (text, expected) in [
            (
                "FOR d IN v SORT d._key DESC LIMIT 1, 2 RETURN d._key",
                "['c','b']",
            ),
            (
                "LET x = 7 FOR d IN v COLLECT n = d.n AGGREGATE s = SUM(d.n) INTO g RETURN [x, n, s, g[*].d._key]",
                "[[7,1,2,['a','b']],[7,2,4,['c','D']]]",
            ),
            (
                "RETURN [null < false, 9 < '', [] == [null], 1 / 0, 0 || 'x', [1, 2] ANY > 1, [[1], [2, 3]][** FILTER CURRENT > 1 LIMIT 1]]",
                "[[true,true,true,null,'x',true,[2]]]",
            ),
            (
                "FOR x, y, p IN 2..3 OUTBOUND 'v/a' GRAPH 'g' PRUNE y.w > 1 RETURN CONCAT(p.vertices[*]._key)",
                "['abc','abcD']",
            ),
            (
                "FOR x IN OUTBOUND SHORTEST_PATH 'v/a' TO 'v/D' e OPTIONS {weightAttribute: 'w'} RETURN x._key",
                "['a','b','c','D']",
            ),
            (
                "FOR p IN ANY K_SHORTEST_PATHS 'v/D' TO 'v/a' e RETURN p.weight",
                "[2,3]",
            ),
            (
                "FOR i IN 1..3 UPSERT {u: 1} INSERT {u: 1, n: 1} UPDATE {n: OLD.n + 1} IN v RETURN NEW.n",
                "[1,2,3]",
            ),
            (
                "FOR d IN v LET copy = (INSERT {n: 0} INTO v) COLLECT WITH COUNT INTO n RETURN n",
                "[5]",
            ),
            ("FOR n IN 1..3 LIMIT 1, null RETURN n", "[2,3]"),
            ("RETURN DATE_DIFF(0, 1, 'h', 'Europe/Berlin')", "9"),
            ("FOR k IN ['new', 'a'] INSERT {_key: k} INTO v", "1210"),
            ("RETURN DOCUMENT(v, 'new')", "[null]"),
            (
                "UPDATE 'a' WITH {n: null, o: {p: null}} IN v OPTIONS {keepNull: false} RETURN UNSET(NEW, '_rev')",
                "[{'_id':'v/a','_key':'a','o':{}}]",
            ),
            ("REMOVE 'a' IN v FOR d IN v RETURN d", "1579"),
            (
                "FOR d IN v WINDOW {preceding: 1} AGGREGATE s = SUM(d.n) RETURN s",
                "9",
            ),
        ] {
            assert_eq!(query(database, text), expected, "{text}");
        }
        send(database, "DELETE", "gharial/g/vertex/v/c", &Value::Null).expect("removed");
        assert_eq!(query(database, "RETURN e[*]._to"), "[['v/b']]");
    });
}

#[test]
fn an_index_is_used_and_changes_no_answer() {
    for is_sparse in [false, true] {
        with_graph(|database| {
            let values =
                "[null, false, true, -1, 0, 1, 1.5, '', '1', '[1]', 'a', [1], [1, null], {}, {a: null}]";
            assert_eq!(
                query(database, &format!("FOR x IN {values} INSERT {{a: {{x}}}} INTO v")),
                "[]"
            );
            let tests = [
                "d.a.x == x",
                "d.a.x IN [x, 1]",
                "d.a.x > x",
                "x >= d.a.x",
                "d.a.x >= x AND d.a.x < 2",
                "d._id == CONCAT('v/', x)",
            ];
            let texts =
                tests.map(|test| format!("FOR x IN {values} FOR d IN v FILTER {test} RETURN [x, d._key]"));
            let before = texts.clone().map(|text| query(database, &text));
            send(
                database,
                "POST",
                "index?collection=v",
                &json!({"type": "persistent", "fields": ["a.x"], "sparse": is_sparse}),
            )
            .expect("created");
            assert_eq!(texts.map(|text| query(database, &text)), before);
            let reply = send(
                database,
                "POST",
                "cursor",
                &json!({"query": "FOR d IN v FILTER d.a.x == 'a' RETURN 1"}),
            )
            .expect("it runs");
            assert_eq!(reply["extra"]["stats"]["scanned"], 1);
            let unique = send(
                database,
                "POST",
                "index?collection=v",
                &json!({"type": "persistent", "fields": ["a.x"], "sparse": is_sparse, "unique": true}),
            );
            assert_eq!(
                unique.is_ok(),
                is_sparse,
                "only a sparse index allows several nulls"
            );
        });
    }
}

#[test]
fn oversized_queries_end_with_an_error() {
    with_graph(|database| {
        database.time = std::time::Duration::from_secs(1);
        for text in [
            format!("RETURN {}", "[".repeat(10_000)),
            format!("RETURN 1{}", "+1".repeat(10_000)),
            format!("RETURN v{}", "[*]".repeat(10_000)),
            format!("RETURN {}1", "(RETURN ".repeat(10_000)),
            format!(
                "LET a0 = [1] {} RETURN a40",
                String::from_iter((0..40).map(|n| format!("LET a{} = [a{n}, a{n}] ", n + 1)))
            ),
            "RETURN REPEAT(REPEAT('x', 1e6), 1e6)".to_owned(),
            "RETURN 1..1e18".to_owned(),
            "FOR x IN 1..1e9 ANY 'v/a' e OPTIONS {uniqueEdges: 'none'} COLLECT WITH COUNT INTO n RETURN n"
                .to_owned(),
        ] {
            assert!(["4", "9", "32"].contains(&&*query(database, &text)), "{text:.60}");
        }
    });
}
