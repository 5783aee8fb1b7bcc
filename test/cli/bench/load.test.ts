/** `epoxy bench` against a server whose responses are known. */
import assert from "node:assert/strict";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { drawChart } from "../../../cli/bench/chart.ts";
import { zipfKeys } from "../../../cli/bench/keys.ts";
import { runLoad } from "../../../cli/bench/load.ts";
import { kinds, planRuns } from "../../../cli/bench/plans.ts";
import { createRng } from "../../../sim/random.ts";

type StubResponse = { readonly status: number; readonly body: string };

async function serve(
  t: { after(fn: () => unknown): void },
  respond: (url: string) => StubResponse,
): Promise<string> {
  const server = createServer((request, response) => {
    request.resume().on("end", () => {
      const { status, body } = respond(request.url ?? "");
      response.writeHead(status, { "content-length": body.length }).end(body);
    });
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  t.after(() => server.closeAllConnections());
  t.after(() => server.close());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

const options = {
  clientsEach: [2],
  ratePerSecond: null,
  valueBytes: 8,
  commands: 1,
  conflicts: [50],
  zipf: null,
  keys: 10,
  readShare: 0.5,
  prefix: "b",
};
const times = { warmUpSeconds: 0.05, seconds: 0.3 };

test("closed loops: every response is counted once, by datacenter, with its path", async (t) => {
  const api = await serve(t, () => ({ status: 200, body: '{"path":"fast"}' }));
  const [run] = planRuns("throughput", options);
  assert.ok(run !== undefined);
  const { all, each } = await runLoad({
    ...times,
    apis: [api, api],
    clients: 3,
    ratePerSecond: null,
    makeRequest: run.makeRequest,
  });
  assert.equal(each.length, 2);
  assert.equal(all.count, (each[0]?.count ?? 0) + (each[1]?.count ?? 0));
  assert.ok(all.count > 0 && all.errors === 0 && all.fastShare === 1);
  assert.ok(all.p50Ms <= all.p99Ms && all.p99Ms <= all.p999Ms && all.p999Ms <= all.maxMs);
});

test("clients are spread evenly, and the observer sees only the measured requests", async (t) => {
  const api = await serve(t, () => ({ status: 200, body: "{}" }));
  const busy = [0, 0, 0];
  const reported = [] as boolean[];
  const latencies = [] as number[];
  const { all, each } = await runLoad({
    ...times,
    apis: [api, api, api],
    clients: 4,
    ratePerSecond: null,
    makeRequest(fresh, datacenter) {
      // The first request of each client is sent before any response arrives.
      if (fresh < 4) busy[datacenter] = (busy[datacenter] ?? 0) + 1;
      return { path: "/x" };
    },
    onMeasuring: (is) => reported.push(is),
    onLatency: (_, datacenter) => latencies.push(datacenter),
  });
  assert.deepEqual(
    [busy, reported],
    [
      [2, 1, 1],
      [true, false],
    ],
  );
  assert.equal(latencies.length, all.count);
  assert.equal(latencies.filter((at) => at === 2).length, each[2]?.count);
});

test("an open loop sends at its rate, and invalid responses count as errors, not as latencies", async (t) => {
  const api = await serve(t, () => ({ status: 503, body: '{"error":{"code":"noQuorum"}}' }));
  const { all, errorTexts } = await runLoad({
    ...times,
    apis: [api],
    clients: 8,
    ratePerSecond: 100,
    makeRequest: () => ({ path: "/x" }),
  });
  assert.equal(all.count, 0);
  assert.ok(all.errors > 0 && all.errors < 100);
  assert.match(errorTexts[0] ?? "", /noQuorum/);
});

test("requests that a busy server sheds are counted separately from responses and errors", async (t) => {
  let requests = 0;
  const api = await serve(t, () =>
    requests++ % 2 === 0
      ? { status: 200, body: "{}" }
      : { status: 429, body: '{"error":{"code":"overloaded"}}' },
  );
  const { all, errorTexts } = await runLoad({
    ...times,
    apis: [api],
    clients: 1,
    ratePerSecond: null,
    makeRequest: () => ({ path: "/x" }),
  });
  assert.ok(
    all.count > 0 && Math.abs(all.refused - all.count) <= 1,
    `${all.refused} refused, ${all.count} answered`,
  );
  assert.deepEqual([all.errors, errorTexts], [0, []]);
});

test("every kind of benchmark has runs that send API requests", () => {
  for (const kind of kinds) {
    const runs = planRuns(kind, options);
    assert.ok(runs.length > 0, kind);
    for (const { makeRequest } of runs)
      assert.match(makeRequest(1, 0).path, /^\/v1\/(proposals$|kv\/)/);
  }
});

test("each command of each request sets a different key", () => {
  const [run] = planRuns("throughput", { ...options, commands: 16 });
  const keysOf = (number: number) =>
    JSON.parse(run?.makeRequest(number, 0).body ?? "").commands.map(
      ({ key }: { key: string }) => key,
    );
  assert.equal(new Set([...keysOf(1), ...keysOf(2)]).size, 32);
  assert.match(run?.name ?? "", /16 commands a request/);
});

test("Zipf's law: the first key is drawn about twice as often as the second", () => {
  const rng = createRng("zipf");
  const key = zipfKeys(1, 1_000, () => rng.next());
  const counts = new Map<string, number>();
  for (let i = 0; i < 20_000; i++) {
    const drawn = key();
    counts.set(drawn, (counts.get(drawn) ?? 0) + 1);
  }
  const ratio = (counts.get("zipf/0") ?? 0) / (counts.get("zipf/1") ?? 1);
  assert.ok(ratio > 1.7 && ratio < 2.3, `${ratio}`);
});

test("the chart has a bar for each datacenter of each run, and escapes names", () => {
  const one = {
    count: 1,
    refused: 0,
    errors: 0,
    perSecond: 5,
    p50Ms: 1,
    p90Ms: 2,
    p99Ms: 3,
    p999Ms: 4,
    maxMs: 4,
    fastShare: 1,
  };
  const run = { name: "<16>", result: { each: [one, one], all: one, errorTexts: [] } };
  const svg = drawChart("t", ["CA", "VA"], [run, run]);
  assert.equal([...svg.matchAll(/<rect [^>]+><title>/g)].length, 4);
  assert.ok(!svg.includes("<16>"));
});
