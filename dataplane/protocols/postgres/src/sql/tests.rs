use super::*;
use crate::catalog::DEFINITIONS;
use orion_api::hrana::Column;
use orion_testkit::seed::seeded;
use rand::RngExt;

fn translated(sql: &str) -> String {
    parse_one(sql, Dialect::Sqlite, &[]).map_or_else(
        |error| error.state.to_owned(),
        |it| it.query().expect("a query").sql.clone(),
    )
}

/// Returns the types of the parameters, and then those of the result's expressions.
fn types(sql: &str) -> String {
    let table = |columns: &str| {
        let pairs = columns.split(", ").filter_map(|column| column.split_once(' '));
        Vec::from_iter(pairs.map(|(name, declared)| Column {
            name: Some(name.into()),
            decltype: Some(declared.into()),
        }))
    };
    let mut schema = Schema::from([
        ("t".into(), table("id INT, code TEXT, ok BOOL, f REAL")),
        ("u".into(), table("code INT, b BLOB")),
    ]);
    let used = tables(sql).expect("valid");
    schema.retain(|name, _| used.contains(name));
    let mut parameters = vec![None; parse_one(sql, Dialect::Sqlite, &[]).expect("valid").parameters()];
    let hints = infer(sql, &schema, &mut parameters).expect("valid");
    let columns = (0..)
        .map_while(|index| (1..20).find_map(|count| hints.of_column(index, count)))
        .map(|hint| hint.kind);
    let names = parameters
        .into_iter()
        .chain(columns)
        .map(|kind| kind.map_or("?".into(), |kind| kind.postgres_type().to_string()));
    Vec::from_iter(names).join(" ")
}

#[test]
fn sqlite_syntax_is_not_changed() {
    for sql in [
        "SELECT '$1 :: ; ''x''', \"a;b\", [c::d], x'00', 1e-3, ~1, 2 & ~a /* $2; */ FROM t",
        "CREATE TABLE version (\n  now TEXT, -- a comment\n  current_user DATE, serial INT\n)",
        "INSERT INTO version(now) SELECT CAST(public AS UNSIGNED BIG INT) FROM tables",
        "CREATE TEMP TRIGGER g AFTER INSERT ON t BEGIN SELECT CASE WHEN 1 THEN last_insert_rowid() END; END",
    ] {
        assert_eq!(translated(&format!("{sql}; -- end")), sql);
    }
}

#[test]
fn postgresql_syntax_is_translated_or_refused() {
    for (sql, expected) in [
        (
            "SELECT $2, $1::int8 FROM public.t FOR UPDATE",
            "SELECT ?2, CAST(?1 AS INTEGER) FROM t ",
        ),
        (
            "SELECT 1 + max(t.a)::varchar(3) b",
            "SELECT 1 + CAST(max(t.a) AS TEXT) b",
        ),
        (
            "SELECT CASE WHEN a THEN b END::date",
            "SELECT date(CASE WHEN a THEN b END)",
        ),
        (
            "SELECT CAST($1 AS timestamp with time zone)",
            "SELECT CAST(?1 AS TEXT)",
        ),
        (
            r"SELECT (E'\';\n\u00e9'), '\x00Ff'::bytea",
            "SELECT ( ''';\né'), x'00ff'",
        ),
        ("SELECT '1 day'::interval", "42704"),
        ("SELECT 'x'::int", "22P02"),
        ("SELECT a::numeric / 2", "SELECT CAST(a AS REAL) / 2"),
        (
            "SELECT '2024-01-01T01:00:00+02:00'::timestamptz",
            "SELECT '2023-12-31 23:00:00'",
        ),
        (
            "CREATE TABLE t (a DEFAULT '{}'::jsonb, b DEFAULT now())",
            "CREATE TABLE t (a DEFAULT '{}', b DEFAULT (datetime('now', 'subsec')))",
        ),
        ("DELETE FROM t WHERE at > now() - $1", "0A000"),
        ("ALTER TABLE t ADD COLUMN n serial4", "0A000"),
        ("SELECT ?", "42601"),
        ("CREATE TABLE t (id serial PRIMARY KEY)", "0A000"),
        (&"(".repeat(100_000), "54001"),
    ] {
        assert_eq!(translated(sql), expected);
    }
}

