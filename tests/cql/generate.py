"""Random tables, and random statements for them. Some are invalid on purpose."""

import random

VALUES = {
    "int": ["0", "1", "2", "-1"],
    "bigint": ["0", "7", "-9223372036854775808", "4294967296"],
    "smallint": ["1", "-2", "32767"],
    "tinyint": ["1", "-128", "100"],
    "varint": ["0", "-1", "255", "123456789012345678901234567890"],
    "decimal": ["0", "1.50", "-2.5", "1e3", "0.001"],
    "float": ["0.0", "-1.5", "0.1", "1e10"],
    "double": ["0.5", "-0.25", "1e-5", "3"],
    "text": ["'a'", "'ab'", "'B'", "'é''😀'"],
    "ascii": ["'a'", "'z'", "'a b'"],
    "blob": ["0x00", "0x0001", "0xff"],
    "boolean": ["true", "false"],
    "inet": ["'10.0.0.1'", "'200.1.1.1'", "'::1'"],
    "date": ["'2020-02-29'", "'1969-12-31'", "'2031-01-01'"],
    "time": ["'00:00:00'", "'12:30:01.5'", "'23:59:59.999999999'"],
    "timestamp": ["0", "'2020-01-01 10:00+0100'", "'1960-05-05T01:02:03.004Z'", "'2021-03-04'"],
    "uuid": [
        "ffffffff-0000-4000-8000-000000000000",
        "00000001-0000-4000-8000-0000000000ff",
        "00000002-0000-1000-8000-000000000000",
    ],
    "timeuuid": [
        "ffffffff-0000-1000-8000-000000000000",
        "00000000-0001-1000-8000-000000000000",
        "00000000-0001-1000-7f00-000000000000",
    ],
}
COMPOUND = ["list<int>", "list<text>", "set<int>", "set<text>", "set<date>", "map<int, text>", "map<text, decimal>"]
FROZEN = ["tuple<int, text>", "frozen<list<int>>", "frozen<set<text>>", "frozen<map<int, boolean>>"]
OPERATORS = ["<", "<=", ">", ">="]


def parts(kind: str) -> tuple[str, list[str]]:
    name, _, rest = kind.removeprefix("frozen<").partition("<")
    return name, rest.rstrip(">").split(", ")


