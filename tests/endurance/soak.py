"""Three groups of three run a steady mixed load, with kills, moves and branches.

The resources must level off, and each database must have the rows that were acknowledged. The first member of each
group is never killed, so that a restart hides no leak. It leads for most of the time from the start, because a leader
needs more of everything than a follower.
"""

import argparse
import asyncio
import collections
import concurrent.futures
import contextlib
import http.client
import itertools
import os
import pathlib
import random
import re
import statistics
import tempfile
import threading
import time
from collections.abc import Callable

import doors
import members
import servers
import websocket
from members import Member
from memory_bucket import Bucket

GROUPS, HOT, CLIENTS, PAUSE, SAMPLES = ["a", "b", "c"], 200, 8, 0.1, 40
# Each cycle of a node is so short that a run sees many.
SETTINGS = {
    "fleet": {"name": "soak"},
    "page_cache_bytes": "32MiB",
    "disk_cache_bytes": "64MiB",
    "materialize": {"age_seconds": 30, "snapshot_log_bytes": "4MiB", "dropped_retention_seconds": 10},
    "archive": {"retention_hours": 1},
}
# How much the mean of the last quarter of the run may exceed that of the third.
GROWTH_MAX = 1.15
FAILURES = doors.Refused, OSError, http.client.HTTPException, websocket.WebSocketException, AssertionError


def bytes_on_disk(folder: pathlib.Path) -> int:
    total = 0
    for path in folder.rglob("*"):
        # The server deletes files meanwhile.
        with contextlib.suppress(FileNotFoundError):
            total += path.stat().st_blocks * 512
    return total


def serve(bucket: Bucket, credentials: str) -> dict:
    """Starts the bucket on a thread of its own, and returns the configuration of the store."""
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, daemon=True).start()
    return asyncio.run_coroutine_threadsafe(bucket.start(credentials), loop).result()


def sample(nodes: list[Member], bucket: Bucket) -> collections.Counter[str]:
    totals: collections.Counter[str] = collections.Counter()
    for node in nodes:
        process = pathlib.Path(f"/proc/{node.process.pid}")
        status = dict(re.findall(r"(\w+):\s*(\d+)", (process / "status").read_text()))
        totals["memory in MiB"] += int(status["RssAnon"]) >> 10
        totals["threads"] += int(status["Threads"])
        totals["file descriptors"] += len(os.listdir(process / "fd"))
        totals["tasks"] += int(node.total("orion_tasks"))
        totals["disk in MiB"] += bytes_on_disk(node.home / "data") >> 20
    totals.update(f"objects in {key.split('/')[0]}" for key in list(bucket.objects))
    return totals


