"""Oversized and deeply nested inputs, on each port and for each family of functions.

The node has the limits that it chooses by itself under a cap of 1 GiB. A control group enforces that cap where the test
may create one, and the node's peak is checked everywhere.
"""

import concurrent.futures
import json
import os
import pathlib
import re
import time

import doors
import pytest
from doors import Refused

CAP = 1 << 30
STATEMENT_SECONDS = 3
LIMITS = [
    f"limits: {{heap_bytes_total: 256MiB, statement_time_ms: {STATEMENT_SECONDS}000, statement_time_max_ms: {STATEMENT_SECONDS}000}}"
]
M = 1_000_000
TEXT = f"printf('%.*c', {30 * M}, 'a')"
MANY = f"'[' || replace(printf('%.*c', {10 * M}, 'a'), 'a', '1,') || '1]'"
PG_MANY = f"('[' || repeat('1,', {10 * M}) || '1]')"
MY_MANY = f"concat('[', repeat('1,', {10 * M}), '1]')"
PAIRS = "UNWIND range(1, 100000) AS a UNWIND range(1, 100000) AS b"


def nested(start, middle, end, depth=100_000):
    return start * depth + middle + end * depth


# The texts are made when they are sent. These shapes go to every port that takes SQL.
SHAPES = {
    "long-sum": lambda: "SELECT " + "1+" * (5 * M) + "1",
    "long-list": lambda: "SELECT 1 IN (" + "1," * (5 * M) + "1)",
    "long-select": lambda: "SELECT " + "a," * (5 * M) + "a FROM t",
    "unions": lambda: "SELECT 1" + " UNION SELECT 1" * 200_000,
    "parentheses": lambda: "SELECT " + nested("(", "1", ")"),
    "subqueries": lambda: "SELECT " + nested("(SELECT ", "1", ")"),
    "calls": lambda: "SELECT " + nested("nullif(", "a", ", 0)", 40) + " FROM t",
    "joins": lambda: "SELECT 1 FROM t" + " JOIN t ON 1 = 1" * 200_000,
    "oversized": lambda: "SELECT '" + "a" * (40 * M) + "'",
}
PORTS = {"http": doors.pipeline, "websocket": doors.socket, "grpc": doors.execute, "postgres": doors.postgres,
         "mysql": doors.mysql, "mcp": doors.mcp}  # fmt: skip

FUNCTIONS = {
    doors.pipeline: {
        "json": f"count(*) FROM json_tree({MANY})",
        "like": f"text_like(printf('%.*c', 20000, '_') || 'b', '%' || {TEXT})",
        "title": f"length(text_title({TEXT}))",
        "casefold": f"length(text_casefold({TEXT}))",
        "fuzzy": f"fuzzy_leven({TEXT}, {TEXT} || 'b')",
        "encode": f"length(crypto_encode({TEXT}, 'hex'))",
        "vector": f"vector32({MANY})",
        "wkt": f"ST_NPoints(ST_GeomFromText('LINESTRING(' || replace(printf('%.*c', {7 * M}, 'a'), 'a', '1 1,') || '2 2)'))",
        "geojson": f"""ST_GeomFromGeoJSON('{{"type": "Point", "coordinates": ' || {MANY} || '}}')""",
        "nested-wkt": "ST_GeomFromText(replace(printf('%.*c', 100000, 'a'), 'a', 'GEOMETRYCOLLECTION('))",
        "buffer": "ST_Buffer(ST_Point(0, 0), 1, 2000000000)",
        "aggregate": "median(value) FROM generate_series(1, 2000000000)",
        "graph": "count(*) FROM graph_components('endless', 'a', 'b')",
    },
    doors.postgres: {
        "array": f"string_to_array(repeat('a', {30 * M}), NULL)",
        "array-literal": f"cardinality(('{{' || repeat('1,', {14 * M}) || '1}}')::int[])",
        "split": f"regexp_split_to_array(repeat('a', {30 * M}), '')",
        "unnest": f"count(*) FROM unnest(string_to_array(repeat('a,', {7 * M}), ','))",
        "array-agg": "cardinality(array_agg(n)) FROM generate_series(1, 2000000000) n",
        "string-agg": "length(string_agg(repeat('a', 100000), ',')) FROM generate_series(1, 100000) n",
        "jsonb": f"jsonb_array_length({PG_MANY}::jsonb)",
        "jsonb-contains": f"{PG_MANY}::jsonb @> replace({PG_MANY}, '1]', '2]')::jsonb",
        "jsonb-elements": f"count(*) FROM jsonb_array_elements({PG_MANY}::jsonb)",
        "jsonb-nested": "(repeat('[', 1000000) || repeat(']', 1000000))::jsonb",
        "pad": "lpad('a', 2000000000)",
        "replace": f"replace(repeat('a', {M}), 'a', repeat('b', {M}))",
        "regexp": f"regexp_replace(repeat('a', {M}), 'a', repeat('b', {M}), 'g')",
        "pattern": f"'a' ~ repeat('(.*)', {7 * M})",
        "like": f"repeat('a', {10 * M}) ILIKE repeat('%a', {M}) || 'b'",
        "to-char": f"to_char(now(), repeat('Month', {6 * M}))",
        "numeric": f"repeat('9', {30 * M})::numeric * 2",
        "translate": f"translate(repeat('a', {30 * M}), repeat('b', {30 * M}), 'c')",
    },
    doors.mysql: {
        "json": f"json_length({MY_MANY})",
        "json-extract": f"json_extract({MY_MANY}, '$[*]')",
        "json-contains": f"json_contains({MY_MANY}, replace({MY_MANY}, '1]', '2]'))",
        "json-nested": "json_valid(concat(repeat('[', 1000000), repeat(']', 1000000)))",
        "repeat": "repeat('ab', 2000000000)",
        "pad": "lpad('a', 2000000000, 'b')",
        "index": f"substring_index(repeat('a,', {15 * M}), ',', -1)",
        "date-format": f"date_format(now(), repeat('%W', {15 * M}))",
        "like": f"repeat('a', {10 * M}) LIKE concat(repeat('%a', {M}), 'b')",
    },
}


