//! A table that is rebuilt within a transaction costs no rows of others.

use super::fixture::{error, integer, rows, script, writer};
use crate::sql::{Connection, Kind};

const OFF: &str = "PRAGMA foreign_keys = OFF";
const DROP: &str = "DROP TABLE IF EXISTS parent";
const CHILDREN: &str = "SELECT count(parent) FROM child";

fn make_family(connection: &mut Connection, on_delete: &str) {
    let sql = format!(
        "CREATE TABLE parent (id INTEGER PRIMARY KEY);
         CREATE TABLE child (parent REFERENCES parent ON DELETE {on_delete});
         INSERT INTO parent VALUES (1), (2);
         INSERT INTO child VALUES (1), (2);"
    );
    script(connection, &sql);
}

fn one_by_one(connection: &mut Connection, statements: &[&str]) {
    for sql in statements {
        rows(connection, sql);
    }
}

#[test]
fn a_table_is_rebuilt_within_a_transaction_and_no_row_goes() {
    let rebuild = [
        "BEGIN",
        OFF,
        "CREATE TABLE anew (id INTEGER PRIMARY KEY, name)",
        "INSERT INTO anew (id) SELECT id FROM parent",
        DROP,
        "ALTER TABLE anew RENAME TO parent",
        "COMMIT",
    ];
    for on_delete in ["CASCADE", "SET NULL", "RESTRICT", "NO ACTION"] {
        let (_memory, mut connection) = writer();
        // It is cached as one that has nothing to do.
        rows(&mut connection, DROP);
        make_family(&mut connection, on_delete);
        for _ in 0..2 {
            one_by_one(&mut connection, &rebuild);
        }
        script(&mut connection, &rebuild.join(";"));
        assert_eq!(integer(&mut connection, CHILDREN), 2, "{on_delete}");
        assert!(rows(&mut connection, "PRAGMA foreign_key_check").is_empty());
    }
}

#[test]
fn foreign_keys_hold_for_all_else() {
    let (_memory, mut connection) = writer();
    make_family(&mut connection, "CASCADE");
    one_by_one(
        &mut connection,
        &["BEGIN", OFF, "CREATE TABLE other (v)", "DROP TABLE other"],
    );
    assert_eq!(
        error(&mut connection, "INSERT INTO child VALUES (3)").kind(),
        Kind::Constraint
    );
    rows(&mut connection, "DELETE FROM parent WHERE id = 1");
    assert_eq!(integer(&mut connection, CHILDREN), 1);
    assert_eq!(integer(&mut connection, "PRAGMA foreign_keys"), 1);
}

#[test]
fn the_pragma_ends_with_its_transaction_or_the_next_one() {
    let cases: [&[&str]; 5] = [
        &["BEGIN"],
        &["BEGIN", OFF, "PRAGMA foreign_keys = ON"],
        &["BEGIN", OFF, "COMMIT"],
        &["BEGIN", OFF, DROP, "ROLLBACK", "BEGIN"],
        &["BEGIN", "EXPLAIN PRAGMA foreign_keys = OFF"],
    ];
    for before in cases {
        let (_memory, mut connection) = writer();
        make_family(&mut connection, "CASCADE");
        one_by_one(&mut connection, before);
        rows(&mut connection, DROP);
        assert_eq!(integer(&mut connection, CHILDREN), 0, "{before:?}");
    }
}

#[test]
fn foreign_keys_that_were_off_stay_off() {
    let (_memory, mut connection) = writer();
    make_family(&mut connection, "CASCADE");
    one_by_one(&mut connection, &[OFF, "BEGIN", OFF, DROP, "COMMIT"]);
    assert_eq!(integer(&mut connection, "PRAGMA foreign_keys"), 0);
}

const COPY: &str =
    "BEGIN; CREATE TABLE anew (id INTEGER PRIMARY KEY); INSERT INTO anew SELECT id FROM parent";
const RENAME: &str = "ALTER TABLE anew RENAME TO Parent";

