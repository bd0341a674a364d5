"""Sends the same statements to Orion and to MySQL, and compares the answers.

Values are compared by their text, but a decimal by its number: whether MySQL pads one with zeros depends on its plan.
A table's column must have the same type. A computed one must have the same kind of type, and the same decimal places.
"""

import collections
import decimal
import struct

import mysql.connector
import pymysql
from generate import Generator
from pymysql.constants import FIELD_TYPE as TYPE

KINDS = {
    **dict.fromkeys([TYPE.TINY, TYPE.SHORT, TYPE.INT24, TYPE.LONG, TYPE.LONGLONG, TYPE.YEAR], "integer"),
    **dict.fromkeys(range(TYPE.TINY_BLOB, TYPE.STRING + 1), "string"),
    TYPE.TIMESTAMP: TYPE.DATETIME,
}
BINARY = 63
Answer = collections.namedtuple("Answer", "error columns rows")


def column_of(field, is_exact):
    kind = KINDS.get(field.type_code, field.type_code)
    places = field.scale if kind in (TYPE.NEWDECIMAL, TYPE.DATETIME, TYPE.TIME) else None
    return field.name, field.type_code if is_exact else kind, places, kind == "string" and field.charsetnr == BINARY


class Server:
    """One connection for text, and one for prepared statements."""

    def __init__(self, port, database, flags=0):
        self.login = {"host": "127.0.0.1", "port": port, "user": "root", "database": database, "autocommit": True,
                      "collation": "utf8mb4_0900_ai_ci"}
        self.text = pymysql.connect(**self.login, client_flag=flags)
        self.text.decoders = {TYPE.NEWDECIMAL: decimal.Decimal}
        self.binary = mysql.connector.connect(**self.login)

    def ask(self, sql, parameters=()):
        literals = [self.text.escape(it) for it in parameters]
        parts = sql.split("?") if parameters else [sql]
        try:
            self.text.query("".join(part + literal for part, literal in zip(parts, literals + [""], strict=True)))
        except pymysql.MySQLError as error:
            assert self.text.open, error
            return Answer(error.args[0], None, error.args[1])
        result = self.text._result
        if sql.startswith("ALTER"):
            # MySQL counts the rows that it has copied.
            return Answer(None, None, ())
        if not result.description:
            return Answer(None, None, (result.affected_rows, result.insert_id))
        is_exact = sql.startswith(("SELECT * FROM", "SELECT a.id FROM"))
        return Answer(None, [column_of(it, is_exact) for it in result.fields], list(result.rows))

    def prepared(self, sql, parameters):
        cursor = self.binary.cursor(prepared=True)
        try:
            cursor.execute(sql, parameters)
            # The driver decodes a text by its flags, which `ask` has compared as far as they count.
            rows = [[it.encode() if isinstance(it, str) else it for it in row] for row in cursor.fetchall()]
            answer = Answer(None, None, rows)
        except mysql.connector.DatabaseError as error:
            answer = Answer(error.errno, None, error.msg)
        except (struct.error, IndexError):
            # The driver takes an error among the rows for a row.
            self.binary.shutdown()
            self.binary = mysql.connector.connect(**self.login)
            return Answer(-1, None, "an error after the first rows")
        cursor.close()
        return answer


def difference(sql, ours, theirs):
    if ours.error or theirs.error or ours.columns != theirs.columns or not isinstance(ours.rows, list):
        ours, theirs = (it.columns or (it.error, it.rows) for it in (ours, theirs))
    else:
        ours, theirs = next(pair for pair in zip(ours.rows + [None], theirs.rows + [None], strict=False) if pair[0] != pair[1])
    return f"{sql}\n  Orion: {ours}\n  MySQL: {theirs}"


def run_script(servers, path):
    """A statement ends with a semicolon at the end of a line. It must have the same result or the same error number.

    After the comment `-- refused`, Orion must refuse it, and MySQL does not get it. After `-- rows`, only the rows count.
    """
    differences = []
    for sql in filter(None, map(str.strip, path.read_text().split(";\n"))):
        ours = servers[0].ask(sql)
        theirs = Answer(1235, None, "") if sql.startswith("-- refused") else servers[1].ask(sql)
        if sql.startswith("-- rows"):
            ours, theirs = (it._replace(columns=None) for it in (ours, theirs))
        if ours != theirs and not (ours.error and ours.error == theirs.error):
            differences.append(difference(sql, ours, theirs))
    return differences


def run_generated(servers, seeds):
    """Returns how many queries had each outcome, and the differences."""
    counts, differences = collections.Counter(), collections.defaultdict(list)
    for seed in seeds:
        sql, parameters = Generator(seed).statement()
        for way in (Server.ask, Server.prepared):
            ours, theirs = (way(server, sql, parameters) for server in servers)
            if ours != theirs or theirs.error:
                break
        if theirs.error:
            # Which row meets an overflow depends on the plan, and Orion's parser takes a little more than MySQL's.
            outcome = "MySQL fails" if ours.error or theirs.error in (1064, 1690) else "wrong"
        else:
            outcome = "equal" if ours == theirs else "refused" if ours.error else "wrong"
        counts[outcome] += 1
        if outcome in ("wrong", "refused"):
            differences[outcome].append(difference(f"seed {seed}, {way.__name__}: {sql} {parameters}", ours, theirs))
    return counts, differences
