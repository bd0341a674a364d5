//! The rebuild of a table keeps the rows that refer to it.

use super::fixture::{budget, error, integer, open_writer, rows, script, shown, writer};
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

#[test]
fn a_rebuild_without_the_pragma_keeps_the_children_on_any_connection() {
    let rebuild = [
        "CREATE TABLE new_parent (name, ID INTEGER PRIMARY KEY)",
        "INSERT INTO new_parent (id) SELECT id FROM parent",
        DROP,
        "ALTER TABLE new_parent RENAME TO parent",
    ];
    for on_delete in ["CASCADE", "SET NULL", "SET DEFAULT", "RESTRICT", "NO ACTION"] {
        let (memory, mut connection) = writer();
        make_family(&mut connection, on_delete);
        one_by_one(&mut connection, &rebuild);
        script(&mut connection, &format!("BEGIN; {}; COMMIT", rebuild.join(";")));
        drop(connection);
        for sql in rebuild {
            rows(&mut open_writer(&memory), sql);
        }
        let mut connection = open_writer(&memory);
        assert_eq!(integer(&mut connection, CHILDREN), 2, "{on_delete}");
        assert_eq!(
            error(&mut connection, "INSERT INTO child VALUES (3)").kind(),
            Kind::Constraint
        );
    }
}

fn library(on_delete: &str) -> String {
    format!(
        "CREATE TABLE author (id INTEGER PRIMARY KEY, name, age, is_active DEFAULT 1);
         CREATE TABLE book (author REFERENCES author ON DELETE {on_delete});
         INSERT INTO author (id, name, age) VALUES (1, 'Ann', 40), (2, 'Bob', 50); INSERT INTO book VALUES (1), (2)"
    )
}

const BOOKS: &str = "SELECT count(*) || ' ' || count(author) FROM book";

#[test]
fn a_drop_beside_unrelated_tables_acts_as_in_sqlite() {
    let with_ids = |name: &str, columns: &str| {
        format!("CREATE TABLE {name} ({columns}); INSERT INTO {name} (id, name) VALUES (1, 'x'), (2, 'y')")
    };
    let others = [
        "SELECT 1".to_owned(),
        with_ids("tag", "id INTEGER PRIMARY KEY, name"),
        with_ids("tag", "id INTEGER PRIMARY KEY, name, age, is_active DEFAULT 1"),
        with_ids("author_news", "id INTEGER PRIMARY KEY, name"),
        with_ids("temp.tag", "id, name"),
        with_ids(
            "profile",
            "id PRIMARY KEY REFERENCES author ON DELETE CASCADE, name",
        ),
        "CREATE TABLE part AS SELECT * FROM author WHERE id = 1".to_owned(),
        "CREATE TABLE other AS SELECT id AS number, name FROM author".to_owned(),
        "CREATE VIRTUAL TABLE words USING fts5(v); INSERT INTO words SELECT name FROM author".to_owned(),
    ];
    for on_delete in ["CASCADE", "SET NULL", "RESTRICT", "NO ACTION"] {
        for other in &others {
            for drop in ["DROP TABLE author", "BEGIN; DROP TABLE Author; COMMIT"] {
                let sql = format!("{}; {other}; {drop}", library(on_delete));
                let (_memory, mut connection) = writer();
                let stock = super::functions::stock();
                let succeeds = connection.sequence(&sql, &mut budget()).is_ok();
                assert_eq!(succeeds, stock.execute_batch(&sql).is_ok(), "{sql}");
                let books: String = stock.query_row(BOOKS, [], |row| row.get(0)).expect("counted");
                assert_eq!(shown(&mut connection, BOOKS), format!("'{books}'"), "{sql}");
            }
        }
    }
}

#[test]
fn the_rebuilds_of_tools_need_neither_a_transaction_nor_the_pragma() {
    let names = [
        "new_author",
        "__new_author",
        "new__author",
        "author_new",
        "author_new_05eea9cb4a84",
        "AuthorNew",
        "_alembic_tmp_author",
        "_knex_temp_alter123",
        "__temp__author",
        "temporary_author",
    ];
    for name in names {
        for around in ["{}", "BEGIN; {}; COMMIT"] {
            let (memory, mut connection) = writer();
            script(&mut connection, &library("CASCADE"));
            for sql in [
                format!("CREATE TABLE {name} (id INTEGER PRIMARY KEY, name, years TEXT, added DEFAULT 5)"),
                format!("INSERT INTO {name} (id, name, years) SELECT id, upper(name), age FROM author"),
                "DROP TABLE author".to_owned(),
                format!("ALTER TABLE {name} RENAME TO author"),
            ] {
                script(&mut open_writer(&memory), &around.replace("{}", &sql));
            }
            assert_eq!(shown(&mut connection, BOOKS), "'2 2'", "{name}");
        }
    }
}

