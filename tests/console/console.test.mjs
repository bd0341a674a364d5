// One tour of the console, on three nodes behind a load balancer. The tests build on each other.

import assert from "node:assert/strict";
import { once } from "node:events";
import fs from "node:fs";
import http from "node:http";
import { after, afterEach, before, test } from "node:test";
import { ROOT, SCREENSHOTS, browser, inspect, open, pageErrors } from "./browser.mjs";
import { alert, column, downloadCsv, follow, go, heading, press, run, sees } from "./browser.mjs";
import { listen, orion, signToken, until, work } from "./servers.mjs";
import { startBalancer, startCluster, startNode, stopServers } from "./servers.mjs";

const LONG = { skip: process.env.ORION_TEST_LONG !== "1" && !SCREENSHOTS && "long" };

let nodes, admin, page, secondPage;

async function api(method, path, body, node = nodes[0]) {
    const headers = { authorization: `Bearer ${admin}`, "content-type": "application/json" };
    const response = await fetch(node.url + path, { method, headers, body: JSON.stringify(body) });
    assert.ok(response.ok, await response.clone().text());
    return response.json();
}

const execute = (sql) => ({ type: "execute", stmt: { sql } });
const db = (...args) => orion("db", ...args, "--url", nodes[0].url, "--token", admin);

/** The first value that a statement returns, read without the console. */
async function value(database, sql) {
    const { result } = await api("POST", `/${database}/v1/execute`, { stmt: { sql } });
    return result.rows[0]?.[0].value;
}

/** Signs in directly at a node, as `kubectl orion console` does through its port-forward. */
async function signIn(token) {
    secondPage ??= await open("about:blank");
    await secondPage.goto(`${nodes[1].url}${ROOT}/login#token=${token}`);
    await sees(secondPage, "Sign out");
    return secondPage;
}

before(async () => {
    nodes = await startCluster();
    admin = orion("token", "create", "--admin");
    await api("POST", "/_orion/v1/databases", { name: "shop", group: "default" });
    for (let number = 10; number < 62; number++) {
        await api("POST", "/_orion/v1/databases", { name: `tenant-${number}`, group: "default" });
    }
    page = await open(await startBalancer(nodes));
});

afterEach(() => assert.deepEqual(pageErrors.splice(0), []));
after(() => browser.close().finally(stopServers));

test("only a browser is sent from / to the console", async () => {
    assert.equal(new URL(page.url()).pathname, `${ROOT}/`);
    const response = await fetch(nodes[0].url);
    assert.deepEqual([response.status, (await response.json()).code], [405, "METHOD_NOT_ALLOWED"]);
});

test("signing in works by keyboard, and needs a valid token", async () => {
    await heading(page, "Sign in");
    await page.keyboard.type("wrong\n");
    assert.match(await alert(page), /token is not accepted/);
    await inspect(page, "login");
    await page.keyboard.insertText(` ${admin} `);
    await page.keyboard.press("Enter");
    await heading(page, "Overview");
    const { cookies, origins } = await page.context().storageState();
    assert.deepEqual(cookies.map((it) => [it.secure, it.httpOnly, it.sameSite]), [[true, true, "Strict"]]);
    assert.ok(!JSON.stringify([cookies, origins]).includes(admin));
});

test("the charts follow the traffic of all nodes, and a refresh keeps the focus", async () => {
    await page.getByRole("link", { name: "eu", exact: true }).focus();
    await value("default", "CREATE TABLE events (at)");
    const end = Date.now() + (SCREENSHOTS ? 40_000 : 0);
    await until("the charts show traffic", async () => {
        await value("default", "INSERT INTO events VALUES (unixepoch())");
        await Promise.all([1, 2].map(() => value("default", "SELECT count(*) FROM events")));
        const text = await page.locator(".charts").textContent();
        return Date.now() > end && /Reads [1-9].*Writes [1-9].*p99 \d.*on 3 nodes/s.test(text);
    });
    assert.equal(await page.locator(":focus").textContent(), "eu");
    await page.locator(":focus").blur();
    await inspect(page, "overview");
});