class Soak:
    def __init__(self, groups: list[list[Member]], databases: int) -> None:
        self.groups, self.nodes = groups, [node for group in groups for node in group]
        self.names = [f"t{number}" for number in range(databases)]
        self.homes = dict(zip(self.names, itertools.cycle(GROUPS)))
        self.tried: dict[str, set[int]] = {name: set() for name in self.names}
        self.acknowledged: dict[str, set[int]] = {name: set() for name in self.names}
        # The MySQL port, like MySQL, replaces a 0 with the next number.
        self.numbers, self.stop = itertools.count(1), threading.Event()
        self.counts: collections.Counter[str] = collections.Counter()
        self.faults: list[str] = []

    def create(self, name: str) -> None:
        node = self.groups[GROUPS.index(self.homes[name])][0]
        request = {"name": name, "group": node.group, "template": f"template-{node.group}"}
        servers.eventually(lambda: node.json("POST /_orion/v1/databases", request))

    def pick(self) -> tuple[Member, str]:
        return random.choice(self.nodes), random.choice(self.names[:HOT] if random.random() < 0.7 else self.names)

    def write(self) -> None:
        (node, name), n = self.pick(), next(self.numbers)
        send = random.choice([doors.pipeline, doors.pipeline, doors.socket, doors.mysql])
        self.tried[name].add(n)
        send(node, name, node.admin, f"INSERT INTO ledger (n) VALUES ({n})")
        self.acknowledged[name].add(n)

    def compare(self, node: Member, database: str, name: str, wanted: set[int]) -> None:
        rows = {int(n) for (n,) in node.sql(database, "SELECT n FROM ledger")}
        if not wanted <= rows <= self.tried[name].copy():
            self.faults.append(f"{database} lacks {wanted - rows}, or has rows that nobody wrote")

    def read(self) -> None:
        node, name = self.pick()
        self.compare(node, name, name, self.acknowledged[name].copy())

    def move(self) -> None:
        node, name = self.pick()
        self.homes[name] = random.choice([group for group in GROUPS if group != self.homes[name]])
        node.orion("db", "move", name, "--target-group", self.homes[name])

    def branch(self) -> None:
        (node, name), branch = self.pick(), f"branch{next(self.numbers)}"
        wanted = self.acknowledged[name].copy()
        node.orion("db", "branch", name, branch, "--ttl", "1m")
        self.compare(node, branch, name, wanted)

    def kill(self) -> None:
        first, *others = random.choice(self.groups)
        node = random.choice(others)
        if random.random() < 0.5:
            node.lead()
            time.sleep(random.uniform(1, 5))
        node.kill()
        time.sleep(random.uniform(0, 10))
        node.start()
        try:
            node.wait()
        except FAILURES as error:
            self.faults.append(f"{node.home} is not ready after a kill: {error}")
        first.lead()

    def repeat(self, work: Callable[[], None], pause: float) -> None:
        while not self.stop.wait(pause):
            try:
                work()
                self.counts[work.__name__] += 1
            except FAILURES as error:
                self.counts[f"failed {work.__name__}"] += 1
                self.counts[f"  {work.__name__}: {re.sub(r'[0-9a-f-]*[0-9][0-9a-f-]*', '#', str(error))[:160]}"] += 1

    def run(self, seconds: float, bucket: Bucket) -> list[collections.Counter[str]]:
        loads = [(self.write, PAUSE), (self.read, PAUSE)] * (CLIENTS // 2)
        loads += [(self.move, 5), (self.branch, 5), (self.kill, 40)]
        samples = []
        with concurrent.futures.ThreadPoolExecutor(len(loads)) as pool:
            running = [pool.submit(self.repeat, *load) for load in loads]
            try:
                for _ in range(SAMPLES):
                    time.sleep(seconds / SAMPLES)
                    samples.append(sample([group[0] for group in self.groups], bucket))
                    print(dict(samples[-1]))
            finally:
                self.stop.set()
            for load in running:
                load.result()
        return samples

    def check(self, name: str) -> None:
        servers.eventually(lambda: self.compare(random.choice(self.nodes), name, name, self.acknowledged[name]))


def main(databases: int, minutes: float) -> None:
    bucket = Bucket()
    with (
        tempfile.TemporaryDirectory() as credentials,
        members.groups(GROUPS, object_store=serve(bucket, credentials), **SETTINGS) as groups,
        concurrent.futures.ThreadPoolExecutor(16) as pool,
    ):
        soak = Soak(groups, databases)
        for node, *_ in groups:
            node.lead()
            servers.eventually(
                lambda node=node: node.orion("db", "create", f"template-{node.group}", "--group", node.group)
            )
            node.script(f"template-{node.group}", "CREATE TABLE ledger (n INTEGER PRIMARY KEY)")
        list(pool.map(soak.create, soak.names))
        samples = soak.run(60 * minutes, bucket)
        list(pool.map(soak.check, soak.names))
        print("\n".join(f"{what}: {count}" for what, count in sorted(soak.counts.items())))
        for what in sorted(samples[-1]):
            means = [
                statistics.mean(it[what] for it in quarter)
                for quarter in itertools.batched(samples, SAMPLES // 4, strict=True)
            ]
            print(f"{what}, by quarters: {', '.join(f'{mean:.0f}' for mean in means)}")
            # The store keeps the past for up to two hours, so it can level off only in a longer run.
            is_early = what.startswith("objects") and minutes < 240
            if means[3] > GROWTH_MAX * means[2] + 10 and not is_early:
                soak.faults.append(f"{what} does not level off")
        for work in "write", "read", "move", "branch", "kill":
            assert soak.counts[work] > 4 * soak.counts[f"failed {work}"], (
                f"a fifth of the attempts to {work} have failed"
            )
        assert not soak.faults, soak.faults


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--databases", type=int, default=20_000)
    parser.add_argument("--minutes", type=float, default=60)
    main(**vars(parser.parse_args()))
