//! Tests of the layouts and markers of other tools.

use super::{order, parse};
use crate::Migrations;
use crate::history::History;

/// The files that a new database would run, or why it would run none. An entry is `name` or `name=text`.
fn plan(entries: &[&str]) -> String {
    let entry = |entry: &&str| {
        let (name, text) = entry.split_once('=').unwrap_or((entry, "SELECT 1;\n"));
        (name.to_owned(), text.as_bytes().to_vec())
    };
    let migrations = match Migrations::from_keys(entries.iter().map(entry)) {
        Ok(migrations) => migrations,
        Err(error) => return format!("error: {error}"),
    };
    match History::default().pending(&migrations) {
        Ok(files) => files
            .iter()
            .map(|it| it.name.to_string())
            .collect::<Vec<_>>()
            .join(" "),
        Err(error) => format!("error: {error}"),
    }
}

/// What Atlas writes for `10_b.sql` and `9_a.sql`, if they both have `SELECT 1;` and a line feed.
const SUM: &str = "atlas.sum=h1:M9gW7p/amP4+zeuypufw2fHhMowiHxDtWGWF3Axhxzo=
10_b.sql h1:GybC9W5q0an31holnljxqsnyfVUxihZD63Z6bLygz3g=
9_a.sql h1:YnPzQrmK6LQD9ZarPPajAJEUdePPO5kXQJMAycZItBY=";

const JOURNAL: &str =
    r#"meta/_journal.json={"entries": [{"tag": "0001_b"}, {"tag": "0001_a"}, {"tag": "c"}]}"#;

#[test]
fn sections_are_read_as_their_tools_read_them() {
    for (text, expected) in [
        ("-- Up Migration\nA;\n-- Down Migration\nDROP x;", "A"),
        ("-- down migration\nDROP x;\n--- up migration ---\nA;", "A"),
        (
            "-- Up Migration\nA;\n  -- down migration (optional)\nDROP x;",
            "A",
        ),
        (
            "-- migrate:up\nA\n-- migrate:down\nDROP x;\n--migrate:up\nB;\n-- migrate:down\nDROP y;",
            "A|B",
        ),
        (
            "-- +goose Up\n-- +goose StatementBegin\nA\n-- +goose StatementEnd\nB;\n--+goose  down\nC;",
            "A|B",
        ),
        (
            "-- +goose Up\nA;\n-- down\nB;\n-- Rollback\nC;\n-- +goose Down\n-- up\nD;",
            "A|B|C",
        ),
        ("-- +goose Up\nA;\n/*\n-- +goose Down\nDROP x;\n*/", "A"),
        ("-- +migrate Up\nA;\n-- +migrate Down notransaction\nB;", "A"),
        (
            "-- atlas:txtar\n\n-- migration.sql --\nA;\n-- down.sql --\nDROP x;",
            "A",
        ),
        ("-----\n-- Up\n-----\nA;\n-----\n-- Down\n-----\nCREATE x;", "A"),
        ("A\n-- Down\nDROP x;", "A"),
        ("A--> statement-breakpoint\nB;--> statement-breakpoint C", "A|B|C"),
        ("A;\n/*\n-- down\nDROP x;\n*/\nB;", "A|B"),
        (
            "A '\n-- +goose Down\n--> statement-breakpoint';\nB;",
            "A '\n-- +goose Down\n--> statement-breakpoint'|B",
        ),
        (
            "-- Up\nA (\n-- up\nb,\n-- down\nc);",
            "A (\n-- up\nb,\n-- down\nc)",
        ),
        (
            "DELETE FROM t\n-- down\nWHERE 0;",
            "DELETE FROM t\n-- down\nWHERE 0",
        ),
        (
            "A;\n-- Downloads\nDROP x;\n-- drill down\nDROP y;\n-- down the hall\nB;",
            "A|DROP x|DROP y|B",
        ),
        (
            "-- Rollback:\n--   DROP TABLE x;\nCREATE x;\n--rollback DROP TABLE x;\nDROP y;",
            "CREATE x|DROP y",
        ),
        ("A;\n-- Rollback\n-- DROP TABLE x;", "A"),
        ("-- +goose NO TRANSACTION\n-- +goose Up\nVACUUM;\nA;", "A|VACUUM"),
        (
            "-- migrate:up transaction:false\nVACUUM main;\nA;\n-- migrate:down",
            "A|VACUUM",
        ),
        (
            "-- no-transaction\nVACUUM;\nPRAGMA foreign_keys=0;",
            "PRAGMA foreign_keys = OFF|VACUUM",
        ),
        ("-- atlas:txmode none\n\nVACUUM;\nA;", "A|VACUUM"),
    ] {
        let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
        for saved in [text, &windows] {
            let sql = parse("1.sql", saved).map_or("error".into(), |file| file.sql().join("|"));
            assert_eq!(sql, expected, "{saved}");
        }
    }
}

