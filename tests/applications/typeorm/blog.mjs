// Synchronizes, uses and migrates a schema with TypeORM: blog.mjs URL

import assert from "node:assert/strict";
import { DataSource, EntitySchema, ILike, In, QueryFailedError } from "typeorm";

const type = process.env.DIALECT;

/** The second release of the schema has another column, a longer name and another state. */
function connect(release, migrations = []) {
    const author = new EntitySchema({
        name: "author",
        columns: {
            id: { type: "uuid", primary: true, generated: "uuid" },
            name: { type: String, length: 40 * release, unique: true, comment: "As it is printed" },
            profile: { type: type === "postgres" ? "jsonb" : "json", nullable: true },
            created: { type: Date, createDate: true },
        },
        relations: { posts: { type: "one-to-many", target: "post", inverseSide: "author", cascade: true } },
    });
    const post = new EntitySchema({
        name: "post",
        columns: {
            id: { type: Number, primary: true, generated: true },
            title: { type: String },
            state: { type: "enum", enum: ["draft", "live", "hidden"].slice(0, release + 1), default: "draft" },
            price: { type: "decimal", precision: 8, scale: 2, default: 0 },
            isPinned: { type: Boolean, default: false },
            version: { type: Number, version: true },
            updated: { type: Date, updateDate: true },
            deleted: { type: Date, deleteDate: true, nullable: true },
            ...(release > 1 && { views: { type: Number, default: 7 } }),
        },
        indices: [{ columns: ["state", "title"] }],
        checks: [{ expression: "price >= 0" }],
        relations: {
            author: { type: "many-to-one", target: "author", inverseSide: "posts", onDelete: "CASCADE" },
            tags: { type: "many-to-many", target: "tag", joinTable: true },
        },
    });
    const tag = new EntitySchema({
        name: "tag",
        columns: { name: { type: String, primary: true }, uses: { type: Number } },
    });
    return new DataSource({ type, url: process.argv[2], entities: [author, post, tag], migrations }).initialize();
}

const changes = (source) => source.driver.createSchemaBuilder().log();
const drift = async (source) => (await changes(source)).upQueries.map(({ query }) => query);

const first = await connect(1);
await first.synchronize();
assert.deepEqual(await drift(first), []);

const [authors, posts, tags] = ["author", "post", "tag"].map((name) => first.getRepository(name));
await tags.insert([{ name: "sql", uses: 1 }, { name: "tea", uses: 1 }]);
await tags.upsert({ name: "sql", uses: 2 }, ["name"]);
const ann = await authors.save({
    name: "Ann",
    profile: { languages: ["en"] },
    posts: [{ title: "Joins", price: 2.5, state: "live", tags: [{ name: "sql" }] }, { title: "Keys", price: 1 }],
});
await assert.rejects(authors.insert({ name: "Ann" }), QueryFailedError);
await assert.rejects(first.transaction(async (manager) => {
    await manager.findOne("post", { where: { title: "Keys" }, lock: { mode: "pessimistic_write" } });
    await manager.delete("post", { title: In(["Joins", "Keys"]) });
    throw new RangeError("roll back");
}), RangeError);

const page = { relations: { author: true, tags: true }, order: { title: "ASC" }, take: 1 };
const [[joins], count] = await posts.findAndCount(page);
assert.deepEqual([count, joins.price, joins.author.profile, joins.tags[0].uses], [2, "2.50", { languages: ["en"] }, 2]);
assert.equal(await posts.sum("price"), 3.5);
await posts.softDelete({ title: ILike("KEY%") });
assert.equal(await posts.count(), 1);
await first.destroy();

// These are the statements that `migration:generate` writes into a file.
const planner = await connect(2);
const { upQueries } = await changes(planner);
await planner.destroy();
class Second1700000000000 {
    async up(runner) {
        for (const { query, parameters } of upQueries) await runner.query(query, parameters);
    }
}
const second = await connect(2, [Second1700000000000]);
// TypeORM changes the length of a column by dropping it and adding it again, which needs an empty table.
await second.manager.update("post", { title: In(["Joins", "Keys"]) }, { author: null });
await second.manager.delete("author", ann.id);
assert.equal((await second.runMigrations()).length, 1);
assert.deepEqual(await drift(second), []);
assert.equal((await second.manager.findOneBy("post", { state: "live" })).views, 7);
await second.destroy();

const third = await connect(1);
await third.synchronize();
assert.deepEqual(await drift(third), []);
await third.dropDatabase();
assert.equal(await third.createQueryRunner().hasTable("post"), false);
await third.destroy();
