"""Generated statements give Cassandra's answer, or are refused."""

import collections
import os
import random

import generate
import peers
from cassandra import InvalidRequest, ReadFailure
from cassandra.cluster import NoHostAvailable
from cassandra.protocol import ErrorMessage
from cassandra.query import SimpleStatement, tuple_factory

SEED = int(os.environ.get("ORION_SEED", "20270108"))
STATEMENTS, STATEMENTS_OF_A_TABLE = int(os.environ.get("ORION_STATEMENTS", "5000")), 125
KEYSPACE = "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}"


def outcome(session, text, page=5000):
    try:
        result = session.execute(SimpleStatement(text, fetch_size=page), timeout=60)
        return result.column_names, [repr(row) for row in result]
    except (InvalidRequest, ErrorMessage, NoHostAvailable, ReadFailure) as error:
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
        # A conditional write has a timestamp in milliseconds, so it could lose against the driver's earlier one.
        reference.use_client_timestamp = False
        for each in reference, session:
            each.row_factory = tuple_factory
            each.execute(KEYSPACE)
            each.set_keyspace("k")

        def compare(text):
            actual = outcome(session, text, rng.choice([1, 2, 5000]))
            # A write that Orion refuses must not make the tables differ.
            is_skipped = "Orion does not support" in str(actual) and not text.startswith("SELECT")
            expected = None if is_skipped else outcome(reference, text)
            if isinstance(expected, NoHostAvailable | ReadFailure):
                verdict = "Cassandra fails"
            elif isinstance(actual, InvalidRequest | ErrorMessage):
                verdict = "both refuse" if isinstance(expected, Exception) else "refused"
            else:
                verdict = "agree" if actual == expected else "wrong"
            counts[verdict] += 1
            if verdict in ("refused", "wrong"):
                start = max(0, len(os.path.commonprefix([str(expected), str(actual)])) - 100)
                print(f"{verdict}: {text}\n  Cassandra: {str(expected)[start:][:300]}\n  Orion: {str(actual)[start:][:300]}")

        def compare_rows(table, cause):
            expected, actual = (outcome(each, f"SELECT * FROM {table}")[1] for each in (reference, session))
            if expected != actual:
                counts["wrong"] += 1
                theirs, ours = ([row for row in a if row not in b] for a, b in ((expected, actual), (actual, expected)))
                print(f"wrong: the rows after {cause}\n  Cassandra: {theirs}\n  Orion: {ours}")
                for each in reference, session:
                    each.execute(f"TRUNCATE {table}")

        for number in range(STATEMENTS // STATEMENTS_OF_A_TABLE):
            table = generate.Table(rng, f"t{number}")
            for text in table.definitions():
                print(text)
                compare(text)
            peers.wait_for_indexes(reference)
            for _ in range(STATEMENTS_OF_A_TABLE):
                text = table.statement()
                compare(text)
                if not text.startswith("SELECT"):
                    compare_rows(table.name, text)
    print(f"seed {SEED}: {dict(counts)}")
    assert counts["wrong"] == 0
    assert counts["agree"] > 0.7 * STATEMENTS
