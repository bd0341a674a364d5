//! Loading dumps, scripts and CSV files through the shell, through `orion db import`, and as a database's
//! source.

use crate::files::{assert_done, assert_refused, orion_db};
use crate::manifests::{files, with_script};
use crate::running::{Running, config, output_of};
use orion_api::Value;
use std::fs::File;
use std::path::Path;
use std::process::{Command, Output};

const DUMPS: [(&str, &str); 4] = [
    ("/sqlite3.sql", include_str!("dumps/sqlite3.sql")),
    ("/python-3.10.sql", include_str!("dumps/python-3.10.sql")),
    ("/python-3.13.sql", include_str!("dumps/python-3.13.sql")),
    ("/d1.sql", include_str!("dumps/d1.sql")),
];

/// Feeds `input` to the shell, which runs in `dir`.
pub async fn shell(running: &Running, database: &str, dir: &Path, input: impl AsRef<[u8]>) -> Output {
    let path = dir.join("input");
    std::fs::write(&path, input).expect("written");
    let mut command = Command::new(env!("CARGO_BIN_EXE_orion"));
    command.args(["cli", &format!("{}/{database}/", running.url())]);
    command.current_dir(dir).stdin(File::open(path).expect("opened"));
    output_of(command).await
}

/// The rows of a query, with `|` between values and `;` between rows.
pub async fn shown(running: &Running, database: &str, sql: &str) -> String {
    let rows = running.run(database, sql).await;
    let rows = rows.unwrap_or_else(|error| panic!("{database}: {sql}: {error}"));
    let text = |value: &Value| match value {
        Value::Text(text) => text.clone(),
        Value::Integer(number) => number.to_string(),
        other => format!("{other:?}"),
    };
    let rows = rows
        .iter()
        .map(|row| Vec::from_iter(row.iter().map(text)).join("|"));
    Vec::from_iter(rows).join(";")
}