#[test]
fn ambiguous_sections_are_refused() {
    for comment in [
        "-- Down Migration",
        "-- ROLLBACK",
        "-- Roll back",
        "-- ==== DOWN ====",
        "-- Down:",
        "-- Downgrade",
        "-- To revert this migration:",
        "-- Undo the new table",
        "-- migrate:rollback",
        "-- +goose Rollback",
        "-- +goose ENVSUB ON",
        "-- +micrate Down",
        "-- //@UNDO",
        "-- !Downs",
        "-- down.sql --",
        "---- create above / drop below ----",
        "/* down */",
        "/* migrate:down */",
    ] {
        let error = parse("1.sql", format!("A;\n{comment}\n-- a note\nDROP x;")).unwrap_err();
        assert!(
            error.starts_with(&format!("1.sql, line 2: \"{comment}\"")),
            "{error}"
        );
    }
    for (name, text, expected) in [
        ("1.sql", "A; -- migrate:down\nB;", "looks like the start"),
        (
            "1.sql",
            "A;\n-- down\nCREATE TABLE down (a);",
            "looks like the start",
        ),
        (
            "1.sql",
            "-- migrate:up\nA;\n-- +goose Down\nB;\n-- migrate:down",
            "looks like the start",
        ),
        (
            "1.sql",
            "-- +goose Up\nA;\n-- Down\nDROP x;",
            "looks like the start",
        ),
        ("1.sql", "-- Rollback\nDROP x;", "looks like the start"),
        ("1.up.sql", "A;\n-- Down\nDROP x;", "looks like the start"),
        ("1.sql", "-- Down\nDROP x;", "makes the whole file an undo"),
        ("1.sql", "A;\n-- Up Migration\nB;", "has SQL before it"),
        (
            "1.sql",
            "-- +goose Up\nA;\n-- +goose Down\nB;\n-- +goose Up\nC;",
            "line 5: \"-- +goose Up\" follows",
        ),
        (
            "1.sql",
            "-- +goose Up\nA;\n/*\n-- +goose Down\n*/\nB;",
            "line 4: \"-- +goose Down\" is within",
        ),
        (
            "1.sql",
            "-- migrate:up\nA;\n-- migrate:down\ncan't\n-- migrate:up\nB;",
            "is within",
        ),
        (
            "1.sql",
            "-- atlas:txtar\n\n-- checks.sql --\nA;\n-- migration.sql --\nB;",
            "checks of Atlas",
        ),
        (
            "V1__a.sql",
            "\nA '${owner}';",
            "line 2: Orion does not replace Flyway's placeholder ${owner}",
        ),
    ] {
        let error = parse(name, text).expect_err(text);
        assert!(error.contains(expected), "{text}: {error}");
    }
}

#[test]
fn folders_run_in_the_order_of_their_tools() {
    for expected in [
        "V1.sql V1_1__z.sql V1.2__a.sql V2__2fa.sql V2.0.1__a.sql V2.1__a.sql R__010_a.sql R__9.sql R__a_b.sql R__aB.sql",
        "1_a/migration.sql 10_a/migration.sql 2_a/migration.sql",
        "2026-01-02-000000_a/up.sql 20260103000000_a/up.sql 2026-01-04-000000-0000_a/up.sql",
        "9_a.up.sql 10_a.rollback.up.sql 11_scale_down.up.sql",
    ] {
        assert_eq!(order(expected), expected);
    }
    let node = |name: &str| format!("{name}=-- Up Migration\n");
    // The second name is 2026-03-01 08:00:00.001 UTC.
    let times = [
        "20260301080000000_a.sql",
        "1772352000001_a.sql",
        "20260301080000002_a.sql",
    ];
    assert_eq!(
        plan(&times.map(node).each_ref().map(String::as_str)),
        times.join(" ")
    );
    for (entries, expected) in [
        (
            &["1_a/up.sql", "1_a/down.sql", "2_revert_a/up.sql"][..],
            "1_a/up.sql 2_revert_a/up.sql",
        ),
        (
            &["migration_lock.toml=provider = \"sqlite\"", "init/migration.sql"],
            "init/migration.sql",
        ),
        (&["up/1.sql", "down/1.sql"], "up/1.sql"),
        (
            &["drill_down/1.sql", "2_revert_prices.sql"],
            "drill_down/1.sql 2_revert_prices.sql",
        ),
        (&["undo_log/1.sql=-- Up\nA"], "undo_log/1.sql"),
        (
            &["2025/q1/V1__a.sql", "undo/U1__a.sql", "U1.sql"],
            "2025/q1/V1__a.sql",
        ),
        (
            &["V1__a.sql", "B1__a.sql", "V2__a.sql", "B2__a.sql", "V3__a.sql"],
            "B2__a.sql V3__a.sql",
        ),
        (
            &["1.sql", "2.sql=-- atlas:checkpoint\n\nA", "3.sql"],
            "2.sql 3.sql",
        ),
        (
            &["V1__a.sql", "V2__a.sql", "V2__a.sql.conf=shouldExecute=false"],
            "V1__a.sql",
        ),
        (
            &[
                "V1__a.sql=A '${b}'",
                "V1__a.sql.conf=placeholderReplacement=false",
            ],
            "V1__a.sql",
        ),
        (
            &[JOURNAL, "0001_a.sql", "0001_b.sql", "c.sql"],
            "0001_b.sql 0001_a.sql c.sql",
        ),
        (
            &[SUM, "9_a.sql", "10_b.sql=\u{feff}SELECT 1;\r\n"],
            "10_b.sql 9_a.sql",
        ),
        (&["1_a.sql", "1_a_test.go", "main.go"], "1_a.sql"),
    ] {
        assert_eq!(plan(entries), expected);
    }
}

