//! What the TCK does not cover: indexes, procedures, newer syntax, stored values and limits.

use crate::database::{Database, with_stack};
use orion_cypher::Step;
use orion_graph::Kind;
use std::time::Duration;

const PEOPLE: &str = "CREATE (a:Person {name: 'Ada', age: 36})-[:KNOWS {km: 1}]->(b:Person {name: 'Bob', age: 7.0}),
    (b)-[:KNOWS {km: 1}]->(c:Person:Admin {name: 'Cy'}), (a)-[:KNOWS {km: 5}]->(c), (c)-[:OWNS]->(:Dog {name: 'Rex'})";

/// Runs each query in turn. The expected text has its rows with `;` between them, or `!` and the kind of its
/// error.
fn check(script: &[(&str, &str)]) {
    with_stack(|| {
        let mut database = Database::new();
        for (query, expected) in script {
            let outcome = database.query(query);
            let text = outcome
                .as_ref()
                .map_or_else(|error| format!("!{:?}", error.kind), |rows| rows.join(";"));
            assert_eq!(text, *expected, "{query}: {outcome:?}");
        }
    });
}

#[test]
fn subqueries_loops_and_shortest_paths() {
    check(&[
        (PEOPLE, ""),
        (
            "MATCH (p:Person) CALL (p) { MATCH (p)-->(q) RETURN count(q) AS n } RETURN p.name, n",
            "'Ada'|2;'Bob'|1;'Cy'|1",
        ),
        (
            "MATCH (p:Person) CALL { WITH p MATCH (p)-->(q) RETURN q.name AS n ORDER BY n LIMIT 1 } RETURN n",
            "'Bob';'Cy';'Rex'",
        ),
        (
            "MATCH (p:Person&!Admin) WHERE COUNT { (p)-->() } > 1 RETURN p {.name, n: [(p)-->(q) WHERE q:Admin | q.name]}",
            "{n: ['Cy'], name: 'Ada'}",
        ),
        (
            "MATCH (a {name: 'Ada'}), (d:Dog), p = shortestPath((a)-[*]->(d)) RETURN length(p)",
            "2",
        ),
        (
            "MATCH p = shortestPath(({name: 'Ada'})-[r*]->(:Dog)) WHERE none(x IN r WHERE coalesce(x.km, 0) > 1) RETURN length(p)",
            "3",
        ),
        (
            "MATCH p = allShortestPaths(({name: 'Bob'})-[*]-(:Dog)) RETURN [n IN nodes(p) | n.name]",
            "['Bob', 'Cy', 'Rex']",
        ),
        (
            "MATCH (a {name: 'Ada'})-[r WHERE r.km = 1]->{1,2}(b) RETURN b.name",
            "'Bob';'Cy'",
        ),
        (
            "MATCH (d:Dog) FOREACH (i IN [1, 2] | SET d.a = coalesce(d.a, 0) + 1 SET d.b = coalesce(d.b, 0) + d.a) RETURN d.b",
            "3",
        ),
        (
            "MATCH (a {name: 'Ada'}), (d:Dog) CALL orion.shortestPath(a, d, {types: ['KNOWS', 'OWNS']}) YIELD cost RETURN cost",
            "2.0",
        ),
        (
            "MATCH (a {name: 'Ada'}), (c:Admin) CALL orion.shortestPath(a, c, {weight: 'km'}) YIELD path RETURN length(path)",
            "2",
        ),
        (
            "CALL orion.pageRank() YIELD node, score RETURN node.name ORDER BY score LIMIT 1",
            "'Ada'",
        ),
        ("CALL orion.communities() YIELD node RETURN count(node)", "4"),
        (
            "CALL orion.components('strong') YIELD component RETURN max(component)",
            "4",
        ),
        (
            "UNWIND [1, 2, 3] AS i CALL (i) { CREATE (n) DELETE n } IN TRANSACTIONS OF 2 ROWS RETURN sum(i)",
            "6",
        ),
        (
            "CALL { CREATE () } IN TRANSACTIONS ON ERROR CONTINUE",
            "!Unsupported",
        ),
        ("CALL db.labels()", "'Admin';'Dog';'Person'"),
        ("MATCH (d:Dog) DELETE d", "!Constraint"),
        ("LOAD CSV FROM 'file:///x' AS row RETURN row", "!Unsupported"),
    ]);
}