test("every node shows the leaders and the lag of all members", async () => {
    for (let turn = 0; turn < nodes.length; turn++) {
        await follow(page, "Groups");
        assert.equal((await column(page, 2)).filter((status) => status === "leader").length, 2);
        assert.match((await column(page, 6)).join(), /^\d+(,\d+){5}$/);
    }
    await inspect(page, "groups");
});

test("databases are searched and paged", async () => {
    await follow(page, "Databases");
    await sees(page, "1–50 of 54");
    await inspect(page, "databases");
    await page.getByLabel("Name").fill("TENANT");
    await press(page, "Search");
    await sees(page, "1–50 of 52");
    await follow(page, "Next");
    assert.deepEqual(await column(page, 1), ["tenant-60", "tenant-61"]);
    await page.goBack();
    await sees(page, "1–50 of 52");
    await go(page, "/databases?search=%25'&page=9");
    await sees(page, "No database matches");
    await go(page, "/databases/missing/sql");
    await heading(page, "Not found");
});

test("the editor runs a script up to its first error", async () => {
    await go(page, "/databases/shop/sql");
    await run(page, fs.readFileSync(new URL("shop.sql", import.meta.url), "utf8"));
    await sees(page, "1,500 rows changed");
    const cells = await run(page, "SELECT name, city, avatar, total\nFROM customers JOIN revenue ON customer = id;");
    assert.deepEqual(cells.slice(0, 6), ["Ada", "London", "x'89504e47'", "93937.5", "Zoë", "NULL"]);
    await inspect(page, "sql");
    await run(page, "BEGIN;\nINSERT INTO notes VALUES (1);\nSELECT nope;\nCOMMIT");
    assert.match(await alert(page), /no such column: nope/);
    await sees(page, "1 later statement did not run");
    await sees(page, "was rolled back");
    await inspect(page, "sql-error");
    assert.equal(await value("shop", "SELECT count(*) FROM notes"), "0");
    await run(page, "SELECT printf('%.*c', 1000000, 'x') FROM generate_series(1, 40)");
    await sees(page, "for one download");
    assert.equal((await downloadCsv(page)).trim().split("\r\n").length, 41);
    await run(page, "SELECT zeroblob(20000000), zeroblob(20000000)");
    assert.match(await alert(page), /TOO_LARGE|TOOBIG/);
    await run(page, "-- nothing");
    assert.match(await alert(page), /Enter a statement/);
});

test("values stay text in the page and in the CSV, and a download runs nothing", async () => {
    const markup = '<img src="x">';
    const returned = `text AS "=a", '${markup}' AS b, -9007199254740993 AS c, 'ë' || char(13, 10) AS d`;
    const cells = await run(page, `INSERT INTO notes VALUES ('=1+1') RETURNING ${returned}`);
    assert.deepEqual(cells.slice(0, 3), ["=1+1", markup, "-9007199254740993"]);
    const file = `\ufeff"'=a","b","c","d"\r\n"'=1+1","<img src=""x"">",-9007199254740993,"ë\r\n"\r\n`;
    assert.equal(await downloadCsv(page), file);
    assert.equal(await value("shop", "SELECT count(*) FROM notes"), "1");
    assert.equal((await run(page, "SELECT id FROM orders")).length, 1000);
    await sees(page, "The grid shows the first 1,000 rows");
    assert.equal((await downloadCsv(page)).trim().split("\r\n").length, 1501);
});

test("the schema browser describes tables of any name, and the editor keeps its draft", async () => {
    await follow(page, "Schema");
    await follow(page, "orders");
    const cells = await page.locator("td").allTextContents();
    assert.ok(cells.includes("customers(id)") && cells.includes("customer, total"), cells.join());
    await sees(page, "CREATE TRIGGER keep_orders");
    await inspect(page, "schema");
    await follow(page, 'odd "<b>&#');
    await follow(page, "Query rows");
    assert.deepEqual(await run(page, await page.getByLabel("SQL").inputValue()), ["</code>"]);
    await follow(page, "SQL");
    assert.equal(await page.getByLabel("SQL").inputValue(), "SELECT id FROM orders");
});

