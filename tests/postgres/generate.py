"""A seeded generator of well-typed queries over the tables of tables.sql.

A template names the types of its operands in braces. Many have no parentheses, so that the two parsers must
agree on precedence too. The statements avoid what PostgreSQL leaves open, such as the order of equal rows.
"""

import random
import re

COLUMNS = {
    "int": ["id", "n", "small"],
    "big": ["big"],
    "num": ["price", "ratio"],
    "float": ["score", "weight"],
    "text": ["name", "code", "fixed"],
    "bool": ["flag"],
    "date": ["day"],
    "time": ["clock"],
    "ts": ["seen"],
    "tz": ["at"],
    "span": ["span"],
    "json": ["doc"],
    "ints": ["numbers"],
    "texts": ["tags"],
    "uuid": ["key"],
    "bytes": ["data"],
}

LITERALS = {
    "int": ["0", "1", "2", "3", "7", "10", "-1", "-4", "100", "2::smallint", "NULL::int"],
    "big": ["5000000000", "-3::bigint", "12::int8"],
    "num": ["0.5", "1.50", "2.5", "-2.25", "10.00", "0.001", "3::numeric", "12345.678", "1e3", "NULL::numeric"],
    "float": ["0.5::float8", "2.5::float8", "-1.5::real", "0.1::float8", "'1e10'::float8", "3::float8"],
    "text": ["'a'::text", "'Ab'::text", "''::text", "' x '::text", "'é'::text", "'10'::text", "'a_b'::varchar",
             "'it''s'::text", "'b,c'::text", "NULL::text"],
    "bool": ["true", "false", "'t'::boolean", "NULL::bool"],
    "date": ["DATE '2024-03-01'", "'2024-01-31'::date", "DATE '1999-12-31'"],
    "time": ["TIME '10:00'", "'23:59:59.5'::time"],
    "ts": ["TIMESTAMP '2024-03-01 10:00:00'", "'2024-03-31T02:30:00.25'::timestamp", "TIMESTAMP '2024-10-27 02:30'"],
    "tz": ["TIMESTAMPTZ '2024-03-01T09:00:00Z'", "'2024-03-01 12:00+05:30'::timestamptz",
           "TIMESTAMP WITH TIME ZONE '2024-03-30 23:00'"],
    "span": ["INTERVAL '1 day'", "INTERVAL '90 minutes'", "'1 year 2 mons'::interval", "INTERVAL '-36 hours'",
             "INTERVAL '1.5 weeks'", "'P1M2DT3H'::interval", "INTERVAL '2' DAY"],
    "json": ["""'{"a": 1}'::jsonb""", "'[1, 2.50, null]'::jsonb", """'"x"'::jsonb""",
             """'{"b": {"c": [true]}, "aa": "é"}'::jsonb"""],
    "ints": ["ARRAY[1, 2]", "'{3,NULL}'::int[]", "'{}'::int[]"],
    "texts": ["ARRAY['a', 'b c']", """'{"x,y",NULL,""}'::text[]"""],
    "uuid": ["'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11'::uuid"],
    "bytes": [r"'\x00ff'::bytea", "'abc'::bytea"],
}

# What a quoted literal without a type may hold.
UNTYPED = {
    "int": ["'2'", "' 7 '"],
    "num": ["'2.5'", "'10'"],
    "float": ["'0.5'"],
    "text": ["'a'", "'Ab'", "''", "'b'", "'ab '"],
    "bool": ["'yes'", "'f'"],
    "date": ["'2024-03-01'", "'2024-03-01T23:00:00Z'"],
    "ts": ["'2024-03-01T10:00:00'", "'2024-03-01'", "'2024-03-01 10:00:00.5+02'"],
    "tz": ["'2024-03-01T10:00:00Z'", "'2024-03-01 11:00+01'", "'2024-03-01 10:00:00.500'"],
    "span": ["'24 hours'", "'30 days'"],
    "uuid": ["'a0eebc999c0b4ef8bb6d6bb9bd380a11'"],
}