fn operators(step: &Step) -> String {
    String::from_iter(step.inputs.iter().map(operators)) + step.operator + " "
}

#[test]
fn an_index_is_used_and_changes_no_answer() {
    with_stack(|| {
        let mut database = Database::new();
        let values = "[0, 1, 1.0, 1.5, true, 'a', 'ab', 'b', '1', '[1]', [1], [1.0], date('2020-01-01'), 1.0/0, -1.0/0, 0.0/0, null]";
        database
            .query(&format!(
                "UNWIND {values} AS v CREATE (:A {{v: v}})-[:R {{v: v}}]->(:B {{v: v}})"
            ))
            .expect("created");
        let mut queries = Vec::new();
        for test in [
            "e.v = v",
            "e.v IN [v, 1, 1.0]",
            "e.v > v",
            "e.v <= v",
            "0 < e.v < v",
            "v <= e.v <= 2",
            "e.v STARTS WITH v",
        ] {
            for pattern in ["(e:A)", "()-[e:R]-()"] {
                queries.push(format!(
                    "UNWIND {values} AS v MATCH {pattern} WHERE {test} RETURN v, id(e) ORDER BY v, id(e)"
                ));
            }
        }
        let before = Vec::from_iter(queries.iter().map(|query| database.query(query).expect(query)));
        database
            .query("CREATE INDEX FOR (n:A) ON (n.v)")
            .expect("created");
        database
            .query("CREATE INDEX FOR ()-[r:R]-() ON (r.v)")
            .expect("created");
        for (query, before) in queries.iter().zip(before) {
            assert_eq!(database.query(query).expect(query), before, "{query}");
            let plan = database
                .values(&format!("EXPLAIN {query}"))
                .expect(query)
                .0
                .plan
                .expect("a plan");
            assert!(operators(&plan).contains("IndexSeek"), "{query}: {plan:?}");
        }
        let plan = database.sql("EXPLAIN QUERY PLAN SELECT id FROM cypher_nodes WHERE (instr(labels, '\"A\"')) AND properties ->> '$.\"v\"' = 1");
        assert!(format!("{plan:?}").contains("cypher_index_1"), "{plan:?}");
    });
}

#[test]
fn a_constraint_refuses_a_second_entity() {
    check(&[
        ("CREATE (:U {k: 1}), (:U {k: 1})", ""),
        (
            "CREATE CONSTRAINT one FOR (u:U) REQUIRE u.k IS UNIQUE",
            "!ConstraintCreation",
        ),
        ("MATCH (u:U) WITH u LIMIT 1 REMOVE u:U SET u:V", ""),
        ("CREATE CONSTRAINT one FOR (u:U) REQUIRE u.k IS UNIQUE", ""),
        (
            "CREATE CONSTRAINT one IF NOT EXISTS FOR (u:U) REQUIRE u.k IS UNIQUE",
            "",
        ),
        ("CREATE INDEX FOR (u:U) ON (u.k)", "!SchemaConflict"),
        ("CREATE (:U {k: 1.0})", "!Constraint"),
        ("MATCH (v:V) SET v:U", "!Constraint"),
        (
            "CREATE (:U {k: true}), (:U {k: '1'}), (:U), (:U) MERGE (:U {k: 1})",
            "",
        ),
        ("MATCH (u:U) RETURN count(*)", "5"),
        (
            "SHOW CONSTRAINTS YIELD name, type, properties",
            "'one'|'UNIQUENESS'|['k']",
        ),
        ("DROP INDEX one", "!IndexNotFound"),
        ("DROP CONSTRAINT one", ""),
        ("CREATE (:U {k: 1})", ""),
    ]);
}

