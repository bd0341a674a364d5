"""Every method of the gRPC service, with a generated client and with grpcurl."""

import importlib
import json
import os
import pathlib
import queue
import subprocess
import sys
import time
import types

import grpc
import pytest
import servers

ROOT = pathlib.Path(__file__).parents[2]
ENDLESS = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT count(*) FROM n"


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with servers.group(tmp_path_factory.mktemp("group")) as nodes:
        yield nodes


@pytest.fixture(scope="module")
def generated(tmp_path_factory):
    folder = tmp_path_factory.mktemp("generated")
    outputs = [f"--python_out={folder}", f"--grpc_python_out={folder}", f"--descriptor_set_out={folder}/orion.binpb"]
    subprocess.run([sys.executable, "-m", "grpc_tools.protoc", f"-I{ROOT}/docs/reference", *outputs, "orion.proto"], check=True)
    sys.path.append(str(folder))
    return folder


@pytest.fixture(params=range(3))
def client(request, nodes, generated):
    """A new database with a table, at each of the nodes."""
    name, node = f"db{time.time_ns()}", nodes[request.param]
    node.create(name).script("CREATE TABLE t (id INTEGER PRIMARY KEY, v); PRAGMA change_feed = on")
    with grpc.insecure_channel(node.grpc, [("grpc.enable_http_proxy", 0)]) as channel:
        stub = importlib.import_module("orion_pb2_grpc").SqlStub(channel)

        def call(method, message, **options):
            return getattr(stub, method)(message, metadata=[("x-namespace", name)], **options)

        pb = importlib.import_module("orion_pb2")
        yield types.SimpleNamespace(call=call, pb=pb, name=name, target=node.grpc, db=node.database(name))


def status(action):
    with pytest.raises(grpc.RpcError) as caught:
        action()
    return caught.value.code().name, dict(caught.value.trailing_metadata()).get("x-orion-code")


def test_the_servers_descriptors_are_those_of_the_proto_file(generated):
    assert (ROOT / "dataplane/protocols/grpc/src/orion.binpb").read_bytes() == (generated / "orion.binpb").read_bytes()


def test_statements_batches_and_changes(client):
    call, pb = client.call, client.pb
    values = [pb.Value(**it) for it in [{"null": {}}, {"integer": -(2**63)}, {"float": 2.0}, {"float": -1e999}, {"text": "é\0"}, {"blob": b"\xff"}]]
    for value in values:
        result = call("Execute", pb.Stmt(sql="INSERT INTO t (v) VALUES (?) RETURNING v", args=[value]))
        assert (result.cols[0].name, list(result.rows[0].values), result.affected_row_count) == ("v", [value], 1)
    duplicate = pb.Stmt(sql="INSERT INTO t (id) VALUES (1)")
    assert status(lambda: call("Execute", duplicate)) == ("FAILED_PRECONDITION", "SQLITE_CONSTRAINT_PRIMARYKEY")
    steps = [{"stmt": duplicate}, *({"condition": {it: 0}, "stmt": {"sql": "SELECT 1"}} for it in ["step_ok", "step_error"])]
    result = call("Batch", pb.Steps(steps=steps))
    assert (list(result.step_errors), list(result.step_results)) == ([0], [2])

    changes = (it for it in call("Changes", pb.ChangesRequest(after="0", tables=["t"]), timeout=30) if it.op != "position")
    inserts = [next(changes) for _ in values]
    assert [it.new["v"] for it in inserts] == values
    client.db.rows("DELETE FROM t WHERE id = 2")
    deleted = next(changes)
    assert (deleted.op, deleted.old["id"].integer, deleted.last) == ("delete", 2, True)
    resumed = call("Changes", pb.ChangesRequest(after=inserts[-1].id), timeout=30)
    assert next(it for it in resumed if it.op != "position") == deleted


def test_a_query_streams_more_than_a_reply_can_hold(client):
    parts = client.call("Query", client.pb.Stmt(sql="SELECT value, zeroblob(4000) FROM generate_series(1, 12000)"))
    assert [row.values[0].integer for part in parts for row in part.rows] == list(range(1, 12001))


def test_a_transaction_commits_only_when_it_is_told_to(client):
    call, pb = client.call, client.pb
    sent = queue.SimpleQueue()
    outcomes = call("Transaction", iter(sent.get, None), timeout=30)
    for sql, kind in [("INSERT INTO t VALUES (1, 1)", "result"), ("INSERT INTO t VALUES (1, 2)", "error"), ("COMMIT", "result")]:
        assert client.db.rows("SELECT * FROM t") == []
        sent.put(pb.Stmt(sql=sql))
        assert next(outcomes).WhichOneof("outcome") == kind
    assert list(outcomes) == []
    sent.put(None)

    def run(*texts):
        return status(lambda: list(call("Transaction", (pb.Stmt(sql=it) for it in texts))))[0]

    assert run("DELETE FROM t") == "ABORTED"
    assert run("INSERT OR ROLLBACK INTO t VALUES (1, 3)", "DELETE FROM t", "COMMIT") == "FAILED_PRECONDITION"
    assert client.db.rows("SELECT * FROM t") == [(1, 1)]


def test_a_deadline_frees_the_write_lock(client):
    endless = client.pb.Stmt(sql=f"INSERT INTO t (v) {ENDLESS}")
    assert status(lambda: client.call("Execute", endless, timeout=0.3))[0] == "DEADLINE_EXCEEDED"
    assert client.call("Execute", client.pb.Stmt(sql="INSERT INTO t (v) VALUES (1)"), timeout=3).last_insert_rowid == 1


def test_grpcurl_needs_no_proto_file(client):
    def run(method, *messages, options=()):
        data = ["-d", " ".join(map(json.dumps, messages))] if messages else []
        command = [os.environ["GRPCURL"], "-plaintext", "-H", f"x-namespace: {client.name}", *options, *data, client.target, method]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        assert done.returncode == 0 or options, done.stderr
        return "".join(done.stdout.split())

    assert "orion.v1.Sql" in run("list")
    assert run("grpc.health.v1.Health/Check") == '{"status":"SERVING"}'
    assert '"lastInsertRowid":"1"' in run("orion.v1.Sql/Execute", {"sql": "INSERT INTO t (v) VALUES (?)", "args": [{"text": "a"}]})
    run("orion.v1.Sql/Transaction", {"sql": "UPDATE t SET v = 'b'"}, {"sql": "COMMIT"})
    assert '"text":"b"' in run("orion.v1.Sql/Query", {"sql": "SELECT v FROM t"})
    assert '"text":"b"' in run("orion.v1.Sql/Batch", {"steps": [{"stmt": {"sql": "SELECT v FROM t"}}]})
    assert '"op":"update"' in run("orion.v1.Sql/Changes", {"after": "0"}, options=["-max-time", "1"])
