"""Starts Cassandra, and an Orion with the CQL port."""

import contextlib
import json
import os
import pathlib
import subprocess
from collections.abc import Iterator

import servers
from cassandra.cluster import Cluster, Session

OPENED = """java.base/jdk.internal.misc java.base/jdk.internal.ref java.base/sun.nio.ch java.base/java.io java.base/java.nio
    java.base/java.lang java.base/java.lang.reflect java.base/java.util java.base/java.util.concurrent java.base/java.net
    java.base/java.util.concurrent.atomic java.base/java.math java.base/jdk.internal.loader java.rmi/sun.rmi.registry
    jdk.management/com.sun.management.internal"""


def cluster(port: int, **options: object) -> Cluster:
    return Cluster(["127.0.0.1"], port, protocol_version=4, **options)


def wait_for_indexes(session: Session) -> None:
    """Cassandra builds an index in the background."""

    def check() -> None:
        tables = "system_schema.indexes WHERE keyspace_name = 'k'", 'system."IndexInfo"'
        declared, built = ({row[0] for row in session.execute(f"SELECT index_name FROM {table}")} for table in tables)
        assert declared <= built

    servers.eventually(check)


@contextlib.contextmanager
def real(folder: pathlib.Path, sync: str = "periodic") -> Iterator[tuple[int, subprocess.Popen]]:
    """Yields Cassandra's port and its process. With `batch`, its commit log syncs each write."""
    port, peer = servers.free_ports(2)
    folder.mkdir(exist_ok=True)
    seeds = {
        "class_name": "org.apache.cassandra.locator.SimpleSeedProvider",
        "parameters": [{"seeds": f"127.0.0.1:{peer}"}],
    }
    settings = {
        "listen_address": "127.0.0.1",
        "rpc_address": "127.0.0.1",
        "storage_port": peer,
        "native_transport_port": port,
    }
    settings |= {"partitioner": "Murmur3Partitioner", "endpoint_snitch": "SimpleSnitch", "seed_provider": [seeds]}
    settings |= {"commitlog_sync": sync, "auto_snapshot": False, "num_tokens": 1}
    settings |= {"commitlog_sync_period": "10s"} if sync == "periodic" else {}
    (folder / "cassandra.yaml").write_text(json.dumps(settings))
    (folder / "logback.xml").write_text('<configuration><root level="ERROR"/></configuration>')
    libraries = pathlib.Path(os.environ["CASSANDRA_LIBRARIES"]).read_text()
    agent = next(path for path in libraries.split(":") if "/jamm-" in path)
    properties = [
        f"cassandra.config=file://{folder}/cassandra.yaml",
        f"cassandra.storagedir={folder}",
        "cassandra-foreground=yes",
    ]
    properties += [f"logback.configurationFile={folder}/logback.xml", "cassandra.skip_wait_for_gossip_to_settle=0"]
    command = [os.environ["CASSANDRA_JAVA"], "-Xmx2g", f"-javaagent:{agent}", "--class-path", libraries]
    command += [*(f"--add-opens={name}=ALL-UNNAMED" for name in OPENED.split()), *(f"-D{it}" for it in properties)]
    with servers.running([*command, "org.apache.cassandra.service.CassandraDaemon"], folder / "log") as process:
        try:
            servers.eventually(lambda: cluster(port).connect().cluster.shutdown())
            yield port, process
        finally:
            process.kill()


@contextlib.contextmanager
def orion(folder: pathlib.Path, _sync: str = "batch") -> Iterator[tuple[int, subprocess.Popen]]:
    """The same for one node of Orion without tokens, which always syncs."""
    http, port = servers.free_ports(2)
    with servers.orion(folder, http, f"cql: {{listen: '127.0.0.1:{port}'}}") as server:
        server.wait()
        yield port, server.process
