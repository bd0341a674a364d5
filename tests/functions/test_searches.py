"""Queries that use an index by themselves, against pgvector and PostGIS."""

import re
from pathlib import Path

import psycopg
import pytest


def text(values):
    return f"[{','.join(map(str, values))}]"


def plan(connection, sql, args=None):
    return "\n".join(line for (line,) in connection.execute(f"EXPLAIN {sql}", args))


def outcome(connection, sql):
    try:
        return connection.execute(sql).fetchall()
    except psycopg.Error as error:
        return error.sqlstate


VALUES = [
    "' [1, 2.5e0 ,-3] '::T",
    "'[0.1,1e-7,12345.678]'::T",
    "'[1,2]'::T(3)",
    "'[1,NaN]'::T",
    "'[1,Infinity]'::T",
    "'[4e38]'::T",
    "'[]'::T",
    "'[1,]'::T",
    "'1,2'::T",
    "ARRAY[1,2]::T",
    "ARRAY[1.5,NULL]::T",
    "'[1.5,2]'::T::real[]",
    "'[1,0,2]'::T::sparsevec",
    "'{3:2,1:1}/3'::sparsevec::T",
    "'[1,2]'::T <-> '[4,6]'",
    "'[1,2]'::T <#> '[4,6]'",
    "'[1,0]'::T <=> '[1,1]'",
    "'[1,2]'::T <+> '[4,6]'",
    "0.5 > '[1,0]'::T <=> '[1,1]'",
    "'[1,2]'::T <-> '[1,2,3]'",
    "'[1,2]'::T + '[3,4]' * '[2,2]'::T - '[1,1]'",
    "'[1,2]'::T || '[3]'",
    "'[1,2]'::T = '[1,2]'",
    "inner_product('[1,2]'::T, '[3,4]')",
    "vector_dims('[1,2]'::T)",
    "l2_normalize('[3,4]'::T)",
    "l2_normalize('[0,0]'::T)",
    "subvector('[1,2,3,4]'::T, 2, 2)",
    "subvector('[1,2]'::T, 5, 1)",
    "binary_quantize('[1,-2,0]'::T)",
    "binary_quantize('[1,-2,3]'::T) <~> '111'",
    "binary_quantize('[1,-2,3]'::T) <%> B'110'",
    "(SELECT avg(v) FROM unnest(ARRAY['[1,2]'::T, '[2,6]', NULL]) v)",
    "(SELECT sum(v) FROM unnest(ARRAY['[1,2]'::T, '[2,6]']) v)",
    "'{1:1,3:2}/5'::sparsevec <-> '{2:2,3:1}/5'",
    "'{1:1,1:2}/5'::sparsevec",
    "'101'::bit(2), '1'::bit(3), '101'::varbit(5)",
]


@pytest.mark.parametrize("type_", ["vector", "halfvec"])
def test_values_equal_those_of_pgvector(with_pgvector, type_):
    for value in VALUES:
        sql = f"SELECT {value.replace('::T', f'::{type_}')}"
        ours, theirs = (outcome(connection, sql) for connection in with_pgvector)
        assert ours == theirs, sql


@pytest.mark.parametrize(
    ("type_", "distance", "operator"),
    [("vector", "cosine", "<=>"), ("vector", "ip", "<#>"), ("halfvec", "l2", "<->")],
)
def test_filtered_searches_find_the_rows_of_an_exact_search(with_pgvector, rng, type_, distance, operator):
    def vector():
        centre = rng.randrange(40)
        return text(round(centre * axis % 7 + rng.gauss(0, 1.5), 2) for axis in range(32))

    rows = [(id, id % 4, rng.randrange(1000), vector() if id % 500 else None) for id in range(12_000)]
    for connection in with_pgvector:
        connection.execute(f"CREATE TABLE doc (id int PRIMARY KEY, shelf int, tag int, e {type_}(32))")
        connection.execute("CREATE TABLE shelf AS SELECT id, id % 2 = 0 AS is_open FROM generate_series(0, 3) id")
        with connection.cursor().copy("COPY doc FROM STDIN") as copy:
            for row in rows:
                copy.write_row(row)
    # Without an index, pgvector is exact.
    ours, theirs = with_pgvector
    ours.execute(f"CREATE INDEX near ON doc USING hnsw (e {type_}_{distance}_ops) WITH (m = 16)")
    found = wanted = 0
    for _ in range(60):
        source = rng.choice(
            [
                "doc",
                f"doc WHERE shelf = {rng.randrange(4)}",
                f"doc WHERE tag < {rng.randrange(300)}",
                f"doc WHERE tag = {rng.randrange(1000)}",
                "doc WHERE id IN (0, 1, 2)",
                "doc JOIN shelf ON shelf.id = doc.shelf WHERE is_open",
            ]
        )
        sql = f"SELECT doc.id FROM {source} ORDER BY e {operator} %s LIMIT %s OFFSET {rng.choice([0, 0, 5])}"
        args = vector(), rng.choice([1, 10, 50])
        our_rows, their_rows = (connection.execute(sql, args).fetchall() for connection in with_pgvector)
        assert len(our_rows) == len(their_rows), sql
        assert "index near" in plan(ours, sql, args)
        found += len(set(our_rows) & set(their_rows))
        wanted += len(their_rows)
    assert found >= 0.97 * wanted
    for query in ["'[1,2]'", "NULL"]:
        sql = f"SELECT count(*) FROM (SELECT 1 FROM doc ORDER BY e {operator} {query} LIMIT 3) nearest"
        assert outcome(ours, sql) == outcome(theirs, sql), sql


