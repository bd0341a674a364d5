"""Random time series in Orion, PostgreSQL and DuckDB."""

from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import duckdb
import pytest

ZONES = ["UTC", "Europe/Berlin", "America/New_York", "Asia/Kathmandu", "Australia/Lord_Howe", "America/Sao_Paulo"]


def text(time):
    return time.astimezone(UTC).strftime("%Y-%m-%d %H:%M:%S")


def close(rows):
    return [tuple(pytest.approx(it, rel=1e-9, abs=1e-9) if isinstance(it, float) else it for it in row) for row in rows]


@pytest.fixture
def duck(db, rng):
    """The table s in both, with twenty series."""
    start = datetime(1995, 1, 1, tzinfo=UTC)
    times = rng.sample(range(30 * 365 * 86400), 1500)

    def value():
        return None if rng.random() < 0.2 else 1000 + rng.gauss(0, 10)

    rows = [(rng.randrange(20), text(start + timedelta(seconds=time)), value(), value()) for time in times]
    rows += [(20, text(start), 1.0, 2.0), (21, text(start), None, None)]
    db.script("CREATE TABLE s (series INTEGER, t TEXT, y REAL, x REAL)")
    db.insert("s", rows)
    duck = duckdb.connect()
    duck.execute("CREATE TABLE s (series INTEGER, t TIMESTAMP, y DOUBLE, x DOUBLE)")
    duck.executemany("INSERT INTO s VALUES (?, ?, ?, ?)", rows)
    return duck


def test_buckets(db, duck, both):
    for width in ["7 seconds", "15 minutes", "5 hours", "1 day", "3 days", "1 week", "1 month", "5 months", "1 year"]:
        theirs = duck.sql(f"SELECT time_bucket(INTERVAL '{width}', t)::text FROM s ORDER BY t").fetchall()
        assert db.rows("SELECT time_bucket(?, t) FROM s ORDER BY t", width) == theirs
        assert db.rows("SELECT datetime(time_bucket(?, unixepoch(t)), 'unixepoch') FROM s ORDER BY t", width) == theirs
    times = [time for (time,) in db.rows("SELECT t || 'Z' FROM s ORDER BY t")]
    for zone in ZONES:
        for unit in ["day", "week", "month", "quarter", "year"]:
            query = "SELECT date_trunc(%s, t, %s) FROM unnest(%s::timestamptz[]) t"
            theirs = [(text(it),) for (it,) in both[1].execute(query, [unit, zone, times])]
            width = "3 months" if unit == "quarter" else f"1 {unit}"
            assert db.rows("SELECT time_bucket(?, t, ?) FROM s ORDER BY t", width, zone) == theirs, (zone, unit)
    query = "SELECT date_bin('90 minutes', t, '2001-02-03 04:05Z') FROM unnest(%s::timestamptz[]) t"
    theirs = both[1].execute(query, [times]).fetchall()
    query = "SELECT time_bucket('90 minutes', t::timestamptz, '2001-02-03 04:05Z'::timestamptz) FROM s ORDER BY t"
    assert both[0].execute(query).fetchall() == theirs