def command(*words):
    return lambda *to: doors.command(*to, *(it() if callable(it) else it for it in words))


def post(path, body):
    return lambda node, name, token: node.http(
        f"POST {path.format(name)}", body().encode(), token, headers={"content-type": "application/json"}
    )


def copy(node, name, token):
    with (
        doors.refusing(doors.psycopg.Error),
        doors.postgres_link(node, name, token) as link,
        link.cursor().copy("COPY t FROM STDIN (FORMAT csv)") as it,
    ):
        it.write("," * (30 * M) + "\n")


STEP = '{"stmt": {"sql": "SELECT 1"}, "condition": %s}'
BODIES = {
    "http-arguments": post(
        "/{}/v1/execute",
        lambda: '{"stmt": {"sql": "SELECT ?", "args": [%s{"type": "null"}]}}' % ('{"type":"null"},' * (2 * M)),
    ),
    "http-conditions": post(
        "/{}/v1/batch", lambda: '{"batch": {"steps": [%s]}}' % (STEP % nested('{"type": "not", "cond": ', "{}", "}"))
    ),
    "http-legacy": post("/{}/", lambda: '{"statements": [{"q": "SELECT 1", "params": [%s1]}]}' % ("1," * (15 * M))),
    "mcp-nested": post("/{}/mcp", lambda: nested("[", "", "]")),
    "bucket-value": post("/{}/set/k/add", lambda: '{"element": [%s1]}' % ("1," * (15 * M))),
    "procedure": post("/{}/procedures/p", lambda: nested('{"args":', "1", "}")),
    "sync-pull": post("/{}/pull-updates", lambda: "a" * (30 * M)),
    "grpc-arguments": lambda *to: doors.call(
        *to, "Execute", doors.field(1, b"SELECT 1") + doors.field(3, b"\n\0") * (7 * M)
    ),
    "grpc-steps": lambda *to: doors.call(*to, "Batch", doors.field(1, b"") * (15 * M)),
    "postgres-array-parameter": lambda *to: doors.postgres(
        *to, "SELECT cardinality(%s::text[])", ["{" + "a," * (15 * M) + "a}"]
    ),
    "postgres-statements": lambda *to: doors.postgres(*to, ";" * (30 * M)),
    "postgres-copy": copy,
    "redis-value": command("SET", "k", lambda: "a" * (40 * M)),
    "redis-range": command("SETRANGE", "k", 500 * M, "a"),
    "redis-random": command("EVAL", "redis.call('SADD', 's', 1) return redis.call('SRANDMEMBER', 's', -2000000000)", 0),
    "redis-glob": command("KEYS", lambda: "*a" * M),
    "bolt-message": lambda *to: doors.cypher(*to, "RETURN size($x)", x="a" * (40 * M)),
    "bolt-parameter": lambda *to: doors.cypher(*to, "RETURN size($x)", x=[[]] * (3 * M)),
    "bolt-nested": lambda *to: doors.cypher(*to, "RETURN $x", x=json.loads(nested("[", "", "]", 200))),
    "cypher-text": lambda *to: doors.cypher(*to, "RETURN [" + "1," * (5 * M) + "1]"),
    "cypher-parentheses": lambda *to: doors.cypher(*to, "RETURN " + nested("(", "1", ")")),
    "cypher-string": lambda *to: doors.cypher(*to, "RETURN size(reduce(s = 'a', i IN range(1, 40) | s + s))"),
    "cypher-sort": lambda *to: doors.cypher(*to, f"{PAIRS} WITH a, b ORDER BY a * b RETURN count(*)"),
    "cypher-result": lambda *to: doors.cypher(*to, f"{PAIRS} RETURN range(1, 1000)"),
    "cypher-shared": lambda *to: doors.cypher(*to, "RETURN reduce(x = [1], i IN range(1, 23) | [x, x])"),
    "cypher-paths": lambda *to: doors.cypher(
        *to, "CREATE (n) FOREACH (i IN range(1, 30) | CREATE (n)-[:R]->(n)) WITH n MATCH (n)-[*]->() RETURN count(*)"
    ),
    "cql-frame": lambda *to: doors.cql(*to, "INSERT INTO app.c (k, v) VALUES (1, ?)", b"a" * (40 * M)),
    "cql-text": lambda *to: doors.cql(*to, "SELECT * FROM app.c WHERE k IN (" + "1," * (5 * M) + "1)"),
    "cql-nested": lambda *to: doors.cql(*to, f"INSERT INTO app.c (k, l) VALUES (1, {nested('[', '1', ']')})"),
    "cql-relation": lambda *to: doors.cql(*to, f"SELECT * FROM app.c WHERE {'(k ' * 100_000}"),
    "cql-count": lambda *to: doors.cql(*to, "INSERT INTO app.c (k, l) VALUES (1, ?)", b"\x7f\xff\xff\xff"),
    "cql-elements": lambda *to: doors.cql(
        *to, "INSERT INTO app.c (k, l) VALUES (1, ?)", (3 * M).to_bytes(4) + b"\0\0\0\4\0\0\0\1" * (3 * M)
    ),
    "cql-rows": lambda *to: doors.cql(
        *to, f"UPDATE app.c SET v = ? WHERE k IN ({', '.join(map(str, range(10_000)))})", b"a" * M
    ),
    "aql-body": lambda *to: doors.aql(*to, "RETURN LENGTH(@x)", x="a" * (40 * M)),
    "aql-parameter": lambda *to: doors.aql(*to, "RETURN LENGTH(@x)", x=[[]] * (3 * M)),
    "aql-document": lambda *to: doors.arango(*to, "document/c", b'{"a":' * M + b"1" + b"}" * M),
    "aql-documents": lambda *to: doors.arango(*to, "document/c", b"[" + b"{}," * (5 * M) + b"{}]"),
    "aql-text": lambda *to: doors.aql(*to, "RETURN [" + "1," * (5 * M) + "1]"),
    "aql-parentheses": lambda *to: doors.aql(*to, "RETURN " + nested("(", "1", ")")),
    "aql-clauses": lambda *to: doors.aql(*to, "FOR a IN [1] " + "FILTER true " * 80_000 + "RETURN 1"),
    "aql-string": lambda *to: doors.aql(*to, "RETURN REPEAT(REPEAT('a', 1e5), 1e5)"),
    "aql-sort": lambda *to: doors.aql(*to, "FOR a IN 1..100000 FOR b IN 1..100000 SORT a * b LIMIT 1 RETURN a"),
    "aql-result": lambda *to: doors.aql(*to, "FOR a IN 1..100000 FOR b IN 1..100000 RETURN 1..1000"),
    "lua-table": command("EVAL", "local t = {} for i = 1, 1e9 do t[i] = {} end", 0),
    "lua-string": command("EVAL", "return string.rep('a', 2e9)", 0),
    "lua-json": command("EVAL", "return #cjson.decode(ARGV[1])", 0, lambda: "[" + "1," * (15 * M) + "1]"),
    "lua-shared": command("EVAL", "local t = {1} for i = 1, 60 do t = {t, t} end return t", 0),
}

