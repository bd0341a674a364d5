"""Writes a format fixture with the data of every wing: write_wings.py <orion> <archive.tar.gz>

The server must have all wings and the feature `failpoints`. README.md describes the contents.
"""

import json
import os
import socket
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request
from pathlib import Path
from typing import Any

import cassandra.cluster
import neo4j
import psycopg
import pymysql
import redis
import turso.sync

PORTS = ["http", "postgres", "mysql", "redis", "bolt", "cql", "aql"]

# Nothing listens on this port, so the webhook keeps its backlog.
RECEIVER = "http://127.0.0.1:9/hooks"

# With the wall clock this far ahead, nothing expires or becomes due in the test.
CENTURY_MS = 100 * 365 * 24 * 3600 * 1000

POSTGRES = """
CREATE TYPE mood AS ENUM ('sad', 'glad');
CREATE DOMAIN price AS numeric(6, 2) CHECK (VALUE > 0);
CREATE SEQUENCE ticket START 100;
CREATE TABLE sale (id serial PRIMARY KEY, mood mood, price price, ticket bigint, tags text[], details jsonb,
    host inet, at timestamptz);
CREATE FUNCTION number() RETURNS trigger LANGUAGE plpgsql AS $$
    BEGIN NEW.ticket := nextval('ticket'); RETURN NEW; END $$;
CREATE TRIGGER number BEFORE INSERT ON sale FOR EACH ROW EXECUTE FUNCTION number();
CREATE VIEW quarter AS SELECT id, round(price / 4, 2) AS part FROM sale;
COMMENT ON TABLE sale IS 'What was sold';
INSERT INTO sale (mood, price, tags, details, host, at)
    VALUES ('glad', 10, '{a,b}', '{"n": 1}', '10.0.0.1', '2024-03-01 10:00:00+02');
"""

MYSQL = [
    """CREATE TABLE visit (id INT AUTO_INCREMENT PRIMARY KEY, code VARCHAR(30) NOT NULL UNIQUE,
        state ENUM('new', 'seen') NOT NULL, amount DECIMAL(8, 2), at DATETIME)""",
    "INSERT INTO visit (code, state, amount, at) VALUES ('Élan', 'seen', 1.5, '2024-03-01 10:00:00')",
]

REDIS = [
    "SET text hello",
    "HSET hash field value",
    "RPUSH list a b",
    "SADD set member",
    "ZADD ranks 2.5 ada",
    "XADD stream 1-1 n 1",
    "XGROUP CREATE stream readers 0",
    "XREADGROUP GROUP readers ada STREAMS stream >",
    "SET fleeting 1 EX 3600",
]

SEARCHES = """
CREATE TABLE shop (id INTEGER PRIMARY KEY, name TEXT, location GEOMETRY, embedding F32_BLOB(2));
CREATE INDEX shop_location ON shop (spatial_idx(location));
CREATE INDEX shop_near ON shop (libsql_vector_idx(embedding, 'type=ivf'));
CREATE INDEX shop_plain ON shop (text_casefold(unaccent(name)));
CREATE VIRTUAL TABLE words USING fts5(text);
INSERT INTO shop VALUES (1, 'Zoë', ST_Point(13.4, 52.5, 4326), vector32('[1, 0]')),
    (2, 'José', ST_Point(10.0, 53.5, 4326), vector32('[0, 1]'));
INSERT INTO words VALUES ('green tea');
"""

MANIFEST = """
apiVersion: orion-db.dev/v1alpha1
kind: Database
metadata: {name: declared}
spec: {groupRef: {name: default}}
"""


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


