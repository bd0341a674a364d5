"""Prints the figures of "Many databases in a group" in docs/operate/benchmarks.md.

ORION_BIN=$PWD/target/release/orion python3 tests/functions/fleet_figures.py group 100000
ORION_BIN=$PWD/target/release/orion python3 tests/functions/fleet_figures.py fleet 100000
ORION_BIN=$PWD/target/release/orion python3 tests/functions/fleet_figures.py idle 8
ORION_BIN=$PWD/target/release/orion python3 tests/functions/fleet_figures.py migrations 100000
ORION_BIN=$PWD/target/release/orion python3 tests/functions/fleet_figures.py durability 64

`group` runs three members and a standby on an S3 mock. `fleet` runs ten single-node groups of that size, and needs
about 14 GB of memory. `idle` counts the requests of so many idle groups with standbys, for docs/start/production.md.
`migrations` rehearses and migrates a group of three with the default page cache, and lists its databases.
`durability` compares `quorum` with `archive` for one writer and for so many, for docs/operate/failover.md.
The client is minimal, because it shares the cores with the servers.
"""

import asyncio
import collections
import contextlib
import json
import os
import pathlib
import re
import statistics
import subprocess
import sys
import tempfile
import time

import servers
from memory_bucket import Bucket, read_message

PROMOTE_AFTER = 4
STORE_DELAY = 0.03
TABLE = "CREATE TABLE t (id INTEGER PRIMARY KEY, text TEXT)"


def report(what, figure):
    print(f"{what}: {figure}", flush=True)


class Connection:
    def __init__(self, node):
        self.node, self.streams = node, None

    async def send(self, route, body=None):
        self.streams = self.streams or await asyncio.open_connection("127.0.0.1", self.node.port)
        reader, writer = self.streams
        body = b"" if body is None else json.dumps(body).encode()
        writer.write(f"{route} HTTP/1.1\r\nhost: orion\r\ncontent-length: {len(body)}\r\n\r\n".encode() + body)
        line, _, reply = await read_message(reader)
        assert line[1].startswith("2"), (route, reply)
        return reply

    async def sql(self, name, sql):
        requests = [{"type": "execute", "stmt": {"sql": sql}}, {"type": "close"}]
        result = json.loads(await self.send(f"POST /{name}/v2/pipeline", {"requests": requests}))["results"][0]
        assert "response" in result, (name, result)
        return [cell.get("value") for row in result["response"]["result"]["rows"] for cell in row]

    async def create(self, name):
        await self.send("POST /_orion/v1/databases", {"name": name, "template": f"template-{self.node.group}"})

    async def write(self, name):
        await self.sql(name, f"INSERT INTO t VALUES (1, '{name}')")

    async def check(self, name):
        assert await self.sql(name, "SELECT text FROM t WHERE id = 1") == [name]

    def close(self):
        if self.streams:
            self.streams[1].close()


