/** `epoxy consul-gateway` as a process: its flags, TLS and its shutdown. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { Agent, request } from "undici";
import { createCa, issue } from "../../cli/secrets/x509.ts";
import { configFolder, loopback } from "../support/certificates.ts";
import { freePort } from "../support/ports.ts";
import { runNode } from "../support/run-node.ts";
import { adminToken, servedCluster } from "../support/served-cluster.ts";
import { set } from "../support/virtual-cluster.ts";
import { eventually, hangTimeoutMs } from "../support/wait.ts";

test("other machines are served only with both a token and TLS", async (t) => {
  const { cert, key } = await issue(await createCa("ca"), loopback);
  const { folder } = configFolder(t, {}, { cert, key, token: adminToken });
  const flag = (name, file) => `--${name}=${join(folder, file)}`;
  for (const flags of [
    [flag("token-file", "token")],
    [flag("tls-cert", "cert"), flag("tls-key", "key")],
  ]) {
    const { code, output } = await runNode([
      "cli/main.ts",
      "consul-gateway",
      "--listen=0.0.0.0:0",
      ...flags,
    ]);
    assert.equal(code, 2);
    assert.match(output, /--insecure/);
  }
});

test("the gateway serves mutual TLS, reloads its certificate, and responds to blocked queries when it stops", async (t) => {
  const { places } = await servedCluster(t);
  const first = await createCa("first");
  const second = await createCa("second");
  const filesOf = ({ cert, key }) => ({
    "tls-cert": cert,
    "tls-key": key,
    "tls-ca": first.cert,
    "token-file": adminToken,
  });
  const own = await issue(first, loopback);
  const { folder, write } = configFolder(t, {}, filesOf(own));
  const address = `127.0.0.1:${await freePort()}`;
  const flags = [
    `--listen=${address}`,
    "--audit-log=stdout",
    `--api=${places[0].apiUrl}`,
    ...Object.keys(filesOf(own)).map((name) => `--${name}=${join(folder, name)}`),
  ];
  const child = spawn(
    process.execPath,
    ["--import", "tsx", "cli/main.ts", "consul-gateway", ...flags],
    {
      stdio: ["ignore", "pipe", "ignore"],
    },
  );
  const audited = text(child.stdout);
  const exited = once(child, "exit");
  t.after(() => child.kill("SIGKILL"));
  const get = async (path, ca, { cert, key } = own) => {
    const dispatcher = new Agent({ connect: { ca: ca.cert, cert, key } });
    t.after(() => dispatcher.destroy());
    const { statusCode, headers, body } = await request(`https://${address}${path}`, {
      dispatcher,
      headers: { "x-consul-token": adminToken },
    });
    return { status: statusCode, index: headers["x-consul-index"], text: await body.text() };
  };
  await eventually(
    "the gateway is ready",
    hangTimeoutMs,
    async () => (await get("/readyz", first, {})).status === 200,
  );
  assert.equal((await get("/v1/kv/k", first, {})).status, 401);
  const { index } = await get("/v1/kv/k", first);
  const blocked = get(`/v1/kv/k?index=${index}`, first);
  const isBlocked = (ca) => async () =>
    /^epoxy_consul_blocked_queries 1$/m.test((await get("/metrics", ca)).text);
  await eventually("the query blocks", hangTimeoutMs, isBlocked(first));
  write(filesOf(await issue(second, loopback)));
  await eventually("the new certificate is served", hangTimeoutMs, isBlocked(second));
  child.kill("SIGTERM");
  assert.deepEqual(await blocked, { status: 404, index, text: "" });
  assert.deepEqual(await exited, [0, null]);
  assert.match(
    await audited,
    /^{"type":"audit".*"role":"consul-gateway".*"outcome":"denied".*}\n$/,
  );
});

test("with --follow-restores, the gateway serves the cluster that has taken over its address", async (t) => {
  const [old, restored] = [await servedCluster(t), await servedCluster(t)];
  await restored.cluster.propose(1, set("k", "restored"));
  let target = old;
  const sockets = new Set<Socket>();
  const front = createServer((socket) => {
    const upstream = connect(Number(new URL(target.places[0].apiUrl).port), "127.0.0.1");
    sockets.add(socket);
    pipeline(socket, upstream, socket, () => sockets.delete(socket));
  });
  await once(front.listen(0, "127.0.0.1").unref(), "listening");
  t.after(() => void front.close());
  const address = `127.0.0.1:${await freePort()}`;
  const flags = [`--listen=${address}`, `--api=127.0.0.1:${front.address().port}`];
  const child = spawn(
    process.execPath,
    ["--import", "tsx", "cli/main.ts", "consul-gateway", "--follow-restores", ...flags],
    { stdio: "ignore", env: { ...process.env, EPOXY_TOKEN: adminToken } },
  );
  const exited = once(child, "exit");
  t.after(() => child.kill("SIGKILL"));
  const get = () => fetch(`http://${address}/v1/kv/k?raw&token=${adminToken}`);
  await eventually("it serves", hangTimeoutMs, async () => (await get()).status === 404);
  target = restored;
  for (const socket of sockets) socket.destroy();
  await eventually(
    "it serves the restored cluster",
    hangTimeoutMs,
    async () => (await (await get()).text()) === "restored",
  );
  child.kill("SIGTERM");
  assert.deepEqual(await exited, [0, null]);
});