#[test]
fn a_copy_that_may_be_a_backup_leaves_no_orphans() {
    let keyed = |name: &str, values: &str| {
        format!(
            "CREATE TABLE {name} (id INTEGER PRIMARY KEY, name); INSERT INTO {name} SELECT {values} FROM author"
        )
    };
    let copies = [
        "CREATE TABLE author_backup AS SELECT * FROM author".to_owned(),
        "CREATE TABLE tmp_author AS SELECT * FROM author".to_owned(),
        "CREATE TEMP TABLE saved AS SELECT * FROM author".to_owned(),
        keyed("archive", "id, name"),
        keyed("tmp_author_backup", "id, name"),
        keyed("new_author", "id, 'other ' || id"),
        "CREATE TABLE tmp_2024 (id INTEGER PRIMARY KEY); INSERT INTO tmp_2024 VALUES (1), (2)".to_owned(),
        "CREATE TABLE tmp_author (id INTEGER PRIMARY KEY); INSERT INTO tmp_author VALUES (1), (2)".to_owned(),
        keyed("temp", "id, 1"),
        keyed("tmp_author", "id, 1"),
        "CREATE TABLE temp (id INTEGER PRIMARY KEY, is_active); INSERT INTO temp VALUES (1, 1), (2, 1)"
            .to_owned(),
    ];
    for copy in &copies {
        for drop in [
            "DROP TABLE author",
            "BEGIN; DROP TABLE author; COMMIT",
            "SAVEPOINT a; SAVEPOINT b; DROP TABLE author; RELEASE b; RELEASE a",
            "BEGIN; DROP TABLE author; CREATE TABLE author (id INTEGER PRIMARY KEY); COMMIT",
        ] {
            let (_memory, mut connection) = writer();
            script(&mut connection, &format!("{}; {copy}", library("CASCADE")));
            let refused = connection.sequence(drop, &mut budget()).expect_err(copy);
            assert_eq!(refused.kind(), Kind::Constraint, "{copy}; {drop}: {refused}");
            connection.rollback();
            assert_eq!(
                integer(
                    &mut connection,
                    "SELECT count(*) FROM author JOIN book ON author = id"
                ),
                2
            );
            script(&mut connection, "DELETE FROM author; DROP TABLE author");
        }
    }
}

#[test]
fn a_rebuild_that_converts_or_drops_the_telling_columns_keeps_the_children_or_is_refused() {
    let copies = [
        ("author2", "name, age", "name || '!', age + 1"),
        ("author_copy", "first, last", "name || 'x', name || 'y'"),
        ("author_backup", "is_active", "is_active"),
        ("writers", "name", "upper(name)"),
    ];
    for (name, columns, values) in copies {
        let columns = format!("(id INTEGER PRIMARY KEY, {columns})");
        let copy =
            format!("CREATE TABLE {name} {columns}; INSERT INTO {name} SELECT id, {values} FROM author");
        for ending in [
            format!("ALTER TABLE {name} RENAME TO author"),
            format!(
                "CREATE TABLE author {columns}; INSERT INTO author SELECT * FROM {name}; DROP TABLE {name}"
            ),
        ] {
            let (_memory, mut connection) = writer();
            script(&mut connection, &format!("{}; {copy}", library("CASCADE")));
            assert_eq!(
                error(&mut connection, "DROP TABLE author").kind(),
                Kind::Constraint,
                "{copy}"
            );
            script(
                &mut connection,
                &format!("BEGIN; DROP TABLE author; {ending}; COMMIT"),
            );
            assert_eq!(shown(&mut connection, BOOKS), "'2 2'", "{copy}; {ending}");
        }
    }
}

#[test]
fn a_rebuild_that_copies_back_commits_only_with_all_referenced_rows() {
    for name in ["author_backup", "temp.author_backup", "temp.__temp__author"] {
        for (condition, commits) in [("true", true), ("id = 1", false)] {
            let (_memory, mut connection) = writer();
            let copy =
                format!("CREATE TABLE {name} AS SELECT id, age, is_active FROM author WHERE {condition}");
            script(&mut connection, &format!("{}; {copy}", library("CASCADE")));
            assert_eq!(
                error(&mut connection, "DROP TABLE author").kind(),
                Kind::Constraint,
                "{copy}"
            );
            let rebuild = format!(
                "BEGIN; DROP TABLE author; CREATE TABLE author (id INTEGER PRIMARY KEY, age, is_active);
                 INSERT INTO author SELECT * FROM {name}; DROP TABLE {name}; COMMIT"
            );
            assert_eq!(
                connection.sequence(&rebuild, &mut budget()).is_ok(),
                commits,
                "{copy}"
            );
            assert_eq!(shown(&mut connection, BOOKS), "'2 2'", "{copy}");
        }
    }
}

