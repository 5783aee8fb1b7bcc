/**
 * An owner compares the payload that it parsed with the one that it decodes from a Commit, and
 * takes a difference for proof of a cloned store (PROPOSAL 56a). So the codec may change nothing.
 */
import assert from "node:assert/strict";
import { text as readText } from "node:stream/consumers";
import { test } from "node:test";
import { samePayload } from "../../protocol/value.ts";
import { decodeWith } from "../../protocol/wire/bare.ts";
import { readPayload } from "../../protocol/wire/generated/v2.ts";
import { encodePayload } from "../../protocol/wire/v1-values.ts";
import { fc } from "../support/fast-check.ts";
import { requestTexts } from "../support/request-texts.ts";
import { virtualClock } from "../support/virtual-clock.ts";
import { set } from "../support/virtual-cluster.ts";
import { virtualNetwork } from "../support/virtual-network.ts";
import { virtualDatacenters } from "../support/virtual-servers.ts";

const send = (url, { method = "POST", path, headers, body }) =>
  new Promise((resolve, reject) => {
    virtualNetwork
      .request(url + path, { method, headers }, async (response) =>
        resolve({ status: response.statusCode, text: await readText(response) }),
      )
      .on("error", reject)
      .end(body);
  });
const problemsIn = (cluster) => [1, 2, 3].flatMap((at) => cluster.replica(at).report().problems);

test("every accepted payload equals its own decoding, and no request stops a voter", async (t) => {
  const { cluster, urlOf } = await virtualDatacenters(t);
  const { lease } = await cluster
    .replica(1)
    .grantLease({ ttlMs: 3_600_000, idempotencyKey: null, timeoutMs: 5_000 });
  const proposed = [];
  cluster.intercept(({ from, to, request }) => {
    if (request.kind === "preAccept" && from === 1 && to === 2) proposed.push(request.payload);
    return "deliver";
  });
  let checked = 0;
  await fc.assert(
    fc.asyncProperty(requestTexts(lease), async (request) => {
      const { status, text } = await send(urlOf(1), request);
      assert.ok(status < 500, text);
      assert.doesNotMatch(text, /"status":5\d\d/);
      for (const payload of proposed.splice(0)) {
        const decoded = decodeWith(readPayload, encodePayload(payload));
        // The clone has a Uint8Array in place of each Buffer, and keeps the sign of a zero.
        assert.deepEqual(decoded, structuredClone(payload));
        assert.ok(samePayload(payload, decoded));
        checked++;
      }
    }),
    { numRuns: 400 },
  );
  assert.ok(checked > 200, `only ${checked} requests were proposed`);
  assert.deepEqual(problemsIn(cluster), []);
});

const condition = '"key":"k","expectNoneOf":[{"version":-0}]';
for (const [where, path, body] of [
  [
    "a command",
    "/v1/proposals",
    `{"commands":[{"kind":"checkAndSet",${condition},"newValue":"v"}]}`,
  ],
  [
    "a transaction's check",
    "/v1/proposals",
    `{"commands":[{"kind":"txn","checks":[{${condition}}],"commands":[{"kind":"delete","key":"k"}]}]}`,
  ],
  [
    "a lease's first write",
    "/v1/leases",
    `{"ttlMs":60000,"firstWrite":{${condition},"value":"v"}}`,
  ],
])
  test(`version -0 in ${where} marks no owner when another voter recovers the instance`, async (t) => {
    const { cluster, urlOf } = await virtualDatacenters(t);
    cluster.intercept(({ from, request }) =>
      from === 1 && request.kind === "preAccept" ? "replyLost" : "deliver",
    );
    const written = send(urlOf(1), { path, headers: { "content-type": "application/json" }, body });
    await virtualClock.sleep(50);
    await cluster.read(3, "k");
    const { status, text } = await written;
    assert.equal(status, 200, text);
    cluster.intercept(null);
    await virtualClock.sleep(2_000);
    assert.deepEqual(problemsIn(cluster), []);
    await cluster.propose(1, set("k", "w"));
  });
