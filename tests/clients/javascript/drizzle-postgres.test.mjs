// Drizzle on node-postgres, in PostgreSQL's dialect.

import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync, mkdirSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { and, eq, gte, ilike, relations, sql } from "drizzle-orm";
import { drizzle } from "drizzle-orm/node-postgres";
import { migrate } from "drizzle-orm/node-postgres/migrator";
import { boolean, integer, jsonb, numeric, pgTable, serial, text, timestamp } from "drizzle-orm/pg-core";
import { createDatabase } from "./support.mjs";

const { generateDrizzleJson, generateMigration } = createRequire(import.meta.url)("drizzle-kit/api");

const users = pgTable("users", {
    id: serial().primaryKey(),
    name: text().notNull().unique(),
    admin: boolean(),
    tags: text().array(),
    made: timestamp({ withTimezone: true }).defaultNow(),
});
const orders = pgTable("orders", {
    id: integer().primaryKey().generatedAlwaysAsIdentity(),
    user: integer().references(() => users.id, { onDelete: "cascade" }),
    price: numeric({ precision: 8, scale: 2 }).default("7"),
    extra: jsonb(),
});
const schema = {
    users,
    orders,
    ofUsers: relations(users, ({ many }) => ({ orders: many(orders) })),
    ofOrders: relations(orders, ({ one }) => ({ owner: one(users, { fields: [orders.user], references: [users.id] }) })),
};

/** Writes the migration that drizzle-kit generates for the schema. */
async function migrations(t) {
    const folder = mkdtempSync(join(tmpdir(), "drizzle-"));
    t.after(() => rmSync(folder, { recursive: true }));
    const statements = await generateMigration(generateDrizzleJson({}), generateDrizzleJson(schema));
    mkdirSync(join(folder, "meta"));
    writeFileSync(join(folder, "meta/_journal.json"), JSON.stringify({ entries: [{ when: 1, tag: "first" }] }));
    writeFileSync(join(folder, "first.sql"), statements.join("--> statement-breakpoint\n"));
    return folder;
}

for (const [member, address] of process.env.ORION_POSTGRES.split(" ").entries()) {
    test(`member ${member}: Drizzle migrates, writes and reads`, async (t) => {
        const { name } = await createDatabase(process.env.ORION_GROUP_URL);
        const connection = { connectionString: `postgresql://test@${address}/${name}`, options: "-c orion.dialect=postgres" };
        const db = drizzle({ connection, schema });
        t.after(() => db.$client.end());
        const migrationsFolder = await migrations(t);
        await migrate(db, { migrationsFolder });
        await migrate(db, { migrationsFolder });

        const since = new Date(Date.now() - 60_000);
        await db.transaction(async (tx) => {
            const [ann] = await tx.insert(users).values([{ name: "Ann", tags: ["a b"] }, { name: "Bob" }]).returning();
            await tx.insert(orders).values([{ user: ann.id, extra: { n: 1 } }, { user: ann.id, price: "2.5" }]);
        });
        await db.insert(users).values({ name: "Bob" }).onConflictDoUpdate({ target: users.name, set: { admin: true } });
        const found = await db
            .select({ id: users.id, admin: sql`coalesce(${users.admin}, false)`, tags: users.tags })
            .from(users)
            .where(and(ilike(users.name, "a%"), gte(users.made, since)));
        assert.deepEqual(found, [{ id: 1, admin: false, tags: ["a b"] }]);

        const nested = await db.query.users.findMany({
            columns: { name: true, admin: true },
            with: { orders: { columns: { id: true, extra: true }, orderBy: orders.id } },
            orderBy: users.id,
        });
        assert.deepEqual(nested, [
            { name: "Ann", admin: null, orders: [{ id: 1, extra: { n: 1 } }, { id: 2, extra: null }] },
            { name: "Bob", admin: true, orders: [] },
        ]);
        assert.deepEqual(await db.select({ price: orders.price }).from(orders).orderBy(orders.id).offset(1), [{ price: "2.50" }]);
        await db.delete(users).where(eq(users.id, 1));
        assert.equal(await db.$count(orders), 0);
    });
}
