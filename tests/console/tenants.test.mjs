// The pages for many tenants, on one node. Every name and value that can have markup has some.

import assert from "node:assert/strict";
import fs from "node:fs";
import { after, afterEach, before, test } from "node:test";
import { ROOT, browser, inspect, open, pageErrors } from "./browser.mjs";
import { alert, column, follow, go, heading, press, run, sees } from "./browser.mjs";
import { freeAddresses, orion, startNode, stopServers, until, work } from "./servers.mjs";

const MARKUP = "<img src=x onerror=alert(1)>";
const TABLE = `"${MARKUP}"`;
const TENANTS = ["acme", "globex", "initech", "umbrella"].map((name) => `t-${name}`);

let node, admin, page;

const db = (...args) => orion("db", ...args, "--url", node.url, "--token", admin);
const sql = (database, text, token = admin) =>
    orion("cli", `${node.url}/${database}/`, "--token", token, "--mode", "list", "-e", text).trim();
const names = () => page.locator("td:first-child > a").allTextContents();
const shown = (name) => page.getByRole("region", { name, exact: true }).locator("pre").textContent();

async function confirm(name) {
    page.once("dialog", (dialog) => dialog.accept());
    await press(page, name);
}

async function signIn(token) {
    const own = await open(`${node.url}${ROOT}/login#token=${token}`);
    await sees(own, "Sign out");
    return own;
}

function migrate(file, text, ...options) {
    fs.mkdirSync(`${work}/migrations`, { recursive: true });
    fs.writeFileSync(`${work}/migrations/${file}`, text);
    db("migrate", "--prefix", "t-", "migrations", ...options);
}

before(async () => {
    orion("token", "keys");
    orion("token", "keys", "server");
    const [postgres, redis] = await freeAddresses(2);
    node = await startNode("tenants", {
        auth: { public_key_files: ["orion-token.pub"], signing_key_file: "server.key" },
        postgres: { listen: postgres },
        redis: { listen: redis },
        webhooks: { urls: ["http://127.0.0.1:9/"] },
    });
    admin = orion("token", "create", "--admin");
    TENANTS.forEach((name) => db("create", name));
    migrate(
        "1_<b>.sql",
        `CREATE TABLE users (id INTEGER PRIMARY KEY, email TEXT);
        CREATE TABLE ${TABLE} (user REFERENCES users ON DELETE CASCADE, ${TABLE});
        INSERT INTO users VALUES (1, 'ada@example.com');`,
    );
    sql("t-globex", `INSERT INTO ${TABLE} VALUES (1, '${MARKUP}'), (1, hex(randomblob(30000)))`);
    sql("t-initech", "INSERT INTO users VALUES (2, NULL)");
    db("label", "t-acme", "plan=pro", "note=<b>");
    db("block", "t-umbrella", "--reason", MARKUP);
    db("branch", "t-globex", "preview");
    page = await signIn(admin);
});

afterEach(async () => {
    assert.deepEqual(pageErrors.splice(0), []);
    assert.equal(await page.locator("main img, main b").count(), 0);
});
after(() => browser.close().finally(stopServers));

test("the list shows, filters and sorts by what tells tenants apart", async () => {
    await follow(page, "Databases");
    await sees(page, "1_<b>.sql");
    await sees(page, "note=<b>");
    await inspect(page, "tenants");
    for (const [query, expected] of [
        ["labels=plan=pro", ["t-acme"]],
        ["kind=Blocked", ["t-umbrella"]],
        ["parent=t-globex", ["preview"]],
        ["schema=1_<b>.sql&kind=No branches", TENANTS],
    ]) {
        await go(page, `/databases?${query}`);
        await page.getByRole("heading", { name: "Databases", exact: true }).waitFor();
        await page.getByText("still being read").waitFor({ state: "detached" });
        assert.deepEqual(await names(), expected, query);
    }
    await page.getByLabel("Order").selectOption("Largest first");
    await press(page, "Search");
    await until("the largest is first", async () => (await names())[0] === "t-globex");
});

test("a branch is shown in its tree, compared, given a time to live and reset", async () => {
    sql("preview", `ALTER TABLE users ADD COLUMN ${TABLE}`);
    db("branch", "preview", "preview-2");
    await go(page, "/databases/preview/branch");
    assert.equal(await page.locator(".tree li li li a").first().textContent(), "preview-2");
    await page.getByLabel("New time to live").fill("7d");
    await confirm("Set time to live");
    await sees(page, "expires");
    await inspect(page, "branches");
    await follow(page, "Schema difference");
    assert.equal(await page.locator("ins").textContent(), TABLE);
    await inspect(page, "diff");
    await follow(page, "Schemas");
    await until("the drift is shown", async () => (await page.reload(), (await column(page, 3)).includes("2")));
    await inspect(page, "schemas");
    await go(page, "/databases/preview/branch");
    await confirm("Reset to parent");
    await until("it is reset", () => !sql("preview", "SELECT sql FROM sqlite_schema WHERE name = 'users'").includes("img"));
});

