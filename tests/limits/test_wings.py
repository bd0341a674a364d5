"""A build without wings refuses by name what needs one, and harms no data of theirs. `small-build` runs this."""

import contextlib
import os
import subprocess

import doors
import pytest
import servers

SMALL = os.environ.get("ORION_SMALL_BIN")
pytestmark = pytest.mark.skipif(not SMALL, reason="tests/limits/small-build builds the binary for this")


@contextlib.contextmanager
def small_node(folder, monkeypatch):
    (port,) = servers.free_ports(1)
    store = f"object_store: {{url: 'file://{folder}/objects'}}"
    with monkeypatch.context() as patch:
        patch.setattr(servers, "ORION", SMALL)
        with servers.orion(folder / "default", port, "group: default", store) as server:
            server.wait()
            yield doors.Node(folder, {"http": port})


@pytest.mark.parametrize("wing", ["postgres", "mysql", "redis", "grpc", "bolt", "cql", "aql"])
def test_the_port_of_a_missing_wing_is_refused(tmp_path, wing):
    config = tmp_path / "orion.yaml"
    config.write_text(f"data_dir: {tmp_path}/data\nlisten: 127.0.0.1:0\n{wing}: {{listen: '127.0.0.1:0'}}\n")
    done = subprocess.run([SMALL, "server", "--config", config], capture_output=True, text=True, timeout=20, check=False)
    assert done.returncode != 0
    assert f'the wing "{wing}"' in done.stderr


def test_the_data_of_wings_survives_a_build_without_them(tmp_path, monkeypatch):
    near = "SELECT count(*) FROM spatial_within('places', ST_Point(1, 1), 5)"
    with doors.node(tmp_path) as node:
        node.orion("db", "create", "app")
        node.orion("db", "set-changes", "app", "on")
        node.script(
            "app",
            "CREATE TABLE plain (a); CREATE TABLE shop (id INTEGER PRIMARY KEY, at GEOMETRY);"
            "CREATE INDEX places ON shop (spatial_idx(at)); INSERT INTO shop VALUES (1, ST_Point(1, 1))",
        )
        doors.postgres(node, "app", node.admin, "CREATE TABLE typed (price numeric(5, 2) CHECK (price * 2 < 100))")
        doors.postgres(node, "app", node.admin, "INSERT INTO typed VALUES (1.5)")
        doors.command(node, "app", node.admin, "SET", "key", "value")
        node.json("PUT /app/procedures/count", {"statements": ["SELECT count(*) FROM plain"]})

    with small_node(tmp_path, monkeypatch) as node:
        assert node.json("GET /version")["wings"] == []
        node.sql("app", "INSERT INTO plain VALUES ('without wings')")
        assert node.sql("app", "SELECT count(*) FROM shop, typed") == [["1"]]
        for sql in near, "INSERT INTO shop VALUES (2, NULL)", "DELETE FROM shop WHERE id = 1", "SELECT ST_Point(1, 1)":
            with pytest.raises(doors.Refused, match="wing"):
                node.sql("app", sql)
        with pytest.raises(doors.Refused, match="wing"):
            node.sql("app", "INSERT INTO typed VALUES (2)")
        for route, wing in ("GET /app/changes", "feed"), ("POST /app/procedures/count", "actions"):
            with pytest.raises(doors.Refused, match=f"wing ..{wing}"):
                node.http(route)
        node.orion("db", "branch", "app", "copy")

    with doors.node(tmp_path) as node:
        for name in "app", "copy":
            assert node.sql(name, "PRAGMA integrity_check") == [["ok"]]
            assert node.sql(name, near) == [["1"]]
            assert doors.command(node, name, node.admin, "GET", "key") == b"value"
        assert node.sql("app", "SELECT count(*) FROM _orion_changes WHERE instr(events, 'without wings')") == [["1"]]
        assert node.json("POST /app/procedures/count", {})