#[test]
fn a_transaction_commits_a_drop_once_the_children_have_their_parents() {
    let endings = [
        ("ALTER TABLE other RENAME TO author", true),
        (
            "CREATE TABLE author (id INTEGER PRIMARY KEY); INSERT INTO author SELECT id FROM other",
            true,
        ),
        ("DROP TABLE book", true),
        ("ROLLBACK TO s", true),
        ("SELECT 1", false),
    ];
    for name in ["other", "new_author"] {
        for (ending, commits) in endings {
            let (_memory, mut connection) = writer();
            // A row that had no parent before does not count.
            let sql = format!(
                "{}; {OFF}; INSERT INTO book VALUES (9); PRAGMA foreign_keys = ON;
                 BEGIN; CREATE TABLE other (id INTEGER PRIMARY KEY, name); INSERT INTO other SELECT id, name FROM author;
                 SAVEPOINT s; DROP TABLE author; {ending}; COMMIT",
                library("CASCADE")
            );
            let committed = connection.sequence(&sql.replace("other", name), &mut budget());
            assert_eq!(committed.is_ok(), commits, "{name}: {ending}: {committed:?}");
        }
    }
}

#[test]
fn a_lone_drop_is_refused_if_the_replacement_lacks_keys() {
    let (_memory, mut connection) = writer();
    let copy =
        "CREATE TABLE new_author (number INTEGER PRIMARY KEY); INSERT INTO new_author SELECT id FROM author";
    script(&mut connection, &format!("{}; {copy}", library("CASCADE")));
    assert_eq!(
        error(&mut connection, "DROP TABLE author").kind(),
        Kind::Constraint
    );
    assert_eq!(shown(&mut connection, BOOKS), "'2 2'");
}

#[test]
fn a_table_that_refers_to_itself_and_has_a_composite_key_is_rebuilt() {
    let (_memory, mut connection) = writer();
    let columns =
        "(a, b, up_a, up_b, PRIMARY KEY (a, b), FOREIGN KEY (up_a, up_b) REFERENCES tree ON DELETE CASCADE)";
    let sql = format!(
        "CREATE TABLE tree {columns}; INSERT INTO tree VALUES (1, 1, NULL, NULL), (1, 2, 1, 1);
         CREATE TABLE leaf (x, y, FOREIGN KEY (y, x) REFERENCES tree (b, a) ON DELETE CASCADE);
         INSERT INTO leaf VALUES (1, 2);
         CREATE TABLE new_tree {columns}; INSERT INTO new_tree SELECT * FROM tree;
         DROP TABLE tree; ALTER TABLE new_tree RENAME TO tree"
    );
    script(&mut connection, &sql);
    assert_eq!(integer(&mut connection, "SELECT count(*) FROM tree, leaf"), 2);
    assert!(rows(&mut connection, "PRAGMA foreign_key_check").is_empty());
}

#[test]
fn a_rebuild_may_rename_the_column_by_which_a_table_refers_to_itself() {
    let (_memory, mut connection) = writer();
    script(
        &mut connection,
        "CREATE TABLE staff (id INTEGER PRIMARY KEY, name, boss REFERENCES staff ON DELETE CASCADE);
         CREATE TABLE pay (staff REFERENCES staff ON DELETE CASCADE);
         INSERT INTO staff VALUES (1, 'a', NULL), (2, 'b', 1); INSERT INTO pay VALUES (2);
         CREATE TABLE new_staff (id INTEGER PRIMARY KEY, name, manager REFERENCES staff ON DELETE CASCADE);
         INSERT INTO new_staff SELECT * FROM staff; DROP TABLE staff; ALTER TABLE new_staff RENAME TO staff",
    );
    assert_eq!(integer(&mut connection, "SELECT count(*) FROM staff, pay"), 2);
}

#[test]
fn a_child_that_resembles_its_tree_is_no_copy() {
    let (_memory, mut connection) = writer();
    script(
        &mut connection,
        "CREATE TABLE category (id INTEGER PRIMARY KEY, name, up REFERENCES category ON DELETE CASCADE);
         CREATE TABLE product (id INTEGER PRIMARY KEY, name, category REFERENCES category ON DELETE CASCADE);
         INSERT INTO category VALUES (1, 'a', NULL); INSERT INTO product VALUES (1, 'b', 1), (2, 'c', 1);
         DROP TABLE category",
    );
    assert_eq!(integer(&mut connection, "SELECT count(*) FROM product"), 0);
}

/// This copy lacks a referenced key, so it does not spare the children.
const COPY: &str =
    "BEGIN; CREATE TABLE anew (id INTEGER PRIMARY KEY); INSERT INTO anew SELECT id FROM parent WHERE id = 1";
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
fn other_writes_of_a_drop_do_not_count_as_lost_rows() {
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

#[test]
fn a_table_of_a_front_end_is_no_copy() {
    let (_memory, mut connection) = writer();
    make_family(&mut connection, "CASCADE");
    one_by_one(
        &mut connection,
        &["CREATE TABLE redis_keys AS SELECT id FROM parent", DROP],
    );
    assert_eq!(integer(&mut connection, CHILDREN), 0);
}