def test_the_example_of_the_manual_uses_its_index(with_pgvector):
    page = (Path(__file__).parents[2] / "docs/use/vectors.md").read_text()
    _extension, *definitions, query = re.search(r"```postgresql\n(.*?)```", page, re.DOTALL)[1].splitlines()
    for sql in definitions:
        with_pgvector[0].execute(sql)
    assert "index item_embedding_idx" in plan(with_pgvector[0], query)


def test_both_dialects_see_one_vector_index(with_pgvector, db):
    ours, theirs = with_pgvector
    steps = [
        "CREATE TABLE doc (id int PRIMARY KEY, e vector(2))",
        "CREATE INDEX near ON doc USING ivfflat (e vector_ip_ops) WITH (lists = 10)",
        "INSERT INTO doc VALUES (1, '[1,0]'), (2, '[0,1]')",
        "ALTER TABLE doc RENAME e TO embedding",
        "ALTER TABLE doc ALTER embedding SET NOT NULL",
        "REINDEX INDEX near",
    ]
    for step in steps:
        for connection in with_pgvector:
            connection.execute(step)
    definition = "SELECT indexdef FROM pg_indexes WHERE indexname = 'near'"
    assert outcome(ours, definition) == outcome(theirs, definition)
    db.script("INSERT INTO doc VALUES (3, vector32('[0, 5]'))")
    assert db.rows("SELECT id, vector_distance FROM vector_top_k('near', '[0,1]', 1)") == [(3, -5.0)]
    assert outcome(ours, "SELECT embedding FROM doc ORDER BY embedding <#> '[0,1]' LIMIT 1") == [("[0,5]",)]


@pytest.mark.parametrize("type_", ["geometry", "geography"])
def test_spatial_queries_equal_those_of_postgis(both, rng, type_):
    def shape():
        x, y = rng.uniform(0, 20), rng.uniform(40, 60)
        a, b = x + rng.uniform(0.01, 1), y + rng.uniform(0.01, 1)
        kinds = [f"POINT({x} {y})", f"LINESTRING({x} {y},{a} {b})", f"POLYGON(({x} {y},{a} {y},{x} {b},{x} {y}))"]
        return f"'SRID=4326;{rng.choice(kinds)}'::{type_}"

    rows = ", ".join(f"({id}, {id % 50}, {shape() if id % 100 else 'NULL'})" for id in range(1500))
    for connection in both:
        connection.execute(f"CREATE TABLE place (id int PRIMARY KEY, kind int, g {type_})")
        connection.execute(f"INSERT INTO place VALUES {rows}")
        connection.execute("CREATE INDEX here ON place USING gist (g)")
    reach = 100_000 if type_ == "geography" else 1
    for _ in range(25):
        queries = [
            f"id FROM place WHERE ST_DWithin(g, {shape()}, {rng.uniform(0, reach)}) AND kind > 5 ORDER BY id",
            f"id FROM place WHERE ST_Intersects({shape()}, g) ORDER BY id",
            f"id FROM place ORDER BY g <-> {shape()}, id LIMIT 7",
            f"id FROM place WHERE kind = {rng.randrange(50)} ORDER BY g <-> {shape()}, id LIMIT {rng.choice([3, 40])}",
            f"a.id, b.id FROM place a LEFT JOIN place b ON ST_DWithin(a.g, b.g, {reach / 4}) WHERE a.id < 9 ORDER BY 1, 2",
        ]
        if type_ == "geometry":
            queries.append(f"id FROM place WHERE g && {shape()} ORDER BY id")
            queries.append(f"id FROM place WHERE ST_Contains(ST_Buffer(ST_Centroid({shape()}), 1), g) ORDER BY id")
        for query in queries:
            ours, theirs = (connection.execute(f"SELECT {query}").fetchall() for connection in both)
            assert ours == theirs, query
            assert "index here" in plan(both[0], f"SELECT {query}")


