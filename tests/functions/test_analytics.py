"""Queries over many databases, and their exports as DuckDB and pyiceberg read them."""

import json
import re
import subprocess
from datetime import UTC, date, datetime
from decimal import Decimal
from pathlib import Path

import duckdb
import pytest
import servers
from pyiceberg.table import StaticTable

SCHEMA = "CREATE TABLE sale (id INTEGER PRIMARY KEY, amount DECIMAL, note TEXT, photo BLOB, extra)"
COLUMNS = ["id", "amount", "note", "photo", "extra"]


@pytest.fixture
def fleet(tmp_path):
    with servers.orion(tmp_path / "orion", servers.free_ports(1)[0]) as server:
        server.wait()
        yield server


def fill(server, rng, count):
    def anything():
        return rng.choice([None, 7, -(2**63), 2**53 + 1, 0.1, 1e308, "", "ünï\0x", b"", rng.randbytes(5)])

    for number in range(count):
        db = server.create(f"shop-{number:03}")
        db.script(SCHEMA)
        usual = [rng.uniform(0, 100), "a note", b"\xff\x00"]
        rows = range(rng.choice([0, 3, 40]))
        db.insert("sale", [(id, *(it if rng.random() < 0.9 else anything() for it in usual), anything()) for id in rows])


def contents(server):
    names = [it["name"] for it in json.loads(server.db("list", "--prefix", "shop", "-o", "json").stdout)]
    query = f"SELECT {', '.join(COLUMNS)} FROM sale"
    return {(name, row[0]): row for name in names for row in server.database(name).rows(query)}


def merged(table):
    """The rows of a dataset, with each value taken from whichever of its columns has it."""
    rows = {}
    for row in table.to_pylist():
        values = [[row[it] for it in row if it.split("__")[0] == name and row[it] is not None] for name in COLUMNS]
        assert all(len(it) <= 1 for it in values) and (row["_database"], row["id"]) not in rows
        rows[row["_database"], row["id"]] = tuple(it[0] if it else None for it in values)
    return rows


def parquet(folder):
    return duckdb.sql(f"FROM read_parquet('{folder}/*.parquet', union_by_name = true)").to_arrow_table()


def files(folder):
    return {it: it.stat().st_mtime_ns for it in folder.rglob("*.parquet")}


def test_exports_of_a_hundred_databases(fleet, rng, tmp_path, monkeypatch):
    lake, iceberg = tmp_path / "lake", tmp_path / "iceberg"

    def export(*options):
        fleet.db("export", "--all", lake, "--format", "parquet", *options[:1])
        return fleet.db("export", "--all", iceberg, "--format", "iceberg", *options).stderr

    def table():
        return StaticTable.from_metadata(str(iceberg / "sale"))

    fill(fleet, rng, 100)
    first = contents(fleet)
    assert "sale.extra has values of another type" in export()
    assert merged(parquet(lake / "sale")) == merged(table().scan().to_arrow()) == first

    before = files(lake) | files(iceberg)
    assert "Exported 0 of 101" in export()
    assert (files(lake) | files(iceberg), len(table().snapshots())) == (before, 1)

    fleet.database("shop-001").script("DELETE FROM sale")
    fleet.database("shop-002").script("""ALTER TABLE sale ADD COLUMN "Rush order" BOOLEAN DEFAULT 1;
        INSERT INTO sale (id) VALUES (99); CREATE TABLE "odd/name" AS SELECT CAST(x'ff' AS TEXT) AS _database""")
    assert "Exported 2 of 101" in export()
    rewritten = {path.name[:8] for path, time in (files(lake) | files(iceberg)).items() if before.get(path) != time}
    assert rewritten == {"shop-001", "shop-002"}
    assert merged(parquet(lake / "sale")) == merged(table().scan().to_arrow()) == contents(fleet)
    assert merged(table().scan(snapshot_id=table().snapshots()[0].snapshot_id).to_arrow()) == first
    one = table().scan(row_filter="_database = 'shop-002'")
    assert len(list(one.plan_files())) == 1 and set(one.to_arrow()["Rush order"].to_pylist()) == {1}
    odd = [{"_database": "shop-002", "_database_": None, "_database___blob": b"\xff"}]
    assert StaticTable.from_metadata(str(iceberg / "odd.2fname")).scan().to_arrow().to_pylist() == odd

    second = contents(fleet)
    fleet.db("drop", "shop-002", "--yes")
    export()
    assert merged(parquet(lake / "sale")) == second
    export("--prune", "--keep-snapshots", "1")
    assert merged(parquet(lake / "sale")) == merged(table().scan().to_arrow()) == contents(fleet)
    assert len(table().snapshots()) == 1
    assert {Path(it.file.file_path.removeprefix("file://")) for it in table().scan().plan_files()} == set(files(iceberg))

    monkeypatch.chdir(tmp_path)
    page = (Path(__file__).parents[2] / "docs/use/analytics.md").read_text()
    exec(re.search(r"```python\n(.*?)```", page, re.DOTALL)[1])  # noqa: S102 (the example of the manual)


