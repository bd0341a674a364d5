// Turso's Platform API, on a server that requires tokens.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import fs from "node:fs";
import { before, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { createClient } from "@libsql/client";
import { createClient as createPlatform } from "@tursodatabase/api";
import { errorOf } from "./support.mjs";

const { ORION_BIN, ORION_TENANTS_URL: server, ORION_TENANTS_KEY: key } = process.env;
const orion = (...args) => execFileSync(ORION_BIN, args, { encoding: "utf8" }).trim();
const admin = orion("token", "create", "-k", key, "--admin");
const provisioner = orion("token", "create", "-k", key, "--provisioner", "tenant-");
const platform = createPlatform({ org: "any", token: provisioner, baseUrl: `${server}/v1/` });
const seed = { type: "database", name: "notes-template" };

function connect(t, hostname, authToken, scheme = "http") {
    const client = createClient({ url: `${scheme}://${hostname}`, authToken });
    t.after(() => client.close());
    return client;
}

before(() => {
    const db = (...args) => orion("db", ...args, "--url", server, "--token", admin);
    db("create", "notes-template");
    db("shell", "notes-template", "CREATE TABLE note (id INTEGER PRIMARY KEY, text TEXT)");
});

test("a tenant's database is created, used, measured, given new tokens and deleted", async (t) => {
    const { name, hostname, id } = await platform.databases.create("tenant-1", { group: "default", seed });
    assert.equal(hostname, new URL(server).host);
    assert.equal((await platform.databases.get(name)).id, id);
    assert.ok((await platform.databases.list()).every((it) => it.name.startsWith("tenant-")));
    const { jwt } = await platform.databases.createToken(name, { expiration: "2w", authorization: "full-access" });
    const [http, socket] = ["http", "ws"].map((scheme) => connect(t, hostname, jwt, scheme));
    await http.execute("INSERT INTO note (text) SELECT value FROM json_each('[1, 2, 3]')");
    const before = (await platform.databases.usage(name)).usage;
    assert.equal((await socket.execute("SELECT sum(id) FROM note")).rows[0][0], 6);
    const { usage } = await platform.databases.usage(name, { from: new Date(Date.now() - 7_200_000) });
    assert.deepEqual(usage, { rows_read: before.rows_read + 3, rows_written: 3, storage_bytes: 8192 });

    await platform.databases.rotateTokens(name);
    for (const client of [http, socket]) await errorOf(client.execute("SELECT 1"));
    const reader = connect(t, hostname, (await platform.databases.createToken(name, { authorization: "read-only" })).jwt);
    assert.equal((await reader.execute("SELECT * FROM note")).rows.length, 3);
    assert.match((await errorOf(reader.execute("DELETE FROM note"))).message, /read-only/);

    assert.deepEqual(await platform.databases.delete(name), { database: name });
    await errorOf(reader.execute("SELECT 1"));
    assert.equal((await errorOf(platform.databases.get(name))).status, 404);
});

test("a database is created from another one as it was at a time", async (t) => {
    const open = async ({ name, hostname }) => connect(t, hostname, (await platform.databases.createToken(name)).jwt);
    const source = await open(await platform.databases.create("tenant-2", { seed }));
    await source.execute("INSERT INTO note (text) VALUES ('kept')");
    await sleep(1100);
    const timestamp = new Date();
    await sleep(50);
    await source.execute("DELETE FROM note");
    orion("db", "label", "tenant-2", "plan=pro", "--url", server, "--token", admin);
    const copy = await platform.databases.create("tenant-3", { seed: { type: "database", name: "tenant-2", timestamp } });
    assert.equal((await (await open(copy)).execute("SELECT text FROM note")).rows[0].text, "kept");
    assert.match(orion("db", "list", "--url", server, "--token", provisioner), /tenant-3 .* plan=pro/);
});

test("what cannot be honored is refused, and creates nothing", async () => {
    await platform.databases.create("tenant-4");
    for (const [name, options, status, message] of [
        ["tenant-4", {}, 409, /exists/],
        ["other", {}, 403, /names start with "tenant-"/],
        ["tenant-5", { seed: { type: "database", name: "default" } }, 403, /names start with/],
        ["tenant-5", { seed: { type: "dump", url: `${server}/dump` } }, 400, /downloads nothing/],
        ["tenant-5", { is_schema: true }, 400, /is_schema/],
    ]) {
        const error = await errorOf(platform.databases.create(name, options));
        assert.equal(error.status, status, error.message);
        assert.match(error.message, message);
    }
    assert.equal((await errorOf(platform.databases.get("tenant-5"))).status, 404);
    assert.deepEqual((await platform.groups.list()).map((group) => group.name), ["default"]);
});

test("the configuration blocks writes and protects against a delete", async (t) => {
    const { name, hostname } = await platform.databases.create("tenant-6", { seed });
    const tenant = connect(t, hostname, (await platform.databases.createToken(name)).jwt);
    const reply = await fetch(`${server}/v1/organizations/any/databases/${name}/configuration`, {
        method: "PATCH",
        headers: { authorization: `Bearer ${provisioner}` },
        body: JSON.stringify({ block_writes: true, delete_protection: true, size_limit: "10mb" }),
    });
    assert.equal((await reply.json()).size_limit, "10000000");
    assert.equal((await errorOf(tenant.execute("INSERT INTO note DEFAULT VALUES"))).code, "BLOCKED");
    assert.match((await errorOf(platform.databases.delete(name))).message, /protected/);
});

test("the example of the manual runs", () => {
    // It finds the packages of this suite there.
    const app = "node_modules/.example.mjs";
    fs.copyFileSync("../../../examples/tenants/app.mjs", app);
    const env = { ORION_URL: server, ORION_AUTH_TOKEN: provisioner };
    const printed = execFileSync(process.execPath, [app], { env, encoding: "utf8" });
    assert.equal(printed, "notes: hello\nrows read: 1, rows written: 1\n");
});
