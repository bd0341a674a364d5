//! Tests on an in-memory SQLite. `tests/postgres` compares the answers with those of a real PostgreSQL.

use crate::{Argument, Object, Plan, Schema, translate};
use orion_sql_types::{Error, Raw, Result, Zone, state, text};
use rusqlite::{Connection, params_from_iter};

struct Database(Connection);

impl Database {
    /// `definitions` is in SQLite's dialect.
    fn new(definitions: &str) -> Database {
        let connection = Connection::open_in_memory().expect("opens");
        orion_sql_types::install(&connection).expect("installs");
        connection.execute_batch(definitions).expect("valid");
        Database(connection)
    }

    fn plan(&self, sql: &str) -> Result<Plan> {
        let mut query = self.0.prepare(&Schema::query(false)).expect("valid");
        let objects = query.query_map([], |row| {
            let (kind, name, table, sql, rowid) = row.try_into()?;
            Ok(Object {
                kind,
                name,
                table,
                sql,
                rowid,
                ..Object::default()
            })
        });
        let mut objects: Vec<Object> = objects.and_then(Iterator::collect).expect("rows");
        for object in objects.iter_mut().filter(|object| object.needs_columns()) {
            let all = self
                .0
                .prepare(&format!("SELECT * FROM {}", object.name))
                .expect("valid");
            object.columns = all
                .columns()
                .map(|it| (it.name().to_owned(), it.decl_type().unwrap_or("").to_owned()))
                .collect();
        }
        translate(sql, &Schema::new(&objects), &Zone::default(), &[])
    }

    /// The rows in text format, with `|` between values and `;` between rows.
    fn run(&self, sql: &str) -> Result<String> {
        let plan = self.plan(sql)?;
        let failed = |error: rusqlite::Error| {
            Error::from_sqlite(&error.to_string()).unwrap_or(Error::new(state::INTERNAL_ERROR, error))
        };
        let arguments = plan.arguments.iter().map(|argument| match argument {
            Argument::Text(rows) => rows,
            Argument::Session => {
                r#"{"database": "d", "pid": 1, "settings": {"session_authorization": "me"}}"#
            }
            Argument::TransactionTime | Argument::StatementTime => "2024-03-01 10:00:00",
            Argument::Variable(_) | Argument::Rows(_) => panic!("only a front end has {argument:?}"),
        });
        let mut lines = Vec::new();
        for step in &plan.steps {
            let mut statement = self.0.prepare(&step.sql).map_err(failed)?;
            let mut rows = statement
                .query(params_from_iter(arguments.clone().take(step.arguments)))
                .map_err(failed)?;
            while let Some(row) = rows.next().map_err(failed)? {
                let value = |(column, index): (&crate::Column, usize)| match row.get_ref_unwrap(index) {
                    Raw::Null => Ok("NULL".to_owned()),
                    value => text::output(value, column.ty, &Zone::default()).map(String::from),
                };
                lines.push(
                    plan.columns
                        .iter()
                        .zip(plan.hidden_columns..)
                        .map(value)
                        .collect::<Result<Vec<_>>>()?
                        .join("|"),
                );
            }
        }
        Ok(lines.join(";"))
    }

    #[track_caller]
    fn rows(&self, sql: &str) -> String {
        self.run(sql).unwrap_or_else(|error| panic!("{sql}: {error:?}"))
    }

    #[track_caller]
    fn types(&self, sql: &str) -> String {
        let plan = self.plan(sql).unwrap_or_else(|error| panic!("{sql}: {error:?}"));
        let types = plan
            .parameters
            .iter()
            .copied()
            .chain(plan.columns.iter().map(|column| column.ty));
        crate::sql::list(types.map(|ty| ty.to_string()))
    }

    #[track_caller]
    fn error(&self, sql: &str) -> Error {
        self.run(sql).expect_err(sql)
    }
}

fn shop() -> Database {
    let database = Database::new("");
    database.rows("CREATE TABLE sale (id serial PRIMARY KEY, code varchar(9) UNIQUE, price numeric(8, 2), at timestamptz)");
    for index in ["price", "at", "lower(code)"] {
        database.rows(&format!("CREATE INDEX ON sale ({index})"));
    }
    database
}

