// BullMQ, at the leader and at the followers.

import assert from "node:assert/strict";
import { test } from "node:test";
import { FlowProducer, Queue, QueueEvents, Worker } from "bullmq";
import { createDatabase } from "./support.mjs";

for (const [member, address] of process.env.ORION_GROUP_REDIS.split(" ").entries()) {
    test(`member ${member}: jobs run to their end`, { timeout: 120_000 }, async (t) => {
        const { name } = await createDatabase(process.env.ORION_GROUP_URL);
        const [host, port] = address.split(":");
        const options = { connection: { host, port: Number(port), username: name, password: "unused" } };
        const work = async (job) => {
            if (job.attemptsMade < (job.data.failures ?? 0)) throw new Error("not yet");
            return Object.values(await job.getChildrenValues()).reduce((a, b) => a + b, job.data.n);
        };
        const queue = new Queue("sums", options);
        const flows = new FlowProducer(options);
        const events = new QueueEvents("sums", { ...options, lastEventId: "0" });
        const worker = new Worker("sums", work, { ...options, concurrency: 2 });
        t.after(() => Promise.all([worker, events, flows, queue].map((it) => it.close())));

        const plain = await queue.add("plain", { n: 1 });
        const retried = await queue.add("retried", { n: 2, failures: 1 }, { attempts: 2, delay: 50, priority: 3 });
        const failing = await queue.add("failing", { n: 3, failures: 1 });
        const children = [4, 5].map((n) => ({ name: "child", queueName: "sums", data: { n } }));
        const flow = await flows.add({ name: "parent", queueName: "sums", data: { n: 6 }, children });
        const results = [plain, retried, flow.job].map((job) => job.waitUntilFinished(events));
        assert.deepEqual(await Promise.all(results), [1, 2, 15]);
        await assert.rejects(failing.waitUntilFinished(events), /not yet/);
        assert.deepEqual(await queue.getJobCounts("completed", "failed", "active"), { completed: 5, failed: 1, active: 0 });
    });
}
