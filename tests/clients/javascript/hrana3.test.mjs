// Version 3 of Hrana through @libsql/hrana-client: protobuf, cursors, and many streams on one WebSocket.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import * as hrana from "@libsql/hrana-client";
import { createDatabase, errorOf, isPending, wsUrl } from "./support.mjs";

// openWs() offers all subprotocols. A socket that offers only one shows that the server accepts that one.
const overSocket = (subprotocol) => (url) => new hrana.WsClient(new hrana.WebSocket(wsUrl(url), [subprotocol]));

const transports = {
    "HTTP with protobuf": (url) => hrana.openHttp(url, undefined, undefined, undefined, 3),
    "WebSocket with protobuf": overSocket("hrana3-protobuf"),
    "WebSocket with JSON": overSocket("hrana3"),
};

async function connect(t, open) {
    const client = open((await createDatabase()).url);
    t.after(() => client.close());
    client.intMode = "bigint";
    assert.equal(await client.getVersion(), 3);
    return client;
}

const valueOf = async (stream, sql) => (await stream.queryValue(sql)).value;

for (const [transport, open] of Object.entries(transports)) {
    describe(`@libsql/hrana-client, version 3 over ${transport}`, () => {
        test("values of every type come back unchanged", async (t) => {
            const stream = (await connect(t, open)).openStream();
            const blobs = [new ArrayBuffer(0), Uint8Array.of(0, 255, 128).buffer];
            for (const value of [null, 0n, -1n, 2n ** 63n - 1n, -(2n ** 63n), 0, -0.1, "", "a\0日本語", ...blobs]) {
                assert.deepEqual(await valueOf(stream, ["SELECT ?", [value]]), value);
                assert.deepEqual(await valueOf(stream, ["SELECT :v", { v: value }]), value);
            }
        });

        test("scripts, stored SQL, describe and get_autocommit share a stream", async (t) => {
            const client = await connect(t, open);
            const stream = client.openStream();
            await stream.sequence("CREATE TABLE t (id INTEGER PRIMARY KEY, v TEXT); BEGIN");
            assert.equal(await stream.getAutocommit(), false);
            const owner = client instanceof hrana.WsClient ? client : stream;
            const insert = owner.storeSql("INSERT INTO t VALUES (?, :v)");
            const { affectedRowCount, lastInsertRowid } = await stream.run([insert, [-5n, "x"]]);
            assert.deepEqual([affectedRowCount, lastInsertRowid], [1, -5n]);
            const { paramNames, isReadonly } = await stream.describe(insert);
            assert.deepEqual([paramNames, isReadonly], [[undefined, ":v"], false]);
            await stream.run("COMMIT");
            assert.equal(await stream.getAutocommit(), true);
            const { columnNames, columnDecltypes } = await stream.query("SELECT id, v FROM t");
            assert.deepEqual([columnNames, columnDecltypes], [["id", "v"], ["INTEGER", "TEXT"]]);
            assert.equal((await errorOf(stream.run([insert, [-5n, "y"]]))).code, "SQLITE_CONSTRAINT");
        });

        for (const [kind, useCursor] of [["batch", false], ["cursor", true]]) {
            test(`a ${kind} reports rows, errors and skipped steps`, async (t) => {
                const stream = (await connect(t, open)).openStream();
                const batch = stream.batch(useCursor);
                const many = batch.step().query("SELECT value FROM generate_series(1, 5000)");
                const failing = batch.step();
                const failure = errorOf(failing.run("SELECT * FROM missing"));
                const skipped = batch.step().condition(hrana.BatchCond.ok(failing)).queryValue("SELECT 1");
                const recover = hrana.BatchCond.and(batch, [
                    hrana.BatchCond.error(failing),
                    hrana.BatchCond.isAutocommit(batch),
                ]);
                const last = batch.step().condition(recover).queryValue("SELECT 'last'");
                await batch.execute();
                const expected = Array.from({ length: 5000 }, (_, index) => BigInt(index + 1));
                assert.deepEqual((await many).rows.map((row) => row.value), expected);
                assert.match((await failure).message, /no such table: missing/);
                assert.equal(await skipped, undefined);
                assert.equal((await last).value, "last");
                assert.equal(await valueOf(stream, "SELECT 2"), 2n);
            });
        }

        test("a stream runs its requests in order without waiting for the replies", async (t) => {
            const stream = (await connect(t, open)).openStream();
            const numbers = Array.from({ length: 500 }, (_, index) => BigInt(index));
            await Promise.all([
                stream.sequence("CREATE TABLE t (v); BEGIN"),
                ...numbers.map((v) => stream.run(["INSERT INTO t VALUES (?)", [v]])),
                stream.run("COMMIT"),
            ]);
            assert.deepEqual((await stream.query("SELECT v FROM t ORDER BY rowid")).rows.map((row) => row.v), numbers);
        });

        test("a stream that waits for the write lock does not block the others", async (t) => {
            const client = await connect(t, open);
            const [holder, waiter, reader] = [client.openStream(), client.openStream(), client.openStream()];
            await holder.sequence("CREATE TABLE t (v); BEGIN IMMEDIATE; INSERT INTO t VALUES (1)");
            const waiting = waiter.run("INSERT INTO t VALUES (2)");
            assert.ok(await isPending(waiting));
            assert.equal(await valueOf(reader, "SELECT count(*) FROM t"), 0n);
            await holder.run("COMMIT");
            await waiting;
            assert.equal(await valueOf(reader, "SELECT group_concat(v) FROM t"), "1,2");
        });
    });
}

test("closing a WebSocket rolls back its transaction", async (t) => {
    const url = wsUrl((await createDatabase()).url);
    const [first, second] = [hrana.openWs(url, undefined, 3), hrana.openWs(url, undefined, 3)];
    t.after(() => second.close());
    const stream = first.openStream();
    for (const sql of ["CREATE TABLE t (v)", "BEGIN IMMEDIATE", "INSERT INTO t VALUES (1)"]) await stream.run(sql);
    first.close();
    const other = second.openStream();
    await other.run("INSERT INTO t VALUES (2)");
    assert.equal(await valueOf(other, "SELECT group_concat(v) FROM t"), "2");
});