class Server:
    def __init__(self, orion: str, work: Path) -> None:
        self.orion = orion
        self.work = work
        self.ports = {name: free_port() for name in PORTS}
        self.url = f"http://127.0.0.1:{self.ports['http']}"
        self.process: subprocess.Popen[bytes] | None = None
        (work / "clocks").write_text(f"0 {CENTURY_MS}")
        (work / "root.key").write_text("A" * 43 + "=\n")

    def start(self, flush_age_seconds: int) -> None:
        config: dict[str, Any] = {name: {"listen": f"127.0.0.1:{port}"} for name, port in self.ports.items()}
        config |= config.pop("http")
        config["postgres"]["dialect"] = "postgres"
        config |= {
            "data_dir": "data",
            "default_database": "",
            "object_store": {"url": (self.work / "objects").as_uri()},
            "encryption": {"key_file": "root.key"},
            "materialize": {"age_seconds": flush_age_seconds},
            "webhooks": {"urls": [RECEIVER]},
            "log": {"filter": "error"},
        }
        (self.work / "orion.yaml").write_text(json.dumps(config))
        environment = os.environ | {"ORION_CLOCKS": str(self.work / "clocks")}
        command = [self.orion, "server", "--config", "orion.yaml"]
        self.process = subprocess.Popen(command, cwd=self.work, env=environment, stdout=subprocess.DEVNULL)
        self.wait_for(lambda: self.http("GET /_orion/v1/groups/default").get("encrypted"))

    def wait_for(self, condition: Any) -> None:
        for _ in range(600):
            try:
                if condition():
                    return
            except urllib.error.URLError:
                pass
            time.sleep(0.1)
        raise TimeoutError("the server did not get there")

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()

    def http(self, request: str, body: Any = None, port: str = "http") -> Any:
        method, path = request.split()
        data = None if body is None else json.dumps(body).encode()
        url = f"http://127.0.0.1:{self.ports[port]}{path}"
        headers = {"content-type": "application/json"}
        with urllib.request.urlopen(urllib.request.Request(url, data, headers, method=method)) as reply:
            return json.loads(reply.read() or "null")

    def run(self, *words: str) -> None:
        environment = os.environ | {"ORION_URL": self.url}
        subprocess.run([self.orion, *words], cwd=self.work, env=environment, check=True, stdout=subprocess.DEVNULL)

    def sql(self, database: str, script: str) -> None:
        self.run("db", "shell", database, script)


def write_through_ports(server: Server) -> None:
    for name in "postgres", "mysql", "redis", "graph", "cql", "aql":
        server.run("db", "create", name)
    ports = server.ports
    with psycopg.connect(host="127.0.0.1", port=ports["postgres"], dbname="postgres", user="me") as postgres:
        postgres.execute(POSTGRES)
    with pymysql.connect(host="127.0.0.1", port=ports["mysql"], database="mysql", autocommit=True) as mysql:
        for statement in MYSQL:
            mysql.cursor().execute(statement)
    keys = redis.Redis("127.0.0.1", ports["redis"], username="redis", password="none")
    for command in REDIS:
        keys.execute_command(*command.split())
    with neo4j.GraphDatabase.driver(f"bolt://127.0.0.1:{ports['bolt']}", auth=("graph", "none")) as graph:
        graph.execute_query("CREATE CONSTRAINT FOR (p:Person) REQUIRE p.name IS UNIQUE", database_="graph")
        graph.execute_query("CREATE (:Person {name: 'Ada'})-[:KNOWS]->(:Person {name: 'Bob'})", database_="graph")
    with cassandra.cluster.Cluster(["127.0.0.1"], port=ports["cql"]) as cluster:
        cql = cluster.connect("cql")
        cql.execute("CREATE TABLE sale (shop int, n int, tags set<text>, PRIMARY KEY (shop, n))")
        cql.execute("INSERT INTO sale (shop, n, tags) VALUES (1, 2, {'green', 'tea'})")
    server.http("POST /_db/aql/_api/collection", {"name": "book"}, "aql")
    server.http("POST /_db/aql/_api/document/book", {"_key": "emma", "author": "Austen"}, "aql")