#[test]
fn parameters_take_the_types_of_their_places() {
    let shop = shop();
    let select = "SELECT price / $1 FROM sale WHERE at > $2 AND id = ANY ($3) AND code LIKE $4 LIMIT $5";
    assert_eq!(
        shop.types(select),
        "numeric, timestamptz, int4[], text, int8, numeric"
    );
    assert_eq!(
        shop.types("INSERT INTO sale (price, code) SELECT $2, $1 RETURNING price"),
        "varchar, numeric, numeric(8,2)"
    );
}

#[test]
fn the_usual_filters_and_orders_use_an_index() {
    let shop = shop();
    let filters = [
        "id = 7",
        "id = ANY ('{1,2}')",
        "code LIKE 'a%'",
        "lower(code) = 'a'",
        "price BETWEEN 1 AND 2.5",
        "at > now() - INTERVAL '1 day'",
    ];
    for filter in filters {
        let plan = shop.rows(&format!("EXPLAIN SELECT * FROM sale WHERE {filter}"));
        assert!(plan.starts_with("SEARCH"), "{filter}: {plan}");
    }
    for order in ["id DESC", "at DESC", "price"] {
        let plan = shop.rows(&format!("EXPLAIN SELECT * FROM sale ORDER BY {order} LIMIT 5"));
        assert!(!plan.contains("TEMP B-TREE"), "{order}: {plan}");
    }
}

#[test]
fn other_clients_read_and_write_the_stored_forms() {
    let shop = shop();
    shop.rows("INSERT INTO sale (price, at) VALUES (10.50, '2024-03-01T12:00:00.5+02'), (3, '2024-03-01')");
    let stored = shop.0.query_row(
        "SELECT group_concat(quote(price) || ' ' || at) FROM sale",
        [],
        |row| row.get::<_, String>(0),
    );
    assert_eq!(
        stored.expect("a row"),
        "10.5 2024-03-01 10:00:00.500,3 2024-03-01 00:00:00"
    );
    let insert = |at: &str| shop.0.execute("INSERT INTO sale (at) VALUES (?1)", [at]);
    assert!(insert("2024-03-01 10:00:00.000001").is_ok());
    for at in [
        "2024-03-01T10:00:00",
        "2024-03-01 10:00:00+01",
        "2024-03-01 10:00:00.000",
        "2024-03-01",
    ] {
        assert!(
            insert(at)
                .expect_err(at)
                .to_string()
                .contains("write the value as"),
            "{at}"
        );
    }
}

#[test]
fn a_number_is_stored_exactly_or_refused_unless_its_column_has_no_scale() {
    let database = Database::new("");
    database.rows("CREATE TABLE t (wide numeric(30, 10), free numeric)");
    assert_eq!(
        database.rows("INSERT INTO t VALUES (9007199254740993, 1 / 3.0) RETURNING *"),
        "9007199254740993.0000000000|0.333333333333333"
    );
    for values in ["12345678901.0123456789, 0", "0, 123456789012345678901"] {
        assert_eq!(
            database.error(&format!("INSERT INTO t VALUES ({values})")).state,
            state::NUMERIC_VALUE_OUT_OF_RANGE
        );
    }
}

