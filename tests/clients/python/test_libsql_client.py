"""The older package `libsql-client`, which uses version 1 of Hrana over HTTP and version 2 over WebSocket."""

import libsql_client
import pytest


def connect(url, scheme):
    return libsql_client.create_client_sync(url.replace("http", scheme, 1))


@pytest.fixture(params=["http", "ws"])
def client(request, url):
    with connect(url, request.param) as client:
        yield client


def rows(client, sql, args=None):
    return [row.astuple() for row in client.execute(sql, args).rows]


def test_values_come_back_unchanged(client):
    for value in [None, -(2**63), 2**63 - 1, 0.1, "", "日本語", b"", b"\x00\xff\x80\x01"]:
        assert rows(client, "SELECT ?", [value]) == [(value,)]
        assert rows(client, "SELECT :v", {"v": value}) == [(value,)]


def test_a_write_reports_its_rows_and_its_errors(client):
    client.execute("CREATE TABLE t (id INTEGER PRIMARY KEY)")
    result = client.execute("INSERT INTO t VALUES (41), (42)")
    assert (result.rows_affected, result.last_insert_rowid) == (2, 42)
    with pytest.raises(libsql_client.LibsqlError, match="UNIQUE constraint failed: t.id") as error:
        client.execute("INSERT INTO t VALUES (42)")
    assert error.value.code == "SQLITE_CONSTRAINT"


def test_a_batch_is_one_transaction(client):
    results = client.batch(["CREATE TABLE t (v UNIQUE)", ("INSERT INTO t VALUES (?)", [1]), "SELECT v FROM t"])
    assert results[2].rows[0]["v"] == 1
    with pytest.raises(libsql_client.LibsqlError, match="UNIQUE constraint failed"):
        client.batch(["INSERT INTO t VALUES (2)", "INSERT INTO t VALUES (1)"])
    assert rows(client, "SELECT v FROM t") == [(1,)]


def test_a_transaction_over_websocket_commits_or_rolls_back(url):
    with connect(url, "ws") as client:
        client.execute("CREATE TABLE t (v)")
        for finish in ["rollback", "commit"]:
            with client.transaction() as transaction:
                transaction.execute("INSERT INTO t VALUES (?)", [finish])
                assert rows(client, "SELECT v FROM t") == []
                getattr(transaction, finish)()
        assert rows(client, "SELECT v FROM t") == [("commit",)]
