"""Advisory locks and notifications against PostgreSQL's, and live queries, webhooks and schedules under faults."""

import collections
import concurrent.futures
import contextlib
import http.server
import itertools
import json
import threading
import time
import urllib.parse

import psycopg
import pytest
import servers
import standardwebhooks


@pytest.fixture(scope="module")
def receiver():
    """Checks each request with the secret `key`, and refuses every fifth."""
    requests = itertools.count()

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            body = self.rfile.read(int(self.headers["content-length"]))
            message = standardwebhooks.Webhook(server.key).verify(body, dict(self.headers))
            accepts = next(requests) % 5 != 0
            server.events.extend(message["data"]["events"] if accepts else [])
            self.send_response(204 if accepts else 503)
            self.end_headers()

        def log_message(self, *_):
            pass

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        server.events, server.url = [], f"http://127.0.0.1:{server.server_port}/hooks"
        threading.Thread(target=server.serve_forever).start()
        yield server
        server.shutdown()


@pytest.fixture(scope="module")
def nodes(tmp_path_factory, receiver):
    with servers.group(tmp_path_factory.mktemp("group"), f"webhooks: {{urls: ['{receiver.url}']}}") as nodes:
        yield nodes


@pytest.fixture(params=["postgresql", "orion"])
def connect(request, postgis, nodes):
    """Each call connects to the same database. On Orion, the calls take turns between the nodes."""
    urls = itertools.cycle([f"{postgis[0]}/postgres"] if request.param == "postgresql" else [f"{it.postgres}/default" for it in nodes])
    with contextlib.ExitStack() as stack:
        yield lambda: stack.enter_context(contextlib.closing(psycopg.connect(next(urls), autocommit=True)))


def value(connection, sql, *args):
    return connection.execute(sql, args or None).fetchone()[0]


def test_a_notification_comes_at_commit_and_not_at_rollback(connect):
    listeners, sender = [connect(), connect()], connect()
    for listener in listeners:
        listener.execute("LISTEN jobs")
    with sender.transaction(force_rollback=True):
        sender.execute("NOTIFY jobs, 'rolled back'")
    with sender.transaction():
        for _ in range(2):
            sender.execute("SELECT pg_notify(%s, %s)", ["jobs", "it's ✓"])
        with sender.transaction(force_rollback=True):
            sender.execute("NOTIFY jobs, 'in a savepoint'")
        sender.execute("NOTIFY others")
        assert list(listeners[0].notifies(timeout=0.3)) == []
    sender.execute("NOTIFY JOBS")
    for listener in listeners:
        expected = [("jobs", payload, sender.info.backend_pid) for payload in ["it's ✓", ""]]
        assert list(listener.notifies(timeout=10, stop_after=2)) == expected
    listeners[0].execute("UNLISTEN *")
    sender.execute("NOTIFY jobs, 'last'")
    assert [it.payload for it in listeners[1].notifies(timeout=10, stop_after=1)] == ["last"]
    assert list(listeners[0].notifies(timeout=0.3)) == []


def test_advisory_locks_exclude_share_and_end(connect):
    a, b, c = connect(), connect(), connect()
    assert [value(it, "SELECT pg_try_advisory_lock(%s)", 1) for it in (a, a, b)] == [True, True, False]
    assert value(b, "SELECT pg_try_advisory_lock(0, 1)")
    assert [value(it, "SELECT pg_advisory_unlock(1)") for it in (b, a)] == [False, True]
    assert not value(b, "SELECT pg_try_advisory_lock_shared(1)")
    assert value(a, "SELECT pg_advisory_unlock(1)")
    assert [value(it, "SELECT pg_try_advisory_lock_shared(1)") for it in (b, c)] == [True, True]
    a.execute("SET lock_timeout = 200")
    with pytest.raises(psycopg.errors.LockNotAvailable):
        a.execute("SELECT pg_advisory_lock(1)")
    a.execute("SET lock_timeout = 10000")
    b.execute("SELECT pg_advisory_unlock_all()")
    c.close()
    a.execute("SELECT pg_advisory_lock(1)")
    for rolls_back in (False, True):
        with b.transaction(force_rollback=rolls_back):
            b.execute("SELECT pg_advisory_xact_lock(hashtext(%s))", ["job"])
            assert not value(a, "SELECT pg_try_advisory_xact_lock(hashtext('job'))")
        assert value(a, "SELECT pg_try_advisory_xact_lock(hashtext('job'))")


def test_a_lock_comes_before_a_snapshot_and_takes_a_timeout_as_in_kysely(connect):
    a, b = connect(), connect()
    a.execute("CREATE TABLE locked (n int)")
    for sql in ["BEGIN ISOLATION LEVEL REPEATABLE READ", "SELECT pg_advisory_xact_lock(31)", "SELECT * FROM locked"]:
        a.execute(sql)
    lock = "with t as (select set_config('lock_timeout', '200', true) as v) select pg_advisory_lock(31) from t"
    with pytest.raises(psycopg.errors.LockNotAvailable):
        b.execute(lock)
    a.execute("INSERT INTO locked VALUES (1); COMMIT")
    granted = b.execute(lock)
    assert (granted.fetchall(), [it.name for it in granted.description]) == ([("",)], ["pg_advisory_lock"])


