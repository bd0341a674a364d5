"""Starts a node with all its ports and with tokens, and sends a request through each way in."""

import contextlib
import http.client
import json
import os
import struct
import subprocess
import urllib.parse
from socket import create_connection

import grpc
import neo4j
import psycopg
import pymysql
import redis
import servers
import websocket

PATIENCE = 60
PLAIN_PORTS = ["mysql", "redis", "grpc", "bolt", "cql", "aql"]


class Refused(Exception):
    """The server has answered with an error."""


class Node:
    def __init__(self, folder, ports):
        self.folder, self.ports, self.url = folder, ports, f"http://127.0.0.1:{ports['http']}"
        self.admin = self.token("--admin")

    def orion(self, *words):
        env = os.environ | {"ORION_URL": self.url, "ORION_AUTH_TOKEN": getattr(self, "admin", "")}
        done = subprocess.run(
            [servers.ORION, *words], cwd=self.folder, env=env, capture_output=True, text=True, check=False
        )
        assert done.returncode == 0, done.stderr
        return done.stdout.strip()

    def token(self, *words):
        return self.orion("token", "create", *words)

    def http(self, route, body=None, token=None, lines=None, headers=(), port="http"):
        """Returns the reply's body, or its first `lines` if it is a stream."""
        method, path = route.split()
        token = self.admin if token is None else token
        headers = dict(headers, accept="application/json, text/event-stream")
        if token:
            headers["authorization"] = f"Bearer {token}"
        if isinstance(body, dict):
            body, headers["content-type"] = json.dumps(body).encode(), headers.get("content-type", "application/json")
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.ports[port], timeout=PATIENCE)) as link:
            with contextlib.suppress(BrokenPipeError, ConnectionResetError):
                link.request(method, path, body, headers)
            reply = link.getresponse()
            if reply.status >= 300:
                raise Refused(f"{reply.status} {reply.read().decode()}")
            return b"".join(reply.readline() for _ in range(lines)) if lines else reply.read()

    def json(self, *args, **options):
        return json.loads(self.http(*args, **options))

    def sql(self, name, text, token=None):
        requests = [{"type": "execute", "stmt": {"sql": text}}, {"type": "close"}]
        result = self.json(f"POST /{name}/v2/pipeline", {"requests": requests}, token)["results"][0]
        return [[cell.get("value") for cell in row] for row in checked(result)["response"]["result"]["rows"]]

    def script(self, name, text):
        checked(self.json(f"POST /{name}/v2/pipeline", {"requests": [{"type": "sequence", "sql": text}]})["results"][0])

    def metric(self, series):
        lines = self.http("GET /metrics").decode().splitlines()
        return next(float(line.split()[-1]) for line in lines if line.startswith(f"{series} "))


def checked(result):
    if result.get("error"):
        raise Refused(json.dumps(result["error"]))
    return result


@contextlib.contextmanager
def node(folder, *lines, group="default", auth=""):
    """Nodes in one folder share their keys and their object store."""
    ports = dict(zip(["http", "postgres", *PLAIN_PORTS], servers.free_ports(2 + len(PLAIN_PORTS)), strict=True))
    if not (folder / "server.key").exists():
        for words in ([], ["server"]):
            subprocess.run([servers.ORION, "token", "keys", *words], cwd=folder, check=True, capture_output=True)
    config = [
        f"group: {group}",
        f"object_store: {{url: 'file://{folder}/objects'}}",
        f"auth: {{public_key_files: [{folder}/orion-token.pub], signing_key_file: {folder}/server.key, {auth}}}",
        f"postgres: {{listen: '127.0.0.1:{ports['postgres']}', dialect: postgres}}",
        *(f"{it}: {{listen: '127.0.0.1:{ports[it]}'}}" for it in PLAIN_PORTS),
        "mcp: {allow_writes: true}",
    ]
    with servers.orion(folder / group, ports["http"], *config, *lines) as server:
        server.wait()
        started = Node(folder, ports)
        started.server = server
        yield started


@contextlib.contextmanager
def refusing(*errors):
    try:
        yield
    except errors as error:
        raise Refused(str(error)) from error


def pipeline(node, name, token, sql):
    return node.sql(name, sql, token)


def cursor(node, name, token, sql):
    reply = node.http(f"POST /{name}/v3/cursor", {"batch": {"steps": [{"stmt": {"sql": sql}}]}}, token)
    return [checked(json.loads(line)) for line in reply.splitlines()]


def hrana1(node, name, token, sql):
    return node.json(f"POST /{name}/v1/execute", {"stmt": {"sql": sql}}, token)


def legacy(node, name, token, sql):
    return checked(node.json(f"POST /{name}/", {"statements": [sql]}, token)[0])


