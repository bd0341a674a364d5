"""Each kind of token, block and quota, on each way in. A new protocol adds one row to WAYS."""

import itertools
import json
import re
import time

import doors
import jwt
import psycopg
import pymysql
import pytest
import redis
from doors import Refused

READ, WRITE = "SELECT a FROM t", "INSERT INTO t (a) VALUES (2)"
CQL_READ, CQL_WRITE = "SELECT k FROM KEYSPACE.c", "INSERT INTO KEYSPACE.c (k) VALUES (2)"
NUMBERS = itertools.count()
SCHEMA = """
    CREATE TABLE t (a INTEGER CHECK (a < 9), parent INTEGER REFERENCES other, data BLOB);
    CREATE TABLE other (id INTEGER PRIMARY KEY); CREATE INDEX of_other ON other (id);
    INSERT INTO t VALUES (1, NULL, zeroblob(4)); PRAGMA change_feed = on
"""


def sql(send, writes=True):
    return (lambda *to: send(*to, READ)), (lambda *to: send(*to, WRITE)) if writes else None


def route(text, body=None, lines=None):
    method, path = text.split()
    return lambda node, name, token: node.http(f"{method} /{name}{path}", body, token, lines)


def blob(action, read_only, **body):
    def send(node, name, token):
        place = {"table": "t", "column": "data", "rowid": 1, "read_only": read_only}
        opened = doors.checked(node.json(f"POST /{name}/v2/blob/open", place, token))
        for verb, more in (action, body), ("close", {}):
            handle = {"baton": opened["baton"], "blob_id": opened["blob_id"]}
            opened = doors.checked(node.json(f"POST /{name}/v2/blob/{verb}", handle | more, token))

    return send


def replica(node, name, token):
    node.http(f"GET /{name}/export/{node.json(f'GET /{name}/info', None, token)['current_generation']}", None, token)


def large_push(node, name, token):
    texts = ["BEGIN IMMEDIATE", "SELECT 'turso_sync_last_change_id'", f"{WRITE} -- {' ' * (3 << 20)}", "COMMIT"]
    batch = {"type": "batch", "batch": {"steps": [{"stmt": {"sql": it}} for it in texts]}}
    body = json.dumps({"baton": None, "requests": [batch]}, separators=(",", ":")).encode()
    result = node.json(f"POST /{name}/v2/pipeline", body, token)["results"][0]["response"]["result"]
    for error in result["step_errors"]:
        doors.checked({"error": error})


# The name, a read, a write, and whether rights on the one table `t` are enough.
WAYS = [
    ("pipeline", *sql(doors.pipeline), True),
    ("cursor", *sql(doors.cursor), True),
    ("hrana1", *sql(doors.hrana1), True),
    ("legacy", *sql(doors.legacy), True),
    ("websocket", *sql(doors.socket), True),
    ("postgres", *sql(doors.postgres), True),
    ("mysql", *sql(doors.mysql), True),
    ("grpc", *sql(doors.execute), True),
    ("mcp", *sql(doors.mcp), True),
    ("live", *sql(doors.live, writes=False), True),
    ("transaction", None, sql(doors.transaction)[1], True),
    ("procedure", route("POST /procedures/read", {}), route("POST /procedures/write", {}), True),
    ("blob", blob("read", True), blob("write", False, base64="AQ=="), True),
    ("sync-push", None, large_push, True),
    ("sync-pull", route("POST /pull-updates", b""), None, False),
    ("replica", replica, None, False),
    ("dump", route("GET /dump"), None, False),
    ("changes", route("GET /changes", lines=1), None, False),
    ("redis", lambda *to: doors.command(*to, "GET", "k"), lambda *to: doors.command(*to, "SET", "k", 1), False),
    ("bolt", lambda *to: doors.cypher(*to, "MATCH (n) RETURN n"), lambda *to: doors.cypher(*to, "CREATE ()"), False),
    ("cql", lambda *to: doors.cql(*to, CQL_READ), lambda *to: doors.cql(*to, CQL_WRITE), False),
    ("aql", lambda *to: doors.aql(*to, "RETURN c"), lambda *to: doors.aql(*to, "INSERT {} INTO c"), False),
    ("bucket", route("GET /kv/k"), route("PUT /kv/k", {"value": 1}), False),
    ("lock", None, route("POST /locks/l", {"ttl_ms": 1000}), False),
]


