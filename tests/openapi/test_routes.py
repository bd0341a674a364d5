"""Compares the replies of the data routes with the OpenAPI document that the server itself returns."""

import http.server
import itertools
import os
import pathlib
import threading

import hypothesis
import pytest
import requests
import schemathesis
import servers
import yaml
from hypothesis import strategies
from schemathesis.checks import not_a_server_error
from schemathesis.specs.openapi import checks

SEED = int(os.environ.get("ORION_SEED", "20270104"))
EXAMPLES = int(os.environ.get("ORION_EXAMPLES", "15"))
CHECKS = [
    not_a_server_error,
    checks.status_code_conformance,
    checks.content_type_conformance,
    checks.response_headers_conformance,
    checks.response_schema_conformance,
]
NUMBERS = itertools.count()

# pytest needs the names of the operations before a server runs.
SOURCE = yaml.safe_load((pathlib.Path(__file__).parents[2] / "dataplane/api/data-routes.yaml").read_text())
OPERATIONS = {
    operation["operationId"]: (path, method)
    for path, item in SOURCE["paths"].items()
    for method, operation in item.items()
    if method != "parameters"
}

STOCK = """
    CREATE TABLE stock (item TEXT PRIMARY KEY, count INTEGER, changed_at TEXT);
    INSERT INTO stock VALUES ('tea', 5, NULL);
    PRAGMA change_feed = on"""
ALL_TYPES = "SELECT NULL, 1, 9223372036854775807, 1.5, 'text', x'00ff'"
BUCKET_TYPES = {"add": "orswot", "remove": "orswot", "increment": "pn_counter", "decrement": "pn_counter"}


def example(name):
    return SOURCE["components"]["requestBodies"][name]["content"]["application/json"]["example"]


@pytest.fixture(scope="module")
def receiver():
    """The only URL that the server may contact, for webhooks and for the peers of buckets."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            self.rfile.read(int(self.headers["content-length"]))
            self.send_response(204)
            self.end_headers()

        def log_message(self, *_):
            pass

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as listener:
        threading.Thread(target=listener.serve_forever).start()
        yield f"http://127.0.0.1:{listener.server_port}/receiver"
        listener.shutdown()


@pytest.fixture(scope="module")
def server(tmp_path_factory, receiver):
    (port,) = servers.free_ports(1)
    allowed = [f"webhooks: {{urls: ['{receiver}']}}", f"buckets: {{peer_urls: ['{receiver}']}}"]
    with pytest.MonkeyPatch.context() as environment:
        # Neither the test nor the server may send its requests to a proxy.
        for variable in ["no_proxy", "NO_PROXY"]:
            environment.setenv(variable, "127.0.0.1")
        with servers.orion(tmp_path_factory.mktemp("orion"), port, *allowed) as server:
            server.wait()
            # The examples of sagas and transactions name these databases.
            for name in ["store", "depot"]:
                server.create(name).script(STOCK)
            yield server


@pytest.fixture(scope="module")
def schema(server):
    return schemathesis.openapi.from_dict(server.json("GET /_orion/v1/openapi.json"))


@pytest.fixture(scope="module")
def send(server, receiver):
    """Sends a case, and checks the reply against the document."""

    def send(case):
        aim_at(receiver, case.body)
        shorten_waits(case)
        return case.call_and_validate(server.url, session, checks=CHECKS, allow_redirects=False, timeout=60)

    with requests.Session() as session:
        yield send


def aim_at(receiver, body):
    """Replaces each URL that the server would contact."""
    if not isinstance(body, dict):
        return
    if "url" in body:
        body["url"] = receiver
    if isinstance(peers := body.get("peers"), list):
        for index, peer in enumerate(peers):
            url = f"{receiver}/{index}"
            peers[index] = peer | {"url": url} if isinstance(peer, dict) else url


def shorten_waits(case):
    """A wait for a held lock is slow, and a wait for a version that never comes rightly ends with 503."""
    if isinstance(case.body, dict) and case.body.get("wait_ms") in range(101, 60001):
        case.body["wait_ms"] = 100
    if "x-orion-min-applied-index" in case.headers:
        case.headers["x-orion-min-applied-index"] = "1"


@pytest.fixture
def database(server, receiver):
    """The name of a new database that has one thing of each kind."""
    name = f"test{next(NUMBERS)}"
    server.json("POST /_orion/v1/databases", {"name": name})
    server.database(name).script(STOCK)
    for route, body in [
        ("POST buckets", {"name": "lww", "type": "lww", "peers": [receiver]}),
        ("POST buckets", {"name": "orswot", "type": "orswot", "ttl_seconds": 3600}),
        ("POST buckets", {"name": "pn_counter", "type": "pn_counter"}),
        ("PUT bucket/lww/key", example("Register")),
        ("PUT kv/key", example("Register")),
        ("POST set/key/add", example("Element")),
        ("POST counter/key/increment", example("Amount")),
        ("PUT procedures/add", example("Procedure")),
        ("PUT schedules/add", example("Schedule")),
        ("PUT ttl/stock", example("Ttl")),
        ("PUT webhooks/add", {"url": receiver, "tables": ["stock", "absent"]}),
        ("PUT sagas/add?wait_ms=10000", example("Saga")),
    ]:
        server.json(route.replace(" ", f" /{name}/"), body)
    return name


@pytest.fixture(params=OPERATIONS)
def operation(request, schema):
    path, method = OPERATIONS[request.param]
    return schema[path][method]


@pytest.fixture
def known(server, database, operation):
    """The operation's path parameters, with values that exist."""
    values = {
        "database": database,
        "bucket": BUCKET_TYPES.get(operation.path.rpartition("/")[2], "lww"),
        "key": "key",
        "name": "stock" if "/ttl/" in operation.path else "add",
    }
    if "/locks/" in operation.path:
        values["id"] = server.json(f"POST /{database}/locks/add", {"owner": "ada", "ttl_ms": 600_000})["id"]
    return {name: value for name, value in values.items() if f"{{{name}}}" in operation.path}