def write_services(server: Server) -> None:
    server.run("db", "create", "services")
    server.sql("services", SEARCHES + "CREATE TABLE note (id TEXT PRIMARY KEY);")
    server.http("PUT /services/kv/theme", {"value": "dark"})
    server.http("POST /services/set/admins/add", {"element": "ada"})
    server.http("POST /services/counter/visits/increment", {"amount": 5})
    server.http("POST /services/locks/report", {"ttl_ms": 86_400_000, "owner": "ada"})
    server.run("db", "create", "synced")
    server.sql("synced", "CREATE TABLE note (id TEXT PRIMARY KEY)")
    client = turso.sync.connect(str(server.work / "client.db"), f"{server.url}/synced")
    client.execute("INSERT INTO note VALUES ('pushed')")
    client.commit()
    client.push()
    (server.work / "declared.yaml").write_text(MANIFEST)
    server.run("apply", "-f", "declared.yaml")


def write_template(server: Server) -> None:
    (server.work / "migrations").mkdir()
    (server.work / "migrations/1_event.sql").write_text("CREATE TABLE event (id INTEGER PRIMARY KEY, at TEXT);")
    server.run("db", "create", "template", "--label", "plan=free")
    server.run("db", "migrate", "template", "migrations")
    server.run("db", "set-changes", "template", "on")
    server.run("db", "webhooks", "set", "template", "out", RECEIVER)
    server.run("db", "procedures", "set", "template", "count", "SELECT count(*) FROM event")
    server.run("db", "schedules", "set", "template", "nightly", "--procedure", "count", "--cron", "0 3 * * *")
    server.http("PUT /template/ttl/event", {"column": "at", "seconds": 86400})
    server.run("db", "set-quotas", "template", "--requests-per-second", "200")
    for name in "tenant", "gone":
        server.run("db", "create", name, "--template", "template")
        server.sql(name, "INSERT INTO event VALUES (1, NULL)")


def write_to_log(server: Server) -> None:
    (server.work / "migrations/2_title.sql").write_text("ALTER TABLE event ADD COLUMN title TEXT;")
    server.run("db", "migrate", "--label", "plan=free", "migrations", "--name", "title")
    insert = "INSERT INTO event (id) VALUES (2)"
    together = [{"database": name, "statements": [insert]} for name in ("tenant", "gone")]
    server.http("POST /v1/transaction", {"databases": together})
    step = {"database": "services", "statements": ["INSERT INTO note VALUES ('saga')"]}
    server.http("PUT /services/sagas/order?wait_ms=30000", {"steps": [step]})
    server.run("db", "export", "--all", "lake", "--format", "parquet", "--prefix", "tenant")
    server.run("db", "drop", "gone")


def record(server: Server) -> None:
    """Stores what only the writing release can tell."""
    names = [database["name"] for database in server.http("GET /_orion/v1/databases")["databases"]]
    checksums = {name: server.http(f"GET /_orion/v1/databases/{name}/checksum") for name in names}
    (server.work / "checksums.json").write_text(json.dumps(checksums))
    (server.work / "secret.json").write_text(json.dumps(server.http("GET /tenant/webhooks/out/secret")))


def main(orion: str, archive: str) -> None:
    with tempfile.TemporaryDirectory() as folder:
        server = Server(os.path.abspath(orion), Path(folder))
        try:
            server.start(flush_age_seconds=1)
            write_through_ports(server)
            write_services(server)
            write_template(server)
            server.wait_for(lambda: server.http("GET /_orion/v1/metrics")["storage"]["overlay_bytes"] == 0)
            server.kill()
            server.start(flush_age_seconds=3600)
            write_to_log(server)
            record(server)
        finally:
            server.kill()
        contents = ["checksums.json", "secret.json", "root.key", "data", "objects", "lake"]
        options = ["--sort=name", "--owner=0", "--group=0", "--numeric-owner", "--directory", folder]
        subprocess.run(["tar", "--create", "--gzip", "--file", os.path.abspath(archive), *options, *contents], check=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
