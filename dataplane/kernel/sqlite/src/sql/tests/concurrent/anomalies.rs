//! None of the anomalies that Martin Kleppmann's Hermitage tests name occurs. The names are those of Atul
//! Adya's thesis.

use super::Database;

const BOTH: &str = "SELECT value FROM test ORDER BY id";

fn database() -> Database {
    Database::with(
        "CREATE TABLE test (id INT PRIMARY KEY, value INT); INSERT INTO test VALUES (1, 10), (2, 20)",
    )
}

fn set(id: i64, value: i64) -> String {
    format!("UPDATE test SET value = {value} WHERE id = {id}")
}

#[test]
fn g0_the_writes_of_two_transactions_do_not_interleave() {
    let database = database();
    let [mut one, mut two] = database.begun();
    one.ok(&set(1, 11));
    two.ok(&set(1, 12));
    one.ok(&set(2, 21));
    one.ok("COMMIT");
    assert_eq!(database.shown(BOTH), "11;21");
    two.ok(&set(2, 22));
    two.ok("COMMIT");
    assert_eq!(database.shown(BOTH), "12;22");
}

#[test]
fn g1a_and_g1b_no_aborted_or_intermediate_value_is_read() {
    for end in ["ROLLBACK", "COMMIT"] {
        let [mut one, mut two] = database().begun();
        one.ok(&set(1, 101));
        assert_eq!(two.integers(BOTH), [10, 20]);
        one.ok(&set(1, 11));
        one.ok(end);
        assert_eq!(two.integers(BOTH), [10, 20]);
        two.ok("COMMIT");
    }
}

#[test]
fn g1c_information_does_not_flow_in_a_circle() {
    let database = database();
    let [mut one, mut two] = database.begun();
    one.ok(&set(1, 11));
    two.ok(&set(2, 22));
    assert_eq!(one.integers("SELECT value FROM test WHERE id = 2"), [20]);
    assert_eq!(two.integers("SELECT value FROM test WHERE id = 1"), [10]);
    one.ok("COMMIT");
    two.conflicts_at("COMMIT");
    assert_eq!(database.shown(BOTH), "11;20");
}

#[test]
fn otv_an_observed_transaction_does_not_vanish() {
    let [mut one, mut two, mut three] = database().begun();
    one.ok(&set(1, 11));
    one.ok(&set(2, 19));
    two.ok(&set(1, 12));
    one.ok("COMMIT");
    assert_eq!(three.integers("SELECT value FROM test WHERE id = 1"), [11]);
    two.ok(&set(2, 18));
    two.ok("COMMIT");
    assert_eq!(three.integers(BOTH), [11, 19]);
    three.ok("COMMIT");
}

#[test]
fn pmp_a_predicate_keeps_its_rows() {
    let [mut one, mut two] = database().begun();
    assert!(one.integers("SELECT id FROM test WHERE value = 30").is_empty());
    two.ok("INSERT INTO test VALUES (3, 30)");
    two.ok("COMMIT");
    assert!(one.integers("SELECT id FROM test WHERE value % 3 = 0").is_empty());
    one.ok("COMMIT");

    let database = database();
    let [mut one, mut two] = database.begun();
    one.ok("UPDATE test SET value = value + 10");
    two.ok("DELETE FROM test WHERE value = 20");
    one.ok("COMMIT");
    assert_eq!(two.integers(BOTH), [10]);
    two.conflicts_at("COMMIT");
    assert_eq!(database.shown(BOTH), "20;30");
}

#[test]
fn p4_no_update_is_lost() {
    let mut clients = database().begun::<2>();
    for client in &mut clients {
        assert_eq!(client.integers("SELECT value FROM test WHERE id = 1"), [10]);
        client.ok(&set(1, 11));
    }
    clients[0].ok("COMMIT");
    clients[1].conflicts_at("COMMIT");

    // A client that has not seen the value does not depend on it.
    let database = database();
    let mut clients = database.begun::<2>();
    for sql in ["UPDATE test SET value = value + 1 WHERE id = 1", "COMMIT"] {
        clients.iter_mut().for_each(|client| drop(client.ok(sql)));
    }
    assert_eq!(database.shown(BOTH), "12;20");
}

#[test]
fn g_single_reads_are_not_skewed() {
    for writes in [false, true] {
        let [mut one, mut two] = database().begun();
        assert_eq!(one.integers("SELECT value FROM test WHERE id = 1"), [10]);
        two.ok(&set(1, 12));
        two.ok(&set(2, 18));
        two.ok("COMMIT");
        assert_eq!(one.integers("SELECT value FROM test WHERE id = 2"), [20]);
        if writes {
            one.ok("DELETE FROM test WHERE value = 20");
            one.conflicts_at("COMMIT");
        } else {
            one.ok("COMMIT");
        }
    }
}

#[test]
fn g2_item_and_g2_writes_are_not_skewed() {
    let inserts = [
        "INSERT INTO test VALUES (3, 30)",
        "INSERT INTO test VALUES (4, 42)",
    ]
    .map(str::to_owned);
    for (read, writes) in [
        (BOTH, [set(1, 11), set(2, 21)]),
        ("SELECT id FROM test WHERE value % 3 = 0", inserts),
    ] {
        let mut clients = database().begun::<2>();
        for (client, write) in clients.iter_mut().zip(&writes) {
            client.ok(read);
            client.ok(write);
        }
        clients[0].ok("COMMIT");
        clients[1].conflicts_at("COMMIT");
    }
}

/// The example of Fekete, O'Neil and O'Neil, in which only a reader could see the anomaly.
#[test]
fn g2_with_two_edges_does_not_commit() {
    let [mut one, mut two, mut three] = database().begun();
    assert_eq!(one.integers(BOTH), [10, 20]);
    two.ok("UPDATE test SET value = value + 5 WHERE id = 2");
    two.ok("COMMIT");
    assert_eq!(three.integers(BOTH), [10, 25]);
    three.ok("COMMIT");
    one.ok(&set(1, 0));
    one.conflicts_at("COMMIT");
}
