//! What query insights record.

use super::fixture::*;
use crate::sql::{Args, Connection, Insights, Options, Role, Value};
use orion_api::DatabaseId;
use orion_api::insights::StatementInsight;

/// Runs `work` on a database with a table of three rows, and returns what was recorded.
fn recorded(sample_rate: f64, work: impl FnOnce(&mut Connection)) -> Vec<StatementInsight> {
    let (memory, mut setup) = writer();
    script(
        &mut setup,
        "CREATE TABLE t (id INTEGER PRIMARY KEY, v); INSERT INTO t (v) VALUES (1), (2), (3)",
    );
    let (insights, id) = (
        Insights::new(sample_rate).expect("it is on"),
        DatabaseId::random(),
    );
    let mut options = Options::new(Role::Writer);
    options.insights = Some((insights.clone(), id));
    work(&mut Connection::open(memory.writer(), options).expect("opens"));
    assert_eq!(insights.of(DatabaseId::random()), []);
    let mut all = Vec::from_iter(
        insights
            .of(id)
            .into_iter()
            .map(|(text, profile)| profile.report(text)),
    );
    all.sort_by(|a, b| a.statement.cmp(&b.statement));
    all
}

#[test]
fn no_literal_reaches_the_insights() {
    for (sql, expected) in [
        (
            "select  v/* secret */from t where id>=-1.5e+3 -- secret",
            "SELECT v FROM t WHERE id >= ?",
        ),
        (
            "SELECT 'it''s', x'00', .5, 0xE+1_000, id-1, true, NULL FROM t;",
            "SELECT ?, ?, ?, ? + ?, id - ?, ?, ? FROM t",
        ),
        (
            "SELECT count(*), v->>'$.secret' FROM t WHERE v IS NOT NULL",
            "SELECT count(*), v ->> ? FROM t WHERE v IS NOT NULL",
        ),
        (
            r#"SELECT "v" AS "w" FROM "t" WHERE "t"."id" = "se""cret" ORDER BY "w""#,
            r#"SELECT "v" AS "w" FROM "t" WHERE "t"."id" = ? ORDER BY "w""#,
        ),
        (
            r#"SELECT "secret" AS a FROM t WHERE v IS DISTINCT FROM "secret""#,
            "SELECT ? AS a FROM t WHERE v IS DISTINCT FROM ?",
        ),
        (
            r#"INSERT INTO main.t("v") VALUES ("secret"), (2), (null)"#,
            r#"INSERT INTO main.t("v") VALUES (?)"#,
        ),
        (
            "DELETE FROM t WHERE id IN (1, 2, 3) OR (id, v) IN (VALUES (1, 2), (3, 4))",
            "DELETE FROM t WHERE id IN (?) OR (id, v) IN (VALUES (?, ?))",
        ),
        ("CREATE TABLE u (a DEFAULT secret)", "CREATE TABLE"),
        ("PRAGMA main.user_version = 1234", "PRAGMA main.user_version"),
        ("EXPLAIN QUERY PLAN SELECT 'secret'", "EXPLAIN QUERY PLAN"),
        (&format!("SELECT '{}'", "secret".repeat(20_000)), "SELECT ?"),
    ] {
        let all = recorded(1.0, |db| {
            rows(db, sql);
            error(db, "SELECT secret");
        });
        assert_eq!(Vec::from_iter(all.iter().map(|it| &it.statement)), [expected]);
    }
}

