"""Webhook receivers, identity providers and clients that behave as their own documents say."""

import base64
import concurrent.futures
import contextlib
import datetime
import hmac
import http.server
import json
import os
import re
import ssl
import threading
import time
import uuid

import doors
import jwt
import pytest
import servers
import turso.sync
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from doors import Refused


@contextlib.contextmanager
def service(answer, tls=None):
    """Serves answer(path, headers, body) -> (status, headers, body), and yields its URL."""

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            status, headers, body = answer(
                self.path, self.headers, self.rfile.read(int(self.headers["content-length"] or 0))
            )
            self.send_response(status)
            for name, value in (headers | {"content-length": len(body)}).items():
                self.send_header(name, str(value))
            self.end_headers()
            self.wfile.write(body)

        do_POST = do_GET

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        if tls:
            server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"{'https://localhost' if tls else 'http://127.0.0.1'}:{server.server_port}"
        server.shutdown()


@pytest.fixture
def private_tls(tmp_path):
    """A server's context whose certificate only `ca.crt` in the folder verifies."""
    now, keys = datetime.datetime.now(datetime.UTC), [ec.generate_private_key(ec.SECP256R1()) for _ in range(2)]
    names = [x509.Name.from_rfc4514_string(f"CN={it}") for it in ("ca", "server")]
    extensions = [x509.BasicConstraints(True, None), x509.SubjectAlternativeName([x509.DNSName("localhost")])]
    for file, name, key, extension in zip(["ca.crt", "server.pem"], names, keys, extensions, strict=True):
        hour = datetime.timedelta(hours=1)
        builder = x509.CertificateBuilder(
            names[0], name, key.public_key(), x509.random_serial_number(), now - hour, now + hour
        )
        text = (
            builder.add_extension(extension, False)
            .sign(keys[0], hashes.SHA256())
            .public_bytes(serialization.Encoding.PEM)
        )
        secret = key.private_bytes(
            serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
        )
        (tmp_path / file).write_bytes(text + secret * (file == "server.pem"))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "server.pem")
    return context


def until(test):
    def check():
        assert test()

    servers.eventually(check)


@contextlib.contextmanager
def hooked(folder, url, *lines):
    with doors.node(folder, f"webhooks: {{urls: ['{url}']}}", *lines) as node:
        node.script("default", "CREATE TABLE note (text); PRAGMA change_feed = on")
        node.http("PUT /default/webhooks/notes", {"url": f"{url}/notes"})
        yield node


def test_a_webhook_shrinks_its_batches_for_a_receiver_with_a_private_ca(tmp_path, private_tls):
    events, sizes = [], []

    def receive(path, headers, body):
        sizes.append(len(body))
        events.extend(json.loads(body)["data"]["events"] if len(body) < 10_000 else [])
        return 204 if len(body) < 10_000 else 413, {}, b""

    with (
        service(receive, private_tls) as url,
        hooked(tmp_path, url, f"outbound: {{ca_file: {tmp_path}/ca.crt}}") as node,
    ):
        node.sql("default", "INSERT INTO note SELECT hex(randomblob(750)) FROM generate_series(1, 100)")
        until(lambda: node.metric("orion_webhook_events_total") == 100)
        assert len({it["id"] for it in events}) == len(events) == 100
        assert max(sizes) < 100 << 10 and sum(it >= 10_000 for it in sizes) <= 4


def test_a_webhook_heeds_the_proxy_and_retry_after_and_reports_its_troubles(tmp_path, monkeypatch):
    seen, replies = [], [(429, {"retry-after": 3}, b""), (410, {}, b"")]

    def proxy(path, headers, body):
        seen.append((time.monotonic(), path, body))
        return replies[len(seen) - 1]

    with service(proxy) as proxy_url:
        for name in "NO_PROXY", "no_proxy", "http_proxy":
            monkeypatch.delenv(name, raising=False)
        monkeypatch.setenv("HTTP_PROXY", proxy_url)
        # Nothing listens at the receiver's own address.
        url = f"http://127.0.0.1:{servers.free_ports(1)[0]}"
        with hooked(tmp_path, url) as node:
            node.sql("default", "INSERT INTO note VALUES (1)")
            until(lambda: node.metric("orion_webhook_lag_milliseconds") > 1000)
            until(lambda: node.metric("orion_webhooks_stopped") == 1)
            assert seen[1][0] - seen[0][0] >= 3 and seen[0][1:] == seen[1][1:] and seen[0][1] == f"{url}/notes"
            node.server.crash()
            until(lambda: node.metric("orion_webhooks_stopped") == 1)
            node.http("DELETE /default/webhooks/notes")
            until(lambda: node.metric("orion_webhooks_stopped") == node.metric("orion_webhook_lag_milliseconds") == 0)
            assert (
                '"noet"' in node.json("PUT /default/webhooks/typo", {"url": url, "tables": ["Note", "noet"]})["warning"]
            )
            provisioner = node.token("--provisioner", "def")
            assert node.json("GET /default/webhooks/typo/secret", None, provisioner)["secret"].startswith("whsec_")
            with pytest.raises(Refused, match="403"):
                node.http("GET /default/webhooks/typo/secret", None, node.token("-d", "default"))


