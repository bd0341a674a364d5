"""The same statements on random shapes, in Orion and in PostGIS; and Redis's commands for places."""

import math
import os

import pytest
import redis
import servers

PAIRS = 600


def ring(rng, x, y, radius, snap):
    """A ring whose vertices go once around a centre."""
    count = rng.randint(3, 9)
    angles = [2 * math.pi * (step + rng.uniform(0, 0.4)) / count for step in range(count)]
    lengths = [radius * rng.uniform(0.6, 1) for _ in angles]
    points = [snap(x + r * math.cos(a), y + r * math.sin(a)) for a, r in zip(angles, lengths, strict=True)]
    return f"({','.join(points + points[:1])})"


def shape(rng, centre, size, snap):
    def near():
        return centre[0] + rng.uniform(-size, size), centre[1] + rng.uniform(-size, size)

    def point():
        return f"({snap(*near())})"

    def line():
        return f"({','.join(snap(*near()) for _ in range(rng.randint(2, 5)))})"

    def polygon():
        x, y = near()
        hole = [ring(rng, x, y, size / 4, snap)] if rng.random() < 0.3 else []
        return f"({','.join([ring(rng, x, y, size, snap), *hole])})"

    name, part = rng.choice([("POINT", point), ("LINESTRING", line), ("POLYGON", polygon), ("POLYGON", polygon)])
    if rng.random() < 0.03:
        return f"{name} EMPTY"
    if rng.random() < 0.3:
        return f"MULTI{name}({','.join(part() for _ in range(rng.randint(1, 3)))})"
    return name + part()


def exactly(x, y):
    return f"{x!r} {y!r}"


def on_grid(x, y):
    """Shapes on a grid often share vertices and edges."""
    return f"{round(x)} {round(y)}"


def on_globe(x, y):
    return exactly((x + 180) % 360 - 180, y)


def load(both, pairs, kind="geometry", valid_only=True):
    _, theirs = both
    if valid_only:
        check = "SELECT ST_IsValid(%s::geometry) AND ST_IsValid(%s::geometry)"
        pairs = [pair for pair in pairs if theirs.execute(check, pair).fetchone()[0]]
    for connection in both:
        connection.execute(f"CREATE TABLE pair (id int PRIMARY KEY, a {kind}, b {kind})")
        with connection.cursor().copy("COPY pair FROM STDIN") as copy:
            for number, pair in enumerate(pairs):
                copy.write_row((number, *pair))
    return pairs


def differences(both, pairs, expression, tolerance, where="true", absolute=1e-9):
    query = f"SELECT id, {expression} FROM pair WHERE {where} ORDER BY id"
    ours, theirs = (connection.execute(query).fetchall() for connection in both)
    assert len(ours) == len(theirs) > 10, expression
    return [
        (expression, pairs[number], a, b)
        for (number, a), (_, b) in zip(ours, theirs, strict=True)
        if a != (pytest.approx(b, rel=tolerance, abs=absolute) if isinstance(b, float) else b)
    ][:2]


def plane(rng, snap):
    return [(shape(rng, (0, 0), 4, snap), shape(rng, (1, 1), 4, snap)) for _ in range(PAIRS)]


RELATIONS = "Intersects Disjoint Contains Within Covers CoveredBy Touches Crosses Overlaps Equals Relate"
PROPERTIES = """AsText AsEWKT AsGeoJSON AsBinary AsEWKB GeometryType Dimension IsEmpty NPoints NumGeometries SRID
    XMin XMax YMin YMax Length Perimeter Area"""


@pytest.mark.parametrize("snap", [exactly, on_grid])
def test_formats_relations_and_measures_on_the_plane(both, rng, snap):
    pairs = load(both, plane(rng, snap))
    expressions = [f"ST_{name}(a, b)" for name in [*RELATIONS.split(), "Distance"]]
    expressions += [f"ST_{name}(a)" for name in PROPERTIES.split()]
    expressions += [
        "a",
        "ST_DWithin(a, b, 1.25)",
        "ST_Relate(a, b, 'T*T***T**')",
        "ST_Equals(a, ST_GeomFromWKB(ST_AsBinary(a)))",
        "ST_AsText(a, 3)",
        "ST_AsEWKT(ST_GeomFromGeoJSON(ST_AsGeoJSON(ST_SetSRID(a, 3857), 4)))",
        "ST_AsEWKT(ST_GeomFromText(ST_AsText(a), 4326))",
        "ST_AsText(ST_GeometryN(a, 2))",
        "ST_AsText(ST_PointN(a, -2))",
        "ST_AsText(ST_ExteriorRing(a))",
        "ST_X(ST_Centroid(a))",
        "ST_Y(ST_Centroid(a))",
        "ST_Area(ST_Envelope(a))",
        "ST_Area(ST_ConvexHull(a))",
        "ST_GeometryType(ST_ConvexHull(a))",
        "ST_AsText(ST_MakeLine(ST_Point(id, 1), ST_MakePoint(2, id)))",
        "ST_AsEWKT(ST_MakeEnvelope(0, 1, id, 3, 4326))",
        "ST_XMax(ST_Transform(ST_SetSRID(a, 4326), 3857))",
        "ST_YMax(ST_Transform(ST_SetSRID(a, 4326), 3857))",
        "ST_YMin(ST_Transform(ST_SetSRID(a, 3857), 4326))",
    ]
    if snap is exactly:
        # On the grid, vertices are equally far from a chord, and either can stay.
        expressions += ["ST_AsText(ST_Simplify(a, 1))", "a && b"]
    assert [it for expression in expressions for it in differences(both, pairs, expression, 1e-9)] == []


