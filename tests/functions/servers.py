"""Starts the servers that the comparisons use, and speaks to Orion over HTTP."""

import base64
import collections
import contextlib
import itertools
import json
import os
import signal
import socket
import ssl
import subprocess
import time
import urllib.error
import urllib.request

ORION = os.environ["ORION_BIN"]
DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))

# The admin token and the files of a server that requires both.
Access = collections.namedtuple("Access", "token certificate key")


# Outgoing connections take lower ports, so none of them can take one of these before its server starts or restarts.
# Concurrent processes start at different ports.
PORTS = itertools.islice(itertools.cycle(range(61_000, 65_000)), os.getpid() * 997 % 4_000, None)


def is_free(port):
    try:
        socket.create_server(("127.0.0.1", port)).close()
    except OSError:
        return False
    return True


def free_ports(count):
    return list(itertools.islice(filter(is_free, PORTS), count))


def eventually(attempt):
    """Repeats a call until it raises no exception."""
    deadline = time.monotonic() + 60
    while True:
        try:
            return attempt()
        except Exception:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.1)


@contextlib.contextmanager
def running(command, log):
    with open(log, "a") as output:
        process = subprocess.Popen(command, stdout=output, stderr=output)
    try:
        yield process
    finally:
        process.send_signal(signal.SIGINT)
        process.wait()


@contextlib.contextmanager
def postgres(programs, folder):
    """A real PostgreSQL in the C locale, with the user `test`. Yields its port."""
    (port,) = free_ports(1)
    # PostgreSQL refuses to run as root.
    user = ["unshare", "--user", "--map-user=1", "--map-group=1"] if os.geteuid() == 0 else []
    options = ["--pgdata", folder / "data", "--username", "test", "--locale", "C", "--encoding", "UTF8", "--no-sync"]
    subprocess.run([*user, f"{programs}/initdb", *options], check=True, capture_output=True)
    address = ["-h", "127.0.0.1", "-p", str(port)]
    options = ["-D", folder / "data", *address, "-k", "", "-F", "-c", "jit=off", "-c", "TimeZone=UTC"]
    with running([*user, f"{programs}/postgres", *options], folder / "log"):
        eventually(lambda: subprocess.run([f"{programs}/pg_isready", "-q", "-U", "test", *address], check=True))
        yield port


@contextlib.contextmanager
def mysql(programs, folder):
    """A real MySQL, with the user `root`. Yields its port."""
    (port,) = free_ports(1)
    common = [f"{programs}/mysqld", "--no-defaults", f"--datadir={folder}/data", "--user=root", "--skip-log-bin"]
    subprocess.run([*common, "--initialize-insecure"], check=True, capture_output=True)
    address = ["--bind-address=127.0.0.1", f"--port={port}", f"--socket={folder}/socket", "--mysqlx=OFF"]
    with running([*common, *address, "--default-time-zone=+00:00"], folder / "log") as process:
        try:
            ping = [f"{programs}/mysqladmin", "--no-defaults", "-h127.0.0.1", f"-P{port}", "-uroot", "ping"]
            eventually(lambda: subprocess.run(ping, check=True, capture_output=True))
            yield port
        finally:
            # MySQL ignores SIGINT.
            process.terminate()


@contextlib.contextmanager
def orion(folder, port, *lines, access=None):
    folder.mkdir(exist_ok=True)
    config = [f"data_dir: {folder}/data", f"listen: 127.0.0.1:{port}", "log: {filter: warn}", *lines]
    if access:
        config.append(f"http: {{tls: {{certificate: {access.certificate}, key: {access.key}}}}}")
        config.append(f"auth: {{tokens: [{{token: {access.token}, admin: true}}]}}")
    (folder / "orion.yaml").write_text("\n".join(config))
    with running([ORION, "server", "--config", folder / "orion.yaml"], folder / "log") as process:
        server = Server(f"{'https' if access else 'http'}://127.0.0.1:{port}", process, folder / "log", access)
        try:
            yield server
        finally:
            server.process.send_signal(signal.SIGINT)
            server.process.wait()


