// Tokens that `jose` signs for an identity provider, whose keys a server on the loopback address publishes.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import http from "node:http";
import { after, before, test } from "node:test";
import { createClient } from "@libsql/client";
import { SignJWT, UnsecuredJWT, exportJWK, generateKeyPair } from "jose";
import { errorOf } from "./support.mjs";

const { ORION_BIN, ORION_TENANTS_URL: url, ORION_TENANTS_KEY: key, ORION_JWKS: address } = process.env;
const orion = (...args) => execFileSync(ORION_BIN, args, { encoding: "utf8" }).trim();
const claims = { iss: "https://id.example.com/", aud: "orion", org: { id: "acme" }, exp: Date.now() / 1000 + 600 };
let published = [];
const provider = http.createServer((_, reply) => reply.end(JSON.stringify({ keys: published })));

async function newKey(alg, kid = alg) {
    const { publicKey, privateKey } = await generateKeyPair(alg);
    const sign = (more) => new SignJWT({ ...claims, ...more }).setProtectedHeader({ alg, kid }).sign(privateKey);
    return { jwk: { ...(await exportJWK(publicKey)), kid, use: "sig" }, sign };
}

async function run(authToken, sql = "SELECT count(*) FROM note", scheme = "http") {
    const client = createClient({ url: url.replace("http", scheme), authToken });
    return client.execute(sql).finally(() => client.close());
}

before(async () => {
    const [host, port] = address.split(":");
    await once(provider.listen(Number(port), host), "listening");
    const db = (...args) => orion("db", ...args, "--url", url, "--token", orion("token", "create", "-k", key, "--admin"));
    db("create", "org-acme");
    db("shell", "org-acme", "CREATE TABLE note (text); CREATE TABLE secret (text)");
});
after(() => provider.close().closeAllConnections());

test("each algorithm works across a rotation, and a removed key does not", async () => {
    let earlier;
    for (const alg of ["RS256", "ES256", "EdDSA"]) {
        const key = await newKey(alg);
        published = [{ kty: "oct", k: "c2VjcmV0" }, key.jwk];
        const token = await key.sign();
        for (const scheme of ["ws", "http"]) await run(token, "INSERT INTO note VALUES (1)", scheme);
        if (earlier) assert.match((await errorOf(run(earlier))).message, /401|not signed/);
        earlier = token;
    }
});

test("a wrong issuer, audience, algorithm, time or database is refused", async () => {
    const [key, other] = await Promise.all([newKey("RS256"), newKey("PS256", "RS256")]);
    published = [key.jwk, other.jwk];
    const secret = new TextEncoder().encode(key.jwk.n);
    const tokens = [
        ...[{ iss: "https://id.example.com" }, { aud: "other" }, { aud: undefined }, { exp: undefined }].map(key.sign),
        ...[{ exp: 1 }, { org: {} }, { org: { id: "" } }, { org: undefined, id: "org-acme" }].map(key.sign),
        other.sign(),
        new SignJWT(claims).setProtectedHeader({ alg: "HS256", kid: "RS256" }).sign(secret),
        new UnsecuredJWT(claims).encode(),
    ];
    await run(await key.sign());
    const status = async (path, token) => (await fetch(url + path, { headers: { authorization: `Bearer ${token}` } })).status;
    for (const token of await Promise.all(tokens)) assert.equal(await status("/org-acme/dump", token), 401, token);
    const greedy = await key.sign({ admin: true, p: { rw: { ns: ["default"] } }, db_prefix: "", provision: true });
    for (const path of ["/_orion/v1/databases", "/default/dump"]) assert.equal(await status(path, greedy), 403);
});

test("rights come from the claims, and known keys outlast an outage", async () => {
    const [key, unknown] = await Promise.all([newKey("ES256", "last"), newKey("ES256", "unknown")]);
    published = [key.jwk];
    const token = await key.sign({ perm: [{ t: ["note"], a: ["data_read"] }] });
    await run(token);
    assert.match((await errorOf(run(token, "SELECT * FROM secret"))).message, /data_read on "secret"/);
    provider.close().closeAllConnections();
    await errorOf(run(await unknown.sign()));
    await run(await key.sign({ sub: "someone new" }));
});
