// The admin routes of libsql-server.

import assert from "node:assert/strict";
import { generateKeyPairSync, randomUUID } from "node:crypto";
import { test } from "node:test";
import { connectTo, server } from "./support.mjs";

async function call(method, path, body) {
    const reply = await fetch(`${server}/v1/namespaces/${path}`, { method, body: JSON.stringify(body) });
    const text = await reply.text();
    return { status: reply.status, text, json: text ? JSON.parse(text) : undefined };
}

test("a namespace is created, shown, forked and deleted", async (t) => {
    const [name, fork] = [`n-${randomUUID()}`, `n-${randomUUID()}`];
    const options = { max_db_size: "8 MiB", allow_attach: false, dump_url: null };
    assert.equal((await call("POST", `${name}/create`, options)).status, 200);
    const again = await call("POST", `${name}/create`, options);
    assert.equal(again.status, 400);
    assert.match(again.text, /already exists/);
    assert.equal((await call("GET", `${name}/config`)).json.max_db_size, "8388608 B");

    await connectTo(t, { url: `${server}/${name}/` }).execute("CREATE TABLE t AS SELECT 7 AS v");
    assert.equal((await call("GET", `${name}/stats`)).json.storage_bytes_used, 8192);
    assert.equal((await call("POST", `${name}/fork/${fork}`)).status, 200);
    assert.equal((await call("POST", `${name}/fork/${fork}`)).status, 400);
    assert.equal((await call("DELETE", name)).status, 200);
    assert.equal((await call("DELETE", name)).status, 404);
    assert.equal((await call("GET", `${name}/stats`)).status, 404);
    const { rows } = await connectTo(t, { url: `${server}/${fork}/` }).execute("SELECT v FROM t");
    assert.equal(rows[0].v, 7);
});

test("a namespace gets its own key", async () => {
    const name = `n-${randomUUID()}`;
    const { publicKey } = generateKeyPairSync("ed25519");
    const pem = publicKey.export({ type: "spki", format: "pem" });
    const created = await call("POST", `${name}/create`, { jwt_key: pem });
    assert.equal(created.status, 200, created.text);
    assert.equal((await call("GET", `${name}/config`)).json.jwt_key, publicKey.export({ format: "jwk" }).x);
});

test("an option that cannot be honored is refused by name, and creates nothing", async () => {
    const name = `n-${randomUUID()}`;
    for (const options of [{ shared_schema: true }, { jwt_key: "no key" }, { max_db_size: "large" }]) {
        const refused = await call("POST", `${name}/create`, options);
        assert.equal(refused.status, 400);
        assert.match(refused.text, new RegExp(Object.keys(options)[0]));
    }
    assert.equal((await call("GET", `${name}/config`)).status, 404);
    assert.match((await call("POST", `default/fork/${name}`, { timestamp: "noon" })).text, /timestamp must be/);
});
