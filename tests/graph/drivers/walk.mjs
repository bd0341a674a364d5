// Writes in a transaction, reads a path and a long result, and violates a constraint. The argument names the driver.
import process from "node:process";

const { default: neo4j } = await import(process.argv[2]);
const { NEO4J_URI, NEO4J_USERNAME, NEO4J_PASSWORD } = process.env;
const driver = neo4j.driver(NEO4J_URI, neo4j.auth.basic(NEO4J_USERNAME, NEO4J_PASSWORD));
await driver.verifyConnectivity();
const session = driver.session();
await session.run("CREATE CONSTRAINT FOR (p:Person) REQUIRE p.name IS UNIQUE");
const since = neo4j.types.DateTime.fromStandardDate(new Date("2020-06-01T12:00:00Z"));
const create = "CREATE (:Person {name: 'Ada'})-[:KNOWS {since: $since}]->(:Person {name: 'Bob'})";
await (session.executeWrite ?? session.writeTransaction).call(session, (transaction) => transaction.run(create, { since }));
const [{ start, relationship, end }] = (await session.run("MATCH p = ()-->() RETURN p")).records[0].get("p").segments;
const many = await session.run("UNWIND range(1, 2500) AS n RETURN n");
const refusal = await session.run("CREATE (:Person {name: 'Ada'})").catch((error) => error);
const words = [start.properties.name, relationship.type, end.properties.name, relationship.properties.since.year];
process.stdout.write(`${words.join(" ")} ${many.records.length} ${refusal.code}\n`);
await driver.close();
