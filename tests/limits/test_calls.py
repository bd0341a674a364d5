"""Tokens that may only call exposed procedures. `test_guards.py` shows that every other way in refuses them."""

import contextlib
import http.client
import itertools
import json
import pathlib
import time

import doors
import jwt
import pytest
from doors import Refused

NUMBERS = itertools.count()
SCHEMA = """
    CREATE TABLE note (id INTEGER PRIMARY KEY, owner TEXT, text TEXT UNIQUE);
    CREATE TRIGGER polite BEFORE INSERT ON note WHEN new.text = 'rude' BEGIN SELECT RAISE(ABORT, 'be polite'); END
"""
PROCEDURES = {
    "add": "INSERT INTO note (owner, text) VALUES (:user, :text) RETURNING owner",
    "list": "SELECT text FROM note WHERE owner = :user ORDER BY id",
    "leak": "SELECT json_extract('{}', text) FROM note WHERE owner != :user",
}


@pytest.fixture(params=[0, 1], ids=["direct", "relayed"])
def node(request, fleet):
    return fleet[request.param]


@pytest.fixture
def name(fleet):
    name = f"c{next(NUMBERS)}"
    fleet[0].orion("db", "create", name, "--group", "a")
    fleet[0].script(name, SCHEMA)
    for procedure, text in PROCEDURES.items():
        define(fleet[0], name, procedure, text, exposed=True, claims={"user": "sub"})
    define(fleet[0], name, "all", "SELECT text FROM note")
    return name


def define(node, name, procedure, *statements, **fields):
    node.http(f"PUT /{name}/procedures/{procedure}", {"statements": statements} | fields)


def token_of(node, name, user, **claims):
    key = jwt.Key.load((node.folder / "orion-token.key").read_text(), "EdDSA")
    return jwt.encode({"id": name, "a": "call", "sub": user} | claims, key, "EdDSA")


def call(node, name, token, procedure, args=None, **options):
    return node.json(f"POST /{name}/procedures/{procedure}", {"args": args or {}}, token, **options)["results"][0]["rows"]


@contextlib.contextmanager
def subscribed(node, name, token, procedure):
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", node.ports["http"], timeout=doors.PATIENCE)) as link:
        link.request("GET", f"/{name}/live?procedure={procedure}", headers={"authorization": f"Bearer {token}"})
        yield (json.loads(line[5:]) for line in link.getresponse() if line.startswith(b"data:"))


def test_each_user_has_rows_of_its_own(node, name):
    ada = node.token("-d", name, "-a", "call", "--subject", "ada")
    bob = node.orion("db", "tokens", "create", name, "--call-only", "--subject", "bob")
    assert call(node, name, ada, "add", {"text": "a"}) == [["ada"]]
    assert call(node, name, bob, "add", {"text": "b"}) == [["bob"]]
    assert [call(node, name, token, "list") for token in (ada, bob)] == [[["a"]], [["b"]]]


def test_a_caller_cannot_choose_its_claims(node, name):
    for key in "user", ":user", "@user", "$user", "?user":
        with pytest.raises(Refused, match="takes from the token"):
            call(node, name, token_of(node, name, "ada"), "add", {"text": "a", key: "bob"})
    for user in None, "":
        with pytest.raises(Refused, match="needs a token with the claim"):
            call(node, name, token_of(node, name, user), "add", {"text": "a"})
    assert node.sql(name, "SELECT count(*) FROM note") == [["0"]]


def test_only_exposed_and_listed_procedures_run(node, name):
    token = token_of(node, name, "ada", procedures=["list", "all"], admin=True)
    listed = node.json(f"GET /{name}/exposed", None, token)
    assert listed == [{"name": "list", "parameters": [], "read_only": True}]
    for procedure in "add", "all", "missing":
        with pytest.raises(Refused, match="403.*does not allow a procedure"):
            call(node, name, token, procedure, {"text": "a"})


def test_no_other_route_takes_the_token(node, name):
    document = json.loads((pathlib.Path(__file__).parents[2] / "dataplane/api/openapi.json").read_text())
    token, tried = token_of(node, name, "ada", admin=True), 0
    for path, methods in document["paths"].items():
        for method in {"get", "put", "post", "patch", "delete"} & set(methods):
            route = f"{method.upper()} {path}"
            if route in ("POST /{database}/procedures/{name}", "GET /{database}/exposed"):
                continue
            route = route.replace("{database}", name).replace("{name}", "list" if "procedures" in path else name)
            route = "/".join("x" if part.startswith("{") else part for part in route.split("/"))
            body = None if method in ("get", "delete") else {}
            with contextlib.suppress(Refused):
                node.http(route, body, "", lines=1)
                continue
            with pytest.raises(Refused, match="^4"):
                node.http(route, body, token, lines=1)
            tried += 1
    assert tried > 80


