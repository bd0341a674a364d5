// Prepares, writes a batch, reads in pages, fails a condition, and reads the schema.
import process from "node:process";
import cassandra from "cassandra-driver";

const { PORT, KEYSPACE, PASSWORD } = process.env;
const credentials = { username: "me", password: PASSWORD };
const client = new cassandra.Client({ contactPoints: [`127.0.0.1:${PORT}`], localDataCenter: "datacenter1", keyspace: KEYSPACE, credentials });
await client.execute("CREATE TABLE events (day text, n int, tags set<text>, PRIMARY KEY (day, n)) WITH CLUSTERING ORDER BY (n DESC)");
const query = "INSERT INTO events (day, n, tags) VALUES (?, ?, ?)";
await client.batch(Array.from({ length: 25 }, (_, n) => ({ query, params: ["mon", n, ["a"]] })), { prepare: true });
const rows = await Array.fromAsync(await client.execute("SELECT n FROM events WHERE day = :day", { day: "mon" }, { prepare: true, fetchSize: 10 }));
const again = await client.execute(`${query} IF NOT EXISTS`, ["mon", 1, ["b"]], { prepare: true });
const table = await client.metadata.getTable(KEYSPACE, "events");
process.stdout.write(`${rows.length} rows from ${rows[0].n}, applied ${again.wasApplied()}, ${table.columns.length} columns\n`);
await client.shutdown();