async fn assert_has_the_content(running: &Running, database: &str, has_virtual_tables: bool) {
    let plain = [
        (
            "SELECT name, title FROM book JOIN writer ON writer.id = writer",
            "Zoë|Two;\nlines",
        ),
        (
            "INSERT INTO book (writer, title) VALUES (1, 'new') RETURNING id",
            "8",
        ),
        ("SELECT count(*) FROM titles", "2"),
        (
            "SELECT count(*) FROM sqlite_schema WHERE name LIKE '%loading%'",
            "0",
        ),
        ("PRAGMA foreign_keys", "1"),
        ("PRAGMA integrity_check", "ok"),
    ];
    let virtual_tables = [
        (
            "SELECT rowid, title FROM search('lines OR new')",
            "1|two lines;8|new",
        ),
        ("SELECT rowid FROM bare('indexed')", "5"),
        ("SELECT id FROM boxes WHERE x0 < 1.5", "3"),
    ];
    let virtual_tables = virtual_tables.iter().filter(|_| has_virtual_tables);
    for (sql, expected) in plain.iter().chain(virtual_tables) {
        assert_eq!(
            shown(running, database, sql).await,
            *expected,
            "{database}: {sql}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn dumps_of_sqlite3_python_and_d1_load_in_every_way() {
    let (dir, url) = (tempfile::tempdir().expect("a folder"), files(&DUMPS).await);
    let settings = config(dir.path(), &format!("source_urls: [\"{url}\"]"));
    let running = Running::start(settings).await.expect("starts");
    for (path, dump) in DUMPS {
        let names = ["shell", "import", "source", "again"]
            .map(|way| format!("{}-{way}", path[1..].replace('.', "-")));
        let [by_shell, by_import, by_source, again] = &names;
        running.create(by_shell).await;
        assert_done(&shell(&running, by_shell, dir.path(), dump).await);

        let file = dir.path().join(&path[1..]);
        std::fs::write(&file, dump).expect("written");
        assert_done(&orion_db(&running, &["import", by_import], &file).await);

        running
            .apply(&with_script(by_source, &format!("{url}{path}"), dump))
            .await;
        running.until_phase(by_source, "Ready").await;

        let own = shell(&running, by_shell, dir.path(), ".dump").await;
        running.create(again).await;
        assert_done(&shell(&running, again, dir.path(), own.stdout).await);

        for name in &names {
            assert_has_the_content(&running, name, path != "/d1.sql").await;
        }
    }
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_rows_of_a_dumps_own_tables_are_not_checked() {
    let dir = tempfile::tempdir().expect("a folder");
    let running = Running::start(config(dir.path(), "")).await.expect("starts");
    running.create("app").await;
    let tables = "CREATE TABLE parent (id PRIMARY KEY); CREATE TABLE child (id REFERENCES parent);";
    assert_done(&shell(&running, "app", dir.path(), tables).await);
    let orphan = "CREATE TABLE IF NOT EXISTS log (v);\nINSERT INTO child VALUES (9);\n";
    for script in [
        format!("BEGIN TRANSACTION;\n{orphan}COMMIT;\n"),
        format!("PRAGMA defer_foreign_keys=TRUE;\n{orphan}"),
    ] {
        assert_refused(&shell(&running, "app", dir.path(), script).await, "FOREIGN KEY");
    }
    assert_eq!(shown(&running, "app", "SELECT count(*) FROM child").await, "0");
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_imported_script_may_vacuum_and_opens_no_other_file() {
    let dir = tempfile::tempdir().expect("a folder");
    let running = Running::start(config(dir.path(), "")).await.expect("starts");
    let (file, other) = (dir.path().join("script.sql"), dir.path().join("other.db"));
    for sql in [
        "ATTACH 'PATH' AS o",
        "ATTACH 'PATH' || '' AS o",
        "VACUUM INTO 'PATH'",
    ] {
        std::fs::write(&file, sql.replace("PATH", &other.to_string_lossy())).expect("written");
        assert_refused(&orion_db(&running, &["import", "app"], &file).await, "authoriz");
        assert!(!other.exists(), "{sql}");
    }
    std::fs::write(&file, "CREATE TABLE t AS SELECT 7; VACUUM;").expect("written");
    assert_done(&orion_db(&running, &["import", "app"], &file).await);
    assert_eq!(shown(&running, "app", "SELECT * FROM t").await, "7");
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_imported_script_may_use_the_sql_of_libsql() {
    let dir = tempfile::tempdir().expect("a folder");
    let running = Running::start(config(dir.path(), "")).await.expect("starts");
    let file = dir.path().join("script.sql");
    let script = "CREATE TABLE t (key DEFAULT (uuid4()), e F32_BLOB(2));
        INSERT INTO t (e) VALUES (vector('[1,0]')), (vector('[0,1]'));
        CREATE INDEX near ON t (libsql_vector_idx(e));";
    std::fs::write(&file, script).expect("written");
    assert_done(&orion_db(&running, &["import", "app"], &file).await);
    let nearest = "SELECT id FROM vector_top_k('near', '[0,2]', 2)";
    assert_eq!(shown(&running, "app", nearest).await, "2;1");
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn text_that_is_not_utf8_survives_a_dump_of_sqlite3() {
    let dir = tempfile::tempdir().expect("a folder");
    let running = Running::start(config(dir.path(), "")).await.expect("starts");
    let dump = b"PRAGMA foreign_keys=OFF;\nBEGIN TRANSACTION;\nCREATE TABLE t (v);\n\
                 INSERT INTO t VALUES('caf\xe9');\nCOMMIT;\n";
    running.create("app").await;
    assert_done(&shell(&running, "app", dir.path(), dump).await);
    assert_eq!(
        shown(&running, "app", "SELECT typeof(v), hex(v) FROM t").await,
        "text|636166E9"
    );
    let script = shell(
        &running,
        "app",
        dir.path(),
        b"SELECT 1;\nINSERT INTO t VALUES ('caf\xe9');\n",
    )
    .await;
    assert_refused(&script, "UTF-8");
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_shell_reads_scripts_and_csv_files_as_people_save_them() {
    let dir = tempfile::tempdir().expect("a folder");
    let running = Running::start(config(dir.path(), "")).await.expect("starts");
    running.create("app").await;
    let save = |name: &str, bytes: &[u8]| std::fs::write(dir.path().join(name), bytes).expect("written");
    let script = "\u{feff}-- a comment\rCREATE TABLE other (v);\rINSERT INTO other VALUES ('é');\r";
    save(
        "my script.sql",
        &Vec::from_iter(script.encode_utf16().flat_map(u16::to_le_bytes)),
    );
    save(
        "prices.csv",
        "\u{feff}item;price\r\n\"it's; tea\";1,5\r\n".as_bytes(),
    );
    save("ragged.csv", b"item;price\ncake;2\nbread\n");

    let input = ".read 'my script.sql'\n.import prices.csv prices\n.import prices.csv prices\n\
                 .mode list\n.headers on\nSELECT * FROM prices;\n.headers off\nSELECT v FROM other;\n";
    let ended = shell(&running, "app", dir.path(), input).await;
    assert_done(&ended);
    let printed = String::from_utf8_lossy(&ended.stdout);
    assert!(
        printed.ends_with("item|price\nit's; tea|1,5\nit's; tea|1,5\né\n"),
        "{printed}"
    );

    assert_refused(
        &shell(&running, "app", dir.path(), ".import ragged.csv prices").await,
        "line 3",
    );
    assert_eq!(shown(&running, "app", "SELECT count(*) FROM prices").await, "2");

    let dumped = shell(&running, "app", dir.path(), ".dump other").await;
    let dumped = String::from_utf8_lossy(&dumped.stdout);
    assert!(
        dumped.contains("CREATE TABLE other") && !dumped.contains("prices"),
        "{dumped}"
    );

    assert_done(&orion_db(&running, &["import", "shop"], &dir.path().join("prices.csv")).await);
    assert_eq!(
        shown(&running, "shop", "SELECT item, price FROM prices").await,
        "it's; tea|1,5"
    );
    assert_refused(
        &orion_db(&running, &["import", "bad"], &dir.path().join("ragged.csv")).await,
        "line 3",
    );
    running
        .run("bad", "SELECT 1")
        .await
        .expect_err("it was not created");
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_of_an_unknown_module_is_dumped_and_imported_again() {
    let dir = tempfile::tempdir().expect("a folder");
    let running = Running::start(config(dir.path(), "")).await.expect("starts");
    let (file, script) = (dir.path().join("a.db"), dir.path().join("a.sql"));
    let content = "CREATE TABLE note (body); INSERT INTO note VALUES ('kept');
        CREATE TABLE near_chunks (v); INSERT INTO near_chunks VALUES ('vector');
        CREATE VIEW nearest AS SELECT * FROM near;
        CREATE VIRTUAL TABLE search USING \"FTS5\"(body); INSERT INTO search VALUES ('word');
        PRAGMA writable_schema = ON;
        INSERT INTO sqlite_master VALUES ('table', 'near', 'near', 0, 'CREATE VIRTUAL TABLE near USING vec0(e ''x'')')";
    let source = rusqlite::Connection::open(&file).expect("created");
    source.execute_batch(content).expect("filled");
    drop(source);
    assert_done(&orion_db(&running, &["import", "app"], &file).await);
    let dumped = shell(&running, "app", dir.path(), ".dump").await;
    assert_done(&dumped);
    let dump = String::from_utf8(dumped.stdout).expect("UTF-8");
    for part in ["'kept'", "'vector'", "'word'", "vec0(e ''x'')"] {
        assert!(dump.contains(part), "{dump}");
    }
    let stock = rusqlite::Connection::open_in_memory().expect("opened");
    stock.execute_batch(&dump).expect("SQLite loads it");
    std::fs::write(&script, &dump).expect("written");
    assert_done(&orion_db(&running, &["import", "again"], &script).await);
    assert_eq!(
        shell(&running, "again", dir.path(), ".dump").await.stdout,
        dump.as_bytes()
    );
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_shell_takes_the_settings_of_sqlite3_and_can_escape_formulas() {
    let dir = tempfile::tempdir().expect("a folder");
    let running = Running::start(config(dir.path(), "")).await.expect("starts");
    running.create("app").await;
    let query = "SELECT -42 AS n, NULL AS \"=x\", '=é;|' AS t;";
    for (settings, printed) in [
        (
            ".bail on\n.timeout 5000\n.changes off\n.headers on\n.mode column",
            "n    =x  t   \n---  --  ----\n-42      =é;|\n",
        ),
        (
            ".mode column\n.headers off\n.width -5\n.nullvalue -",
            "  -42  -   =é;|\n",
        ),
        (
            ".mode markdown",
            "| n   | =x | t     |\n| --- | -- | ----- |\n| -42 |    | =é;\\| |\n",
        ),
        (".print a \"b c\"\n.mode tabs", "a b c\n-42\t\t=é;|\n"),
        (".mode csv\n.separator ;", "n;=x;t\r\n-42;;\"=é;|\"\r\n"),
        (".separator ;\n.mode csv", "n,=x,t\r\n-42,,=é;|\r\n"),
        (
            ".mode csv\n.escape-formulas on",
            "\"n\",\"'=x\",\"t\"\r\n-42,,\"'=é;|\"\r\n",
        ),
        (".mode list\n.echo on", &format!("{query}\n-42|NULL|=é;|\n")),
    ] {
        let ended = shell(&running, "app", dir.path(), format!("{settings}\n{query}\n")).await;
        assert_done(&ended);
        assert_eq!(String::from_utf8_lossy(&ended.stdout), printed, "{settings}");
    }
    let mut command = Command::new(env!("CARGO_BIN_EXE_orion"));
    command.args(["cli", &format!("{}/app/", running.url())]);
    command.args(["-m", "csv", "--escape-formulas", "-e", "SELECT '@a' AS t"]);
    assert_eq!(output_of(command).await.stdout, b"\"t\"\r\n\"'@a\"\r\n");
    running.stop().await;
}