def test_a_provider_that_fails_gives_503_until_it_answers(tmp_path, private_tls):
    key, reply = ec.generate_private_key(ec.SECP256R1()), [(500, {}, b"")]
    keys = json.dumps({"keys": [jwt.algorithms.ECAlgorithm.to_jwk(key.public_key(), as_dict=True)]}).encode()

    def token(key=key, **claims):
        return jwt.encode({"iss": "i", "exp": time.time() + 600, "a.b": {"db": "default"}} | claims, key, "ES256")

    with service(lambda *_: reply[0], private_tls) as url:
        auth = f"jwks: [{{issuer: i, url: '{url}', audience: app, database_claim: a.b.db}}]"
        with doors.node(tmp_path, f"outbound: {{ca_file: {tmp_path}/ca.crt}}", auth=auth) as node:
            for reply[0], cause in ((500, {}, b""), "returned 500"), ((200, {}, b"<html>"), "not JSON"):
                with pytest.raises(Refused, match=f"503.*{cause}"):
                    node.sql("default", "SELECT 1", token(aud="app"))
            reply[0] = (200, {}, keys)
            assert node.sql("default", "SELECT 1", token(client_id="app")) == [["1"]]
            stranger = token(ec.generate_private_key(ec.SECP256R1()), aud="app")
            for other in token(client_id="other"), token(client_id="app", aud="other"), token(), stranger:
                with pytest.raises(Refused, match="401"):
                    node.sql("default", "SELECT 1", other)


@pytest.fixture(scope="module")
def fleet(tmp_path_factory):
    """The node that has `default`, and a node of another group."""
    folder, lines = tmp_path_factory.mktemp("fleet"), ["fleet: {name: main}"]
    with doors.node(folder, *lines, group="a") as a, doors.node(folder, *lines, "default_database: ''", group="b") as b:
        yield a, b


@pytest.mark.parametrize(("count", "size"), [(40, 1 << 20), (110_000, 1)], ids=["large-rows", "many-rows"])
def test_a_device_that_was_long_offline_can_push(fleet, tmp_path, count, size):
    node, name = fleet[1], f"device{count}"
    node.orion("db", "create", name, "--group", "a")
    node.script(name, "CREATE TABLE photo (id TEXT PRIMARY KEY, image BLOB)")
    local = turso.sync.connect(str(tmp_path / "local.db"), f"{node.url}/{name}", auth_token=node.admin)
    local.executemany("INSERT INTO photo VALUES (?, ?)", [(str(n), os.urandom(size)) for n in range(count)])
    local.commit()
    local.push()
    assert node.sql(name, "SELECT count(*), sum(length(image)) FROM photo") == [[str(count), str(count * size)]]


def test_a_statement_is_cancelled_through_another_group(fleet):
    a, b = fleet
    a.script("default", "CREATE TABLE n AS SELECT CAST(value AS INTEGER) AS a FROM generate_series(1, 1000)")
    slow = "SELECT count(*) FROM n w, n x, n y, n z WHERE w.a + x.a <> y.a + z.a"
    with doors.mysql_link(a, "default", a.admin) as link, concurrent.futures.ThreadPoolExecutor() as pool:
        running = pool.submit(link.query, slow)
        time.sleep(1)
        doors.mysql(b, "default", a.admin, f"KILL QUERY {link.thread_id()}")
        assert running.exception(timeout=5).args[0] == 1317


def test_relayed_waiters_are_served_in_order_and_rest_meanwhile(fleet):
    a, b = fleet
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        waiting = [
            (pool.submit(doors.command, b, "default", a.admin, "BLPOP", "jobs", 30), time.sleep(0.3))[0]
            for _ in range(8)
        ]
        before = a.metric('orion_protocol_requests_total{protocol="http"}')
        time.sleep(2)
        assert a.metric('orion_protocol_requests_total{protocol="http"}') - before < 20
        assert b.metric('orion_protocol_connections{protocol="redis"}') == 8
        doors.command(a, "default", a.admin, "RPUSH", "jobs", *range(8))
        assert [int(it.result(timeout=3)[1]) for it in waiting] == list(range(8))


