"""Random queries over a small graph. None depends on an order that Cypher leaves open."""

import random
import re

GRAPH_NODES, GRAPH_EDGES = 9, 16
LABELS, TYPES = ["A", "B", "C"], ["R", "S"]
LITERALS = {
    "int": ["0", "1", "2", "3", "7", "-1", "-4", "100"],
    "float": ["0.0", "1.0", "1.5", "-2.5", "0.125", "1e3", "12345678.5"],
    "string": ["''", "'a'", "'ab'", "'Abc'", "'b a'", "' x '", "'12'", "'1.5'", "'true'", "'é😀'"],
    "bool": ["true", "false"],
    "list": ["[]", "[1]", "[1, 2, 3]", "[3, null, 1]", "[2, 2, -1]"],
    "date": ["date('2020-01-31')", "date('2024-02-29')", "date({year: 1999, month: 12})"],
    "time": ["datetime('2020-03-28T02:30[Europe/Paris]')", "datetime('2021-01-31T23:59:59.5+05:30')"],
    "span": ["duration('P1M')", "duration('P1DT2H')", "duration({days: -3, minutes: 90})", "duration('PT0.25S')"],
    "odd": ["null", "0.0 / 0.0", "9223372036854775807", "{a: 1}", "{a: null}", "[[1], 'a']", "['a', 'b']", "[1.0, 2]"],
}
PROPERTIES = {"int": "i", "float": "f", "string": "s", "bool": "b", "list": "l", "any": "v"}

# A word in angle brackets is an expression of that type. `<int x>` also has the integer variable x.
FORMS = {
    "int": """(<int> + <int>) ; (<int> - <int>) ; (<int> * <int>) ; (<int> / 2) ; (<int> % 3) ; (-(<int>)) ; abs(<int>)
        ; sign(<number>) ; size(<list>) ; size(<string>) ; toInteger(<float>) ; toInteger(<string>) ; toInteger(<bool>)
        ; head(<list>) ; last(<list>) ; (<list>)[<int> % 5] ; reduce(t = <int>, x IN <list> | t + <int x>)
        ; toIntegerOrNull(<any>) ; (<date>).month ; (<date>).dayOfWeek ; (<date>).week ; (<time>).hour
        ; (<time>).epochMillis ; (<span>).seconds ; (<span>).days ; duration.inDays(<date>, <date>).days""",
    "float": """(<float> + <number>) ; (<number> * <float>) ; (<number> / <float>) ; (<float> % <number>) ; (<number> ^ 2)
        ; ceil(<number>) ; floor(<number>) ; round(<float>) ; round(<float>, 1) ; round(<float>, 0, 'HALF_EVEN')
        ; sqrt(<number>) ; toFloat(<int>) ; toFloat(<string>) ; toFloatOrNull(<any>) ; abs(<float>)""",
    "string": """(<string> + <string>) ; (<string> || <string>) ; ('n' + <int>) ; toUpper(<string>) ; toLower(<string>)
        ; trim(<string>) ; ltrim(<string>) ; rtrim(<string>) ; reverse(<string>) ; left(<string>, 2) ; right(<string>, 1)
        ; substring(<string>, 1) ; substring(<string>, 0, 2) ; replace(<string>, <string>, <string>)
        ; toString(<number>) ; toString(<bool>) ; toString(<date>) ; toString(<time>) ; toString(<span>)
        ; toStringOrNull(<any>) ; head(split(<string>, <string>))""",
    "bool": """(<bool> AND <bool>) ; (<bool> OR <bool>) ; (<bool> XOR <bool>) ; (NOT <bool>) ; (<any> = <any>)
        ; (<any> <> <any>) ; (<any> < <any>) ; (<any> >= <any>) ; (<number> <= <number>) ; (<int> > <int>) ; (<int> = <int>)
        ; (<int> < <int> <= <int>) ; (<string> < <string>) ; (<list> < <list>) ; (<time> < <time>) ; (<any> IS NULL)
        ; (<any> IS NOT NULL) ; (<any> IN <list>) ; (<any> IN [<any>, <any>]) ; (<string> STARTS WITH <string>)
        ; (<string> ENDS WITH <string>) ; (<string> CONTAINS <string>) ; (<string> =~ '(?i)a.*|\\\\d+')
        ; all(x IN <list> WHERE <bool x>) ; any(x IN <list> WHERE <bool x>) ; none(x IN <list> WHERE <bool x>)
        ; single(x IN <list> WHERE <bool x>) ; isEmpty(<list>) ; toBoolean(<string>) ; toBooleanOrNull(<any>)""",
    "list": """[<int>, <int>] ; (<list> + <list>) ; tail(<list>) ; reverse(<list>) ; (<list>)[1..] ; range(1, 7, 3)
        ; (<list>)[<int> % 4..<int> % 4] ; [x IN <list> WHERE <bool x> | <int x>] ; [x IN <list> WHERE <bool x>]
        ; toIntegerList([<any>, <any>])""",
    "date": "(<date> + <span>) ; (<date> - <span>) ; date(<time>) ; date.truncate('month', <date>)",
    "time": "(<time> + <span>) ; (<time> - <span>) ; datetime.truncate('hour', <time>)",
    "span": "(<span> + <span>) ; (<span> * 3) ; (<span> / 2) ; duration.between(<date>, <date>) ; duration.between(<time>, <time>)",
    "odd": "{a: <any>, b: <any>} ; [<any>, <any>] ; split(<string>, 'a') ; nullIf(<any>, <any>) ; {a: <any>}.a",
}
CHOICES = "coalesce(<T>, <T>) ; CASE WHEN <bool> THEN <T> ELSE <T> END ; CASE <int> WHEN 1, 2 THEN <T> WHEN <int> THEN <T> END"
OF_NODES = {
    "bool": "(N:A) ; (N:A|B) ; (N:!C&%) ; exists((N)-[:R]->()) ; EXISTS { (N)<--(z) WHERE z.i > N.i } ; (N = N)",
    "int": "N.k ; size(labels(N)) ; size(keys(N)) ; COUNT { (N)--() } ; size([(N)-[:S]->(z) WHERE z.b | z.k])",
    "list": "COLLECT { MATCH (N)-->(z) RETURN z.k ORDER BY z.k }",
    "odd": "N {.k, .s, c: <int>} ; properties(N) ; N['i']",
}
AGGREGATES = """count(*) ; count(<any>) ; count(DISTINCT <int>) ; sum(<int>) ; min(<int>) ; max(<string>) ; min(<date>)
    ; avg(<int>) ; size(collect(<any>)) ; sum(DISTINCT <int>) + count(*) ; stDev(<int>) ; percentileDisc(<int>, 0.5)
    ; percentileCont(<int>, 0.25)"""
