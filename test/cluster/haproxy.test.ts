/**
 * deploy/haproxy in front of the two servers of paris, with TLS. Tokyo is the only other voter, so
 * each of its writes needs a vote through the proxy.
 */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { get, request } from "node:https";
import { join } from "node:path";
import { test } from "node:test";
import { connect } from "node:tls";
import { createCa, issue } from "../../cli/secrets/x509.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import { apiAt, bodyOf, longTimeout, sendOnce } from "../support/api.ts";
import { configFolder } from "../support/certificates.ts";
import { spawnEpoxy } from "../support/epoxy-process.ts";
import { freePorts } from "../support/ports.ts";
import { noHaproxy, startHaproxy } from "../support/proxies.ts";
import { startRedis } from "../support/redis.ts";
import { eventually, hangTimeoutMs, until } from "../support/wait.ts";
import { startTemporal } from "../workflows/support/temporal.ts";

const shipped = (name) => readFileSync(new URL(`../../deploy/${name}`, import.meta.url), "utf8");
const variablesOf = (text) =>
  Object.fromEntries([...text.matchAll(/^(\w+)=(.*)$/gm)].map(([, name, value]) => [name, value]));
const asJson = (body) => ({
  body: JSON.stringify(body),
  headers: { "content-type": "application/json" },
});

async function epoxy(args, env) {
  const { exited, output } = spawnEpoxy(args, { env });
  assert.equal(await exited, 0, output.stdout + output.stderr);
}