#[test]
fn tables_and_views_of_sqlites_dialect_are_typed_by_their_declarations() {
    let database = Database::new(
        "CREATE TABLE Event (Id INTEGER PRIMARY KEY, at DATETIME, due DECIMAL(6, 2), ok BOOLEAN, extra);
         INSERT INTO Event VALUES (5000000000, '2024-03-01T10:00:00.000Z', 3, 1, 7), (1, '2024-03-01 11:00', 0.5, 'yes', 'x');
         CREATE VIEW total AS SELECT max(at) AS last, sum(due) AS due, count(*) AS n FROM Event;
         CREATE VIEW odd AS SELECT due, iif(ok, 1, 2) AS choice FROM Event",
    );
    assert_eq!(
        database.types("SELECT * FROM event"),
        "int8, timestamp, numeric(6,2), bool, untyped"
    );
    assert_eq!(
        database.rows("SELECT id, due FROM event WHERE at <= '2024-03-01 10:00'"),
        "5000000000|3.00"
    );
    assert_eq!(
        database.rows("INSERT INTO event (extra) VALUES (2.5) RETURNING id, extra::numeric * 2"),
        "5000000001|5.0"
    );
    assert_eq!(
        database.types("SELECT * FROM total, odd"),
        "timestamp, numeric, int8, numeric(6,2), untyped"
    );
    for wrong in [
        "SELECT ok FROM event",
        "SELECT 1 FROM event WHERE extra = 7",
        "SELECT choice + 1 FROM odd",
    ] {
        assert_eq!(database.error(wrong).state, state::DATATYPE_MISMATCH, "{wrong}");
    }
}

#[test]
fn what_is_not_supported_is_refused_by_its_name() {
    let shop = shop();
    for (sql, name) in [
        (
            "SELECT percentile_disc(0.5) WITHIN GROUP (ORDER BY id) FROM sale",
            "percentile_disc",
        ),
        ("SELECT soundex(code) FROM sale", "soundex"),
        ("SELECT id FROM sale GROUP BY ROLLUP (id)", "ROLLUP"),
        ("SELECT 1 INTERSECT ALL SELECT 1", "INTERSECT ALL"),
        ("SELECT 'a' SIMILAR TO 'b'", "SIMILAR TO"),
        ("SELECT 'NaN'::float8", "NaN"),
        ("SELECT '{{1}}'::int[]", "dimension"),
        ("CREATE TABLE t (a money)", "money"),
        ("CREATE TABLE t (a int) PARTITION BY RANGE (a)", "PARTITION"),
        ("CREATE TYPE pair AS (a int, b int)", "other than an enum"),
        ("COPY sale FROM '/etc/passwd'", "STDIN"),
    ] {
        let error = shop.error(sql);
        assert!(
            error.state == state::FEATURE_NOT_SUPPORTED && error.message.contains(name),
            "{sql}: {error:?}"
        );
    }
}

#[test]
fn every_relation_of_the_catalog_can_be_read() {
    let shop = shop();
    // Only Orion's connections have this function. The shop has no sequence for it to read.
    let flags = rusqlite::functions::FunctionFlags::default();
    let added = shop
        .0
        .create_scalar_function(crate::routine::READ, -1, flags, |_| Ok(0));
    added.expect("valid");
    shop.rows("CREATE TABLE line (sale int REFERENCES sale, n int CHECK (n > 0))");
    shop.rows("CREATE VIEW dear AS SELECT * FROM sale WHERE price > 100");
    for name in crate::postgres::catalog::ENTRIES
        .keys()
        .filter(|name| !name.starts_with('_'))
    {
        let (rows, count) = (
            shop.rows(&format!("SELECT * FROM {name}")),
            shop.rows(&format!("SELECT count(*) FROM {name}")),
        );
        assert_eq!(rows.is_empty(), count == "0", "{name}");
    }
}

/// Stands in for an aggregate of `orion-functions` in a statement that is only prepared.
struct Uncalled;

impl rusqlite::functions::Aggregate<(), i64> for Uncalled {
    fn init(&self, _: &mut rusqlite::functions::Context<'_>) -> rusqlite::Result<()> {
        Err(rusqlite::Error::InvalidQuery)
    }

    fn step(&self, _: &mut rusqlite::functions::Context<'_>, (): &mut ()) -> rusqlite::Result<()> {
        Err(rusqlite::Error::InvalidQuery)
    }

    fn finalize(&self, _: &mut rusqlite::functions::Context<'_>, _: Option<()>) -> rusqlite::Result<i64> {
        Err(rusqlite::Error::InvalidQuery)
    }
}

impl rusqlite::functions::WindowAggregate<(), i64> for Uncalled {
    fn value(&self, _: Option<&mut ()>) -> rusqlite::Result<i64> {
        Err(rusqlite::Error::InvalidQuery)
    }

