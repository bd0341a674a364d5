"""Replays query files of PostgreSQL's regression suite beside PostgreSQL, and counts the outcomes.

    replay.py ORION_URL POSTGRES_URL FILE...

Each file starts with the tables of the first one. A statement that Orion refuses is rolled back in PostgreSQL, so
that both keep the same data. Rows are compared in any order unless the statement has ORDER BY.
"""

import collections
import pathlib
import re
import sys
from collections.abc import Iterator

from compare import Answer, ask, connect, report
from psycopg import pq

PIECE = re.compile(r"""--[^\n]*|/\*.*?\*/|(?<!\w)[eE]'(?:\\.|''|[^'])*'|'[^']*'|"[^"]*"|(\$\w*\$).*?\1|\\[^\n]*|.""", re.DOTALL)
CONTROL = re.compile(r"(begin|start|commit|end|rollback|abort|savepoint|release)\b", re.IGNORECASE)
# These depend on the server, and not on the data.
SKIPPED = re.compile(r"^(explain|copy|vacuum|show|discard|fetch|move)\b|\b(random\w*|clock_timestamp|timeofday|ctid|txid_\w+)\b", re.IGNORECASE)


def statements(text: str) -> Iterator[str]:
    """The statements of a file for psql, without its commands and the data of COPY."""
    text = re.sub(r"(?ims)^copy [^;]*from stdin[^;]*;.*?^\\\.$", "", text)
    sql, depth = "", 0
    for piece in (match[0] for match in PIECE.finditer(text)):
        depth += (piece == "(") - (piece == ")")
        if piece.startswith("\\") or (piece == ";" and depth <= 0):
            if sql.strip() and piece == ";":
                yield sql.strip()
            sql, depth = "", 0
        elif not piece.startswith(("--", "/*")):
            sql += piece


def attempt(server: pq.PGconn, sql: str, keeps: bool) -> Answer:
    """Runs a statement so that its failure does not abort an open transaction."""
    is_open = server.transaction_status != pq.TransactionStatus.IDLE
    if CONTROL.match(sql) or (keeps and not is_open):
        return ask(server, sql)
    ask(server, "SAVEPOINT replay" if is_open else "BEGIN")
    answer = ask(server, sql)
    if answer.state or not keeps:
        ask(server, "ROLLBACK TO replay" if is_open else "ROLLBACK")
    if is_open:
        ask(server, "RELEASE replay")
    return answer


def comparable(answer: Answer, sql: str) -> tuple[object, ...]:
    """Types that a client has defined have other oids in each server."""
    tag, columns = answer.columns
    rows = answer.rows if re.search(r"(?i)order\s+by[^)]*$", sql) else sorted(answer.rows, key=repr)
    return tag, [(name, min(oid, 10000)) for name, oid in columns], rows


def replay(servers: list[pq.PGconn], file: pathlib.Path) -> collections.Counter[str]:
    counts: collections.Counter[str] = collections.Counter()
    for sql in statements(file.read_text()):
        if SKIPPED.search(sql):
            continue
        # What never ends would close the connection, because that has temporary tables.
        theirs = attempt(servers[1], sql, False) if re.search(r"(?i)^with recursive|^select.*\blateral\b", sql) else None
        if theirs and theirs.state:
            continue
        ours = attempt(servers[0], sql, True)
        theirs = attempt(servers[1], sql, not ours.state)
        if theirs.state:
            outcome = "both fail" if ours.state else "accepted"
        elif ours.state:
            outcome = "refused" if ours.state == "0A000" else "misnamed"
        else:
            ours, theirs = (Answer(None, form[:2], form[2]) for form in (comparable(ours, sql), comparable(theirs, sql)))
            outcome = "equal" if ours == theirs else "differs"
        counts[outcome] += 1
        if outcome not in ("equal", "both fail"):
            report(f"{outcome} in {file.name}", " ".join(sql.split()), ours, theirs)
    return counts


def main(orion: str, postgres: str, setup: str, *files: str) -> None:
    total: collections.Counter[str] = collections.Counter()
    for file in files:
        servers = [connect(orion), connect(postgres)]
        for server in servers:
            ask(server, "SET statement_timeout = '60s'")
            for (name,) in ask(server, "SELECT nspname FROM pg_namespace WHERE nspname !~ '^(pg_|information)'").rows:
                ask(server, f'DROP SCHEMA "{name.decode()}" CASCADE')
            ask(server, "CREATE SCHEMA IF NOT EXISTS public")
            for sql in statements(pathlib.Path(setup).read_text()):
                assert not ask(server, sql).state, sql
        total += replay(servers, pathlib.Path(file))
        for server in servers:
            server.finish()
    print(dict(total))


if __name__ == "__main__":
    main(*sys.argv[1:])