WORDS = {
    "cmp": ["=", "<>", "<", "<=", ">", ">=", "!="],
    "op": ["+", "-", "*", "+", "-", "*", "/"],
    "not": ["", "NOT "],
    "like": ["'a%'", "'%b%'", "'_b'", r"'a\_b'", "'%'", "'A%'", "'%[%'", "'%*'", "''"],
    "regex": ["'^a'", r"'\d+'", "'[a-c]b?'", "'(.)(.)'", r"'\s*$'", "'b|x'"],
    "unit": ["year", "month", "day", "hour", "minute", "second", "dow", "doy", "week", "quarter", "epoch", "isodow"],
    "dateunit": ["year", "month", "day", "dow", "week", "epoch"],
    "spanunit": ["year", "month", "day", "hour", "minute", "second", "epoch"],
    "trunc": ["'year'", "'quarter'", "'month'", "'week'", "'day'", "'hour'", "'minute'", "'second'"],
    "zone": ["'UTC'", "'Europe/Berlin'", "'America/New_York'", "'Asia/Kolkata'"],
    "format": ["'YYYY-MM-DD'", "'HH24:MI:SS.MS'", "'Dy, DD Mon YY'", "'FMMonth FMDD, HH12 AM'", "'IYYY-\"W\"IW Q'"],
    "member": ["'a'", "'b'", "'c'", "0", "-1"],
    "path": ["'{b,c}'", "'{a}'", "'{0}'", "'{b,c,0}'"],
    "digit": ["0", "1", "2", "3", "-1"],
    "order": ["", " DESC", " NULLS FIRST", " DESC NULLS LAST"],
}

# T is the type of the result, and S any type that can be sorted.
GENERIC = [
    "coalesce({T}, {T})", "coalesce({T}, {T?})", "nullif({T}, {T})", "CASE WHEN {bool} THEN {T} ELSE {T} END",
    "CASE {S} WHEN {S} THEN {T} END", "({T})", "(SELECT {T})",
]