@pytest.mark.parametrize("zone", ZONES)
@pytest.mark.parametrize("minutes", [15, 60, 120, 360, 1440])
def test_buckets_around_changes_of_the_clocks(db, zone, minutes):
    """A bucket starts whenever the clocks show its start or skip it. Python's own rules say when that is."""
    for day in ["2017-02-18", "2017-03-11", "2017-03-25", "2017-04-01", "2017-09-30", "2017-10-14", "2017-10-28"]:
        times = [datetime.fromisoformat(f"{day}T00:00Z") + timedelta(minutes=15 * step) for step in range(-200, 250)]
        clocks = [(it.timestamp() + it.astimezone(ZoneInfo(zone)).utcoffset().total_seconds()) // 60 for it in times]
        starts = [
            text(time)
            for time, before, clock in zip(times[1:], clocks, clocks[1:], strict=False)
            if clock % minutes == 0 or clock // minutes > before // minutes
        ]
        width = f"{minutes} minutes"
        listed = db.rows("SELECT bucket FROM time_buckets(?, ?, ?, ?)", width, starts[0], starts[-1], zone)
        assert [it for (it,) in listed] == starts[:-1], day
        inner = [text(it) for it in times if text(it) >= starts[0]]
        query = "SELECT time_bucket(?, value, ?) FROM json_each(?)"
        found = db.rows(query, width, zone, str(inner).replace("'", '"'))
        assert [it for (it,) in found] == [max(start for start in starts if start <= it) for it in inner], day


STATISTICS = "variance(y) var_pop(y) stddev(y) stddev_pop(y) covar_samp(y,x) covar_pop(y,x) corr(y,x) regr_slope(y,x)"


def test_statistics(db, duck, both):
    ours, theirs = both
    theirs.execute("CREATE TABLE s (series int, t text, y float8, x float8)")
    theirs.cursor().executemany("INSERT INTO s VALUES (%s, %s, %s, %s)", db.rows("SELECT * FROM s"))
    moving = "OVER (PARTITION BY series ORDER BY t ROWS 9 PRECEDING)"
    for call in [*STATISTICS.split(), "regr_intercept(y,x)"]:
        for query in [f"{call} FROM s GROUP BY series ORDER BY series", f"{call} {moving} FROM s ORDER BY series, t"]:
            expected = close(theirs.execute(f"SELECT {query}").fetchall())
            assert db.rows(f"SELECT {query}") == expected, query
            assert ours.execute(f"SELECT {query}").fetchall() == expected, query
    for fraction in [0, 0.1, 0.5, 0.95, 1]:
        rest = "FROM s GROUP BY series ORDER BY series"
        calls = ", ".join(f"percentile_{it}({fraction}) WITHIN GROUP (ORDER BY y)" for it in ["cont", "disc", "cont"])
        query = f"percentile_cont(y, {fraction}), percentile_disc(y, {fraction}), percentile(y, {fraction} * 100)"
        assert db.rows(f"SELECT {query} {rest}") == close(theirs.execute(f"SELECT {calls} {rest}").fetchall())
    query = f"SELECT median(y) {moving} FROM s ORDER BY series, t"
    assert db.rows(query) == close(duck.sql(query).fetchall())


def test_an_outlier_that_has_left_a_window_leaves_no_trace(db):
    query = "SELECT variance(column1) OVER (ROWS 2 PRECEDING) FROM (VALUES (1e30), (1e9 + 1), (1e9 + 2), (1e9 + 3))"
    assert db.rows(query)[-1] == (1.0,)


def test_ends_and_rates(db, duck, both):
    query = "SELECT first(y, t), last(y, t), delta(y, t), increase(y, t), rate(y, t) FROM s GROUP BY series ORDER BY series"
    expected = duck.sql("""
        WITH step AS (SELECT *, lag(y) OVER (PARTITION BY series ORDER BY t) AS before FROM s WHERE y IS NOT NULL),
        growth AS (SELECT series, sum(y - before) AS delta, sum(if(y < before, y, y - before)) AS increase,
                          epoch(max(t)) - epoch(min(t)) AS seconds FROM step GROUP BY series)
        SELECT arg_min_null(y, t), arg_max_null(y, t), min(delta), min(increase), min(increase / seconds)
        FROM s LEFT JOIN growth USING (series) GROUP BY series ORDER BY series""").fetchall()
    assert db.rows(query) == close(expected)
    assert both[0].execute(query).fetchall() == close(expected)


def test_gaps(db, duck, both):
    query = """SELECT locf(y) OVER w, interpolate(y, t) OVER w FROM s
               WINDOW w AS (PARTITION BY series ORDER BY t) ORDER BY series, t"""
    expected = duck.sql("""
        SELECT y0, coalesce(y, y0 + (y1 - y0) * (epoch(t) - t0) / (t1 - t0)) FROM (
          SELECT *, last_value(y IGNORE NULLS) OVER a AS y0, max(if(y IS NULL, NULL, epoch(t))) OVER a AS t0,
                    first_value(y IGNORE NULLS) OVER b AS y1, min(if(y IS NULL, NULL, epoch(t))) OVER b AS t1
          FROM s WINDOW a AS (PARTITION BY series ORDER BY t),
                        b AS (PARTITION BY series ORDER BY t ROWS BETWEEN CURRENT ROW AND UNBOUNDED FOLLOWING))
        ORDER BY series, t""").fetchall()
    assert db.rows(query) == close(expected)
    assert both[0].execute(query).fetchall() == close(expected)
    ours = both[0].execute("SELECT * FROM time_buckets('1 month', '2024-01-15'::timestamp, '2024-06-01')")
    theirs = both[1].execute("SELECT generate_series('2024-01-01'::timestamp, '2024-05-01', '1 month')")
    assert ours.fetchall() == theirs.fetchall()