SHAPES = [
    "ST_AsText('LINESTRING(1 2 3,4 5 6)'::geometry)",
    "ST_AsText('GEOMETRYCOLLECTION(POINT Z(1 2 3),MULTIPOINT(4 5 6))'::geometry)",
    "ST_AsEWKT('SRID=4326;POLYGON Z((0 0 1,1 0 2,0 1 3,0 0 1))'::geometry)",
    "'SRID=4326;MULTIPOINT(1 2 3,4 5 6)'::geometry",
    "ST_AsBinary('MULTIPOINT(1 2 3,4 5 6)'::geometry)",
    """ST_AsGeoJSON(ST_GeomFromGeoJSON('{"type": "LineString", "coordinates": [[1, 2, 3], [4, 5]]}'))""",
    "ST_AsText(ST_Force2D(ST_GeomFromWKB(ST_AsBinary('POINT(1 2 3)'::geometry))))",
    "ST_AsGeoJSON('SRID=3857;POINT(1.25 2)'::geometry, 8, 0), ST_AsGeoJSON('SRID=3857;POINT(1 2)'::geometry, 8, 8)",
    "ST_SRID('POINT(1 2)'::geography(POINT, -1)), ST_SRID('POINT(1 2)'::geometry(POINT,-1))",
    "to_json(ST_Point(1, 2)), json_build_object('g', ST_Point(1.5, 2, 4326)), ST_Point(1, 2, 3857)::jsonb",
    "count(*) FROM mixed WHERE g && ST_MakeEnvelope(0, 0, 5, 5)",
    "count(*) FROM mixed WHERE ST_SRID(g) = 4326 AND ST_Intersects(g, ST_MakeEnvelope(0, 0, 5, 5, 4326))",
    "unnest(tags) FROM tagged ORDER BY g <-> ST_Point(0, 0) LIMIT 1",
    "ST_Z(ST_MakePoint(1, 2, 3)), ST_NDims(ST_MakePoint(1, 2))",
    "'POINT(1 2 3)'::geometry(Point)",
    "'POINT(1 2)'::geometry(PointZ)",
    "round(ST_Area(ST_MakeValid('POLYGON((0 0,2 2,2 0,0 2,0 0))'))::numeric, 6)",
    "ST_IsValid(ST_MakeValid('POLYGON((0 0,2 2,2 0,0 2,0 0))'))",
    "round(ST_Area(ST_MakeValid('MULTIPOLYGON(((0 0,2 0,2 2,0 2,0 0)),((1 1,3 1,3 3,1 3,1 1)))'))::numeric, 6)",
    "ST_Extent(g), ST_XMax(ST_Extent(g)) FROM (VALUES ('POINT(1 2)'::geometry), ('POINT(-3 4.5)'), (NULL)) AS shapes (g)",
    "f_table_name, f_geometry_column, coord_dimension, srid, type FROM geometry_columns ORDER BY 2",
    "f_table_name, f_geography_column, coord_dimension, srid, type FROM geography_columns",
    "srid, srtext FROM public.spatial_ref_sys WHERE srid = 4326",
]


def test_altitudes_repairs_and_the_tables_of_postgis(both):
    for connection in both:
        connection.execute("CREATE TABLE t (a geometry, b geometry(PointZ, 3857), c geography(Polygon))")
        connection.execute("CREATE TABLE mixed AS SELECT ST_Point(1, 1, srid) AS g FROM unnest('{3857,4326}'::int[]) srid")
        connection.execute("CREATE TABLE tagged (g geometry, tags int[])")
        connection.execute("INSERT INTO tagged VALUES (ST_Point(1, 1), '{}'), (ST_Point(2, 2), '{7}')")
        for table in ["mixed", "tagged"]:
            connection.execute(f"CREATE INDEX ON {table} USING gist (g)")
    for value in SHAPES:
        ours, theirs = (outcome(connection, f"SELECT {value}") for connection in both)
        assert ours == theirs, value


def test_a_shape_of_a_geopackage_keeps_its_srid(db):
    header = "47500003" + "E6100000" + "00" * 32
    point = "0101000000000000000000F03F0000000000000040"
    assert db.rows(f"SELECT ST_AsEWKT(x'{header}{point}')") == [("SRID=4326;POINT(1 2)",)]
