"""Starts Neo4j, and an Orion with the Bolt port."""

import contextlib
import os
import pathlib
import subprocess
from collections.abc import Iterator

import neo4j
import servers

HERE = pathlib.Path(__file__).parent
JAVA = [os.environ["JAVA"], "-enableassertions", "--class-path", f"@{os.environ['JAVA_LIBRARIES']}"]
# Neo4j would otherwise report its use to its makers, and announce itself on the network.
SILENT = ["dbms.usage_report.enabled", "dbms.fleet_manager.enabled", "server.fleet_discovery.enabled"]


def driver(port: int) -> neo4j.Driver:
    return neo4j.GraphDatabase.driver(f"bolt://127.0.0.1:{port}", notifications_min_severity="OFF")


def wait(port: int) -> None:
    def ask() -> None:
        with driver(port) as link, link.session() as session:
            session.run("RETURN 1").consume()

    servers.eventually(ask)


@contextlib.contextmanager
def real(folder: pathlib.Path) -> Iterator[tuple[int, subprocess.Popen]]:
    """Yields Neo4j's port and its process."""
    (port,) = servers.free_ports(1)
    folder.mkdir(exist_ok=True)
    settings = ["server.bolt.enabled=true", f"server.bolt.listen_address=127.0.0.1:{port}"]
    settings += ["dbms.security.auth_enabled=false", "db.query.default_language=CYPHER_5"]
    (folder / "neo4j.conf").write_text("\n".join([*settings, *(f"{name}=false" for name in SILENT)]))
    with servers.running([*JAVA, HERE / "Embedded.java", folder], folder / "log") as process:
        try:
            wait(port)
            yield port, process
        finally:
            process.terminate()


@contextlib.contextmanager
def orion(folder: pathlib.Path) -> Iterator[tuple[int, subprocess.Popen]]:
    """The same for one node of Orion without tokens."""
    http, port = servers.free_ports(2)
    with servers.orion(folder, http, f"bolt: {{listen: '127.0.0.1:{port}'}}") as server:
        server.wait()
        yield port, server.process
