"""The dialect against a real MySQL, and that server's dumps."""

import json
import os
import pathlib
import subprocess
import types
from decimal import Decimal

import compare
import pymysql
import pytest
from conftest import PROGRAMS
from pymysql.constants import CLIENT

HERE = pathlib.Path(__file__).parent
COLLATIONS = {"cp850_general_ci": 4, "utf8mb4_bin": 46, "utf8mb4_unicode_ci": 224, "utf8mb4_turkish_ci": 233}
DEFINITIONS = [
    "SHOW FULL COLUMNS FROM film",
    ("SELECT table_name, table_collation, create_options, table_comment FROM information_schema.tables"
    " WHERE table_schema = DATABASE() ORDER BY 1"),
    ("SELECT table_name, index_name, column_name, sub_part, index_type, index_comment FROM information_schema.statistics"
    " WHERE table_schema = DATABASE() ORDER BY 1, 2, 3"),
    ("SELECT trigger_name, action_timing, event_manipulation, action_order, action_statement, sql_mode"
    " FROM information_schema.triggers WHERE trigger_schema = DATABASE() ORDER BY 1"),
]
SEED, ROUNDS = int(os.environ.get("ORION_SEED", "0")), int(os.environ.get("ORION_ROUNDS", "1000"))


def with_tables(ports, name, flags=0):
    both = [compare.Server(port, name, flags) for port in ports]
    assert compare.run_script(both, HERE / "tables.sql") == []
    return both


@pytest.mark.parametrize(("script", "flags"),
                         [("queries", 0), ("writes", 0), ("writes", CLIENT.FOUND_ROWS), ("definitions", 0), ("choices", 0),
                          ("functions", 0), ("triggers", 0), ("applications", 0), ("temporary", 0), ("pairs", 0)])
def test_a_script_has_the_same_results(node, mysql, name, script, flags):
    differences = compare.run_script(with_tables([node.mysql, mysql], name, flags), HERE / f"{script}.sql")
    assert not differences, "\n".join(differences)


@pytest.mark.parametrize(("collation", "answer"), [("utf8mb4_turkish_ci", 1235), ("cp850_general_ci", 1235),
                                                   ("utf8mb4_bin", [("0",)]), ("utf8mb4_unicode_ci", [("1",)])])
def test_a_collation_in_the_handshake_is_not_ignored(node, name, monkeypatch, collation, answer):
    # PyMySQL would run SET NAMES, which Go's driver and mysql2 do not.
    monkeypatch.setattr(pymysql.Connection, "set_character_set", lambda *_: None)
    monkeypatch.setattr(pymysql.connections, "charset_by_name",
                        lambda _: types.SimpleNamespace(id=COLLATIONS[collation], encoding="utf8"))
    server = compare.Server(node.mysql, name)
    first = server.ask("SELECT ('é' = 'É')")
    assert (first.error or first.rows) == answer
    assert server.ask("SET NAMES utf8mb4").error is None
    assert server.ask("SELECT ('é' = 'É')").rows == [("1",)]


def test_a_named_lock_passes_to_the_next_connection(node, name):
    first, second = (compare.Server(node.mysql, name) for _ in range(2))
    assert first.ask("SELECT GET_LOCK('migrate', 0)").rows == [("1",)]
    assert second.prepared("SELECT IF(GET_LOCK(?, ?), ?, 'busy')", ("Migrate", 0, "mine")).rows == [[b"busy"]]
    assert second.ask("SELECT RELEASE_LOCK('migrate'), IS_FREE_LOCK('migrate')").rows == [("0", "0")]
    first.text.close()
    assert second.ask("SELECT GET_LOCK('migrate', 30)").rows == [("1",)]


def test_a_trigger_ends_within_a_text_of_several_statements(node, name):
    server = compare.Server(node.mysql, name, CLIENT.MULTI_STATEMENTS)
    with server.text.cursor() as cursor:
        cursor.execute("""CREATE TABLE t (n INT);
            CREATE TRIGGER twice BEFORE INSERT ON t FOR EACH ROW BEGIN IF NEW.n > 0 THEN SET NEW.n = IF(1, 2, 3) * NEW.n; END IF; END;
            INSERT INTO t VALUES (-1), (4)""")
        while cursor.nextset():
            pass
    assert server.ask("SELECT n FROM t").rows == [("-1",), ("8",)]


