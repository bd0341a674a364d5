//! Clients run random transactions in a random interleaving. Stock SQLite then runs the committed ones in the
//! order of their commits, with the generated ids and random values that the clients saw.

use super::super::fixture::{assert_sound, open_writer};
use super::super::properties::stock;
use super::{Client, Database};
use crate::sql::Value;
use orion_testkit::sql_scripts::{Outcome, Sql};
use orion_testkit::{seed, tier};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

const SCHEMA: &str = "
    CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance INT NOT NULL CHECK (balance >= 0), salt INT);
    CREATE TABLE orders (
        id INTEGER PRIMARY KEY, account INT NOT NULL REFERENCES accounts ON DELETE CASCADE, code INT UNIQUE);
    CREATE TABLE tags (
        account INT REFERENCES accounts DEFERRABLE INITIALLY DEFERRED, tag INT, uses INT, PRIMARY KEY (account, tag)
    ) WITHOUT ROWID;
    CREATE TABLE history (account INT, old INT, new INT);
    CREATE TRIGGER note AFTER UPDATE OF balance ON accounts BEGIN
        INSERT INTO history VALUES (new.id, old.balance, new.balance);
    END;
    CREATE TRIGGER charge BEFORE INSERT ON orders BEGIN
        SELECT RAISE(ABORT, 'too many') WHERE (SELECT count(*) FROM orders WHERE account = new.account) > 3;
        UPDATE accounts SET balance = balance - 5 WHERE id = new.account;
    END;
    WITH RECURSIVE n (id) AS (VALUES (1) UNION ALL SELECT id + 1 FROM n WHERE id < 12)
    INSERT INTO accounts SELECT id, 50, 0 FROM n;";

/// No client sees the rowids of `history`.
const TABLES: [&str; 4] = [
    "SELECT * FROM accounts",
    "SELECT * FROM orders ORDER BY id",
    "SELECT * FROM tags",
    "SELECT * FROM history ORDER BY 1, 2, 3",
];

/// Stands for an id that the server generates. The statement returns it.
const GENERATED: &str = "(NULL)";
/// The statement returns its value.
const RANDOM: &str = "random()";

fn statement(rng: &mut SmallRng) -> String {
    let (a, b, n) = (
        rng.random_range(1..14),
        rng.random_range(1..14),
        rng.random_range(0..40),
    );
    match rng.random_range(0..19) {
        0 | 1 => format!("SELECT balance, salt FROM accounts WHERE id = {a}"),
        2 => format!("SELECT id, code FROM orders WHERE account = {a} ORDER BY id"),
        3 => format!("SELECT count(*), sum(new) FROM history WHERE account = {a}"),
        4 | 5 => format!("UPDATE accounts SET balance = balance + {n} WHERE id = {a}"),
        6 => format!("UPDATE accounts SET balance = balance - {n} WHERE id = {a} RETURNING balance"),
        7 => format!("UPDATE OR FAIL accounts SET balance = balance - {n} WHERE id IN ({a}, {b})"),
        8 => format!("UPDATE accounts SET salt = {RANDOM} WHERE id = {a} RETURNING salt"),
        9 | 10 => format!("INSERT INTO orders VALUES ({GENERATED}, {a}, {n}) RETURNING id"),
        11 => format!("REPLACE INTO orders VALUES ({GENERATED}, {a}, {n}) RETURNING id"),
        12 => format!("INSERT INTO orders SELECT coalesce(max(id), 0) + 1, {a}, NULL FROM orders"),
        13 => format!("DELETE FROM orders WHERE account = {a}"),
        14 => format!("INSERT INTO tags VALUES ({a}, {b} % 2, 1) ON CONFLICT DO UPDATE SET uses = uses + 1"),
        15 => format!("DELETE FROM tags WHERE account = {a}"),
        16 => format!("DELETE FROM accounts WHERE id = {a} AND balance < {n}"),
        17 => format!("INSERT OR IGNORE INTO accounts VALUES ({a}, {n}, 0)"),
        _ => format!("INSERT OR ROLLBACK INTO accounts VALUES ({a} + {n}, 1, 0)"),
    }
}

/// The statements of a transaction, last first.
fn transaction(rng: &mut SmallRng) -> Vec<String> {
    let begin = match rng.random_range(0..10) {
        0 => return vec![statement(rng)],
        1 => "BEGIN IMMEDIATE",
        2 => "BEGIN",
        _ => "BEGIN CONCURRENT",
    };
    let mut statements = vec![begin.to_owned(), statement(rng)];
    for _ in 0..rng.random_range(0..5) {
        statements.push(match rng.random_range(0..16) {
            0 | 1 => "SAVEPOINT s".to_owned(),
            2 => "ROLLBACK TO s".to_owned(),
            3 => "RELEASE s".to_owned(),
            4 if rng.random_bool(0.2) => "SAVEPOINT orion_write_lock".to_owned(),
            _ => statement(rng),
        });
    }
    statements.push(
        if rng.random_bool(0.1) {
            "ROLLBACK"
        } else {
            "COMMIT"
        }
        .to_owned(),
    );
    statements.reverse();
    statements
}