def test_a_deadlock_fails_one_of_its_connections(connect):
    def wait(connection, key):
        try:
            connection.execute("SELECT pg_advisory_lock(%s)", [key])
            return "granted"
        except psycopg.errors.DeadlockDetected:
            return "deadlock"
        finally:
            connection.execute("SELECT pg_advisory_unlock_all()")

    connections = [connect(), connect()]
    for connection, key in zip(connections, [11, 12], strict=True):
        connection.execute("SELECT pg_advisory_lock(%s)", [key])
    with concurrent.futures.ThreadPoolExecutor() as pool:
        assert sorted(pool.map(wait, connections, [12, 11])) == ["deadlock", "granted"]


def test_an_advisory_lock_guards_a_counter(connect):
    def count(connection):
        for _ in range(10):
            with connection.transaction():
                connection.execute("SELECT pg_advisory_xact_lock(21)")
                connection.execute("UPDATE guarded SET n = %s", [value(connection, "SELECT n FROM guarded") + 1])

    connections = [connect() for _ in range(4)]
    connections[0].execute("CREATE TABLE guarded (n int); INSERT INTO guarded VALUES (0)")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(count, connections))
    assert value(connections[0], "SELECT n FROM guarded") == 40


def test_hashtext_is_that_of_postgresql(both, rng):
    for length in range(60):
        text = "".join(rng.choices("abc é✓", k=length))
        assert len({value(it, "SELECT hashtext(%s)", text) for it in both}) == 1, text


class LiveQuery(threading.Thread):
    """Keeps the rows of a query, and subscribes at the next node when its stream ends."""

    def __init__(self, urls, sql):
        super().__init__(daemon=True)
        self.urls, self.sql, self.rows, self.changes, self.stops = urls, sql, [], 0, False
        self.start()

    def run(self):
        for url in itertools.takewhile(lambda _: not self.stops, itertools.cycle(self.urls)):
            with contextlib.suppress(OSError, http.client.HTTPException):
                for line in servers.DIRECT.open(f"{url}/live?sql={urllib.parse.quote(self.sql)}"):
                    if line.startswith(b"data: "):
                        self.apply(json.loads(line[6:]))
            time.sleep(0.05)

    def apply(self, event):
        rows = list(event.get("rows", self.rows))
        for edit in reversed(event.get("removed", [])):
            assert rows.pop(edit["index"]) == edit["row"]
        for edit in event.get("added", []):
            rows.insert(edit["index"], edit["row"])
        self.rows, self.changes = rows, self.changes + ("added" in event)


def test_actions_miss_nothing_through_kills_and_a_move(nodes, receiver, rng):
    first, sql = nodes[0], "SELECT id, n FROM t ORDER BY n DESC, id LIMIT 20"
    first.db("groups", "create", "other")
    db = first.create("chaos", "--group", "default")
    db.script("CREATE TABLE t (id INTEGER PRIMARY KEY, n); CREATE TABLE ticks (due_ms); PRAGMA change_feed = on")
    first.json("PUT /chaos/webhooks/w", {"url": receiver.url})
    receiver.key = first.json("GET /chaos/webhooks/w/secret")["secret"]
    first.json("PUT /chaos/procedures/tick", {"statements": ["INSERT INTO ticks VALUES (:due_ms)"]})
    began_ms = first.json("PUT /chaos/schedules/s", {"procedure": "tick", "cron": "* * * * * *"})["due_ms"]
    clients = [LiveQuery([f"{it.url}/chaos" for it in nodes[start:] + nodes[:start]], sql) for start in range(3)]

    def faults():
        for fault in [*(it.crash for it in nodes), lambda: first.db("move", "chaos", "--target-group", "other")] + [it.crash for it in nodes]:
            time.sleep(1.5)
            fault()

    with concurrent.futures.ThreadPoolExecutor() as pool:
        chaos = pool.submit(faults)
        while not chaos.done():
            write = rng.choice(["INSERT INTO t (n) VALUES (?)", "UPDATE t SET n = n + id WHERE id % 50 = ?", "DELETE FROM t WHERE n % 200 = ?"])
            with contextlib.suppress(OSError, servers.Refused, http.client.HTTPException):
                rng.choice(nodes).database("chaos").rows(write, rng.randrange(50))
            time.sleep(0.005)
        chaos.result()
    ended_ms = time.time() * 1000

    def is_complete():
        assert db.rows("SELECT max(due_ms) FROM ticks")[0][0] > ended_ms
        first.json("POST /chaos/schedules/s/pause")
        assert first.json("GET /chaos/webhooks/w")["backlog"]["entries"] == 0
        assert [it.rows for it in clients] == [list(map(list, db.rows(sql)))] * 3

    servers.eventually(is_complete)
    assert all(it.is_alive() and it.changes > 20 for it in clients)
    for client in clients:
        client.stops = True
    ticks = [due_ms for (due_ms,) in db.rows("SELECT due_ms FROM ticks ORDER BY rowid")]
    assert ticks == list(range(began_ms, ticks[-1] + 1, 1000))
    # Each event must find the row that the one before it has left.
    copy = collections.defaultdict(collections.Counter)
    for event in {it["id"]: it for it in receiver.events}.values():
        for side, change in [("old", -1), ("new", 1)]:
            if side in event:
                row = tuple(value for column, value in event[side].items() if column != "rowid")
                copy[event["table"]][row] += change
                assert copy[event["table"]][row] in (0, 1), event
    for table in ["t", "ticks"]:
        assert sorted(copy[table].elements()) == sorted(db.rows(f"SELECT * FROM {table}"))
