// Uses arangojs at its default settings, and prints what it has read.
import { Database, aql } from "arangojs";

const { ARANGO_URL: url, ARANGO_DATABASE: databaseName, ARANGO_PASSWORD: password } = process.env;
const db = new Database({ url, databaseName, auth: { username: "root", password } });

const books = await db.createCollection("books");
await books.ensureIndex({ type: "persistent", fields: ["year"], unique: true });
await books.saveAll(Array.from({ length: 25 }, (_, year) => ({ _key: `b${year}`, year })));
const duplicate = await books.save({ year: 3 }).catch((error) => error.errorNum);
const { new: changed } = await books.update("b1", { title: "é" }, { returnNew: true });
await books.remove("b2");

const cursor = await db.query(aql`FOR b IN ${books} FILTER b.year >= ${1} SORT b.year RETURN b.year`, { batchSize: 10 });
const years = await cursor.all();

const graph = await db.createGraph("series", [{ collection: "sequels", from: ["books"], to: ["books"] }]);
await graph.edgeCollection("sequels").save({ _from: "books/b0", _to: "books/b1" });
const sequel = await (await db.query(aql`FOR b IN OUTBOUND "books/b0" GRAPH "series" RETURN b.title`)).next();

console.log(years.length, duplicate, changed.year, sequel, await books.documentExists("b2"), await db.exists());
db.close();
