// The page of examples/notes, with a mock of an identity provider.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createHash, generateKeyPairSync, randomUUID, sign } from "node:crypto";
import fs from "node:fs";
import http from "node:http";
import path from "node:path";
import { text } from "node:stream/consumers";
import { after, test } from "node:test";
import { alert, browser, open, pageErrors, press, sees } from "./browser.mjs";
import { listen, startNode, stopServers, until } from "./servers.mjs";

const EXAMPLE = path.join(import.meta.dirname, "../../examples/notes");

/** Signs in the user that `provider.user` names, without a password. */
async function startProvider() {
    const { publicKey, privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
    const encode = (part) => Buffer.from(JSON.stringify(part)).toString("base64url");
    const [provider, grants] = [{}, new Map()];
    const server = http.createServer(async (request, response) => {
        const { pathname, searchParams: query } = new URL(request.url, provider.url);
        const reply = (body) => response.setHeader("access-control-allow-origin", "*").end(JSON.stringify(body));
        if (pathname === "/keys") return reply({ keys: [{ ...publicKey.export({ format: "jwk" }), kid: "1" }] });
        if (pathname === "/authorize") {
            const code = randomUUID();
            grants.set(code, { sub: provider.user, aud: query.get("client_id"), challenge: query.get("code_challenge") });
            const location = `${query.get("redirect_uri")}?code=${code}&state=${query.get("state")}`;
            return response.writeHead(302, { location }).end();
        }
        if (pathname === "/token") {
            const form = new URLSearchParams(await text(request));
            const { sub, aud, challenge } = grants.get(form.get("code"));
            assert.equal(createHash("sha256").update(form.get("code_verifier")).digest("base64url"), challenge);
            const claims = { iss: provider.url, sub, aud, exp: Math.floor(Date.now() / 1000) + 600 };
            const message = `${encode({ alg: "RS256", kid: "1" })}.${encode(claims)}`;
            provider.token = `${message}.${sign("sha256", Buffer.from(message), privateKey).toString("base64url")}`;
            return reply({ id_token: provider.token });
        }
        return reply({ authorization_endpoint: `${provider.url}authorize`, token_endpoint: `${provider.url}token` });
    });
    provider.url = `http://${await listen(server)}/`;
    return provider;
}

async function serveExample(config) {
    const server = http.createServer((request, response) => {
        const file = path.basename(request.url.split("?")[0]) || "index.html";
        if (!fs.existsSync(path.join(EXAMPLE, file))) return response.writeHead(404).end();
        response.setHeader("content-type", file.endsWith(".js") ? "text/javascript" : "text/html");
        return response.end(file === "config.json" ? JSON.stringify(config) : fs.readFileSync(path.join(EXAMPLE, file)));
    });
    return `http://${await listen(server)}/`;
}

after(() => browser.close().then(stopServers));

test("users sign in, and see only their own notes as they change", async () => {
    const [provider, admin] = [await startProvider(), randomUUID()];
    const jwks = [{ issuer: provider.url, url: `${provider.url}keys`, audience: "notes", database: "notes", call_only: true }];
    const { url } = await startNode("notes", { auth: { tokens: [{ token: admin, admin: true }], jwks } });
    const PATH = `${path.dirname(path.resolve(process.env.ORION_BIN))}:${process.env.PATH}`;
    execFileSync(path.join(EXAMPLE, "setup"), { env: { PATH, ORION_URL: url, ORION_AUTH_TOKEN: admin } });
    const site = await serveExample({ database: `${url}/notes`, issuer: provider.url, clientId: "notes" });

    const signIn = async (user) => {
        provider.user = user;
        const page = await open(site);
        await press(page, "Sign in");
        await page.getByLabel("Note").waitFor();
        return page;
    };
    const add = async (page, note) => {
        await page.getByLabel("Note").fill(note);
        await press(page, "Add");
    };
    const notes = (page) => page.getByRole("listitem").evaluateAll((items) => items.map((it) => it.firstChild.data));
    const [laptop, phone, other] = [await signIn("first"), await signIn("first"), await signIn("second")];

    await add(laptop, "<b>milk</b>");
    await sees(phone, "<b>milk</b>");
    await add(other, "bread");
    await sees(other, "bread");
    assert.deepEqual([await notes(phone), await notes(other)], [["<b>milk</b>"], ["bread"]]);
    await press(phone, "Delete");
    await until("the note is gone on both devices", async () => (await notes(laptop)).length === 0);
    await add(laptop, "x".repeat(1001));
    await until("the refusal is shown", async () => (await alert(laptop)).includes("SQLITE_CONSTRAINT_CHECK"));

    const headers = { authorization: `Bearer ${provider.token}` };
    const body = JSON.stringify({ stmt: { sql: "SELECT * FROM note" } });
    assert.equal((await fetch(`${url}/notes/v1/execute`, { method: "POST", headers, body })).status, 403);
    assert.deepEqual(pageErrors, []);
});
