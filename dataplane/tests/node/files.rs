//! Importing and exporting SQLite files with `orion db`.

use crate::running::{Running, TIMEOUT, config, output_of};
use axum::body::Body;
use axum::extract::Request;
use http::StatusCode;
use hyper_util::rt::TokioExecutor;
use rusqlite::Connection;
use rustix::process::{Pid, Signal, kill_process};
use std::path::Path;
use std::process::{Command, Output, Stdio};

/// A file as applications have them: with everything that a dump may forget.
const CONTENT: &str = "
    PRAGMA user_version=7; PRAGMA application_id=42;
    CREATE TABLE post (id INTEGER PRIMARY KEY AUTOINCREMENT, author REFERENCES author, text TEXT, length AS (length(text)) STORED);
    CREATE TABLE author (name TEXT PRIMARY KEY) WITHOUT ROWID;
    CREATE TABLE \"odd \"\" name\" (v BLOB);
    CREATE VIRTUAL TABLE search USING fts5(text, content=post, content_rowid=id);
    CREATE INDEX by_author ON post (author) WHERE author NOT NULL;
    CREATE VIEW long AS SELECT * FROM post WHERE length > 100;
    CREATE TRIGGER indexes AFTER INSERT ON post BEGIN INSERT INTO search (rowid, text) VALUES (new.id, new.text); END;
    INSERT INTO author VALUES ('ada'), ('zoë');
    INSERT INTO post (author, text) WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 30000)
        SELECT 'ada', 'word' || i || ' ' || hex(randomblob(200)) FROM n;
    DELETE FROM post WHERE id = 30000;
    INSERT INTO \"odd \"\" name\" (rowid, v) VALUES (5, zeroblob(3000000)), (9, x'00ff'), (11, 1.5), (12, 'it''s'), (13, NULL);
";

pub async fn orion_db(running: &Running, arguments: &[&str], file: &Path) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_orion"));
    command
        .args(["db", "--url", &running.url()])
        .args(arguments)
        .arg(file);
    output_of(command).await
}

pub fn assert_done(ended: &Output) {
    let said = String::from_utf8_lossy(&ended.stderr);
    assert!(ended.status.success(), "{said}");
}

pub fn assert_refused(ended: &Output, why: &str) {
    let said = String::from_utf8_lossy(&ended.stderr);
    assert!(!ended.status.success() && said.contains(why), "{said}");
}

/// All that a query shows, as text.
fn shown(file: &Connection, sql: &str) -> Vec<String> {
    let mut statement = file.prepare(sql).expect(sql);
    let width = statement.column_count();
    let rows = statement.query_map([], |row| {
        let values = (0..width).map(|column| Ok(format!("{:?}", row.get_ref(column)?)));
        values
            .collect::<rusqlite::Result<Vec<_>>>()
            .map(|values| values.join("|"))
    });
    let rows: rusqlite::Result<Vec<String>> = rows.expect(sql).collect();
    rows.expect(sql)
}

