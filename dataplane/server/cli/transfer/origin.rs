//! Recognizes the dumps of PostgreSQL and MySQL by their first bytes.

use crate::cli::input::decoded;
use anyhow::bail;
use std::io::Read;
use std::path::Path;

/// The bytes that are looked at. A dump's first statement comes after a few comments.
pub(super) const HEAD_BYTES: u64 = 64 << 10;

/// The line that mysqldump prints to standard error, which a redirection often puts into the dump.
pub(super) const WARNING_OF_MYSQLDUMP: &str = "mysqldump: [Warning]";

/// The first bytes of compressed files, and the program that unpacks each.
const COMPRESSED: [(&[u8], &str); 6] = [
    (b"\x1f\x8b", "gunzip"),
    (b"\x28\xb5\x2f\xfd", "unzstd"),
    (b"\xfd7zXZ\0", "unxz"),
    (b"\x04\x22\x4d\x18", "unlz4"),
    (b"BZh91AY&SY", "bunzip2"),
    (b"PK\x03\x04", "unzip"),
];

/// Each dump of MySQL has one of these, and SQLite accepts none.
const NOT_IN_SQLITE: [&str; 6] = [
    "engine=",
    "engine =",
    "\nlock tables",
    "\nset ",
    "\nuse ",
    "\ndelimiter ",
];

/// The server whose dialect a dump has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    Postgres,
    Mysql,
}

impl Origin {
    /// The first statement of such a dump is a setting, which SQLite lacks. So a script that was converted for
    /// SQLite is not mistaken for one, even if it has kept the comments.
    pub(super) fn of(head: &[u8]) -> Option<Origin> {
        let mut text = Vec::new();
        decoded(head, None).ok()?.read_to_end(&mut text).ok()?;
        let text = String::from_utf8_lossy(&text).to_ascii_lowercase();
        let has = |signs: &[&str]| signs.iter().any(|sign| text.contains(sign));
        let first = first_statement(&text);
        let starts = |words: &[&str]| words.iter().any(|word| first.starts_with(word));
        // A dump may be cut off before its first statement.
        let is_setting =
            first.is_empty() || starts(&["set ", "set\t", "create database ", "drop database ", "use "]);
        if starts(&["\\restrict", "\\connect", "\\set ", "select pg_catalog."])
            || (is_setting && has(&["-- postgresql database", "set client_encoding"]))
        {
            return Some(Origin::Postgres);
        }
        // SQLite ignores conditional comments, so a converted script may have kept those too.
        let is_converted = has(&["create ", "pragma "]) && !has(&NOT_IN_SQLITE);
        let is_mysql = (starts(&["/*!", "/*m!"]) && !is_converted)
            || (is_setting && has(&["-- mysql dump", "-- mariadb dump"]))
            || (is_setting && !first.is_empty() && has(&["`", "set @", "set names"]));
        is_mysql.then_some(Origin::Mysql)
    }

    /// The wing that has its dialect.
    pub(super) fn wing(self) -> &'static str {
        match self {
            Origin::Postgres => "postgres",
            Origin::Mysql => "mysql",
        }
    }
}

/// The text from the first statement on. MySQL's conditional comments count as statements.
fn first_statement(mut text: &str) -> &str {
    let warning = WARNING_OF_MYSQLDUMP.to_ascii_lowercase();
    loop {
        text = text.trim_start();
        let end = match text.as_bytes() {
            [b'/', b'*', b'!', ..] | [b'/', b'*', b'm', b'!', ..] => return text,
            [b'/', b'*', ..] => "*/",
            [b'-', b'-', ..] | [b'#', ..] => "\n",
            _ if text.starts_with(&warning) => "\n",
            _ => return text,
        };
        text = text.split_once(end).map_or("", |(_, rest)| rest);
    }
}

/// Refuses a compressed file or an archive of pg_dump, with the command that makes it plain.
pub(super) fn check_plain(path: &Path, head: &[u8]) -> anyhow::Result<()> {
    if let Some((_, program)) = COMPRESSED.iter().find(|(start, _)| head.starts_with(start)) {
        bail!("it is compressed\nhelp: unpack it with `{program}`, and import the result");
    }
    if head.starts_with(b"PGDMP") || head.starts_with(b"toc.dat\0") || path.join("toc.dat").exists() {
        bail!(
            "it is an archive of pg_dump, and only the plain format is supported\nhelp: run `pg_restore --file \
             dump.sql {}`, and import dump.sql",
            path.display()
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_statement_decides() {
        let cases = [
            (
                "--\n-- PostgreSQL database dump\n--\n\n\\restrict key\n",
                Some(Origin::Postgres),
            ),
            (
                "SET statement_timeout = 0;\nSET client_encoding = 'UTF8';",
                Some(Origin::Postgres),
            ),
            ("/*M!999999\\- enable the sandbox mode */\n", Some(Origin::Mysql)),
            (
                "mysqldump: [Warning] …\n-- MySQL dump\n/*!40101 SET NAMES utf8 */;",
                Some(Origin::Mysql),
            ),
            (
                "/* by hand */\nSET SQL_MODE = '';\nCREATE TABLE `t` (a int);",
                Some(Origin::Mysql),
            ),
            ("-- PostgreSQL database dump\nCREATE TABLE t (a);", None),
            (
                "-- MySQL dump\nPRAGMA foreign_keys=OFF;\nCREATE TABLE `t` (a);",
                None,
            ),
            ("/*!40101 SET NAMES utf8 */;\nCREATE TABLE `t` (a);", None),
            ("set name,size\na,1\n", None),
            ("-- Create `t` here.\n", None),
            ("-- MySQL dump 10.13", Some(Origin::Mysql)),
        ];
        for (head, origin) in cases {
            assert_eq!(Origin::of(head.as_bytes()), origin, "{head}");
        }
    }
}
