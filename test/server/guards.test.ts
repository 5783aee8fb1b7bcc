/** The order of the guards of the public API. */
import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { Secret } from "../../server/access/secret.ts";
import { type DepsChange, fakeApp, fakeReplica } from "./fake-replica.ts";

const token = "0123456789abcdef";
const readToken = "fedcba9876543210";
/** Sheds every request, which is the last refusal before the body is read. */
const overloaded = { inFlightMax: 0 };

type Faulty = { url: string; method: "POST" | "PATCH"; headers: Record<string, string> };
/** The refusal that the request gets, and the repair that leads to the next one. */
type Step = readonly [refusal: RegExp, repair: (request: Faulty) => unknown];

const routing: readonly Step[] = [
  [/^421 otherCluster/, ({ headers }) => delete headers["epoxy-cluster"]],
  [/^404 notFound/, (request) => Object.assign(request, { url: "/v1/proposals" })],
  [/^405 methodNotAllowed/, (request) => Object.assign(request, { method: "POST" })],
];
const content: readonly Step[] = [
  [/^400 .*Content-Range/, ({ headers }) => delete headers["content-range"]],
  [/^415 .*Content-Encoding/, ({ headers }) => delete headers["content-encoding"]],
  [/^400 .*If-Match/, ({ headers }) => delete headers["if-match"]],
  [/^400 .*If-None-Match/, ({ headers }) => delete headers["if-none-match"]],
  [/^400 .*Epoxy-Lease/, ({ headers }) => delete headers["epoxy-lease"]],
  [/^429 overloaded/, () => undefined],
];

async function assertRefusals(
  t: TestContext,
  change: DepsChange,
  steps: readonly Step[],
): Promise<void> {
  const counted: string[] = [];
  const { app, replica } = fakeApp({
    ...overloaded,
    ...change,
    replica: fakeReplica({ time: () => 7_000 }),
    meter: {
      count: (name, labels) => name === "epoxy_http_requests_total" && counted.push(labels.status),
      observe() {},
    },
  });
  t.after(() => app.close());
  const request: Faulty = {
    url: "/nothing",
    method: "PATCH",
    headers: {
      "epoxy-cluster": "another",
      host: "other.example",
      "sec-fetch-site": "cross-site",
      "content-type": "application/json",
      "content-range": "bytes 0-0/2",
      "content-encoding": "gzip",
      "if-match": "*",
      "if-none-match": "*",
      "epoxy-lease": "1",
    },
  };
  for (const [refusal, repair] of steps) {
    const response = await app.inject({ ...request, payload: "{" });
    const { code, message } = response.json().error;
    assert.match(`${response.statusCode} ${code}: ${message}`, refusal);
    const common = ["cache-control", "epoxy-cluster", "epoxy-time", "vary"].map(
      (name) => response.headers[name],
    );
    assert.deepEqual(common, ["no-store", "c1".repeat(16), "7", "Origin"], code);
    assert.deepEqual(counted.splice(0), [String(response.statusCode)], `${code} is counted once`);
    repair(request);
  }
  assert.deepEqual(replica.proposed, []);
}

test("without tokens, the guards reject a request in a fixed order", (t) =>
  assertRefusals(t, {}, [
    ...routing,
    [/^403 .*allowedHosts/, ({ headers }) => Object.assign(headers, { host: "localhost:7110" })],
    [/^403 .*allowedOrigins/, ({ headers }) => delete headers["sec-fetch-site"]],
    ...content,
  ]));

test("with tokens, their check takes the place of the checks of host and site", (t) => {
  const tokens = [
    { scope: "write", token: new Secret(token) },
    { scope: "read", token: new Secret(readToken) },
  ] as const;
  return assertRefusals(t, { tokens }, [
    ...routing,
    [
      /^401 unauthenticated/,
      ({ headers }) => Object.assign(headers, { authorization: `Bearer ${readToken}` }),
    ],
    [
      /^403 .*scope write/,
      ({ headers }) => Object.assign(headers, { authorization: `Bearer ${token}` }),
    ],
    ...content,
  ]);
});

test("an unknown host is refused each time, also between requests for a known one", async (t) => {
  const { app } = fakeApp();
  t.after(() => app.close());
  const statuses: number[] = [];
  for (const host of ["x:1", "other.example", "other.example", "x:1", "x.example:1"])
    statuses.push((await app.inject({ url: "/healthz", headers: { host } })).statusCode);
  assert.deepEqual(statuses, [200, 403, 403, 200, 403]);
});