class Node:
    def __init__(self, stack, group, **config):
        self.group, self.port = group, servers.free_ports(1)[0]
        self.url, folder = f"http://127.0.0.1:{self.port}", stack.enter_context(tempfile.TemporaryDirectory())
        config |= {"group": group, "listen": f"127.0.0.1:{self.port}", "data_dir": f"{folder}/data", "default_database": ""}
        config = {"page_cache_bytes": "64MiB", "limits": {"databases": 1_000_000}, "log": {"filter": "warn"}} | config
        config = {key: value for key, value in config.items() if value is not None}
        pathlib.Path(folder, "orion.yaml").write_text(json.dumps(config))
        command = [servers.ORION, "server", "--config", f"{folder}/orion.yaml"]
        self.process = subprocess.Popen(command, stdout=subprocess.DEVNULL)
        stack.callback(self.kill)

    def kill(self):
        self.process.kill()
        self.process.wait()

    async def once(self, method, *arguments):
        with contextlib.closing(Connection(self)) as connection:
            return await method(connection, *arguments)

    async def each(self, method, names, connections=32):
        names = iter(names)

        async def work():
            with contextlib.closing(Connection(self)) as connection:
                for name in names:
                    await method(connection, name)

        await asyncio.gather(*(work() for _ in range(connections)))

    async def run(self, *words):
        process = await asyncio.create_subprocess_exec(servers.ORION, *words, "--url", self.url, stdout=subprocess.PIPE)
        output, _ = await process.communicate()
        assert process.returncode == 0, words
        return output

    async def samples(self, metric):
        text = (await self.once(Connection.send, "GET /metrics")).decode()
        return [(labels, float(value)) for labels, value in re.findall(rf"(?m)^{metric}(\{{.*\}})? (\S+)$", text)]

    async def metric(self, metric):
        return sum(value for _, value in await self.samples(metric))

    async def requests(self):
        counts = collections.Counter()
        for labels, count in await self.samples("orion_object_store_requests_total"):
            counts[" ".join(re.findall('"(.*?)"', labels))] += int(count)
        return counts

    async def state(self):
        return json.loads(await self.once(Connection.send, f"GET /_orion/v1/groups/{self.group}"))

    async def memory(self):
        status = pathlib.Path(f"/proc/{self.process.pid}/status").read_text()
        private = int(re.search(r"RssAnon:\s*(\d+)", status)[1]) << 10
        return f"{(private - await self.metric('orion_page_cache_bytes')) / 2**20:.0f} MiB"

    def cpu(self):
        ticks = pathlib.Path(f"/proc/{self.process.pid}/stat").read_text().split()[13:15]
        return sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")

    async def begin(self):
        await until(lambda: self.once(Connection.send, "GET /readyz"))
        await self.once(Connection.send, "POST /_orion/v1/databases", {"name": f"template-{self.group}"})
        await self.once(Connection.sql, f"template-{self.group}", TABLE)

    async def flushed(self):
        return await self.metric("orion_overlay_bytes") == 0

    async def took_over(self):
        return any(it["status"] == "completed" for it in (await self.state()).get("takeovers", []))


async def until(attempt, pause=0.05):
    """Repeats a call until it neither fails nor returns False."""
    deadline = time.monotonic() + 1800
    while True:
        try:
            if await attempt() is not False:
                return
        except (AssertionError, OSError, EOFError):
            if time.monotonic() > deadline:
                raise
        assert time.monotonic() < deadline
        await asyncio.sleep(pause)


@contextlib.asynccontextmanager
async def phase(what, nodes, count):
    """Reports the time and the store requests of `nodes` for work on `count` databases."""

    async def totals():
        return sum([await node.requests() for node in nodes], collections.Counter())

    before, began = await totals(), time.monotonic()
    yield
    took, requests = time.monotonic() - began, await totals() - before
    each = requests.total() / count
    report(what, f"{took:.1f} s, {requests.total()} requests, {each:.4f} for each: {dict(requests.most_common(12))}")


async def pair(source, standby):
    await source.run("db", "groups", "set-failover", source.group, "--standby-targets", standby.group)
    await standby.run("db", "groups", "set-failover", standby.group, "--standby-for", source.group)

    async def is_fresh():
        return [it["state"] for it in (await standby.state()).get("following", [])] == ["fresh"]

    await until(is_fresh, 1)
    automatic = ["--automatic", f"--promote-after-ms={PROMOTE_AFTER * 1000}"]
    await source.run("db", "groups", "set-failover", source.group, *automatic)
    await asyncio.sleep(10)


