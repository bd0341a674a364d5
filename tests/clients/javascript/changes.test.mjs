// The change feed with a standard EventSource client.

import assert from "node:assert/strict";
import { on, once } from "node:events";
import { test } from "node:test";
import { EventSource } from "eventsource";
import { connect } from "./support.mjs";

test("an EventSource receives each change as a message", { timeout: 60_000 }, async (t) => {
    const db = await connect(t);
    await db.executeMultiple("CREATE TABLE t (id INTEGER PRIMARY KEY, v); PRAGMA change_feed = on");
    const source = new EventSource(new URL("changes?table=t", db.databaseUrl));
    t.after(() => source.close());
    const messages = on(source, "message");
    const [position] = await once(source, "position");
    assert.match(position.lastEventId, /^0-\d+$/);
    const [inserted] = await db.batch(["INSERT INTO t VALUES (7, 'a')", "UPDATE t SET v = 0.5"], "write");
    assert.deepEqual([inserted.rowsAffected, inserted.lastInsertRowid], [1, 7n]);
    const events = [];
    for await (const [message] of messages) {
        events.push(JSON.parse(message.data));
        if (events.at(-1).last) break;
    }
    assert.deepEqual(events.map((event) => [event.op, event.old, event.new]), [
        ["insert", undefined, { id: 7, v: "a" }],
        ["update", { id: 7, v: "a" }, { id: 7, v: 0.5 }],
    ]);
});
