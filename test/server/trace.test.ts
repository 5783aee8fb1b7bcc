/** A client's trace goes with its proposal to the other datacenters. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { traceHeaders, traceOf, tracesOf } from "../../server/telemetry/trace.ts";
import { createMemoryCluster, set } from "../support/virtual-cluster.ts";

const trace = (n: number) => `00-${n.toString(16).padStart(32, "0")}-00f067aa0ba902b7-01`;

describe("headers", () => {
  test("a malformed traceparent is ignored", () => {
    assert.equal(traceOf({ traceparent: trace(1) }), trace(1));
    for (const bad of [
      "",
      "x",
      trace(0),
      trace(1).replace("00-", "ff-"),
      trace(1).toUpperCase().replace("F", "G"),
      `${trace(1)}-`,
    ]) {
      assert.equal(traceOf({ traceparent: bad }), null, bad);
    }
  });

  test("the first of two traceparent headers counts", () => {
    assert.equal(traceOf({ traceparent: `${trace(1)}, ${trace(2)}` }), trace(1));
  });

  test("a traceparent of a later version is propagated as version 00", () => {
    const later = (rest: string) => traceOf({ traceparent: `cc${trace(1).slice(2, -2)}${rest}` });
    assert.deepEqual(
      [later("01"), later("ff-what-will-be"), later("02")],
      [trace(1), trace(1), `${trace(1).slice(0, -2)}00`],
    );
    assert.deepEqual(
      [later("01x"), later("1"), traceOf({ traceparent: trace(0).replace("00-", "cc-") })],
      [null, null, null],
    );
  });

  test("one trace is sent as traceparent, and up to eight in a separate header", () => {
    const through = (...numbers: number[]) => tracesOf(traceHeaders(new Set(numbers.map(trace))));
    assert.deepEqual(traceHeaders(new Set()), {});
    assert.deepEqual(traceHeaders(new Set([trace(1)])), { traceparent: trace(1) });
    assert.deepEqual(through(1), [trace(1)]);
    assert.deepEqual(through(1, 2), [trace(1), trace(2)]);
    assert.equal(through(...Array.from({ length: 20 }, (_, i) => i + 1)).length, 8);
    assert.deepEqual(tracesOf({ "epoxy-traces": `junk,${trace(3)}` }), [trace(3)]);
  });
});

test("pre-accepts and commits carry the traces of all requests in the instance, other messages none", async (t) => {
  const cluster = await createMemoryCluster({ datacenters: 3 });
  t.after(() => cluster.stop());
  await cluster.form(3);
  const reported: [string, readonly string[]][] = [];
  cluster.intercept(({ request, traces }) => {
    if (request.kind !== "sync") reported.push([request.kind, traces]);
    return "deliver";
  });
  const propose = (key: string, given: string | null) =>
    cluster
      .replica(1)
      .propose({ commands: [set(key, "v")], idempotencyKey: null, timeoutMs: 5_000, trace: given });
  await propose("alone", null);
  await Promise.all([
    propose("a", null),
    propose("b", trace(1)),
    propose("c", null),
    propose("d", trace(2)),
  ]);
  await cluster.read(1, "d");
  const of = (kind: string) =>
    new Set(reported.filter(([each]) => each === kind).map(([, traces]) => traces.join()));
  // The last four share an instance.
  assert.deepEqual(of("preAccept"), new Set(["", [trace(1), trace(2)].join()]));
  assert.deepEqual(of("commit"), new Set(["", [trace(1), trace(2)].join()]));
  assert.deepEqual(of("readIndex"), new Set([""]));
});