test("the editor completes names, and keeps its text and history through a reload", async () => {
    await page.getByLabel("SQL").fill("");
    await page.keyboard.type("SELECT count(*) FROM cus");
    await page.getByRole("button", { name: "Tab customers" }).waitFor();
    await inspect(page, "completion");
    await page.keyboard.press("Tab");
    await page.reload();
    assert.equal(await page.getByLabel("SQL").inputValue(), "SELECT count(*) FROM customers");
    await page.getByLabel("History").selectOption("SELECT id FROM orders");
    assert.equal(await page.getByLabel("SQL").inputValue(), "SELECT id FROM orders");
});

test("rows are filtered, sorted, edited, added and deleted", async () => {
    const long = `<img src=x onerror=alert(1)>'" ${"long".repeat(200)}`;
    await follow(page, "Data");
    await follow(page, "orders");
    await page.getByLabel("Column").selectOption("total");
    await page.getByLabel("Comparison").selectOption("<");
    await page.getByLabel("Value").fill("1");
    await press(page, "Filter");
    await page.getByRole("link", { name: "Clear" }).waitFor();
    await follow(page, "total");
    await follow(page, "total");
    assert.deepEqual(await column(page, 4), ["0.75", "0.5", "0.25"]);

    await follow(page, "customers");
    await page.getByRole("link", { name: "Edit" }).nth(1).click();
    await page.getByLabel("city", { exact: true }).fill(long);
    await inspect(page, "row");
    await press(page, "Save");
    await sees(page, "New row");
    assert.equal(await value("shop", "SELECT city FROM customers WHERE name = 'Zoë'"), long);
    await inspect(page, "data");

    await follow(page, "New row");
    await page.getByLabel("name", { exact: true }).fill("Ada");
    await press(page, "Save");
    assert.match(await alert(page), /UNIQUE/);
    await page.getByLabel("name", { exact: true }).fill("Grace");
    await press(page, "Save");
    await page.getByRole("link", { name: "Edit" }).nth(3).click();
    await heading(page, "Edit a row of customers");
    await value("shop", "UPDATE customers SET city = 'New York' WHERE name = 'Grace'");
    await page.getByLabel("city", { exact: true }).fill("Arlington");
    await press(page, "Save");
    assert.match(await alert(page), /has changed/);
    await page.reload();
    page.once("dialog", (dialog) => dialog.accept());
    await press(page, "Delete");
    await page.getByRole("link", { name: "New row" }).waitFor();
    assert.equal(await value("shop", "SELECT count(*) FROM customers"), "3");
    await follow(page, "Usage");
    await sees(page, "Rows written");
    await inspect(page, "usage");
});

test("a database is created, reached with the token that the page shows, blocked, dropped and undropped", async () => {
    await follow(page, "Databases");
    await follow(page, "New database");
    await page.getByLabel("Name").fill("acme");
    await page.getByLabel("Template").fill("shop");
    await page.getByLabel("Labels").fill("note=<b>");
    await inspect(page, "new");
    await press(page, "Create");
    await press(page, "Create token");
    const shown = (name) => page.getByRole("region", { name, exact: true }).locator("pre").textContent();
    const [token, url] = [await shown("Token"), await shown("URL")];
    const count = () => orion("cli", url, "--token", token, "--mode", "csv", "-e", "SELECT count(*) FROM orders");
    assert.match(count(), /^1500$/m);
    await inspect(page, "connect");

    await follow(page, "Settings");
    assert.equal(await page.getByLabel("Labels").inputValue(), "note=<b>");
    await page.getByLabel("Size", { exact: true }).fill("20 MiB");
    await page.getByLabel("Block").selectOption("Everything");
    await page.getByLabel("Reason that clients see").fill("unpaid");
    await press(page, "Save");
    await sees(page, "Saved.");
    assert.equal((await api("GET", "/_orion/v1/databases/acme")).limits.size_bytes, 20 << 20);
    assert.throws(count, /unpaid/);
    await inspect(page, "settings");

    await page.getByLabel("Type its name to confirm").fill("acme");
    await press(page, "Drop");
    await heading(page, "Dropped databases");
    await inspect(page, "dropped");
    await press(page, "Undrop acme");
    await heading(page, "acme");
    assert.equal((await api("GET", "/_orion/v1/databases/acme")).state, "active");
    db("destroy", "acme");
    await go(page, "/databases/shop");
});

