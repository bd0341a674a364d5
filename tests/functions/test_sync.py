"""Turso Sync, with pyturso."""

import pytest
import servers
import turso.sync


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with servers.group(tmp_path_factory.mktemp("group")) as nodes:
        yield nodes


def rows(client, sql="SELECT * FROM t ORDER BY id"):
    return [tuple(row) for row in client.execute(sql).fetchall()]


def write(client, sql, *args):
    client.execute(sql, args)
    client.commit()


def test_two_clients_agree_through_failovers_a_move_and_a_restore(nodes, tmp_path, rng):
    first = nodes[0]
    first.db("groups", "create", "other")
    db = first.create("notes", "--group", "default")
    clients = [turso.sync.connect(str(tmp_path / f"{n}.db"), f"{it.url}/notes") for n, it in enumerate(nodes[:2])]
    write(clients[0], "CREATE TABLE t (id TEXT PRIMARY KEY, n INTEGER, data BLOB)")
    clients[0].push()
    assert clients[1].pull()
    expected = {}

    def exchange():
        for number, client in enumerate(clients):
            for _ in range(40):
                id = f"{number}-{rng.randrange(30)}"
                write(client, "DELETE FROM t WHERE id = ?", id)
                expected.pop(id, None)
                if rng.random() < 0.7:
                    expected[id] = (id, rng.randrange(2**62), rng.randbytes(rng.randrange(1, 6000)))
                    write(client, "INSERT INTO t VALUES (?, ?, ?)", *expected[id])
        for step in [it.push for it in clients] + [it.pull for it in clients]:
            servers.eventually(step)
        assert [rows(it) for it in clients] == [sorted(expected.values())] * 2
        assert db.rows("SELECT * FROM t ORDER BY id") == sorted(expected.values())

    for fault in [*(it.crash for it in nodes), lambda: first.db("move", "notes", "--target-group", "other")]:
        exchange()
        fault()
    exchange()
    version, earlier = first.json("GET /_orion/v1/databases/notes")["version"], dict(expected)
    exchange()
    first.db("restore", "notes", "--in-place", "--at", f"v{version}")
    expected = earlier
    for client in clients:
        assert client.pull()
        assert rows(client) == sorted(expected.values())
    exchange()
    assert [rows(it, "PRAGMA integrity_check") for it in clients] == [[("ok",)]] * 2


def test_a_pull_after_one_changed_row_is_small(db, tmp_path):
    db.script("CREATE TABLE t (id INTEGER PRIMARY KEY, n); INSERT INTO t SELECT value, 0 FROM generate_series(1, 200000)")
    client = turso.sync.connect(str(tmp_path / "local.db"), db.url)
    before = client.stats().network_received_bytes
    db.rows("UPDATE t SET n = 1 WHERE id = 5000")
    assert client.pull()
    received = client.stats().network_received_bytes - before
    print(f"a pull of {received} bytes")
    assert rows(client, "SELECT id FROM t WHERE n") == [(5000,)] and received < 20 * 1024
    assert not client.pull()


@pytest.mark.parametrize(
    "strategy",
    [turso.sync.PartialSyncPrefixBootstrap(length=16384), turso.sync.PartialSyncQueryBootstrap(query="SELECT * FROM t WHERE id < 9")],
)
def test_a_partial_replica_keeps_reading_its_own_version(db, tmp_path, strategy):
    db.script("CREATE TABLE t (id INTEGER PRIMARY KEY, n, data)")
    db.script("INSERT INTO t SELECT value, 1, randomblob(900) FROM generate_series(1, 2000)")
    partial = turso.sync.PartialSyncOpts(bootstrap_strategy=strategy)
    client = turso.sync.connect(str(tmp_path / "local.db"), db.url, partial_sync_experimental=partial)
    assert client.stats().network_received_bytes < 100_000
    db.script("UPDATE t SET n = 2 WHERE id > 1000; DELETE FROM t WHERE id > 1900")
    assert rows(client, "SELECT sum(n) FROM t") == [(2000,)]
    assert client.pull()
    assert rows(client, "SELECT sum(n) FROM t") == [(2800,)]


SHOP = """
CREATE TABLE account (id TEXT PRIMARY KEY, balance INTEGER);
CREATE TABLE payment (id TEXT PRIMARY KEY, amount INTEGER, account REFERENCES account ON DELETE CASCADE ON UPDATE CASCADE);
CREATE TRIGGER book AFTER INSERT ON payment BEGIN UPDATE account SET balance = balance + new.amount; END;
CREATE TABLE note (text);
CREATE TRIGGER bonus AFTER INSERT ON account WHEN new.balance = 7 BEGIN UPDATE account SET balance = 8 WHERE id = new.id; END;
INSERT INTO account VALUES ('a', 0); INSERT INTO payment VALUES ('p', 5, 'a'); INSERT INTO note VALUES ('one'), ('two')
"""


@pytest.mark.parametrize(
    ("statements", "refusal"),
    [
        (["INSERT INTO payment VALUES ('q', 10, 'a')"], "trigger book"),
        (["INSERT INTO account VALUES ('b', 7)"], None),
        (["INSERT OR REPLACE INTO account VALUES ('a', 1)"], None),
        (["PRAGMA foreign_keys = ON", "UPDATE account SET id = 'b'"], None),
        (["PRAGMA foreign_keys = ON", "DELETE FROM account"], None),
        (["INSERT INTO note VALUES ('three')", "UPDATE account SET id = 'b'"], "rows of payment have no parent"),
        (["UPDATE account SET balance = 1", "DELETE FROM note WHERE text = 'two'"], "primary key"),
    ],
)
def test_a_push_gives_the_server_the_rows_of_the_client_or_none(db, tmp_path, statements, refusal):
    db.script(SHOP)
    client = turso.sync.connect(str(tmp_path / "local.db"), db.url)
    queries = [f"SELECT * FROM {table} ORDER BY 1" for table in ("account", "payment", "note")]
    expected = [rows(client, query) for query in queries]
    for sql in statements:
        write(client, sql)
    if refusal:
        with pytest.raises(Exception, match=refusal):
            client.push()
    else:
        client.push()
        expected = [rows(client, query) for query in queries]
    assert [db.rows(query) for query in queries] == expected


def test_a_push_cascades_for_a_client_whose_foreign_keys_are_off(db, tmp_path):
    db.script(SHOP)
    client = turso.sync.connect(str(tmp_path / "local.db"), db.url)
    write(client, "DELETE FROM account")
    client.push()
    client.pull()
    assert db.rows("SELECT * FROM payment") == rows(client, "SELECT * FROM payment") == []