#[test]
fn ambiguous_folders_are_refused() {
    for folder in [
        "down",
        "Undo",
        "rollbacks",
        "revert",
        "downScripts",
        "shop_down",
        "prod-rollback",
    ] {
        let error = plan(&["shop/1.sql", &format!("{folder}/1.sql")]);
        assert!(
            error.contains(&format!("the folder \"{folder}\" looks like")),
            "{error}"
        );
    }
    for name in [
        "1_a.revert.sql",
        "1_down_a.sql",
        "1_drop_a.sql",
        "rollback_1.sql",
        "1_a_downgrade.sql",
        "2_a_down.sql",
        "2_down_a.sql",
        "2_a_rollback.sql",
    ] {
        let error = plan(&["1_a.sql", name]);
        assert!(error.contains(&format!("{name}: its name looks like")), "{error}");
    }
    for (entries, expected) in [
        (
            &[JOURNAL, "0001_a.sql", "0001_b.sql"][..],
            "c.sql: meta/_journal.json lists it, but it is missing",
        ),
        (
            &[JOURNAL, "0001_a.sql", "0001_b.sql", "c.sql", "2.sql"],
            "2.sql: meta/_journal.json does not list",
        ),
        (&["meta/_journal.json=<<<<", "1.sql"], "not a valid journal"),
        (
            &[SUM, "9_a.sql=DROP x", "10_b.sql"],
            "9_a.sql: it does not match its hash",
        ),
        (
            &[SUM, "9_a.sql", "10_b.sql", "11.sql"],
            "11.sql: atlas.sum does not list it",
        ),
        (
            &["migration_lock.toml=provider = \"mysql\"", "1/migration.sql"],
            "are for mysql",
        ),
        (&["1_a/up.sql", "2_b/down.sql"], "2_b/up.sql: it is missing"),
        (
            &["1_a/up.sql", "1_a/2.sql"],
            "1_a/2.sql: the other migrations have a folder each",
        ),
        (
            &["1_a/up.sql", "2.sql"],
            "2.sql: the other migrations have a folder each",
        ),
        (&["V1__a.sql", "V1.0__b.sql"], "the same version as"),
        (&["1_a.up.sql", "01_b.up.sql"], "the same version as"),
        (&["V1__a.sql", "afterMigrate.sql"], "a callback of Flyway"),
        (
            &["V1__a.sql", "V1__a.sql.conf=shouldExecute=${a}==b"],
            "cannot evaluate shouldExecute",
        ),
        (&["a/V1__a.sql", "B2__a.sql"], "whether it replaces a/V1__a.sql"),
        (
            &["1_a.sql", "2_b.go"],
            "2_b.go: it is a migration that is not SQL",
        ),
        (
            &["9_a.sql=-- migrate:up", "10_b.sql=-- migrate:up"],
            "dbmate would run it before 9_a.sql",
        ),
    ] {
        let error = plan(entries);
        assert!(error.starts_with("error") && error.contains(expected), "{error}");
    }
}

#[test]
fn fixing_metadata_changes_the_checksum() {
    let checksum = |keys: &[&str]| {
        let entries = keys.iter().map(|key| ((*key).to_owned(), Vec::new()));
        Migrations::from_keys(entries).unwrap().checksum()
    };
    assert_eq!(checksum(&["1.sql"]), checksum(&["1.sql", "1.down.sql", "README"]));
    assert_ne!(checksum(&["1.sql"]), checksum(&["1.sql", "atlas.sum"]));
}