#[test]
fn types_are_inferred_only_where_they_are_certain() {
    for (sql, expected) in [
        (
            "INSERT INTO t VALUES ($1, $2, $3, $4) RETURNING id + 1",
            "int8 text bool float8 int8",
        ),
        (
            "INSERT INTO u (\"B\", code) VALUES ($2, $1), ($3, length($4))",
            "int8 bytea bytea ?",
        ),
        (
            "UPDATE t SET ok = coalesce($1, ok), id = id + $2 WHERE f NOT BETWEEN $3 AND $4",
            "bool int8 float8 float8",
        ),
        (
            "DELETE FROM t WHERE (id, code) > ($1, $2) OR id IN ($3, $4)",
            "int8 text int8 int8",
        ),
        (
            "SELECT code FROM t a, u WHERE a.code = $1 AND $2 = u.code AND code = $3",
            "text int8 ? ?",
        ),
        (
            "SELECT avg(id), id * $1, id > 1 x, code ->> 'a' FROM t LIMIT $2",
            "numeric int8 float8 numeric bool ?",
        ),
        (
            "WITH c AS (SELECT sum(ok) AS n FROM t) SELECT max(n) FROM c WHERE n > $1",
            "int8 int8",
        ),
        (
            "SELECT CASE WHEN $1 THEN 1 END, CASE x WHEN $2 THEN 1 END WHERE x BETWEEN 1 AND $3 AND NOT $4",
            "bool ? ? bool int8 int8",
        ),
        ("SELECT id IS DISTINCT FROM $1, count(*) FROM t", "int8 bool int8"),
        ("SELECT 1, 1, NULL UNION SELECT 0.5, 'a', true", "float8 ? bool"),
    ] {
        assert_eq!(types(sql), expected, "{sql}");
    }
}

#[test]
fn any_sequence_of_tokens_is_a_command_or_an_error() {
    let words = "SELECT INSERT INTO UPDATE SET FROM WITH VALUES AS CASE THEN END NOT OR IS ANY ARRAY CAST OPERATOR \
                 t id int public pg_class information_schema unnest current_user $1 'é' E'\\x' 1 . , ; = * ~ :: () ($1) (t,id) ( )";
    let (words, (mut random, rounds)) = (Vec::from_iter(words.split(' ')), seeded(5000));
    let mut queries = 0;
    for _ in 0..rounds {
        let tail = Vec::from_iter(
            (0..random.random_range(0..9)).map(|_| words[random.random_range(0..words.len())]),
        );
        let sql = format!("{} {}", words[random.random_range(0..8)], tail.join(" "));
        if parse_one(&sql, Dialect::Sqlite, &[]).is_ok() {
            types(&sql);
            queries += 1;
        }
    }
    assert!(queries > rounds / 3, "{queries}");
}

#[test]
fn every_definition_of_the_catalog_compiles() {
    let sqlite = rusqlite::Connection::open_in_memory().expect("opened");
    for (name, definition) in DEFINITIONS.iter() {
        let sql = translated(&match definition.arity {
            Some((least, _)) => format!("SELECT {name}({})", vec!["'argument'"; least].join(", ")),
            None => format!("SELECT * FROM {name}"),
        });
        assert!(
            sql.matches("'argument'").count() <= definition.arity.unwrap_or_default().0,
            "{name}"
        );
        // Plain SQLite has no REGEXP.
        assert_eq!(
            sqlite.prepare(&sql.replace("REGEXP", "LIKE")).err(),
            None,
            "{name}"
        );
    }
}
