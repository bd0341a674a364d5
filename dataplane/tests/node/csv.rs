//! The CSV import: a file is read as its own tool would read it, or refused with the cause.

use crate::files::{assert_done, assert_refused, orion_db};
use crate::loading::{shell, shown};
use crate::running::{Running, config};
use std::process::Output;
use tempfile::TempDir;

/// A server with the database `app`.
struct Site {
    running: Running,
    dir: TempDir,
}

impl Site {
    async fn start() -> Site {
        let dir = tempfile::tempdir().expect("a folder");
        let running = Running::start(config(dir.path(), "")).await.expect("starts");
        running.create("app").await;
        Site { running, dir }
    }

    /// Drops the table `t`, runs `before`, and imports `bytes` into `t`.
    async fn import(&self, before: &str, bytes: impl AsRef<[u8]>, options: &str) -> Output {
        std::fs::write(self.dir.path().join("t.csv"), bytes).expect("written");
        let script = format!("DROP TABLE IF EXISTS t;\n{before}\n.import t.csv t {options}\n");
        shell(&self.running, "app", self.dir.path(), script).await
    }

    /// The names of the columns of `t`, and then its rows.
    async fn table(&self) -> String {
        let names = "SELECT group_concat(name, '|') FROM pragma_table_info('t')";
        let names = shown(&self.running, "app", names).await;
        format!("{names};{}", shown(&self.running, "app", "SELECT * FROM t").await)
    }
}

