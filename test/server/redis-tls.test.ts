/**
 * Redis over TLS: what Epoxy sends in the handshake, and what it advises when the handshake fails.
 */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { createServer } from "node:tls";
import { promisify } from "node:util";
import { tlsSettings, writeCertificates } from "../../cli/dev/certificates.ts";
import { createRedis } from "../../store/redis/connection.ts";
import { queryRedis } from "../../store/redis/probe.ts";
import { repository } from "../support/doc-blocks.ts";
import { freePort } from "../support/ports.ts";
import { startRedis } from "../support/redis.ts";

const folder = mkdtempSync(join(tmpdir(), "epoxy-redis-tls-"));
await writeCertificates(folder, ["localhost"]);
after(() => rmSync(folder, { recursive: true, force: true }));
const { "peer-tls-cert": cert, "peer-tls-key": key, "peer-tls-ca": ca } = tlsSettings(folder);

/** In a child process, because Node reads NODE_EXTRA_CA_CERTS only when it starts. */
async function openWithCa(urls: readonly string[]): Promise<string[]> {
  const script = `
    const { openRedisStore } = await import(${JSON.stringify(new URL("../../store/redis/store.ts", import.meta.url))});
    const log = { debug() {}, info() {}, warn() {}, error() {} };
    for (const url of process.argv.slice(1)) {
      let said = "";
      // Repeats until the handshake has ended either way, however slow the machine is.
      for (let connectMs = 200; connectMs < 30000 && /^$|cannot be reached/.test(said); connectMs *= 2)
        said = await openRedisStore({ url, processId: "test", log, connectMs }).then((store) => store.close().then(() => "open"), (error) => error.message);
      console.log(JSON.stringify(said));
    }`;
  const args = ["--import", "tsx", "--input-type=module", "--eval", script, ...urls];
  const { stdout } = await promisify(execFile)(process.execPath, args, {
    cwd: repository,
    env: { ...process.env, NODE_EXTRA_CA_CERTS: ca },
  });
  return stdout
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line) as string);
}

test("a required client certificate and a wrong host name each get their own advice, and following it works", async (t) => {
  const port = await freePort();
  const redis = await startRedis({
    args: [
      "--tls-port",
      `${port}`,
      "--tls-cert-file",
      cert,
      "--tls-key-file",
      key,
      "--tls-ca-cert-file",
      ca,
    ],
  });
  t.after(() => redis.stop());
  const [required = ""] = await openWithCa([`rediss://localhost:${port}`]);
  assert.match(required, /^Redis requires a client certificate.*set 'tls-auth-clients no'/s);
  await queryRedis(redis.url, [["CONFIG", "SET", "tls-auth-clients", "no"]], 30_000);
  const [wrongName = "", rightName] = await openWithCa([
    `rediss://127.0.0.1:${port}`,
    `rediss://localhost:${port}`,
  ]);
  assert.match(
    wrongName,
    /^Redis has a certificate for another host name.*use a name from the certificate/s,
  );
  assert.equal(rightName, "open");
});

test("the host name is sent as SNI, and an IP address is not", async (t) => {
  const names: string[] = [];
  const server = createServer({
    cert: readFileSync(cert),
    key: readFileSync(key),
    SNICallback(name, done) {
      names.push(name);
      done(null);
    },
  }).listen(0, "127.0.0.1");
  t.after(() => server.close());
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  for (const host of ["127.0.0.1", "localhost"])
    await assert.rejects(
      queryRedis(`rediss://${host}:${port}?family=4`, [["PING"]], 30_000),
      /certificate/,
    );
  assert.deepEqual(names, ["localhost"]);
});

test("a second error of a TLS socket does not end the process, also after a reconnect", async (t) => {
  const port = await freePort();
  const redis = await startRedis({
    args: [
      "--tls-port",
      `${port}`,
      "--tls-cert-file",
      cert,
      "--tls-key-file",
      key,
      "--tls-auth-clients",
      "no",
    ],
  });
  const client = createRedis({ host: "localhost", port, tls: { ca: readFileSync(ca) } });
  t.after(() => client.disconnect());
  t.after(() => redis.stop());
  const errors: string[] = [];
  client.on("error", ({ message }) => errors.push(message));
  for (const connection of [1, 2]) {
    await new Promise((resolve) => client.once("ready", resolve));
    client.stream.emit("error", new Error(`first of ${connection}`));
    assert.doesNotThrow(() => client.stream.emit("error", new Error("tlsv1 alert decode error")));
    client.disconnect(true);
  }
  assert.deepEqual(errors, ["first of 1", "first of 2"]);
});