test("a rehearsal shows its findings, and a rollout is resumed", async () => {
    const rebuild = `CREATE TABLE new (id INTEGER PRIMARY KEY, email TEXT NOT NULL);
        INSERT INTO new SELECT * FROM users; DROP TABLE users; ALTER TABLE new RENAME TO users;
        REPLACE INTO users SELECT * FROM users;`;
    assert.throws(() => migrate("2.sql", rebuild, "--rehearse", "--name", "trial"), /1 of 4 databases would fail/);
    migrate("2.sql", "CREATE TABLE notes (x);", "--name", "notes", "--wave", "note=<b>", "--pause-between-waves");
    await follow(page, "Rollouts");
    await sees(page, "loses data");
    await inspect(page, "rollouts");
    await follow(page, "trial");
    await sees(page, `table "${MARKUP}" loses rows`);
    await inspect(page, "rehearsal");
    await go(page, "/rollouts/notes");
    await sees(page, "wave 1 (note=<b>) is finished");
    await inspect(page, "rollout");
    await press(page, "Resume");
    await sees(page, "completed");
    assert.equal(sql("t-globex", "SELECT count(*) FROM notes"), "0");
});

test("a cell is edited in place, and a foreign key leads to its row", async () => {
    await go(page, "/databases/t-globex/data");
    await page.getByRole("link", { name: MARKUP }).first().click();
    await page.locator("body:not(.loading)").waitFor();
    const cell = page.locator("td[data-column]", { hasText: "onerror" });
    await cell.dblclick();
    await page.getByLabel(`Value of ${MARKUP}`).fill(`${MARKUP}!`);
    await inspect(page, "cell");
    await page.keyboard.press("Enter");
    await page.locator("textarea").waitFor({ state: "detached" });
    assert.equal(sql("t-globex", `SELECT ${TABLE} FROM ${TABLE} WHERE rowid = 1`), `${MARKUP}!`);
    sql("t-globex", `UPDATE ${TABLE} SET ${TABLE} = 'other' WHERE rowid = 1`);
    await cell.dblclick();
    await page.keyboard.type("late\n");
    assert.match(await alert(page), /has changed/);
    await page.getByTitle("Show the row in users").first().click();
    await sees(page, "ada@example.com");
});

test("the editor highlights its text", async () => {
    await follow(page, "SQL");
    assert.deepEqual(await run(page, `SELECT '${MARKUP}', 42 -- ${MARKUP}`), [MARKUP, "42"]);
    assert.deepEqual(await page.locator(".sql-keyword, .sql-string").allTextContents(), ["SELECT", `'${MARKUP}'`]);
});

test("actions are listed with their last errors, and paused", async () => {
    db("set-changes", "t-acme", "on");
    db("procedures", "set", "t-acme", "add", `INSERT INTO users (id) VALUES (1) -- ${MARKUP}`, "--description", MARKUP);
    db("schedules", "set", "t-acme", "nightly", "--procedure", "add", "--cron", "0 3 * * *");
    db("webhooks", "set", "t-acme", "crm", "http://127.0.0.1:9/in");
    sql("t-acme", "INSERT INTO notes VALUES (1)");
    await go(page, "/databases/t-acme/actions");
    await until("the error is shown", async () => (await page.reload(), /connect|refused/i.test((await column(page, 3)).join())));
    await press(page, "Pause nightly");
    await sees(page, "paused");
    await inspect(page, "actions");
});

test("usage is drawn against the quota", async () => {
    db("set-quotas", "t-acme", "--rows-read-per-month", "1000");
    await follow(page, "Usage");
    await sees(page, "of 1,000");
    await inspect(page, "quota");
});

test("a token is limited to tables and revoked, and each protocol has its connection string", async () => {
    await follow(page, "Connect");
    await page.getByLabel("Tables").fill("notes");
    await press(page, "Create token");
    const token = await shown("Token");
    assert.equal(await shown("Redis"), `redis://t-acme:${token}@127.0.0.1:${new URL(await shown("Redis")).port}`);
    assert.match(await shown("PostgreSQL"), /^postgresql:\/\/orion:.+\/t-acme\?/);
    assert.equal(sql("t-acme", "SELECT count(*) FROM notes", token), "1");
    assert.throws(() => sql("t-acme", "SELECT count(*) FROM users", token), /users/);
    await inspect(page, "tokens");
    const limited = await signIn(token);
    await go(limited, "/databases/t-acme/sql");
    assert.deepEqual(await run(limited, "SELECT count(*) FROM notes"), ["1"]);
    await confirm("Revoke all tokens");
    await sees(page, "is revoked");
    assert.throws(() => sql("t-acme", "SELECT 1", token), /token/);
});

test("a provisioner sees and manages its own databases", async () => {
    page = await signIn(orion("token", "create", "--provisioner", "t-"));
    await heading(page, "Databases");
    assert.deepEqual(await names(), TENANTS);
    await inspect(page, "provisioner");
    await follow(page, "t-acme");
    for (const tab of ["Data", "Schema", "Actions", "Connect", "Usage", "Insights", "Branches", "Restore", "Settings", "Schemas"]) {
        await follow(page, tab);
        assert.deepEqual(await page.getByRole("alert").allTextContents(), [], tab);
    }
    await go(page, "/databases/t-globex/branch");
    assert.doesNotMatch(await page.locator("main").textContent(), /preview/);
    await go(page, "/databases/preview");
    assert.match(await alert(page), /token/);
});
