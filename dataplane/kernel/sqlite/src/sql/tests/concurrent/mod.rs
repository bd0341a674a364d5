//! Tests of concurrent transactions. A [`Client`] takes the write lock for its connection as a stream of the
//! engine does.

mod anomalies;
mod oracle;

use super::fixture::{assert_sound, budget, open_writer, script, shown};
use crate::sql::{Args, Connection, Error, Kind, Options, Role, StatementResult, Value};
use crate::vfs::Numbers;
use crate::vfs::memory::Memory;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

struct Database {
    memory: Memory,
    numbers: Arc<Numbers>,
    is_locked: Arc<AtomicBool>,
}

struct Client {
    connection: Connection,
    has_lock: Arc<AtomicBool>,
    is_locked: Arc<AtomicBool>,
    /// How often it has taken the write lock.
    locks: usize,
}

impl Database {
    fn with(schema: &str) -> Database {
        let memory = Memory::new();
        script(&mut open_writer(&memory), schema);
        Database {
            memory,
            numbers: Arc::default(),
            is_locked: Arc::default(),
        }
    }

    fn client(&self) -> Client {
        let has_lock = Arc::default();
        let options = Options {
            numbers: Arc::clone(&self.numbers),
            ..Options::new(Role::Stream)
        };
        let mut connection = Connection::open(self.memory.stream(&has_lock), options).expect("opens");
        connection.allow_concurrent_transactions();
        Client {
            connection,
            has_lock,
            is_locked: Arc::clone(&self.is_locked),
            locks: 0,
        }
    }

    /// Clients that have each begun a concurrent transaction.
    fn begun<const N: usize>(&self) -> [Client; N] {
        std::array::from_fn(|_| {
            let mut client = self.client();
            client.ok("BEGIN CONCURRENT");
            client
        })
    }

    fn shown(&self, sql: &str) -> String {
        shown(&mut open_writer(&self.memory), sql)
    }
}

impl Client {
    /// Returns `None` if the statement has to wait for another client's write lock.
    fn attempt(&mut self, sql: &str) -> Option<Result<StatementResult, Error>> {
        let mut result = self.connection.execute(sql, &Args::NONE, true, &mut budget());
        if result
            .as_ref()
            .is_err_and(|error| error.kind() == Kind::NeedsWriteLock)
        {
            if self.is_locked.swap(true, Relaxed) {
                return None;
            }
            self.has_lock.store(true, Relaxed);
            self.locks += 1;
            if let Some(replay) = self.connection.end_private_run() {
                self.connection.replay(replay);
            }
            result = self.connection.execute(sql, &Args::NONE, true, &mut budget());
        }
        if self.connection.is_autocommit() && self.has_lock.swap(false, Relaxed) {
            self.is_locked.store(false, Relaxed);
        }
        Some(result)
    }

    #[track_caller]
    fn run(&mut self, sql: &str) -> Result<StatementResult, Error> {
        self.attempt(sql)
            .unwrap_or_else(|| panic!("{sql} waits for the write lock"))
    }

    #[track_caller]
    fn ok(&mut self, sql: &str) -> StatementResult {
        self.run(sql)
            .unwrap_or_else(|error| panic!("{sql:.200}: {error:?}"))
    }

    /// The integers of a result, row by row.
    #[track_caller]
    fn integers(&mut self, sql: &str) -> Vec<i64> {
        let integer = |value| match value {
            Value::Integer(integer) => integer,
            other => panic!("{sql}: {other:?}"),
        };
        self.ok(sql).rows.into_iter().flatten().map(integer).collect()
    }

    #[track_caller]
    fn conflicts_at(&mut self, sql: &str) {
        let error = self.run(sql).expect_err("conflicts");
        assert_eq!(error.extended_name(), Some("SQLITE_BUSY_SNAPSHOT"), "{error:?}");
        self.ok("ROLLBACK");
    }

    fn holds_lock(&self) -> bool {
        self.has_lock.load(Relaxed)
    }
}

const NOTES: &str = "CREATE TABLE notes (id INTEGER PRIMARY KEY, body)";

