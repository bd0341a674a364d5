"""Generated queries give Neo4j's answer, or are refused."""

import collections
import os
import random

import generate
import neo4j
import peers
from neo4j.graph import Node, Path, Relationship

SEED = int(os.environ.get("ORION_SEED", "20270108"))
QUERIES, QUERIES_OF_A_GRAPH = int(os.environ.get("ORION_QUERIES", "5000")), 250
STATE = "MATCH (n) OPTIONAL MATCH (n)-[r]->(m) RETURN n, r, m"
INDEXES = ["FOR (n:A) ON (n.i)", "FOR (n:A) ON (n.v)", "FOR (n:B) ON (n.s)", "FOR (n:B) ON (n.b, n.i)", "FOR ()-[r:R]-() ON (r.b)"]


def plain(value):
    """A text without ids, in which floats have 12 digits and the sign of a zero is lost."""
    match value:
        case Node():
            return f"({sorted(value.labels)} {plain(dict(value))})"
        case Relationship():
            return f"[{value.type} {plain(dict(value))}]"
        case Path():
            return f"<{plain(value.nodes)} {plain(value.relationships)}>"
        case dict():
            return "{" + ", ".join(f"{key}: {plain(value[key])}" for key in sorted(value)) + "}"
        case neo4j.time.Duration():
            return repr(value)
        case list() | tuple():
            return f"[{', '.join(map(plain, value))}]"
        case float():
            return f"{round(value, 12) + 0.0:.11e}"
        case _:
            return repr(value)


def outcome(session, query, is_ordered):
    """The rows, and the graph after a write. The changes are rolled back."""
    try:
        with session.begin_transaction() as transaction:
            result = transaction.run(query)
            rows = [plain(row) for row in result.values()]
            if result.keys() == ["rows"]:
                rows += map(plain, transaction.run(STATE).values())
            transaction.rollback()
            return rows if is_ordered else sorted(rows)
    except neo4j.exceptions.Neo4jError as error:
        return error


def test_generated_queries_agree_or_are_refused(tmp_path):
    generator, counts, wrong = generate.Generator(random.Random(SEED)), collections.Counter(), []
    with (
        peers.real(tmp_path / "neo4j") as (real, _),
        peers.orion(tmp_path / "orion") as (own, _),
        peers.driver(real) as theirs,
        peers.driver(own) as ours,
        theirs.session() as reference,
        ours.session() as session,
    ):
        for number in range(QUERIES):
            if number % QUERIES_OF_A_GRAPH == 0:
                graph = generator.graph()
                for each in reference, session:
                    each.run("MATCH (n) DETACH DELETE n").consume()
                    each.run(graph).consume()
            if number == QUERIES // 2:
                for index in INDEXES:
                    session.run(f"CREATE INDEX {index}").consume()
            query, is_ordered = generator.query()
            expected, actual = (outcome(each, query, is_ordered) for each in (reference, session))
            if isinstance(actual, Exception):
                assert "UnknownError" not in actual.code, f"{query}: {actual}"
                verdict = "both refuse" if isinstance(expected, Exception) else "refused"
            else:
                verdict = "agree" if actual == expected else "wrong"
            counts[verdict] += 1
            if verdict != "agree":
                print(f"{verdict}: {query}\n  Neo4j: {str(expected)[:300]!r}\n  Orion: {str(actual)[:300]!r}")
            wrong += [query] * (verdict == "wrong")
    print(f"seed {SEED}: {dict(counts)}")
    assert not wrong
    assert counts["agree"] > 0.9 * QUERIES
