// Embedded replicas of @libsql/client: they read a local file, and write through the server.

import assert from "node:assert/strict";
import { mkdtempSync, rmSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { createClient } from "@libsql/client";
import { connectTo, createDatabase, server } from "./support.mjs";

const FILL = `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 2000)
              INSERT INTO t SELECT i, randomblob(3000) FROM n`;

function localFile(t) {
    const dir = mkdtempSync(join(tmpdir(), "orion-replica-"));
    t.after(() => rmSync(dir, { recursive: true }));
    return join(dir, "replica.db");
}

function open(t, file, syncUrl) {
    const replica = createClient({ url: `file:${file}`, syncUrl });
    t.after(() => replica.close());
    return replica;
}

async function one(client, sql) {
    return (await client.execute(sql)).rows[0][0];
}

test("a replica of an empty database reads its own writes", async (t) => {
    const database = await createDatabase();
    const replica = open(t, localFile(t), database.url);
    await replica.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, v)");
    for (let id = 1; id <= 5; id++) {
        await replica.execute("INSERT INTO t VALUES (?, 'own')", [id]);
        assert.equal(await one(replica, "SELECT count(*) FROM t"), id);
    }
    assert.equal(await one(connectTo(t, database), "SELECT count(*) FROM t"), 5);
});

test("a replica writes in a transaction after others have written", async (t) => {
    const database = await createDatabase();
    const remote = connectTo(t, database);
    await remote.execute("CREATE TABLE t (v)");
    const replica = open(t, localFile(t), database.url);
    await remote.execute("INSERT INTO t VALUES ('other')");
    await replica.batch(["INSERT INTO t VALUES (1)", "INSERT INTO t VALUES (2)"], "write");
    await replica.sync();
    assert.equal(await one(replica, "SELECT count(*) FROM t"), 3);
});

test("a replica pulls only what has changed, also after it was closed", async (t) => {
    const database = await createDatabase();
    const remote = connectTo(t, database);
    await remote.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, v)");
    const file = localFile(t);
    const first = open(t, file, database.url);
    await remote.execute(FILL);
    assert.equal(await one(first, "SELECT count(*) FROM t"), 0, "it reads locally");
    await first.sync();
    assert.equal(await one(first, "SELECT count(*) FROM t"), 2000);
    first.close();

    for (let round = 0; round < 20; round++) {
        await remote.execute("UPDATE t SET v = randomblob(3000) WHERE id = 7");
    }
    const second = open(t, file, database.url);
    await second.sync();
    const row = "SELECT hex(v) FROM t WHERE id = 7";
    assert.equal(await one(second, row), await one(remote, row));
    assert.ok(statSync(`${file}-wal`).size < 20 * 1024);
});

test("a replica follows a database that has been replaced", async (t) => {
    const database = await createDatabase();
    const remote = connectTo(t, database);
    await remote.batch(["CREATE TABLE t (id INTEGER PRIMARY KEY, v)", FILL]);
    const replica = open(t, localFile(t), database.url);
    // This leaves the client with a baton of the first database.
    await replica.execute("DELETE FROM t WHERE id = 1 RETURNING id");
    const namespace = `${server}/v1/namespaces/${database.name}`;
    assert.ok((await fetch(namespace, { method: "DELETE" })).ok);
    assert.ok((await fetch(`${namespace}/create`, { method: "POST" })).ok);
    await remote.execute("CREATE TABLE successor AS SELECT 'new' AS v");
    await replica.sync();
    assert.equal(await one(replica, "SELECT group_concat(name) FROM sqlite_schema"), "successor");
    assert.equal(await one(replica, "SELECT v FROM successor"), "new");
    await replica.execute("INSERT INTO successor VALUES ('own')");
    assert.equal(await one(remote, "SELECT count(*) FROM successor"), 2);
});

test("databases keep their routes if they are named like those of replicas", async (t) => {
    for (const name of ["info", "export", "sync"]) {
        assert.ok((await fetch(`${server}/v1/namespaces/${name}/create`, { method: "POST" })).ok, name);
        const body = JSON.stringify({ statements: [`CREATE TABLE t AS SELECT '${name}' AS v`] });
        assert.equal((await fetch(`${server}/${name}`, { method: "POST", body })).status, 200, name);
        assert.match(await (await fetch(`${server}/${name}/dump`)).text(), new RegExp(`'${name}'`));
        assert.equal(await one(open(t, localFile(t), `${server}/${name}`), "SELECT v FROM t"), name);
        assert.ok((await fetch(`${server}/v1/namespaces/${name}`, { method: "DELETE" })).ok, name);
    }
    assert.equal(await one(open(t, localFile(t), server), "SELECT 1"), 1, "the default database");
    const reserved = await fetch(`${server}/v1/namespaces/v1/create`, { method: "POST" });
    assert.match(await reserved.text(), /is a reserved name/);
});

test("offline writes are refused by name", async () => {
    const { url } = await createDatabase();
    const reply = await fetch(`${url}sync/1/1/2`, { method: "POST", body: new Uint8Array(4120) });
    assert.equal(reply.status, 400);
    assert.match(await reply.text(), /offline writes are not supported/);
});
