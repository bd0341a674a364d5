"""Measures live queries, schedules and transactions across groups.

ORION_BIN=$PWD/target/release/orion tests/functions/run action_figures.py -s
"""

import concurrent.futures
import json
import os
import pathlib
import resource
import statistics
import subprocess
import time

import servers


def subscribe(db, table):
    stream = servers.DIRECT.open(f"{db.url}/live?sql=SELECT+max(n)+FROM+{table}")
    return (line for line in stream if line.startswith(b"data: "))


def median_ms(call):
    times = []
    for number in range(200):
        time.sleep(0.03)
        began = time.perf_counter()
        call(number)
        times.append(time.perf_counter() - began)
    return f"{statistics.median(times) * 1000:.1f} ms"


def test_a_live_update(db):
    db.script("CREATE TABLE t (n INTEGER PRIMARY KEY)")
    events = subscribe(db, "t")
    next(events)
    print("\nfrom an insert's request to its event:", median_ms(lambda n: (db.rows("INSERT INTO t VALUES (?)", n), next(events))))


def test_inserts_beside_subscriptions(db):
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    db.script("".join(f"CREATE TABLE t{number} (n);" for number in range(10)))
    command = [servers.ORION, "bench", "insert", "--url", db.url, "-c", "64", "-d", "5", "--disk-seconds", "0", "-o", "json"]
    for count in [0, 1000] * 3:
        streams = [subscribe(db, f"t{number % 10}") for number in range(count)]
        print(f"\n{len(streams)} subscriptions:", json.loads(subprocess.check_output(command)))
        del streams
        time.sleep(6)


def test_a_transaction_over_two_groups(server):
    server.db("groups", "create", "second")
    for name, group in [("ada", "default"), ("bob", "second")]:
        server.create(name, "--group", group).script("CREATE TABLE t AS SELECT 0 AS n")
    request = {"databases": [{"database": name, "statements": ["UPDATE t SET n = n + 1"]} for name in ["ada", "bob"]]}
    print("\na transaction:", median_ms(lambda _: server.json("POST /v1/transaction", request)))


def test_idle_schedules(server):
    def idle_cpu():
        def ticks():
            return sum(map(int, pathlib.Path(f"/proc/{server.process.pid}/stat").read_text().split()[13:15]))

        time.sleep(90)
        before = ticks()
        time.sleep(30)
        return f"{(ticks() - before) / os.sysconf('SC_CLK_TCK') / 30:.1%} of a core"

    def create(name):
        server.json("POST /_orion/v1/databases", {"name": name})
        server.json(f"PUT /{name}/procedures/p", {"statements": ["SELECT 1"]})

    daily = {"procedure": "p", "cron": f"0 {(time.gmtime().tm_hour + 12) % 24} * * *"}
    names = [f"idle{number}" for number in range(10_000)]
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        list(pool.map(create, names))
        print("\nwithout schedules:", idle_cpu())
        list(pool.map(lambda name: server.json(f"PUT /{name}/schedules/s", daily), names))
        print("with schedules:", idle_cpu())
