"""Replays files of mysql-test beside MySQL, and counts the outcomes.

    replay.py ORION_URL ORION_PORT MYSQL_PORT FILE...

Each file gets a new database. What Orion refuses does not change MySQL's data. If only Orion accepts a change, the
statements on its tables are left out until those are dropped. Rows are compared by their values, and in any order.
"""

import collections
import decimal
import json
import pathlib
import re
import sys
import urllib.request
from collections.abc import Iterator

from compare import Answer, Server, difference

PIECE = re.compile(r"""'(?:\\.|[^'\\])*'|"(?:\\.|[^"\\])*"|`[^`]*`|\#[^\n]*|.""", re.DOTALL)
REPLAYED = re.compile(r"(?i)\(*\s*(select|with|insert|replace|update|delete|truncate|alter|create|drop|rename)\b")
# These depend on the server or on the moment, or reach beyond the database.
SKIPPED = re.compile(r"(?i)@|\$|\b(row_count|\w+_lock|rand|uuid\w*|now|sysdate|cur(date|time)|current_\w+|(local|utc_)time\w*|utc_date|"
                     r"sleep|benchmark|version|user|database|schema|connection_id|information_schema|mysql|outfile|"
                     r"dumpfile|load_file|procedure|function|event)\b")
QUERY = re.compile(r"(?i)\(*\s*(select|with)\b")
TABLE = re.compile(r"(?i)\b[tv]\d+\b")


def statements(text: str) -> Iterator[str]:
    """The statements of a file, without the commands of mysqltest and the parts with another delimiter."""
    text = re.sub(r"(?ims)^(--)?\s*delimiter [^;].*?^(--)?\s*delimiter ;.*?$", "", text)
    text = re.sub(r"(?im)^\s*(--|\#|[{}]|(if|while) *\().*|\b(engine|type) *= *\w+", "", text)
    sql = ""
    for piece in PIECE.findall(text):
        if piece == ";":
            yield sql.strip()
            sql = ""
        elif not piece.startswith("#"):
            sql += piece


def comparable(answer: Answer) -> Answer:
    def value(given: object) -> object:
        text = given.decode(errors="replace") if isinstance(given, bytes) else given
        is_number = re.fullmatch(r"-?\d+(\.\d+)?", str(text))
        return f"{decimal.Decimal(str(text)).normalize(decimal.Context(100)) + 0:f}" if is_number else text

    if answer.columns is None:
        return answer._replace(rows=answer.rows[:1])
    return Answer(None, None, sorted(([value(one) for one in row] for row in answer.rows), key=repr))


def without_change(server: Server, sql: str) -> Answer:
    if re.match(r"(?i)alter|create|drop|rename|truncate", sql):
        return server.ask(f"PREPARE replay FROM {server.text.escape(sql)}")
    server.ask("BEGIN")
    answer = server.ask(sql)
    server.ask("ROLLBACK")
    return answer


def replay(servers: list[Server], file: pathlib.Path) -> collections.Counter[str]:
    counts: collections.Counter[str] = collections.Counter()
    diverged: set[str] = set()
    for sql in statements(file.read_text(errors="replace")):
        tables = set(TABLE.findall(sql.lower()))
        if dropped := re.fullmatch(r"(?is)drop\s+(?:tables?|view)\s+(?:if exists\s+)?([\w\s,]+)", sql):
            for name in re.findall(r"\w+", dropped[1]):
                for server in servers:
                    server.ask(f"DROP VIEW IF EXISTS {name}")
                    server.ask(f"DROP TABLE IF EXISTS {name}")
            diverged -= tables
            continue
        if not REPLAYED.match(sql) or SKIPPED.search(sql) or tables & diverged:
            continue
        sql = re.sub(r"(?i)^alter", "ALTER", sql)
        ours = servers[0].ask(sql)
        theirs = without_change(servers[1], sql) if ours.error else servers[1].ask(sql)
        if theirs.error:
            outcome = "both fail" if ours.error else "accepted"
        elif ours.error:
            outcome = "refused" if ours.error == 1235 else "misnamed"
        else:
            ours, theirs = comparable(ours), comparable(theirs)
            outcome = "equal" if ours == theirs else "differs"
        if outcome in ("accepted", "differs") and not QUERY.match(sql):
            diverged |= tables
        counts[outcome] += 1
        if outcome not in ("equal", "both fail"):
            print(f"{outcome} in {file.name}:", difference(" ".join(sql.split()), ours, theirs))
    return counts


def main(url: str, orion: str, mysql: str, *files: str) -> None:
    total: collections.Counter[str] = collections.Counter()
    for file in map(pathlib.Path, files):
        name = file.stem
        body = json.dumps({"name": name}).encode()
        urllib.request.urlopen(urllib.request.Request(f"{url}/_orion/v1/databases", body, {"content-type": "application/json"}))
        Server(int(mysql), "").ask(f"CREATE DATABASE `{name}` COLLATE utf8mb4_0900_ai_ci")
        servers = [Server(int(port), name) for port in (orion, mysql)]
        for server in servers:
            server.text.use_unicode, server.text.decoders = False, {}
            server.ask("SET max_execution_time = 10000")
        total += replay(servers, file)
    print(dict(total))


if __name__ == "__main__":
    main(*sys.argv[1:])