#[test]
fn a_private_transaction_cannot_commit() {
    let database = Database::with(NOTES);
    let [mut client] = database.begun();
    client.ok("INSERT INTO notes VALUES (1, 'a')");
    database.memory.take_batches();
    // A caller that takes the lock and forgets the replay.
    client.has_lock.store(true, Relaxed);
    let attempts = ["COMMIT", "END", "COMMIT"];
    for sql in attempts {
        let result = client.connection.execute(sql, &Args::NONE, true, &mut budget());
        assert!(result.is_err(), "{sql}");
    }
    assert!(database.memory.take_batches().is_empty());
    assert_eq!(database.shown("SELECT count(*) FROM notes"), "0");
}

#[test]
fn inserts_get_different_ids_and_do_not_conflict() {
    for key in [
        "id INTEGER PRIMARY KEY,",
        "id INTEGER PRIMARY KEY AUTOINCREMENT,",
        "",
    ] {
        let database = Database::with(&format!("CREATE TABLE notes ({key} body)"));
        let [mut first, mut second] = database.begun();
        assert_eq!(
            first.integers("INSERT INTO notes (body) VALUES ('a') RETURNING rowid"),
            [1]
        );
        assert_eq!(
            second
                .ok("INSERT INTO notes (body) VALUES ('b')")
                .last_insert_rowid,
            Some(2)
        );
        database.client().ok("INSERT INTO notes (body) VALUES ('c')");
        assert_eq!(second.integers("SELECT last_insert_rowid()"), [2]);
        second.ok("COMMIT");
        first.ok("COMMIT");
        assert_eq!(
            database.shown("SELECT rowid, body FROM notes"),
            "1|'a';2|'b';3|'c'",
            "{key}"
        );
    }
}

#[test]
fn a_replay_overwrites_no_row_that_has_taken_its_id() {
    for insert in ["INSERT", "REPLACE", "INSERT OR IGNORE"] {
        let database = Database::with(NOTES);
        let [mut client] = database.begun();
        client.ok(&format!("{insert} INTO notes (body) VALUES ('generated')"));
        database.client().ok("INSERT INTO notes VALUES (1, 'chosen')");
        client.conflicts_at("COMMIT");
        assert_eq!(database.shown("SELECT * FROM notes"), "1|'chosen'", "{insert}");
    }
}

#[test]
fn a_lone_client_gets_the_ids_of_sqlite() {
    let database = Database::with(NOTES);
    let mut client = database.client();
    for end in ["ROLLBACK", "COMMIT"] {
        client.ok("BEGIN CONCURRENT");
        assert_eq!(
            client.integers("INSERT INTO notes (body) VALUES (1), (2) RETURNING id"),
            [1, 2]
        );
        client.ok(end);
    }
    client.ok("DELETE FROM notes WHERE id = 2");
    assert_eq!(
        client.integers("INSERT INTO notes (body) VALUES (3) RETURNING id"),
        [2]
    );
}

#[test]
fn the_ids_of_a_statement_are_consecutive() {
    const INSERT: &str =
        "INSERT INTO notes (body) SELECT value FROM json_each('[1,2,3,4,5,6,7,8,9]') RETURNING id";
    let database = Database::with(NOTES);
    let insert = || {
        let [mut client] = database.begun();
        let ids = (0..100).map_while(|_| Some(client.attempt(INSERT)?.ok()?.rows));
        let ids: Vec<_> = ids.collect();
        // The transactions stay open until all have drawn.
        (client, ids)
    };
    let drawn =
        std::thread::scope(|scope| [(); 4].map(|()| scope.spawn(insert)).map(|it| it.join().unwrap()));
    let mut all = std::collections::BTreeSet::new();
    for rows in drawn.iter().flat_map(|(_, statements)| statements) {
        let Value::Integer(first) = rows[0][0] else {
            panic!("{rows:?}")
        };
        assert_eq!(
            *rows,
            Vec::from_iter((first..first + 9).map(|id| vec![Value::Integer(id)]))
        );
        assert!(
            (first..first + 9).all(|id| all.insert(id)),
            "{first} was given twice"
        );
    }
    assert!(all.len() >= 900, "{}", all.len());
}

