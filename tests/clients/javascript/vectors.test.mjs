// Vector search as an application written for libSQL uses it.

import assert from "node:assert/strict";
import { test } from "node:test";
import { connect } from "./support.mjs";

test("vector_top_k finds the nearest rows, and follows changes", async (t) => {
    const client = await connect(t);
    await client.batch([
        "CREATE TABLE movie (title TEXT, embedding F32_BLOB(3))",
        "CREATE INDEX movie_embedding ON movie (libsql_vector_idx(embedding))",
        "INSERT INTO movie VALUES ('east', vector32('[1, 0, 0]'))",
        ["INSERT INTO movie VALUES ('north', vector32(?))", ["[0, 1, 0]"]],
        ["INSERT INTO movie VALUES ('north-east', ?)", [new Float32Array([1, 1, 0]).buffer]],
    ], "write");
    const nearest = async () => {
        const sql = `SELECT title FROM vector_top_k('movie_embedding', vector32(:query), 2) AS hit
                     JOIN movie ON movie.rowid = hit.id ORDER BY vector_distance_cos(embedding, vector32(:query))`;
        return (await client.execute(sql, { query: "[0.1, 1, 0]" })).rows.map((row) => row.title);
    };
    assert.deepEqual(await nearest(), ["north", "north-east"]);
    await client.execute("DELETE FROM movie WHERE title = 'north'");
    assert.deepEqual(await nearest(), ["north-east", "east"]);

    const { rows } = await client.execute("SELECT embedding, vector_extract(embedding) AS text FROM movie LIMIT 1");
    assert.deepEqual([...new Float32Array(rows[0].embedding)], [1, 0, 0]);
    assert.equal(rows[0].text, "[1,0,0]");
});
