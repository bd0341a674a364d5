"""Concurrent transactions on each protocol that has interactive ones, directly and through another group."""

import contextlib
import itertools
import json
import time

import doors
import psycopg
import pymysql
import pytest
from doors import Refused

NUMBERS = itertools.count()
READ, BUMP = "SELECT n FROM counter", "UPDATE counter SET n = n + 1"
# A write that waited for another transaction's lock would take five seconds.
PROMPT = 3


class Hrana:
    conflict, setting = "SQLITE_BUSY_SNAPSHOT", None
    note = "CREATE TABLE note (id INTEGER PRIMARY KEY, text TEXT)"

    def __init__(self, node, name, token):
        self.node, self.name, self.token, self.baton = node, name, token, None

    def send(self, request):
        body = {"baton": self.baton, "requests": [request]}
        reply = self.node.json(f"POST /{self.name}/v2/pipeline", body, self.token)
        self.baton = reply["baton"]
        return doors.checked(reply["results"][0])["response"].get("result")

    def run(self, sql):
        return [int(row[0]["value"]) for row in self.send({"type": "execute", "stmt": {"sql": sql}})["rows"]]

    def insert(self):
        return self.run("INSERT INTO note (text) VALUES ('a') RETURNING id")[0]

    def close(self):
        with contextlib.suppress(Refused):
            self.send({"type": "close"})


class Postgres(Hrana):
    conflict, setting = "40001", "SET orion.concurrent_transactions = on"
    note = "CREATE TABLE note (id serial PRIMARY KEY, text text)"

    def __init__(self, *to):
        self.link = doors.postgres_link(*to)

    def run(self, sql):
        try:
            result = self.link.execute(sql)
        except psycopg.Error as error:
            raise Refused(f"{error.sqlstate} {error}") from error
        return [row[0] for row in result] if result.description else []

    def close(self):
        self.link.close()


class Mysql(Postgres):
    conflict, setting = "1213", "SET orion_concurrent_transactions = ON"
    note = "CREATE TABLE note (id INT AUTO_INCREMENT PRIMARY KEY, text TEXT)"

    def __init__(self, *to):
        self.link = doors.mysql_link(*to)

    def run(self, sql):
        with doors.refusing(pymysql.Error), self.link.cursor() as cursor:
            cursor.execute(sql)
            return [row[0] for row in cursor]

    def insert(self):
        self.run("INSERT INTO note (text) VALUES ('a')")
        return self.link.insert_id()


KINDS = [Hrana, Postgres, Mysql]


@pytest.fixture(params=KINDS)
def kind(request):
    return request.param


@pytest.fixture
def name(fleet):
    name = f"t{next(NUMBERS)}"
    fleet[0].orion("db", "create", name, "--group", "a")
    fleet[0].script(name, "CREATE TABLE counter (n INTEGER); INSERT INTO counter VALUES (0)")
    return name


@pytest.fixture(params=[0, 1], ids=["direct", "relayed"])
def connect(request, fleet, name, kind):
    def connect(*statements, token=fleet[0].admin):
        client = stack.enter_context(contextlib.closing(kind(fleet[request.param], name, token)))
        for sql in statements:
            client.run(sql)
        return client

    with contextlib.ExitStack() as stack:
        connect(kind.note)
        yield connect


@pytest.mark.parametrize(
    ("kind", "choice"),
    [it for it in itertools.product(KINDS, ["begin", "connection", "database"]) if it != (Hrana, "connection")],
)
def test_a_stalled_client_delays_no_other(fleet, name, kind, connect, choice):
    begin = {"begin": ["BEGIN CONCURRENT"], "connection": [kind.setting, "BEGIN"], "database": ["BEGIN"]}[choice]
    if choice == "database":
        fleet[0].sql(name, "PRAGMA concurrent_transactions = on")
    stalled, other, began = connect(*begin, BUMP), connect(*begin, BUMP), time.monotonic()
    ids = [stalled.insert(), other.insert(), connect().insert()]
    other.run("COMMIT")
    assert connect(BUMP).run(READ) == [2]
    assert time.monotonic() - began < PROMPT
    stalled.run("COMMIT")
    assert other.run(READ) == [3]
    assert other.run("SELECT id FROM note ORDER BY id") == ids == [1, 2, 3]