    fn inverse(&self, _: &mut rusqlite::functions::Context<'_>, (): &mut ()) -> rusqlite::Result<()> {
        Err(rusqlite::Error::InvalidQuery)
    }
}

#[test]
fn every_function_can_be_called_with_the_types_of_its_signature() {
    use orion_functions as _;
    use orion_sql_types::signature::Pattern;
    let shop = shop();
    for (name, function) in orion_extension::functions() {
        for count in function.arguments.clone().map(|count| count as i32) {
            let flags = rusqlite::functions::FunctionFlags::default();
            let registered = match function.body {
                orion_extension::Body::Scalar(_) => {
                    shop.0.create_scalar_function(name, count, flags, |_| Ok(0))
                }
                _ => shop.0.create_window_function(name, count, flags, Uncalled),
            };
            registered.expect(name);
        }
    }
    for name in [crate::routine::PURE, crate::routine::READ, crate::routine::WRITE] {
        let flags = rusqlite::functions::FunctionFlags::default();
        shop.0
            .create_scalar_function(name, -1, flags, |_| Ok(0))
            .expect(name);
    }
    let argument = |pattern| match pattern {
        Pattern::Exact(ty) => format!("NULL::{ty}"),
        Pattern::Array => "NULL::int[]".to_owned(),
        Pattern::Element | Pattern::Any => "1".to_owned(),
    };
    for (signature, needs_window) in
        crate::analyze::signatures().filter(|(it, _)| it.name.starts_with(char::is_alphabetic))
    {
        let patterns = (0..10)
            .find_map(|count| signature.parameters(count))
            .expect("it takes few arguments");
        let arguments = crate::sql::list(patterns.map(argument)).replace("NULL::int4", "1");
        let sql = format!(
            "SELECT 1 FROM (SELECT pg_catalog.\"{}\"({arguments}){}) t",
            signature.name,
            if needs_window { " OVER ()" } else { "" }
        );
        let plan = shop.plan(&sql).unwrap_or_else(|error| panic!("{sql}: {error:?}"));
        // Orion's connections add these.
        let prepared = shop.0.prepare(
            &plan.steps[0]
                .sql
                .replace("gen_random_uuid()", "0")
                .replace("uuid7()", "0")
                .replace("generate_series(", "json_each("),
        );
        prepared.unwrap_or_else(|error| panic!("{sql}: {error}"));
    }
}

/// Each level repeats its operand in the translation.
fn doubling() -> String {
    let arms = " WHEN 1 THEN 2 WHEN 2 THEN 1 END";
    format!("SELECT {}1{}", "CASE ".repeat(40), arms.repeat(40))
}

#[test]
fn a_long_or_deep_statement_is_refused_without_overflowing_the_stack() {
    let database = Database::new("");
    let nested = format!("SELECT {}1{}", "(".repeat(500), ")".repeat(500));
    for sql in [
        format!("SELECT 1{}", "+1".repeat(50_000)),
        "SELECT 1 UNION ".repeat(20_000) + "SELECT 1",
        nested,
        doubling(),
    ] {
        assert_eq!(database.error(&sql).state, state::STATEMENT_TOO_COMPLEX);
    }
}

#[test]
fn a_long_or_deep_statement_of_mysql_is_refused_too() {
    let schema = Schema::new(&[]).for_mysql("app");
    let translate = |sql: &str| crate::mysql::translate(sql, &schema, Default::default(), &[]);
    for sql in [
        format!("SELECT 1{}", "+1".repeat(50_000)),
        format!("SELECT 1{}", " DIV 1".repeat(50_000)),
        format!("SELECT {}1", "!-".repeat(5_000)),
        doubling(),
    ] {
        let state = translate(&sql).map(drop).map_err(|it| it.state);
        assert_eq!(state, Err(state::STATEMENT_TOO_COMPLEX), "{}", &sql[..20]);
    }
    translate(&format!("SELECT 1 {} */", "/*! ".repeat(500_000))).expect("only a comment follows");
}
