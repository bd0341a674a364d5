"""A seeded generator of queries over the table of tables.sql.

A template names the kinds of its operands in braces. Many have no parentheses, so that the two parsers must agree on
precedence too. The queries avoid what MySQL leaves open, such as which of two equal texts stands for their group.
"""

import datetime
import decimal
import random
import re

COLUMNS = {
    "int": ["id", "n", "small", "big", "n", "flag"],
    "num": ["price", "ratio"],
    "float": ["score"],
    "text": ["name", "code", "note", "exact", "size"],
    "bool": ["flag"],
    "date": ["day"],
    "ts": ["seen", "at", "stamp"],
    "time": ["clock"],
    "json": ["doc"],
    "bytes": ["data"],
}

LITERALS = {
    "int": ["0", "1", "2", "3", "7", "10", "-1", "-4", "100", "TRUE", "CAST(NULL AS SIGNED)"],
    "num": ["0.5", "1.50", "2.5", "-2.25", "10.00", "0.001", "12345.678", ".1"],
    "float": ["0.5e0", "2.5e0", "-1.5e0", "1e-1", "1e10", "3e0"],
    "text": ["'a'", "'Ab'", "''", "' x '", "'É'", "'10'", "'a_b'", r"'it\'s'", '"b,c"', "'APPLE'", "'2.5kg'", "'ß'"],
    "bool": ["TRUE", "FALSE"],
    "date": ["DATE '2024-03-01'", "CAST('2024-01-31' AS DATE)", "DATE('1999-12-31 10:00:00')"],
    "ts": ["TIMESTAMP '2024-03-01 10:00:00'", "CAST('2024-03-31 02:30:00.25' AS DATETIME(2))"],
    "time": ["TIME '10:00:00'", "CAST('23:59:57.25' AS TIME(1))"],
    "json": ["""CAST('{"a": 1}' AS JSON)""", "CAST('[1, 2.50, null]' AS JSON)", "JSON_ARRAY()"],
    "bytes": ["BINARY 'ab'", "UNHEX('00FF')"],
}

# What a driver sends for a value that it compares with one of each kind.
PARAMETERS = {
    "int": [1, 2, -4, 2.0, "7", None],
    "num": [decimal.Decimal("2.50"), 2.5, 10, "2.5"],
    "float": [0.5, 2.5],
    "text": ["apple", "Eclair", "ab", "", "small"],
    "date": [datetime.date(2024, 3, 1), "2024-03-01"],
    "ts": [datetime.datetime.fromisoformat("2024-03-01 10:00:00.5"), "2024-03-01 10:00:00", datetime.date(2024, 3, 1)],
}

WORDS = {
    "cmp": ["=", "<>", "<", "<=", ">", ">=", "!=", "<=>"],
    "op": ["+", "-", "*"],
    "bit": ["&", "|", "^", ">>", "<<"],
    "not": ["", "NOT "],
    "like": ["'a%'", "'%b%'", "'_b'", r"'%\_b'", "'%'", "'E%'", r"'%\%%'", "''", "'%ss%'"],
    "regex": ["'^a'", "'[0-9]+'", "'[a-c]b*'", "'e$'", "'b|x'"],
    "part": ["YEAR", "QUARTER", "MONTH", "WEEK", "DAY", "HOUR", "MINUTE", "SECOND", "MICROSECOND"],
    "days": ["YEAR", "QUARTER", "MONTH", "WEEK", "DAY"],
    "format": ["'%Y-%m-%d'", "'%H:%i:%s.%f'", "'%a, %e %b %y'", "'%W %M %D %r'", "'%x-%v %U %j %w'", "'%l %p %k %c%%'"],
    "when": ["'2024-03-01'", "'2024-03-01 10:00:00'", "'2024-03-01T10:00:00.5'", "'2024-1-31'"],
    "path": ["'$.a'", "'$.b.c'", "'$[0]'", "'$[1]'", "'$.b.c[1]'", "'$'", """'$."aa"'"""],
    "digit": ["0", "1", "2", "3", "-1"],
    "count": ["0", "1", "2", "5"],
    "order": ["", " DESC", " ASC"],
    "side": ["", "BOTH 'a' FROM ", "LEADING ' ' FROM ", "TRAILING 'e' FROM "],
    "key": ["a.n", "a.flag", "a.price", "a.day", "a.size", "a.name", "a.exact", "YEAR(a.seen) + 0", "a.id % 2", "LOWER(a.code)"],
    "column": [f"a.{it}" for names in COLUMNS.values() for it in names] + ["a.stock", "a.weight"],
}

