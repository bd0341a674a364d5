"""Neo4j's drivers at their default settings."""

import concurrent.futures
import datetime
import os
import subprocess
import time

import neo4j
import peers
import pytest
import pytz
from neo4j.exceptions import AuthError, ClientError, ConstraintError, CypherSyntaxError
from neo4j_graphrag import indexes, retrievers

PROGRAMS = {
    "javascript": ["node", "walk.mjs", "neo4j-driver"],
    "javascript-4.4": ["node", "walk.mjs", "neo4j-driver-4"],
    "java": [*peers.JAVA, "Walk.java"],
    "go": ["go", "run", "."],
}


def address(target):
    return f"127.0.0.1:{target.server.ports['bolt']}"


@pytest.fixture
def driver(target):
    with neo4j.GraphDatabase.driver(f"neo4j://{address(target)}", auth=(target.name, target.token)) as driver:
        yield driver


def values(driver, query, **parameters):
    return [list(record) for record in driver.execute_query(query, parameters).records]


@pytest.mark.parametrize("program", PROGRAMS.values(), ids=PROGRAMS)
def test_a_driver_writes_and_walks(target, program):
    login = {"NEO4J_URI": f"neo4j://{address(target)}", "NEO4J_USERNAME": target.name, "NEO4J_PASSWORD": target.token}
    env = os.environ | login | {"CGO_ENABLED": "0"}
    done = subprocess.run(program, cwd=peers.HERE / "drivers", env=env, capture_output=True, text=True, check=False)
    assert done.stdout == "Ada KNOWS Bob 2020 2500 Neo.ClientError.Schema.ConstraintValidationFailed\n", done.stderr


def test_values_come_back(driver):
    paris = pytz.timezone("Europe/Paris").localize(datetime.datetime.fromisoformat("2020-10-25T02:30"))
    stored = {"i": -(2**63), "f": 0.1, "s": "é\0😀" * 30_000, "y": b"\0\xff", "l": [True, False], "t": paris}
    stored |= {"d": datetime.date(1, 1, 1), "c": datetime.time(1, 2, 3, 4), "p": neo4j.time.Duration(months=1, seconds=-1.5)}
    summary = driver.execute_query("CREATE (:A $stored)<-[:R {w: 1}]-(:B)", stored=stored).summary
    assert (summary.counters.nodes_created, summary.counters.properties_set, summary.query_type) == (2, 10, "w")
    [[path]] = values(driver, "MATCH p = (:A)--(:B) RETURN p")
    assert dict(path.start_node) == stored
    assert path.relationships[0].start_node.labels == {"B"}
    assert values(driver, "MATCH (n) WHERE elementId(n) = $id RETURN labels(n)", id=path.end_node.element_id) == [[["B"]]]


def test_a_transaction_is_all_or_nothing(driver):
    with driver.session() as session:
        with session.begin_transaction() as transaction:
            transaction.run("CREATE (:A)")
            many = transaction.run("UNWIND range(1, 2500) AS n RETURN n")
            assert transaction.run("MATCH (a:A) RETURN count(a)").value() == [1]
            assert values(driver, "MATCH (a:A) RETURN count(a)") == [[0]]
            assert sum(many.value()) == 2500 * 2501 // 2
            transaction.rollback()
        with pytest.raises(CypherSyntaxError), session.begin_transaction() as transaction:
            transaction.run("CREATE (:A)")
            transaction.run("RETURN nothing")
        with pytest.raises(ClientError, match="only for reading"):
            session.execute_read(lambda transaction: transaction.run("CREATE (:A)").consume())
        assert session.run("MATCH (a:A) RETURN count(a)").value() == [0]
        assert session.last_bookmarks().raw_values


def test_concurrent_merges_make_one_node(driver):
    driver.execute_query("CREATE CONSTRAINT FOR (c:Counter) REQUIRE c.id IS UNIQUE")
    query = "MERGE (c:Counter {id: 1}) SET c.n = coalesce(c.n, 0) + 1"
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda _: driver.execute_query(query), range(100)))
    assert values(driver, "MATCH (c:Counter) RETURN c.n") == [[100]]
    with pytest.raises(ConstraintError):
        driver.execute_query("CREATE (:Counter {id: 1})")
    plan = driver.execute_query("EXPLAIN MATCH (c:Counter {id: 1}) RETURN c").summary.plan
    assert "NodeIndexSeek" in str(plan)