TEMPLATES = {
    "int": [
        "{int} {op} {int}", "({int} {op} {int})", "{int} % 3", "(- {int})", "abs({int})", "length({text})",
        "CAST({num} AS integer)", "({float})::int", "({bool})::int", "({date} - {date})", "position('b' IN {text})",
        "greatest({int}, {int}, {int})", "least({int}, {int})", "cardinality({ints})", "array_length({texts}, 1)",
        "({ints})[{digit}]", "({int} & {int})", "octet_length({bytes})", "ascii({text})", "mod({int}, 4)",
        "array_position({ints}, 2)",
    ],
    "big": [
        "{big} {op} {int}", "({int})::bigint", "(SELECT count(*) FROM part WHERE part.n > {int})",
        "(SELECT sum(part.n) FROM part WHERE part.item = {int})", "({num})::int8",
    ],
    "num": [
        "{num} {op} {num}", "({num} {op} {int})", "({big} {op} {num})", "round({num}, {digit})", "round({num})",
        "trunc({num}, 1)", "ceil({num})", "floor({num})", "abs({num})", "({num} % 0.7)", "({int})::numeric",
        "CAST({num} AS numeric(12, 3))", "({float})::numeric", "sign({num})", "sqrt(abs({num}))",
        "extract({unit} FROM {ts})", "extract({unit} FROM {tz})", "extract({dateunit} FROM {date})",
        "extract({spanunit} FROM {span})", "(SELECT avg(part.n) FROM part WHERE part.item = {int})",
    ],
    "float": [
        "{float} {op} {float}", "({float} {op} {int})", "({num} {op} {float})", "round({float})", "floor({float})",
        "abs({float})", "({int})::float8", "CAST({num} AS real)", "({num})::double precision", "sqrt(abs({int}))",
        "date_part('{unit}', {ts})", "power({int}, 2)", "greatest({float}, {int})",
    ],
    "text": [
        "({text} || {text})", "({text} || ({int}))", "upper({text})", "lower({text})", "initcap({text})", "trim({text})",
        "trim(BOTH 'a' FROM {text})", "rtrim({text}, 'b ')", "substr({text}, {digit})",
        "substring({text} FROM {digit} FOR 2)", "left({text}, {digit})", "right({text}, {digit})",
        "replace({text}, 'a', {text})", "lpad({text}, 5, 'xy')", "rpad({text}, 3)", "reverse({text})",
        "repeat({text}, 2)", "split_part({text}, ',', 2)", "md5({text})", "concat({S}, {S})",
        "concat_ws('-', {S}, {text})", "({S})::text", "CAST({text} AS varchar(2))", "({text})::char(4)",
        "to_char({ts}, {format})", "to_char({tz}, {format})", "({json} ->> {member})", "({json} #>> {path})",
        "jsonb_typeof({json})", "array_to_string({texts}, '/')", "({texts})[1]", "encode({bytes}, 'hex')",
        "regexp_replace({text}, {regex}, '<\\&>', 'g')", "substring({text} FROM {regex})", "translate({text}, 'ab', 'X')",
        "format('%s and %L', {S}, {text})", "json_build_object('k', {S}, 'l', {ints})::text",
        "greatest({text}, {text})", "quote_ident({text})",
    ],
    "bool": [
        "({S} {cmp} {S})", "({S} {cmp} {S})", "({S} {cmp} {S?})", "({int} {cmp} {num})", "({num} {cmp} {float})",
        "({date} {cmp} {ts})", "({ts} {cmp} {tz})", "({bool} AND {bool} OR {bool})", "(NOT {bool} AND {bool})",
        "({S} IS {not}NULL)", "({bool} IS {not}TRUE)", "({S} IS {not}DISTINCT FROM {S})",
        "({S} {not}BETWEEN {S} AND {S?})", "({S} {not}IN ({S}, {S}))", "({S} {not}IN ({S?}, {S?}))",
        "({text} {not}LIKE {like})", "({text} {not}ILIKE {like})", "({text} LIKE '%' || {text})", "({text} ~ {regex})",
        "({text} !~* {regex})", "({int} = ANY ({ints}))", "({int} {cmp} ALL ({ints}))", "({text} <> ALL ({texts}))",
        "({int} {not}IN (SELECT part.n FROM part))", "({num} {cmp} ANY (SELECT part.price FROM part))",
        "({not}EXISTS (SELECT 1 FROM part WHERE part.item = {int}))", "({json} @> {json})", "({json} ? 'a')",
        "({ints} && {ints})", "({texts} @> ARRAY['a'])", "(({int}, {text}) {cmp} ({int}, {text}))",
        "starts_with({text}, 'a')",
    ],
    "date": ["({date} + ({int})::int % 400)", "({date} - 31)", "({ts})::date", "CAST({tz} AS date)", "date({ts})"],
    "time": ["({ts})::time", "({tz})::time", "({time} + {span})"],
    "ts": [
        "{ts} + {span}", "({ts} - {span})", "({date} + {span})", "({date} + {time})", "date_trunc({trunc}, {ts})",
        "(({tz}) AT TIME ZONE {zone})", "({tz})::timestamp", "({date})::timestamp", "({ts})::timestamp(0)",
    ],
    "tz": [
        "{tz} + {span}", "({tz} - {span})", "date_trunc({trunc}, {tz})", "date_trunc({trunc}, {date})",
        "(({ts}) AT TIME ZONE {zone})", "({ts})::timestamptz", "to_timestamp({int})",
    ],
    "span": [
        "({ts} - ({ts}))", "({tz} - ({tz}))", "{span} + {span}", "(({span}) * 2.5)", "(({span}) / 4)", "(- {span})",
        "age({ts}, {ts})", "({time} - {time})",
    ],
    "json": [
        "({json} -> {member})", "({json} #> {path})", "({json} || {json})", "to_jsonb({S})",
        "jsonb_build_object('a', {S}, 'bb', {json})", "jsonb_build_array({S}, {S})", "({json} - 'a')",
        "jsonb_set(jsonb_build_object('b', {json}), {path}, {json})", "jsonb_strip_nulls({json})",
    ],
    "ints": [
        "ARRAY[({int})::int, 2]", "({ints} || {ints})", "array_append({ints}, ({int})::int)", "array_remove({ints}, 2)",
        "({ints})[2:3]", "ARRAY(SELECT part.n FROM part WHERE part.item = {int} ORDER BY 1)",
    ],
    "texts": ["string_to_array({text}, ',')", "ARRAY[({text})::text, 'z']", "({ints})::text[]"],
    "uuid": [],
    "bytes": ["({bytes} || {bytes})", "convert_to({text}, 'UTF8')"],
}

