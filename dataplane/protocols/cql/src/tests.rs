//! Runs statements on Orion's SQLite, in memory and without a server. The expected results are Cassandra's.

use crate::front::Prepared;
use crate::job::{Job, Work};
use crate::syntax::parse;
use crate::types::{Type, to_json, token};
use crate::wire::{BATCH, EXECUTE, PREPARE, Put, QUERY, Reader};
use bytes::Bytes;
use orion_api::Value as Cell;
use orion_graph::testing::Database;
use orion_graph::{Context, Kind, Result};
use std::sync::Arc;

struct Keyspace {
    database: Database,
    now: jiff::Timestamp,
    page_size: usize,
}

fn read_type(reader: &mut Reader<'_>) -> Result<Type> {
    let id = reader.short()?;
    Ok(match id {
        0x20 => Type::List(Box::new(read_type(reader)?)),
        0x21 => Type::Map(Box::new([read_type(reader)?, read_type(reader)?])),
        0x22 => Type::Set(Box::new(read_type(reader)?)),
        _ => Type::named(
            [
                "",
                "ascii",
                "bigint",
                "blob",
                "boolean",
                "counter",
                "decimal",
                "double",
                "float",
                "int",
                "",
                "timestamp",
                "uuid",
                "text",
            ][usize::from(id)],
        )
        .expect("a type"),
    })
}

impl Keyspace {
    fn new() -> Keyspace {
        Keyspace {
            database: Database::new(crate::store::SCHEMA),
            now: jiff::Timestamp::constant(1_800_000_000, 0),
            page_size: 0,
        }
    }

    /// The rows of all pages, with `|` between values and `;` between rows.
    fn run(&mut self, text: &str) -> Result<String> {
        let (mut job, mut rows) = (
            Job {
                parts: vec![(Arc::new(parse(text)?), Bytes::new())],
                ..Job::default()
            },
            Vec::new(),
        );
        job.page.size = self.page_size;
        loop {
            let work = Work {
                keyspace: "k".into(),
                jobs: [job.clone()].into(),
            };
            let output = self.database.transact(|host| {
                work.execute(&mut Context::new(host, &Default::default(), self.now), self.now)
            })?;
            let reader = &mut Reader(&output[5..]);
            if reader.int()? != 2 {
                return Ok(String::new());
            }
            let (has_more, columns) = (reader.int()? & 2 != 0, reader.int()?);
            job.page.state = if has_more {
                Bytes::copy_from_slice(reader.bytes()?.expect("a state"))
            } else {
                Bytes::new()
            };
            reader.string().and(reader.string())?;
            let types = (0..columns)
                .map(|_| reader.string().and(read_type(reader)))
                .collect::<Result<Vec<_>>>()?;
            for _ in 0..reader.int()? {
                rows.push(
                    types
                        .iter()
                        .map(|type_| to_json(type_, reader.bytes()?))
                        .collect::<Result<Vec<_>>>()?
                        .join("|"),
                );
            }
            if !has_more {
                return Ok(rows.join(";").replace('"', "'"));
            }
        }
    }

    /// An expected `!` stands for an error. A `SELECT` also runs in small pages.
    fn check(&mut self, script: &[(&str, &str)]) {
        for (text, expected) in script {
            for page_size in if text.starts_with("SELECT") { 0..3 } else { 0..1 } {
                self.page_size = page_size;
                let outcome = self.run(text);
                let is_refused = outcome
                    .as_ref()
                    .is_err_and(|error| matches!(error.kind, Kind::Numbered(_)));
                assert!(
                    if *expected == "!" {
                        is_refused
                    } else {
                        outcome.as_deref() == Ok(expected)
                    },
                    "{text} in pages of {page_size}: {outcome:?}"
                );
            }
        }
    }
}

#[test]
fn rows_are_in_the_order_of_tokens_and_clustering_columns() {
    assert_eq!(token(&1i32.to_be_bytes()), -4_069_959_284_402_364_209);
    Keyspace::new().check(&[
        ("CREATE TABLE t (p int, c int, d text, s int STATIC, v int, PRIMARY KEY (p, c, d)) WITH CLUSTERING ORDER BY (c DESC)", ""),
        ("UPDATE t SET v = 1 WHERE p IN (1, 2, 5) AND c IN (-1, 2) AND d IN ('', 'a')", ""),
        ("UPDATE t SET s = 7 WHERE p IN (1, 3)", ""),
        ("SELECT DISTINCT p, s FROM t", "5|null;1|7;2|null;3|7"),
        ("SELECT c, d FROM t WHERE p = 1", "2|'';2|'a';-1|'';-1|'a'"),
        ("SELECT c, d FROM t WHERE p = 1 AND (c, d) > (-1, '') ORDER BY c LIMIT 2", "-1|'a';2|'a'"),
        ("SELECT p, c, count(*) FROM t WHERE p IN (5, 3, 1) GROUP BY p, c PER PARTITION LIMIT 1", "1|2|2;3|null|1;5|2|2"),
        ("SELECT p FROM t WHERE d = 'a'", "!"),
        ("CREATE INDEX ON t (d)", ""),
        ("DELETE FROM t WHERE p = 5 AND c < 2", ""),
        ("SELECT p, c FROM t WHERE d = 'a'", "5|2;1|2;1|-1;2|2;2|-1"),
        ("SELECT sum(v), max(s) FROM t WHERE c = 2 ALLOW FILTERING", "6|7"),
    ]);
}

