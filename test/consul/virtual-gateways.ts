/** Real gateways in front of three real datacenters, in virtual time. */
import assert from "node:assert/strict";
import { pino } from "pino";
import { buildGateway } from "../../consul/gateway.ts";
import { RESTORE_BUMP } from "../../protocol/tokens.ts";
import { virtualAgent, virtualClient, virtualRuntime } from "../support/clients.ts";
import { restoreInto } from "../support/restore.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { createMemoryCluster, until } from "../support/virtual-cluster.ts";
import { listen, virtualNetwork } from "../support/virtual-network.ts";
import { virtualDatacenters, virtualServer } from "../support/virtual-servers.ts";

export const { sleep, monotonicMs: nowMs } = virtualClock;

/** An operation of `/v1/txn`. */
export const op = (Verb, Key, value = "", more = {}) => ({
  KV: { Verb, Key, Value: Buffer.from(value).toString("base64"), ...more },
});

export async function consulCluster(t, deps = {}, token = null, clusterOptions = {}) {
  const datacenters = await virtualDatacenters(t, deps, undefined, clusterOptions);
  const gatewayAt = (numbers, options = {}) =>
    virtualGateway(t, { endpoints: [numbers].flat().map(datacenters.urlOf), token }, options);
  return {
    ...datacenters,
    gatewayAt,
    native: virtualClient(t, { endpoints: [datacenters.urlOf(2)], token }),
  };
}

export async function restoredGateway(t, backup) {
  const cluster = await createMemoryCluster({ datacenters: 1 });
  t.after(() => cluster.stop());
  await restoreInto(cluster, backup, { bumpVersions: RESTORE_BUMP });
  await cluster.begin();
  const { replica, store } = cluster.process(1);
  return virtualGateway(t, { endpoints: [(await virtualServer(t, { replica, store })).url] });
}

export async function virtualGateway(t, client, options = {}) {
  const runtime = virtualRuntime(t);
  const agent = virtualAgent(runtime);
  const sent = [];
  const hooks = [];
  let holdOf = () => false;
  const dispatch = (request, progress) => {
    const text = `${request.url} ${Buffer.from(request.body ?? "")}`;
    sent.push(text);
    const at = hooks.findIndex(({ pattern }) => pattern.test(text));
    const held = at < 0 ? holdOf(text, request) : hooks.splice(at, 1)[0].action(request);
    if (held === false) return agent.dispatch(request, progress);
    void held.then(() => agent.dispatch(request, progress));
    return () => {};
  };
  const settings = {
    client,
    log: pino({ level: "silent" }),
    datacenter: "dc1",
    node: "here",
    ...options,
  };
  const { app, replaced } = buildGateway(settings, { runtime, agent: { ...agent, dispatch } });
  t.after(() => app.close());
  await app.ready();
  const host = listen(t, app.server);
  const caller = callerOf(host.url, {});
  await until(
    "the gateway is ready",
    async () => (await caller.send("GET", "/readyz")).status === 200,
  );
  return {
    ...caller,
    app,
    replaced,
    host,
    /** The URL and body of each request to Epoxy. */
    sent,
    /** Holds the next matching request to Epoxy until `action` is done. */
    before: (pattern, action) => hooks.push({ pattern, action }),
    /** Holds each request to Epoxy for which `hook` returns a promise instead of false. */
    beforeEach: (hook) => (holdOf = hook),
    withHeaders: (headers) => callerOf(host.url, headers),
  };
}

function callerOf(url, headers) {
  const send = (method, path, body = "") =>
    new Promise((resolve, reject) => {
      const respond = async (response) => {
        const bytes = Buffer.concat(await response.toArray());
        const json = response.headers["content-type"]?.includes("json") ? JSON.parse(bytes) : null;
        const { statusCode: status, headers } = response;
        resolve({
          status,
          headers,
          index: Number(headers["x-consul-index"]),
          bytes,
          text: String(bytes),
          json,
        });
      };
      const content =
        typeof body === "string" || Buffer.isBuffer(body) ? body : JSON.stringify(body);
      virtualNetwork
        .request(url + path, { method, headers }, respond)
        .on("error", reject)
        .end(content);
    });
  const succeed = async (...request) => {
    const { status, json, text } = await send(...request);
    assert.equal(status, 200, text);
    return json;
  };
  return {
    send,
    get: (path) => send("GET", `/v1/kv/${path}`),
    pair: async (key) => (await send("GET", `/v1/kv/${key}`)).json?.[0] ?? null,
    put: (path, value = "") => succeed("PUT", `/v1/kv/${path}`, value),
    remove: (path) => succeed("DELETE", `/v1/kv/${path}`),
    txn: (...operations) => succeed("PUT", "/v1/txn", operations),
    session: async (settings = {}) =>
      (await succeed("PUT", "/v1/session/create", { TTL: "10s", LockDelay: "1ms", ...settings }))
        .ID,
    destroy: (id) => succeed("PUT", `/v1/session/destroy/${id}`),
  };
}
