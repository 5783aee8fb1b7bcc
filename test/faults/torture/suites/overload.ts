/** Overload of the cluster, and maximum contention on one key. */
import { Agent } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { readLate } from "../../../support/late-reader.ts";
import type { Run, TortureCase } from "../case.ts";
import { keysOf } from "../load.ts";
import { rssMiB } from "../processes.ts";
import { gaugeAt, quantileAt } from "../scrape.ts";

const READ_MODES = ["local", "linearizable"];
const writersEach = 3;
/** With more concurrent operations on one key, the linearizability check takes over a minute. */
const hotInFlightMax = 8;

export const cases: readonly TortureCase[] = [
  {
    name: "overload",
    what: "the cluster gets four times the load that it can handle, up to a tenth of it on one key",
    seconds: 20,
    inject: (run) => run.fault("overload", [], () => overload(run)),
  },
  {
    name: "slow-readers",
    what: "waves of 400 clients list 3 MB at one datacenter, and read their responses late",
    seconds: 20,
    inject: (run) => run.fault("slow readers", [1], () => listSlowly(run)),
  },
  {
    name: "one-key",
    what: "three more clients at every datacenter write one key without a rest",
    seconds: 60,
    inject: (run) => run.fault("all write one key", [], () => writeOneKey(run)),
  },
];

/**
 * Measures the peak with closed loops, then sends a multiple of it as open-loop load. This process
 * shares the machine with the cluster, so see docs/measured.md for the cluster's own throughput.
 */
async function overload(run: Run): Promise<void> {
  const { cluster, recorder, prefix, rng, endMs } = run;
  const factor = 4;
  const inFlightMax = 600;
  const spread = 2_000;
  let n = 0;
  let hotInFlight = 0;
  const send = async () => {
    const datacenter = rng.pick(cluster.datacenters);
    const isHot = rng.chance(0.1) && hotInFlight < hotInFlightMax;
    const key = isHot
      ? (keysOf(prefix).hot[0] as string)
      : `${prefix}spread/${rng.between(1, spread)}`;
    const client = `dc-${datacenter}.more.${n++}`;
    if (isHot) hotInFlight++;
    const done = await recorder.set(client, cluster.api(datacenter), key, client);
    if (isHot) hotInFlight--;
    return done.status;
  };
  const rssBefore = cluster.datacenters.map((each) => rssMiB(cluster.pid(each, "server")));
  const measureUntilMs = performance.now() + (endMs - performance.now()) / 4;
  const measureFromMs = performance.now();
  let did = 0;
  const closed = async () => {
    while (performance.now() < measureUntilMs) if ((await send()) === "ok") did++;
  };
  await Promise.all(Array.from({ length: 60 }, closed));
  const perSecond = (did * 1000) / (performance.now() - measureFromMs);
  run.most("ok a second, as many as go", Math.round(perSecond));
  const inFlight = new Set<Promise<void>>();
  const fromMs = performance.now();
  const at = new Map<string, number>();
  for (let sent = 0; performance.now() < endMs; await sleep(10)) {
    const due = ((performance.now() - fromMs) / 1000) * perSecond * factor;
    for (; sent < due; sent++) {
      if (inFlight.size >= inFlightMax) {
        run.count("not sent: too many in flight in the client");
        continue;
      }
      const one = send().then((status) => {
        at.set(status, (at.get(status) ?? 0) + 1);
        inFlight.delete(one);
      });
      inFlight.add(one);
    }
    for (const [i, each] of cluster.datacenters.entries())
      run.most(
        "largest growth of a server's memory, MiB",
        rssMiB(cluster.pid(each, "server")) - (rssBefore[i] as number),
      );
  }
  await Promise.all(inFlight);
  const seconds = (performance.now() - fromMs) / 1000;
  for (const [status, count] of at)
    run.most(`${status} a second, of four times as many`, Math.round(count / seconds));
}

async function listSlowly(run: Run): Promise<void> {
  const api = run.cluster.api(1);
  const value = "v".repeat(30_000);
  const keys = Array.from({ length: 100 }, (_, i) => `large/${i}`);
  for (const key of keys) await api.request("PUT", `/v1/kv/${key}`, { body: value });
  while (performance.now() < run.endMs) {
    const agent = new Agent();
    const list = () =>
      readLate(`${api.url}/v1/kv?prefix=large/&limit=100&read=${run.rng.pick(READ_MODES)}`, agent);
    const responses = await Promise.all(Array.from({ length: 400 }, list));
    agent.destroy();
    for (const { status, bytes } of responses) {
      run.count(`large lists: ${status}`);
      if (status === 200 ? bytes < keys.length * value.length : status !== 429 && status !== 503)
        run.violation(`a large list got ${bytes} bytes with the status ${status}`);
    }
  }
}

async function writeOneKey(run: Run): Promise<void> {
  const { cluster, recorder, prefix, endMs } = run;
  const key = keysOf(prefix).hot[0] as string;
  const write = async (datacenter: number, client: number) => {
    for (let n = 0; performance.now() < endMs; n++) {
      const name = `dc-${datacenter}.one-key.${client}`;
      const { status } = await recorder.set(name, cluster.api(datacenter), key, `${name}#${n}`);
      run.count(`writes of the one key: ${status}`);
    }
  };
  const watch = async () => {
    for (; performance.now() < endMs; await sleep(1_000))
      for (const each of cluster.datacenters)
        run.most(
          "most instances that are not executed",
          await gaugeAt(cluster.api(each), "epoxy_open_instances"),
        );
  };
  const before = await Promise.all(
    cluster.datacenters.map((each) => cluster.api(each).request("GET", "/metrics")),
  );
  await Promise.all([
    watch(),
    ...cluster.datacenters.flatMap((each) =>
      Array.from({ length: writersEach }, (_, i) => write(each, i)),
    ),
  ]);
  for (const [i, each] of cluster.datacenters.entries()) {
    const quantile = (metric: string, share: number) =>
      quantileAt(cluster.api(each), metric, share, before[i]?.text ?? "");
    run.most("largest component, at most", await quantile("epoxy_execution_cycle_instances", 1));
    run.most(
      "p99 until executed, at most ms",
      1000 * (await quantile("epoxy_execute_seconds", 0.99)),
    );
  }
}
