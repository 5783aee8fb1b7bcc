/**
 * The table of metrics, the code that measures, the page that documents them, and the queries of
 * deploy/ use the same names.
 */
import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { test } from "node:test";
import { defaultLimits } from "../../protocol/limits.ts";
import { addAdvisoryGauge } from "../../server/telemetry/advisory-gauge.ts";
import { addIdentityGauges } from "../../server/telemetry/identity-gauges.ts";
import {
  addStoreGauges,
  addWorkerGauges,
  createMetrics,
  METRICS,
} from "../../server/telemetry/metrics.ts";
import { addOutlookGauges } from "../../server/telemetry/outlook.ts";
import { addServerGauges } from "../../server/telemetry/server-gauges.ts";
import { dashboardQueries } from "./dashboard.ts";
import { fakeReport } from "./fake-replica.ts";

const root = new URL("../../", import.meta.url);
const textOf = (path: string) => readFileSync(new URL(path, root), "utf8");

type DocumentedMetric = {
  readonly name: string;
  readonly type: string;
  readonly labels: readonly string[];
  readonly help: string;
};
async function everyMetric(): Promise<DocumentedMetric[]> {
  const { registry } = createMetrics(() => fakeReport());
  addStoreGauges(registry, { database: "Redis" });
  addWorkerGauges(registry, () => true);
  const report = () => fakeReport();
  const nothing = () => null;
  addIdentityGauges(registry, {
    role: "server",
    version: "1",
    settings: { cluster: "c", name: "n" },
    report,
    certificates: () => [],
  });
  addAdvisoryGauge(registry, () => []);
  addServerGauges(registry, {
    limits: defaultLimits,
    report,
    storeTakesWrites: () => true,
    usage: nothing,
    keys: nothing,
    workers: nothing,
    capacityBytes: null,
    watchers: () => 0,
    watchersByToken: () => new Map(),
    lastBackupMs: nothing,
  });
  addOutlookGauges(registry, () => ({ contents: null, replication: null }));
  return (await registry.getMetricsAsJSON())
    .filter(({ name }) => name.startsWith("epoxy_"))
    .map(({ name, type, help }) => {
      // prom-client's types leave this field out.
      const { labelNames } = registry.getSingleMetric(name) as unknown as {
        readonly labelNames: readonly string[];
      };
      return { name, type: `${type}`, labels: labelNames, help };
    });
}

