"""PostgreSQL's dialect with psycopg, asyncpg, SQLAlchemy and Django, at the leader and at the followers.

tests/postgres compares its answers with those of a real PostgreSQL.
"""

import asyncio
import contextlib
import datetime as dt
import subprocess
import sys
import time
import urllib.parse
import uuid
from decimal import Decimal

import asyncpg
import psycopg
import pytest
import sqlalchemy as sa
from psycopg import errors
from sqlalchemy import orm

OPTIONS = "-c orion.dialect=postgres"


@pytest.fixture
def connect(postgres_url):
    connections = []

    def connect(**more):
        connections.append(psycopg.connect(postgres_url, options=OPTIONS, **{"autocommit": True, **more}))
        return connections[-1]

    yield connect
    for connection in connections:
        connection.close()


def test_a_connection_chooses_its_dialect(postgres_url):
    with psycopg.connect(postgres_url, autocommit=True) as db:
        db.execute("CREATE TABLE t (price NUMERIC(8, 2)); INSERT INTO t VALUES (10)")
        db.execute("CREATE VIEW v AS SELECT price > 5 AS is_dear FROM t")
        assert db.execute("SELECT price / 4, is_dear FROM t, v").fetchone() == (2, True)
        assert db.execute("SELECT is_dear FROM v").description[0].type_display == "bool"
        db.execute("SET orion.dialect = postgres; UPDATE t SET price = price / 4")
        assert db.execute("SELECT price FROM t").fetchone() == (Decimal("2.50"),)


@pytest.mark.parametrize(
    ("rank", "end", "error", "ranks"),
    [(2, "COMMIT", None, [1, 2]), (2, "ROLLBACK", None, [1]), (1, "COMMIT", errors.UniqueViolation, [1])],
)
def test_a_transaction_with_an_advisory_lock_postpones_an_insert(connect, rank, end, error, ranks):
    history, migration = connect(), connect()
    history.execute("CREATE TABLE history (rank integer PRIMARY KEY); INSERT INTO history VALUES (1)")
    history.execute("BEGIN; SELECT pg_advisory_xact_lock(7)")
    migration.execute("BEGIN; CREATE TABLE t (n integer)")
    assert history.execute("INSERT INTO history VALUES (%s)", [rank]).rowcount == 1
    migration.execute("COMMIT")
    with pytest.raises(error) if error else contextlib.nullcontext():
        history.execute(end)
    assert history.info.transaction_status == psycopg.pq.TransactionStatus.IDLE
    assert migration.execute("SELECT array_agg(rank ORDER BY rank) FROM history").fetchone() == (ranks,)
    assert migration.execute("SELECT pg_try_advisory_lock(7)").fetchone() == (True,)


def test_a_statement_follows_another_connections_change_of_the_schema(connect):
    db, other = connect(), connect()
    db.execute("CREATE TABLE t (n integer); INSERT INTO t VALUES (7)")
    half = "SELECT (n / 2)::text FROM t"
    assert db.execute(half, prepare=True).fetchone() == ("3",)
    assert db.execute("SELECT n FROM t", prepare=True).fetchone() == (7,)
    other.execute("ALTER TABLE t ALTER n TYPE numeric(3, 1); CREATE TABLE u (ok boolean)")
    assert db.execute(half, prepare=True).fetchone() == ("3.5000000000000000",)
    assert db.execute("SELECT * FROM u").fetchall() == []
    with pytest.raises(errors.FeatureNotSupported, match="cached plan"):
        db.execute("SELECT n FROM t", prepare=True)


def test_a_violated_constraint_is_named(connect):
    db = connect()
    db.execute("CREATE TABLE t (a text, b int CHECK (b > 0), UNIQUE (a, b)); INSERT INTO t VALUES ('x', 1)")
    for values, name in [("'x', 1", "t_a_b_key"), ("'x', 0", "t_b_check")]:
        with pytest.raises(errors.IntegrityError) as raised:
            db.execute(f"INSERT INTO t VALUES ({values})")
        assert raised.value.diag.constraint_name == name


def test_nowait_fails_soon_and_a_savepoint_saves_the_transaction(connect):
    holder, other = connect(autocommit=False), connect()
    other.execute("CREATE TABLE seat (id int); INSERT INTO seat VALUES (1)")
    holder.execute("SELECT * FROM seat FOR UPDATE")
    with other.transaction():
        began = time.monotonic()
        with pytest.raises(errors.LockNotAvailable), other.transaction():
            other.execute("SELECT * FROM seat FOR UPDATE NOWAIT")
        assert time.monotonic() - began < 3
        holder.commit()
        assert other.execute("SELECT * FROM seat FOR UPDATE").fetchall() == [(1,)]


def test_copy_stores_all_rows_or_none(connect):
    db = connect()
    db.execute("CREATE TABLE t (id serial PRIMARY KEY, n numeric(6, 1) CHECK (n >= 0), note text)")
    rows = [(Decimal(n) / 2, f"line\n{n}\t\\" if n % 3 else None) for n in range(600)]
    for options in ["", "(FORMAT binary)"]:
        with db.cursor().copy(f"COPY t (n, note) FROM STDIN {options}") as copy:
            copy.set_types(["numeric", "text"])
            for row in rows:
                copy.write_row(row)
    for last, error in [("x,", errors.InvalidTextRepresentation), ("-1,", errors.CheckViolation),
                        ('1,"open', errors.BadCopyFileFormat), ("1,a,b", errors.BadCopyFileFormat)]:
        with pytest.raises(error) as raised, db.cursor().copy("COPY t (n, note) FROM STDIN CSV HEADER") as copy:
            copy.write("n,note\r\n" + "1,a\r\n" * 300 + last)
        assert raised.value.diag.context == "COPY, line 302"
    with db.transaction(), db.cursor("rows") as cursor:
        assert list(cursor.execute("SELECT n, note FROM t WHERE id > %s ORDER BY id", [0])) == rows * 2


