"""A group of an earlier release takes this build one member at a time, goes back once, and then raises its level.

Meanwhile, a writer for each protocol adds rows through all members. No acknowledged row may be missing at any stage.
"""

import collections
import itertools
import random
import sys
import threading
import time
from collections.abc import Callable

import doors
import members
import servers
from members import Member

NAME, OLD_LEVEL, LEVEL = "app", 7, 8
Write = Callable[[Member, int], object]


def by_sql(send: Callable, table: str) -> Write:
    return lambda node, n: send(node, NAME, node.admin, f"INSERT INTO {table} (n) VALUES ({n})")


SQL = {
    it.__name__: it for it in (doors.pipeline, doors.cursor, doors.socket, doors.execute, doors.mcp, doors.transaction)
}
WRITES: dict[str, Write] = {name: by_sql(send, f"by_{name}") for name, send in SQL.items()}
WRITES |= {"postgres": by_sql(doors.postgres, "by_postgres"), "mysql": by_sql(doors.mysql, "by_mysql")}
WRITES["redis"] = lambda node, n: doors.command(node, NAME, node.admin, "XADD", "rows", "*", "n", n)
WRITES["bucket"] = lambda node, n: node.http(f"PUT /{NAME}/kv/row{n}", {"value": n})


def stored(node: Member, way: str, wanted: set[int]) -> set[int]:
    match way:
        case "redis":
            return {
                int(fields[b"n"]) for _, fields in doors.command(node, NAME, node.admin, "XRANGE", "rows", "-", "+")
            }
        case "bucket":
            return {node.json(f"GET /{NAME}/kv/row{n}")["value"] for n in wanted}
        case "postgres" | "mysql":
            return {n for (n,) in getattr(doors, way)(node, NAME, node.admin, f"SELECT n FROM by_{way}")}
    return {int(n) for (n,) in node.sql(NAME, f"SELECT n FROM by_{way}")}


class Writers:
    def __init__(self, group: list[Member]) -> None:
        self.group, self.serving = group, list(group)
        self.acknowledged: dict[str, list[int]] = {way: [] for way in WRITES}
        self.failures: collections.Counter[str] = collections.Counter()
        for way in WRITES:
            threading.Thread(target=self.write, args=[way], daemon=True).start()

    def write(self, way: str) -> None:
        for n in itertools.count():
            try:
                WRITES[way](random.choice(self.serving), n)
                self.acknowledged[way].append(n)
            except Exception as error:  # noqa: BLE001 - each client has its own errors
                self.failures[f"{way}: {str(error)[:150]}"] += 1
            time.sleep(0.3)

    def check(self, stage: str) -> None:
        """Each writer must go on, and each member must show all that was acknowledged."""
        before = {way: len(rows) for way, rows in self.acknowledged.items()}

        def has_gone_on() -> None:
            assert all(len(rows) >= before[way] + 9 for way, rows in self.acknowledged.items()), self.failures

        servers.eventually(has_gone_on)
        wanted = {way: set(rows) for way, rows in self.acknowledged.items()}
        for node, (way, rows) in itertools.product(self.group, wanted.items()):
            assert rows <= stored(node, way, rows), f"{way} has lost rows at {node.home}"
        print(f"{stage}: {sum(map(len, wanted.values()))} rows are whole; failed writes: {dict(self.failures)}")
        self.failures.clear()

    def replace(self, node: Member, program: str, stage: str) -> None:
        self.serving = [other for other in self.group if other is not node]
        node.process.terminate()
        assert node.process.wait() == 0
        node.start(program)
        node.wait()
        self.serving = list(self.group)
        self.check(stage)


def main(old: str) -> None:
    with members.groups(["default"], old, mcp={"allow_writes": True}) as [group]:
        first = group[0]
        servers.eventually(lambda: first.orion("db", "create", NAME))
        first.script(NAME, "".join(f"CREATE TABLE by_{name} (n INTEGER PRIMARY KEY);" for name in SQL))
        for way in "postgres", "mysql":
            getattr(doors, way)(first, NAME, first.admin, f"CREATE TABLE by_{way} (n BIGINT PRIMARY KEY)")
        writers = Writers(group)
        writers.check("the old release")
        leader, *followers = sorted(group, key=lambda node: -node.total("orion_group_leader"))
        writers.replace(followers[0], servers.ORION, "one new member")
        writers.replace(leader, old, "the old leader has restarted")
        writers.replace(followers[0], old, "the new member has gone back")
        for number, node in enumerate([*followers, leader], 1):
            assert first.state()["format_level"] == OLD_LEVEL
            writers.replace(node, servers.ORION, f"{number} of 3 members are new")

        def has_risen() -> None:
            assert first.state()["format_level"] == LEVEL

        servers.eventually(has_risen)
        writers.check(f"level {LEVEL}")
        for node in group:
            node.kill()
        for node in group:
            node.start()
        for node in group:
            node.wait()
        writers.check("all members were killed")
        first.orion("db", "verify", NAME)


if __name__ == "__main__":
    main(sys.argv[1])