async function startCluster(t) {
  const { folder } = configFolder(t, {});
  const secrets = join(folder, "secrets");
  await epoxy(["secrets", "generate", "--out", secrets, "paris=127.0.0.1", "tokyo=127.0.0.1"]);
  const secret = (name) => join(secrets, "paris", name);
  const [temporal, ...stores] = await Promise.all([startTemporal(), startRedis(), startRedis()]);
  const running = [];
  t.after(async () => {
    await Promise.all(running.map((each) => each.stop("SIGKILL")));
    await Promise.all([temporal.teardown(), ...stores.map((store) => store.stop())]);
  });

  const nextCa = await createCa("next");
  const ca = readFileSync(secret("ca.crt"), "utf8") + nextCa.cert;
  const authorization = `Bearer ${readFileSync(secret("admin-token"), "utf8").trim()}`;
  const send = (url, method, path, options) =>
    sendOnce(url, method, path, { ...options, ca, headers: { authorization, ...options.headers } });
  const ports = await freePorts(8);
  const [proxy, one, two, tokyo] = ["proxy", "one", "two", "tokyo"].map((name, i) => ({
    name,
    port: ports[i],
    apiAddress: `127.0.0.1:${ports[i]}`,
    peerAddress: `127.0.0.1:${ports[i + 4]}`,
    ...apiAt(`https://127.0.0.1:${ports[i]}`, send),
  }));
  const start = (command, server) => {
    const [name, front, store] =
      server === tokyo ? ["tokyo", tokyo, stores[1]] : ["paris", proxy, stores[0]];
    const { EPOXY_STORE_PASSWORD_FILE: _, ...env } = variablesOf(
      shipped("settings/epoxy.env").replaceAll("/etc/epoxy/secrets", join(secrets, name)),
    );
    const args = [
      ...["--name", name, "--temporal", temporal.address],
      ...["--api-url", front.url, "--peer-url", `https://${front.peerAddress}`],
      ...(command === "server" ? ["--api-listen", server.apiAddress] : []),
      ...(command === "server" ? ["--peer-listen", server.peerAddress] : []),
      ...(command === "server" ? ["--audit-log", join(folder, `${server.name}.jsonl`)] : []),
    ];
    running.push(spawnEpoxy([command, ...args], { env: { ...env, EPOXY_STORE: store.url } }));
    return running.at(-1);
  };
  for (const server of [one, two, tokyo]) server.process = start("server", server);
  for (const server of [one, tokyo]) start("worker", server);
  for (const server of [one, two, tokyo])
    await eventually(`${server.url} responds`, hangTimeoutMs, () =>
      server.request("GET", "/healthz").then(() => true),
    );

  const variables = {
    API_LISTEN: proxy.apiAddress,
    PEER_LISTEN: proxy.peerAddress,
    SERVER_1_API: one.apiAddress,
    SERVER_1_PEER: one.peerAddress,
    SERVER_2_API: two.apiAddress,
    SERVER_2_PEER: two.peerAddress,
    SECRETS: secret(""),
  };
  assert.deepEqual(
    Object.keys(variables),
    Object.keys(variablesOf(shipped("haproxy/haproxy.env"))),
  );
  const log = await startHaproxy(t, proxy.port, shipped("haproxy/haproxy.cfg"), variables);
  const isUp = (name) =>
    [...log().matchAll(new RegExp(`Server ${name} is (UP|DOWN)`, "g"))].at(-1)?.[1] !== "DOWN";
  const untilAll = (backends, servers, up) =>
    eventually(`${backends} have their servers ${up ? "up" : "down"}`, hangTimeoutMs, () => {
      const names = backends.flatMap((backend) => servers.map(({ name }) => `${backend}/${name}`));
      assert.ok(
        names.every((name) => isUp(name) === up),
        log(),
      );
      return true;
    });
  const untilUp = (...servers) => untilAll(["peer", "writes", "reads"], servers, true);
  const untilDown = (server) => untilAll(["peer", "writes"], [server], false);

  // The cluster forms through the proxy, while it knows that no server is ready.
  await untilAll(["writes"], [one, two], false);
  await untilAll(["peer", "any"], [one, two], true);
  assert.ok(bodyOf(await proxy.request("GET", "/readyz"), 503).reasonCodes.includes("notVoter"));
  const members = [`paris=https://${proxy.peerAddress}`, `tokyo=https://${tokyo.peerAddress}`];
  await epoxy(["init", ...members, "--wait"], {
    EPOXY_API: proxy.url,
    EPOXY_TOKEN_FILE: secret("admin-token"),
    EPOXY_CA_FILE: secret("ca.crt"),
  });
  await untilUp(one, two);

  async function watch() {
    const options = { ca, headers: { authorization }, agent: false };
    const stream = get(`${proxy.url}/v1/watch?key=watched`, options).on("error", () => {});
    t.after(() => stream.destroy());
    const [response] = await once(stream, "response");
    let text = "";
    response.on("data", (chunk) => (text += chunk)).on("error", () => {});
    return () => text;
  }
  const servers = { proxy, one, two, tokyo };
  const tls = { secrets, ca, nextCa, reload: log.reload };
  return { ...servers, ...tls, folder, authorization, start, untilUp, untilDown, watch };
}

/** The serial number of the certificate that a new connection gets. */
async function presented({ port }, ca) {
  const socket = connect({ host: "127.0.0.1", port, ca });
  await once(socket, "secureConnect");
  const { serialNumber } = socket.getPeerX509Certificate();
  socket.destroy();
  return serialNumber;
}

/** The sum of a server's samples that match. */
async function metric(server, pattern) {
  const lines = (await server.request("GET", "/metrics")).text.split("\n");
  return lines
    .filter((line) => pattern.test(line))
    .reduce((sum, line) => sum + Number(line.split(" ").at(-1)), 0);
}

/** Whether each server's metric rises during `work`. */
async function risesAt(servers, pattern, work) {
  const sample = () => Promise.all(servers.map((server) => metric(server, pattern)));
  const before = await sample();
  for (let i = 0; i < 4; i++) await work();
  return (await sample()).map((after, i) => after > before[i]);
}

/** HAProxy's turns are even only over many requests, above all after a server has come up. */
function untilSpread(servers, pattern, work) {
  return until(`${pattern} rises at each server`, async () =>
    (await risesAt(servers, pattern, work)).every(Boolean),
  );
}