/// Starts a proxy that routes `/staging` to `staging` and all other paths to `main`, and returns its URL.
/// Like nginx, it refuses bodies above 1 MiB.
async fn proxy(main: &Running, staging: &Running) -> String {
    let (main, staging) = (main.url(), staging.url());
    let http = hyper_util::client::legacy::Client::builder(TokioExecutor::new()).build_http();
    let pass = async move |request: Request| {
        let (mut head, body) = request.into_parts();
        let body = axum::body::to_bytes(body, usize::MAX).await.expect("a body");
        if body.len() > 1 << 20 {
            return Err(StatusCode::PAYLOAD_TOO_LARGE);
        }
        let path = head.uri.to_string();
        let (server, path) = path
            .strip_prefix("/staging")
            .map_or((&main, &*path), |rest| (&staging, rest));
        head.uri = format!("{server}{path}").parse().expect("a URL");
        let reply = http.request(Request::from_parts(head, Body::from(body))).await;
        reply.map_err(|_| StatusCode::BAD_GATEWAY)
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0")
        .await
        .expect("a free port");
    let url = format!("http://{}", listener.local_addr().expect("its address"));
    tokio::spawn(axum::serve(listener, axum::Router::new().fallback(pass)).into_future());
    url
}

#[tokio::test(flavor = "multi_thread")]
async fn behind_a_proxy_commands_reach_the_server_of_their_path() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().expect("a folder"));
    let main = Running::start(config(dirs[0].path(), "")).await.expect("starts");
    let staging = Running::start(config(dirs[1].path(), "")).await.expect("starts");
    let proxy = proxy(&main, &staging).await;
    let at = async |path: &str, arguments: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_orion"));
        command
            .args(["db", "--url", &format!("{proxy}{path}")])
            .args(arguments);
        output_of(command).await
    };
    let file = dirs[0].path().join("file.db");
    let fill = "CREATE TABLE t AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 1500) \
                SELECT randomblob(1000) FROM n";
    Connection::open(&file)
        .and_then(|file| file.execute_batch(fill))
        .expect("a file");
    for (running, name) in [(&main, "app"), (&main, "other"), (&staging, "other")] {
        running.create(name).await;
    }
    for path in ["/staging/", "/staging/other/"] {
        assert_done(&at(path, &["import", "app", &file.to_string_lossy()]).await);
        let count = staging.run("app", "SELECT count(*) FROM t").await;
        assert_eq!(count.expect("it is there"), [[orion_api::Value::Integer(1500)]]);
        assert_done(&at(path, &["drop", "app"]).await);
        staging.run("app", "SELECT 1").await.expect_err("dropped");
        main.run("app", "SELECT 1").await.expect("it stays");
    }
    assert_refused(&at("/stagin/", &["drop", "app"]).await, "nothing was dropped");
    for _ in 0..2 {
        assert_done(&at("/other/", &["drop", "app"]).await);
    }
    main.run("app", "SELECT 1").await.expect_err("dropped");
    staging.stop().await;
    assert_refused(&at("/staging/", &["drop", "other"]).await, "502");
    main.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_becomes_a_database_and_a_database_a_file() {
    let dir = tempfile::tempdir().expect("a folder");
    let running = Running::start(config(dir.path(), "")).await.expect("starts");
    let (source, copy) = (dir.path().join("source.db"), dir.path().join("copy.db"));
    let before = Connection::open(&source).expect("a file");
    before
        .execute_batch("PRAGMA journal_mode=WAL; PRAGMA foreign_keys=OFF")
        .expect("set");
    before.execute_batch(CONTENT).expect("filled");
    // It stays open, as that of an application that runs.
    let imported = orion_db(&running, &["import", "shop"], &source).await;
    assert_done(&imported);
    let again = orion_db(&running, &["import", "shop"], &source).await;
    assert!(
        !again.status.success(),
        "nothing is written into a database that is there"
    );
    let exported = orion_db(&running, &["export", "shop"], &copy).await;
    assert_done(&exported);
    let after = Connection::open(&copy).expect("a file");
    for sql in [
        "PRAGMA integrity_check",
        "PRAGMA user_version",
        "PRAGMA application_id",
        "SELECT type, name, tbl_name, sql FROM sqlite_schema WHERE name NOT LIKE 'search%' ORDER BY name",
        "SELECT * FROM sqlite_sequence",
        "SELECT * FROM post ORDER BY id",
        "SELECT * FROM author",
        "SELECT rowid, * FROM \"odd \"\" name\"",
        "SELECT rowid FROM search WHERE search MATCH 'word77 OR word29999'",
    ] {
        assert!(shown(&before, sql) == shown(&after, sql), "{sql}");
    }
    let again = orion_db(&running, &["export", "shop"], &copy).await;
    assert!(!again.status.success(), "no file is written over");
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_in_the_default_mode_is_copied_to_the_last_byte() {
    let dir = tempfile::tempdir().expect("a folder");
    let running = Running::start(config(dir.path(), "")).await.expect("starts");
    let (source, copy) = (dir.path().join("source.db"), dir.path().join("copy.db"));
    let before = Connection::open(&source).expect("a file");
    // Edge cases: text in the wrong encoding, a sequence without its table, a view that ends in a comment,
    // settings of an index, and rows whose index pages are far larger than their text.
    let filled = before.execute_batch(
        "PRAGMA foreign_keys=OFF;
         CREATE TABLE t (v); INSERT INTO t VALUES (CAST(x'636166e9' AS TEXT));
         CREATE TABLE gone (id INTEGER PRIMARY KEY AUTOINCREMENT); INSERT INTO gone VALUES (5); DROP TABLE gone;
         CREATE VIEW w AS SELECT * FROM t -- all of it
         ; CREATE VIRTUAL TABLE f USING fts5(v); INSERT INTO f(f, rank) VALUES ('rank', 'bm25(5.0)'); INSERT INTO f VALUES ('a word');
         CREATE VIRTUAL TABLE boxes USING rtree(id, x0, x1, +label);
         CREATE TABLE keys (k BLOB PRIMARY KEY, l BLOB UNIQUE);
         INSERT INTO keys WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 20000)
             SELECT randomblob(16), randomblob(16) FROM n",
    );
    filled.expect("filled");
    let small = ["import", "shop", "--as-sql", "--transaction-bytes", "1000000"];
    let imported = orion_db(&running, &small, &source).await;
    assert_done(&imported);
    let exported = orion_db(&running, &["export", "shop"], &copy).await;
    assert_done(&exported);
    let after = Connection::open(&copy).expect("a file");
    for sql in [
        "PRAGMA integrity_check",
        "SELECT hex(v), typeof(v) FROM w",
        "SELECT rowid, * FROM keys ORDER BY rowid",
        "SELECT * FROM f WHERE f MATCH 'word'",
        "SELECT k, v FROM f_config",
        "SELECT name, sql FROM sqlite_schema WHERE type = 'index' ORDER BY name",
    ] {
        assert!(shown(&before, sql) == shown(&after, sql), "{sql}");
    }
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_that_are_larger_than_a_request_as_sql_are_imported() {
    let dir = tempfile::tempdir().expect("a folder");
    let running = Running::start(config(dir.path(), "")).await.expect("starts");
    let (source, copy) = (dir.path().join("source.db"), dir.path().join("copy.db"));
    let before = Connection::open(&source).expect("a file");
    let filled = before.execute_batch(
        "CREATE TABLE t (a, b, c);
         INSERT INTO t VALUES (1, randomblob(17000000), 'é' || hex(randomblob(1000)) || CAST(x'00ff' AS TEXT));
         INSERT INTO t VALUES (printf('%.*c', 6000000, char(1)), x'', NULL)",
    );
    filled.expect("filled");
    assert_done(&orion_db(&running, &["import", "shop", "--as-sql"], &source).await);
    assert_done(&orion_db(&running, &["export", "shop"], &copy).await);
    let after = Connection::open(&copy).expect("a file");
    assert_eq!(shown(&after, "SELECT name FROM sqlite_schema").len(), 1);
    let attached = after.execute("ATTACH ? AS source", [source.to_str()]);
    attached.expect("attached");
    let same = "SELECT count(*) FROM main.t m JOIN source.t s ON (m.rowid, m.a, m.b, m.c) IS (s.rowid, s.a, s.b, s.c)";
    assert_eq!(shown(&after, same), ["Integer(2)"]);
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn content_that_cannot_be_copied_as_sql_is_reported_and_copied_by_page() {
    let dir = tempfile::tempdir().expect("a folder");
    let running = Running::start(config(dir.path(), "")).await.expect("starts");
    for (number, (content, said)) in [
        (
            "CREATE TABLE page_content (id INTEGER PRIMARY KEY, text); CREATE VIRTUAL TABLE page USING fts5(text, content='page_content')",
            "page_content",
        ),
        (
            "CREATE VIRTUAL TABLE f USING fts5(v, content=''); INSERT INTO f (rowid, v) VALUES (1, 'a word')",
            "does not keep its texts",
        ),
        (
            "CREATE VIRTUAL TABLE f USING fts5(path UNINDEXED, v, content='', contentless_unindexed=1); INSERT INTO f (rowid, path, v) VALUES (1, '/a', 'a word')",
            "does not keep its texts",
        ),
        (
            "CREATE TABLE t (v); INSERT INTO t VALUES (1); PRAGMA writable_schema=ON; UPDATE sqlite_schema SET sql = 'CREATE TABLE t (caf' || x'e9' || ')'",
            "text that is not UTF-8",
        ),
        (
            "CREATE VIRTUAL TABLE f USING fts4(v, content=''); INSERT INTO f (docid, v) VALUES (1, 'a word')",
            "f does not keep its texts",
        ),
        (
            "CREATE VIRTUAL TABLE f USING fts4(v, content='', matchinfo=fts3); INSERT INTO f (docid, v) VALUES (1, 'a word')",
            "f does not keep its texts",
        ),
        (
            "CREATE TABLE t (v); INSERT INTO t VALUES (NULL); PRAGMA writable_schema=ON;
             UPDATE sqlite_schema SET sql = 'CREATE TABLE t (v NOT NULL ON CONFLICT IGNORE)'",
            "NOT NULL constraint failed",
        ),
        ("CREATE VIRTUAL TABLE f USING fts5(v, content=gone)", "no such table: main.gone"),
        (
            "CREATE VIRTUAL TABLE boxes USING rtree(id, x0, x1, +label); CREATE INDEX by_label ON boxes_rowid (a0)",
            "the index by_label",
        ),
    ]
    .into_iter()
    .enumerate()
    {
        let file = dir.path().join(format!("{number}.db"));
        let made = Connection::open(&file).expect("a file").execute_batch(content);
        made.expect("filled");
        let refused = orion_db(&running, &["import", "shop", "--as-sql"], &file).await;
        assert_refused(&refused, said);
        running.run("shop", "SELECT 1").await.expect_err("nothing stays");
        assert_arrives_page_for_page(&running, &format!("pages-{number}"), &file).await;
    }
    running.stop().await;
}

/// Imports and exports a file, and compares all bytes after SQLite's header.
async fn assert_arrives_page_for_page(running: &Running, name: &str, file: &Path) {
    let copy = file.with_extension("copy");
    assert_done(&orion_db(running, &["import", name], file).await);
    assert_done(&orion_db(running, &["export", name], &copy).await);
    let [before, after] = [file, &copy].map(|path| std::fs::read(path).expect("read"));
    assert!(before[100..] == after[100..], "{name} differs");
}

#[tokio::test(flavor = "multi_thread")]
async fn imported_databases_of_every_layout_take_writes_and_survive_a_restart() {
    let dir = tempfile::tempdir().expect("a folder");
    let running = Running::start(config(dir.path(), "")).await.expect("starts");
    let layouts = [
        "page_size=512",
        "page_size=65536",
        "auto_vacuum=FULL",
        "journal_mode=WAL",
        "encoding='UTF-16'",
    ];
    let rows = "CREATE TABLE t (v); INSERT INTO t WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n \
                LIMIT 3000) SELECT 'é' || hex(randomblob(500)) FROM n; DELETE FROM t WHERE rowid > 2000";
    for (number, layout) in layouts.iter().enumerate() {
        let (name, file) = (format!("db{number}"), dir.path().join(format!("{number}.db")));
        let made =
            Connection::open(&file).and_then(|file| file.execute_batch(&format!("PRAGMA {layout}; {rows}")));
        made.expect("filled");
        match layout.contains("UTF-16") {
            true => assert_done(&orion_db(&running, &["import", &name], &file).await),
            false => assert_arrives_page_for_page(&running, &name, &file).await,
        }
        running
            .run(&name, "DELETE FROM t WHERE rowid <= 500")
            .await
            .expect(layout);
    }
    running.stop().await;
    let running = Running::start(config(dir.path(), "")).await.expect("starts");
    for (number, layout) in layouts.iter().enumerate() {
        let sql = "SELECT count(*) || (SELECT * FROM pragma_integrity_check) FROM t WHERE v LIKE 'é%'";
        let found = running.run(&format!("db{number}"), sql).await.expect(layout);
        assert_eq!(found, [[orion_api::Value::Text("1500ok".to_owned())]], "{layout}");
    }
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_with_a_damaged_page_leaves_no_database() {
    let dir = tempfile::tempdir().expect("a folder");
    let running = Running::start(config(dir.path(), "")).await.expect("starts");
    let file = dir.path().join("damaged.db");
    let made = Connection::open(&file).and_then(|file| file.execute_batch("CREATE TABLE t AS SELECT 1"));
    made.expect("filled");
    let mut bytes = std::fs::read(&file).expect("read");
    bytes[4096..].fill(0xff);
    std::fs::write(&file, bytes).expect("damaged");
    assert_refused(
        &orion_db(&running, &["import", "shop"], &file).await,
        "the file is damaged",
    );
    assert_eq!(running.client.all_databases(true).await.expect("listed"), []);
    running.create("shop").await;
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_that_is_cut_is_refused() {
    let dir = tempfile::tempdir().expect("a folder");
    let running = Running::start(config(dir.path(), "")).await.expect("starts");
    let file = dir.path().join("cut.db");
    let content = "CREATE TABLE t (v); INSERT INTO t VALUES ('the last bytes of the file')";
    Connection::open(&file)
        .expect("a file")
        .execute_batch(content)
        .expect("filled");
    let whole = std::fs::read(&file).expect("read");
    std::fs::write(&file, &whole[..whole.len() - 4]).expect("cut");
    let refused = orion_db(&running, &["import", "shop"], &file).await;
    assert_refused(&refused, "cut short");
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_that_a_damaged_index_lacks_are_imported() {
    let dir = tempfile::tempdir().expect("a folder");
    let running = Running::start(config(dir.path(), "")).await.expect("starts");
    let (source, copy) = (dir.path().join("source.db"), dir.path().join("copy.db"));
    let content = "CREATE TABLE t (a INT, wide TEXT AS (printf('%100d', a)) STORED); INSERT INTO t VALUES (1), (2);
                   CREATE INDEX i ON t (a) WHERE a < 2;
                   PRAGMA writable_schema=ON; UPDATE sqlite_schema SET sql = 'CREATE INDEX i ON t (a)' WHERE name = 'i'";
    Connection::open(&source)
        .expect("a file")
        .execute_batch(content)
        .expect("filled");
    let refused = orion_db(&running, &["import", "shop"], &source).await;
    assert_refused(&refused, "--as-sql");
    assert_done(&orion_db(&running, &["import", "shop", "--as-sql"], &source).await);
    assert_done(&orion_db(&running, &["export", "shop"], &copy).await);
    let after = Connection::open(&copy).expect("a file");
    assert_eq!(shown(&after, "SELECT a FROM t"), ["Integer(1)", "Integer(2)"]);
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_exported_beside_the_journal_of_another_file() {
    let dir = tempfile::tempdir().expect("a folder");
    let running = Running::start(config(dir.path(), "")).await.expect("starts");
    running.create("shop").await;
    for (name, left) in [("a.db", "a.db-wal"), ("b.db", "b.db-journal")] {
        std::fs::write(dir.path().join(left), "of another").expect("written");
        let file = dir.path().join(name);
        assert_refused(&orion_db(&running, &["export", "shop"], &file).await, left);
        assert!(!file.exists());
    }
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_import_leaves_nothing() {
    let dir = tempfile::tempdir().expect("a folder");
    let running = Running::start(config(dir.path(), "")).await.expect("starts");
    let file = dir.path().join("no.db");
    std::fs::write(
        &file,
        "this is a text, and no database at all: SQLite says so".repeat(100),
    )
    .expect("written");
    let refused = orion_db(&running, &["import", "shop"], &file).await;
    assert_refused(&refused, "not a database");
    assert!(
        running
            .client
            .all_databases(false)
            .await
            .expect("listed")
            .is_empty()
    );
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_writes_into_no_later_database_of_its_name() {
    let dir = tempfile::tempdir().expect("a folder");
    let running = Running::start(config(dir.path(), "")).await.expect("starts");
    let file = dir.path().join("shop.db");
    let locked = Connection::open(&file).expect("a file");
    let lock = "CREATE TABLE t (v); BEGIN EXCLUSIVE";
    locked.execute_batch(lock).expect("the import must wait");
    let makes_anew = async {
        let (client, name) = (&running.client, "shop".parse().expect("a name"));
        let made = async { while client.get_database(&name).await.is_err() {} };
        tokio::time::timeout(TIMEOUT, made).await.expect("it is made");
        client.drop_database(&name).await.expect("dropped");
        running.create("shop").await;
        drop(locked);
    };
    let (ended, ()) = tokio::join!(
        orion_db(&running, &["import", "shop", "--as-sql"], &file),
        makes_anew
    );
    assert_refused(&ended, "nothing was imported");
    running
        .run("shop", "CREATE TABLE t (v)")
        .await
        .expect("it is not there");
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_import_leaves_nothing() {
    interrupt_an_import("--default-signal=HUP", &[Signal::INT], "SIGINT").await;
    interrupt_an_import("--default-signal=HUP", &[Signal::HUP], "SIGHUP").await;
    interrupt_an_import("--ignore-signal=HUP", &[Signal::HUP, Signal::INT], "SIGINT").await;
}

/// `hangup` is an option of `env`.
async fn interrupt_an_import(hangup: &str, signals: &[Signal], ended_by: &str) {
    let dir = tempfile::tempdir().expect("a folder");
    let running = Running::start(config(dir.path(), "")).await.expect("starts");
    let file = dir.path().join("shop.db");
    let locked = Connection::open(&file).expect("a file");
    let lock = "CREATE TABLE t (v); BEGIN EXCLUSIVE";
    locked
        .execute_batch(lock)
        .expect("the import cannot end before the signal");
    let import = Command::new("env")
        .args([hangup, env!("CARGO_BIN_EXE_orion")])
        .args(["db", "--url", &running.url(), "import", "shop", "--as-sql"])
        .arg(&file)
        .stderr(Stdio::piped())
        .spawn()
        .expect("it runs");
    let (client, name) = (&running.client, "shop".parse().expect("a name"));
    let made = async { while client.get_database(&name).await.is_err() {} };
    tokio::time::timeout(TIMEOUT, made).await.expect("it is made");
    for signal in signals {
        kill_process(Pid::from_child(&import), *signal).expect("it is there");
    }
    let ended = tokio::task::spawn_blocking(|| import.wait_with_output()).await;
    let said = ended.expect("no panic").expect("it ends").stderr;
    let said = String::from_utf8_lossy(&said);
    assert!(
        said.contains(&format!("nothing was imported: interrupted by {ended_by}")),
        "{said}"
    );
    let left = client.all_databases(false).await.expect("the list");
    assert!(left.iter().all(|database| database.name != name), "{left:?}");
    running.stop().await;
}
