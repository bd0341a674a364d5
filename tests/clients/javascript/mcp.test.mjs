// The MCP endpoint with the official client.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Client, StreamableHTTPClientTransport } from "@modelcontextprotocol/client";
import { connect } from "./support.mjs";

async function assistant(t, options) {
    const db = await connect(t);
    await db.executeMultiple(`
        CREATE TABLE "the users" (id INTEGER PRIMARY KEY, name TEXT);
        CREATE INDEX by_name ON "the users" (name);
        CREATE VIRTUAL TABLE notes USING fts5(body);
        INSERT INTO "the users" VALUES (1, 'Ada'), (2, 'Bo'), (3, NULL)`);
    const client = new Client({ name: "test", version: "1" }, options);
    await client.connect(new StreamableHTTPClientTransport(new URL("mcp", db.databaseUrl)));
    t.after(() => client.close());
    const call = async (name, args) => {
        const result = await client.callTool({ name, arguments: args });
        return result.isError ? result.content[0].text : result.structuredContent;
    };
    return { client, call, db };
}

for (const mode of ["legacy", "auto"]) {
    test(`the client lists the tools and queries (${mode} negotiation)`, async (t) => {
        const { client, call } = await assistant(t, { versionNegotiation: { mode } });
        const { tools } = await client.listTools();
        assert.deepEqual(
            tools.map((tool) => tool.name),
            ["list_tables", "describe_schema", "query", "explain", "summarize_table", "search_vectors", "search_text", "query_past"],
        );
        assert.ok(tools.every((tool) => tool.annotations.readOnlyHint));
        const sql = 'SELECT * FROM "the users" WHERE id > ? ORDER BY id DESC;';
        assert.deepEqual(await call("query", { sql, args: [1] }), {
            columns: ["id", "name"],
            rows: [[3, null], [2, "Bo"]],
            truncated: false,
        });
    });
}

test("the tools describe the schema, a plan and a table", async (t) => {
    const { call } = await assistant(t);
    assert.deepEqual((await call("list_tables")).tables, [
        { name: "notes", type: "virtual" },
        { name: "the users", type: "table" },
    ]);
    assert.equal((await call("describe_schema")).statements.length, 3);
    assert.match((await call("describe_schema", { table: "The Users" })).statements[1], /INDEX by_name/);
    const { plan } = await call("explain", { sql: 'SELECT id FROM "the users" WHERE name = ?', args: ["Bo"] });
    assert.match(plan[0].detail, /INDEX by_name/);
    const summary = await call("summarize_table", { table: "the users" });
    assert.equal(summary.row_count, 3);
    assert.deepEqual(summary.columns[1], { name: "name", type: "TEXT", nulls: 1, distinct: 2, min: "Ada", max: "Bo" });
    assert.deepEqual(summary.first_rows[0], [1, "Ada"]);
});

test("resources and prompts carry the schema", async (t) => {
    const { client } = await assistant(t);
    const { resources } = await client.listResources();
    assert.deepEqual(resources.map((resource) => resource.name), ["schema", "notes", "the users"]);
    const [schema] = (await client.readResource({ uri: resources[0].uri })).contents;
    assert.match(schema.text, /CREATE INDEX by_name/);
    const [table] = (await client.readResource({ uri: resources[2].uri })).contents;
    assert.equal(JSON.parse(table.text).row_count, 3);
    await assert.rejects(client.readResource({ uri: "orion://tables/absent" }), /no resource/);
    assert.deepEqual((await client.listPrompts()).prompts.map((prompt) => prompt.name), ["explore", "ask", "tune"]);
    const { messages } = await client.getPrompt({ name: "ask", arguments: { question: "Who is first?" } });
    assert.equal(messages[0].content.resource.text, schema.text);
    assert.match(messages[1].content.text, /Who is first\?$/);
    await assert.rejects(client.getPrompt({ name: "ask" }), /question/);
});

test("the tools search vectors and text", async (t) => {
    const { call, db } = await assistant(t);
    await db.executeMultiple(`
        INSERT INTO notes VALUES ('green tea'), ('black coffee, no "sugar"');
        CREATE TABLE doc (title TEXT, e F32_BLOB(2));
        INSERT INTO doc VALUES ('far', vector32('[9, 0]')), ('near', vector32('[1, 1]')), ('none', NULL)`);
    const search = async (more) => {
        const { rows } = await call("search_vectors", { table: "doc", column: "e", vector: [1, 0], ...more });
        return rows.map(([, title]) => title);
    };
    assert.deepEqual(await search(), ["far", "near"]);
    await db.execute("CREATE INDEX \"it's\" ON doc (libsql_vector_idx(e, 'type=ivf', 'metric=l2'))");
    assert.deepEqual(await search(), ["near", "far"]);
    assert.deepEqual(await search({ where: "title != 'near'", limit: 1 }), ["far"]);
    assert.match(await call("search_vectors", { table: "doc", column: "e", vector: [1] }), /dimensions/);
    const { rows } = await call("search_text", { table: "notes", text: 'NOT "sugar' });
    assert.deepEqual(rows.map(([rowid]) => rowid), [2]);
    assert.match(await call("search_text", { table: "doc", text: "tea" }), /not a full-text table/);
});

test("results are bounded, and errors name their cause", async (t) => {
    const { call } = await assistant(t);
    const endless = await call("query", { sql: "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT i FROM n" });
    assert.deepEqual([endless.rows.length, endless.truncated], [100, true]);
    assert.deepEqual((await call("query", { sql: "SELECT zeroblob(9999), 1e999" })).rows, [
        [{ type: "blob", bytes: 9999 }, { type: "float", value: "inf" }],
    ]);
    assert.deepEqual((await call("query", { sql: "PRAGMA user_version" })).rows, [[0]]);
    assert.match(await call("query", { sql: "SELECT nope" }), /no such column: nope/);
    assert.match(await call("query", { sql: "DELETE FROM notes" }), /read-?only/i);
    assert.match(await call("query", {}), /missing field `sql`/);
    assert.match(await call("summarize_table", { table: 'x"; --' }), /no such table/);
    assert.match(await call("execute", { sql: "DELETE FROM notes" }), /mcp\.allow_writes/);
    await assert.rejects(call("nope"), /no tool/);
});
