/** The queries of the Grafana dashboard, evaluated by promtool. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { dashboardQueries, interpolate } from "./dashboard.ts";
import {
  grows,
  healthy,
  inputSeries,
  MINUTES,
  NAMES,
  noPromtool,
  type Series,
  set,
  stays,
  stopsAfter,
  testRules,
} from "./promtool.ts";

const DOWN = 0;
const NOT_READY = 1;
const REACHABLE = 2;
const LEARNER = 3;
const READY = 4;
const UNAVAILABLE = 0;
const DEGRADED = 1;
const HEALTHY = 2;
const options = { skip: noPromtool };

/**
 * A check of the first query of a panel. `expected` is its one value, or the value of each
 * datacenter that it shows.
 */
function shows(title: string, expected: number | Record<string, number>, variables = {}): object {
  const query = dashboardQueries.find((each) => each.title === title);
  assert.ok(query !== undefined, title);
  const samples =
    typeof expected === "number"
      ? [{ labels: "{}", value: expected }]
      : Object.entries(expected).map(([name, value]) => ({
          labels: `{datacenter="${name}"}`,
          value,
        }));
  return {
    expr: interpolate(query.expr, variables),
    eval_time: `${MINUTES}m`,
    exp_samples: samples,
  };
}

function check(all: Series, ...checks: readonly object[]): void {
  testRules([], [{ input_series: inputSeries(all), promql_expr_test: checks }]);
}

function loseOsaka(all: Series): void {
  for (const id of [1, 2])
    set(all, `server-${id}`, {
      'epoxy_peer_reachable{peer="3"}': stays(0),
      epoxy_failures_tolerated: stays(0),
    });
}

test("a healthy cluster", options, () => {
  check(
    healthy(),
    shows("Cluster", HEALTHY),
    shows("Datacenters", { paris: READY, tokyo: READY, osaka: READY }),
    shows("Failures tolerated", 1),
    shows("Voters", 3),
    shows("Datacenters without a worker", 0),
    shows("Fullest store", 0.5),
    shows("Temporal reachable", { paris: 1, tokyo: 1, osaka: 1 }),
  );
});

test(
  "a stopped datacenter falls to 0, also when its targets are gone, as in Kubernetes",
  options,
  () => {
    const all = healthy();
    loseOsaka(all);
    const checks = [
      shows("Cluster", DEGRADED),
      shows("Datacenters", { paris: READY, tokyo: READY, osaka: DOWN }),
      shows("Failures tolerated", 0),
    ];
    // Its worker still runs, and must not make it look ready.
    stopsAfter(all, "server-3", 2);
    check(all, ...checks);
    check({ ...all, "server-3": {}, "worker-3": {} }, ...checks);
  },
);

test("when every server has stopped, every datacenter falls to 0", options, () => {
  const all = healthy();
  for (const id of [1, 2, 3]) stopsAfter(all, `server-${id}`, 2);
  check(
    all,
    shows("Cluster", UNAVAILABLE),
    shows("Datacenters", { paris: DOWN, tokyo: DOWN, osaka: DOWN }),
    shows("Failures tolerated", -1),
  );
});

test("a removed datacenter disappears", options, () => {
  const all = healthy();
  stopsAfter(all, "server-3", 2);
  for (const id of [1, 2])
    set(all, `server-${id}`, { 'epoxy_peer_info{peer="3",peer_name="osaka"}': "1x8 stale" });
  check(all, shows("Cluster", HEALTHY), shows("Datacenters", { paris: READY, tokyo: READY }));
});

test(
  "a Prometheus that scrapes one datacenter shows the others as that one sees them",
  options,
  () => {
    const all = { "server-1": healthy()["server-1"] ?? {} };
    check(
      all,
      shows("Cluster", HEALTHY),
      shows("Datacenters", { paris: READY, tokyo: REACHABLE, osaka: REACHABLE }),
    );
  },
);

