"""Prints the figures of "Concurrent transactions" in docs/operate/benchmarks.md.

ORION_BIN=$PWD/target/release/orion tests/functions/run transaction_figures.py -s
"""

import os
import re
import subprocess

import psycopg
import pytest
from test_pgbench import PGBENCH

SCALE = "32"
ORDER = r"""\set aid random(1, 100000 * :scale)
BEGIN;
SELECT abalance FROM pgbench_accounts WHERE aid = :aid;
UPDATE pgbench_accounts SET abalance = abalance - 1 WHERE aid = :aid;
INSERT INTO orders (aid) VALUES (:aid) RETURNING id;
END;
"""
HOT_ROW = """BEGIN;
SELECT bbalance FROM pgbench_branches WHERE bid = 1{};
UPDATE pgbench_branches SET bbalance = bbalance + 1 WHERE bid = 1;
END;
"""


@pytest.fixture(scope="module")
def urls(server, ports, pgvector):
    server.create("bank")
    urls = f"postgresql://test@127.0.0.1:{ports['postgres']}/bank", f"{pgvector}/postgres"
    for url in urls:
        subprocess.run([PGBENCH, "-i", "-I", "dtGvp", "-s", SCALE, url], check=True, capture_output=True)
        with psycopg.connect(url) as link:
            link.execute("CREATE TABLE orders (id bigserial PRIMARY KEY, aid int)")
    return urls


@pytest.mark.parametrize("load", ["tpcb-like", "order", "hot row"])
def test_a_load(urls, tmp_path, load):
    default = subprocess.run([PGBENCH, "--show-script=tpcb-like"], capture_output=True, text=True, check=True).stderr
    for who, url, setting in ("lock", urls[0], "off"), ("concurrent", urls[0], "on"), ("PostgreSQL", urls[1], "off"):
        hot_row = HOT_ROW.format("" if who == "concurrent" else " FOR UPDATE")
        script = {"tpcb-like": default, "order": ORDER, "hot row": hot_row}[load]
        (tmp_path / "script").write_text(script.replace(";\n", ";\n\\sleep 5 ms\n"))
        command = [PGBENCH, "-n", "-c32", "-T15", "-s", SCALE, "--max-tries=0", "-f", tmp_path / "script", url]
        env = os.environ | {"PGOPTIONS": f"-c orion.concurrent_transactions={setting}"}
        report = subprocess.run(command, env=env, capture_output=True, text=True, check=True).stdout
        rate, done, retries = (float(re.search(f"{it} ([0-9.]+)", report)[1]) for it in ("tps =", "processed:", "retries:"))
        print(f"\n{load}, {who}: {rate:.0f} commits a second; {retries / (done + retries):.2%} of the attempts conflict")
