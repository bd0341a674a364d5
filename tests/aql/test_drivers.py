"""ArangoDB's drivers at their default settings."""

import os
import pathlib
import subprocess

import fleets
import pytest
from arango import ArangoClient, ArangoServerError


def url(target):
    return f"http://127.0.0.1:{target.server.ports['aql']}"


def connect(target, name=None, token=None):
    return ArangoClient(url(target)).db(name or target.name, "root", token or target.token, verify=True)


def number_of(call, *args, **options):
    with pytest.raises(ArangoServerError) as refusal:
        call(*args, **options)
    return refusal.value.error_code


def test_arangojs_writes_queries_and_traverses(target):
    login = {"ARANGO_URL": url(target), "ARANGO_DATABASE": target.name, "ARANGO_PASSWORD": target.token}
    script = pathlib.Path(__file__).with_name("library.mjs")
    done = subprocess.run(["node", script], env=os.environ | login, capture_output=True, text=True, check=False)
    assert done.stdout == "23 1210 1 é false true\n", done.stderr


def test_documents_have_revisions_and_indexes(target):
    db = connect(target)
    people = db.create_collection("people")
    people.add_index({"type": "persistent", "fields": ["name"], "unique": True})
    first = people.insert({"_key": "a", "name": "Ada", "tags": ["é\0", {"x": 1.5}]})
    assert people.get("a") == first | {"name": "Ada", "tags": ["é\0", {"x": 1.5}]}
    people.update({"_key": "a", "age": 36})
    assert number_of(people.replace, first | {"name": "Old"}) == 1200
    assert number_of(people.insert, {"name": "Ada"}) == 1210
    assert people.import_bulk([{"name": number} for number in range(2500)])["created"] == 2500
    assert len(list(people.all())) == len(people) == 2501
    assert [person["age"] for person in people.find({"name": "Ada"})] == [36]
    assert list(db.aql.execute("FOR p IN people FILTER p.name IN @all RETURN p.name", bind_vars={"all": [7]})) == [7]
    assert people.delete("a")
    assert not people.has("a")
    assert number_of(db.begin_transaction, write="people") == 9


def test_a_graph_keeps_its_edges_whole(target):
    db = connect(target)
    graph = db.create_graph("school")
    teaches = graph.create_edge_definition("teaches", ["teachers"], ["lectures"])
    graph.vertex_collection("teachers").insert({"_key": "jon"})
    graph.vertex_collection("lectures").insert({"_key": "math"})
    teaches.link("teachers/jon", "lectures/math")
    assert list(db.aql.execute("FOR v IN 1..3 OUTBOUND 'teachers/jon' GRAPH 'school' RETURN v._key")) == ["math"]
    assert [edge["_to"] for edge in teaches.edges("teachers/jon")["edges"]] == ["lectures/math"]
    graph.delete_vertex("lectures/math")
    assert len(teaches) == 0


def test_the_token_decides_which_databases_there_are(target):
    system, other = connect(target, "_system", target.server.options[1]), f"{target.name}_other"
    system.create_database(other)
    assert system.has_database(other)
    assert number_of(connect(target, "_system").delete_database, other) == 11
    assert number_of(ArangoClient(url(target)).db(other, "root", target.token).collections) == 11
    assert number_of(ArangoClient(url(target)).db(target.name, "root", "wrong").collections) == 11
    system.delete_database(other)
    assert not system.has_database(other)


def test_collections_move_and_branch(target):
    notes = connect(target).create_collection("notes")
    notes.insert({"n": 1})
    target.server.db("branch", target.name, f"{target.name}_empty", "--schema-only")
    target.server.db("move", target.name, "--target-group", "b")
    notes.insert({"n": 2})
    assert [note["n"] for note in notes.all()] == [1, 2]
    assert len(connect(target, f"{target.name}_empty", target.server.options[1]).collection("notes")) == 0


def test_a_restored_table_brings_its_definition(target):
    db = connect(target)
    db.create_collection("notes").add_index({"type": "persistent", "fields": ["n"], "unique": True})
    db["notes"].insert({"n": 1})
    version = fleets.version(target)
    db.delete_collection("notes")
    target.server.db("restore", target.name, "--table", "aql_notes", "--at", f"v{version}")
    assert number_of(db["notes"].insert, {"n": 1}) == 1210