#[test]
fn a_batch_happens_at_one_moment_and_conditions_decide() {
    Keyspace::new().check(&[
        ("CREATE TABLE t (p int PRIMARY KEY, v int, l list<int>, m map<text, int>)", ""),
        ("INSERT INTO t (p, l, m) VALUES (1, [1, 2], {'a': 1}) IF NOT EXISTS", "true"),
        ("INSERT INTO t (p) VALUES (1) IF NOT EXISTS", "false|1|[1, 2]|{'a': 1}|null"),
        ("BEGIN BATCH UPDATE t SET v = 9, l = [0] + l WHERE p = 1 UPDATE t SET v = 3, l[0] = 5, m = m - {'a'} WHERE p = 1 APPLY BATCH", ""),
        ("BEGIN BATCH DELETE FROM t WHERE p = 2 INSERT INTO t (p) VALUES (2) APPLY BATCH", ""),
        ("BEGIN BATCH INSERT INTO t (p) VALUES (3) UPDATE t SET l[9] = 1 WHERE p = 1 APPLY BATCH", "!"),
        ("SELECT * FROM t", "1|[0, 5, 2]|null|9"),
        ("UPDATE t SET v = 1 WHERE p = 1 IF l[1] = 5 AND v > 9", "false|[0, 5, 2]|9"),
        ("INSERT INTO t (p) VALUES (4) USING TIMESTAMP 1", "!"),
    ]);
}

#[test]
fn each_cell_expires_by_itself_and_its_space_is_freed() {
    let mut keyspace = Keyspace::new();
    keyspace.check(&[
        ("CREATE TABLE t (p int PRIMARY KEY, v int, s set<int>)", ""),
        ("INSERT INTO t (p, v, s) VALUES (1, 1, {1}) USING TTL 10", ""),
        ("INSERT INTO t (p) VALUES (2) USING TTL 10", ""),
        ("UPDATE t SET s = s + {2} WHERE p = 1", ""),
        ("SELECT ttl(v), s FROM t", "10|[1, 2];null|null"),
    ]);
    keyspace.now += jiff::SignedDuration::from_secs(10);
    keyspace.check(&[
        ("SELECT * FROM t", "1|[2]|null"),
        ("INSERT INTO t (p) VALUES (5) USING TTL 10", ""),
    ]);
    assert_eq!(
        keyspace
            .database
            .sql("SELECT group_concat(p || coalesce(s, '')) FROM cql_t"),
        [[Cell::Text("5,1[2]".into())]]
    );
}

#[test]
fn sql_reads_and_changes_the_values() {
    let mut keyspace = Keyspace::new();
    keyspace.check(&[
        ("CREATE TABLE t (p uuid PRIMARY KEY, d decimal, f double, m map<int, frozen<list<date>>>)", ""),
        ("INSERT INTO t (p, d, f, m) VALUES (00000000-0000-4000-8000-000000000001, 1.50, NaN, {1: ['2020-01-02']})", ""),
    ]);
    let stored = keyspace
        .database
        .sql("SELECT p || ' ' || d || ' ' || hex(f) || ' ' || m FROM cql_t");
    assert_eq!(
        stored,
        [[Cell::Text(
            r#"00000000-0000-4000-8000-000000000001 1.50 7FF8000000000000 {"1": ["2020-01-02"]}"#.into()
        )]]
    );
    keyspace.database.sql("UPDATE cql_t SET d = 2, f = 0.5");
    keyspace.check(&[("SELECT d, f FROM t", "2|0.5")]);
    keyspace.database.sql("UPDATE cql_t SET f = 'x'");
    assert_eq!(
        keyspace.run("SELECT f FROM t").expect_err("no double").kind,
        Kind::Malformed
    );
}