def test_the_sample_job_exports_to_a_bucket(fleet, rng):
    fill(fleet, rng, 5)
    fleet.database("shop-000").script("INSERT INTO sale (id, photo) SELECT value, randomblob(1e6) FROM generate_series(100, 140)")
    command = [Path(servers.ORION).parent / "examples/s3-server"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as store:
        endpoint, bucket, key, secret = store.stdout.readline().split()
        sample = (Path(__file__).parents[2] / "config/samples/lake/cronjob.yaml").read_text()
        words = re.search(r"args: \[db, (.*)\]", sample)[1].replace('"', "").replace("analytics", bucket).split(", ")
        env = {"AWS_ENDPOINT_URL": endpoint, "AWS_ALLOW_HTTP": "true", "AWS_REGION": "us-east-1"}
        for _ in range(2):
            fleet.database("shop-001").script("INSERT INTO sale (amount) VALUES (1)")
            fleet.db(*words, env=env | {"AWS_ACCESS_KEY_ID": key, "AWS_SECRET_ACCESS_KEY": secret})
        access = {"s3.endpoint": endpoint, "s3.access-key-id": key, "s3.secret-access-key": secret}
        table = StaticTable.from_metadata(f"s3://{bucket}/orion/sale", access | {"s3.region": "us-east-1", "s3.resolve-region": "false"})
        rows = table.scan().to_arrow()
        assert len(table.snapshots()) == 2
        query = "SELECT count(*) n, sum(length(photo) = 1e6) large FROM sale"
        done = fleet.db("query", "--prefix", "shop", "--mode", "list", query, "--then", "SELECT sum(n), sum(large) FROM results")
        assert done.stdout == f"{len(rows)}|41\n"


def test_one_query_over_all_databases(fleet, rng):
    fill(fleet, rng, 12)
    expected = [{"database": name, "id": id} for name, id in contents(fleet)]
    done = fleet.db("query", "--all", "-o", "json", "SELECT id FROM sale", status=1)
    assert json.loads(done.stdout) == expected
    assert 'database "default" failed' in done.stderr and "1 of 13 databases failed" in done.stderr
    large = "SELECT value, hex(zeroblob(100)) FROM generate_series(1, 60000)"
    then = "SELECT count(*), count(DISTINCT database), median(value) FROM results"
    assert fleet.db("query", "--prefix", "shop-01", "--mode", "list", large, "--then", then).stdout == "120000|2|30000.5\n"
    for write in ["DELETE FROM sale", "WITH x AS (SELECT 1) DELETE FROM sale", "PRAGMA user_version = 1"]:
        assert "writes nothing" in fleet.db("query", "--group", "default", write, status=1).stderr
    assert len(contents(fleet)) == len(expected)
    assert "no database meets" in fleet.db("query", "--label", "plan=none", "SELECT 1", status=1).stderr


def test_a_named_view_must_exist_and_is_always_exported(fleet, tmp_path):
    fleet.database("default").script("CREATE VIEW luck AS SELECT random() n")
    fleet.create("late")
    export = ["export", "--all", tmp_path / "lake", "--format", "parquet", "--table", "luck"]
    assert 'database "late" was not exported: it has no table or view "luck"' in fleet.db(*export, status=1).stderr
    first = parquet(tmp_path / "lake/luck")
    fleet.db(*export, status=1)
    assert len(first) == 1 and parquet(tmp_path / "lake/luck") != first


def test_declared_types_and_bounds_reach_the_readers(fleet, tmp_path):
    for name, first in [("low", 1), ("high", 1000)]:
        fleet.create(name).script(f"""
            CREATE TABLE t (id INTEGER, ok BOOLEAN, day DATE, at DATETIME, utc TIMESTAMPTZ, price DECIMAL(8, 2), e F32_BLOB(2));
            INSERT INTO t VALUES
                ({first}, 1, '2025-06-09', '2025-06-09 10:00:00.5', '2025-06-09T12:00:00+02:00', 19.99, vector32('[1, 2.5]')),
                ({first + 1}, 0, '1969-12-31', '2025-06-09T10:00:00Z', '2025-06-09 10:00:00', -3, vector32('[0, -1]')),
                ({first + 2}, 7, 'soon', NULL, NULL, 0.001, NULL)""")
    for format_ in ["parquet", "iceberg"]:
        fleet.db("export", "--all", tmp_path / format_, "--format", format_)
    table = StaticTable.from_metadata(str(tmp_path / "iceberg/t"))
    ten = datetime.fromisoformat("2025-06-09T10:00:00")
    wanted = {
        "ok": [True, False, None],
        "ok__integer": [None, None, 7],
        "day": [date(2025, 6, 9), date(1969, 12, 31), None],
        "day__text": [None, None, "soon"],
        "at": [ten.replace(microsecond=500_000), ten, None],
        "utc": [ten.replace(tzinfo=UTC), ten.replace(tzinfo=UTC), None],
        "price": [Decimal("19.99"), Decimal(-3), None],
        "price__real": [None, None, 0.001],
        "e": [[1, 2.5], [0, -1], None],
    }
    for rows in [parquet(tmp_path / "parquet/t"), table.scan().to_arrow()]:
        assert rows.sort_by("id").slice(0, 3).select(list(wanted)).to_pydict() == wanted
    for condition, count in [("id > 500", 1), ("id > 5000", 0), ("price < -3.00", 0), ("price <= -3.00", 2), ("id IS NULL", 0)]:
        assert len(list(table.scan(row_filter=condition).plan_files())) == count, condition
    assert len(table.scan(row_filter="day < '1970-01-01'").to_arrow()) == 2