/// A statement for stock SQLite, and what its client saw: the outcome and the number of changed rows.
type Seen = (String, Outcome, Option<u64>);

struct Worker {
    client: Client,
    ahead: Vec<String>,
    seen: Vec<Seen>,
    /// The number of writers that had committed when it took its snapshot.
    snapshot: usize,
    locks_before: usize,
}

#[derive(Default)]
struct History {
    /// Each with the number of writers before it, and whether it is one. A reader's place is that of its
    /// snapshot.
    committed: Vec<((usize, bool), Vec<Seen>)>,
    writers: usize,
    /// Transactions that committed although another writer had committed since their snapshot.
    overtaken: usize,
    conflicts: usize,
}

impl Worker {
    fn step(&mut self, history: &mut History, rng: &mut SmallRng) {
        if self.ahead.is_empty() {
            (self.ahead, self.seen, self.locks_before) = (transaction(rng), Vec::new(), self.client.locks);
        }
        let Some(result) = self.client.attempt(self.ahead.last().unwrap()) else {
            return;
        };
        let mut sql = self.ahead.pop().unwrap().replace("BEGIN CONCURRENT", "BEGIN");
        if self.seen.len() <= 1 {
            self.snapshot = history.writers;
        }
        let is_conflict = result
            .as_ref()
            .is_err_and(|it| it.extended_name() == Some("SQLITE_BUSY_SNAPSHOT"));
        history.conflicts += usize::from(is_conflict);
        let is_alone = self.seen.is_empty() && !sql.starts_with("BEGIN");
        let has_committed = is_alone || (sql == "COMMIT" && result.is_ok());
        let is_over = is_conflict || self.ahead.is_empty() || self.client.connection.is_autocommit();

        let changes = ["INSERT", "UPDATE", "DELETE", "REPLACE"]
            .iter()
            .any(|verb| sql.starts_with(verb));
        let changed = result
            .as_ref()
            .ok()
            .filter(|_| changes)
            .map(|result| result.affected_row_count);
        if let Some(Value::Integer(value)) = result.iter().flat_map(|it| it.rows.iter().flatten()).next() {
            sql = sql
                .replace(GENERATED, &value.to_string())
                .replace(RANDOM, &value.to_string());
        }
        let code = |error: crate::sql::Error| error.extended().unwrap_or_else(|| panic!("{sql}: {error:?}"));
        let outcome = result.map(|result| result.rows).map_err(code);
        self.seen.push((sql, outcome, changed));

        if has_committed {
            let is_writer = self.client.locks > self.locks_before;
            let place = if is_writer { history.writers } else { self.snapshot };
            history.overtaken += usize::from(is_writer && self.snapshot < history.writers);
            history.writers += usize::from(is_writer);
            history
                .committed
                .push(((place, is_writer), std::mem::take(&mut self.seen)));
        } else if is_over {
            self.ahead.clear();
            // It fails where the transaction has ended by itself.
            let _ = self.client.run("ROLLBACK");
        }
    }
}

#[test]
fn stock_sqlite_agrees_with_the_committed_transactions() {
    let (mut overtaken, mut conflicts, mut committed) = (0, 0, 0);
    for seed in seed::of_rounds(tier::pick(20, 1000)) {
        let rng = &mut SmallRng::seed_from_u64(seed);
        let database = Database::with(SCHEMA);
        let mut workers: [Worker; 5] = std::array::from_fn(|_| Worker {
            client: database.client(),
            ahead: Vec::new(),
            seen: Vec::new(),
            snapshot: 0,
            locks_before: 0,
        });
        let mut history = History::default();
        for _ in 0..1500 {
            workers[rng.random_range(0..5)].step(&mut history, rng);
        }
        drop(workers);

        let mut stock = stock();
        stock
            .execute_batch(&format!("PRAGMA foreign_keys = ON; {SCHEMA}"))
            .unwrap();
        history.committed.sort_by_key(|(place, _)| *place);
        for (_, statements) in &history.committed {
            for (sql, outcome, changed) in statements {
                assert_eq!(stock.run(sql), *outcome, "seed {seed}: {sql} in {statements:#?}");
                assert!(
                    changed.is_none_or(|changed| changed == stock.changes()),
                    "seed {seed}: {sql}"
                );
            }
        }
        let mut ours = open_writer(&database.memory);
        for sql in TABLES {
            assert_eq!(ours.run(sql), stock.run(sql), "seed {seed}: {sql}");
        }
        assert_sound(&mut ours);
        overtaken += history.overtaken;
        conflicts += history.conflicts;
        committed += history.committed.len();
    }
    println!("{committed} committed, {overtaken} of them on a newer version; {conflicts} conflicts");
    assert!(overtaken > committed / 5 && conflicts > committed / 50);
}