TEMPLATES = {
    "int": [
        "{int} {op} {int}", "({int} {op} {int})", "{int} DIV {int}", "({num}) DIV {int}", "{int} % {int}", "{int} MOD 3",
        "-a.n", "ABS({int})", "SIGN({num})", "FLOOR(a.price * {digit})", "CEIL(a.ratio)", "ROUND({int}, {digit})", "({bool})",
        "CAST({num} AS SIGNED)", "CAST({float} AS SIGNED)", "CAST(CONCAT({text}) AS SIGNED)", "LENGTH({text})",
        "CHAR_LENGTH({text})", "LENGTH({bytes})", "LOCATE({text}, {text})", "INSTR({text}, 'a')", "STRCMP({text}, {text})",
        "CAST(a.id {bit} 3 {bit} a.id + 1 AS SIGNED)", "CAST(a.stock + {count} AS SIGNED)", "EXTRACT({part} FROM {ts})",
        "MONTH({date})", "DAYOFWEEK({date})", "WEEKDAY({ts})", "DAYOFYEAR({date})", "HOUR({time})", "WEEKOFYEAR({date})",
        "DATEDIFF({ts}, {date})", "TIMESTAMPDIFF({part}, {ts}, {ts})", "UNIX_TIMESTAMP(a.seen)", "JSON_LENGTH({json})",
        "(SELECT COUNT(*) FROM item s WHERE s.n {cmp} {int})",
    ],
    "num": [
        "{num} {op} {num}", "({num} {op} {int})", "{int} / {int}", "({num}) / {num}", "({num}) % {num}", "-({num})", "ABS({num})",
        "ROUND({num})", "ROUND({num}, {digit})", "TRUNCATE({num}, {digit})", "CAST({int} AS DECIMAL(30,2))",
        "CAST({float} AS DECIMAL(40,3))", "CAST({num} AS DECIMAL(40,1))", "COALESCE({num}, {int})",
        "(SELECT MAX(s.price) FROM item s WHERE s.id < {int})",
    ],
    "float": [
        "{float} {op} {float}", "({float} {op} {num})", "{float} / {int}", "(CONCAT({text}) + {int})", "a.weight * {int}",
        "-({float})", "ABS({float})", "ROUND({float}, {digit})", "FLOOR({float})", "SQRT({num})", "POW({int}, 2)", "LN({float})",
        "MOD({float}, {int})", "CAST({num} AS DOUBLE)", "COALESCE({float}, {int})",
    ],
    "text": [
        "CONCAT({text}, {text})", "CONCAT({int}, {text}, {num})", "CONCAT({float})", "CONCAT({ts}, ' ', {time})",
        "CONCAT_WS('-', {text}, {date}, {int})", "UPPER({text})", "LOWER({text})", "LEFT({text}, {digit})",
        "RIGHT({text}, {digit})", "SUBSTRING({text}, {digit})", "SUBSTRING({text} FROM {digit} FOR {digit})", "REVERSE({text})",
        "TRIM({side}{text})", "RTRIM({text})", "REPLACE({text}, 'a', {text})", "REPEAT({text}, {digit})",
        "LPAD({text}, {count}, '*-')", "RPAD({int}, {count}, '0')", "SUBSTRING_INDEX({text}, ',', {digit})", "HEX({text})",
        "HEX({bytes})", "CAST({S} AS CHAR)", "CAST({text} AS CHAR(2))", "DATE_FORMAT({ts}, {format})",
        "MONTHNAME({date})", "COALESCE({text}, {int})", "IF({bool}, {text}, {date})",
    ],
    "bool": [
        "{S} {cmp} {S}", "({S}) {cmp} ({S})", "{P} {cmp} {P?}", "({int}) {cmp} {num}", "({float}) {cmp} {num}",
        "({int}) {cmp} CONCAT({text})", "{date} {cmp} {ts}", "{date} {cmp} {when}", "{ts} {cmp} {when}", "{time} {cmp} '10:00'",
        "{bool} AND {bool}", "{bool} OR {bool}", "({bool} XOR {bool})", "({bool} && {int} || {bool})", "(NOT {bool})", "!({int})",
        "({S}) IS {not}NULL", "(({int}) IS {not}TRUE)", "({S}) {not}BETWEEN ({S}) AND ({S})", "({S}) {not}IN ({S}, {S})",
        "({P}) IN ({P?}, {P?})", "{text} {not}LIKE {like}", "{text} {not}REGEXP {regex}", "{bytes} {cmp} {bytes}",
        "a.name COLLATE utf8mb4_0900_bin {cmp} 'apple'", "a.weight {cmp} {num}", "a.stock {cmp} {int}",
        "({int}) {not}IN (SELECT n FROM item)", "({text}) IN (SELECT name FROM item)", "({int}) > ALL (SELECT id FROM item WHERE id < 3)",
        "{not}EXISTS (SELECT 1 FROM item s WHERE s.id = {int})", "(a.n, a.name) {cmp} (2, 'ECLAIR')",
        "a.doc->{path} = {int}", "a.doc->>{path} = {text}", "JSON_CONTAINS({json}, '1')",
    ],
    "date": ["DATE({ts})", "({date} + INTERVAL {digit} {days})", "DATE_SUB({date}, INTERVAL {count} {days})", "LAST_DAY({ts})"],
    "ts": [
        "({ts} - INTERVAL {digit} {part})", "DATE_ADD({date}, INTERVAL {count} HOUR)", "CAST({ts} AS DATETIME)",
        "CAST({date} AS DATETIME(3))", "FROM_UNIXTIME(a.id * 100000000)", "CONVERT_TZ({ts}, '+00:00', '+05:30')",
    ],
    "time": ["TIME({ts})", "CAST(a.seen AS TIME)"],
    "json": [
        "JSON_EXTRACT({json}, {path})", "a.doc->{path}", "JSON_OBJECT('k', {text}, 'a', {json})", "JSON_ARRAY(a.n, {date}, {text})",
        "JSON_SET({json}, {path}, {text})", "JSON_REMOVE({json}, '$.a')", "JSON_KEYS({json})",
    ],
    "bytes": ["CONCAT(a.data, {text})", "CAST({text} AS BINARY)"],
}