#[test]
fn the_replay_gets_the_same_time_and_random_values() {
    let database = Database::with(NOTES);
    let [mut client] = database.begun();
    let values =
        "random() || hex(randomblob(8)) || uuid4() || uuid7() || strftime('%f') || unixepoch('subsec')";
    client.ok(&format!("INSERT INTO notes (body) VALUES ({values}), ({values})"));
    let seen = client.ok("SELECT body FROM notes").rows;
    assert_ne!(seen[0], seen[1]);
    std::thread::sleep(std::time::Duration::from_millis(5));
    client.ok("COMMIT");
    assert_eq!(client.ok("SELECT body FROM notes").rows, seen);
}

#[test]
fn a_commit_that_has_conflicted_never_succeeds() {
    let database = Database::with(NOTES);
    let [mut client] = database.begun();
    client.ok("INSERT INTO notes SELECT 1, count(*) FROM notes RETURNING body");
    database.client().ok("INSERT INTO notes VALUES (2, 'other')");
    client.run("COMMIT").expect_err("conflicts");
    client
        .run("INSERT INTO notes VALUES (3, 'late')")
        .expect_err("is lost");
    client.conflicts_at("COMMIT");
    assert_eq!(database.shown("SELECT id FROM notes"), "2");
}

#[test]
fn what_cannot_be_logged_takes_the_write_lock() {
    let long_text = format!("INSERT INTO notes (body) VALUES ('{}')", "x".repeat(700_000));
    for (statements, count) in [
        (vec!["CREATE TABLE more (a)"], 1),
        (vec!["PRAGMA user_version = 3"], 1),
        (vec![long_text.as_str(); 2], 3),
        (vec!["INSERT INTO notes (body) VALUES (zeroblob(20000000))"], 2),
    ] {
        let database = Database::with(NOTES);
        let [mut client] = database.begun();
        client.ok("INSERT INTO notes (body) VALUES ('first')");
        assert!(!client.holds_lock());
        statements.iter().for_each(|sql| drop(client.ok(sql)));
        assert!(client.holds_lock(), "{:.40}", statements[0]);
        client.ok("COMMIT");
        assert_eq!(client.integers("SELECT count(*) FROM notes"), [count]);
        assert_sound(&mut open_writer(&database.memory));
    }
}

#[test]
fn a_change_of_the_schema_is_a_conflict() {
    let database = Database::with(NOTES);
    let [mut client] = database.begun();
    client.ok("INSERT INTO notes VALUES (1, 'a')");
    database.client().ok("ALTER TABLE notes RENAME body TO text");
    client.conflicts_at("COMMIT");
}

#[test]
fn a_database_can_make_concurrent_transactions_its_default() {
    let database = Database::with(NOTES);
    let mut client = database.client();
    for (setting, begin, locks) in [
        ("on", "BEGIN", false),
        ("on", "BEGIN DEFERRED TRANSACTION", false),
        ("on", "BEGIN IMMEDIATE", true),
        ("off", "BEGIN", true),
    ] {
        database
            .client()
            .ok(&format!("PRAGMA concurrent_transactions = {setting}"));
        assert_eq!(
            client.integers("PRAGMA concurrent_transactions"),
            [i64::from(setting == "on")]
        );
        client.ok(begin);
        client.ok("INSERT INTO notes (body) VALUES (1)");
        assert_eq!(client.holds_lock(), locks, "{setting}, {begin}");
        client.ok("COMMIT");
    }
    assert_eq!(database.shown("SELECT count(*) FROM notes"), "4");
}

#[test]
fn a_deferred_foreign_key_is_checked_against_the_newest_rows() {
    let database = Database::with(
        "CREATE TABLE parents (id INTEGER PRIMARY KEY); INSERT INTO parents VALUES (1);
        CREATE TABLE children (parent REFERENCES parents DEFERRABLE INITIALLY DEFERRED)",
    );
    let [mut client] = database.begun();
    client.ok("INSERT INTO children VALUES (1)");
    database.client().ok("DELETE FROM parents");
    let error = client.run("COMMIT").expect_err("fails");
    assert_eq!(error.extended_name(), Some("SQLITE_CONSTRAINT_FOREIGNKEY"));
    client.ok("ROLLBACK");
    assert_eq!(database.shown("SELECT count(*) FROM children"), "0");
}