def test_an_error_quotes_no_row(node, name):
    call(node, name, token_of(node, name, "bob"), "add", {"text": "secret"})
    with pytest.raises(Refused, match="secret"):
        call(node, name, token_of(node, name, "ada", a="rw"), "leak")
    ada = token_of(node, name, "ada")
    with pytest.raises(Refused, match="not told more") as refusal:
        call(node, name, ada, "leak")
    assert "secret" not in str(refusal.value)
    with pytest.raises(Refused, match="SQLITE_CONSTRAINT_UNIQUE"):
        call(node, name, ada, "add", {"text": "secret"})
    with pytest.raises(Refused, match="be polite"):
        call(node, name, ada, "add", {"text": "rude"})


def test_no_user_gets_the_stored_reply_of_another(node, name):
    define(node, name, "visit", "INSERT INTO note (owner) VALUES (:u) RETURNING owner", exposed=True, claims={"u": "sub"})
    for user in "ada", "bob", "ada":
        headers = {"x-orion-idempotency-key": "one"}
        assert call(node, name, token_of(node, name, user), "visit", headers=headers) == [[user]]
    assert node.sql(name, "SELECT owner FROM note") == [["ada"], ["bob"]]


def test_a_live_query_follows_the_users_rows_through_a_move(node, name):
    ada, bob = (token_of(node, name, user) for user in ("ada", "bob"))
    with subscribed(node, name, ada, "list") as events:
        assert next(events)["rows"] == []
        call(node, name, bob, "add", {"text": "b"})
        call(node, name, ada, "add", {"text": "a"})
        assert next(events)["added"] == [{"index": 0, "row": ["a"]}]
        node.orion("db", "move", name, "--target-group", "b")
        call(node, name, ada, "add", {"text": "c"})
        assert next(events)["added"] == [{"index": 1, "row": ["c"]}]
        define(node, name, "list", PROCEDURES["list"], claims={"user": "sub"})
        assert "does not allow" in json.dumps(next(events))
    with pytest.raises(Refused, match="must not write"):
        node.http(f"POST /{name}/live", {"procedure": "add", "args": {"text": "d"}}, ada, lines=1)


def test_a_live_query_ends_with_its_token(node, name):
    with subscribed(node, name, token_of(node, name, "ada", exp=int(time.time()) + 3), "list") as events:
        assert next(events)["rows"] == []
        assert "expired" in json.dumps(next(events))


def test_its_procedures_are_its_only_tools(node, name):
    def send(method, **params):
        message = {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}
        return doors.checked(node.json(f"POST /{name}/mcp", message, token_of(node, name, "ada")))["result"]

    tools = {tool["name"]: tool["inputSchema"].get("required", []) for tool in send("tools/list")["tools"]}
    assert tools == {"add": ["text"], "leak": [], "list": []}
    assert not send("tools/call", name="add", arguments={"text": "a"}).get("isError")
    assert send("tools/call", name="list")["structuredContent"]["results"][0]["rows"] == [["a"]]
    with pytest.raises(Refused):
        send("resources/read", uri="orion://schema")


def test_the_token_opens_neither_the_past_nor_a_branch(node, name):
    token = token_of(node, name, "ada", history=True)
    node.orion("db", "branch", name, f"{name}-copy")
    for other in f"{name}@v2", f"{name}-copy":
        with pytest.raises(Refused, match="does not allow"):
            call(node, other, token, "list")
    assert call(node, f"{name}-copy", token_of(node, f"{name}-copy", "ada"), "list") == []


@pytest.mark.parametrize(
    ("text", "word"),
    [("SELECT :owner", "no statement has the parameter :user"), ("SELECT :user, :User", "differs only in case")],
)
def test_a_misspelled_parameter_is_refused(fleet, name, text, word):
    with pytest.raises(Refused, match=word):
        define(fleet[0], name, "typo", text, exposed=True, claims={"user": "sub"})
