//! Importing the dumps of PostgreSQL and MySQL into a server that has no port for either.

use crate::files::{assert_done, assert_refused};
use crate::loading::shown;
use crate::running::{Running, config, output_of};
use std::process::{Command, Output};
use tempfile::TempDir;

const POSTGRES: &str = include_str!("dumps/pg_dump.sql");
const MYSQL: &str = include_str!("dumps/mysqldump.sql");

/// The names in both dumps.
const NAMES: &str = "pêche;it's; -- a\r\npear;two;\n\\connect lines";

struct Site {
    running: Running,
    dir: TempDir,
}

impl Site {
    async fn start(more: &str) -> Site {
        let dir = tempfile::tempdir().expect("a folder");
        let running = Running::start(config(dir.path(), more)).await.expect("starts");
        Site { running, dir }
    }

    /// Imports a file whose name says nothing, and checks that the command leaves no temporary file.
    async fn import(&self, arguments: &[&str], content: impl AsRef<[u8]>) -> Output {
        let file = self.dir.path().join("backup");
        std::fs::write(&file, content).expect("written");
        let temporary = tempfile::tempdir_in(self.dir.path()).expect("a folder");
        let mut command = Command::new(env!("CARGO_BIN_EXE_orion"));
        command.args(["db", "--url", &self.running.url(), "import"]);
        command.args(arguments).arg(file).env("TMPDIR", temporary.path());
        let ended = output_of(command).await;
        assert_eq!(temporary.path().read_dir().expect("listed").count(), 0);
        ended
    }

    async fn assert_has_no_database(&self) {
        assert_eq!(
            self.running.client.all_databases(false).await.expect("listed"),
            []
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn dumps_load_with_their_views_counters_and_triggers() {
    let site = Site::start("").await;
    let from_windows = |dump: &str| format!("\u{feff}{}", dump.replace('\n', "\r\n")).into_bytes();
    let latin1 = POSTGRES.replace("client_encoding = 'UTF8'", "client_encoding = 'LATIN1'");
    let files: [(&[&str], Vec<u8>); 5] = [
        (&["postgres"], POSTGRES.into()),
        (&["postgres-windows"], from_windows(POSTGRES)),
        (
            &["postgres-latin1", "--as-sql"],
            latin1.chars().map(|letter| letter as u8).collect(),
        ),
        (&["mysql"], MYSQL.into()),
        (&["mysql-windows"], from_windows(MYSQL)),
    ];
    for (arguments, content) in files {
        assert_done(&site.import(arguments, content).await);
        let query = async |sql| shown(&site.running, arguments[0], sql).await;
        assert_eq!(query("SELECT name FROM menu").await, NAMES);
        query("INSERT INTO fruit (name) VALUES ('fig')").await;
        assert_eq!(query("SELECT id, name FROM fruit WHERE id > 3").await, "42|FIG");
    }
    assert_refused(&site.import(&["mysql"], MYSQL).await, "already exists");
    site.running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unsupported_objects_are_listed_with_what_needs_them() {
    let site = Site::start("").await;
    let postgres = POSTGRES.replace("FROM public.fruit;", "FROM public.spans;")
        + "CREATE TABLE public.spans (span int4range);\nCOPY public.spans (span) FROM stdin;\n[1,2)\n\\.\n";
    let mysql = MYSQL.replace("from `fruit`", "from `fruit`, `parts`")
        + "CREATE TABLE `parts` (`id` int) PARTITION BY HASH (`id`);\nINSERT INTO `parts` VALUES (1);\n\
           CREATE TABLE `child` (`id` int, FOREIGN KEY (`id`) REFERENCES `parts` (`id`));\n";
    let of_postgres = [
        "line 29: view public.menu: it needs view public.stock of line 42",
        "line 42: view public.stock: it needs table public.spans of line 53",
        "line 53: table public.spans: the type int4range is not supported",
        "line 54: rows of table public.spans: it needs table public.spans of line 53",
    ];
    let of_mysql = [
        "line 33: view menu: it needs view stock of line 37",
        "line 37: view stock: it needs table parts of line 41",
        "line 41: table parts: ",
        "line 42: rows of table parts: it needs table parts of line 41",
        "line 43: table child: it loads, but uses table parts of line 41",
    ];
    let cases = [
        ("postgres", postgres, &of_postgres[..]),
        ("mysql", mysql, &of_mysql[..]),
    ];
    let assert_lists = |ended: &Output, expected: &[&str]| {
        let said = String::from_utf8_lossy(&ended.stderr);
        let listed = Vec::from_iter(said.lines().filter_map(|line| line.strip_prefix("  ")));
        let is_same = listed
            .iter()
            .zip(expected)
            .all(|(line, start)| line.starts_with(start));
        assert!(is_same && listed.len() == expected.len(), "{said}");
    };
    for (name, dump, expected) in &cases {
        let refused = site.import(&[name], dump).await;
        assert_refused(&refused, "help: pass --skip-unsupported");
        assert_lists(&refused, expected);
    }
    site.assert_has_no_database().await;
    for (name, dump, expected) in &cases {
        let skipped = site.import(&[name, "--skip-unsupported"], dump).await;
        assert_done(&skipped);
        assert_lists(&skipped, expected);
        assert_eq!(shown(&site.running, name, "SELECT name FROM fruit").await, NAMES);
        let views = "SELECT name FROM sqlite_schema WHERE name IN ('menu', 'stock')";
        assert_eq!(shown(&site.running, name, views).await, "", "a stand-in is left");
    }
    site.running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dump_that_would_lose_rows_is_refused_even_if_objects_may_be_skipped() {
    let site = Site::start("").await;
    let before = |dump: &str, text: &str| dump.split_once(text).expect(text).0.as_bytes().to_vec();
    let files = [
        (before(POSTGRES, "2\tit's"), "it ends within the rows of a COPY"),
        (
            before(POSTGRES, "INSERT INTO"),
            "it lacks the line \"-- PostgreSQL database dump complete\"",
        ),
        (before(MYSQL, ",\n(2,"), "the statement of line 18 does not end"),
        (before(POSTGRES, "-- Dumped by"), "it has no statement"),
        (before(MYSQL, "UNLOCK"), "it lacks the line \"-- Dump completed\""),
        (
            POSTGRES.replace("2\tit's", "two\tit's").into(),
            "line 35: rows of table public.fruit: invalid input",
        ),
        (
            POSTGRES.replace("'UTF8';", "'SJIS';").into(),
            "make the dump in UTF-8",
        ),
        (
            format!("{POSTGRES}\\i more.sql\n").into(),
            "psql's command \\i is not supported",
        ),
        (
            format!("{MYSQL}USE other;\nCREATE TABLE t (a int);").into(),
            "it has several databases",
        ),
        (b"PGDMP\x01\x10\0".to_vec(), "pg_restore --file"),
        (b"\x1f\x8b\x08\0".to_vec(), "gunzip"),
    ];
    for (content, why) in files {
        assert_refused(&site.import(&["shop", "--skip-unsupported"], content).await, why);
    }
    site.assert_has_no_database().await;
    site.running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_of_an_older_format_level_takes_no_dump() {
    let site = Site::start("upgrade: {finalize: manual}").await;
    let group = "default".parse().expect("a name");
    let raise = async || site.running.client.change_format_level(&group, 6).await.ok();
    crate::moves::eventually("the level is raised", raise).await;
    for arguments in [&["shop"][..], &["shop", "--as-sql"]] {
        assert_refused(&site.import(arguments, POSTGRES).await, "needs format level 7");
    }
    site.assert_has_no_database().await;
    site.running.stop().await;
}