test("the insights page lists statements without their values", async () => {
    await follow(page, "Insights");
    assert.equal(await page.title(), "Insights · shop · Orion");
    assert.match(await page.locator("main table").innerText(), /INSERT INTO .*\?/);
    await inspect(page, "insights");
});

test("a move is checked, started and followed to its end", async () => {
    await follow(page, "Move");
    await page.getByLabel("Target group").fill("nowhere");
    await press(page, "Start move");
    assert.match(await alert(page), /cannot start.*nowhere/);
    await page.getByLabel("Target group").fill("eu");
    await press(page, "Check");
    await sees(page, "The database can move to eu");
    await inspect(page, "move");
    // An open transaction keeps the move running.
    const requests = ["BEGIN", "INSERT INTO notes VALUES (2)"].map(execute);
    const { baton } = await api("POST", "/shop/v2/pipeline", { requests });
    await press(page, "Start move");
    await sees(page, "running");
    await api("POST", "/shop/v2/pipeline", { baton, requests: [{ type: "close" }] });
    await sees(page, "completed");
    assert.equal((await api("GET", "/_orion/v1/databases/shop")).group, "eu");
    await inspect(page, "database");
    await follow(page, "Moves");
    assert.deepEqual(await column(page, 2), ["default → eu"]);
    await inspect(page, "moves");
});

test("a branch has the present state, and a restore an earlier one", async () => {
    const second = Math.ceil(Date.now() / 1000) * 1000;
    await go(page, "/databases/shop/branch");
    await page.getByLabel("Name of the new database").fill("tenant-10");
    await press(page, "Start branch");
    assert.match(await alert(page), /exists/);
    await inspect(page, "branch");
    await until("the second to restore has passed", () => Date.now() > second);
    await value("shop", "DELETE FROM notes");
    await page.getByLabel("Name of the new database").fill("shop-test");
    await press(page, "Start branch");
    await heading(page, "shop-test");

    await go(page, "/databases/shop/restore");
    await page.getByLabel("Time (UTC)").fill("2001-01-01T00:00");
    await press(page, "Start restore");
    assert.match(await alert(page), /2001-01-01/);
    await page.getByLabel("Time (UTC)").fill(new Date(second).toISOString().replace(/(:00)?\.000Z/, ""));
    await inspect(page, "restore");
    await press(page, "Start restore");
    await heading(page, "shop-restore");
    assert.equal(await value("shop-test", "SELECT count(*) FROM notes"), "0");
    assert.equal(await value("shop-restore", "SELECT text FROM notes"), "=1+1");
});

test("standbys are listed", async () => {
    await api("PUT", "/_orion/v1/databases/shop/standbys/default", {});
    await follow(page, "Standbys");
    await sees(page, "eu → default");
    await inspect(page, "standbys");
});

