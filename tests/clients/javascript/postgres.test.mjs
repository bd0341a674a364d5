// node-postgres, at the leader and at the followers.

import assert from "node:assert/strict";
import { test } from "node:test";
import pg from "pg";
import { createDatabase } from "./support.mjs";

async function connect(t, address) {
    const { name } = await createDatabase(process.env.ORION_GROUP_URL);
    const client = new pg.Client(`postgresql://test@${address}/${name}`);
    await client.connect();
    t.after(() => client.end());
    return client;
}

for (const [member, address] of process.env.ORION_POSTGRES.split(" ").entries()) {
    test(`member ${member}: parameters take the types of their columns`, async (t) => {
        const client = await connect(t, address);
        await client.query("CREATE TABLE t (id INTEGER PRIMARY KEY, code TEXT, ok BOOLEAN, f REAL, b BLOB, at TIMESTAMPTZ, j JSON)");
        const row = { code: "007", ok: true, f: 0.1, b: Buffer.from([0, 255]), at: new Date(1e12 + 5), j: { a: [1] } };
        const insert = "INSERT INTO t (code, ok, f, b, at, j) VALUES ($1, $2, $3, $4, $5, $6) RETURNING *";
        for (const id of ["1", "2"]) {
            const { command, rowCount, rows } = await client.query({ name: "insert", text: insert }, Object.values(row));
            assert.deepEqual([command, rowCount, rows], ["INSERT", 1, [{ id, ...row }]]);
        }
        const stored = await client.query("SELECT DISTINCT at::text FROM t");
        assert.deepEqual(stored.rows, [{ at: "2001-09-09 01:46:40.005" }]);
        const select = "SELECT count(*) FROM t WHERE ok AND code = $2 GROUP BY code HAVING count(*) > $1 LIMIT $3";
        assert.deepEqual((await client.query(select, [1, "007", 10])).rows, [{ count: "2" }]);
        assert.deepEqual((await client.query("SELECT $1::text AS message", ["hello"])).rows, [{ message: "hello" }]);
    });

    test(`member ${member}: transactions commit or roll back`, async (t) => {
        const client = await connect(t, address);
        await client.query("CREATE TABLE t (v TEXT UNIQUE)");
        for (const end of ["ROLLBACK", "COMMIT"]) {
            await client.query("BEGIN");
            await client.query("INSERT INTO t VALUES ($1)", [end]);
            await client.query(end);
        }
        await assert.rejects(client.query("INSERT INTO t VALUES ('a'); INSERT INTO t VALUES ('a')"), { code: "23505" });
        await assert.rejects(client.query("SELECT missing FROM t WHERE v = $1", [1]), { code: "42703" });
        assert.deepEqual((await client.query("SELECT v FROM t")).rows, [{ v: "COMMIT" }]);
    });
}