#[test]
fn a_rebuild_that_has_cost_rows_is_rolled_back() {
    for on_delete in ["CASCADE", "SET NULL"] {
        let (_memory, mut connection) = writer();
        make_family(&mut connection, on_delete);
        script(&mut connection, &format!("{COPY}; {DROP}"));
        assert_eq!(error(&mut connection, RENAME).kind(), Kind::Denied);
        assert_eq!(error(&mut connection, "COMMIT").kind(), Kind::Denied);
        assert_eq!(integer(&mut connection, CHILDREN), 2, "{on_delete}");
        script(
            &mut connection,
            &format!("{COPY}; {OFF}; {DROP}; {RENAME}; COMMIT"),
        );
        assert_eq!(integer(&mut connection, CHILDREN), 2, "{on_delete}");
    }
}

#[test]
fn a_trigger_with_the_tables_name_hides_no_rebuild() {
    let (_memory, mut connection) = writer();
    make_family(&mut connection, "CASCADE");
    let trigger = "CREATE TRIGGER parent AFTER INSERT ON child BEGIN SELECT 1; END";
    script(&mut connection, &format!("{trigger}; {COPY}; {DROP}"));
    assert_eq!(error(&mut connection, RENAME).kind(), Kind::Denied);
    rows(&mut connection, "ROLLBACK");
    assert_eq!(integer(&mut connection, CHILDREN), 2);
}

#[test]
fn a_rebuild_is_noticed_in_whichever_order_it_goes() {
    let aside = "ALTER TABLE parent RENAME TO old";
    let child_too = "CREATE TABLE child_anew AS SELECT * FROM child; DROP TABLE child";
    let cases = [
        (format!("{DROP}; {child_too}"), RENAME),
        (format!("{aside}; {RENAME}"), "DROP TABLE old"),
        (aside.to_owned(), "DROP TABLE old"),
    ];
    for (before, last) in cases {
        let (_memory, mut connection) = writer();
        make_family(&mut connection, "CASCADE");
        script(&mut connection, &format!("{COPY}; {before}"));
        assert_eq!(error(&mut connection, last).kind(), Kind::Denied, "{before}");
        assert_eq!(error(&mut connection, "COMMIT").kind(), Kind::Denied);
        assert_eq!(integer(&mut connection, CHILDREN), 2, "{before}");
    }
}

#[test]
fn a_drop_that_is_meant_or_costs_nothing_stands() {
    let cases: [&[&str]; 7] = [
        &["DELETE FROM child", DROP, RENAME],
        &["DROP TABLE child", DROP, RENAME],
        &[DROP, "COMMIT", "BEGIN", RENAME],
        &["ALTER TABLE anew RENAME TO other", "COMMIT", "BEGIN", DROP],
        &[DROP, "EXPLAIN ALTER TABLE anew RENAME TO other"],
        &[
            DROP,
            "ALTER TABLE child ADD COLUMN v",
            "ALTER TABLE child RENAME COLUMN v TO w",
            "ALTER TABLE child DROP COLUMN parent",
        ],
        &[DROP, "CREATE TABLE parent (id INTEGER PRIMARY KEY)"],
    ];
    for statements in cases {
        let (_memory, mut connection) = writer();
        make_family(&mut connection, "CASCADE");
        script(&mut connection, COPY);
        one_by_one(&mut connection, statements);
        rows(&mut connection, "COMMIT");
    }
}

#[test]
fn what_else_a_drop_writes_is_no_row_of_others() {
    let index = "CREATE VIRTUAL TABLE words USING fts5 (text); INSERT INTO words VALUES ('one')";
    let tree = "CREATE TABLE tree (id INTEGER PRIMARY KEY, up REFERENCES tree ON DELETE CASCADE);
                INSERT INTO tree VALUES (1, NULL), (2, 1)";
    let cases = [
        format!("{OFF}; {COPY}; {index}; {DROP}; {RENAME}"),
        format!("{COPY}; {index}; DROP TABLE anew; ALTER TABLE words RENAME TO other"),
        format!("{COPY}; {tree}; DROP TABLE tree; ALTER TABLE anew RENAME TO tree"),
    ];
    for statements in cases {
        let (_memory, mut connection) = writer();
        make_family(&mut connection, "CASCADE");
        script(&mut connection, &format!("{statements}; COMMIT"));
        assert_eq!(integer(&mut connection, CHILDREN), 2, "{statements}");
    }
}
