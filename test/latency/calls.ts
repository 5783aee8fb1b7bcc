/** The calls of docs/round-trips.md, by their names there. Each returns its duration. */
import assert from "node:assert/strict";
import { txnBody } from "../faults/stack/consul/client.ts";
import { type Clients, PREFIX_TOKEN } from "./clients.ts";
import type { Scene } from "./scene.ts";

/** `key` is new for each call, and is below `app/`. */
export type Calls = Record<string, (key: string) => Promise<number>>;

const ttlMs = 600_000;

/** Measures `work` once the writes of `prepare` have reached every datacenter. */
function timer({ sleep, timed }: Scene) {
  return (work, prepare = (_key: string) => undefined) =>
    async (key: string) => {
      const prepared = await prepare(key);
      await sleep(400);
      return timed(() => work(key, prepared));
    };
}

async function drain(iterator): Promise<void> {
  for await (const _ of iterator);
}

export function clientCalls(scene: Scene, { connect }: Clients, home: number): Calls {
  // A write keeps the voter's connection open. A request of `keepAlive` might occupy it just when
  // the measured call begins.
  const call = (work, prepare = (_key: string) => undefined) =>
    timer(scene)(work, (key) => client.put("connected", "v").then(() => prepare(key)));
  const options = { readFromLearners: true };
  const client = connect(home, options);
  const scoped = connect(home, { token: PREFIX_TOKEN });
  const put = (key) => client.put(key, "v");
  const twice = async (key) => [await put(key), await client.put(key, "w")][0].version;
  const set = (key) => ({ kind: "set", key, value: "v" });
  const lease = () => client.lease({ ttlMs });
  const bounded = { maxAgeMs: 1_000 };
  // The first bounded read starts the server's read barriers.
  const putAndRead = (key) => put(key).then(() => client.get(key, bounded));
  const local = (prefix) => ({ prefix, read: "local" });
  const locking =
    (part: "acquire" | "release", mode = {}, holder = client) =>
    async (key) => {
      const { nowMs } = scene.world.schedule;
      await holder.put(`${key}/connected`, "v");
      const times = { acquire: -nowMs(), release: 0 };
      await holder.lock(key, mode, async () => {
        times.acquire += nowMs();
        await scene.sleep(400);
        times.release -= nowMs();
      });
      times.release += nowMs();
      return times[part];
    };
  return {
    put: call(put),
    delete: call((key) => client.delete(key), put),
    checkAndSet: call((key) => client.checkAndSet(key, { expectOneOf: [null] }, "v")),
    add: call((key) => client.add(key, 1)),
    txn: call((key) => client.txn({ checks: [], commands: [set(key)] })),
    propose: call((key) => client.propose([set(key)])),
    "put with ttlMs": call((key) => client.put(key, "v", { ttlMs })),
    "put with ttlMs and idempotencyKey": call((key) =>
      client.put(key, "v", { ttlMs, idempotencyKey: key }),
    ),
    update: call((key) => client.update(key, () => "w"), put),
    'update with read: "local"': call(
      (key) => client.update(key, () => "w", { read: "local" }),
      put,
    ),
    get: call((key) => client.get(key), put),
    getMany: call((key) => client.getMany([key, `${key}/absent`]), put),
    'get with read: "local"': call((key) => client.get(key, { read: "local" }), put),
    'get with read: "optimistic"': call((key) => client.get(key, { read: "optimistic" }), put),
    "get with maxAgeMs": call((key) => client.get(key, bounded), putAndRead),
    list: call((prefix) => client.list({ prefix }), put),
    listAll: call((prefix) => drain(client.listAll({ prefix })), put),
    count: call((prefix) => client.count({ prefix }), put),
    snapshot: call((prefix) => client.snapshot({ prefix }), put),
    "list with maxAgeMs": call((prefix) => client.list({ prefix, ...bounded }), putAndRead),
    "local list": call((key) => client.list(local(key)), put),
    "local listAll": call((key) => drain(client.listAll(local(key))), put),
    "local count": call((key) => client.count(local(key)), put),
    "local snapshot": call((key) => client.snapshot(local(key)), put),
    deletePrefix: call((key) => client.deletePrefix(key), put),
    history: call((key) => client.history(key), put),
    rollback: call((key, version) => client.rollback(key, version), twice),
    "reserve of a free key": call((key) => client.reserve(key, "me")),
    "reserve of a taken key": call((key) => client.reserve(key, "me"), put),
    "reserve of your own key": call(
      (key) => client.reserve(key, "me"),
      (key) => client.reserve(key, "me"),
    ),
    "reserve of your own key with idempotencyKey": call(
      (key) => client.reserve(key, "v", { idempotencyKey: key }),
      put,
    ),
    "getReservation of a taken key": call((key) => client.getReservation(key), put),
    "getReservation of a free key": call((key) => client.getReservation(key)),
    ...Object.fromEntries(
      ["watch", "watchBatches"].map((method) => [
        method,
        call(async (prefix) => {
          const events = client[method]({ prefix, gapFirst: true });
          await events.next();
          void events.return();
        }),
      ]),
    ),
    cache: call(async (prefix) => (await client.cache(prefix)).end(), put),
    register: async (key) => {
      const opened = [];
      const ms = await call(async () => opened.push(await client.register(key, "v")))(key);
      await opened[0].close();
      return ms;
    },
    lease: call(lease),
    renewLease: call((_key, { id }) => client.renewLease(id), lease),
    revokeLease: call((_key, { id }) => client.revokeLease(id), lease),
    lock: locking("acquire"),
    elect: call((key) => client.elect(key, "me", { ttlMs })),
    "lock with limit": locking("acquire", { limit: 3 }),
    "lock with ordered": locking("acquire", { ordered: true }),
    "the release of a lock": locking("release"),
    "the release of a semaphore": locking("release", { limit: 3 }),
    "the release of an ordered lock": locking("release", { ordered: true }),
    "the release of a lock with an API token that is limited to a prefix": locking(
      "release",
      {},
      scoped,
    ),
    lockStatus: call((key) => client.lockStatus(key), put),
    leader: call(async (key) => {
      const leaders = client.leader(key);
      await leaders.next();
      void leaders.return();
    }, put),
  };
}