test("a token for one database sees nothing of the others", async () => {
    orion("token", "keys", "shop");
    db("set-token-keys", "shop", "shop.pub", "--with-group");
    const { id } = await api("GET", "/_orion/v1/databases/shop");
    let tenant;
    for (const [key, database] of [["orion-token.key", "shop"], ["shop.key", "shop"], ["shop.key", id]]) {
        tenant = await signIn(orion("token", "create", "-k", key, "-d", database));
        assert.equal(tenant.url(), `${nodes[1].url}${ROOT}/databases/shop`);
        await heading(tenant, "Placement");
        await follow(tenant, "Databases");
        assert.deepEqual(await column(tenant, 1), ["shop"]);
        for (const other of ["tenant-10", "missing"]) {
            await go(tenant, `/databases/${other}`);
            assert.equal(await alert(tenant), "Your token does not allow access to this database.");
        }
    }
    await go(tenant, "/moves");
    assert.match(await alert(tenant), /needs an admin token/);
    await go(tenant, "/databases/shop/sql");
    assert.deepEqual(await run(tenant, "SELECT name FROM _orion.database_catalog"), ["shop"]);
    await inspect(tenant, "tenant");
    db("set-token-keys", "shop", "--reset");
    await press(tenant, "Run");
    assert.match(await alert(tenant), /token is not accepted/);
});

test("each kind of token gets the list of databases that it covers", LONG, async () => {
    const several = await signIn(signToken({ p: { ro: { ns: ["shop"] }, rw: { ns: ["tenant-11"] } } }));
    assert.deepEqual(await column(several, 1), ["shop", "tenant-11"]);
    for (const claims of [{}, { admin: true, id: "shop" }]) {
        const user = await signIn(signToken(claims));
        await follow(user, "Databases");
        await follow(user, "tenant-10");
        await heading(user, "Placement");
    }
});

test("a read-only token reads, and is told why it cannot write", async () => {
    const reader = await signIn(orion("token", "create", "--admin", "-a", "ro"));
    await go(reader, "/databases/shop/sql");
    assert.deepEqual(await run(reader, "SELECT count(*) FROM orders; DROP TABLE orders"), ["1500"]);
    assert.match(await alert(reader), /read-only/);
    for (const [tab, action] of [["Move", "move"], ["Branches", "branch"], ["Restore", "restore"]]) {
        await follow(reader, tab);
        await press(reader, `Start ${action}`);
        assert.match(await alert(reader), /read-only/);
    }
});

test("a page on another port cannot act, read, frame, use the cookie or replace the session", async () => {
    const own = await signIn(admin);
    const base = nodes[1].url + ROOT;
    const action = `${base}/databases/shop/sql`;
    let cookie;
    const site = http.createServer((request, response) => {
        cookie ??= request.headers.cookie;
        response.setHeader("content-type", "text/html").end(`<iframe src="${base}/login"></iframe>
            <a href="${base}/login#token=${admin}">Link</a>
            <form method="post" action="${action}"><button name="sql" value="DROP TABLE notes">Send</button></form>`);
    });
    const address = `http://${await listen(site)}${ROOT}/`;
    const other = await own.context().newPage();
    await other.goto(address);
    assert.equal(other.frames()[1].url(), "chrome-error://chromewebdata/");
    const outcomes = await other.evaluate(async (url) => {
        const post = { method: "POST", body: "sql=DROP TABLE notes", headers: { "x-orion-console": "" } };
        const requests = [{}, post].map((options) => fetch(url, options));
        return (await Promise.allSettled(requests)).map((outcome) => outcome.status);
    }, action);
    assert.deepEqual(outcomes, ["rejected", "rejected"]);
    await press(other, "Send");
    await sees(other, "Only the console's own pages");
    await other.goto(address);
    await follow(other, "Link");
    await sees(other, "Sign in only if you trust the link");
    assert.equal(other.url(), `${base}/login`);

    // The browser has sent the cookie to the other port, where it must be worthless.
    assert.match(cookie, /^orion-console-/);
    const headers = { cookie, "x-orion-console": "", authorization: `Bearer ${cookie.split("=")[1]}` };
    const replayed = await fetch(action, { method: "POST", headers, body: "sql=DROP TABLE notes" });
    assert.match(await replayed.text(), /<h1>Sign in/);
    for (const path of ["/_orion/v1/databases", "/shop/dump"]) {
        assert.equal((await fetch(nodes[1].url + path, { headers })).status, 401);
    }
    assert.equal(await value("shop", "SELECT count(*) FROM notes"), "0");
});