#[test]
fn calls_that_differ_in_their_values_are_counted_together() {
    let all = recorded(1.0, |db| {
        script(
            db,
            "SELECT * FROM t WHERE v > 0; select * from t where v > 2; UPDATE t SET id = 9 WHERE id = 1",
        );
        for parameter in ["?", "?1", ":name", "@name", "$name"] {
            let (sql, args) = (
                format!("SELECT * FROM t WHERE v > {parameter}"),
                vec![Value::Integer(1)],
            );
            db.execute(&sql, &Args::positional(args), true, &mut budget())
                .expect("it runs");
        }
        error(db, "UPDATE t SET id = 2 WHERE id = 3");
    });
    let counts = all
        .iter()
        .map(|it| (it.statement.as_str(), it.calls, it.errors, it.rows, it.full_scans));
    assert_eq!(
        Vec::from_iter(counts),
        [
            ("SELECT * FROM t WHERE v > ?", 7, 0, 14, 7),
            ("UPDATE t SET id = ? WHERE id = ?", 2, 1, 1, 0)
        ]
    );
}

#[test]
fn a_sample_estimates_all_calls() {
    assert!(Insights::new(0.0).is_none());
    let calls = recorded(0.25, |db| script(db, &"SELECT 1;".repeat(4000)))[0].calls;
    // Nine standard deviations.
    assert!(
        calls.is_multiple_of(4) && (3000..5000).contains(&calls),
        "{calls}"
    );
}

#[test]
fn the_advisor_proposes_only_indexes_that_the_planner_uses() {
    crate::vfs::start().expect("SQLite starts");
    let schema = [
        "CREATE TABLE users (id INTEGER PRIMARY KEY, email UNIQUE, name, city)",
        "CREATE INDEX users_name_idx ON users (city)",
        "CREATE TABLE \"order\" (id INTEGER PRIMARY KEY, user INTEGER REFERENCES users, state, at, total)",
        "CREATE VIEW open AS SELECT * FROM \"order\" WHERE state = 'open'",
        "CREATE VIRTUAL TABLE words USING fts5(body)",
    ];
    let cases: [(&[&str], &[&str]); 9] = [
        (
            &[
                "SELECT * FROM users WHERE email = ? AND name = ?",
                "SELECT name FROM users",
                "SELECT * FROM words WHERE body = ?",
                "SELECT * FROM gone",
                "CREATE TABLE",
            ],
            &[],
        ),
        (
            &["SELECT * FROM users WHERE name = ? COLLATE NOCASE"],
            &["users_name_idx2 ON users (name COLLATE NOCASE)"],
        ),
        (
            &["SELECT * FROM users WHERE city = ? ORDER BY name LIMIT ?"],
            &["users_city_name_idx ON users (city, name)"],
        ),
        (
            &["SELECT * FROM open WHERE at > ?"],
            &["order_state_at_idx ON \"order\" (state, at)"],
        ),
        (
            &["SELECT * FROM \"order\" ORDER BY total, at DESC LIMIT ?"],
            &["order_total_at_idx ON \"order\" (total, at DESC)"],
        ),
        (
            &["SELECT max(at) FROM \"order\""],
            &["order_at_idx ON \"order\" (at)"],
        ),
        (
            &["DELETE FROM users WHERE id = ?"],
            &["order_user_idx ON \"order\" (user)"],
        ),
        (
            &["SELECT total FROM users u JOIN \"order\" o ON o.user = u.id WHERE email = ?"],
            &["order_user_idx ON \"order\" (user)"],
        ),
        (
            &[
                "UPDATE \"order\" SET total = ? WHERE user = ?",
                "SELECT * FROM \"order\" WHERE user IN (?) AND at < ?",
            ],
            &["order_user_at_idx ON \"order\" (user, at)"],
        ),
    ];
    for (statements, expected) in cases {
        let advice = crate::sql::advise(&schema.map(str::to_owned), statements).expect("advice");
        assert_eq!(
            Vec::from_iter(advice.iter().map(|it| &it.create["CREATE INDEX ".len()..])),
            expected,
            "{advice:#?}"
        );
        for advice in advice {
            let name = advice.create.split(' ').nth(2).expect("a name");
            assert_eq!(advice.improves.len(), statements.len());
            assert!(
                advice.improves.iter().all(|it| it.after.concat().contains(name)),
                "{advice:?}"
            );
        }
    }
}