#[test]
fn vectors_and_words_are_found() {
    let near = "CALL db.index.vector.queryNodes('near', 2, [1, 0]) YIELD node, score RETURN node.text, round(score, 2)";
    let find = |query: &str| {
        format!(
            "CALL db.index.fulltext.queryNodes('words', '{query}') YIELD node RETURN node.text ORDER BY node.text"
        )
    };
    check(&[
        (
            "CREATE (:Doc {text: 'green tea', v: [1, 0.0]}), (:Doc {text: 'black tea', v: [0, 1]}), (:Doc {v: [1, 0, 0]}), (:Doc {v: 'x'})",
            "",
        ),
        (
            "CREATE VECTOR INDEX near FOR (d:Doc) ON d.v OPTIONS {indexConfig: {`vector.dimensions`: toInteger('2')}}",
            "",
        ),
        (
            "CREATE FULLTEXT INDEX words FOR (d:Doc|Note) ON EACH [d.title, d.text]",
            "",
        ),
        (near, "'green tea'|1.0;'black tea'|0.5"),
        (
            "CREATE (d:Doc {text: 'coffee'}) WITH d CALL db.create.setNodeVectorProperty(d, 'v', [1, 1])",
            "",
        ),
        (near, "'green tea'|1.0;'coffee'|0.85"),
        (&find("Tea -green"), "'black tea'"),
        (&find("text:cof* OR \"green tea\""), "'coffee';'green tea'"),
        (&find("cofee~1 title:tea"), "'coffee'"),
        (&find("tea AND black zebra"), "'black tea'"),
        (&find("\"tea"), "!ProcedureFailed"),
        (&find("北京"), "!Unsupported"),
        ("MATCH (d {text: 'green tea'}) REMOVE d:Doc", ""),
        ("MATCH (d {text: 'coffee'}) DELETE d", ""),
        (near, "'black tea'|0.5"),
        (&find("tea coffee"), "'black tea'"),
        (
            "SHOW VECTOR INDEXES YIELD name, options RETURN name, options.indexConfig.`vector.dimensions`",
            "'near'|2",
        ),
        ("DROP INDEX near", ""),
        ("DROP INDEX words", ""),
        ("CREATE (:Doc {text: 'water', v: [1, 2]})", ""),
        (near, "!ProcedureFailed"),
    ]);
}

#[test]
fn sql_reads_and_changes_the_graph() {
    with_stack(|| {
        let mut database = Database::new();
        database
            .query("CREATE (:A {f: 1.0, i: 1, d: date('2020-02-03'), n: -1.0/0, l: [1, 2.5]})")
            .expect("created");
        let stored = r#"{"d":{"$date":"2020-02-03"},"f":1.0,"i":1,"l":[1.0,2.5],"n":{"$float":"-inf"}}"#;
        assert_eq!(
            database.sql("SELECT properties FROM cypher_nodes"),
            [[orion_api::Value::Text(stored.into())]]
        );
        database.sql(r#"UPDATE cypher_nodes SET labels = '["B"]'"#);
        assert_eq!(
            database
                .query("MATCH (n:B) RETURN n.d.month, n.n, n.f")
                .expect("read"),
            ["2|-inf|1.0"]
        );
        database.sql("UPDATE cypher_nodes SET properties = 'x'");
        assert_eq!(
            database.query("MATCH (n) RETURN n").expect_err("no JSON").kind,
            Kind::Malformed
        );
    });
}

#[test]
fn oversized_queries_end_with_an_error() {
    with_stack(|| {
        let mut database = Database::new();
        database.tables.time = Duration::from_secs(1);
        for query in [
            format!("RETURN {}1{}", "[".repeat(10_000), "]".repeat(10_000)),
            format!("RETURN 1{}", "+1".repeat(10_000)),
            format!(
                "RETURN {}1{}",
                "abs(".repeat(100),
                format!("{})", "+1".repeat(100)).repeat(100)
            ),
            format!("RETURN {}true", "NOT ".repeat(10_000)),
            format!("{}RETURN 1", "UNWIND [1] AS x WITH 1 AS y ".repeat(3000)),
            format!("RETURN '{}'", "x".repeat(2 << 20)),
            "RETURN reduce(x = [], i IN range(1, 1000) | [x])".to_owned(),
            "RETURN reduce(x = [], i IN range(1, 60) | [x, x]) = []".to_owned(),
            "RETURN reduce(x = 'x', i IN range(1, 60) | x + x)".to_owned(),
            "RETURN range(0, 9223372036854775807)".to_owned(),
            "UNWIND range(1, 100000) AS a UNWIND range(1, 100000) AS b RETURN count(*)".to_owned(),
        ] {
            let error = database.query(&query).expect_err("too large");
            assert!(
                matches!(error.kind, Kind::Unsupported | Kind::Memory | Kind::Host),
                "{query:.60}: {error}"
            );
        }
    });
}