const IN_FLIGHT = /^epoxy_in_flight_instances[ {]/;
const VOTES = /^epoxy_peer_handled_total\{.*kind="(preAccept|accept|recover)"/;
const requests = (method) => new RegExp(`^epoxy_http_requests_total\\{.*method="${method}".*"/v1/`);
const succeeds = async (response) => {
  const { status, text } = await response;
  assert.equal(status, 200, text);
};

test("HAProxy with the shipped configuration", { skip: noHaproxy }, async (t) => {
  const cluster = await startCluster(t);
  const { proxy, one, two, tokyo, start, untilUp, untilDown, watch, secrets, ca, reload } = cluster;
  const write = () => succeeds(proxy.put("key", "value", longTimeout));
  const writeAtTokyo = () => succeeds(tokyo.put("other", "value", longTimeout));
  const untilServing = () =>
    eventually("both datacenters take writes", hangTimeoutMs, () =>
      Promise.all([write(), writeAtTokyo()]).then(() => true),
    );
  async function assertActive(active, standby) {
    assert.deepEqual(await risesAt([active, standby], requests("PUT"), write), [true, false]);
    assert.deepEqual(await risesAt([active, standby], VOTES, writeAtTokyo), [true, false]);
  }
  await untilServing();
  const [active, standby] = (await risesAt([one], VOTES, writeAtTokyo))[0]
    ? [one, two]
    : [two, one];

  await t.test("sends peers and writes to one server, also multiplexed ones", async () => {
    await assertActive(active, standby);
    const body = asJson({ requests: [{ method: "PUT", path: "/v1/kv/key", body: "value" }] });
    const multiplexed = () => succeeds(proxy.request("POST", "/v1/joined", body));
    assert.deepEqual(await risesAt([active, standby], requests("PUT"), multiplexed), [true, false]);
    await until("tokyo has a stream", async () => {
      return (await metric(tokyo, /^epoxy_peer_transport_total\{.*via="stream"/)) > 0;
    });
  });

  await t.test("spreads reads, lists and watches", async () => {
    for (const [method, path, options] of [
      ["GET", "/v1/kv/key"],
      ["GET", "/v1/kv?prefix=k"],
      ["POST", "/v1/reads", asJson({ keys: ["key"] })],
    ]) {
      const read = () => succeeds(proxy.request(method, path, options));
      await untilSpread([one, two], requests(method), read);
    }
    const watches = [];
    const open = async () => watches.push(await watch());
    await untilSpread([one, two], /^epoxy_watchers[ {]/, open);
    await succeeds(proxy.put("watched", "an-event"));
    await until("all get the event", () => watches.every((text) => text().includes("an-event")));
  });

  await t.test("keeps the longest wait for a lock open until the hand-over", async () => {
    const headers = {
      "content-type": "application/json",
      "epoxy-timeout-ms": `${fixedLimits.timeoutMaxMs}`,
    };
    const post = async (path, body) =>
      bodyOf(await proxy.request("POST", path, { ...longTimeout, ...asJson(body), headers }), 200);
    const acquire = ({ id }) =>
      post(`/v1/leases/${id}/acquire`, { key: "lock", value: id, handOver: true });
    const grant = () => post("/v1/leases", { ttlMs: 3_600_000 });
    const [holder, waiter] = [await grant(), await grant()];
    const { token } = await acquire(holder);
    const waiting = acquire(waiter);
    await until("the waiter has its ticket", async () => {
      const { text } = await active.request("GET", "/v1/kv?prefix=lock/.lock/queue/");
      return text.includes("ticket");
    });
    await succeeds(proxy.request("DELETE", `/v1/leases/${holder.id}`, longTimeout));
    assert.deepEqual(await waiting, { ok: true, version: 2, token: token + 1 });

    // A waiting request is silent, so the proxy must outlast its whole timeout.
    const timeouts = shipped("haproxy/haproxy.cfg").matchAll(/timeout (?:client|server) (.*)/g);
    const outlasts = ([, time]) => 1_000 * /^(\d+)s$/.exec(time)[1] > fixedLimits.timeoutMaxMs;
    assert.deepEqual([...timeouts].map(outlasts), [true, true]);
  });

  await t.test("passes the largest value, and leaves paths unchanged", async () => {
    const value = "x".repeat(fixedLimits.valueBytesMax);
    await succeeds(proxy.put("a//../b", value, longTimeout));
    await succeeds(tokyo.put("large", value, longTimeout));
    assert.ok((await tokyo.value("a//../b")) === value && (await proxy.value("large")) === value);
  });

  await t.test("gives the audit log the client's address, after any that it claims", async () => {
    const headers = { authorization: cluster.authorization, "x-forwarded-for": "192.0.2.9" };
    const options = { ca, headers, method: "PUT", agent: false };
    const sent = request(`${proxy.url}/v1/kv/audited`, options).end("value");
    assert.equal((await once(sent, "response"))[0].resume().statusCode, 200);
    const line = readFileSync(join(cluster.folder, `${active.name}.jsonl`), "utf8")
      .split("\n")
      .find((each) => each.includes("audited"));
    assert.deepEqual(JSON.parse(line).forwardedFor, ["192.0.2.9", "127.0.0.1"]);
  });

  await t.test("fails over after a kill, and does not resend the write in flight", async () => {
    const writesBefore = await metric(standby, requests("PUT"));
    tokyo.process.child.kill("SIGSTOP");
    let hasEnded = false;
    const inFlight = Promise.allSettled([proxy.put("once", "value", longTimeout)]).finally(() => {
      hasEnded = true;
    });
    await until("the write waits", async () => hasEnded || (await metric(active, IN_FLIGHT)) > 0);
    await active.process.stop("SIGKILL");
    tokyo.process.child.kill("SIGCONT");
    assert.notEqual((await inFlight)[0].value?.status, 200);
    assert.equal(await metric(standby, requests("PUT")), writesBefore);
    await untilDown(active);
    await untilServing();
    assert.equal(await proxy.value("key"), "value");
  });

  await t.test("keeps a server that returns as the standby", async () => {
    active.process = start("server", active);
    await untilUp(active, standby);
    await assertActive(standby, active);
    const read = () => succeeds(proxy.get("key"));
    await untilSpread([one, two], requests("GET"), read);
  });

  await t.test("leaves no peer on a server that was frozen", async () => {
    standby.process.child.kill("SIGSTOP");
    await untilDown(standby);
    await untilServing();
    standby.process.child.kill("SIGCONT");
    await untilUp(active, standby);
    await assertActive(active, standby);
  });

  const serialAt = (name) =>
    new X509Certificate(readFileSync(join(secrets, name, "tls.crt"))).serialNumber;
  const untilPresented = (server, name) =>
    until(
      `${server.name} presents the new certificate`,
      async () => (await presented(server, ca)) === serialAt(name),
    );

  await t.test("presents a renewed certificate after a reload", async () => {
    const old = serialAt("paris");
    await epoxy(["secrets", "renew", "--out", secrets, "paris"]);
    await Promise.all([one, two].map((server) => untilPresented(server, "paris")));
    assert.equal(await presented(proxy, ca), old);
    await reload();
    await untilPresented(proxy, "paris");
    await untilServing();
  });

  await t.test("follows a rotation of the CA, to certificates without localhost", async () => {
    const deploy = (file, text) => {
      for (const name of ["paris", "tokyo"]) writeFileSync(join(secrets, name, file), text);
    };
    deploy("ca.crt", ca);
    await reload();
    await untilServing();

    const { cert, key } = await issue(cluster.nextCa, ["127.0.0.1"], { subject: "datacenter" });
    deploy("tls.key", key);
    deploy("tls.crt", cert);
    await Promise.all([one, two, tokyo].map((server) => untilPresented(server, "paris")));
    await untilServing();
    await reload();
    await untilPresented(proxy, "paris");

    deploy("ca.crt", cluster.nextCa.cert);
    await reload();
    // After a reload, a server counts as up until its first health check.
    for (const server of [one, two]) {
      const checks = () => metric(server, /^epoxy_http_requests_total\{.*"\/readyz"/);
      const before = await checks();
      await until(`${server.name} passes health checks`, async () => (await checks()) > before + 4);
    }
    await untilServing();
  });
});
