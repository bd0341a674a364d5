"""cqlsh and Cassandra's drivers at their default settings."""

import datetime
import decimal
import os
import pathlib
import subprocess
import sys
import uuid

import fleets
import pytest
from cassandra import AlreadyExists, Unauthorized
from cassandra.auth import PlainTextAuthProvider
from cassandra.cluster import Cluster, NoHostAvailable
from cassandra.query import UNSET_VALUE, BatchStatement

PROGRAMS = {
    "javascript": ["node", "events.mjs"],
    "java": [os.environ["JAVA"], "--class-path", f"@{os.environ['JAVA_LIBRARIES']}", "Events.java"],
    "go": ["go", "run", "."],
}


def cluster(target, token=None):
    return Cluster(
        ["127.0.0.1"], target.server.ports["cql"], auth_provider=PlainTextAuthProvider("me", token or target.token)
    )


@pytest.fixture
def session(target):
    with cluster(target) as link:
        yield link.connect(target.name)


@pytest.mark.parametrize("program", PROGRAMS.values(), ids=PROGRAMS)
def test_a_driver_prepares_batches_and_pages(target, program):
    login = {
        "PORT": str(target.server.ports["cql"]),
        "KEYSPACE": target.name,
        "PASSWORD": target.token,
        "CGO_ENABLED": "0",
    }
    folder = pathlib.Path(__file__).parent / "drivers"
    done = subprocess.run(program, cwd=folder, env=os.environ | login, capture_output=True, text=True, check=False)
    assert done.stdout == "25 rows from 24, applied false, 3 columns\n", done.stderr


def test_cqlsh_runs_describes_and_copies(target, tmp_path):
    (tmp_path / "rows.csv").write_text('2,"b, c",{2}\n')
    script = f"""CREATE TABLE t (k int PRIMARY KEY, v text, s set<int>); INSERT INTO t (k, v, s) VALUES (1, 'é', {{2, 1}});
        COPY t (k, v, s) FROM '{tmp_path}/rows.csv'; SELECT * FROM t; DESCRIBE KEYSPACES; DESCRIBE TABLE t;"""
    command = [
        pathlib.Path(sys.executable).with_name("cqlsh"),
        "127.0.0.1",
        str(target.server.ports["cql"]),
        "-k",
        target.name,
    ]
    env = os.environ | {"HOME": str(tmp_path)}
    done = subprocess.run(
        [*command, "-u", "me", "-p", target.token, "-e", script], env=env, capture_output=True, text=True, check=False
    )
    for expected in "| {1, 2} |    é", "|    {2} | b, c", "(2 rows)", f"CREATE TABLE {target.name}.t (":
        assert expected in done.stdout, done.stdout + done.stderr


def test_values_and_the_schema_come_back(target, session):
    values = {
        "uuid": uuid.uuid4(),
        "decimal": decimal.Decimal("-1.50"),
        "blob": b"\0\xff",
        "varint": 10**30,
        "inet": "::1",
    }
    values |= {
        "timestamp": datetime.datetime.fromisoformat("2020-01-02T03:04:05.006"),
        "map<text, frozen<list<int>>>": {"a": [1, 2]},
    }
    values |= {"tuple<int, text>": (1, None), "double": float("inf"), "text": "é\0" * 50_000}
    names = [f"v{number}" for number in range(len(values))]
    session.execute(f"CREATE TABLE t (k int PRIMARY KEY, {', '.join(map(' '.join, zip(names, values, strict=True)))})")
    insert = session.prepare(f"INSERT INTO t (k, {', '.join(names)}) VALUES (?{', ?' * len(names)})")
    session.execute(BatchStatement().add(insert, [1, *values.values()]).add(insert, [2, *values.values()]))
    session.execute(insert, [1, *[UNSET_VALUE] * len(names)])
    assert list(session.execute(f"SELECT {', '.join(names)} FROM t WHERE k = 1").one()) == list(values.values())
    assert (
        session.cluster.metadata.keyspaces[target.name].tables["t"].columns["v6"].cql_type
        == "map<text, frozen<list<int>>>"
    )
    with pytest.raises(AlreadyExists):
        session.execute("CREATE TABLE t (k int PRIMARY KEY)")


def test_the_writes_of_a_connection_keep_their_order(session):
    session.execute("CREATE TABLE t (k int PRIMARY KEY, l list<int>)")
    append, broken = (session.prepare(f"UPDATE t SET {change} WHERE k = 1") for change in ("l = l + [?]", "l[999] = ?"))
    sent = [session.execute_async(broken if number == 50 else append, [number]) for number in range(300)]
    with pytest.raises(Exception, match="out of bound"):
        sent.pop(50).result()
    for future in sent:
        future.result()
    assert session.execute("SELECT l FROM t").one().l == [*range(50), *range(51, 300)]


def test_the_token_decides_which_keyspaces_there_are(target, session):
    create = "CREATE KEYSPACE {} WITH replication = {{'class': 'SimpleStrategy', 'replication_factor': 3}}"
    other = f"{target.name}_other"
    session.execute(create.format(f"IF NOT EXISTS {target.name}"))
    with cluster(target, target.server.options[1]) as link:
        admin = link.connect()
        admin.execute(create.format(other))
        admin.execute(f"CREATE TABLE {other}.secret (k int PRIMARY KEY)")
        for text in f"SELECT * FROM {other}.secret", f"DROP KEYSPACE {target.name}", create.format("more"):
            with pytest.raises(Unauthorized):
                session.execute(text)
        assert [row.keyspace_name for row in session.execute("SELECT * FROM system_schema.keyspaces")] == [target.name]
        admin.execute(f"DROP KEYSPACE {other}")
    with pytest.raises(NoHostAvailable, match="Bad credentials"), cluster(target, "wrong") as link:
        link.connect()


def test_a_keyspace_moves_and_branches(target, session):
    session.execute("CREATE TABLE t (k int PRIMARY KEY)")
    session.execute("INSERT INTO t (k) VALUES (1)")
    target.server.db("branch", target.name, f"{target.name}_empty", "--schema-only")
    target.server.db("move", target.name, "--target-group", "b")
    session.execute("INSERT INTO t (k) VALUES (2)")
    assert session.execute("SELECT sum(k) FROM t").one()[0] == 3
    with cluster(target, target.server.options[1]) as link:
        assert link.connect(f"{target.name}_empty").execute("SELECT count(*) FROM t").one()[0] == 0


def test_a_restored_table_brings_its_definition(target, session):
    session.execute("CREATE TABLE t (k int PRIMARY KEY)")
    session.execute("INSERT INTO t (k) VALUES (1)")
    version = fleets.version(target)
    session.execute("ALTER TABLE t ADD email text")
    target.server.db("restore", target.name, "--table", "cql_t", "--at", f"v{version}")
    assert list(session.execute("SELECT * FROM t")) == [(1,)]