INPUTS = (
    {f"{port}-{shape}": lambda *to, send=send, text=text: send(*to, text()) for port, send in PORTS.items() for shape, text in SHAPES.items()}
    | {f"{send.__name__}-{family}": lambda *to, send=send, text=text: send(*to, f"SELECT {text}") for send, all in FUNCTIONS.items() for family, text in all.items()}
    | BODIES
)  # fmt: skip

# A refusal must name a limit or a fault of the input. An unknown function would test nothing.
CLEAR = re.compile(
    "memory|too (large|long|big|many|deep|complex|much)|(larger|longer) than|limit|at most|exceed|nest|depth|time|overflow|out of range"
    "|extra data|not a|invalid|must|arguments",
    re.IGNORECASE,
)


def cap(pid):
    """Puts the process into a control group with the cap, and returns that group."""
    for root, file in ("/sys/fs/cgroup/memory", "memory.limit_in_bytes"), ("/sys/fs/cgroup", "memory.max"):
        group = pathlib.Path(root, f"orion-limits-{pid}")
        if os.access(root, os.W_OK) and os.path.exists(f"{root}/cgroup.procs"):
            group.mkdir()
            if (group / file).exists():
                (group / file).write_text(str(CAP))
                (group / "cgroup.procs").write_text(str(pid))
                return group
            group.rmdir()
    return None


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with doors.node(tmp_path_factory.mktemp("memory"), *LIMITS) as node:
        group = cap(node.server.process.pid)
        for name in "app", "neighbour":
            node.orion("db", "create", name)
        node.script("app", """
            CREATE TABLE t (a INTEGER); INSERT INTO t VALUES (1);
            CREATE VIEW endless AS SELECT 1 AS a, value AS b FROM generate_series(1, 2000000000)
        """)  # fmt: skip
        doors.cql(node, "app", node.admin, "CREATE TABLE app.c (k int PRIMARY KEY, v blob, l list<int>)")
        doors.arango(node, "app", node.admin, "collection", {"name": "c"})
        node.tenant = node.token("-d", "app")
        yield node
    if group:
        group.rmdir()


