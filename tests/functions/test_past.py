"""Earlier states in PostgreSQL's dialect, and as files."""

import json
import sqlite3
import time
from datetime import UTC, datetime
from decimal import Decimal

import psycopg
import pytest


def test_a_query_reads_the_past_beside_its_transaction(server, ports, name, tmp_path):
    with psycopg.connect(f"postgresql://test@127.0.0.1:{ports['postgres']}/{name}", autocommit=True) as connection:
        connection.execute("CREATE TABLE t (n int, gone numeric(4, 2))")
        connection.execute("INSERT INTO t VALUES (1, 2.5)")
        version = json.loads(server.db("get", name, "-o", "json").stdout)["version"]
        # The earliest time is rounded up to a second.
        time.sleep(1.1)
        then = datetime.now(UTC).isoformat()
        time.sleep(0.01)
        connection.execute("ALTER TABLE t DROP gone")
        for moment in [f"v{version}", then]:
            past = f"SELECT * FROM t FOR SYSTEM_TIME AS OF '{moment}' AS old WHERE old.n = %s"
            with connection.transaction(force_rollback=True):
                connection.execute("INSERT INTO t VALUES (2)")
                assert connection.execute(past % 1).fetchall() == [(1, Decimal("2.50"))]
                assert connection.execute(past, [1], prepare=True).fetchall() == [(1, Decimal("2.50"))]
                assert connection.execute("SELECT * FROM t").fetchall() == [(1,), (2,)]
            server.db("export", f"{name}@{moment}", tmp_path / moment)
            assert sqlite3.connect(tmp_path / moment).execute("SELECT n, gone FROM t").fetchall() == [(1, 2.5)]
        with connection.cursor().copy(f"COPY ({past % 1}) TO STDOUT") as copy:
            assert b"".join(copy) == b"1\t2.50\n"
        with pytest.raises(psycopg.Error, match="only a query"):
            connection.execute(f"INSERT INTO t SELECT n FROM t FOR SYSTEM_TIME AS OF '{then}'")
        with pytest.raises(psycopg.Error, match="no version 999"):
            connection.execute("SELECT * FROM t FOR SYSTEM_TIME AS OF 'v999'")
        assert connection.execute("SELECT * FROM t").fetchall() == [(1,)]