def with_rights(*rights):
    return lambda node, name: node.token("-d", name, *(word for it in rights for word in ("--permissions", it)))


def after(*words):
    def prepare(node, name):
        token = node.token("-d", name)
        node.orion("db", *(it.format(name) for it in words))
        return token

    return prepare


def signed(key, **claims):
    return lambda node, name: jwt.encode({"id": name} | claims, (node.folder / key).read_text(), "EdDSA")


def over_quota(option):
    def prepare(node, name):
        token = node.token("-d", name)
        node.sql(name, "INSERT INTO other SELECT value FROM generate_series(1, 5)", token)
        return after("set-quotas", "{}", option, "1")(node, name)

    return prepare


BY_TABLE = None
# The name, what prepares the database and returns the token, whether it may read and write, and a word of the refusal.
GUARDS = [
    ("full", lambda node, name: node.token("-d", name), True, True, ""),
    ("prefix", lambda node, name: signed("orion-token.key", db_prefix="g", p={})(node, name), True, True, ""),
    ("server-signed", lambda node, name: node.orion("db", "tokens", "create", name), True, True, ""),
    ("read-only", lambda node, name: node.token("-d", name, "-a", "ro"), True, False, "read|writ|unknown tool"),
    ("none", lambda node, name: "", False, False, "token"),
    ("garbage", lambda node, name: "a.b.c", False, False, "token"),
    ("expired", signed("orion-token.key", exp=1000), False, False, "expired"),
    ("other-database", lambda node, name: node.token("-d", "other"), False, False, "does not allow"),
    ("revoked", after("tokens", "revoke", "{}"), False, False, "revoked"),
    ("this-table", with_rights("t:data_read,data_add,data_update", "other:data_read"), BY_TABLE, BY_TABLE, "data_"),
    ("other-table", with_rights("other:data_read,data_add"), False, False, "data_"),
    ("call-only", lambda node, name: node.token("-d", name, "-a", "call"), False, False, "does not allow"),
    ("blocked", after("block", "{}"), False, False, "blocked"),
    ("writes-blocked", after("block", "{}", "--writes"), True, False, "blocked"),
    ("read-quota", over_quota("--rows-read-per-month"), False, False, "quota"),
    ("write-quota", over_quota("--rows-written-per-month"), True, False, "quota"),
]


@pytest.fixture
def name(fleet):
    node, name = fleet[0], f"g{next(NUMBERS)}"
    node.orion("db", "create", name, "--group", "a")
    node.script(name, SCHEMA)
    node.http(f"PUT /{name}/kv/k", {"value": 0})
    doors.cql(node, name, node.admin, "CREATE TABLE KEYSPACE.c (k int PRIMARY KEY)")
    doors.arango(node, name, node.admin, "collection", {"name": "c"})
    for procedure, text in ("read", READ), ("write", WRITE):
        node.http(f"PUT /{name}/procedures/{procedure}", {"statements": [text]})
    return name


def refusal(send, *to):
    try:
        send(*to)
    except Refused as error:
        return str(error)
    return None


@pytest.mark.parametrize("at", [0, 1], ids=["direct", "relayed"])
@pytest.mark.parametrize(
    ("prepare", "may_read", "may_write", "word"), [it[1:] for it in GUARDS], ids=[it[0] for it in GUARDS]
)
def test_each_way_in_keeps_to_each_guard(fleet, name, at, prepare, may_read, may_write, word):
    token, wrong = prepare(fleet[0], name), []
    version = fleet[0].json(f"GET /_orion/v1/databases/{name}")["version"]
    for way, read, write, by_table in WAYS:
        for verb, send, may in ("read", read, may_read), ("write", write, may_write):
            error = send and refusal(send, fleet[at], name, token)
            is_allowed = by_table if may is BY_TABLE else may
            is_clear = error and re.search(word, error, re.IGNORECASE)
            if send and not (error is None if is_allowed else is_clear):
                wrong.append(f"{verb} by {way}: {error or 'allowed'}")
    assert not wrong, "\n".join(wrong)
    if may_write is False:
        assert fleet[0].json(f"GET /_orion/v1/databases/{name}")["version"] == version