export function commandCalls(scene: Scene, clients: Clients, home: number): Calls {
  const writer = clients.connect(1);
  const put = (key) => writer.put(key, "v");
  const lease = async () => (await writer.lease({ ttlMs })).id;
  const deleted = (key) => put(key).then(() => writer.delete(key));
  const twice = async (key) => [await put(key), await writer.put(key, "w")][0].version;
  /** In `line` and `input`, KEY is the new key, and IT is the result of `prepare`. */
  const command =
    (line: string, prepare = undefined, input = "") =>
    async (key: string) => {
      const prepared = await prepare?.(key);
      await scene.sleep(400);
      const fill = (text) => text.replaceAll("KEY", key).replace("IT", prepared);
      return clients.timeCommand(home, fill(line).split(" "), fill(input));
    };
  const txn = '{"checks":[],"commands":[{"kind":"set","key":"KEY","value":"v"}]}';
  return {
    "epoxy put": command("put KEY v"),
    "epoxy put --ttl": command("put KEY v --ttl 10m"),
    "epoxy del": command("del KEY", put),
    "epoxy add": command("add KEY 1"),
    "epoxy txn": command("txn -", undefined, txn),
    "epoxy cas --absent": command("cas KEY --absent --value v"),
    "epoxy cas --expect": command("cas KEY --expect v --value w", put),
    "epoxy get": command("get KEY", put),
    "epoxy get --read local": command("get KEY --read local", put),
    "epoxy list": command("list KEY", put),
    "epoxy list --read local": command("list KEY --read local", put),
    "epoxy export": command("export KEY", put),
    "epoxy import": command("import -", undefined, '{"key":"KEY","value":"v"}\n'),
    "epoxy cp": command("cp KEY KEY-copy", put),
    "epoxy mv": command("mv KEY KEY-moved", put),
    "epoxy history": command("history KEY", put),
    "epoxy rollback": command("rollback KEY --to IT", twice),
    "epoxy undelete": command("undelete KEY", deleted),
    "epoxy lock": command("lock --ttl 1h KEY -- true"),
    "epoxy lock-status": command("lock-status KEY", put),
    "epoxy lease grant": command("lease grant 10m"),
    "epoxy lease renew": command("lease renew IT", lease),
    "epoxy lease revoke": command("lease revoke IT", lease),
    "epoxy lease list": command("lease list"),
  };
}

export async function gatewayCalls(scene: Scene, clients: Clients, home: number): Promise<Calls> {
  const call = timer(scene);
  const consul = await clients.connectConsul(home, { readFromLearners: true });
  const send = async (method: string, path: string, body?: string) => {
    const reply = await consul.send(method, path, body);
    assert.ok(reply.code === 200 && reply.text !== "false", `${method} ${path}: ${reply.text}`);
  };
  const put = (key) => send("PUT", `kv/${key}`, "v");
  const create = () => consul.createSession({ TTL: "600s" });
  const acquire = (key, session) => send("PUT", `kv/${key}?acquire=${session}`, "v");
  const locked = async (key) => {
    const session = await create();
    await acquire(key, session);
    return session;
  };
  // The end of a session sends concurrent requests, each of which needs an open connection.
  const connected = async (key) => {
    const session = await locked(key);
    await Promise.all([1, 2, 3].map(create));
    return session;
  };
  const txn = (key) => txnBody([{ Verb: "set", Key: key, Value: btoa("v") }]);
  return {
    "PUT /v1/kv": call(put),
    "PUT /v1/kv?cas": call((key) => send("PUT", `kv/${key}?cas=0`, "v")),
    "PUT /v1/kv?acquire": call(acquire, create),
    "PUT /v1/kv?release": call((key, id) => send("PUT", `kv/${key}?release=${id}`, "v"), locked),
    "DELETE /v1/kv": call((key) => send("DELETE", `kv/${key}`), put),
    "DELETE /v1/kv?recurse": call((key) => send("DELETE", `kv/${key}?recurse`), put),
    "PUT /v1/txn": call((key) => send("PUT", "txn", txn(key))),
    "GET /v1/kv": call((key) => send("GET", `kv/${key}`), put),
    "GET /v1/kv?recurse": call((key) => send("GET", `kv/${key}?recurse`), put),
    "GET /v1/kv?stale": call((key) => send("GET", `kv/${key}?stale`), put),
    "PUT /v1/session/create": call(create),
    "PUT /v1/session/renew": call((_key, id) => send("PUT", `session/renew/${id}`), create),
    "PUT /v1/session/destroy": call((_key, id) => send("PUT", `session/destroy/${id}`), connected),
    "GET /v1/session/info": call((_key, id) => send("GET", `session/info/${id}`), create),
    "GET /v1/session/list": call(() => send("GET", "session/list")),
  };
}