async def take_over(sources, standby, names):
    async with phase("takeover", [standby], len(names)):
        for node in sources:
            node.kill()
        killed = time.monotonic()
        await until(lambda: standby.once(Connection.sql, names[-1], "INSERT INTO t VALUES (2, '')"))
        report("from the kill to the first write", f"{time.monotonic() - killed:.1f} s")
        for name in names[:: max(1, len(names) // 100)]:
            await until(lambda name=name: standby.once(Connection.send, f"GET /_orion/v1/databases/{name}"))
        report("from the kill until a sample of 100 is served", f"{time.monotonic() - killed:.1f} s")
        await until(standby.took_over, 1)


async def inserts(members, leader, *workload):
    """The requests in a log entry, and the CPU time of all members for one."""
    options = ["-c", "64", "-d", "10", "--warm-up", "0", "--disk-seconds", "0"]
    await leader.run("bench", *workload, *options[:3], "1", *options[4:])

    async def counts():
        entries, requests = "orion_log_entries_total", "orion_commit_entry_requests_sum"
        return await leader.metric(entries), await leader.metric(requests), sum(node.cpu() for node in members)

    before = await counts()
    await leader.run("bench", *workload, *options)
    entries, requests, cpu = (after - first for first, after in zip(before, await counts(), strict=True))
    return f"{requests / entries:.1f} in an entry, {cpu / requests * 1e6:.0f} µs each"


async def group(stack, count):
    bucket, names = Bucket(), [f"t{number}" for number in range(count)]
    store = await bucket.start(stack.enter_context(tempfile.TemporaryDirectory()))
    peers = [f"127.0.0.1:{port}" for port in servers.free_ports(3)]
    settings = {"object_store": store, "materialize": {"age_seconds": 30}}
    members = [Node(stack, "us", cluster={"listen": peer, "peers": peers}, **settings) for peer in peers]
    await members[0].begin()
    leaders = [await node.metric("orion_group_leader") for node in members]
    leader, follower = members[leaders.index(1)], members[leaders.index(0)]

    async with phase("creates", members, count):
        await leader.each(Connection.create, names)
    await until(leader.flushed, 1)
    async with phase("a write to each, until all are flushed", members, count):
        await leader.each(Connection.write, names)
        await until(leader.flushed, 1)
    report("memory of the leader and a follower", f"{await leader.memory()}, {await follower.memory()}")
    await leader.once(Connection.create, "single")
    for _ in range(2):
        report("inserts into one database", await inserts(members, leader, "insert", "--database", "single"))
        report("inserts into 200 databases", await inserts(members, leader, "databases", "-n", "200"))
    await until(leader.flushed, 1)

    bucket.delay, times = STORE_DELAY, []
    async with phase("single creates", members, 20):
        for number in range(20):
            began = time.monotonic()
            await leader.once(Connection.create, f"late{number}")
            times.append(time.monotonic() - began)
    report("round trips of a create", f"{statistics.median(times) / STORE_DELAY:.1f}")
    parts, times = [{"database": name, "statements": ["UPDATE t SET id = id"]} for name in names[:2]], []
    for _ in range(20):
        began = time.monotonic()
        await leader.once(Connection.send, "POST /v1/transaction", {"databases": parts})
        times.append(time.monotonic() - began)
    report("a transaction over two databases", f"{statistics.median(times) * 1000:.1f} ms")

    standby = Node(stack, "eu", **settings)
    await standby.begin()
    await pair(leader, standby)
    await take_over(members, standby, names)
    report("memory of the standby", await standby.memory())
    sample = names[1 :: max(1, count // 500)]
    async with phase("cold reads", [standby], len(sample)):
        await standby.each(Connection.check, sample)


async def migrations(stack, count):
    store = await Bucket().start(stack.enter_context(tempfile.TemporaryDirectory()))
    peers = [f"127.0.0.1:{port}" for port in servers.free_ports(3)]
    settings = {"object_store": store, "materialize": {"age_seconds": 30}, "page_cache_bytes": None}
    members = [Node(stack, "us", cluster={"listen": peer, "peers": peers}, **settings) for peer in peers]
    await members[0].begin()
    leader = members[[await node.metric("orion_group_leader") for node in members].index(1)]
    await leader.each(Connection.create, [f"t{number}" for number in range(count)])
    folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
    (folder / "1_notes.sql").write_text("CREATE TABLE notes (text);")
    for what, option in [("nothing", None), ("rehearsal", "--rehearse"), ("rollout", "--rollout")]:
        if option:
            async with phase(what, members, count):
                await leader.run("db", "migrate", "--all", option, str(folder))
        await until(leader.flushed, 1)
        cache = await leader.metric("orion_page_cache_bytes") / 2**20
        report(f"memory of the leader after {what}", f"{await leader.memory()}, and {cache:.0f} MiB of page cache")
    for order in ["name", "size", "requests"]:
        began = time.monotonic()
        await leader.once(Connection.send, f"GET /_orion/v1/search?order={order}")
        report(f"a page of the list by {order}", f"{(time.monotonic() - began) * 1000:.0f} ms")


async def fleet(stack, count):
    store = await Bucket().start(stack.enter_context(tempfile.TemporaryDirectory()))
    settings = {"object_store": store, "materialize": {"age_seconds": 30}, "disk_cache_bytes": 0}
    nodes = [Node(stack, f"g{number}", **settings) for number in range(10)]
    names = {node: [f"{node.group}-{number}" for number in range(count)] for node in nodes}
    for node in nodes:
        await node.begin()
    for what, method in [("creates", Connection.create), ("a write to each", Connection.write)]:
        async with phase(f"{what}, until all are flushed", nodes, 10 * count):
            for node in nodes:
                await node.each(method, names[node])
            for node in nodes:
                await until(node.flushed, 1)
    report("memory", [await node.memory() for node in nodes])
    lost, standby = nodes.pop(0), nodes[0]
    await pair(lost, standby)
    await take_over([lost], standby, names[lost])
    names[standby] += names[lost]
    async with phase("reading all back", nodes, 10 * count):
        for node in nodes:
            await node.each(Connection.check, names[node])
    report("bytes in packs", sum([await node.metric("orion_pack_bytes") for node in nodes]))


async def idle(stack, count):
    store = await Bucket().start(stack.enter_context(tempfile.TemporaryDirectory()))
    groups = []
    for number in range(count):
        peers = [f"127.0.0.1:{port}" for port in servers.free_ports(3)]
        settings = {"object_store": store, "fleet": {"name": "idle", "rebalance": "auto"}}
        groups.append([Node(stack, f"g{number}", cluster={"listen": peer, "peers": peers}, **settings) for peer in peers])
        await groups[-1][0].begin()
    for (source, *_), (standby, *_) in zip(groups, groups[1:] + groups[:1], strict=True):
        await standby.run("db", "groups", "set-failover", standby.group, "--standby-for", source.group)
        await source.run("db", "groups", "set-failover", source.group, "--standby-targets", standby.group, "--automatic")
    nodes = [node for members in groups for node in members]
    await asyncio.sleep(70)
    async with phase("two idle minutes, for each group", nodes, count):
        # The operator asks each node for its health every 2 s, and one of them for the reports every 5 s.
        for second in range(120):
            asked = [node.state() for node in nodes[second % 2 :: 2]]
            if second % 5 == 0:
                asked.append(nodes[0].once(Connection.send, "GET /_orion/v1/fleet"))
            await asyncio.gather(asyncio.sleep(1), *asked)


async def latencies(node, name, writers, seconds=3):
    """The time of each insert, while so many connections send one after another."""
    times, end = [], time.monotonic() + seconds

    async def write():
        with contextlib.closing(Connection(node)) as connection:
            while (began := time.monotonic()) < end:
                await connection.sql(name, "INSERT INTO t (text) VALUES ('text')")
                times.append(time.monotonic() - began)

    await asyncio.gather(*(write() for _ in range(writers)))
    return times


async def durability(stack, count):
    bucket, levels = Bucket(), ["quorum", "archive"]
    node = Node(stack, "us", object_store=await bucket.start(stack.enter_context(tempfile.TemporaryDirectory())))
    await node.begin()
    await node.run("group", "set-failover", "us", "--standby-targets", "eu", "--automatic")
    for level in levels:
        await node.once(Connection.create, level)
    await node.run("db", "set-policy", "quorum", "--durability", "quorum")
    bucket.delay, rounds, seconds = STORE_DELAY, 3, 3
    for writers in [1, count]:
        times, puts = {level: [] for level in levels}, collections.Counter()
        # The levels take turns, so that both meet the same load of the machine.
        for level in levels * rounds:
            before = await node.metric("orion_archive_objects_total")
            times[level] += await latencies(node, level, writers, seconds)
            puts[level] += await node.metric("orion_archive_objects_total") - before
        for level in levels:
            median, rate, objects = statistics.median(times[level]), len(times[level]), puts[level]
            figures = f"{median * 1000:.1f} ms, {rate / rounds / seconds:.0f} inserts/s, {objects / rounds / seconds:.0f} PUTs/s"
            report(f"{writers} at {level}", figures)
        report(f"{writers}, inserts at archive for one at quorum", f"{len(times['archive']) / len(times['quorum']):.2f}")


async def main(run, count):
    runs = {"group": group, "fleet": fleet, "idle": idle, "migrations": migrations, "durability": durability}
    with contextlib.ExitStack() as stack:
        await runs[run](stack, int(count))


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