@pytest.mark.parametrize("way", WAYS, ids=[it[0] for it in WAYS])
def test_each_way_in_keeps_to_the_limit_on_requests(fleet, name, way):
    token, began = after("set-quotas", "{}", "--requests-per-second", "1")(fleet[0], name), time.monotonic()
    errors = [refusal(way[1] or way[2], fleet[0], name, token) for _ in range(8)]
    assert errors.count(None) <= 2 + time.monotonic() - began
    assert any("requests a second" in it for it in errors if it), errors


@pytest.mark.parametrize(
    "pragma",
    ["ignore_check_constraints = 1", "foreign_keys = OFF", "foreign_keys = maybe", "defer_foreign_keys = 0",
     "legacy_alter_table = ON", "case_sensitive_like = 1", "recursive_triggers(1)"],
)  # fmt: skip
def test_a_token_for_some_tables_turns_off_no_rule(fleet, name, pragma):
    node, token = fleet[0], with_rights("all:data_read", "t:data_add,schema_update")(fleet[0], name)
    with pytest.raises(Refused, match="schema_update"):
        node.sql(name, f"PRAGMA {pragma}", token)
    node.sql(name, f"PRAGMA {pragma}", with_rights("all:schema_update")(node, name))


def test_a_token_for_some_tables_keeps_the_settings_that_drivers_send(fleet, name):
    node, token = fleet[0], with_rights("all:data_read", "t:data_add,schema_update")(fleet[0], name)
    for text in "PRAGMA foreign_keys = ON", "PRAGMA journal_mode = WAL", "CREATE INDEX of_t ON t (a)", "REINDEX t":
        node.sql(name, text, token)
    for text in "REINDEX other", "REINDEX of_other", "REINDEX":
        with pytest.raises(Refused, match="does not allow"):
            node.sql(name, text, token)
    with doors.mysql_link(node, name, token) as link, pytest.raises(pymysql.Error, match="schema_update"):
        link.query("SET foreign_key_checks = 0")
        link.query("INSERT INTO t (a, parent) VALUES (1, 77)")
    assert node.sql(name, "SELECT count(*) FROM t") == [["1"]]


def test_a_stored_reply_is_replayed_only_under_the_same_rights(fleet, name):
    node, key = fleet[0], {"x-orion-idempotency-key": "one"}
    node.http(f"PUT /{name}/procedures/peek", {"statements": ["INSERT INTO other VALUES (7) RETURNING id"]})
    first = node.http(f"POST /{name}/procedures/peek", {}, headers=key)
    assert node.http(f"POST /{name}/procedures/peek", {}, headers=key) == first
    with pytest.raises(Refused):
        node.http(f"POST /{name}/procedures/peek", {}, with_rights("t:data_add")(node, name), headers=key)


@pytest.mark.parametrize("at", [0, 1], ids=["direct", "relayed"])
@pytest.mark.parametrize("change", [("block",), ("tokens", "revoke")], ids=["block", "revocation"])
def test_what_a_client_holds_ends_with_its_access(fleet, name, at, change):
    node, token = fleet[at], fleet[0].token("-d", name)
    with doors.postgres_link(node, name, token) as link, doors.redis_link(node, name, token).pubsub() as subscriber:
        link.execute("DECLARE c CURSOR WITH HOLD FOR SELECT generate_series(1, 9)")
        assert link.execute("FETCH 1 FROM c").fetchall() == [(1,)]
        subscriber.subscribe("news")
        assert subscriber.get_message(timeout=5)["type"] == "subscribe"
        node.orion("db", *change, name)
        with pytest.raises(psycopg.Error, match="blocked|revoked"):
            link.execute("FETCH 1 FROM c")
        with pytest.raises(redis.RedisError):
            subscriber.get_message(timeout=10)