def test_an_existing_database_is_not_created_again(node, name):
    server = compare.Server(node.mysql, name)
    assert server.ask(f"CREATE DATABASE {name}").error == 1007
    assert server.ask(f"CREATE DATABASE IF NOT EXISTS {name}").error is None


def test_a_generated_query_has_the_same_result_or_is_refused(node, mysql, name):
    counts, differences = compare.run_generated(with_tables([node.mysql, mysql], name), range(SEED, SEED + ROUNDS))
    print(dict(counts), *differences["refused"][:10], sep="\n")
    assert not differences["wrong"], "\n".join(differences["wrong"][:20])
    assert counts["equal"] >= 0.9 * (counts["equal"] + counts["refused"])


@pytest.mark.parametrize(("dump", "shell"), [(PROGRAMS / "mysqldump", PROGRAMS / "mysql"), ("mariadb-dump", "mariadb")])
def test_a_dump_loads_and_loads_again(node, mysql, name, dump, shell):
    ours, theirs = (compare.Server(port, name) for port in (node.mysql, mysql))
    for script in ["tables.sql", "writes.sql", "dump.sql"]:
        for sql in (HERE / script).read_text().split(";\n"):
            if sql.strip() and not sql.startswith("-- refused"):
                theirs.ask(sql)

    def run(program, port, *options, text=None):
        command = [program, "--no-defaults", "-h127.0.0.1", f"-P{port}", "-uroot", *options, name]
        done = subprocess.run(command, input=text, capture_output=True, check=False)
        assert done.returncode == 0, done.stderr
        return done.stdout

    # MariaDB's program would write the values of generated columns.
    theirs.ask("ALTER TABLE kinds DROP q")
    text = run(dump, mysql, "--ssl" if shell == "mariadb" else "--ssl-mode=REQUIRED")
    for _ in range(2):
        run(shell, node.mysql, text=text)
    tables = [row[0] for row in theirs.ask("SHOW TABLES").rows]
    assert len(tables) == 12

    def rows(server):
        return [server.ask(f"SELECT * FROM {table} ORDER BY 1") for table in tables]

    def definitions(server):
        return [server.ask(sql).rows for sql in DEFINITIONS]

    declared = definitions(theirs)
    assert rows(ours) == rows(theirs)
    assert definitions(ours) == declared
    for sql in ["INSERT INTO item () VALUES ()", "INSERT INTO toy VALUES (9, 99)", "INSERT INTO account (email) VALUES ('APPLE')",
                "INSERT INTO film (title) VALUES ('later')", "DELETE FROM film WHERE id = 1"]:
        first, second = ours.ask(sql), theirs.ask(sql)
        assert first == second or first.error == second.error is not None
    # The other way round, with a row that only Orion has.
    assert ours.ask("INSERT INTO commits VALUES (1)").error is None
    run(PROGRAMS / "mysql", mysql, text=run(PROGRAMS / "mysqldump", node.mysql, "--single-transaction"))
    assert rows(ours) == rows(theirs)
    assert definitions(theirs) == declared


def test_a_query_reads_the_past_beside_its_transaction(node, name):
    server = compare.Server(node.mysql, name)
    for sql in ["CREATE TABLE t (n INT, gone DECIMAL(4, 2))", "INSERT INTO t VALUES (1, 2.5)"]:
        server.ask(sql)
    version = json.loads(node.db("get", name, "-o", "json").stdout)["version"]
    for sql in ["ALTER TABLE t DROP gone", "BEGIN", "INSERT INTO t VALUES (2)"]:
        assert server.ask(sql).error is None
    assert server.ask(f"SELECT * FROM t FOR SYSTEM_TIME AS OF 'v{version}' WHERE n = 1").rows == [("1", Decimal("2.50"))]
    assert server.ask("SELECT * FROM t FOR SYSTEM_TIME AS OF 'v999'").error is not None
    assert server.ask("SELECT * FROM t").rows == [("1",), ("2",)]


def test_shapes_and_vectors_of_another_dialect_are_binary(node, name):
    node.database(name).script("CREATE TABLE t (g GEOMETRY, v F32_BLOB(1)); INSERT INTO t VALUES (ST_Point(1, 2), vector('[1]'))")
    with pymysql.connect(host="127.0.0.1", port=node.mysql, user="root", database=name) as connection, connection.cursor() as cursor:
        cursor.execute("SELECT * FROM t")
        assert cursor.fetchall() == ((bytes.fromhex("0101000000000000000000f03f0000000000000040"), b"\0\0\x80\x3f"),)