SORTABLE = ["int", "int", "big", "num", "num", "float", "text", "text", "bool", "date", "time", "ts", "tz", "span",
            "uuid", "json", "ints", "bytes"]

# Equal values of these types look alike, so it does not matter which of them stands for a group.
KEYS = ["int", "big", "bool", "date", "ts", "tz", "ints", "uuid"]

AGGREGATES = [
    "count(*)", "count({S})", "count(DISTINCT {S})", "sum({int})", "sum({big})", "sum({num})", "avg({int})",
    "avg({num})", "sum(DISTINCT {int})", "sum({span})", "min({int})", "max({tz})", "min({date})", "max(({text})::text)",
    "max({num})::numeric(30, 4)", "bool_and({bool})", "bool_or({bool})", "sum({int}) FILTER (WHERE {bool})",
    "sum(({int})::float8)", "stddev({int})", "var_pop({num})",
]

# These depend on the order of the rows, which is @.
ORDERED_AGGREGATES = [
    "string_agg({text}, ', ' ORDER BY @)", "array_agg({K} ORDER BY @)", "array_agg({float} ORDER BY @)",
    "json_agg({S} ORDER BY @)", "jsonb_agg({S} ORDER BY @)", "array_agg(DISTINCT {K})",
    "string_agg(DISTINCT ({text})::text, ',')", "jsonb_object_agg(a.id || 'k', {S} ORDER BY @)",
]

WINDOWS = [
    "row_number() OVER (PARTITION BY {S} ORDER BY @)", "rank() OVER (ORDER BY {S}{order})",
    "dense_rank() OVER (ORDER BY {S}{order})", "sum({num}) OVER (ORDER BY @)", "count(*) OVER (PARTITION BY {S})",
    "avg({int}) OVER (ORDER BY @ ROWS BETWEEN 1 PRECEDING AND 1 FOLLOWING)", "lag({S}) OVER (ORDER BY @)",
    "sum({num}) OVER (ORDER BY @ ROWS 2 PRECEDING)", "first_value({S}) OVER (PARTITION BY {bool} ORDER BY @)",
]