def test_a_group_token_never_falls_back_to_the_default_database(fleet):
    node = fleet[0]
    token = node.json("POST /v1/organizations/o/groups/default/auth/tokens")["jwt"]
    body = {"requests": [{"type": "execute", "stmt": {"sql": "SELECT 1"}}]}
    for headers in {}, {"host": "db.example.com"}:
        with pytest.raises(Refused, match="names no database"):
            node.http("POST /v2/pipeline", body, token, headers=headers)
    assert node.sql("default", "SELECT 1", token) == [["1"]]


def test_reads_and_writes_are_unblocked_separately(fleet, name):
    def blocks_writes(*changes):
        route = f"PATCH /v1/organizations/o/databases/{name}/configuration"
        return [fleet[1].json(route, change) for change in changes][-1]["block_writes"]

    assert not blocks_writes({"block_reads": True}, {"block_reads": False})
    assert blocks_writes({"block_writes": True}, {"block_reads": True}, {"block_reads": False})
    assert "writes-blocked" in fleet[1].orion("db", "list", "--prefix", name)
    assert not blocks_writes({"block_reads": True}, {"block_writes": False}, {"block_reads": False})


@pytest.mark.parametrize(
    "search",
    [
        "vector_top_k('near', '[1, 2]', 3)",
        "graph_components('edge', 'a', 'b') LIMIT 1",
        "words('w') ORDER BY rank LIMIT 1",
    ],
)
def test_a_search_counts_the_rows_that_it_visits(fleet, name, search):
    fleet[0].script(name, """
        CREATE TABLE doc (e F32_BLOB(2)); CREATE INDEX near ON doc (libsql_vector_idx(e));
        INSERT INTO doc SELECT vector32(json_array(value, 1)) FROM generate_series(1, 500);
        CREATE TABLE edge AS SELECT value AS a, value + 1 AS b FROM generate_series(1, 500);
        CREATE VIRTUAL TABLE words USING fts5 (text); INSERT INTO words SELECT 'w' FROM edge
    """)  # fmt: skip
    result = doors.hrana1(fleet[0], name, None, f"SELECT 1 FROM {search}")["result"]
    assert result["rows_read"] >= 500


def test_usage_covers_the_fleet(fleet, name):
    a, b = fleet
    b.orion("db", "create", f"{name}-b", "--group", "b")
    query = f"SELECT database_name FROM _orion.%s WHERE database_name IN ('{name}', '{name}-b') ORDER BY 1"
    for node, database in itertools.product(fleet, ["_orion", name]):
        assert node.sql(database, query % "database_usage") == [[name], [f"{name}-b"]]
    assert b.sql("_orion", query % "server_usage") == [[f"{name}-b"]]
    assert b.sql(name, query % "database_usage", a.token("-d", name)) == [[name]]
    sums = {it["name"]: it["total"] for it in json.loads(b.orion("db", "usage", "--all", "-o", "json"))}
    assert sums[name]["rows_written"] > 0 and sums[f"{name}-b"]["rows_written"] == 0


def test_a_tenant_gets_none_of_its_templates_events(fleet, name):
    a, b = fleet
    a.script(name, "INSERT INTO t (data) VALUES ('a deleted secret'); DELETE FROM t WHERE a IS NULL")
    for group in "ab":
        tenant = f"{name}-of-{group}"
        b.orion("db", "create", tenant, "--template", name, "--group", group)
        assert a.sql(tenant, "SELECT sum(length(events)) FROM _orion_changes") == [["0"]]
        a.sql(tenant, WRITE)
        assert a.sql(tenant, "SELECT count(*) FROM _orion_changes WHERE instr(events, 'insert')") == [["1"]]
        assert b'"insert"' in a.http(f"GET /{tenant}/changes?after=0", lines=6)
        assert a.sql(tenant, "PRAGMA integrity_check") == [["ok"]]
    assert a.sql(name, "SELECT count(*) FROM _orion_changes WHERE instr(events, 'secret')") == [["2"]]