test("names of metrics in the code are those of the table", () => {
  const used = new Set<string>();
  for (const folder of ["proposals", "store", "activities", "server"]) {
    for (const file of readdirSync(new URL(`${folder}/`, root), {
      recursive: true,
      encoding: "utf8",
    })) {
      if (!file.endsWith(".ts")) continue;
      const text = textOf(`${folder}/${file}`);
      for (const [, name] of text.matchAll(
        /(?:meter\s*\.(?:count|observe)\(\s*|observeLatency\([\w.]+, )"(\w+)"/g,
      ))
        used.add(name as string);
    }
  }
  // Counted by the meter itself.
  used.add("epoxy_meter_unknown_total");
  assert.deepEqual([...used].sort(), Object.keys(METRICS).sort());
});

test("a histogram has the Prometheus format; a metric that is not in the table is counted under its name", async () => {
  const { meter, registry } = createMetrics(() => null);
  for (const ms of [500, 501, 99_000])
    meter.observe("epoxy_http_request_seconds", ms / 1000, { method: "PUT", route: "r" });
  meter.count("epoxy_commits_total", { path: "fast" }, 3);
  meter.count("epoxy_commits_total", { path: "fast", more: "x" });
  meter.count("epoxy_commits_total", { pith: "fast" });
  meter.count("epoxy_commits_total");
  meter.count("epoxy_commits_total", { path: "fast" }, -1);
  meter.observe("epoxy_commits_total", 1, { path: "fast" });
  meter.count("epoxy_recoveries_total", {}, Number.NaN);
  meter.count("epoxy_no_such_thing");
  const lines = (await registry.metrics()).split("\n");
  for (const line of [
    'epoxy_http_request_seconds_bucket{le="0.3",method="PUT",route="r"} 0',
    'epoxy_http_request_seconds_bucket{le="0.5",method="PUT",route="r"} 1',
    'epoxy_http_request_seconds_bucket{le="60",method="PUT",route="r"} 2',
    'epoxy_http_request_seconds_bucket{le="+Inf",method="PUT",route="r"} 3',
    'epoxy_http_request_seconds_sum{method="PUT",route="r"} 100.001',
    'epoxy_http_request_seconds_count{method="PUT",route="r"} 3',
    'epoxy_commits_total{path="fast"} 3',
    "epoxy_recoveries_total 0",
    'epoxy_hedges_total{kind="fetch"} 0',
    "epoxy_batch_entries_count 0",
    'epoxy_meter_unknown_total{name="epoxy_commits_total"} 5',
    'epoxy_meter_unknown_total{name="epoxy_recoveries_total"} 1',
    'epoxy_meter_unknown_total{name="epoxy_no_such_thing"} 1',
  ])
    assert.ok(lines.includes(line), line);
});

test("every metric describes itself in a sentence", async () => {
  assert.deepEqual(
    (await everyMetric()).filter(({ help }) => !/\w.*\.$/.test(help)),
    [],
  );
});

test("the pages on monitoring name only metrics that exist", async () => {
  const known = new Set((await everyMetric()).map(({ name }) => name));
  const gateway = textOf("consul/http/metrics.ts");
  const named = ["metrics", "operating/monitoring", "operating/runbook"].flatMap((page) =>
    [...textOf(`docs/${page}.md`).matchAll(/`(epoxy_\w+)`/g)].map(([, name]) => name as string),
  );
  assert.ok(named.length > 20);
  assert.deepEqual(
    named.filter((name) => !known.has(name) && !gateway.includes(`"${name}"`)),
    [],
  );
});

test("a replica without its store is not ready, whatever it believes", async () => {
  const ready = async (isReachable: boolean) => {
    const { registry } = createMetrics(
      () => fakeReport(),
      () => isReachable,
    );
    return /^epoxy_ready (\d)$/m.exec(await registry.metrics())?.[1];
  };
  assert.deepEqual([await ready(true), await ready(false)], ["1", "0"]);
});

test("a learner is ready for reads while it has no fault, and never ready for proposals", async () => {
  const gauges = async (learnerProblems, isReachable = true) => {
    const { registry } = createMetrics(
      () => fakeReport({ problems: ["this replica is learning"], learnerProblems }),
      () => isReachable,
    );
    return (await registry.metrics()).match(/(?<=^epoxy_ready(_for_reads)? )\d$/gm).join();
  };
  assert.equal(await gauges([]), "0,1");
  assert.equal(await gauges([], false), "0,0");
  assert.equal(await gauges([{ code: "catchingUp", message: "it was away" }]), "0,0");
  assert.equal(await gauges(null), "0,0");
});

test("no alert uses a raw counter, which would fire until a restart", () => {
  assert.doesNotMatch(
    textOf("deploy/prometheus/alerts.yml"),
    /expr: \(?\w+_total(\{[^}]*\})? [<>=]/,
  );
});

test("queries of the dashboard and the alerts use metrics that exist", async () => {
  const rules = [
    ...textOf("deploy/prometheus/alerts.yml").matchAll(/^ {8}expr: (.+(?:\n {10}.+)*)/gm),
  ];
  const queries = [
    ...dashboardQueries.map(({ expr }) => expr),
    ...rules.map(([, expr]) => expr as string),
  ];
  assert.ok(queries.length > 20);
  const known = new Map((await everyMetric()).map((metric) => [metric.name, metric]));
  for (const query of queries) {
    const names = [...query.matchAll(/(?<!:)epoxy_\w+/g)].map(([name]) => name);
    // Prometheus itself records `up` and `ALERTS`.
    assert.ok(names.length > 0 || /\((up|ALERTS)\{/.test(query), query);
    for (const name of names) {
      const suffix = /_(?:bucket|sum|count)$/.exec(name)?.[0] ?? "";
      const metric = known.get(name) ?? known.get(name.slice(0, name.length - suffix.length));
      assert.ok(
        metric !== undefined &&
          (suffix === "" || metric.name === name || metric.type === "histogram"),
        `${name} in ${query}`,
      );
      const [, selector = ""] = new RegExp(`${name}\\{([^}]*)\\}`).exec(query) ?? [];
      for (const [, label] of selector.matchAll(/(\w+)\s*=/g))
        assert.ok(metric.labels.includes(label as string), `${label} in ${query}`);
    }
    for (const [, list = ""] of query.matchAll(/by \(([^)]*)\)/g)) {
      const allowed = new Set([
        "instance",
        "job",
        "le",
        // From the recording rules.
        "cluster",
        "datacenter",
        ...names.flatMap(
          (name) =>
            known.get(name.replace(/_(bucket|sum|count)$/, ""))?.labels ??
            known.get(name)?.labels ??
            [],
        ),
      ]);
      for (const label of list.split(","))
        assert.ok(allowed.has(label.trim()), `${label} in ${query}`);
    }
  }
});

test("every series that an alert uses starts at 0", async () => {
  const shown = await createMetrics(() => null).registry.metrics();
  const increases = [
    ...textOf("deploy/prometheus/alerts.yml").matchAll(/increase\((\w+)(?:\{(.*?)\})?\[/g),
  ];
  assert.ok(increases.length > 2);
  for (const [, name, selector = ""] of increases) {
    const series = shown
      .split("\n")
      .filter((line) => line.startsWith(`${name}{`) || line.startsWith(`${name} `));
    const selected = series.filter((line) =>
      selector.split(",").every((label) => line.includes(label)),
    );
    assert.ok(
      selected.length > 0 && selected.every((line) => line.endsWith(" 0")),
      `${name}{${selector}}`,
    );
  }
});

test("every alert has a paragraph for the on-call operator", () => {
  const names = [...textOf("deploy/prometheus/alerts.yml").matchAll(/alert: (\w+)/g)].map(
    ([, name]) => name as string,
  );
  const guide = textOf("docs/operating/runbook.md");
  assert.deepEqual(
    names.filter((name) => !guide.includes(`\`${name}\``)),
    [],
  );
});