def test_an_operation_accepts_its_example_and_answers_generated_requests_as_described(operation, known, send):
    reference = operation.definition.raw.get("requestBody", {}).get("$ref")
    body = {"body": dict(example(reference.rpartition("/")[2]))} if reference else {}
    # The lock of `known` is held.
    free = {"name": "free"} if operation.definition.raw["operationId"] == "take_lock" else {}
    reply = send(operation.Case(path_parameters=known | free, **body))
    assert reply.status_code in (200, 201), reply.text

    # Random names and headers are nearly always refused, so most requests get known names and no headers.
    only_database = {name: value for name, value in known.items() if name == "database"}
    cases = strategies.one_of(
        operation.as_strategy(path_parameters=known).map(without_headers),
        operation.as_strategy(path_parameters=only_database).map(without_headers),
        operation.as_strategy(path_parameters=known),
        operation.as_strategy(schemathesis.GenerationMode.NEGATIVE, path_parameters=only_database),
    )

    @hypothesis.seed(SEED)
    @hypothesis.settings(
        max_examples=EXAMPLES,
        database=None,
        deadline=None,
        # Each request changes the database, so a failure cannot be shrunk.
        phases=[hypothesis.Phase.generate],
        suppress_health_check=list(hypothesis.HealthCheck),
    )
    @hypothesis.given(cases)
    def check(case):
        send(case)

    print(f"ORION_SEED={SEED}")
    check()


def without_headers(case):
    case.headers.clear()
    return case


def test_a_pipeline_has_each_kind_of_response_and_value(schema, database, send):
    duplicate = {"stmt": {"sql": "INSERT INTO stock (item) VALUES ('tea')"}}
    steps = [duplicate, {"condition": {"type": "ok", "step": 0}, **duplicate}, {"stmt": {"sql": ALL_TYPES}}]
    succeeding = [
        {"type": "store_sql", "sql_id": 1, "sql": "SELECT item, ? FROM stock WHERE count = :count"},
        {"type": "describe", "sql_id": 1},
        {"type": "close_sql", "sql_id": 1},
        {"type": "sequence", "sql": "DELETE FROM stock WHERE count = 0"},
        {"type": "execute", "stmt": {"sql": ALL_TYPES}},
        {"type": "batch", "batch": {"steps": steps}},
        {"type": "get_autocommit"},
    ]
    body = {"requests": [*succeeding, {"type": "execute", **duplicate}]}
    reply = send(schema["/{database}/v3/pipeline"]["post"].Case(path_parameters={"database": database}, body=body))
    assert [outcome["type"] for outcome in reply.json()["results"]] == ["ok"] * len(succeeding) + ["error"]


def test_a_transaction_returns_each_kind_of_value(schema, send):
    body = {"databases": [{"database": "store", "statements": [ALL_TYPES]}]}
    assert send(schema["/v1/transaction"]["post"].Case(body=body)).status_code == 200


def test_the_document_is_valid(schema):
    schema.validate()