class Generator:
    def __init__(self, seed):
        self.random = random.Random(seed)
        self.tables = ["a"]
        self.parameters = None

    def pick(self, items):
        return self.random.choice(items)

    def expression(self, kind, depth):
        roll = self.random.random()
        if depth > 0 and roll < 0.75:
            templates = GENERIC if roll < 0.12 or not TEMPLATES[kind] else TEMPLATES[kind]
            return self.fill(self.pick(templates), depth - 1, kind)
        if self.random.random() < 0.7:
            return f"{self.pick(self.tables)}.{self.pick(COLUMNS[kind])}"
        return self.pick(LITERALS[kind])

    def untyped(self, kind, depth):
        """A quoted literal or a parameter, which takes its type from its place."""
        if kind not in UNTYPED:
            return self.expression(kind, depth)
        literal = self.pick(UNTYPED[kind])
        if self.parameters is None or self.random.random() < 0.5:
            return literal
        self.parameters.append(literal.strip("'"))
        return f"${len(self.parameters)}"

    def fill(self, template, depth, kind=None):
        kinds = {"T": kind, "S": self.pick(SORTABLE), "K": self.pick(KEYS)}

        def operand(match):
            name = kinds.get(match[1], match[1])
            if name in WORDS:
                return self.pick(WORDS[name])
            return (self.untyped if match[2] else self.expression)(name, depth)

        return re.sub(r"\{(\w+)(\??)\}", operand, template)

    def some(self, templates, depth=2):
        return ", ".join(self.fill(self.pick(templates), depth) for _ in range(self.random.randint(1, 2)))

    def source(self):
        """Chooses FROM. Returns its text, and a list that gives its rows one order."""
        self.tables = ["a"]
        first = self.pick(["item", "item", "item", "seen_item", "(SELECT * FROM item WHERE id <> 3)"])
        if self.random.random() < 0.7:
            return f"{first} a", "a.id"
        self.tables = ["a", "b"]
        join = self.pick(["JOIN", "LEFT JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN"])
        on = self.pick(["a.n = b.id", "a.price = b.price", "a.code = b.name", "a.day = b.day", "a.at = b.at"])
        more = self.fill(self.pick(["", " AND {bool}"]), 1)
        return f"{first} a {join} item b ON {on}{more}", "a.id, b.id"

    def where(self):
        return self.fill(self.pick(["", " WHERE {bool}"]), 2)

    def plain(self):
        source, order = self.source()
        items = self.some(["{S}", "{S}", "{texts}"], 3)
        sort = self.fill(self.pick(["", "({S}){order}, "]), 1)
        sort = "" if re.fullmatch(r"\(+[- ]*[\w.]*\)+.*", sort) and not re.match(r"\([ab]\.", sort) else sort
        limit = self.pick(["", "", " LIMIT 3", " OFFSET 2", " LIMIT ALL OFFSET 1", " FETCH FIRST 2 ROWS ONLY"])
        return f"SELECT {items} FROM {source}{self.where()} ORDER BY {sort}{order}{limit}"

    def grouped(self):
        source, order = self.source()
        items = self.some(AGGREGATES + ORDERED_AGGREGATES).replace("@)", f"{order})")
        if self.random.random() < 0.3:
            return f"SELECT {items} FROM {source}{self.where()}"
        having = self.pick(["", "", " HAVING count(*) > 1"])
        key, sort = self.fill("{K}", 2), self.pick(WORDS["order"])
        return f"SELECT {key}, {items} FROM {source}{self.where()} GROUP BY 1{having} ORDER BY 1{sort}"

    def windowed(self):
        source, order = self.source()
        items = re.sub(r"BY @", f"BY {order}", self.some(WINDOWS, 1))
        return f"SELECT {items} FROM {source}{self.where()} ORDER BY {order}"

    def combined(self):
        kind = self.pick(KEYS)
        self.tables = ["a"]
        # Some of these use only one side, and an unused parameter is an error.
        self.parameters = None
        left, right = (f"SELECT {self.expression(kind, 2)} FROM item a{self.where()}" for _ in range(2))
        return self.pick([
            f"{left} {self.pick(['UNION', 'UNION ALL', 'INTERSECT', 'EXCEPT'])} {right} ORDER BY 1",
            f"WITH l (v) AS ({left}), r (v) AS ({right}) SELECT DISTINCT v FROM l FULL JOIN r USING (v) ORDER BY v",
            f"SELECT DISTINCT ON (l.v) l.v, r.v FROM ({left}) l (v), ({right}) r (v) ORDER BY l.v, r.v DESC",
            (f"SELECT b.id, l.v FROM item b LEFT JOIN LATERAL ({left} ORDER BY a.id = b.n, a.id LIMIT 2) l (v) ON true"
             " ORDER BY 1, 2"),
            (f"SELECT u.e, u.i, r.v FROM item b, unnest(b.tags) WITH ORDINALITY u (e, i), ({right} ORDER BY a.id LIMIT 1)"
             " r (v) ORDER BY b.id, 2"),
        ])

    def statement(self):
        """Returns statements that must run first, a query, and its parameters."""
        if self.random.random() < 0.1:
            self.parameters = None
            source, order = self.source()
            kind = self.pick(SORTABLE)
            columns = f"row_number() OVER (ORDER BY {order}) AS id, {self.expression(kind, 2)} AS v"
            view = f"CREATE VIEW generated AS SELECT {columns} FROM {source}{self.where()}"
            test = f"v {self.pick(WORDS['cmp'])} {self.pick(LITERALS[kind])}"
            return ["DROP VIEW IF EXISTS generated", view], f"SELECT v, {test} FROM generated ORDER BY v, id", []
        self.parameters = []
        query = self.pick([self.plain] * 5 + [self.grouped] * 2 + [self.windowed, self.combined])()
        return [], query, self.parameters or []
