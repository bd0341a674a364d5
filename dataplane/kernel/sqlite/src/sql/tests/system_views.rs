//! Tests of `_orion.<view>` on the connection of an ordinary database.

use super::fixture::{assert_refused, budget, error, run, script, shown, writer};
use crate::sql::Connection;
use crate::vfs::Table;
use rusqlite::types::Value;
use std::sync::Arc;
use std::time::{Duration, Instant};

const QUERY: &str = "SELECT name FROM _orion.catalog";

/// Gives the connection the view `catalog`, with one row.
fn show(connection: &mut Connection, name: &'static str) {
    let view = Table {
        name: "catalog",
        columns: "name TEXT",
        rows: Arc::new(move || vec![vec![Value::Text(name.to_owned())]]),
    };
    connection.set_system_views(Some(Arc::new(move || vec![view.clone()])));
}

#[test]
fn system_views_exist_only_for_the_statement_that_names_them() {
    let (_, mut connection) = writer();
    for client in ["admin", "tenant"] {
        show(&mut connection, client);
        connection.describe(QUERY, &mut budget()).expect("describes");
        assert!(!connection.classify(QUERY, &budget()).expect("classifies").writes);
        assert_eq!(shown(&mut connection, QUERY), format!("'{client}'"));
        assert_refused(&mut connection, "SELECT * FROM catalog", "no such table");
        let in_script = connection.sequence(&format!("{QUERY}; SELECT * FROM catalog"), &mut budget());
        assert_eq!(in_script.expect_err("fails").message(), "no such table: catalog");
    }
    connection.set_system_views(None);
    assert_refused(&mut connection, QUERY, "no such table");
    assert!(connection.is_shareable());
}

#[test]
fn a_table_may_have_the_name_of_a_system_view() {
    let (_, mut connection) = writer();
    show(&mut connection, "view");
    script(
        &mut connection,
        "DROP TABLE IF EXISTS catalog; CREATE TABLE catalog (name); INSERT INTO catalog VALUES ('own');
         INSERT INTO catalog SELECT name FROM \"_ORION\" . catalog",
    );
    let both = "SELECT a.name, b.name FROM catalog a, _orion.catalog b";
    assert_eq!(shown(&mut connection, both), "'own'|'view';'view'|'view'");
    error(&mut connection, "DELETE FROM _orion.catalog");
    error(&mut connection, "DROP TABLE _orion.catalog");
    assert_eq!(shown(&mut connection, "SELECT count(*) FROM catalog"), "2");
}

#[test]
fn a_stored_object_cannot_read_the_system_views() {
    for source in ["catalog", "stored", "five", "four"] {
        let (_, mut connection) = writer();
        script(
            &mut connection,
            &format!(
                "CREATE TABLE t (n); CREATE TABLE copied (name); CREATE VIEW stored AS SELECT name FROM catalog;
                 CREATE VIRTUAL TABLE five USING fts5(name, content=catalog);
                 CREATE VIRTUAL TABLE four USING fts4(name, content=catalog);
                 CREATE TRIGGER copies AFTER INSERT ON t BEGIN INSERT INTO copied SELECT name FROM {source}; END"
            ),
        );
        show(&mut connection, "secret");
        error(
            &mut connection,
            "INSERT INTO t SELECT count(*) FROM _orion.catalog",
        );
        // A full-text index keeps the query of its content for the connection's next client.
        drop(run(
            &mut connection,
            &format!("SELECT * FROM _orion.catalog, {source}"),
        ));
        drop(run(
            &mut connection,
            "INSERT INTO t SELECT count(*) FROM _orion.catalog",
        ));
        show(&mut connection, "tenant");
        let later = run(&mut connection, &format!("SELECT name FROM {source}"));
        assert!(!format!("{later:?}").contains("secret"), "{source}");
        assert_eq!(shown(&mut connection, "SELECT * FROM copied"), "", "{source}");
    }
}

#[test]
fn system_views_are_never_read_inline() {
    let (_, mut connection) = writer();
    show(&mut connection, "view");
    connection.set_inline(Some(Instant::now() + Duration::from_secs(60)));
    error(&mut connection, QUERY);
    assert!(connection.take_needs_blocking());
}