# N is a node in scope. Each change gives the same graph in any order of the rows.
CHANGES = """SET N.w = <constant> ; SET N += {w: <constant>, s: null} ; SET N = {k: N.k, w: <constant>} ; SET N:D:A
    ; REMOVE N:A, N.i ; CREATE (N)-[:T {w: <constant>}]->(:D {k: N.k + 100}) ; MERGE (N)-[:R]->(:D {k: 100 + N.k})
    ; MERGE (m:D {k: 100 + N.k % 2}) ON CREATE SET m.n = 1 ON MATCH SET m.n = m.n + 1 ; MERGE (N)-[:S]->(N)
    ; FOREACH (x IN [1, 2] | CREATE (:D {k: 100 + x})) ; FOREACH (x IN [1, 2] | SET N.n = coalesce(N.n, 0) + x)
    ; DETACH DELETE N ; DELETE N ; CALL (N) { MATCH (N)-[e:R]->() DELETE e } ; SET N.k = N.k + 0.5"""


class Generator:
    def __init__(self, rng: random.Random) -> None:
        self.rng = rng
        self.nodes: list[str] = []
        self.edges: list[str] = []
        self.values: dict[str, str] = {}
        self.names = 0

    def pick(self, forms: str) -> str:
        return " ".join(self.rng.choice(forms.split(";")).split())

    def chance(self, share: float) -> bool:
        return self.rng.random() < share

    def name(self, prefix: str) -> str:
        self.names += 1
        return f"{prefix}{self.names}"

    def constant(self) -> str:
        return self.rng.choice([text for kind in ("int", "float", "string", "bool", "date") for text in LITERALS[kind]])

    def graph(self) -> str:
        def entity(key: int) -> str:
            stored = {kind: [text for text in LITERALS.get(kind, []) if "null" not in text] for kind in PROPERTIES}
            entries = [f"{name}: {self.rng.choice(stored[kind] or [self.constant()])}" for kind, name in PROPERTIES.items()]
            return "{" + ", ".join([f"k: {key}", *(entry for entry in entries if self.chance(0.8))]) + "}"

        def node() -> str:
            return f"(n{self.rng.randrange(GRAPH_NODES)})"

        labels = ["".join(f":{label}" for label in LABELS if self.chance(0.5)) for _ in range(GRAPH_NODES)]
        nodes = [f"(n{key}{own} {entity(key)})" for key, own in enumerate(labels)]
        edges = [f"{node()}-[:{self.rng.choice(TYPES)} {entity(key)}]->{node()}" for key in range(GRAPH_EDGES)]
        return "CREATE " + ", ".join(nodes + edges)

    def fill(self, form: str, depth: int = 2) -> str:
        text = ""
        while (start := next((at for at in range(len(form)) if form[at] == "<" and form[at + 1].isalpha()), None)) is not None:
            end = form.index(">", start)
            kind, *local = form[start + 1 : end].split()
            outer, self.values = self.values, self.values | dict.fromkeys(local, "int")
            text += form[:start] + (self.constant() if kind == "constant" else self.expression(kind, depth))
            self.values, form = outer, form[end + 1 :]
        return text + form

    def expression(self, kind: str, depth: int) -> str:
        entities = self.nodes + self.edges
        if kind == "number" or (kind == "any" and not (entities and self.chance(0.2))):
            kind = self.rng.choice(["int", "float"] if kind == "number" else list(LITERALS))
        if kind == "any" or depth == 0 or self.chance(0.2):
            known = [name for name, own in self.values.items() if own == kind]
            known += [f"{name}.{PROPERTIES[kind]}" for name in entities if kind in PROPERTIES]
            if known and (kind == "any" or self.chance(0.7)):
                return self.rng.choice(known)
            return "null" if self.chance(0.05) else f"({self.rng.choice(LITERALS[kind])})"
        if self.nodes and kind in OF_NODES and self.chance(0.2):
            return self.fill(self.with_nodes(self.pick(OF_NODES[kind])), depth - 1)
        form = self.pick(CHOICES).replace("<T>", f"<{kind}>") if self.chance(0.1) else self.pick(FORMS[kind])
        return self.fill(form, depth - 1)

    def with_nodes(self, form: str) -> str:
        node = self.rng.choice(self.nodes)
        return "".join(node if word == "N" else word for word in re.split(r"\b", form))

    def node(self) -> str:
        name = self.rng.choice(self.nodes) if self.nodes and self.chance(0.3) else self.name("n")
        self.nodes += [name] * (name not in self.nodes)
        labels = self.pick(" ; ; ; :A ; :B ; :A&C ; :A|B ; :!A")
        return f"({name}{labels}{self.fill(self.pick(' ; ; ; ; ; {i: 1} ; {k: 3} ; {v: <constant>} ; {b: true}'))})"

    def pattern(self) -> str:
        text = self.node()
        for _ in range(self.rng.choice([0, 1, 1, 1, 2])):
            length, name = self.pick(" ; ; ; ; ; *1..2 ; *0..1 ; *2 ; *..3"), ""
            if not length and self.chance(0.6):
                self.edges.append(name := self.name("r"))
            left, right = self.rng.choice([("-", "->"), ("<-", "-"), ("-", "-")])
            text += f"{left}[{name}{self.pick(' ; ; :R ; :S ; :R|S')}{length}{self.pick(' ; ; ; {b: true}')}]{right}{self.node()}"
        if self.chance(0.15):
            self.values[name := self.name("p")] = "path"
            return f"{name} = {text}"
        return text

    def condition(self) -> str:
        simple = "N.i = <int> ; N.i > <int> ; N.i IN <list> ; N.v <= <any> ; N.s STARTS WITH <string> ; N.v = <any>"
        if self.nodes and self.chance(0.4):
            return self.fill(self.with_nodes(self.pick(simple)), 1)
        return self.fill("<bool>")

    def where(self) -> str:
        return f" WHERE {self.condition()}" if self.chance(0.5) else ""

    def clause(self) -> str:
        kind = self.pick("MATCH ; MATCH ; OPTIONAL MATCH ; UNWIND ; WITH ; group ; limit ; CALL ; shortest")
        if kind == "UNWIND":
            text, name = self.fill("UNWIND <list> AS ", 1), self.name("v")
            self.values[name] = "int"
            return text + name
        if kind.endswith("MATCH") or not self.nodes:
            patterns = ", ".join(self.pattern() for _ in range(1 if self.nodes else self.rng.choice([1, 1, 2])))
            return f"{kind if kind.endswith('MATCH') else 'MATCH'} {patterns}{self.where()}"
        node, name = self.rng.choice(self.nodes), self.name("v")
        if kind in ("group", "limit"):
            self.nodes, self.edges, self.values = [node], [], {name: "int"}
            if kind == "group":
                return f"WITH {node}, count(*) AS {name}{self.where()}"
            return f"WITH DISTINCT {node}, {node}.k AS {name} ORDER BY {name} DESC SKIP 1 LIMIT 3{self.where()}"
        forms = {
            "WITH": f"WITH *, <int> AS {name}",
            "CALL": f"""CALL ({node}) {{ MATCH ({node})--(z) RETURN count(DISTINCT z) AS {name} }}
                ; CALL {{ WITH {node} MATCH ({node})-[e]->() RETURN e.k AS {name} ORDER BY e.k LIMIT 1 }}
                ; OPTIONAL CALL ({node}) {{ MATCH ({node})<-[:R]-(z) RETURN z.i AS {name} }}
                ; CALL ({node}) {{ RETURN {node}.i AS {name} UNION RETURN 1 AS {name} }}""",
            "shortest": f"""CALL ({node}) {{ MATCH (z:A) WHERE z <> {node} MATCH p = {self.pick("shortestPath ; allShortestPaths")}(({node})
                -[{self.pick("* ; :R* ; *..2")}]{self.pick("- ; ->")}(z)) RETURN length(p) * 100 + z.k AS {name} }}""",
        }
        text = self.fill(self.pick(forms[kind]))
        self.values[name] = "int"
        return text

    def projection(self) -> str:
        known = [*self.nodes, *self.edges, *self.values]
        if self.chance(0.25):
            keys = [self.fill(self.pick("<int> ; <bool> ; <string>"), 1) for _ in range(self.rng.randrange(2))]
            items = keys + [self.fill(self.pick(AGGREGATES), 1) for _ in range(2)]
        else:
            items = [self.rng.choice(known) if known and self.chance(0.3) else self.fill("<any>") for _ in range(2)]
        return "RETURN " + ", ".join(f"{item} AS c{place}" for place, item in enumerate(items))

    def query(self) -> tuple[str, bool]:
        """Returns a query, and whether the order of its rows counts."""
        self.nodes, self.edges, self.values, self.names = [], [], {}, 0
        kind = self.pick("value ; value ; read ; read ; read ; sort ; union ; write")
        if kind == "value":
            return self.fill("RETURN <any> AS a, <any> AS b", 3), False
        if kind == "sort":
            values = ", ".join(self.fill("<any>", 1) for _ in range(5))
            return f"WITH [{values}] AS all UNWIND range(0, 4) AS i RETURN i ORDER BY all[i] {self.pick('ASC ; DESC')}, i", True
        start = f"MATCH {self.pattern()}{self.where()} " if kind == "write" else ""
        start += " ".join(self.clause() for _ in range(self.rng.choice([0, 1] if start else [1, 2, 2, 3])))
        if kind == "write":
            return f"{start} {self.fill(self.with_nodes(self.pick(CHANGES)))} RETURN count(*) AS rows", False
        if kind == "union":
            return f"{start} RETURN {self.fill('<int>')} AS a {self.pick('UNION ; UNION ALL')} MATCH (n:A) RETURN n.i AS a", False
        return f"{start} {self.projection()}", False
