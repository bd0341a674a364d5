"""pgbench's default script in concurrent transactions, through changes of leader and moves."""

import os
import re
import subprocess

import psycopg
import servers

PGBENCH = f"{os.environ['PGVECTOR_PROGRAMS']}/pgbench"
BEGUN = rb"orion_concurrent_transactions_total [1-9]"
SUMS = """SELECT (SELECT sum(abalance) FROM pgbench_accounts), (SELECT sum(tbalance) FROM pgbench_tellers),
    (SELECT sum(bbalance) FROM pgbench_branches), coalesce(sum(delta), 0), count(*) FROM pgbench_history"""


def test_the_balances_agree(tmp_path):
    with servers.group(tmp_path) as nodes:
        nodes[0].db("groups", "create", "second")
        database = nodes[0].create("bank", "--group", "default")
        subprocess.run([PGBENCH, "-i", "-I", "dtGvp", f"{nodes[0].postgres}/bank"], check=True)
        database.rows("PRAGMA concurrent_transactions = on")

        def commits():
            with psycopg.connect(f"{nodes[0].postgres}/bank") as link:
                *sums, count = link.execute(SUMS).fetchone()
            assert len(set(sums)) == 1, sums
            return count

        def await_commits():
            wanted = servers.eventually(commits) + 100

            def has_them():
                assert commits() >= wanted

            servers.eventually(has_them)

        def move(group):
            return lambda: servers.eventually(lambda: nodes[1].db("move", "bank", "--target-group", group))

        for fault in [*(node.crash for node in nodes), move("second"), *(node.crash for node in nodes), move("default")]:
            # pgbench ends a client whose connection is lost, so each fault gets new ones.
            commands = [[PGBENCH, "-n", "-c4", "-T600", "--max-tries=0", f"{it.postgres}/bank"] for it in nodes]
            clients = [subprocess.Popen(it, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) for it in commands]
            try:
                await_commits()
                assert any(re.search(BEGUN, it.opener.open(f"{it.url}/metrics").read()) for it in nodes)
                fault()
            finally:
                for client in clients:
                    client.kill()
                    client.wait()
        assert servers.eventually(commits) >= 800
        assert database.rows("PRAGMA integrity_check") == [("ok",)]
