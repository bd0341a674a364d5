"""Sends the same statements to Orion and to PostgreSQL, and compares the bytes of the answers.

    compare.py ORION_URL POSTGRES_URL [COUNT [SEED]]

Both databases must be empty. Each statement of the scripts must have the same result or the same SQLSTATE. A
generated query may also be refused, but at least 95 % of those that PostgreSQL answers must be answered.
"""

import collections
import pathlib
import re
import sys

from generate import Generator
from psycopg import pq

HERE = pathlib.Path(__file__).parent
ZONES = ["UTC", "UTC", "Europe/Berlin", "America/St_Johns"]
REFUSED_SETTINGS = ["createrole_self_grant", "file_copy_method", "local_preload_libraries", "transaction_isolation",
                    "transaction_read_only"]
SCRIPTS = ["catalog.sql", "queries.sql", "writes.sql", "sequences.sql", "routines.sql", "types.sql", "definitions.sql"]
ARRAYS = {1007, 1009}
Answer = collections.namedtuple("Answer", "state columns rows")


def connect(url):
    connection = pq.PGconn.connect(url.encode())
    assert connection.status == pq.ConnStatus.OK, connection.error_message
    connection.notice_handler = lambda notice: None
    return connection


def ask(connection, sql, parameters=(), binary=False):
    result = connection.exec_params(sql.encode(), [it.encode() for it in parameters], result_format=int(binary))
    if result.status == pq.ExecStatus.FATAL_ERROR:
        state = result.error_field(pq.DiagnosticField.SQLSTATE)
        assert state, (sql, result.error_message)
        return Answer(state.decode(), None, result.error_message.decode().strip())
    fields = range(result.nfields)
    rows = [[result.get_value(row, field) for field in fields] for row in range(result.ntuples)]
    # The second field of an array says that it may have NULLs. PostgreSQL leaves it set in a slice that has none.
    for field in (it for it in fields if binary and result.ftype(it) in ARRAYS):
        for row in rows:
            row[field] = row[field] and row[field][:4] + row[field][8:]
    return Answer(None, (result.command_status, [(result.fname(it), result.ftype(it)) for it in fields]), rows)


def ask_with_notices(connection, sql):
    """The messages of RAISE count as further rows."""
    notices = []
    connection.notice_handler = lambda notice: notices.append([notice.error_field(pq.DiagnosticField.MESSAGE_PRIMARY)])
    answer = ask(connection, sql)
    return answer._replace(rows=answer.rows + notices) if not answer.state and re.match(r"\s*(DO|SELECT)", sql) else answer


def report(title, sql, ours, theirs):
    print(f"{title}: {sql}")
    if ours.state or theirs.state or ours.columns != theirs.columns:
        ours, theirs = ((it.state, it.rows) if it.state else it.columns for it in (ours, theirs))
    else:
        ours, theirs = next(pair for pair in zip(ours.rows + [None], theirs.rows + [None]) if pair[0] != pair[1])
    print(f"  Orion:      {ours}\n  PostgreSQL: {theirs}")


def run_script(servers, name):
    """A statement ends with a semicolon at the end of a line, outside $$. Returns the number of differences."""
    wrong = 0
    for sql in re.findall(r"(?s)((?:\$\$.*?\$\$|.)+?);\n", (HERE / name).read_text()):
        ours, theirs = (ask_with_notices(server, sql) for server in servers)
        if ours != theirs and not (ours.state and ours.state == theirs.state):
            report(f"DIFFERS in {name}", sql.strip(), ours, theirs)
            wrong += 1
    return wrong


def run_generated(servers, count, seed):
    counts = collections.Counter()
    for number in range(seed, seed + count):
        before, query, parameters = Generator(number).statement()
        before.insert(0, f"SET TimeZone = '{ZONES[number % len(ZONES)]}'")
        for sql, binary in [(sql, False) for sql in before] + [(query, False), (query, True)]:
            ours, theirs = (ask(server, sql, parameters if sql is query else (), binary) for server in servers)
            if ours != theirs or theirs.state:
                break
        if theirs.state:
            # Which row meets a division by zero or an overflow depends on the plan.
            outcome = "both fail" if ours.state else "fails by the plan" if theirs.state.startswith("22") else "WRONG"
        else:
            outcome = "equal" if ours == theirs else "refused" if ours.state else "WRONG"
        counts[outcome] += 1
        if outcome == "WRONG" or (outcome == "refused" and counts[outcome] <= 20):
            report(f"{outcome} (seed {number})", f"{before} {query} {parameters}", ours, theirs)
    return counts


def check_settings(servers):
    """Orion must know each setting that a user can change in PostgreSQL, and accept its default. Returns the failures."""
    wrong = 0
    names = "SELECT name, reset_val FROM pg_settings WHERE context = 'user' AND name <> ALL ($1::text[])"
    for name, value in ask(servers[1], names, ["{" + ",".join(REFUSED_SETTINGS) + "}"]).rows:
        sql, parameters = "SELECT set_config($1, $2, true)", [name.decode(), (value or b"").decode()]
        ours, theirs = (ask(server, sql, parameters) for server in servers)
        if ours.state:
            report("REFUSED", f"{sql} {parameters}", ours, theirs)
            wrong += 1
    return wrong


def main(orion, postgres, count=500, seed=0):
    servers = [connect(orion), connect(postgres)]
    wrong = run_script(servers, "tables.sql")
    counts = run_generated(servers, int(count), int(seed))
    for server in servers:
        ask(server, "DROP VIEW IF EXISTS generated")
        ask(server, "SET TimeZone = 'UTC'")
    wrong += sum(run_script(servers, name) for name in SCRIPTS)
    wrong += check_settings(servers)
    answered = counts["equal"] / max(counts["equal"] + counts["refused"], 1)
    print(f"scripts: {wrong} differences; generated: {dict(counts)}, {answered:.1%} answered")
    return int(wrong > 0 or counts["WRONG"] > 0 or (answered < 0.95 and int(count) > 0))


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