GENERIC = ["COALESCE({T}, {T})", "IFNULL({T}, {T})", "IF({bool}, {T}, {T})", "CASE WHEN {bool} THEN {T} END",
           "CASE {int} WHEN {int} THEN {T} ELSE {T} END"]
ORDERED = ["NULLIF({T}, {T})", "GREATEST({T}, {T})", "LEAST({T}, {T})"]
SORTABLE = ["int", "int", "num", "num", "float", "text", "text", "date", "ts", "time", "bool"]

AGGREGATES = [
    "COUNT(*)", "COUNT({S})", "COUNT(DISTINCT {column})", "SUM({int})", "SUM({num})", "AVG({int})", "AVG(a.price)",
    "SUM(DISTINCT {int})", "MIN({int})", "MAX({num})", "MAX({ts})", "MIN({date})", "MAX(a.name)", "MIN(a.size)", "ROUND(SUM(a.score), 3)",
    "ROUND(AVG(a.ratio), 2)", "SUM({bool})", "GROUP_CONCAT({text} ORDER BY @)", "GROUP_CONCAT(a.id, ':', a.n ORDER BY @ SEPARATOR '; ')",
    "GROUP_CONCAT(DISTINCT a.n ORDER BY a.n DESC)", "COALESCE(SUM(a.price), 0)", "SUM(a.price) / COUNT(*)",
]

WINDOWS = [
    "ROW_NUMBER() OVER (PARTITION BY {key} ORDER BY @)", "RANK() OVER (ORDER BY {key}{order})",
    "DENSE_RANK() OVER (ORDER BY {key}{order})", "SUM({num}) OVER (ORDER BY @)", "COUNT(*) OVER (PARTITION BY {key})",
    "AVG({int}) OVER (ORDER BY @ ROWS BETWEEN 1 PRECEDING AND 1 FOLLOWING)", "LAG({S}) OVER (ORDER BY @)",
    "SUM(a.price) OVER (ORDER BY @ ROWS 2 PRECEDING)", "FIRST_VALUE({S}) OVER (PARTITION BY a.flag ORDER BY @)",
]


