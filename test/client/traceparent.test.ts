/** The option `traceparent`, as it appears in the log of a real server. */
import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { type TestContext, test } from "node:test";
import { pino } from "pino";
import { createClient } from "../../epoxy-client/src/client.ts";
import { virtualClient } from "../support/clients.ts";
import { virtualDatacenters, virtualStub } from "../support/virtual-servers.ts";

const trace = (n: number) => `00-${String(n).padStart(32, "0")}-b7ad6b7169203331-01`;

async function stage(t: TestContext) {
  const lines = [];
  const urls = [];
  const log = pino({}, { write: (line: string) => void lines.push(JSON.parse(line)) });
  const { urlOf } = await virtualDatacenters(t, { log, slowRequestMs: 0 }, (app) =>
    app.addHook("onRequest", async ({ url }) => void urls.push(url)),
  );
  const writes = () => lines.filter(({ instance }) => instance !== undefined);
  return { url: urlOf(1), urls, traces: () => writes().map((line) => line.trace) };
}

test("each multiplexed call has the span that was current when it was made", async (t) => {
  const { url, urls, traces } = await stage(t);
  // OpenTelemetry keeps the current span in the same way.
  const span = new AsyncLocalStorage<string>();
  const client = virtualClient(t, { endpoints: [url], traceparent: () => span.getStore() });
  await client.get("a");
  await Promise.all([
    ...[1, 2, 3].map((n) => span.run(trace(n), () => client.put(`key ${n}`, "v"))),
    client.put("without a span", "v"),
  ]);
  assert.ok(urls.includes("/v1/joined"));
  assert.deepEqual(traces().sort(), [trace(1), trace(2), trace(3), undefined]);
});

test("a retry has the traceparent of the first attempt", async (t) => {
  const { url, traces } = await stage(t);
  const broken = virtualStub(t, () => "reset");
  let spans = 0;
  const traceparent = () => trace(++spans);
  await virtualClient(t, { endpoints: [broken.url, url], traceparent }).put("k", "v");
  assert.equal(broken.seen.find(({ method }) => method === "POST").headers.traceparent, trace(1));
  assert.deepEqual(traces(), [trace(1)]);
});

for (const [name, traceparent] of Object.entries({
  "a second header": () => `${trace(1)}\r\nepoxy-timeout-ms: x`,
  "a line end": () => `${trace(1)}\n`,
  "a promise": async () => trace(1),
  "an error": () => assert.fail("the tracer is broken"),
}))
  test(`a call is sent without its traceparent after ${name}`, async (t) => {
    const { url, traces } = await stage(t);
    await virtualClient(t, { endpoints: [url], traceparent }).put("k", "v");
    assert.deepEqual(traces(), [undefined]);
  });

test("a fixed traceparent is refused", () => {
  const options = { endpoints: ["http://127.0.0.1:7110"], traceparent: trace(1) };
  assert.throws(() => createClient(options), { name: "TypeError", message: /must be a function/ });
});
