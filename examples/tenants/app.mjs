// A notes service with a database for each tenant. See docs/use/tenants.md.
//
//   npm install @libsql/client @tursodatabase/api
//   ORION_URL=http://127.0.0.1:8091 ORION_AUTH_TOKEN=<a provisioner's token> node app.mjs

import { createClient } from "@libsql/client";
import { createClient as createPlatform } from "@tursodatabase/api";

const server = new URL(process.env.ORION_URL);
const platform = createPlatform({ org: "notes", token: process.env.ORION_AUTH_TOKEN, baseUrl: `${server.origin}/v1/` });

/**
 * Creates a tenant's database, and returns the settings with which the tenant connects.
 * @param {string} tenant
 */
async function signUp(tenant) {
    const seed = { type: "database", name: "notes-template" };
    const { name, hostname } = await platform.databases.create(`tenant-${tenant}`, { group: "default", seed });
    const { jwt } = await platform.databases.createToken(name, { expiration: "30d" });
    return { url: `${server.protocol}//${hostname}`, authToken: jwt };
}

const db = createClient(await signUp("ada"));
await db.execute({ sql: "INSERT INTO note (text) VALUES (?)", args: ["hello"] });
console.log("notes:", (await db.execute("SELECT text FROM note")).rows.map((row) => row.text).join(", "));
db.close();

const { usage } = await platform.databases.usage("tenant-ada");
console.log(`rows read: ${usage.rows_read}, rows written: ${usage.rows_written}`);
await platform.databases.delete("tenant-ada");