#[test]
fn malformed_and_oversized_requests_are_errors() {
    let read = |text: &str, rest: &[u8]| {
        let mut body = Vec::new();
        body.bytes(Some(text.as_bytes()));
        Job::read(QUERY, &[&body, rest].concat().into(), &Prepared::default())
    };
    let values = b"\0\x01\x01\0\x01\0\0\0\x01x";
    assert!(read("SELECT a FROM t WHERE a = ?", values).is_ok());
    assert!((0..values.len()).all(|end| read("SELECT a FROM t WHERE a = ?", &values[..end]).is_err()));
    for opener in ["[", "(", "f(", "{1:", "(list<"] {
        assert!(
            read(
                &format!("SELECT a FROM t WHERE a = {}", opener.repeat(100_000)),
                b"\0\0\0"
            )
            .is_err()
        );
        assert!(
            read(
                &format!("SELECT a FROM t WHERE {}", opener.repeat(100_000)),
                b"\0\0\0"
            )
            .is_err()
        );
    }
    assert!(
        Type::List(Box::new(Type::Blob))
            .check(b"\x7f\xff\xff\xff\0\0\0\0")
            .is_err()
    );
}

#[test]
fn a_batch_with_conditions_deletes_first_and_a_column_comes_back_only_as_it_was() {
    Keyspace::new().check(&[
        ("CREATE TABLE t (p int, c int, l list<int>, v int, PRIMARY KEY (p, c))", ""),
        ("INSERT INTO t (p, c, l, v) VALUES (1, 1, [1], 1)", ""),
        ("INSERT INTO t (p, c) VALUES (1, 2)", ""),
        ("BEGIN BATCH UPDATE t SET v = 2 WHERE p = 1 AND c = 1 IF v = 1; DELETE FROM t WHERE p = 1 APPLY BATCH", "true"),
        ("SELECT * FROM t", "1|1|null|2"),
        ("ALTER TABLE t DROP v", ""),
        ("ALTER TABLE t ADD v float", "!"),
        ("ALTER TABLE t ADD v int", ""),
        ("SELECT * FROM t", ""),
    ]);
}

#[test]
fn a_statement_that_was_prepared_for_other_types_is_refused() {
    let (mut keyspace, prepared) = (Keyspace::new(), Prepared::default());
    let send = |keyspace: &mut Keyspace, opcode: u8, body: Vec<u8>| -> Result<Vec<u8>> {
        let job = Job::read(opcode, &body.into(), &prepared)?;
        let work = Work {
            keyspace: "k".into(),
            jobs: [job.clone()].into(),
        };
        let (database, now) = (&mut keyspace.database, keyspace.now);
        let output =
            database.transact(|host| work.execute(&mut Context::new(host, &Default::default(), now), now))?;
        match opcode {
            PREPARE => Ok(prepared.add(&job.parts[0].0, None, &output[5..])?[4..22].to_vec()),
            _ => Ok(output),
        }
    };
    let prepare = |keyspace: &mut Keyspace| {
        let mut body = Vec::new();
        body.bytes(Some(b"INSERT INTO t (k, v) VALUES (1, ?)"));
        send(keyspace, PREPARE, body).expect("an id")
    };
    let insert = |keyspace: &mut Keyspace, id: &[u8], value: [u8; 4]| {
        let values = [b"\0\x01\0\0\0\x04", &value[..]].concat();
        let alone = [id, b"\0\x01\x01", &values].concat();
        let in_batch = [b"\0\0\x01\x01", id, &values, b"\0\x01\0"].concat();
        [(EXECUTE, alone), (BATCH, in_batch)].map(|(opcode, body)| send(keyspace, opcode, body).is_ok())
    };
    let recreate = |keyspace: &mut Keyspace, type_: &str| {
        let create = format!("CREATE TABLE t (k int PRIMARY KEY, v {type_})");
        keyspace.check(&[("DROP TABLE IF EXISTS t", ""), (&create, "")]);
    };
    recreate(&mut keyspace, "int");
    let of_int = prepare(&mut keyspace);
    recreate(&mut keyspace, "float");
    let of_float = prepare(&mut keyspace);
    assert_eq!(insert(&mut keyspace, &of_float, 1.5f32.to_be_bytes()), [true; 2]);
    assert_eq!(insert(&mut keyspace, &of_int, 7i32.to_be_bytes()), [false; 2]);
    keyspace.check(&[("SELECT v FROM t", "1.5")]);
    recreate(&mut keyspace, "int");
    assert_eq!(insert(&mut keyspace, &of_int, 7i32.to_be_bytes()), [true; 2]);
    keyspace.check(&[("SELECT v FROM t", "7")]);
}