def test_asyncpg_sends_and_reads_binary_values(postgres_url):
    values = {
        "smallint": -2, "numeric(9, 3)": Decimal("-0.250"), "real": 0.5, "interval": dt.timedelta(days=-1, seconds=5),
        "timestamptz": dt.datetime(2024, 3, 1, 10, 0, 0, 500, dt.timezone.utc), "uuid": uuid.UUID(int=7),
        "jsonb": '{"a": 1}', "integer[]": [1, None], "text[]": ["a,b"], "bytea": b"\0", "date": dt.date(1999, 12, 31),
    }

    async def check():
        db = await asyncpg.connect(postgres_url, server_settings={"orion.dialect": "postgres"})
        await db.execute(f"CREATE TABLE t ({', '.join(f'c{n} {name}' for n, name in enumerate(values))})")
        await db.execute(f"INSERT INTO t VALUES ({', '.join(f'${n + 1}' for n in range(len(values)))})", *values.values())
        await db.copy_records_to_table("t", records=[tuple(values.values())])
        rows = await db.fetch("SELECT * FROM t WHERE c5 = ANY ($1)", [uuid.UUID(int=7)])
        await db.close()
        return [list(row) for row in rows]

    assert asyncio.run(check()) == [list(values.values())] * 2


def test_sqlalchemy_creates_fills_and_reflects_its_tables(postgres_url):
    class Base(orm.DeclarativeBase):
        pass

    class Author(Base):
        __tablename__ = "author"
        id = sa.Column(sa.Integer, primary_key=True)
        name = sa.Column(sa.String(20), nullable=False, unique=True)
        books = orm.relationship("Book")

    class Book(Base):
        __tablename__ = "book"
        id = sa.Column(sa.BigInteger, sa.Identity(), primary_key=True)
        author_id = sa.Column(sa.ForeignKey("author.id", ondelete="CASCADE"), index=True)
        price = sa.Column(sa.Numeric(8, 2))
        made = sa.Column(sa.DateTime(timezone=True), server_default=sa.func.now())

    engine = sa.create_engine(postgres_url.replace("postgresql:", "postgresql+psycopg:"), connect_args={"options": OPTIONS})
    for _ in range(2):
        Base.metadata.create_all(engine)
    with orm.Session(engine) as session:
        session.add_all([Author(name=name, books=[Book(price=10), Book(price=Decimal("0.5"))]) for name in "ab"])
        session.commit()
        query = sa.select(Author.name, sa.func.sum(Book.price) / 4).join(Book).group_by(Author.id).order_by(Author.id)
        assert session.execute(query.offset(1)).all() == [("b", Decimal("2.625"))]

    inspector = sa.inspect(engine)
    assert sorted(inspector.get_table_names()) == ["author", "book"]
    columns = [(it["name"], str(it["type"]), it["nullable"]) for it in inspector.get_columns("book")]
    assert columns == [("id", "BIGINT", False), ("author_id", "INTEGER", True), ("price", "NUMERIC(8, 2)", True),
                       ("made", "TIMESTAMP", True)]
    assert inspector.get_pk_constraint("book")["constrained_columns"] == ["id"]
    (key,) = inspector.get_foreign_keys("book")
    assert (key["referred_table"], key["options"]) == ("author", {"ondelete": "CASCADE"})
    assert [it["column_names"] for it in inspector.get_indexes("book")] == [["author_id"]]
    assert [it["column_names"] for it in inspector.get_unique_constraints("author")] == [["name"]]
    Base.metadata.drop_all(engine)
    engine.dispose()


SIGN_IN = """
from django.contrib.auth.models import User
from django.test import Client
User.objects.create_superuser("ann_lee", password="secret")
client = Client(SERVER_NAME="localhost")
assert client.post("/admin/login/", {"username": "ann_lee", "password": "secret"}).status_code == 302
assert b"1 user" in client.get("/admin/auth/user/?q=N_L").content
assert User.objects.get().last_login
"""


def test_a_new_django_project_migrates_and_signs_a_user_in(postgres_url, tmp_path):
    where = urllib.parse.urlparse(postgres_url)
    database = {"ENGINE": "django.db.backends.postgresql", "NAME": where.path[1:], "USER": where.username,
                "HOST": where.hostname, "PORT": where.port, "OPTIONS": {"options": OPTIONS}}
    subprocess.run([sys.executable, "-m", "django", "startproject", "site_", tmp_path], check=True)
    with open(tmp_path / "site_/settings.py", "a") as settings:
        settings.write(f"DATABASES = {{'default': {database!r}}}\n")
    for command in [["migrate"], ["shell", "--command", SIGN_IN], ["flush", "--no-input"], ["migrate", "auth", "zero"]]:
        subprocess.run([sys.executable, "manage.py", *command], cwd=tmp_path, check=True)
