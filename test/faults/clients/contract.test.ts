/** The three clients on a healthy cluster of real processes. */
import assert from "node:assert/strict";
import { readFileSync, renameSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { join } from "node:path";
import { after, before, describe, type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { layoutOf } from "../../../cli/dev/layout.ts";
import { serverSpec } from "../../../cli/dev/processes.ts";
import { launcher, packageRoot } from "../../../cli/package-root.ts";
import { createCa, issue } from "../../../cli/secrets/x509.ts";
import { withoutGo, withoutPython } from "../../clients/toolchains.ts";
import { sendOnce } from "../../support/api.ts";
import { configFolder, loopback } from "../../support/certificates.ts";
import { startCluster, type TestCluster } from "../../support/cluster.ts";
import { spawnEpoxy } from "../../support/epoxy-process.ts";
import { acceptedFor } from "../../support/expiry.ts";
import { startFaultyProxy } from "../../support/faulty-proxy.ts";
import { IDENTITY, serveJwks, testIssuer } from "../../support/issuer.ts";
import { secretVolume } from "../../support/secret-volume.ts";
import { eventually, hangTimeoutMs, scaled, until } from "../../support/wait.ts";
import {
  buildDrivers,
  type Driver,
  type Handle,
  type Language,
  languages,
  type Request,
  type Settings,
  type StartDriver,
} from "./driver.ts";

const SECURED = 3;
const LEARNER = 4;
const HOUR_MS = 3_600_000;

let cluster: TestCluster;
let start: StartDriver;

type Seen = { readonly idempotencyKey: unknown; readonly token?: string; text: string };

/** A proxy that records requests. `text` has the method, the path with its query, and the body. */
async function startRecorder(t: TestContext, datacenter: number) {
  const requests: Seen[] = [];
  const onRequest = (request: IncomingMessage) => {
    const { method, url = "", headers } = request;
    if (url.startsWith("/readyz")) return;
    const token = headers.authorization?.replace("Bearer ", "");
    const seen = { idempotencyKey: headers["idempotency-key"], token, text: `${method} ${url} ` };
    requests.push(seen);
    request.on("data", (chunk) => (seen.text += chunk));
  };
  const proxy = await startFaultyProxy(t, cluster.api(datacenter).url, { onRequest });
  return Object.assign(proxy, { requests });
}

const startAll = (t: TestContext, settings: Settings) =>
  languages.map((language) => start(t, language, settings));
const startAtVoters = (t: TestContext) =>
  languages.map((language, i) => start(t, language, { endpoints: [cluster.api(1 + (i % 2)).url] }));

function testEach(name: string, run: (t: TestContext, language: Language) => Promise<void>): void {
  for (const language of languages) test(`${language}: ${name}`, (t) => run(t, language));
}

async function watch(driver: Driver, key: string): Promise<Handle> {
  const opened = await driver.call({ op: "watch", key });
  await until("the watch opens", () => opened.events.length > 0);
  return opened;
}

const untilEvent = ({ events }: Handle, value: string) =>
  until(`an event has the value ${value}`, () => events.at(-1)?.value === value);

describe("the client contract", {
  skip: withoutPython || withoutGo,
  timeout: scaled(900_000),
}, () => {
  before(async () => {
    start = await buildDrivers();
    cluster = await startCluster({ learners: 1, noRestart: true });
  });
  after(() => cluster?.end());

  test("each client reads, lists and watches the bytes that the others write", async (t) => {
    const drivers = startAtVoters(t);
    const watches = await Promise.all(drivers.map((driver) => watch(driver, "bytes/")));
    const everyByte = String.fromCharCode(...Array(256).keys());
    const lineSeparator = "\xe2\x80\xa8";
    for (const writer of drivers)
      for (const bytes of [everyByte, `a/../b?c=%2F+ #${lineSeparator}\r\n`, ""]) {
        const key = `bytes/${writer.language}/${bytes}`;
        await writer.call({ op: "put", key, value: bytes });
        for (const [i, reader] of drivers.entries()) {
          assert.equal((await reader.call({ op: "get", key })).value, bytes);
          const { entries } = await reader.call({ op: "list", key });
          assert.deepEqual([entries?.[0].key, entries?.[0].value], [key, bytes]);
          await until("the watch yields the key", () => watches[i].events.at(-1)?.key === key);
          assert.equal(watches[i].events.at(-1)?.value, bytes);
        }
      }
  });

  for (const [kind, options] of Object.entries({
    lock: {},
    semaphore: { limit: 2 },
    "ordered lock": { ordered: true },
  }))
    test(`a TypeScript ${kind} and the other locks exclude each other, and their tokens grow`, async (t) => {
      const [typescript, python, go] = startAtVoters(t);
      const lock = (driver: Driver, wait = {}) =>
        driver.call({ op: "lock", key: kind, ...(driver === typescript && options), ...wait });
      let held = await lock(typescript);
      for (const next of [python, typescript, go, python, go, typescript]) {
        await assert.rejects(lock(next, { waitMs: 0 }), { code: "held" });
        const [acquired] = await Promise.all([lock(next), held.release()]);
        assert.ok(
          Number(acquired.token) > Number(held.token),
          `${next.language}: ${acquired.token} after ${held.token}`,
        );
        held = acquired;
      }
    });

  test("the clients share the slots of a semaphore, and a check applies only while its slot is held", async (t) => {
    const drivers = startAtVoters(t);
    const request = { op: "lock", key: "pool", limit: 2 };
    const holders = [await drivers[1].call(request), await drivers[2].call(request)];
    for (const next of drivers) {
      await assert.rejects(next.call({ ...request, waitMs: 0 }), { code: "held" });
      await assert.rejects(next.call({ ...request, limit: 3 }), { code: "limitMismatch" });
      const former = holders.shift();
      holders.push((await Promise.all([next.call(request), former.release()]))[0]);
      assert.ok(holders[1].token > holders[0].token, next.language);
      const applied = [former, ...holders].map((held) => held.putGuarded("guarded by the pool"));
      assert.deepEqual(await Promise.all(applied), [false, true, true], next.language);
    }
  });

  for (const op of ["lock", "elect"])
    test(`every client reports a loss when it releases the result of ${op}`, async (t) => {
      const losing = startAtVoters(t).map(async (driver) => {
        const key = `lost/${op}/${driver.language}`;
        const held = await driver.call({ op, key, ...(op === "elect" && { value: "me" }) });
        await driver.call({ op: "delete", key });
        await until("the holder is notified", () => held.events.length > 0);
        assert.equal((await held.release()).lost, true, driver.language);
      });
      await Promise.all(losing);
    });

  test("every client sees the leaders that the others elect", async (t) => {
    const drivers = startAtVoters(t);
    const key = "election";
    const untilLeader = (name: string | null) =>
      until(`every client names the leader ${name}`, async () => {
        const replies = await Promise.all(drivers.map((each) => each.call({ op: "leader", key })));
        return replies.every(({ value }) => value === name);
      });
    for (const candidate of drivers) {
      await untilLeader(null);
      const leadership = await candidate.call({ op: "elect", key, value: candidate.language });
      await untilLeader(candidate.language);
      await leadership.release();
    }
    await untilLeader(null);
  });

  testEach("with a learner first, writes go to a voter and reads stay", async (t, language) => {
    const [learner, voter] = [await startRecorder(t, LEARNER), await startRecorder(t, 1)];
    for (const readFromLearners of [false, true]) {
      const settings = { endpoints: [learner.url, voter.url], readFromLearners };
      const [driver, fresh] = [start(t, language, settings), start(t, language, settings)];
      const key = `edge/${language}`;
      const endpointsOf = async (request: Request, by = driver) => {
        learner.requests.length = voter.requests.length = 0;
        const opened = await (request.op === "watch"
          ? watch(by, key)
          : by.call({ ...request, key }));
        const names = Object.entries({ learner, voter })
          .flatMap(([name, { requests }]) => (requests.length > 0 ? name : []))
          .join();
        // Otherwise its renewals would count for a later call.
        if (request.op === "lease") await opened.release();
        return names;
      };
      // The learner's refusal tells its role.
      assert.equal(await endpointsOf({ op: "put", value: "1" }), "learner,voter");
      const weak = readFromLearners ? "learner" : "voter";
      for (const [request, expected] of [
        [{ op: "put", value: "2" }, "voter"],
        [{ op: "get", read: "local" }, "learner"],
        [{ op: "get", read: "optimistic" }, weak],
        [{ op: "get", maxAgeMs: 60_000 }, weak],
        [{ op: "list" }, "learner"],
        [{ op: "watch" }, "learner"],
        [{ op: "lease" }, "voter"],
      ] as const)
        assert.equal(
          await endpointsOf(request),
          expected,
          JSON.stringify({ request, readFromLearners }),
        );
      // The first response tells the role too, even if it has a value.
      const first = await endpointsOf({ op: "get", read: "optimistic" }, fresh);
      assert.equal(first, readFromLearners ? "learner" : "learner,voter");
      // The TypeScript client may hedge a linearizable read.
      assert.match(await endpointsOf({ op: "get" }), /^learner/);
    }
  });

  testEach("the calls take the round trips of docs/round-trips.md", async (t, language) => {
    const page = readFileSync(join(packageRoot, "docs", "round-trips.md"), "utf8");
    const rows = [...page.matchAll(/^\| (.*) \| (0|R|\d R) \| .* \|$/gm)];
    const documented = new Map(
      rows.flatMap(([, names, cost]) =>
        names.split(", ").map((name) => [name, cost === "R" ? 1 : Number.parseInt(cost, 10)]),
      ),
    );
    const { url, requests } = await startRecorder(t, 1);
    const driver = start(t, language, { endpoints: [url] });
    const isLocal = ({ text }: Seen, exists: boolean) =>
      /^GET \/v1\/watch|(read=|"read": ?")local|maxAgeMs/.test(text) ||
      (exists && text.includes("optimistic"));
    const put = { op: "put" };
    /** The name in the page, the call, and a call that precedes it. */
    const calls: [string, Request, Request?][] = [
      ["`put`", put],
      ["`put` with `ttlMs`", { op: "put", ttlMs: 60_000 }],
      ["`delete`", { op: "delete" }, put],
      ["`checkAndSet`", { op: "cas", expect: "" }, put],
      ["`add`", { op: "add", delta: 1 }],
      ["`txn`", { op: "txn" }],
      ["`get`", { op: "get" }, put],
      ['`get` with `read: "local"`', { op: "get", read: "local" }, put],
      ['`get` with `read: "optimistic"`', { op: "get", read: "optimistic" }, put],
      ["`get` with `maxAgeMs`", { op: "get", maxAgeMs: 60_000 }, put],
      ["`list`", { op: "list" }, put],
      ["`list` with `maxAgeMs`", { op: "list", maxAgeMs: 60_000 }, put],
      ["local `list`", { op: "list", read: "local" }, put],
      ["`reserve` of a free key", { op: "reserve", value: "mine" }],
      [
        "`reserve` of a taken key",
        { op: "reserve", value: "mine" },
        { op: "put", value: "theirs" },
      ],
      ["`watch`", { op: "watch" }],
      ["`leader`", { op: "leader" }, { op: "put", value: "theirs" }],
      ["`lease`", { op: "lease" }],
      ["`revokeLease`", { op: "release" }, { op: "lease" }],
      ["`lock`", { op: "lock" }],
      ["`elect`", { op: "elect", value: "me" }],
      ["the release of a lock", { op: "release" }, { op: "lock" }],
    ];
    const counted = new Map<string, number>();
    // A holder's checks and renewals can fall into a call, so the lowest of three counts is taken.
    for (const round of [1, 2, 3])
      for (const [i, [name, request, preceding]] of calls.entries()) {
        const key = `trips/${language}/${round}/${i}/`;
        const handle = preceding && (await driver.call({ ...preceding, key }));
        requests.length = 0;
        const result = (await (request.op === "release"
          ? handle?.release()
          : driver.call({ ...request, key }))) as Handle;
        if (request.op === "watch") await until("the watch opens", () => result.events.length > 0);
        const count = requests.filter((each) => !isLocal(each, preceding !== undefined)).length;
        counted.set(name, Math.min(count, counted.get(name) ?? count));
        if (["watch", "lease", "lock", "elect"].includes(request.op)) await result.release();
      }
    assert.deepEqual(counted, new Map(calls.map(([name]) => [name, documented.get(name)])));
  });

  test("idempotency keys name their hour, and are as long as the TypeScript client's", async (t) => {
    const { url, requests } = await startRecorder(t, 1);
    const lengths = new Set<number>();
    for (const driver of startAll(t, { endpoints: [url] })) {
      const key = `hours/${driver.language}`;
      // The first response tells the servers' time.
      await driver.call({ op: "get", key });
      for (const request of [{ op: "put" }, { op: "put", ttlMs: 60_000 }, { op: "lease" }]) {
        requests.length = 0;
        // `Epoxy-Time` is rounded to seconds.
        const earliestHour = Math.floor((Date.now() - 60_000) / HOUR_MS);
        await driver.call({ ...request, key });
        const sent = String(requests.find((each) => each.idempotencyKey)?.idempotencyKey);
        const hour = Number(/^(\d+)\t[\da-f]+$/.exec(sent)?.[1]);
        assert.ok(
          hour === earliestHour || hour === earliestHour + 1,
          `${driver.language}: ${sent}`,
        );
        lengths.add(sent.length);
      }
    }
    assert.equal(lengths.size, 1);
  });

  test("at a server that requires TLS, a client certificate and a token", async (t) => {
    const ca = await createCa("private");
    const [server, client] = [await issue(ca, loopback), await issue(ca, ["a-client"])];
    const [admin, old, next, limited] = ["admin", "old", "next", "limited"].map(
      (name) => `the-secret-of-the-${name}-token`,
    );
    const files = configFolder(
      t,
      {},
      {
        ca: ca.cert,
        cert: client.cert,
        key: client.key,
        serverCert: server.cert,
        serverKey: server.key,
        admin,
        limited,
      },
    );
    const file = (name: string) => join(files.folder, name);
    const accept = (...tokens: string[]) =>
      files.configure({
        apiTlsCert: file("serverCert"),
        apiTlsKey: file("serverKey"),
        apiTlsCa: file("ca"),
        tokens: [
          { scope: "admin", token: admin },
          { scope: "write", token: limited, prefix: "orders/" },
          ...tokens.map((token) => ({ scope: "write", token })),
        ],
      });
    accept();
    const url = await restartServer(t, files.config, ca.cert);
    const settings = {
      endpoints: [url],
      caFile: file("ca"),
      certFile: file("cert"),
      keyFile: file("key"),
      tokenFile: file("admin"),
    };

    await t.test("a write without one of them fails with `nothing happened`", async (t) => {
      const write = { op: "put", key: "refused", value: "1" };
      const lacks = [
        { caFile: undefined },
        { certFile: undefined, keyFile: undefined },
        { tokenFile: undefined },
      ];
      await Promise.all(
        lacks
          .flatMap((lack) => startAll(t, { ...settings, ...lack }))
          .map((driver) => assert.rejects(driver.call(write), { outcome: "nothing" })),
      );
      assert.equal(await cluster.api(1).value(write.key), null);
      for (const driver of startAll(t, settings)) await driver.call(write);
      assert.equal(await cluster.api(1).value(write.key), "1");
    });

    await t.test("a token for a prefix can write, lock and watch only there", async (t) => {
      for (const driver of startAll(t, { ...settings, tokenFile: file("limited") })) {
        const key = `orders/${driver.language}`;
        const opened = await watch(driver, key);
        await driver.call({ op: "put", key, value: "1", ttlMs: 60_000 });
        await untilEvent(opened, "1");
        await (await driver.call({ op: "lock", key: "orders/lock", waitMs: 0 })).release();
        for (const op of ["get", "put", "list", "lock"])
          await assert.rejects(driver.call({ op, key: "other" }), {
            outcome: "nothing",
            code: "forbidden",
          });
      }
    });

    await t.test("a lock and a watch outlast the rotation of their token", async (t) => {
      const key = "rotation/watched";
      const probe = start(t, "TypeScript", { ...settings, tokenFile: file("probe") });
      const untilAccepted = (token: string, isAccepted: boolean) => {
        files.write({ probe: token });
        const accepts = () =>
          probe.call({ op: "get", key }).then(
            () => true,
            ({ code }) => code !== "unauthenticated",
          );
        return until("the server reloads its tokens", async () => (await accepts()) === isAccepted);
      };
      accept(old, next);
      await untilAccepted(old, true);
      files.write({ rotating: old });
      const drivers = startAll(t, { ...settings, tokenFile: file("rotating") });
      const ttlMs = scaled(15_000);
      const locks = await Promise.all(
        drivers.map((each) => each.call({ op: "lock", key: `rotation/${each.language}`, ttlMs })),
      );
      const watches = await Promise.all(drivers.map((each) => watch(each, key)));
      files.write({ next });
      renameSync(file("next"), file("rotating"));
      accept(next);
      await untilAccepted(old, false);
      await cluster.api(1).put(key, "1");
      // Only renewals with the new token keep a lock for this long.
      await sleep(ttlMs);
      await cluster.api(1).put(key, "2");
      for (const [i, { language }] of drivers.entries()) {
        assert.ok((await locks[i].isValid()) && locks[i].events.length === 0, language);
        await untilEvent(watches[i], "2");
        assert.deepEqual(
          watches[i].events.map(({ event }) => event),
          ["gap", "put", "put"],
          language,
        );
      }
    });
  });

  test("at a server that accepts JWTs", async (t) => {
    const issuer = testIssuer();
    const down = await serveJwks(t, issuer.jwks);
    down.respond = (_request, response) => response.writeHead(503).end();
    const files = configFolder(t, {});
    const entry = (fields = {}) => issuer.entry(join(files.folder, "jwks.json"), fields);
    files.configure({
      tokens: [
        entry(),
        entry({ subject: "isolated", idempotencyNamespace: "isolated" }),
        entry({ subject: "keyless", jwksFile: undefined, jwksUrl: down.url }),
      ],
    });
    await restartServer(t, files.config);
    const volume = secretVolume(t, { token: await issuer.sign() });
    const tokenFile = volume.environment["token"];
    const rotate = async (claims = {}) => {
      const token = await issuer.sign(claims);
      volume.update({ token });
      return token;
    };
    /** A client whose requests to the server are recorded. The other voters have no tokens. */
    const connect = async (t: TestContext, language: Language, ...others: string[]) => {
      const proxy = await startRecorder(t, SECURED);
      const driver = start(t, language, { endpoints: [proxy.url, ...others], tokenFile });
      return { language, proxy, driver };
    };

    await t.test("a watch, a lock and a waiter outlast the expiry of their token", async (t) => {
      const key = "expiry/watched";
      const holder = start(t, "Go", { endpoints: [cluster.api(1).url] });
      const warm = await Promise.all(
        languages.map(async (language) => {
          const client = await connect(t, language);
          await client.driver.call({ op: "get", key });
          const awaited = await holder.call({ op: "lock", key: `expiry/awaited/${language}` });
          return { ...client, awaited };
        }),
      );
      const ttlMs = scaled(15_000);
      const old = await rotate(acceptedFor(ttlMs));
      const hasAsked = ({ requests }: { requests: Seen[] }, token: string) =>
        requests.some((each) => each.token === token && each.text.includes("/acquire "));
      const clients = await Promise.all(
        warm.map(async (client) => {
          const { language, driver, proxy } = client;
          const lock = await driver.call({ op: "lock", key: `expiry/kept/${language}`, ttlMs });
          const opened = await watch(driver, key);
          const waiting = driver.call({ op: "lock", key: `expiry/awaited/${language}` });
          await until("the waiter asks for its turn", () => hasAsked(proxy, old));
          return { ...client, lock, opened, waiting };
        }),
      );
      const next = await rotate();
      const values: string[] = [];
      const write = async () => {
        values.push(`${values.length}`);
        await cluster.api(1).run({ kind: "set", key, value: values.at(-1) });
      };
      // No stream opens until the last write is done, so only a watch that resumes yields it.
      for (const { proxy } of clients)
        proxy.fault = (name) => (name.startsWith("GET /v1/watch") ? 503 : "none");
      await until("the streams end", async () => {
        await write();
        return clients.every(({ proxy }) => proxy.streams() === 0);
      });
      await write();
      for (const { proxy } of clients) proxy.fault = () => "none";
      for (const { language, proxy, lock, opened, awaited, waiting } of clients) {
        await untilEvent(opened, `${values.at(-1)}`);
        assert.deepEqual(
          opened.events.map(({ event, value }) => (event === "put" ? value : event)),
          ["gap", ...values],
          language,
        );
        await until("the waiter asks with the next token", () => hasAsked(proxy, next));
        await awaited.release();
        assert.ok(Number((await waiting).token) > Number(awaited.token), language);
        // Only renewals with the new token have kept the lock for this long.
        assert.ok((await lock.isValid()) && lock.events.length === 0, language);
      }
    });

    await t.test("a retry with the next token applies at most once", async (t) => {
      for (const language of languages) {
        const { driver, proxy } = await connect(t, language);
        for (const sub of [IDENTITY.subject, "isolated"]) {
          const key = `retried/${language}/${sub}`;
          const tokens = [await rotate({ sub })];
          proxy.requests.length = 0;
          proxy.fault = (name) =>
            name.startsWith("GET") || tokens.length > 1 ? "none" : "loseResponse";
          proxy.beforeResponse = async (name) =>
            proxy.fault(name) === "none" || tokens.push(await rotate({ sub }));
          assert.ok((await driver.call({ op: "add", key, delta: 1 })).ok);
          assert.deepEqual([...new Set(proxy.requests.map(({ token }) => token))], tokens, key);
          assert.equal(await cluster.api(1).value(key), "1", key);
        }
      }
    });

    await t.test("a write and a watch leave a server that lacks the issuer's keys", async (t) => {
      await rotate({ sub: "keyless" });
      for (const language of languages) {
        const key = `keyless/${language}`;
        const [watcher, writer] = [
          await connect(t, language, cluster.api(1).url),
          await connect(t, language, cluster.api(1).url),
        ];
        const opened = await watch(watcher.driver, key);
        await writer.driver.call({ op: "put", key, value: "1" });
        await untilEvent(opened, "1");
        for (const { proxy } of [watcher, writer]) assert.ok(proxy.requests.length > 0, language);
      }
      const headers = { authorization: `Bearer ${readFileSync(tokenFile, "utf8")}` };
      assert.equal((await cluster.api(SECURED).put("keyless", "1", { headers })).status, 503);
    });
  });
});

/**
 * `epoxy dev` takes no config file, so this replaces one of its servers.
 * @returns the URL of the new server, which has TLS if `ca` is given
 */
async function restartServer(t: TestContext, config: string, ca?: string): Promise<string> {
  cluster.signal("SIGKILL", SECURED, "server");
  await until("the server has exited", () => cluster.pids(SECURED, "server").length === 0);
  const layout = layoutOf(
    { datacenters: 3, learners: 1, servers: 1, port: cluster.port },
    cluster.folder,
  );
  const place = layout.datacenters[SECURED - 1];
  const { args, env } = serverSpec(
    { programs: { epoxy: launcher, temporal: "" }, layout, place, wan: null, isFormed: true },
    0,
  );
  const server = spawnEpoxy([...args.slice(args.indexOf("server")), "--config", config], {
    program: launcher,
    env,
  });
  t.after(() => server.stop("SIGKILL"));
  const url = cluster.api(SECURED).url.replace("http:", ca === undefined ? "http:" : "https:");
  await eventually("the server is ready", hangTimeoutMs, async () => {
    assert.equal(server.child.exitCode, null, server.output.stderr);
    return (await sendOnce(url, "GET", "/readyz", { ca })).status === 200;
  });
  return url;
}
