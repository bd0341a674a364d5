"""Prints the figures of "Vectors and places" in docs/operate/benchmarks.md.

ORION_BIN=$PWD/target/release/orion tests/functions/run figures.py -s
"""

import statistics
import time

import libsql
import numpy
import pytest

ROWS, DIMENSIONS, CLUSTERS, QUERIES = 200_000, 384, 1000, 50
TABLE = f"CREATE TABLE t (id INTEGER PRIMARY KEY, e F32_BLOB({DIMENSIONS}))"
INDEX = "CREATE INDEX near ON t (libsql_vector_idx(e, 'type=ivf'))"
SEARCH = "SELECT id FROM vector_top_k('near', ?, 10)"


@pytest.fixture(scope="module")
def vectors():
    """Rows and queries. A vector is as far from the centre of its cluster as that centre is from the origin."""
    draw = numpy.random.default_rng(1)
    centres = draw.standard_normal((CLUSTERS, DIMENSIONS), numpy.float32)
    count = ROWS + QUERIES
    points = centres[draw.integers(CLUSTERS, size=count)] + draw.standard_normal((count, DIMENSIONS), numpy.float32)
    points /= numpy.linalg.norm(points, axis=1, keepdims=True)
    return points[:ROWS], points[ROWS:]


def timed(call, *args):
    began = time.perf_counter()
    result = call(*args)
    return time.perf_counter() - began, result


def searches(search, rows, queries):
    times, found = [], 0
    search(queries[0].tobytes())
    for query in queries:
        seconds, result = timed(search, query.tobytes())
        times.append(seconds)
        found += len({id for (id,) in result} & set(numpy.argsort(-(rows @ query))[:10]))
    return f"search {statistics.median(times) * 1000:.1f} ms, recall {found / 10 / len(queries):.3f}"


def size(query):
    return query("PRAGMA page_count")[0][0] * query("PRAGMA page_size")[0][0] / 2**20


def measure_orion(db, rows, queries):
    db.script(f"{TABLE}; {INDEX}")
    seconds, _ = timed(db.insert, "t", [(id, row.tobytes()) for id, row in enumerate(rows)])
    print(f"\nOrion: {len(rows)} rows, {len(rows) / seconds:.0f} inserts a second, {size(db.rows):.0f} MiB")
    print(searches(lambda query: db.rows(SEARCH, query), rows, queries))


def test_vectors_against_the_exact_index(db, vectors):
    measure_orion(db, *vectors)
    db.script("DROP INDEX near; CREATE INDEX near ON t (libsql_vector_idx(e))")
    print("exact:", searches(lambda query: db.rows(SEARCH, query), *vectors))


def test_vectors_against_libsql(db, vectors, tmp_path):
    (rows, queries), theirs = vectors, libsql.connect(str(tmp_path / "libsql.db"))
    theirs.executescript(f"{TABLE}; CREATE INDEX near ON t (libsql_vector_idx(e))")
    began, count = time.monotonic(), 0
    while time.monotonic() - began < 600 and count < ROWS:
        theirs.executemany("INSERT INTO t VALUES (?, ?)", [(id, rows[id].tobytes()) for id in range(count, count + 200)])
        theirs.commit()
        count += 200
    rate, mib = count / (time.monotonic() - began), size(lambda sql: theirs.execute(sql).fetchall())
    print(f"\nlibSQL: {count} rows, {rate:.0f} inserts a second, {mib:.0f} MiB")
    print(searches(lambda query: theirs.execute(SEARCH, (query,)).fetchall(), rows[:count], queries))
    measure_orion(db, rows[:count], queries)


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
