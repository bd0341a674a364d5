"""An embedded replica of the Python package `libsql`."""

import libsql


def test_a_replica_pulls_and_reads_its_own_writes(url, connection, tmp_path):
    connection.execute("CREATE TABLE x (v)")
    connection.commit()
    replica = libsql.connect(str(tmp_path / "replica.db"), sync_url=url, auth_token="")
    replica.sync()

    connection.execute("INSERT INTO x VALUES ('remote')")
    connection.commit()
    assert replica.execute("SELECT v FROM x").fetchall() == []
    replica.sync()
    assert replica.execute("SELECT v FROM x").fetchall() == [("remote",)]

    replica.execute("INSERT INTO x VALUES ('own')")
    replica.commit()
    both = [("remote",), ("own",)]
    assert replica.execute("SELECT v FROM x").fetchall() == both
    assert connection.execute("SELECT v FROM x").fetchall() == both