def socket(node, name, token, sql):
    url = f"ws://127.0.0.1:{node.ports['http']}/{name}/"
    requests = [{"type": "open_stream", "stream_id": 1}, {"type": "execute", "stream_id": 1, "stmt": {"sql": sql}}]
    messages = [{"type": "request", "request_id": n, "request": it} for n, it in enumerate(requests)]
    options = {"subprotocols": ["hrana3"], "suppress_origin": True, "http_no_proxy": ["*"]}
    with contextlib.closing(websocket.create_connection(url, PATIENCE, **options)) as link:
        for message in [{"type": "hello", "jwt": token or None}, *messages]:
            link.send(json.dumps(message))
            kind, data = link.recv_data()
            if kind == websocket.ABNF.OPCODE_CLOSE:
                raise Refused(data[2:].decode())
            checked(json.loads(data))


def postgres_link(node, name, token):
    options = {"dbname": name, "user": "me", "password": token or " ", "autocommit": True}
    return psycopg.connect(host="127.0.0.1", port=node.ports["postgres"], **options)


def postgres(node, name, token, sql, args=None):
    with refusing(psycopg.Error), postgres_link(node, name, token) as link:
        result = link.execute(sql, args)
        return result.fetchall() if result.description else None


def mysql_link(node, name, token):
    options = {"autocommit": True, "ssl_disabled": True, "max_allowed_packet": 1 << 30}
    return pymysql.connect(
        host="127.0.0.1", port=node.ports["mysql"], database=name, user="me", password=token, **options
    )


def mysql(node, name, token, sql):
    with refusing(pymysql.Error), mysql_link(node, name, token) as link, link.cursor() as it:
        it.execute(sql)
        return it.fetchall()


def redis_link(node, name, token):
    options = {"protocol": 2, "retry": None, "socket_timeout": PATIENCE}
    return redis.Redis("127.0.0.1", node.ports["redis"], username=name, password=token or " ", **options)


def command(node, name, token, *words):
    with refusing(redis.RedisError), redis_link(node, name, token) as link:
        return link.execute_command(*words)


def cypher(node, name, token, query, **parameters):
    address, errors = f"bolt://127.0.0.1:{node.ports['bolt']}", (neo4j.exceptions.Neo4jError,)
    with refusing(*errors), neo4j.GraphDatabase.driver(address, auth=(name, token)) as driver, driver.session() as link:
        return link.run(query, parameters).values()


def cql(node, name, token, text, *values):
    """Speaks version 4 of Cassandra's protocol. The values are bytes."""

    def sized(content):
        return struct.pack(">i", len(content)) + content

    def ask(opcode, body):
        link.sendall(bytes([4, 0, 0, 0, opcode]) + sized(body))
        opcode, length = struct.unpack(">4xBi", replies.read(9))
        reply = replies.read(length)
        if opcode == 0:
            raise Refused(reply[6:].decode(errors="replace"))
        return reply

    with create_connection(("127.0.0.1", node.ports["cql"]), PATIENCE) as link, link.makefile("rb") as replies:
        ask(0x01, b"\0\0")
        ask(0x0F, sized(f"\0me\0{token}".encode()))
        options = struct.pack(">HBH", 1, 1, len(values)) + b"".join(map(sized, values))
        return ask(0x07, sized(text.replace("KEYSPACE.", f"{name}.").encode()) + options)


def arango(node, name, token, path, body):
    return node.json(f"POST /_db/{name}/_api/{path}", body, token, port="aql")


def aql(node, name, token, query, **parameters):
    return arango(node, name, token, "cursor", {"query": query, "bindVars": parameters})["result"]


def field(number, content):
    """A Protobuf field with a length."""
    length, size = bytearray(), len(content)
    while size > 127:
        length.append(size & 127 | 128)
        size >>= 7
    return bytes([number << 3 | 2, *length, size]) + content


def call(node, name, token, method, message):
    metadata = [("x-namespace", name), *([("authorization", f"Bearer {token}")] if token else [])]
    options = [("grpc.enable_http_proxy", 0), ("grpc.max_receive_message_length", -1)]
    with refusing(grpc.RpcError), grpc.insecure_channel(f"127.0.0.1:{node.ports['grpc']}", options) as channel:
        return channel.unary_unary(f"/orion.v1.Sql/{method}")(message, PATIENCE, metadata)


def execute(node, name, token, sql):
    return call(node, name, token, "Execute", field(1, sql.encode()))


def mcp(node, name, token, sql):
    params = {"name": "query" if sql.startswith("SELECT") else "execute", "arguments": {"sql": sql}}
    message = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params}
    result = checked(node.json(f"POST /{name}/mcp", message, token))["result"]
    if result.get("isError"):
        raise Refused(result["content"][0]["text"])


def transaction(node, name, token, sql):
    return node.json("POST /v1/transaction", {"databases": [{"database": name, "statements": [sql]}]}, token)


def live(node, name, token, sql):
    event = node.http(f"GET /{name}/live?{urllib.parse.urlencode({'sql': sql})}", None, token, lines=2)
    if b"error" in event:
        raise Refused(event.decode())