test("signing out removes both parts of the session", async () => {
    await press(page, "Sign out");
    await heading(page, "Sign in");
    assert.deepEqual(await page.context().storageState(), { cookies: [], origins: [] });
});

test("a lost member shows up, and so does a lost server", LONG, async () => {
    const viewer = await signIn(admin);
    await nodes[2].kill();
    await follow(viewer, "Groups");
    await sees(viewer, "degraded");
    await Promise.all(nodes.map((node) => node.kill()));
    assert.match(await alert(viewer), /out of date/);
    await inspect(viewer, "outage");
});

test("without authentication there is no sign-in, and unknown host names are refused", async () => {
    const source = await startNode("source", {});
    await page.goto(`${source.url}${ROOT}/login#token=unused`);
    await heading(page, "Overview");
    assert.equal(page.url(), `${source.url}${ROOT}/`);
    const headers = { host: "rebound.example", "accept-language": "en" };
    const [refused] = await once(http.get(source.url + ROOT, { headers }), "response");
    assert.equal(refused.resume().statusCode, 403);
});

test("a large result is downloaded whole, and a slow branch is polled to its end", LONG, async () => {
    await go(page, "/databases/default/sql");
    const rows = "SELECT value, hex(randomblob(50)) FROM generate_series(1, 100000)";
    await run(page, `CREATE TABLE big AS ${rows}; SELECT * FROM big`);
    assert.equal((await downloadCsv(page)).trim().split("\r\n").length, 100_001);
    await run(page, "INSERT INTO big SELECT value, randomblob(1000000) FROM generate_series(1, 40)");
    await sees(page, "40 rows changed");
    await follow(page, "Branches");
    await press(page, "Start branch");
    await sees(page, "Keep this page open");
    await heading(page, "default-branch");
});

test("a database moves to other servers", LONG, async () => {
    const target = await startNode("target", { group: "far", default_database: "" });
    await go(page, "/databases/default/move");
    await page.getByLabel("Target group").fill("far");
    await page.getByLabel("Target URL").fill(target.url);
    await inspect(page, "move-remote");
    await press(page, "Start move");
    await sees(page, "completed");
    await sees(page, "The database is on other servers");
    assert.equal((await api("GET", "/_orion/v1/databases/default", undefined, target)).state, "active");
});

test("one node of a fleet shows and moves the databases of all", async () => {
    const object_store = { url: `file://${fs.mkdtempSync(`${work}/fleet-`)}` };
    const settings = { object_store, default_database: "", fleet: { name: "all", interval_ms: 200 } };
    const [east] = await Promise.all(["east", "west"].map((group) => startNode(group, { ...settings, group })));
    const describe = () => api("GET", "/_orion/v1/fleet", undefined, east);
    await until("both groups have joined", async () => (await describe()).groups.length === 2);
    for (const name of ["far-1", "far-2", "far-3", "other"]) {
        await api("POST", "/_orion/v1/databases", { name, group: "west" }, east);
    }
    await api("PUT", "/_orion/v1/databases/other/pin", { pinned: false }, east);
    const fleet = await open(east.url);
    await follow(fleet, "Fleet");
    await sees(fleet, "west → east");
    await inspect(fleet, "fleet");
    await go(fleet, "/databases?search=far");
    assert.deepEqual(await column(fleet, 1), ["far-1", "far-2", "far-3"]);
    await follow(fleet, "far-1");
    await sees(fleet, "It is pinned to its group.");
    await follow(fleet, "Move");
    await press(fleet, "Start move");
    await sees(fleet, "completed");
    assert.equal((await api("GET", "/_orion/v1/databases/far-1", undefined, east)).group, "east");
});