def test_the_token_decides_which_database_is_reached(target, driver):
    driver.execute_query("CREATE (:A)")
    for auth in ("neo4j", target.token), neo4j.bearer_auth(target.token):
        with neo4j.GraphDatabase.driver(f"bolt://{address(target)}", auth=auth) as other:
            for database in None, "neo4j", target.name:
                assert len(other.execute_query("MATCH (a:A) RETURN a", database_=database).records) == 1
    with pytest.raises(ClientError, match="does not allow"):
        driver.execute_query("RETURN 1", database_="another")
    with neo4j.GraphDatabase.driver(f"bolt://{address(target)}", auth=("neo4j", "wrong")) as other, pytest.raises(AuthError):
        other.verify_connectivity()


def test_a_graph_moves_branches_and_is_read_with_sql(target, driver):
    driver.execute_query("CREATE (:A {n: 1})")
    target.server.db("create", f"{target.name}-branch", "--from-db", target.name)
    refusal = target.server.db("restore", target.name, "--table", "cypher_nodes", "--at", "v1", status=1)
    assert "other tables must agree" in refusal.stderr
    target.server.db("move", target.name, "--target-group", "b")
    driver.execute_query("CREATE (:A {n: 2})")
    for name, total in (target.name, "3"), (f"{target.name}-branch", "1"):
        request = {"stmt": {"sql": "SELECT sum(properties ->> 'n') FROM cypher_nodes"}}
        assert target.server.json(f"POST /{name}/v1/execute", request)["result"]["rows"][0][0]["value"] == total


def test_a_branch_of_the_schema_has_the_constraints(target, driver):
    driver.execute_query("CREATE CONSTRAINT one FOR (a:A) REQUIRE a.n IS UNIQUE")
    target.server.db("branch", target.name, f"{target.name}-empty", "--schema-only")
    with neo4j.GraphDatabase.driver(f"bolt://{address(target)}", auth=(f"{target.name}-empty", target.server.options[1])) as other:
        assert values(other, "SHOW CONSTRAINTS YIELD name") == [["one"]]
        with pytest.raises(ConstraintError, match="already exists with label `A`"):
            other.execute_query("CREATE (:A {n: 1}), (:A {n: 1})")


def test_a_client_that_reads_slowly_keeps_its_transaction(driver):
    with driver.session(fetch_size=1) as session, session.begin_transaction() as transaction:
        for _ in transaction.run("UNWIND range(1, 7) AS n CREATE (:A) RETURN n"):
            time.sleep(1)
    assert values(driver, "MATCH (a:A) RETURN count(a)") == [[7]]


def test_graphrag_retrieves_by_vector_and_neighbours(driver):
    indexes.create_vector_index(driver, "near", "Chunk", "embedding", dimensions=3, similarity_fn="cosine")
    indexes.create_fulltext_index(driver, "words", label="Chunk", node_properties=["text"])
    chunks = {"green tea": [1, 0, 0], "black tea": [0.8, 0.6, 0], "engine oil": [0, 0, 1]}
    create = "UNWIND $texts AS t CREATE (c:Chunk {text: t})-[:FROM]->(:Book {title: toUpper(t)}) RETURN elementId(c)"
    ids = [row[0] for row in values(driver, create, texts=list(chunks))]
    indexes.upsert_vectors(driver, ids, "embedding", list(chunks.values()))
    neighbours = "MATCH (node)-[:FROM]->(book) RETURN book.title AS title, score"
    found = retrievers.VectorCypherRetriever(driver, "near", neighbours).get_search_results([1, 0.1, 0], top_k=2)
    assert [record["title"] for record in found.records] == ["GREEN TEA", "BLACK TEA"]
    filtered = retrievers.VectorRetriever(driver, "near").search(query_vector=[1, 0, 0], filters={"text": {"$like": "oil"}})
    assert ["engine oil" in item.content for item in filtered.items] == [True]
    hybrid = retrievers.HybridRetriever(driver, "near", "words", return_properties=["text"])
    both = hybrid.get_search_results("oil", [1, 0, 0], top_k=2)
    assert {record["node"]["text"] for record in both.records} == {"green tea", "engine oil"}
