/** A rolling restart under a heavy load, which checks what a voter has when it says it is ready. */
import { setTimeout as sleep } from "node:timers/promises";
import { bodyOf } from "../../../support/api.ts";
import { eventually } from "../../../support/wait.ts";
import type { Run, TortureCase } from "../case.ts";

/** One request reads as many. The newest writes are those that a voter would lack. */
const keysAtOnce = 512;
/** The campaign's bound on healing. */
const readyWithinMs = 15_000;

export const cases: readonly TortureCase[] = [
  {
    name: "busy-rolling-restart",
    what: "busy servers are restarted one after the other, and each is ready only with every write that was acknowledged before it started",
    seconds: 40,
    params: { writers: 48 },
    async inject(run) {
      const acknowledged: string[] = [];
      const isOver = new AbortController();
      const writers = Array.from({ length: run.param("writers") }, (_, nth) =>
        write(run, nth, acknowledged, isOver.signal),
      );
      try {
        const { datacenters } = run.cluster;
        await sleep(2_000);
        // The next restart follows at once, while the others still recover from the last one.
        for (let i = 0; i < datacenters.length || performance.now() < run.endMs; i++)
          await restart(run, datacenters[i % datacenters.length], acknowledged);
      } finally {
        isOver.abort();
        await Promise.all(writers);
      }
      run.count("writes of new keys", acknowledged.length);
    },
  },
];

async function write(run: Run, nth: number, acknowledged: string[], signal: AbortSignal) {
  const { datacenters, api } = run.cluster;
  for (let n = 0; !signal.aborted; n++) {
    const key = `busy/${run.prefix}${nth}/${n}`;
    const response = await api(datacenters[nth % datacenters.length])
      .request("PUT", `/v1/kv/${key}`, { body: "v" })
      .catch(() => null);
    if (response?.status === 200) acknowledged.push(key);
    else await sleep(50);
  }
}

async function restart(run: Run, datacenter: number, acknowledged: readonly string[]) {
  const { cluster } = run;
  const api = cluster.api(datacenter);
  let keys: string[] = [];
  await run.fault("stopped gracefully", [datacenter], async () => {
    await cluster.stop(datacenter, "server");
    await sleep(run.rng.between(500, 4_000));
    keys = acknowledged.toReversed();
    cluster.start(datacenter, "server");
  });
  const startMs = performance.now();
  await eventually(`dc-${datacenter} is ready`, 40_000, () => api.isReady());
  const readyMs = Math.round(performance.now() - startMs);
  run.most("longest time until ready, ms", readyMs);
  if (readyMs > readyWithinMs) run.violation(`dc-${datacenter} was ready only after ${readyMs} ms`);
  // Reading every key under this load takes many seconds, which are no part of the healing.
  await run.fault("all keys are read", [], () => checkKeys(run, datacenter, keys));
  run.count("restarts");
}

async function checkKeys(run: Run, datacenter: number, keys: readonly string[]) {
  const api = run.cluster.api(datacenter);
  for (let at = 0; at < keys.length; at += keysAtOnce) {
    const body = JSON.stringify({ keys: keys.slice(at, at + keysAtOnce), read: "local" });
    const headers = { "content-type": "application/json" };
    const { entries } = bodyOf(await api.request("POST", "/v1/reads", { body, headers }), 200);
    const missing = entries.filter(({ value }) => value === null);
    if (missing.length > 0)
      run.violation(
        `dc-${datacenter} is ready without ${missing.length} acknowledged writes, such as that of ${missing[0].key}`,
      );
  }
}
