"""Measures a lookup, a walk of three hops and a MERGE in a million relationships, in Orion and in Neo4j.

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

NODES, DEGREE, CONNECTIONS, SECONDS = 200_000, 5, 16, 10
LOADS = {
    "lookup": "MATCH (p:Person {id: $a}) RETURN p.name",
    "three hops": "MATCH (:Person {id: $a})-[:KNOWS]->()-[:KNOWS]->()-[:KNOWS]->(z) RETURN count(DISTINCT z)",
    "MERGE": "MATCH (a:Person {id: $a}), (b:Person {id: $b}) MERGE (a)-[:LIKES]->(b)",
}


def fill(port: int) -> None:
    rng = random.Random(1)
    nodes = "UNWIND range($first, $first + 9999) AS id CREATE (:Person {id: id, name: 'person ' + id})"
    edges = "UNWIND $pairs AS pair MATCH (a:Person {id: pair[0]}), (b:Person {id: pair[1]}) CREATE (a)-[:KNOWS]->(b)"
    with peers.driver(port) as driver:
        driver.execute_query("CREATE CONSTRAINT FOR (p:Person) REQUIRE p.id IS UNIQUE")
        for first in range(0, NODES, 10_000):
            driver.execute_query(nodes, first=first)
        for first in range(0, NODES, 2000):
            pairs = [[source, rng.randrange(NODES)] for source in range(first, first + 2000) for _ in range(DEGREE)]
            driver.execute_query(edges, pairs=pairs)


def message(content: bytes) -> bytes:
    return struct.pack(">H", len(content)) + content + b"\0\0"


def connect(port: int) -> socket.socket:
    link = socket.create_connection(("127.0.0.1", port))
    link.sendall(b"\x60\x60\xb0\x17\0\0\0\x05" + bytes(12))
    link.recv(4)
    link.sendall(message(b"\xb1\x01\xa2\x8auser_agent\x83a/1\x86scheme\x84none"))
    link.recv(4096)
    return link


def cpu(process: subprocess.Popen) -> float:
    ticks = pathlib.Path(f"/proc/{process.pid}/stat").read_text().split()[13:15]
    return sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")


def run(port: int, query: str) -> int:
    """Returns how many queries were answered."""
    head, pull = b"\xb3\x10\xd0" + bytes([len(query)]) + query.encode(), message(b"\xb1\x3f\xa1\x81n\xff")

    def send(link: socket.socket) -> None:
        ids = struct.pack(">4si3si", b"\xa2\x81a\xca", random.randrange(NODES), b"\x81b\xca", random.randrange(NODES))
        link.sendall(message(head + ids + b"\xa0") + pull)

    with contextlib.ExitStack() as stack, selectors.DefaultSelector() as selector:
        for _ in range(CONNECTIONS):
            send(selector.register(stack.enter_context(connect(port)), selectors.EVENT_READ).fileobj)
        count, end = 0, time.monotonic() + SECONDS
        while time.monotonic() < end:
            for key, _ in selector.select():
                reply = key.fileobj.recv(4096)
                assert b"\x87message" not in reply, reply
                if b"t_last" in reply:
                    count += 1
                    send(key.fileobj)
        return count


def main() -> None:
    for start in peers.orion, peers.real:
        with tempfile.TemporaryDirectory() as folder, start(pathlib.Path(folder)) as (port, process):
            began = time.monotonic()
            fill(port)
            print(f"{start.__name__}: filled in {time.monotonic() - began:.0f} s")
            # Java compiles the code that runs often.
            for query in [*LOADS.values()] * (3 if start is peers.real else 1):
                run(port, query)
            for name, query in LOADS.items():
                before, count = cpu(process), run(port, query)
                print(f"  {name}: {count / SECONDS:,.0f} a second, {(cpu(process) - before) / count * 1e6:,.0f} µs of CPU each")
            resident = re.search(r"VmRSS:\s*(\d+)", pathlib.Path(f"/proc/{process.pid}/status").read_text())
            print(f"  memory: {int(resident[1]) >> 10:,} MiB", flush=True)


if __name__ == "__main__":
    main()
