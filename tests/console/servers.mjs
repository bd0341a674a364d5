// Starts Orion servers and proxies on the loopback address.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { sign } from "node:crypto";
import { once } from "node:events";
import fs from "node:fs";
import http from "node:http";
import https from "node:https";
import os from "node:os";
import path from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

const binary = path.resolve(process.env.ORION_BIN);
export const work = fs.mkdtempSync(path.join(os.tmpdir(), "orion-console-"));
const options = { cwd: work, encoding: "utf8", stdio: "pipe" };
const cleanups = [];

export async function stopServers() {
    await Promise.all(cleanups.map((cleanup) => cleanup()));
    fs.rmSync(work, { recursive: true });
}

export function orion(...args) {
    return execFileSync(binary, args, options).trim();
}

/** Signs claims that `orion token create` does not offer. */
export function signToken(claims) {
    const encode = (part) => Buffer.from(JSON.stringify(part)).toString("base64url");
    const message = `${encode({ alg: "EdDSA" })}.${encode(claims)}`;
    const key = fs.readFileSync(path.join(work, "orion-token.key"));
    return `${message}.${sign(null, Buffer.from(message), key).toString("base64url")}`;
}

export async function until(what, condition) {
    const deadline = Date.now() + 60_000;
    while (!(await condition())) {
        assert.ok(Date.now() < deadline, `timed out waiting until ${what}`);
        await sleep(50);
    }
}

/** Returns the address that the server got. */
export async function listen(server) {
    await once(server.listen(0, "127.0.0.1"), "listening");
    cleanups.push(() => server.close().closeAllConnections());
    return `127.0.0.1:${server.address().port}`;
}

export async function freeAddresses(count) {
    const servers = Array.from({ length: count }, () => http.createServer());
    const addresses = await Promise.all(servers.map(listen));
    await Promise.all(servers.map((server) => once(server.close(), "close")));
    return addresses;
}

export async function startNode(name, settings) {
    const config = { data_dir: path.join(work, name), log: { filter: "error" }, ...settings };
    config.insights ??= { sample_rate: 1 };
    config.listen ??= (await freeAddresses(1))[0];
    fs.writeFileSync(path.join(work, `${name}.yaml`), JSON.stringify(config));
    const stdio = ["ignore", "ignore", "inherit"];
    const child = spawn(binary, ["server", "--config", `${name}.yaml`], { cwd: work, stdio });
    const exited = once(child, "exit");
    const kill = () => child.kill("SIGKILL") && exited;
    cleanups.push(kill);
    const url = `http://${config.listen}`;
    await until(`${name} is ready`, async () => {
        assert.equal(child.exitCode, null, `${name} ended`);
        return (await fetch(`${url}/readyz`).catch(() => null))?.ok;
    });
    return { url, kill };
}

/** Three nodes with the groups `default` and `eu`. They require tokens. */
export async function startCluster() {
    orion("token", "keys");
    orion("token", "keys", "server");
    const addresses = await freeAddresses(6);
    const peers = addresses.slice(3);
    const start = (zone, index) =>
        startNode(`node-${zone}`, {
            listen: addresses[index],
            cluster: { listen: peers[index], peers },
            more_groups: ["eu"],
            topology: { region: "eu-west-1", zone: `eu-west-1${zone}` },
            object_store: { url: `file://${work}/objects` },
            auth: { public_key_files: ["orion-token.pub"], signing_key_file: "server.key", metrics_public: false },
        });
    return Promise.all(["a", "b", "c"].map(start));
}

/** A load balancer that terminates TLS, rewrites `Host`, and sends each request to the next node. */
export async function startBalancer(nodes) {
    const create = "req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -keyout tls.key -out tls.crt";
    execFileSync("openssl", create.split(" "), options);
    const [key, cert] = ["tls.key", "tls.crt"].map((file) => fs.readFileSync(path.join(work, file)));
    let turn = 0;
    const server = https.createServer({ key, cert }, (request, response) => {
        const url = new URL(nodes[turn++ % nodes.length].url + request.url);
        const headers = { ...request.headers, host: url.host };
        const relay = (reply) => reply.pipe(response.writeHead(reply.statusCode, reply.headers));
        const upstream = http.request(url, { method: request.method, headers, agent: false }, relay);
        request.pipe(upstream).on("error", () => response.destroy());
    });
    return `https://${await listen(server)}`;
}
