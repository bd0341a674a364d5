"""psycopg 3 and asyncpg, at the leader and at the followers."""

import asyncio
import datetime as dt
import uuid
from concurrent.futures import ThreadPoolExecutor, wait
from decimal import Decimal

import asyncpg
import psycopg
import pytest
from psycopg import errors
from psycopg.types.json import Jsonb

ENDLESS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT count(*) FROM n"

VALUES = {
    "INTEGER": -(2**63),
    "REAL": 0.1,
    "TEXT": "it's \\ $1; 日本語",
    "BLOB": b"\x00\xff'\\",
    "BOOLEAN": True,
    "NUMERIC(10, 2)": Decimal("-12345.67"),
    "DATE": dt.date(2024, 2, 29),
    "TIME": dt.time(1, 2, 3),
    "TIMESTAMP": dt.datetime.fromisoformat("2024-02-29 23:59:58.123456"),
    "TIMESTAMPTZ": dt.datetime.fromisoformat("2024-02-29 01:00:00+05:30"),
    "UUID": uuid.UUID(int=2**100),
    "VARCHAR(5)": None,
}
ALL_TYPES = f"CREATE TABLE typed ({', '.join(f'c{n} {name}' for n, name in enumerate(VALUES))})"


@pytest.fixture
def db(postgres_url):
    with psycopg.connect(postgres_url, autocommit=True) as db:
        db.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, v INTEGER NOT NULL DEFAULT 0 CHECK (v >= 0))")
        yield db


def ids(db):
    return [row[0] for row in db.execute("SELECT id FROM t ORDER BY id")]


def test_values_in_every_format(db):
    db.execute(ALL_TYPES)
    row = tuple(VALUES.values())
    for cursor, mark in [(db, "%s"), (db, "%t"), (db, "%b"), (psycopg.ClientCursor(db), "%s")]:
        assert cursor.execute(f"INSERT INTO typed VALUES ({', '.join([mark] * len(row))})", row).rowcount == 1
    for binary in (False, True):
        assert db.execute("SELECT * FROM typed", binary=binary).fetchall() == [row] * 4
    assert db.execute("SELECT %b, %s ->> 'a'", [Jsonb({"a": 1})] * 2).fetchone() == ({"a": 1}, 1)
    db.execute("UPDATE typed SET c0 = 'no number' WHERE rowid = 1")
    assert db.execute("SELECT c0 FROM typed LIMIT 2").fetchall() == [("no number",), (str(row[0]),)]


def test_commit_rollback_and_savepoints(db, postgres_url):
    with psycopg.connect(postgres_url) as other:
        other.execute("INSERT INTO t (id) VALUES (%s)", [1])
        assert (ids(other), ids(db)) == ([1], [])
        other.rollback()
        other.cursor().executemany("INSERT INTO t (id) VALUES (%s)", [[2], [3]])
        with pytest.raises(errors.UniqueViolation), other.transaction():
            other.execute("INSERT INTO t (id) VALUES (4); INSERT INTO t (id) VALUES (2)")
        other.commit()
        other.execute("DELETE FROM t")
        with pytest.raises(errors.UndefinedTable):
            other.execute("SELECT * FROM missing")
        with pytest.raises(errors.InFailedSqlTransaction):
            other.execute("DELETE FROM t")
        other.commit()
        other.read_only = True
        with pytest.raises(errors.ReadOnlySqlTransaction):
            other.execute("DELETE FROM t")
    with pytest.raises(errors.CheckViolation):
        db.cursor().executemany("INSERT INTO t VALUES (%s, %s)", [[5, 1], [6, -1]])
    assert ids(db) == [2, 3]


def test_isolation_levels(db, postgres_url):
    db.execute("INSERT INTO t (id) VALUES (1)")
    with psycopg.connect(postgres_url) as other:
        other.isolation_level = psycopg.IsolationLevel.SERIALIZABLE
        assert ids(other) == [1]
        db.execute("INSERT INTO t (id) VALUES (2)")
        assert ids(other) == [1]
        with pytest.raises(errors.SerializationFailure):
            other.execute("DELETE FROM t")
        other.rollback()
        other.isolation_level = None
        other.execute("SAVEPOINT early")
        assert ids(other) == [1, 2]
        db.execute("INSERT INTO t (id) VALUES (3)")
        assert other.execute("DELETE FROM t WHERE id > 1").rowcount == 2

    def add_five(_):
        with psycopg.connect(postgres_url) as worker:
            for _ in range(5):
                (v,) = worker.execute("SELECT v FROM t FOR UPDATE").fetchone()
                worker.execute("UPDATE t SET v = %s", [v + 1])
                worker.commit()

    with ThreadPoolExecutor(3) as pool:
        list(pool.map(add_five, range(3)))
    assert db.execute("SELECT v FROM t").fetchall() == [(15,)]


def test_cancel_and_timeout(db):
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(db.execute, ENDLESS)
        while wait([running], timeout=0.1).not_done:
            db.cancel_safe()
        with pytest.raises(errors.QueryCanceled, match="user request"):
            running.result()
    with pytest.raises(errors.QueryCanceled, match="statement timeout"), db.transaction():
        db.execute(f"INSERT INTO t (id) VALUES (1); SET LOCAL statement_timeout = '50ms'; {ENDLESS}")
    db.execute("INSERT INTO t (id) VALUES (2)")
    assert ids(db) == [2]


def test_asyncpg(postgres_url):
    async def run():
        async with asyncpg.create_pool(postgres_url, min_size=1, max_size=1) as pool:
            await pool.execute(ALL_TYPES)
            marks = ", ".join(f"${n + 1}" for n in range(len(VALUES)))
            await pool.executemany(f"INSERT INTO typed VALUES ({marks})", [tuple(VALUES.values())] * 5)
            assert await pool.fetchval("SELECT count(*) FROM typed WHERE c4 = $1", True) == 5
            async with pool.acquire() as db, db.transaction():
                rows = [tuple(row) async for row in db.cursor("SELECT * FROM typed", prefetch=2)]
            assert rows == [tuple(VALUES.values())] * 5
            await pool.execute("ALTER TABLE typed ADD COLUMN added INTEGER DEFAULT 7")
            assert (await pool.fetchrow("SELECT * FROM typed"))["added"] == 7
            for number in range(2):
                await pool.execute(f"ALTER TABLE typed ADD COLUMN more{number}")
                assert (await pool.fetchrow("UPDATE typed SET added = added + 1 RETURNING *"))["added"] == 8 + number

    asyncio.run(run())


def test_a_sum_has_one_type_before_and_after_it_is_prepared(db):
    db.execute("CREATE TABLE payment (account INTEGER, amount NUMERIC(10, 2))")
    db.execute("INSERT INTO payment VALUES (1, 10.00), (2, 10.50)")
    total = "SELECT sum(amount) FROM payment WHERE account = %s"
    totals = [db.execute(total, [account], binary=True).fetchone()[0] for account in [1] * 10 + [2]]
    assert list(map(repr, totals)) == ["Decimal('10')"] * 10 + ["Decimal('10.5')"]


def test_asyncpg_without_its_statement_cache(postgres_url):
    async def run():
        db = await asyncpg.connect(postgres_url, statement_cache_size=0)
        await db.execute("CREATE TABLE sale (amount NUMERIC(10, 2), x); INSERT INTO sale VALUES (4, 1), (6, 2)")
        row = await db.fetchrow("SELECT sum(amount), max(x), $1 FROM sale", "word")
        assert tuple(row) == (Decimal(10), "2", "word")
        await db.close()

    asyncio.run(run())
