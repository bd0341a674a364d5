// Migration tools rebuild a parent table, and the rows that refer to it must survive.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import knex from "knex";
import BetterSqlite3Client from "knex/lib/dialects/better-sqlite3/index.js";
import { Kysely, sql } from "kysely";
import { Migrator } from "kysely/migration";
import { LibsqlDialect } from "kysely-libsql";
import Libsql from "libsql";
import { connect, errorOf } from "./support.mjs";

const ROWS = [
    "INSERT INTO author (id, name, age) VALUES (1, 'Ann', 40), (2, 'Bob', 50)",
    "INSERT INTO book (id, author) VALUES (10, 1), (11, 2)",
    "INSERT INTO review (id, author) VALUES (20, 2)",
];

async function library(t) {
    const client = await connect(t);
    await client.batch([
        "CREATE TABLE author (id INTEGER PRIMARY KEY, name TEXT, age INTEGER)",
        "CREATE TABLE book (id INTEGER PRIMARY KEY, author INTEGER REFERENCES author (id) ON DELETE CASCADE)",
        "CREATE TABLE review (id INTEGER PRIMARY KEY, author INTEGER REFERENCES author (id) ON DELETE SET NULL)",
        ...ROWS,
    ]);
    return client;
}

async function rows(client, query) {
    return (await client.execute(query)).rows.map((row) => Array.from(row));
}

/** Checks the new columns of `author`, that its children are there, and that their actions still work. */
async function assertRebuilt(client, columns) {
    assert.deepEqual(await rows(client, `SELECT name, "notnull" FROM pragma_table_info('author') WHERE pk = 0`), columns);
    const children = "SELECT id, author FROM book UNION ALL SELECT id, author FROM review ORDER BY id";
    assert.deepEqual(await rows(client, children), [[10, 1], [11, 2], [20, 2]]);
    await client.execute("DELETE FROM author WHERE id = 2");
    assert.deepEqual(await rows(client, children), [[10, 1], [20, null]]);
}

test("Kysely's Migrator rebuilds a parent table", async (t) => {
    const client = await library(t);
    const db = new Kysely({ dialect: new LibsqlDialect({ url: client.databaseUrl }) });
    t.after(() => db.destroy());
    const up = async (migration) => {
        const { schema } = migration;
        await schema
            .createTable("author_new")
            .addColumn("id", "integer", (column) => column.primaryKey())
            .addColumn("name", "text", (column) => column.notNull())
            .execute();
        await sql`INSERT INTO author_new SELECT id, name FROM author`.execute(migration);
        await schema.dropTable("author").execute();
        await schema.alterTable("author_new").renameTo("author").execute();
    };
    const provider = { getMigrations: async () => ({ "001_rebuild": { up } }) };
    const { error, results } = await new Migrator({ db, provider }).migrateToLatest();
    assert.ifError(error);
    assert.deepEqual(results.map((result) => result.status), ["Success"]);
    await assertRebuilt(client, [["name", 1]]);
});

/** Knex's dialect for better-sqlite3, on the `libsql` package, which has the same API and takes a URL. */
class LibsqlClient extends BetterSqlite3Client {
    _driver() {
        return Libsql;
    }
}

for (const inTransaction of [false, true]) {
    test(`Knex drops a column of a parent table ${inTransaction ? "in a migration" : "directly"}`, async (t) => {
        const client = await library(t);
        const db = knex({ client: LibsqlClient, connection: { filename: client.databaseUrl }, useNullAsDefault: true });
        t.after(() => db.destroy());
        const up = ({ schema }) => schema.alterTable("author", (table) => table.dropColumn("age"));
        const migrationSource = {
            getMigrations: async () => ["001_drop_age"],
            getMigrationName: (name) => name,
            getMigration: () => ({ up, down: async () => {} }),
        };
        await (inTransaction ? db.migrate.latest({ migrationSource }) : up(db));
        await assertRebuilt(client, [["name", 0]]);
    });
}

/** Creates a drizzle-kit project for the client's database. `declare` sets the definition of `author.name`. */
async function drizzleProject(t, client, dialect) {
    // The schema imports drizzle-orm, so it must lie below this package.
    const here = fileURLToPath(new URL(".", import.meta.url));
    const folder = await mkdtemp(join(here, "drizzle-kit-"));
    t.after(() => rm(folder, { recursive: true }));
    const config = { dialect, schema: "schema.ts", out: "out", dbCredentials: { url: client.databaseUrl } };
    await writeFile(join(folder, "drizzle.config.json"), JSON.stringify(config));
    const declare = (name) =>
        writeFile(
            join(folder, "schema.ts"),
            `import { integer, sqliteTable, text } from "drizzle-orm/sqlite-core";
            const id = () => integer("id").primaryKey();
            export const author = sqliteTable("author", { id: id(), name: ${name}, age: integer("age") });
            const child = (name, onDelete) =>
                sqliteTable(name, { id: id(), author: integer("author").references(() => author.id, { onDelete }) });
            export const book = child("book", "cascade");
            export const review = child("review", "set null");`,
        );
    const run = (...args) => promisify(execFile)(join(here, "node_modules/.bin/drizzle-kit"), args, { cwd: folder });
    return { folder, declare, run };
}

const NULLABLE = `text("name")`;
const REQUIRED = `text("name").notNull().default("unknown")`;

async function assertNameIsRequired(client) {
    await assertRebuilt(client, [["name", 1], ["age", 0]]);
    const error = await errorOf(client.execute("INSERT INTO author (name) VALUES (NULL)"));
    assert.match(error.message, /NOT NULL constraint failed: author\.name/);
    await client.execute("INSERT INTO author (id) VALUES (3)");
    assert.deepEqual(await rows(client, "SELECT id, name FROM author"), [[1, "Ann"], [3, "unknown"]]);
}

// The dialect `sqlite` rebuilds the table, and `turso` sends libSQL's ALTER COLUMN.
for (const [dialect, statement] of [["sqlite", /DROP TABLE `author`/], ["turso", /ALTER COLUMN "name" TO/]]) {
    test(`drizzle-kit push changes a column of a parent table in the dialect ${dialect}`, async (t) => {
        const client = await connect(t);
        const { declare, run } = await drizzleProject(t, client, dialect);
        await declare(NULLABLE);
        await run("push", "--force");
        await client.batch(ROWS);
        await declare(REQUIRED);
        assert.match((await run("push", "--force", "--verbose")).stdout, statement);
        await assertNameIsRequired(client);
        assert.match((await run("push", "--force")).stdout, /No changes detected/);
    });
}

test("drizzle-kit generate and migrate change a column in the dialect turso", async (t) => {
    const client = await connect(t);
    const { folder, declare, run } = await drizzleProject(t, client, "turso");
    await declare(NULLABLE);
    await run("generate", "--name=tables");
    await run("migrate");
    await client.batch(ROWS);
    await declare(REQUIRED);
    await run("generate", "--name=required");
    assert.match(await readFile(join(folder, "out/0001_required.sql"), "utf8"), /ALTER COLUMN "name" TO/);
    await run("migrate");
    await assertNameIsRequired(client);
});