test(
  "a voter that is not ready degrades the cluster, and a healthy learner does not",
  options,
  () => {
    const all = healthy();
    set(all, "server-3", { epoxy_ready: stays(0) });
    check(
      all,
      shows("Cluster", DEGRADED),
      shows("Datacenters", { paris: READY, tokyo: READY, osaka: NOT_READY }),
    );
    set(all, "server-3", { epoxy_learner: stays(1) });
    check(
      all,
      shows("Cluster", HEALTHY),
      shows("Datacenters", { paris: READY, tokyo: READY, osaka: LEARNER }),
    );
    set(all, "server-3", { epoxy_ready_for_reads: stays(1) });
    check(all, shows("Datacenters", { paris: READY, tokyo: READY, osaka: LEARNER }));
    set(all, "server-3", { epoxy_ready_for_reads: stays(0) });
    check(
      all,
      shows("Cluster", DEGRADED),
      shows("Datacenters", { paris: READY, tokyo: READY, osaka: NOT_READY }),
    );
  },
);

test(
  "graphs leave out workers, other clusters, and the datacenters that are not selected",
  options,
  () => {
    const all = healthy();
    const other = 'epoxy_info{cluster="test",datacenter="paris",role="server",version="1"}';
    all["other"] = { [other]: stays(1), epoxy_recoveries_total: grows(1_500) };
    for (const id of [1, 2, 3]) {
      set(all, `server-${id}`, { epoxy_recoveries_total: grows(15 * id) });
      set(all, `worker-${id}`, { epoxy_recoveries_total: grows(150) });
    }
    const title = "Recoveries per second";
    check(
      all,
      shows(title, { paris: 1, tokyo: 2, osaka: 3 }),
      shows(title, { tokyo: 2 }, { datacenter: NAMES[1] }),
      shows(title, { paris: 100 }, { cluster: "test" }),
    );
  },
);

test("the largest writers are summed over the datacenters, without idle tokens", options, () => {
  const all = healthy();
  const written = (token: string) => `epoxy_token_written_bytes_total{token="${token}"}`;
  set(all, "server-1", { [written("shop")]: grows(1_500), [written("idle")]: stays(7) });
  set(all, "server-2", { [written("shop")]: grows(3_000) });
  const exp_samples = [{ labels: '{token="shop"}', value: 300 }];
  check(all, { ...shows("Largest writers", 0), exp_samples });
});

test("clock skew and the append-only file are shown by datacenter", options, () => {
  const all = healthy();
  set(all, "server-2", {
    epoxy_clock_skew_seconds: stays(30),
    epoxy_redis_aof_bytes: stays(900),
    epoxy_redis_aof_rewrite_failures: stays(2),
  });
  check(
    all,
    shows("Clock skew", { tokyo: 30 }),
    shows("Redis append-only file", { tokyo: 900 }),
    shows("Failed AOF rewrites", { tokyo: 2 }),
  );
});

test(
  "the retained log, and the progress and the time left of a snapshot, are shown by datacenter",
  options,
  () => {
    const all = healthy();
    set(all, "server-1", {
      epoxy_store_records: stays(1_000),
      epoxy_log_retained_bytes: stays(70),
    });
    set(all, "server-3", {
      epoxy_store_records: stays(250),
      epoxy_snapshot_records_per_second: stays(50),
    });
    check(
      all,
      shows("Log kept for lagging members", { paris: 70 }),
      shows("Snapshot and catch-up progress", { osaka: 0.25 }, { datacenter: "osaka" }),
      shows("Time left (estimated)", { osaka: 15 }),
    );
  },
);

test(
  "every query is valid, selects by cluster, and has no address or id in its labels or legend",
  options,
  () => {
    for (const { expr, legendFormat } of dashboardQueries) {
      assert.match(expr, /cluster="\$cluster"/);
      assert.doesNotMatch(legendFormat, /\{\{(instance|peer)\}\}/);
    }
    const withAddress = (expr: string) =>
      `count by (instance, peer) (${interpolate(expr)}) unless on (instance, peer) vector(0)`;
    check(
      healthy(),
      ...dashboardQueries.map(({ expr }) => ({
        expr: withAddress(expr),
        eval_time: `${MINUTES}m`,
        exp_samples: [],
      })),
    );
  },
);