@pytest.mark.parametrize(
    ("protocol", "send"),
    [("http", doors.hrana1), ("websocket", doors.socket), ("postgres", doors.postgres), ("mysql", doors.mysql),
     ("grpc", doors.execute), ("redis", lambda *to: doors.command(*to[:3], "INCRBY", "k", "x"))],
)  # fmt: skip
def test_each_protocol_counts_its_requests_and_errors(fleet, protocol, send):
    node, series = fleet[0], [f'orion_protocol_{it}_total{{protocol="{protocol}"}}' for it in ("requests", "errors")]
    before = [node.metric(it) for it in series]
    with pytest.raises(Refused):
        send(node, "default", node.admin, "SELECT * FROM missing")
    assert node.metric(series[0]) > before[0] and node.metric(series[1]) == before[1] + 1


def test_actions_are_counted(fleet):
    node = fleet[0]
    node.script(
        "default", "CREATE TABLE old (at INTEGER CHECK (at > 0)); INSERT INTO old VALUES (1700000000), (1700000001)"
    )
    node.http("PUT /default/ttl/old", {"column": "at", "seconds": 1, "format": "seconds"})
    node.http("PUT /default/procedures/bad", {"statements": ["INSERT INTO old VALUES (0)"]})
    node.http("PUT /default/schedules/bad", {"procedure": "bad", "cron": "* * * * * *"})
    node.http("PUT /default/sagas/one", {"steps": [{"database": "default", "statements": ["SELECT 1"]}]})
    node.http("POST /default/locks/l", {"ttl_ms": 1000})
    doors.transaction(node, "default", None, "DELETE FROM old WHERE 0")
    expected = {
        "orion_ttl_deleted_rows_total": 2,
        "orion_schedules_failing": 1,
        'orion_sagas_ended_total{outcome="completed"}': 1,
        'orion_lock_requests_total{outcome="granted"}': 1,
        'orion_distributed_transactions_total{outcome="committed"}': 1,
    }
    until(lambda: {it: node.metric(it) for it in expected} == expected)
    assert node.metric('orion_object_store_request_seconds_count{operation="put"}') > 0
    node.http("POST /default/schedules/bad/pause")
    until(lambda: node.metric("orion_schedules_failing") == 0)


@pytest.mark.parametrize("is_encrypted", [False, True], ids=["control", "encrypted"])
def test_no_file_of_an_encrypted_group_has_its_secret(tmp_path, is_encrypted):
    (tmp_path / "root.key").write_bytes(base64.b64encode(os.urandom(32)))
    lines = ["fleet: {name: main}", "default_database: ''", "webhooks: {urls: ['http://127.0.0.1:9']}"]
    lines += [f"encryption: {{key_file: {tmp_path}/root.key}}"] * is_encrypted
    with doors.node(tmp_path, *lines, group="a") as a, doors.node(tmp_path, *lines, group="b") as b:
        database = json.loads(a.orion("db", "create", "app", "--group", "a", "-o", "json"))
        a.script("app", "PRAGMA change_feed = on")
        a.http("PUT /app/webhooks/w", {"url": "http://127.0.0.1:9"})
        secret, [[salt]] = (
            a.json("GET /app/webhooks/w/secret")["secret"],
            a.sql("app", "SELECT salt FROM _orion_actions"),
        )
        a.orion("db", "move", "app", "--target-group", "b")
        b.server.crash()
        assert b.json("GET /app/webhooks/w/secret")["secret"] == secret
    message = b"webhook 1" + uuid.UUID(database["id"]).bytes + int(salt).to_bytes(8, "big") + b"w"
    texts = [it.read_bytes() for it in tmp_path.rglob("*") if it.is_file()]
    # In Protobuf, 32 bytes follow their length, which is a space.
    keys = {key for text in texts for key in re.findall(b"(?s) (?=(.{32}))", text)}
    derived = {"whsec_" + base64.b64encode(hmac.digest(key, message, "sha256")).decode() for key in keys}
    assert (secret in derived) != is_encrypted


def test_a_live_query_sees_a_change_of_the_header(fleet):
    with concurrent.futures.ThreadPoolExecutor() as pool:
        events = pool.submit(fleet[0].http, "GET /default/live?sql=SELECT+*+FROM+pragma_user_version", lines=5)
        time.sleep(1)
        fleet[0].sql("default", "PRAGMA user_version = 42")
        assert b"[42]" in events.result(timeout=4)


def test_an_export_refuses_a_name_of_another_format(fleet):
    with pytest.raises(AssertionError, match=r"\.dump"):
        fleet[0].orion("db", "export", "default", "shop.SQL")
    fleet[0].orion("db", "export", "default", "shop.SQL", "--format", "sqlite")
    assert (fleet[0].folder / "shop.SQL").read_bytes().startswith(b"SQLite format 3")


def test_unsubscribe_may_be_part_of_a_transaction(fleet):
    with doors.redis_link(fleet[0], "default", fleet[0].admin) as link:
        replies = link.pipeline().set("worker", "gone").execute_command("UNSUBSCRIBE", "jobs").execute()
        assert replies == [True, [b"unsubscribe", b"jobs", 0]]
