/** The parameter `maxAgeMs` on every route that reads, in front of real replicas. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import type { InjectOptions } from "fastify";
import { fixedLimits } from "../../protocol/limits.ts";
import { Secret } from "../../server/access/secret.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { formed, set, until } from "../support/virtual-cluster.ts";
import { type DepsChange, fakeApp } from "./fake-replica.ts";

type Request = {
  readonly path: string;
  readonly body?: object;
  readonly headers?: Record<string, string>;
};

const entry = { key: "a/1", value: "one", version: 1 };

/** A request for each way to read the key "a/1". */
function requestsWith(maxAgeMs: unknown, read?: string): readonly Request[] {
  const query = [
    maxAgeMs === undefined ? [] : `maxAgeMs=${maxAgeMs}`,
    read === undefined ? [] : `read=${read}`,
  ].flat();
  const get = (path: string, ...more: string[]) => ({
    path: `${path}?${[...more, ...query].join("&")}`,
  });
  return [
    get("/v1/kv/a/1"),
    get("/v1/kv", "prefix=a/"),
    get("/v1/kv", "prefix=a/", "countOnly=true"),
    { path: "/v1/reads", body: { keys: ["a/1", "a/none"], maxAgeMs, read } },
  ];
}

/** The bodies of the responses to `requestsWith`. */
function bodiesWith(served: object): readonly object[] {
  const absent = { key: "a/none", value: null, version: 0 };
  const bodies = [
    entry,
    { entries: [entry], cursor: null },
    { count: 1, cursor: null },
    { entries: [entry, absent] },
  ];
  return bodies.map((body) => ({ ...body, ...served }));
}

async function start(t: TestContext, deps: DepsChange = {}, common: Record<string, string> = {}) {
  const cluster = await formed(t);
  const { replica, store } = cluster.process(3);
  const { app } = fakeApp({ clock: virtualClock, replica, store, ...deps });
  t.after(() => app.close());
  await app.ready();
  await cluster.propose(3, set("a/1", "one"));
  const send = ({ path, body, headers }: Request) => {
    const options: InjectOptions = {
      url: path,
      headers: { accept: "application/json", ...common, ...headers },
    };
    return app.inject(body === undefined ? options : { ...options, method: "POST", payload: body });
  };
  const sendAll = (requests: readonly Request[]) => Promise.all(requests.map(send));
  await until(
    "reads are local",
    async () =>
      (await send({ path: "/v1/kv/a/1?maxAgeMs=60000" })).headers["epoxy-read"] === "local",
  );
  return { cluster, send, sendAll };
}

test("every read says how it was served", async (t) => {
  const { send, sendAll } = await start(t);
  for (const [maxAgeMs, read] of [
    [fixedLimits.maxAgeMsMax, "local"],
    [0, "linearizable"],
    [undefined, undefined],
  ] as const) {
    const served = read === undefined ? {} : { read };
    const requests = requestsWith(maxAgeMs);
    const bodies = (await sendAll(requests)).map((response) => response.json());
    assert.deepEqual(bodies, bodiesWith(served));

    const { path } = requests[0] as Request;
    const absentPath = path.replace("a/1", "a/none");
    const [raw, unchanged, absent] = await Promise.all([
      send({ path, headers: { accept: "*/*" } }),
      send({ path, headers: { "if-none-match": '"1"' } }),
      send({ path: absentPath }),
    ]);
    assert.deepEqual(
      [raw, unchanged, absent].map(({ statusCode, headers }) => [
        statusCode,
        headers["epoxy-read"],
      ]),
      [200, 304, 404].map((status) => [status, read]),
    );
    assert.equal(raw.body, "one");
    const notFound = {
      error: { code: "notFound", message: "there is no such key", version: 0, ...served },
    };
    assert.deepEqual(absent.json(), notFound);

    const joined = [
      { method: "GET", path },
      { method: "GET", path: absentPath },
      { method: "POST", ...requests[3] },
    ];
    const { body } = await send({ path: "/v1/joined", body: { requests: joined } });
    const lines = body
      .trimEnd()
      .split("\n")
      .map((line) => JSON.parse(line));
    assert.deepEqual(
      lines.sort((a, b) => a.request - b.request).map((line) => line.body),
      [bodies[0], notFound, bodies[3]],
    );
  }
});

test("without a quorum, reads are local within their bound and refused beyond it", async (t) => {
  const { cluster, sendAll } = await start(t);
  cluster.isolate(3);
  await virtualClock.sleep(5_000);
  assert.deepEqual(
    (await sendAll(requestsWith(60_000))).map((response) => response.json()),
    bodiesWith({ read: "local" }),
  );
  for (const response of await sendAll(requestsWith(1_000)))
    assert.deepEqual([response.statusCode, response.json().error.code], [503, "noQuorum"]);
});

test("a bound that is not an integer within the limit, or that comes with a read mode, is refused", async (t) => {
  const { sendAll } = await start(t);
  const invalid = [-1, 1.5, fixedLimits.maxAgeMsMax + 1, "", "1s", "1e3", null, true].flatMap(
    (maxAgeMs) => requestsWith(maxAgeMs),
  );
  const requests = [
    ...invalid,
    ...requestsWith(1_000, "local"),
    ...requestsWith(1_000, "linearizable"),
  ];
  for (const [i, response] of (await sendAll(requests)).entries()) {
    assert.equal(response.statusCode, 400, JSON.stringify(requests[i]));
    assert.match(response.json().error.message, /maxAgeMs/);
  }
});

test("a token for a prefix reads only its keys", async (t) => {
  const token = "the-services-of-team-a";
  const tokens = [{ scope: "read" as const, token: new Secret(token), prefix: "a/" }];
  const { sendAll } = await start(t, { tokens }, { authorization: `Bearer ${token}` });
  const own = requestsWith(60_000);
  const others: Request[] = JSON.parse(JSON.stringify(own).replaceAll("a/", "b/"));
  const statuses = (await sendAll([...own, ...others])).map(({ statusCode }) => statusCode);
  assert.deepEqual(statuses, [200, 200, 200, 200, 403, 403, 403, 403]);
});