def test_validity(both, rng):
    pairs = load(both, plane(rng, on_grid) + plane(rng, exactly), valid_only=False)
    assert differences(both, pairs, "ST_IsValid(a)", 0) + differences(both, pairs, "ST_IsValid(b)", 0) == []


def misfits(both, pairs, expression, share):
    """PostGIS measures how far Orion's shape is from its own: by area, and by length for the lines among its parts.

    Its overlays with a point keep the repeated points and edges of the other shape, so those are merged first.
    """
    ours, theirs = both
    found = []
    for number, result in ours.execute(f"SELECT id, ({expression})::geometry FROM pair ORDER BY id").fetchall():
        areas = "ST_MakeValid(ST_CollectionExtract(x, 3)), ST_CollectionExtract(y, 3)"
        area, whole, lengths, counts = theirs.execute(
            f"""SELECT ST_Area(ST_SymDifference({areas})), greatest(ST_Area(y), ST_Area(a::geometry), 1e-12),
                       ARRAY[ST_Length(x), ST_Length(ST_UnaryUnion(ST_CollectionExtract(y, 2)))],
                       ARRAY[ST_NPoints(ST_CollectionExtract(x, 1)), ST_NPoints(ST_UnaryUnion(ST_CollectionExtract(y, 1)))]
                FROM pair, LATERAL (SELECT %s::geometry x, ({expression})::geometry y) it WHERE id = %s""",
            (result, number),
        ).fetchone()
        if area > share * whole or lengths[0] != pytest.approx(lengths[1], abs=1e-6) or counts[0] != counts[1]:
            found.append((expression, pairs[number], area / whole, lengths, counts))
    return found[:2]


@pytest.mark.parametrize("snap", [exactly, on_grid])
def test_overlays_and_buffers(both, rng, snap):
    pairs = load(both, plane(rng, snap))
    overlays = [f"ST_{name}(a, b)" for name in ["Intersection", "Union", "Difference", "SymDifference"]]
    found = [it for expression in overlays for it in misfits(both, pairs, expression, 1e-6)]
    for expression in ["ST_Buffer(a, 0.7)", "ST_Buffer(a, -0.3)", "ST_Buffer(a, 5, 20)", "ST_Buffer(a, 0)"]:
        found += misfits(both, pairs, expression, 0.01)
    assert found == []
    query = """SELECT ST_Area(ST_Union(a)), ST_Length(ST_Union(a)), ST_NPoints(ST_Collect(a)),
                      ST_Length(ST_MakeLine(ST_Centroid(a) ORDER BY id))
               FROM pair WHERE NOT ST_IsEmpty(a) GROUP BY id / 4 HAVING count(*) > 1 ORDER BY id / 4"""
    for ours, theirs in zip(*(connection.execute(query).fetchall() for connection in both), strict=True):
        assert ours == pytest.approx(theirs, rel=1e-6)


def globe(rng, sizes, longitude=180):
    for _ in range(PAIRS):
        centre, size = (rng.uniform(-longitude, longitude), rng.uniform(-70, 70)), rng.choice(sizes)
        yield shape(rng, centre, size, on_globe), shape(rng, (centre[0] + size, centre[1]), size, on_globe)


def test_measures_on_the_globe(both, rng):
    pairs = load(both, list(globe(rng, [0.001, 0.1, 8])), "geography")
    expressions = ["ST_Length(a)", "ST_Perimeter(a)", "ST_Area(a)", "ST_AsEWKT(a)", "ST_Intersects(a, b)"]
    expressions += ["ST_Distance(a, b)", "ST_DWithin(a, b, 5000)", "ST_DistanceSphere(a::geometry, b::geometry)"]
    found = [it for expression in expressions for it in differences(both, pairs, expression, 1e-6, absolute=1e-3)]
    area_and_point = "ST_GeometryType(a::geometry) = 'ST_Polygon' AND ST_GeometryType(b::geometry) = 'ST_Point'"
    assert found + differences(both, pairs, "ST_Covers(a, b)", 0, area_and_point) == []


def test_buffers_on_the_globe(both, rng):
    pairs = load(both, list(globe(rng, [0.001, 0.02], longitude=170))[:200], "geography")
    assert misfits(both, pairs, "ST_Buffer(a, 800)", 0.01) == []


