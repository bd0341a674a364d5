"""Prints the figures of "Vectors and places" in docs/operate/benchmarks.md.

ORION_BIN=$PWD/target/release/orion tests/functions/run figures.py -s
"""

import statistics
import time

import embeddings
import numpy
import pytest

ROWS = 30_000
SEARCH = "SELECT id FROM t ORDER BY e <=> %s LIMIT 10"


def timed(call, *args):
    began = time.perf_counter()
    result = call(*args)
    return time.perf_counter() - began, result


def text(vector):
    return f"[{','.join(map(str, vector))}]"


def searches(connection, rows, ids, queries):
    times, found = [], 0
    for query in queries:
        seconds, result = timed(lambda sent: connection.execute(SEARCH, [sent]).fetchall(), text(query))
        times.append(seconds)
        found += len({id for (id,) in result} & set(ids[numpy.argsort(-(rows[ids] @ query))[:10]]))
    return f"{statistics.median(times) * 1000:.1f} ms, recall {found / 10 / len(queries):.3f}"


def insert(connection, rows):
    for start in range(0, len(rows), 200):
        connection.execute("INSERT INTO t VALUES " + ", ".join(rows[start : start + 200]))


@pytest.mark.parametrize("server_name", ["Orion", "pgvector"])
def test_vectors_against_pgvector(with_pgvector, db, server_name):
    rows, *questions = embeddings.load(ROWS)
    connection = with_pgvector[server_name == "pgvector"]
    connection.execute("CREATE TABLE t (id int PRIMARY KEY, e vector(384))")
    connection.execute("CREATE INDEX near ON t USING hnsw (e vector_cosine_ops)")
    seconds, _ = timed(insert, connection, [f"({id}, '{text(row)}')" for id, row in enumerate(rows)])
    if server_name == "Orion":
        ((size,),) = db.rows("SELECT sum(pgsize) FROM dbstat WHERE name GLOB '*near*'")
    else:
        ((size,),) = connection.execute("SELECT pg_relation_size('near')").fetchall()
    print(f"\n{server_name}: {ROWS / seconds:.0f} inserts a second, an index of {size / 2**20:.0f} MiB")
    for step in [1, 10]:
        connection.execute(f"DELETE FROM t WHERE id % {step} != 0")
        connection.execute("VACUUM ANALYZE t")
        for effort in [40, 100, 200] if server_name == "pgvector" else [40]:
            connection.execute(f"SET hnsw.ef_search = {effort}")
            results = (searches(connection, rows, numpy.arange(0, ROWS, step), some) for some in questions)
            print(f"{ROWS // step} rows, ef_search {effort}: own topic {{}}; other topics {{}}".format(*results))


def test_a_radius_against_postgis(both, rng):
    for connection in both:
        connection.execute("CREATE TABLE place (id bigint PRIMARY KEY, at geography)")
        connection.execute("CREATE INDEX place_at ON place USING gist (at)")
    for start in range(0, 1_000_000, 10_000):
        points = (f"({id}, 'POINT({rng.uniform(5, 15)} {rng.uniform(45, 55)})')" for id in range(start, start + 10_000))
        insert = f"INSERT INTO place VALUES {', '.join(points)}"
        for connection in both:
            connection.execute(insert)
    ours, theirs = both
    theirs.execute("VACUUM ANALYZE place")
    centre = "ST_Point(%s, %s, 4326)::geography"
    by_function = f"SELECT row_id FROM spatial_within('place_at', {centre}, %s)"
    by_condition = f"SELECT id FROM place WHERE ST_DWithin(at, {centre}, %s)"
    for metres in [1000.0, 5000.0, 20000.0]:
        runs = []
        for _ in range(300):
            args = rng.uniform(6, 14), rng.uniform(46, 54), metres
            our_time, our_rows = timed(lambda it: ours.execute(by_function, it).fetchall(), args)
            their_time, their_rows = timed(lambda it: theirs.execute(by_condition, it).fetchall(), args)
            assert sorted(our_rows) == sorted(their_rows)
            runs.append((our_time * 1000, their_time * 1000, len(our_rows)))
        medians = map(statistics.median, zip(*runs, strict=True))
        print("\n{:.0f} m: Orion {:.2f} ms, PostGIS {:.2f} ms, {:.0f} rows".format(metres, *medians))