def peak(node):
    status = pathlib.Path(f"/proc/{node.server.process.pid}/status").read_text()
    return int(re.search(r"VmHWM:\s*(\d+)", status)[1]) << 10


def reset_peak(node):
    pathlib.Path(f"/proc/{node.server.process.pid}/clear_refs").write_text("5")
    return peak(node)


@pytest.mark.parametrize("send", INPUTS.values(), ids=INPUTS)
def test_an_input_is_answered_or_refused_while_a_neighbour_is_served(node, send):
    reset_peak(node)
    began, waits = time.monotonic(), [0]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        running = pool.submit(send, node, "app", node.tenant)
        while not concurrent.futures.wait([running], 0.1).done:
            asked = time.monotonic()
            assert node.sql("neighbour", "SELECT 7") == [["7"]]
            waits.append(time.monotonic() - asked)
    took, error = time.monotonic() - began, running.exception()
    print(f"{took:.1f} s, {peak(node) >> 20} MiB, neighbour {max(waits):.1f} s: {str(error)[:150]}")
    assert error is None or isinstance(error, Refused) and CLEAR.search(str(error)), str(error)[:500]
    # The front end and the database each have the time limit, and the input must travel first.
    assert took < 2 * STATEMENT_SECONDS + 6
    assert max(waits) < STATEMENT_SECONDS
    assert peak(node) < CAP


def test_ordinary_large_inputs_take_a_small_multiple_of_their_size(tmp_path):
    document = json.dumps([{"id": n, "name": f"name {n}", "tags": ["a", "b"]} for n in range(215_000)])
    rows = ", ".join(f"({n}, 'name {n}')" for n in range(250_000))
    with doors.node(tmp_path, "limits: {heap_bytes_total: 256MiB}") as node:
        doors.postgres(node, "default", node.admin, "CREATE TABLE doc (id int, name text, body jsonb)")
        before = reset_peak(node)
        doors.postgres(node, "default", node.admin, "INSERT INTO doc (body) VALUES (%s::jsonb)", [document])
        assert doors.postgres(node, "default", node.admin, "SELECT body -> -1 ->> 'id' FROM doc") == [("214999",)]
        print(f"{len(document) >> 20} MiB of jsonb took {peak(node) - before >> 20} MiB")
        assert len(document) > 12 * M and peak(node) - before < 20 * len(document)
        for send in doors.postgres, doors.mysql:
            send(node, "default", node.admin, f"INSERT INTO doc (id, name) VALUES {rows}")
        assert node.sql("default", "SELECT count(id) FROM doc") == [["500000"]]
