"""An approximate index in a group of three."""

import contextlib
import json
import struct

import servers


def test_an_index_equals_its_table_wherever_the_table_goes(tmp_path, rng):
    ports = servers.free_ports(6)
    peers = [f"127.0.0.1:{port}" for port in ports[3:]]

    def vector():
        centre = rng.randrange(30)
        return struct.pack("<8f", *(centre * axis % 11 + rng.gauss(0, 0.5) for axis in range(8)))

    def change(db, start):
        db.insert("t", [(id, vector()) for id in range(start, start + 1500)])
        db.script(f"DELETE FROM t WHERE id % 7 = {start % 7}; BEGIN; DELETE FROM t WHERE id % 2; ROLLBACK")

    def check(db):
        assert db.rows("SELECT id FROM _orion_index_near_entries ORDER BY id") == db.rows("SELECT id FROM t ORDER BY id")
        for query in (vector() for _ in range(5)):
            exact = db.rows("SELECT id FROM t ORDER BY vector_distance_cos(e, ?), id LIMIT 10", query)
            assert db.rows("SELECT id FROM vector_top_k('near', ?, 10, 1000)", query) == exact

    with contextlib.ExitStack() as stack:
        members = []
        for port, peer in zip(ports, peers, strict=False):
            cluster = f"cluster: {{listen: {peer}, advertise: {peer}, peers: [{', '.join(peers)}]}}"
            store = f"object_store: {{url: 'file://{tmp_path}/objects'}}"
            members.append(stack.enter_context(servers.orion(tmp_path / str(port), port, cluster, store)))
        for member in members:
            member.wait()
        db = members[0].create("docs")
        db.script("CREATE TABLE t (id INTEGER PRIMARY KEY, e F32_BLOB(8)); CREATE INDEX near ON t (libsql_vector_idx(e))")
        db.script("INSERT INTO t SELECT value, json_array(1, value, 0, 0, 0, 0, 0, 0) FROM generate_series(1, 10000)")
        advice = members[0].db("advise", "docs").stdout
        assert "type=ivf" in advice
        db.script(f"DELETE FROM t; {advice}")
        change(db, 0)
        check(db)

        node = json.loads(members[0].db("groups", "get", "default", "-o", "json").stdout)["leader"]
        leader = next(it for it in members if node in it.db("nodes").stdout)
        leader.process.kill()
        server = next(it for it in members if it is not leader)
        db = server.database("docs")
        servers.eventually(lambda: db.script("DELETE FROM t WHERE id = 1"))
        change(db, 2000)
        check(db)

        server.db("branch", "docs", "branch")
        change(server.database("branch"), 4000)
        server.db("export", "branch", tmp_path / "copy.db")
        server.db("import", "pages", tmp_path / "copy.db")
        server.db("import", "rows", tmp_path / "copy.db", "--as-sql")
        for name in ["docs", "branch", "pages", "rows"]:
            check(server.database(name))
            change(server.database(name), 6000)
            check(server.database(name))