fn said(ended: &Output) -> String {
    String::from_utf8_lossy(&ended.stderr).into_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn csv_files_are_read_as_spreadsheets_save_them() {
    let site = Site::start().await;
    for (separator, price) in [(",", "\"1,5\""), (";", "1,5"), ("\t", "1,5"), ("|", "1,5")] {
        for (before, end) in [("", "\n"), ("\u{feff}", "\r\n"), ("", "\r")] {
            let rows = [
                "name~price",
                &format!("\"Zoë, \"\"Z\"\"\"~{price}"),
                "",
                "\"two\nlines\"~",
            ];
            let text = format!("{before}{}", rows.join(end)).replace('~', separator);
            let wide = Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));
            for bytes in [text.as_bytes(), &wide] {
                assert_done(&site.import("", bytes, "").await);
                assert_eq!(
                    site.table().await,
                    "name|price;Zoë, \"Z\"|1,5;two\nlines|",
                    "{text:?}"
                );
            }
        }
    }
    for (bytes, options, table) in [
        (&b"a,b\n  \n1,2\n"[..], "", "a|b;1|2"),
        (b"a,b\r\r\nx,y\r\r\nz,w\r\r\n", "", "a|b;x|y;z|w"),
        (b"sep=;\r\na,b;c\r\n", "", "a,b|c;"),
        (b"name\nAnn\n\nBee, B.\nCy\n", "", "name;Ann;;Bee, B.;Cy"),
        (b"a, b\n1, \"x, y\"\n", "", "a|b;1|x, y"),
        (b"a,b\n1, x \n2,12\" mix\n", "", "a|b;1| x ;2|12\" mix"),
        (b",\na,b\n1,2\n,\n3,4\n", "", "a|b;1|2;|;3|4"),
        (b",v\n0,1.5\n1,2\n", "", "column_1|v;0|1.5;1|2"),
        (b"who,n\nAnn,n/a\nBen,3\n", "", "who|n;Ann|n/a;Ben|3"),
        (
            b"a,,A,\"\"\"x\"\"\",a_3\n1,2,3,4,5\n",
            "",
            "a|column_2|A_3_3|\"x\"|a_3;1|2|3|4|5",
        ),
        (b"N, V;B\nM, A;1,5\nB, B;8\n", "", "N, V|B;M, A|1,5;B, B|8"),
        (b"N, V;B, n\nM, A;1,5\n", "--separator ;", "N, V|B, n;M, A|1,5"),
        (
            b"Title\r\n\r\na;\x80\r\n",
            "--skip 2 --encoding windows-1252",
            "a|€;",
        ),
        (b"a,\n1,2\n", "--header on", "a|column_2;1|2"),
        (b"1,2\n", "--header off", "column_1|column_2;1|2"),
        (b"a\tb\n1\t\"x\n2\ty\"\n", "--quotes off", "a|b;1|\"x;2|y\""),
        (b"a\tb\n1\t\"x\n2\ty\"\n", "--quotes on", "a|b;1|x\n2\ty"),
    ] {
        let ended = site.import("", bytes, options).await;
        assert_eq!((said(&ended).as_str(), site.table().await.as_str()), ("", table));
    }
    for (text, warning, table) in [
        ("a,b\n1,2\n,\n,\n", "skipped: 2", "a|b;1|2"),
        ("a,b\nx,2\nTotal,2\n", "line 3 is imported", "a|b;x|2;Total|2"),
        ("a,b\n,kg\nx,1\ny,2\n", "line 2 is imported", "a|b;|kg;x|1;y|2"),
        ("a,b\n1,\"x\n2,y\"\n", "a quote in line 2", "a|b;1|x\n2,y"),
    ] {
        let warned = said(&site.import("", text, "").await);
        assert!(warned.contains(warning), "{warned}");
        assert_eq!(site.table().await, table);
    }
    // The part that is examined for the separator ends within a quoted field.
    let long = format!("\"{}\";1\n", "x,\n".repeat(1000)).repeat(100);
    assert_done(&site.import("", format!("a;b\n{long}"), "").await);
    assert_eq!(shown(&site.running, "app", "SELECT sum(b) FROM t").await, "100");
    site.running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ambiguous_csv_files_are_refused_by_both_imports() {
    let site = Site::start().await;
    for (bytes, cause) in [
        (&b"a,b\n1,2\n3\n"[..], "line 3 has 1 fields"),
        (b"a,b\r\n\"1\r\n\",2\r\n3\r\n", "line 4 has 1 fields"),
        (b"a,b\n1,caf\xe9\n", "line 2 is not UTF-8"),
        (b"\n,\n", "empty"),
        (b"a,b\n1,\"x\n2,y\n", "line 2 opens a quote"),
        (b"a\tb\n1\t\"x\n2\ty\n3\t12\" mix\n", "closes it in line 4"),
        (b"a\tb\n1\t\"x\n2\ty\n3\t12\"\n", "--quotes off"),
        (b"a,b\n1,\"say \\\"x\\\"\"\n", "line 2 opens a quote"),
        (b"a,\"b\" c\n1,2\n", "line 1 opens a quote"),
        (b"a,b\n1,x\n2,\"\n3,\"\n4,y\n", "--quotes off"),
        (b"a,b;c\n1,2;3\n", "--separator"),
        (b"N, V;B, n\nM, A;1,5\n", "--separator"),
        (b"N, V;B;C\nM, A;1\nB, B;2;3\n", "--separator"),
        (b"Sales in 2026\na;b\n1;2\n", "--skip"),
        (b"Sales\nby Ann\nin May\na,b\n1,2\n", "--skip"),
        (b"Stock,\r\n,\r\nitem,count\r\ntea,2\r\n", "--skip 2"),
        (b",Stock,\n,item,count\n,tea,2\n", "--skip 1"),
        (b"Stock in May, 2026\nitem,count\ntea,2\n", "--skip 1"),
        (b"Report,May\n\nname,city\nAnn,Rome\n", "--skip 2"),
        (b"From,ERP\nBy,Ann\n\nitem,count\ntea,2\n", "--skip 3"),
        (b"Who,,Where,\nfirst,last,city,land\nA,B,C,D\n", "--skip 1"),
    ] {
        assert_refused(&site.import("", bytes, "").await, cause);
        assert_eq!(
            shown(&site.running, "app", "SELECT * FROM sqlite_schema").await,
            ""
        );
        let file = site.dir.path().join("t.csv");
        assert_refused(&orion_db(&site.running, &["import", "new"], &file).await, cause);
    }
    site.running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn csv_fields_reach_the_columns_of_an_existing_table() {
    let site = Site::start().await;
    let plain = "CREATE TABLE t (a TEXT, b TEXT);";
    let typed = "CREATE TABLE t (s TEXT, i INTEGER, d DATE, u, k DATE NOT NULL);";
    let tree = "CREATE TABLE t (id INTEGER PRIMARY KEY, boss INTEGER REFERENCES t);";
    for (before, text, table) in [
        (plain, "B ,A,\n1,2,\n", "a|b;2|1"),
        (plain, "1,2\n", "a|b;1|2"),
        (
            "CREATE TABLE t (first_name, zip);",
            "First Name,ZIP\nAnn,x\n",
            "first_name|zip;Ann|x",
        ),
        (&format!("{plain}\n.separator ;"), "1,2;3\n", "a|b;1,2|3"),
        (&format!("{plain}\n.mode tabs"), "1,2\t3\n", "a|b;1,2|3"),
        (".import t.csv t", "p,p\n1,2\n", "p|p_2;1|2;1|2"),
        (
            typed,
            "s,i,d,u,k\nx,,,,\n,\"\",\"\",\"\",1\n",
            "s|i|d|u|k;x|Null|Null|Null|;|Null|Null||1",
        ),
        (tree, "id,boss\n1,2\n2,\n", "id|boss;1|2;2|Null"),
    ] {
        let ended = site.import(before, text, "").await;
        assert_eq!((said(&ended).as_str(), site.table().await.as_str()), ("", table));
    }
    for (before, text, cause) in [
        (plain, "a,c\n1,2\n", "the column \"c\""),
        (plain, "a,a\n1,2\n", "the column \"a_2\""),
        (plain, "Title,\na,b\n1,2\n", "--skip 1"),
        (plain, "a,b,\n1,2,\n3,4,5\n", "line 3 has a value in field 3"),
        (typed, "i;k\n950;x\n12.000;y\n", "line 3: the point in \"12.000\""),
        (plain, "1,2,3\n", "the table has 2 columns"),
        (
            "CREATE TABLE t (a, n REAL NOT NULL);",
            "a,n\nx,1\ny,\n",
            "line 3: NOT NULL",
        ),
        (
            tree,
            "id,boss\n1,1\n2,9\n",
            "rowid 2 refers to a missing row of t",
        ),
    ] {
        assert_refused(&site.import(before, text, "").await, cause);
        assert_eq!(shown(&site.running, "app", "SELECT count(*) FROM t").await, "0");
    }
    // Within a transaction, its COMMIT checks the references.
    let before = format!("{tree}\nBEGIN;");
    assert_refused(&site.import(&before, "1,9\n", "\nCOMMIT;").await, "FOREIGN KEY");
    let warned = said(&site.import(typed, "i;k\n1,5;x\n", "").await);
    assert!(warned.contains("line 2: \"1,5\" is not a number"), "{warned}");
    site.running.stop().await;
}