class Generator:
    def __init__(self, seed):
        self.random = random.Random(seed)
        self.tables = ["a"]
        self.parameters = []

    def pick(self, items):
        return self.random.choice(items)

    def expression(self, kind, depth):
        roll = self.random.random()
        if depth > 0 and roll < 0.75:
            generic = GENERIC + (ORDERED if kind in SORTABLE else [])
            return self.fill(self.pick(generic if roll < 0.12 else TEMPLATES[kind]), depth - 1, kind)
        if self.random.random() < 0.7:
            return f"{self.pick(self.tables)}.{self.pick(COLUMNS[kind])}"
        return self.pick(LITERALS[kind])

    def parameter(self, kind, _depth):
        self.parameters.append(self.pick(PARAMETERS[kind]))
        return f"?{len(self.parameters) - 1}?"

    def fill(self, template, depth, kind=None):
        kinds = {"T": kind, "S": self.pick(SORTABLE), "P": self.pick(list(PARAMETERS))}

        def operand(match):
            name = kinds.get(match[1], match[1])
            if name in WORDS:
                return self.pick(WORDS[name])
            return (self.parameter if match[2] else self.expression)(name, depth)

        return re.sub(r"\{(\w+)(\??)\}", operand, template)

    def some(self, templates, depth=2):
        return ", ".join(self.fill(self.pick(templates), depth) for _ in range(self.random.randint(1, 2)))

    def source(self):
        """Chooses FROM. Returns its text, and a list that gives its rows one order."""
        self.tables = ["a"]
        first = self.pick(["item", "item", "item", "`item`", "seen_item", "(SELECT * FROM item WHERE id <> 3)"])
        if self.random.random() < 0.7:
            return f"{first} a", "a.id"
        self.tables = ["a", "b"]
        join = self.pick(["JOIN", "LEFT JOIN", "LEFT JOIN", "RIGHT JOIN"])
        on = self.pick(["a.n = b.id", "a.price = b.price", "a.code = b.exact", "a.day = b.day", "a.seen = b.stamp"])
        return f"{first} a {join} item b ON {on}{self.fill(self.pick(['', ' AND {bool}']), 1)}", "a.id, b.id"

    def where(self):
        return self.fill(self.pick(["", " WHERE {bool}"]), 2)

    def plain(self):
        source, order = self.source()
        items = self.some(["{S}", "{S}", "{S}", "{S} AS v", "{json}", "{bytes}", "{column}"], 3)
        sort = self.fill(self.pick(["", "", "{key}{order}, ", "COALESCE({S}, {S}){order}, "]), 1)
        limit = self.pick(["", "", " LIMIT 3", " LIMIT 1, 2", " LIMIT 10 OFFSET 2"])
        return f"SELECT {items} FROM {source}{self.where()} ORDER BY {sort}{order}{limit}"

    def grouped(self):
        source, order = self.source()
        items = self.some(AGGREGATES).replace("BY @", f"BY {order}")
        if self.random.random() < 0.3:
            return f"SELECT {items} FROM {source}{self.where()}"
        having = self.pick(["", "", " HAVING COUNT(*) > 1", " HAVING k IS NOT NULL"])
        key, sort = self.pick(WORDS["key"]), self.pick(WORDS["order"])
        return f"SELECT {key} AS k, {items} FROM {source}{self.where()} GROUP BY k{having} ORDER BY 1{sort}"

    def windowed(self):
        source, order = self.source()
        return f"SELECT {self.some(WINDOWS, 1).replace('BY @', f'BY {order}')} FROM {source}{self.where()} ORDER BY {order}"

    def combined(self):
        self.tables = ["a"]
        kind = self.pick(["int", "num", "date", "ts"])
        left, right = (f"SELECT {self.expression(kind, 2)} FROM item a{self.where()}" for _ in range(2))
        # MySQL 9.6 confuses decimals of different scales in INTERSECT and EXCEPT.
        operators = ["UNION", "UNION ALL"] + ([] if kind == "num" else ["INTERSECT", "EXCEPT"])
        return self.pick([
            f"{left} {self.pick(operators)} {right} ORDER BY 1",
            f"WITH l (v) AS ({left}), r (v) AS ({right}) SELECT DISTINCT v FROM l LEFT JOIN r USING (v) ORDER BY v",
            f"SELECT b.id, l.v FROM item b, LATERAL ({left} ORDER BY a.id = b.n, a.id LIMIT 2) l (v) ORDER BY 1, 2",
        ])

    def statement(self):
        """Returns a query, and the values of its question marks."""
        query = self.pick([self.plain] * 5 + [self.grouped] * 2 + [self.windowed, self.combined])()
        values = [self.parameters[int(it)] for it in re.findall(r"\?(\d+)\?", query)]
        return re.sub(r"\?\d+\?", "?", query), values
