"""Measures inserts and lookups in Orion, and in a Cassandra whose commit log syncs each write.

The client is minimal, because it shares the cores with the server.
"""

import contextlib
import os
import pathlib
import random
import re
import selectors
import socket
import struct
import subprocess
import tempfile
import time

import peers

CONNECTIONS, IN_FLIGHT, KEYS, SECONDS = 4, 16, 200_000, 10
INSERT = "INSERT INTO k.t (id, body) VALUES (?, '" + "x" * 100 + "')"
LOADS = {"insert": INSERT, "lookup": "SELECT body FROM k.t WHERE id = ?"}


def frame(stream: int, opcode: int, body: bytes) -> bytes:
    return struct.pack(">BxHBI", 4, stream, opcode, len(body)) + body


def prepare(link: socket.socket, text: str) -> bytes:
    """Returns the start of a request that executes the statement with one integer."""
    link.sendall(frame(0, 0x01, b"\0\1\0\x0bCQL_VERSION\0\x053.0.0"))
    link.recv(4096)
    link.sendall(frame(0, 0x09, struct.pack(">I", len(text)) + text.encode()))
    return link.recv(4096)[13:31] + struct.pack(">HBHI", 1, 3, 1, 4)


def cpu(process: subprocess.Popen) -> float:
    ticks = pathlib.Path(f"/proc/{process.pid}/stat").read_text().split()[13:15]
    return sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")


def run(port: int, text: str) -> int:
    """Returns how many requests were answered."""

    def send(link: socket.socket, streams: list[int]) -> None:
        link.sendall(b"".join(frame(stream, 0x0A, head + random.randrange(KEYS).to_bytes(4)) for stream in streams))

    with contextlib.ExitStack() as stack, selectors.DefaultSelector() as selector:
        for _ in range(CONNECTIONS):
            link = stack.enter_context(socket.create_connection(("127.0.0.1", port)))
            head = prepare(link, text)
            selector.register(link, selectors.EVENT_READ, bytearray())
            send(link, list(range(IN_FLIGHT)))
        count, end = 0, time.monotonic() + SECONDS
        while time.monotonic() < end:
            for key, _ in selector.select():
                replies, streams = key.data, []
                replies += key.fileobj.recv(1 << 16)
                while len(replies) >= 9 and len(replies) >= (size := 9 + int.from_bytes(replies[5:9])):
                    assert replies[4] == 0x08, replies
                    streams.append(int.from_bytes(replies[2:4]))
                    del replies[:size]
                count += len(streams)
                send(key.fileobj, streams)
        return count


def main() -> None:
    for start in peers.orion, peers.real:
        with tempfile.TemporaryDirectory() as folder, start(pathlib.Path(folder), "batch") as (port, process):
            with peers.cluster(port) as cluster, cluster.connect() as session:
                session.execute(
                    "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}"
                )
                session.execute("CREATE TABLE k.t (id int PRIMARY KEY, body text)")
            print(start.__name__)
            # This fills the table, and Java compiles the code that runs often.
            for text in [*LOADS.values()] * 3:
                run(port, text)
            for name, text in LOADS.items():
                before, count = cpu(process), run(port, text)
                print(
                    f"  {name}: {count / SECONDS:,.0f} a second, {(cpu(process) - before) / count * 1e6:,.0f} µs of CPU each"
                )
            resident = re.search(r"VmRSS:\s*(\d+)", pathlib.Path(f"/proc/{process.pid}/status").read_text())
            print(f"  memory: {int(resident[1]) >> 10:,} MiB", flush=True)


if __name__ == "__main__":
    main()