class Table:
    def __init__(self, rng: random.Random, name: str) -> None:
        self.rng, self.name, self.has_counters = rng, name, rng.random() < 0.1
        keys = [*VALUES, *["int"] * 10, *FROZEN]
        self.partition = [f"p{n}" for n in range(rng.choice([1, 1, 2]))]
        self.clustering = [f"c{n}" for n in range(rng.choice([0, 1, 2, 2, 3]))]
        self.statics = ["s0", "s1"] if self.clustering and rng.random() < 0.5 else []
        self.regular = [f"v{n}" for n in range(4)]
        self.types = {name: rng.choice(keys) for name in self.partition + self.clustering}
        for column in self.statics + self.regular:
            self.types[column] = "counter" if self.has_counters else rng.choice([*keys, *COMPOUND * 3])

    def chance(self, share: float) -> bool:
        return self.rng.random() < share

    def some(self, names: list[str], most: int = 3) -> list[str]:
        return self.rng.sample(names, self.rng.randint(1, min(most, len(names))))

    def definitions(self) -> list[str]:
        columns = ", ".join(f"{name} {kind}{' STATIC' * (name in self.statics)}" for name, kind in self.types.items())
        key = ", ".join([f"({', '.join(self.partition)})", *self.clustering])
        order = ", ".join(f"{name} {self.rng.choice(['ASC', 'DESC'])}" for name in self.clustering)
        table = f"CREATE TABLE {self.name} ({columns}, PRIMARY KEY ({key}))" + (
            order and f" WITH CLUSTERING ORDER BY ({order})"
        )
        indexed = self.some(self.clustering + self.regular, 2) if self.chance(0.4) else []
        using = self.rng.choice(["", " USING 'sai'"])
        return [table, *(f"CREATE INDEX ON {self.name} ({name}){using}" for name in indexed)]

    def value(self, kind: str) -> str:
        if "<" not in kind:
            return self.rng.choice(VALUES.get(kind, ["1", "5", "-3"]))
        name, inner = parts(kind)
        if name == "tuple":
            return f"({', '.join(self.value(part) for part in inner)})"
        entries = [[self.value(part) for part in inner] for _ in range(self.rng.choice([0, 1, 1, 2]))]
        # Of equal keys in a literal, Cassandra keeps any one.
        entries = ", ".join(map(": ".join, dict(entries).items() if name == "map" else entries))
        return f"[{entries}]" if name == "list" else f"{{{entries}}}"

    def of(self, column: str, null: float = 0) -> str:
        return "null" if self.chance(null) else self.value(self.types[column])

    def equality(self, column: str, many: float = 0.15) -> str:
        if self.chance(many):
            return f"{column} IN ({', '.join(self.of(column) for _ in range(self.rng.choice([2, 3])))})"
        return f"{column} = {self.of(column)}"

    def slice(self, column: str) -> list[str]:
        bounds = [self.rng.choice(OPERATORS[:2]), self.rng.choice(OPERATORS[2:])]
        return [f"{column} {operator} {self.of(column)}" for operator in self.some(bounds)]

    def test(self, column: str) -> str:
        name, inner = parts(self.types[column])
        if name in ("list", "set", "map") and self.chance(0.8):
            forms = [f"{column} CONTAINS {self.value(inner[-1])}"]
            if name == "map":
                forms += [
                    f"{column} CONTAINS KEY {self.value(inner[0])}",
                    f"{column}[{self.value(inner[0])}] = {self.value(inner[1])}",
                ]
            return self.rng.choice(forms)
        return self.equality(column) if self.chance(0.6) else self.slice(column)[0]

    def prefix(self) -> list[str]:
        """Equalities of the first clustering columns, and perhaps a range of the next."""
        count = self.rng.randint(0, len(self.clustering))
        rest = self.clustering[count:]
        return [self.equality(name) for name in self.clustering[:count]] + (
            self.slice(rest[0]) if rest and self.chance(0.5) else []
        )

    def assignment(self, column: str) -> str:
        kind = self.types[column]
        name, inner = parts(kind)
        forms = [f"= {column} + {self.of(column)}", f"= {column} - {self.of(column)}"]
        if kind not in COMPOUND:
            return f"{column} {self.rng.choice(forms)}" if self.has_counters else f"{column} = {self.of(column, 0.15)}"
        if name == "map":
            forms[1:] = [
                f"= {column} - {{{self.value(inner[0])}}}",
                f"[{self.value(inner[0])}] = {self.rng.choice(['null', self.value(inner[1])])}",
            ]
        if name == "list":
            forms += [f"= {self.of(column)} + {column}"]
            # In a batch with conditions, Cassandra may not read a static list.
            forms += [f"[{self.rng.randrange(2)}] = {self.value(inner[0])}"] * (column not in self.statics)
        return f"{column} {self.rng.choice([*forms, f'= {self.of(column, 0.15)}'])}"

    def condition(self) -> str:
        def one(column: str) -> str:
            return (
                self.test(column)
                if self.chance(0.5)
                else f"{column} {self.rng.choice(['=', '!='])} {self.of(column, 0.3)}"
            )

        return (
            " IF EXISTS"
            if self.chance(0.3)
            else " IF " + " AND ".join(map(one, self.some(self.statics + self.regular, 2)))
        )

    def write(self, partition: list[str], is_conditional: bool) -> str:
        columns = self.some(self.statics + self.regular)
        clustering = [] if set(columns) <= set(self.statics) and self.chance(0.8) else self.clustering
        kind, ttl = (
            self.rng.choice(["INSERT"] * 5 + ["UPDATE"] * 5 + ["cells", "rows"]),
            " USING TTL 100000" * self.chance(0.05),
        )
        if kind == "INSERT" and not self.has_counters:
            values = [*partition, *map(self.of, clustering), *(self.of(name, 0.1) for name in columns)]
            names = ", ".join(self.partition + clustering + columns)
            return f"INSERT INTO {self.name} ({names}) VALUES ({', '.join(values)}){' IF NOT EXISTS' * is_conditional}{ttl}"
        where = [f"{name} = {value}" for name, value in zip(self.partition, partition, strict=True)]
        where += self.prefix() if kind == "rows" else [self.equality(name, 0.05) for name in clustering]
        end = f"WHERE {' AND '.join(where)}{self.condition() if is_conditional else ''}"
        # Cassandra does not define what a deleted counter counts.
        if kind in ("INSERT", "UPDATE") or self.has_counters:
            return f"UPDATE {self.name}{ttl} SET {', '.join(map(self.assignment, columns))} {end}"
        return f"DELETE {', '.join(columns) if kind == 'cells' else ''} FROM {self.name} {end}"

    def select(self) -> str:
        where, end, items = [], "", self.rng.choice(["*", "*", "JSON *", ", ".join(self.some(list(self.types)))])
        if self.chance(0.65):
            where = [self.equality(name) for name in self.partition] + self.prefix()
            if self.clustering and self.chance(0.2):
                names = self.clustering[: self.rng.randint(1, len(self.clustering))]
                where[len(self.partition) :] = [
                    f"({', '.join(names)}) {self.rng.choice([*OPERATORS, '='])} ({', '.join(map(self.of, names))})"
                ]
            if self.clustering and self.chance(0.25):
                end = f" ORDER BY c0 {self.rng.choice(['ASC', 'DESC'])}"
        elif self.chance(0.2):
            where = [
                f"token({', '.join(self.partition)}) {self.rng.choice(OPERATORS)} token({', '.join(map(self.of, self.partition))})"
            ]
        free = [name for name in self.types if not any(name in relation for relation in where)]
        # Cassandra's CONTAINS also finds the removed elements of a static collection.
        free = [name for name in free if name not in self.statics or self.types[name] not in COMPOUND]
        filters = [self.test(name) for name in self.some(free, 2)] if self.chance(0.35) else []
        if self.chance(0.2):
            groups = (self.partition + self.clustering)[
                : len(self.partition) + self.rng.randint(0, len(self.clustering))
            ] * self.chance(0.5)
            column = self.rng.choice(self.regular)
            # Cassandra's min() and max() give a timeuuid as a blob.
            function = self.rng.choice(["count", "sum", "avg", *["min", "max"] * (self.types[column] != "timeuuid")])
            items = ", ".join([*groups, "count(*)", f"{function}({column})"])
            end = (f" GROUP BY {', '.join(groups)}" if groups else "") + end
        elif self.chance(0.08):
            items = f"DISTINCT {', '.join(self.partition + self.statics[:1])}"
        end += (
            " PER PARTITION LIMIT 2" * self.chance(0.1)
            + " LIMIT 3" * self.chance(0.15)
            + " ALLOW FILTERING" * (bool(filters) and self.chance(0.7))
        )
        return f"SELECT {items} FROM {self.name}{' WHERE ' * bool(where + filters)}{' AND '.join(where + filters)}{end}"

    def statement(self) -> str:
        partition = [self.of(name) for name in self.partition]
        if self.chance(0.5):
            return self.select()
        if self.chance(0.15):
            writes = "; ".join(self.write(partition, self.chance(0.1)) for _ in range(3))
            return f"BEGIN {'COUNTER' if self.has_counters else ''} BATCH {writes} APPLY BATCH"
        return self.write(partition, self.chance(0.2))