@contextlib.contextmanager
def group(folder, *lines, access=None):
    """Three nodes, each with its other ports as `postgres`, `mysql` and `grpc`."""
    ports = free_ports(15)
    peers = [f"127.0.0.1:{port}" for port in ports[12:]]
    with contextlib.ExitStack() as stack:
        nodes = []
        for http, postgres, mysql, grpc, peer in zip(ports[:3], ports[3:6], ports[6:9], ports[9:12], peers, strict=True):
            own = [
                f"object_store: {{url: 'file://{folder}/objects'}}",
                f"cluster: {{listen: '{peer}', peers: {peers}}}",
                f"postgres: {{listen: '127.0.0.1:{postgres}', dialect: postgres}}",
                f"mysql: {{listen: '127.0.0.1:{mysql}'}}",
                f"grpc: {{listen: '127.0.0.1:{grpc}'}}",
            ]
            nodes.append(stack.enter_context(orion(folder / str(http), http, *own, *lines, access=access)))
            nodes[-1].mysql = mysql
            nodes[-1].postgres, nodes[-1].grpc = f"postgresql://test@127.0.0.1:{postgres}", f"127.0.0.1:{grpc}"
        for node in nodes:
            node.wait()

        def has_three_voters():
            found = nodes[0].json("GET /_orion/v1/groups/default")
            assert sum(it["votes"] for it in found["members"]) == 3 and not found.get("changes_voters")

        eventually(has_three_voters)
        yield nodes


class Server:
    def __init__(self, url, process, log, access=None):
        self.url, self.process, self.log, self.access = url, process, log, access
        self.opener, self.options = DIRECT, []
        if access:
            https = urllib.request.HTTPSHandler(context=ssl.create_default_context(cafile=access.certificate))
            self.opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), https)
            self.opener.addheaders = [("authorization", f"Bearer {access.token}")]
            self.options = ["--token", access.token, "--ca-cert", access.certificate]

    def crash(self):
        """Kills the process, and starts it again."""
        self.process.kill()
        self.process.wait()
        with open(self.log, "a") as output:
            self.process = subprocess.Popen(self.process.args, stdout=output, stderr=output)
        self.wait()

    def json(self, route, body=None):
        method, path = route.split()
        data = body and json.dumps(body).encode()
        return json.load(self.opener.open(urllib.request.Request(self.url + path, data, method=method)))

    def wait(self):
        eventually(lambda: self.opener.open(f"{self.url}/readyz"))

    def db(self, *words, status=0, env=None):
        """Runs `orion db`."""
        command = [ORION, "db", "--url", self.url, *self.options, *map(str, words)]
        done = subprocess.run(command, capture_output=True, text=True, check=False, env=os.environ | (env or {}))
        assert done.returncode == status, done.stderr
        return done

    def create(self, name, *options):
        self.db("create", name, *options)
        return self.database(name)

    def database(self, name):
        return Database(f"{self.url}/{name}")


class Refused(Exception):
    pass


def encode(value):
    if value is None:
        return {"type": "null"}
    if isinstance(value, int):
        return {"type": "integer", "value": str(value)}
    if isinstance(value, float):
        return {"type": "float", "value": value}
    if isinstance(value, bytes):
        return {"type": "blob", "base64": base64.b64encode(value).decode()}
    return {"type": "text", "value": value}


def decode(value):
    if value["type"] == "blob":
        return base64.b64decode(value["base64"] + "==")
    return {"integer": int, "float": float}.get(value["type"], lambda it: it)(value.get("value"))


class Database:
    """A database in SQLite's dialect."""

    def __init__(self, url):
        self.url = url

    def send(self, request):
        body = json.dumps({"requests": [request, {"type": "close"}]}).encode()
        post = urllib.request.Request(f"{self.url}/v2/pipeline", body, {"content-type": "application/json"})
        result = json.load(DIRECT.open(post))["results"][0]
        if result["type"] == "error":
            raise Refused(result["error"]["message"])
        return result["response"]

    def script(self, sql):
        self.send({"type": "sequence", "sql": sql})

    def rows(self, sql, *args):
        result = self.send({"type": "execute", "stmt": {"sql": sql, "args": [encode(it) for it in args]}})["result"]
        return [tuple(map(decode, row)) for row in result["rows"]]

    def insert(self, table, rows):
        for start in range(0, len(rows), 200):
            part = rows[start : start + 200]
            places = ", ".join(f"({', '.join('?' * len(row))})" for row in part)
            self.rows(f"INSERT INTO {table} VALUES {places}", *(value for row in part for value in row))