def test_a_conflict_has_the_error_that_drivers_retry(fleet, name, kind, connect):
    client, series = connect("BEGIN CONCURRENT", READ, "UPDATE counter SET n = 1"), "orion_concurrent_conflicts_total"
    connect(BUMP)
    with pytest.raises(Refused, match=kind.conflict):
        client.run("COMMIT")
    for sql in "ROLLBACK", "BEGIN CONCURRENT", READ, BUMP, "COMMIT":
        client.run(sql)
    assert client.run(READ) == [2]
    assert fleet[0].metric(f'{series}{{statement="select"}}') >= 1
    insights = json.loads(fleet[0].orion("db", "insights", name, "-o", "json"))["statements"]
    assert [it["statement"][:6] for it in insights if it.get("conflicts")] == ["SELECT"]


def test_a_transaction_with_the_write_lock_cannot_conflict(kind, connect):
    lock = "SAVEPOINT orion_write_lock" if kind is Hrana else f"{READ} FOR UPDATE"
    client, other = connect("BEGIN CONCURRENT", BUMP, lock), connect("BEGIN CONCURRENT", READ, BUMP)
    assert client.run(READ) == [1]
    client.run("COMMIT")
    with pytest.raises(Refused, match=kind.conflict):
        other.run("COMMIT")


def test_savepoints_and_failed_statements_are_replayed(connect):
    client = connect("BEGIN CONCURRENT", "INSERT INTO note VALUES (1, 'a')", "SAVEPOINT s", BUMP)
    with pytest.raises(Refused):
        client.run("INSERT INTO note VALUES (1, 'b')")
    client.run("ROLLBACK TO s")
    connect(BUMP)
    client.run("COMMIT")
    assert (client.run(READ), client.run("SELECT id FROM note")) == ([1], [1])


def test_an_insert_that_was_undone_conflicts_with_no_other(connect):
    client = connect("BEGIN CONCURRENT", BUMP, "SAVEPOINT s")
    client.insert()
    client.run("ROLLBACK TO s")
    other = connect().insert()
    own = client.insert()
    client.run("COMMIT")
    assert client.run("SELECT id FROM note ORDER BY id") == [other, own]


def test_a_token_keeps_its_limits(fleet, name, connect):
    client = connect("BEGIN CONCURRENT", token=fleet[0].token("-d", name, "--permissions", "counter:data_read"))
    with pytest.raises(Refused, match="data_update"):
        client.run(BUMP)
    with pytest.raises(Refused):
        connect("BEGIN CONCURRENT", BUMP, token=fleet[0].token("-d", name, "-a", "ro"))


@pytest.mark.parametrize("change", ["block {} --writes", "tokens revoke {}", "move {} --target-group b", "drop {} --yes"])
def test_nothing_commits_after_the_database_is_closed_to_it(fleet, name, connect, change):
    client = connect("BEGIN CONCURRENT", BUMP, token=fleet[0].token("-d", name))
    fleet[0].orion("db", *change.format(name).split())
    with pytest.raises(Refused):
        client.run("COMMIT")
    if not change.startswith("drop"):
        assert fleet[0].sql(name, READ) == [["0"]]


def test_the_feed_and_the_usage_count_a_transaction_once(fleet, name):
    node = fleet[0]
    node.sql(name, "PRAGMA change_feed = on")
    query = f"SELECT sum(rows_written) FROM _orion.database_usage WHERE database_name = '{name}'"
    written = []
    for begin in "BEGIN", "BEGIN CONCURRENT":
        before = int(node.sql("_orion", query)[0][0])
        with contextlib.closing(Hrana(node, name, None)) as client:
            for sql in begin, BUMP, "COMMIT":
                client.run(sql)
        written.append(int(node.sql("_orion", query)[0][0]) - before)
    assert written == [1, 1]
    assert node.sql(name, "SELECT count(*) FROM _orion_changes WHERE instr(events, 'update')") == [["2"]]


def test_a_sequence_gives_each_transaction_its_own_numbers(fleet, name):
    with contextlib.ExitStack() as stack:
        first, second = (stack.enter_context(contextlib.closing(Postgres(it, name, it.admin))) for it in fleet)
        first.run("CREATE SEQUENCE ticket INCREMENT 10; CREATE TABLE sale (id bigint PRIMARY KEY)")
        for client, number in (first, 1), (second, 21):
            client.run("BEGIN CONCURRENT")
            assert client.run("INSERT INTO sale VALUES (nextval('ticket')) RETURNING id") == [number]
            assert client.run("SELECT nextval('ticket')") == [number + 10]
        second.run("COMMIT")
        first.run("COMMIT")
        assert first.run("SELECT nextval('ticket')") == [41]
