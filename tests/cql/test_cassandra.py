"""Generated statements give Cassandra's answer, or are refused."""

import collections
import os
import random

import generate
import peers
from cassandra import InvalidRequest
from cassandra.protocol import ErrorMessage
from cassandra.query import SimpleStatement, tuple_factory

SEED = int(os.environ.get("ORION_SEED", "20270108"))
STATEMENTS, STATEMENTS_OF_A_TABLE = int(os.environ.get("ORION_STATEMENTS", "5000")), 125
KEYSPACE = "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}"


def outcome(session, text, page=5000):
    try:
        result = session.execute(SimpleStatement(text, fetch_size=page), timeout=60)
        return result.column_names, [repr(row) for row in result]
    except (InvalidRequest, ErrorMessage) as error:
        return error


def test_generated_statements_agree_or_are_refused(tmp_path):
    rng, counts = random.Random(SEED), collections.Counter()
    with (
        peers.real(tmp_path / "cassandra") as (real, _),
        peers.orion(tmp_path / "orion") as (own, _),
        peers.cluster(real, schema_metadata_enabled=False) as theirs,
        peers.cluster(own) as ours,
    ):
        reference, session = theirs.connect(), ours.connect()
        for each in reference, session:
            each.row_factory = tuple_factory
            each.execute(KEYSPACE)
            each.set_keyspace("k")

        def compare(text):
            actual = outcome(session, text, rng.choice([1, 2, 5000]))
            # A write that Orion refuses must not make the tables differ.
            is_skipped = "Orion does not support" in str(actual) and not text.startswith("SELECT")
            expected = None if is_skipped else outcome(reference, text)
            if isinstance(actual, Exception):
                verdict = "both refuse" if isinstance(expected, Exception) else "refused"
            else:
                verdict = "agree" if actual == expected else "wrong"
            counts[verdict] += 1
            if verdict in ("refused", "wrong"):
                print(f"{verdict}: {text}\n  Cassandra: {str(expected)[:400]}\n  Orion: {str(actual)[:400]}")

        for number in range(STATEMENTS // STATEMENTS_OF_A_TABLE):
            table = generate.Table(rng, f"t{number}")
            for text in table.definitions():
                print(text)
                compare(text)
            peers.wait_for_indexes(reference)
            for _ in range(STATEMENTS_OF_A_TABLE):
                compare(table.statement())
            compare(f"SELECT * FROM {table.name}")
    print(f"seed {SEED}: {dict(counts)}")
    assert counts["wrong"] == 0
    assert counts["agree"] > 0.7 * STATEMENTS