@pytest.mark.parametrize("kind", ["geometry", "geography"])
def test_searches_equal_a_scan(both, rng, kind):
    ours, _ = both
    pairs = load(both, list(globe(rng, [0.1, 8])), kind)
    ours.execute("CREATE INDEX here ON pair USING gist (a)")
    reach = {"geometry": 15, "geography": 1.5e6}[kind]
    for _, origin in pairs[:25]:
        scan = f"SELECT id::bigint, ST_Distance(%s::{kind}, a) d FROM pair ORDER BY d, id"
        rows = [row for row in ours.execute(scan, [origin]).fetchall() if row[1] is not None]
        for call, expected in [("nearest", rows[:9]), ("within", [row for row in rows if row[1] <= reach])]:
            search = f"SELECT * FROM spatial_{call}('here', %s::{kind}, {9 if call == 'nearest' else reach})"
            assert ours.execute(search, [origin]).fetchall() == expected


def test_typed_columns(both):
    for connection in both:
        connection.execute("CREATE TABLE t (g geometry(Point, 4326), h geography(Point))")
        connection.execute("INSERT INTO t VALUES (%s, ST_MakePoint(%s, %s))", ["POINT(1 2)", 3.5, 4])
        for wrong in ["LINESTRING(0 0,1 1)", "SRID=3857;POINT(1 2)"]:
            with pytest.raises(Exception, match="does not match"):
                connection.execute("INSERT INTO t (g) VALUES (%s)", [wrong])
    query = "SELECT g, h, round(h <-> 'POINT(0 0)'), ST_AsText('POINT(1 1)'), ST_DWithin(h, g, 4e5) FROM t"
    assert both[0].execute(query).fetchall() == both[1].execute(query).fetchall()


def numbers(reply):
    """Redis sometimes prints more digits than a float needs."""
    if isinstance(reply, list):
        return [numbers(it) for it in reply]
    return float(reply) if isinstance(reply, bytes) and len(reply) > 15 else reply


@pytest.mark.parametrize("protocol", [2, 3])
def test_the_commands_of_redis(name, ports, rng, tmp_path, protocol):
    (port,) = servers.free_ports(1)
    command = [os.environ["REDIS_SERVER"], "--bind", "127.0.0.1", "--port", str(port), "--save", "", "--dir", tmp_path]
    with servers.running(command, tmp_path / "log"):
        logins = [{"port": ports["redis"], "username": name, "password": "unused"}, {"port": port}]
        clients = [redis.Connection(host="127.0.0.1", protocol=protocol, **login) for login in logins]
        servers.eventually(clients[1].connect)

        def same(*words):
            replies = []
            for client in clients:
                client.send_command(*words)
                try:
                    replies.append(numbers(client.read_response()))
                except redis.ResponseError:
                    replies.append("an error")
            assert replies[0] == replies[1], words
            return replies[0]

        def place():
            x, y = rng.choice([(13, 52), (179.9, 0), (-179.9, 0), (0, 84), (-70, -33)])
            spread = rng.choice([0.001, 0.1, 30])
            return (x + 180 + rng.gauss(0, spread)) % 360 - 180, y + rng.gauss(0, spread)

        def member():
            return f"m{rng.randrange(500)}"

        found = 0
        for _ in range(1500):
            same("GEOADD", "k", *rng.choice([[], [], ["NX"], ["XX", "CH"], ["NX", "XX"]]), *place(), member())
            same(rng.choice(["GEOPOS", "GEOHASH", "ZMSCORE"]), rng.choice(["k", "k", "none"]), member(), member())
            same("GEODIST", "k", member(), member(), *rng.choice([[], ["km"], ["MI"], ["ft"], ["au"]]))
            size = rng.choice([0, 0.2, 15, 900])
            centre = rng.choice([["FROMLONLAT", *place()], ["FROMMEMBER", member()]])
            area = rng.choice([["BYRADIUS", size, "km"], ["BYBOX", size, size * 3, "mi"]])
            order = [rng.choice(["ASC", "DESC"]), *rng.choice([[], ["COUNT", 3], ["COUNT", 0]])]
            extras = rng.sample(["WITHDIST", "WITHHASH", "WITHCOORD"], rng.randrange(4))
            found += isinstance(same("GEOSEARCH", "k", *centre, *area, *order, *extras), list)
            same("GEORADIUS", "k", *place(), size, "km", *order, *extras)
            same("GEORADIUSBYMEMBER_RO", rng.choice(["k", "none"]), member(), size, "km", *order)
            same("GEOSEARCHSTORE", "out", "k", *centre, *area, *order, *rng.choice([[], ["STOREDIST"], extras]))
            same("ZRANGE", "out", 0, -1)
        assert found > 500


def test_a_search_finds_rows_that_have_no_integer_key(both):
    ours, _ = both
    ours.execute("CREATE TABLE shop (name text PRIMARY KEY, g geometry); CREATE INDEX near ON shop USING gist (g)")
    ours.execute("INSERT INTO shop VALUES ('far', ST_Point(9, 9)), ('close', ST_Point(1, 1))")
    query = "SELECT name FROM spatial_nearest('near', ST_Point(0, 0), 1) JOIN shop ON shop.rowid = row_id"
    assert ours.execute(query).fetchall() == [("close",)]
