/** The alert rules of deploy/, evaluated by promtool on the state that each describes. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { parse } from "yaml";
import { blocksOf } from "../support/doc-blocks.ts";
import {
  DAY,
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

const rules = fileURLToPath(new URL("../../deploy/prometheus/alerts.yml", import.meta.url));
const names = [...readFileSync(rules, "utf8").matchAll(/alert: (\w+)/g)].map(
  ([, name]) => name as string,
);

/** The metrics of datacenter 3 and of the others while 3 is unreachable. */
function unheard(all: Series): void {
  for (const other of ["server-1", "worker-1", "server-2", "worker-2"])
    set(all, other, { 'epoxy_peer_reachable{peer="3"}': stays(0) });
}

function inThree(all: Series, values: Record<string, string>): void {
  for (const instance of ["server-3", "worker-3"]) set(all, instance, values);
}

/** Server 1 keeps this much log for datacenter 3. Datacenter 2 trails by a heartbeat. */
function retains(all: Series, bytes: number, more: Record<string, string> = {}): void {
  const lags = {
    'epoxy_peer_lag_instances{peer="2"}': stays(50),
    'epoxy_peer_lag_instances{peer="3"}': stays(2_000),
  };
  set(all, "server-1", { ...lags, epoxy_log_retained_bytes: stays(bytes), ...more });
}
const bounded = { epoxy_log_bound_bytes: stays(200) };
/** 66% of the capacity at the evaluation, and full 43 minutes later. */
const fillsFast = { epoxy_store_used_bytes: `500+2x${MINUTES * 4}` };

const learner = { epoxy_learner: stays(1), epoxy_ready: stays(0), epoxy_ready_for_reads: stays(0) };
const noPeers = {
  'epoxy_peer_reachable{peer="1"}': stays(0),
  'epoxy_peer_reachable{peer="2"}': stays(0),
};
/** What happens, and each alert with the instance, peer id or datacenter that it is about. */
type State = {
  readonly name: string;
  readonly change: (all: Series) => void;
  readonly alerts: readonly string[];
};
const states: readonly State[] = [
  { name: "all is well", change: () => {}, alerts: [] },
  {
    name: "a server has ended",
    change: (all) => {
      stopsAfter(all, "server-3", 2);
    },
    alerts: ["EpoxyDown server-3"],
  },
  {
    name: "a store takes no writes",
    change: (all) => inThree(all, { epoxy_ready: stays(0), epoxy_store_writable: stays(0) }),
    alerts: ["EpoxyNotReady server-3"],
  },
  {
    name: "a server may not vote",
    change: (all) => inThree(all, { epoxy_ready: stays(0) }),
    alerts: ["EpoxyNotReady server-3"],
  },
  {
    name: "a learner is healthy",
    change: (all) => inThree(all, { ...learner, epoxy_ready_for_reads: stays(1) }),
    alerts: [],
  },
  {
    name: "a learner is suspended, or resyncs",
    change: (all) => inThree(all, learner),
    alerts: ["EpoxyNotReady server-3"],
  },
  {
    name: "a learner reaches no quorum",
    change: (all) => inThree(all, { ...learner, epoxy_quorum: stays(0) }),
    alerts: ["EpoxyNoQuorum server-3"],
  },
  {
    name: "a store is unreachable",
    change: (all) => {
      inThree(all, {
        epoxy_ready: stays(0),
        epoxy_store_writable: stays(0),
        epoxy_quorum: stays(0),
        ...noPeers,
      });
      unheard(all);
    },
    alerts: ["EpoxyDatacenterAway 3", "EpoxyNotReady server-3"],
  },
  {
    name: "a datacenter is partitioned from the others",
    change: (all) => {
      inThree(all, { epoxy_ready: stays(0), epoxy_quorum: stays(0), ...noPeers });
      unheard(all);
    },
    alerts: ["EpoxyDatacenterAway 3", "EpoxyNoQuorum server-3"],
  },
  {
    name: "a store has stalled once, for a minute",
    change: (all) => set(all, "server-3", { epoxy_store_too_slow: `0+0x${MINUTES * 4 - 6} 1+0x5` }),
    alerts: [],
  },
  {
    name: "a store is too slow, except for half a minute",
    change: (all) => inThree(all, { epoxy_store_too_slow: `1+0x${MINUTES * 4 - 6} 0 0 1+0x3` }),
    alerts: ["EpoxyStoreTooSlow server-3"],
  },
  { name: "a datacenter is unreachable", change: unheard, alerts: ["EpoxyDatacenterAway 3"] },
  {
    name: "an instance is not decided",
    change: (all) => {
      for (const id of [1, 2, 3])
        set(all, `server-${id}`, { epoxy_oldest_undecided_seconds: grows(15) });
    },
    alerts: ["EpoxyInstancesStuck"],
  },
  {
    name: "a committed instance waits for a quorum",
    change: (all) =>
      set(all, "server-1", { epoxy_quorum: stays(0), epoxy_oldest_unexecuted_seconds: grows(15) }),
    alerts: ["EpoxyNoQuorum server-1"],
  },
  {
    name: "a committed instance does not execute",
    change: (all) => set(all, "server-2", { epoxy_oldest_unexecuted_seconds: grows(15) }),
    alerts: ["EpoxyExecutionStalled server-2"],
  },
  {
    name: "an epoch stays frozen",
    change: (all) => inThree(all, { epoxy_epoch_frozen_seconds: grows(15) }),
    alerts: ["EpoxyEpochFrozen server-3"],
  },
  {
    name: "instances execute and epochs end within seconds",
    change: (all) =>
      inThree(all, {
        epoxy_epoch_frozen_seconds: stays(6),
        epoxy_oldest_unexecuted_seconds: stays(6),
      }),
    alerts: [],
  },
  ...(
    [
      ["EpoxyRecoveries", "epoxy_recoveries_total", 150],
      ["EpoxyRecordsDiffer", "epoxy_differing_records", 1],
      ["EpoxyDamagedRecords", 'epoxy_damaged_records_total{kind="value"}', 1],
      ["EpoxyVotersDiffer", 'epoxy_digests_compared_total{with="voters",outcome="differs"}', 1],
      ["EpoxyCopyDiffered", 'epoxy_digests_compared_total{with="old voters",outcome="differs"}', 1],
      ["EpoxyContradiction", "epoxy_contradictions_total", 1],
      ["EpoxyPeerMessagesRefused", 'epoxy_peer_refused_total{reason="forbidden"}', 30],
    ] as const
  ).map(([alert, series, each]) => ({
    name: `${series} grows`,
    change: (all: Series) => set(all, "server-2", { [series]: grows(each) }),
    alerts: [`${alert} server-2`],
  })),
  {
    name: "a store has lost records",
    change: (all) => set(all, "server-3", { epoxy_store_has_lost_records: stays(1) }),
    alerts: ["EpoxyRecordsLost server-3"],
  },
  {
    name: "a PostgreSQL session holds a snapshot",
    change: (all) => inThree(all, { epoxy_store_oldest_snapshot_age_transactions: grows(15_000) }),
    alerts: ["EpoxyOldSnapshot server-3"],
  },
  {
    name: "a worker lacks its Temporal",
    change: (all) => set(all, "worker-1", { epoxy_temporal_reachable: stays(0) }),
    alerts: ["EpoxyTemporalAway worker-1"],
  },
  {
    name: "the tasks of a workflow keep failing",
    change: (all) => set(all, "server-1", { 'epoxy_advisories{code="workflowFailing"}': stays(1) }),
    alerts: ["EpoxyWorkflowFailing server-1"],
  },
  {
    name: "a reload is refused, and an issuer's keys cannot be fetched",
    change(all) {
      set(all, "server-1", { 'epoxy_advisories{code="reloadRefused"}': stays(1) });
      set(all, "server-3", { 'epoxy_advisories{code="jwksUnavailable"}': stays(1) });
    },
    alerts: ["EpoxyKeysUnavailable server-3", "EpoxyReloadRefused server-1"],
  },
  {
    name: "writes take long",
    change: (all) => {
      const bucket = (le: string) => `epoxy_proposal_seconds_bucket{path="fast",le="${le}"}`;
      set(all, "server-1", {
        [bucket("1")]: grows(10),
        [bucket("5")]: grows(100),
        [bucket("+Inf")]: grows(100),
      });
    },
    alerts: ["EpoxySlowProposals server-1"],
  },
];

const tolerates = (all: Series, failures: number, more: Record<string, string> = {}) => {
  for (const id of [1, 2, 3])
    set(all, `server-${id}`, { epoxy_failures_tolerated: stays(failures), ...more });
};
/** The evaluation is at the start of 1970. */
const certificate = (all: Series, lifetime: number, left: number) =>
  inThree(all, {
    'epoxy_certificate_not_before_timestamp_seconds{certificate="peer"}': stays(left - lifetime),
    'epoxy_certificate_not_after_timestamp_seconds{certificate="peer"}': stays(left),
  });
const expiry = ["EpoxyCertificateExpiring osaka", "EpoxyCertificateAlmostExpired osaka"];

/** The states that only a release with `epoxy_info` reports. */
const namedStates: readonly State[] = [
  {
    name: "a voter is missing",
    change: (all) => tolerates(all, 0),
    alerts: ["EpoxyNoFailureTolerated"],
  },
  {
    name: "the cluster has one voter",
    change: (all) => tolerates(all, 0, { epoxy_voters: stays(1) }),
    alerts: [],
  },
  {
    name: "a voter is partitioned, and the others tolerate no failure",
    change: (all) => {
      tolerates(all, 0);
      set(all, "server-3", {
        epoxy_failures_tolerated: stays(-1),
        epoxy_quorum: stays(0),
        epoxy_workers: stays(0),
      });
    },
    alerts: ["EpoxyNoFailureTolerated", "EpoxyNoQuorum server-3"],
  },
  {
    name: "a datacenter has no worker",
    change: (all) => set(all, "server-2", { epoxy_workers: stays(0) }),
    alerts: ["EpoxyNoWorker tokyo"],
  },
  {
    name: "a joining datacenter has no worker",
    change: (all) =>
      set(all, "server-2", {
        epoxy_workers: stays(0),
        epoxy_ready: stays(0),
        epoxy_quorum: stays(0),
        epoxy_epoch: stays(0),
      }),
    alerts: ["EpoxyNoWorker tokyo", "EpoxyNotReady server-2"],
  },
  {
    name: "heartbeats stop with the store",
    change: (all) =>
      set(all, "server-2", {
        epoxy_workers: stays(0),
        epoxy_ready: stays(0),
        epoxy_store_writable: stays(0),
      }),
    alerts: ["EpoxyNotReady server-2"],
  },
  {
    name: "a store has no capacity",
    change: (all) => void delete all["server-1"].epoxy_store_capacity_bytes,
    alerts: ["EpoxyStoreCapacityUnknown paris"],
  },
  {
    name: "a store fills",
    change: (all) => set(all, "server-1", { epoxy_store_used_bytes: stays(850) }),
    alerts: ["EpoxyStoreFilling paris"],
  },
  {
    name: "many small instances leave the log far below its bound",
    change: (all) => {
      retains(all, 90, bounded);
      for (const one of ["server-1", "worker-1"])
        set(all, one, { 'epoxy_peer_lag_instances{peer="3"}': stays(2_000_000) });
    },
    alerts: [],
  },
  {
    name: "few large instances take half of the log's bound",
    change: (all) => retains(all, 110, { ...bounded, ...fillsFast }),
    alerts: ["EpoxyLogGrows 3"],
  },
  {
    name: "data fills a store fast",
    change: (all) => retains(all, 1, { ...bounded, ...fillsFast }),
    alerts: ["EpoxyStoreFullSoon paris"],
  },
  {
    name: "a store grows slowly",
    change: (all) => set(all, "server-1", { epoxy_store_used_bytes: `600+1x${MINUTES * 4}` }),
    alerts: [],
  },
  {
    name: "a store is almost full",
    change: (all) => set(all, "server-1", { epoxy_store_used_bytes: stays(960) }),
    alerts: ["EpoxyStoreFilling paris", "EpoxyStoreAlmostFull paris"],
  },
  {
    name: "AOF rewrites fail",
    change: (all) => set(all, "server-1", { epoxy_redis_aof_rewrite_failures: stays(1) }),
    alerts: ["EpoxyAofRewriteFailing paris"],
  },
  {
    name: "an AOF rewrite has just failed",
    change: (all) => set(all, "server-1", { epoxy_redis_aof_rewrite_failures: "0x70 1x10" }),
    alerts: [],
  },
  {
    name: "a clock is 9 s off",
    change: (all) => inThree(all, { epoxy_clock_skew_seconds: stays(9) }),
    alerts: [],
  },
  {
    name: "a worker's clock is 30 s off",
    change: (all) => set(all, "worker-3", { epoxy_clock_skew_seconds: stays(30) }),
    alerts: ["EpoxyClockSkew osaka"],
  },
  {
    name: "a wrong clock cuts off a datacenter with a peer secret",
    change: (all) => {
      inThree(all, {
        epoxy_clock_skew_seconds: stays(3_600),
        epoxy_ready: stays(0),
        epoxy_quorum: stays(0),
        ...noPeers,
      });
      unheard(all);
    },
    alerts: [
      "EpoxyClockSkew osaka",
      "EpoxyClockSkewCritical osaka",
      "EpoxyDatacenterAway 3",
      "EpoxyNoQuorum server-3",
    ],
  },
  {
    name: "the clocks of the two voters that are up differ",
    change: (all) => {
      for (const id of [1, 2]) set(all, `server-${id}`, { epoxy_clock_skew_seconds: stays(3_600) });
      unheard(all);
    },
    alerts: [
      "EpoxyDatacenterAway 3",
      ...["paris", "tokyo"].flatMap((name) => [
        `EpoxyClockSkew ${name}`,
        `EpoxyClockSkewCritical ${name}`,
      ]),
    ],
  },
  {
    name: "a certificate has a month left",
    change: (all) => certificate(all, 90 * DAY, 30 * DAY),
    alerts: [],
  },
  {
    name: "a certificate for a day has 8 hours left",
    change: (all) => certificate(all, DAY, DAY / 3),
    alerts: [],
  },
  {
    name: "a certificate has 20 days left",
    change: (all) => certificate(all, 365 * DAY, 20 * DAY),
    alerts: expiry.slice(0, 1),
  },
  {
    name: "a certificate has 2 days left",
    change: (all) => certificate(all, 365 * DAY, 2 * DAY),
    alerts: expiry,
  },
  {
    name: "a certificate has expired",
    change: (all) => certificate(all, DAY, -DAY),
    alerts: expiry,
  },
  {
    name: "leases pile up",
    change: (all) => tolerates(all, 1, { epoxy_leases: stays(90_000) }),
    alerts: ["EpoxyManyLeases"],
  },
  {
    name: "long leases pile up",
    change: (all) => tolerates(all, 1, { epoxy_long_leases: stays(90_000) }),
    alerts: ["EpoxyManyLongLeases"],
  },
  {
    name: "watchers pile up",
    change: (all) => set(all, "server-2", { epoxy_watchers: stays(900) }),
    alerts: ["EpoxyManyWatchers server-2"],
  },
  {
    name: "a server that is not ready is upgraded",
    change: (all) => {
      const upgraded = 'epoxy_info{cluster="prod",datacenter="osaka",role="server",version="2"}';
      // Without a staleness marker, both versions are visible for 5 minutes.
      set(all, "server-3", {
        epoxy_ready: stays(0),
        [upgraded.replace('"2"', '"1"')]: "1x70",
        [upgraded]: "_x70 1x10",
      });
    },
    alerts: ["EpoxyNotReady server-3"],
  },
];

function testOf({ name, change, alerts }: State, { targetLabels = "" } = {}): object {
  const all = healthy();
  change(all);
  const expr =
    'count by (alertname, instance, peer, cluster, datacenter) (ALERTS{alertstate="firing"})';
  const samples = alerts.map((alert) => ({ labels: labelsOf(alert), value: 1 }));
  return {
    name,
    input_series: inputSeries(all, targetLabels),
    promql_expr_test: [{ expr, eval_time: `${MINUTES}m`, exp_samples: samples }],
  };
}

test("each alert fires once in the state that it describes, and names the cluster and datacenter", {
  skip: noPromtool,
}, () => {
  // As a ServiceMonitor adds them.
  const targetLabels = 'namespace="epoxy",service="epoxy-peers"';
  testRules(
    [rules],
    [...states, ...namedStates].map((state) => testOf(state, { targetLabels })),
  );
});

test("a process that has never responded is reported as down, without names", {
  skip: noPromtool,
}, () => {
  const exp_alerts = [
    {
      exp_labels: { job: "epoxy", instance: "new", severity: "page" },
      exp_annotations: { summary: "new has not responded for a minute" },
    },
  ];
  testRules(
    [rules],
    [
      {
        interval: "15s",
        input_series: [{ series: 'up{job="epoxy",instance="new"}', values: stays(0) }],
        alert_rule_test: [{ eval_time: `${MINUTES}m`, alertname: "EpoxyDown", exp_alerts }],
      },
    ],
  );
});

test("summaries name the datacenter, and a process keeps its name however long it is down", {
  skip: noPromtool,
}, () => {
  const all = healthy();
  stopsAfter(all, "server-3", 2);
  unheard(all);
  set(all, "server-1", {
    'epoxy_certificate_not_before_timestamp_seconds{certificate="api"}': stays(-365 * DAY),
    'epoxy_certificate_not_after_timestamp_seconds{certificate="api"}': stays(
      10 * DAY + 60 * MINUTES,
    ),
  });
  const fires = (
    alertname: string,
    labels: object,
    summary: string,
    eval_time = `${MINUTES}m`,
  ) => ({
    eval_time,
    alertname,
    exp_alerts: [
      {
        exp_labels: { job: "epoxy", cluster: "prod", severity: "page", ...labels },
        exp_annotations: { summary },
      },
    ],
  });
  const down = (at?: string) =>
    fires(
      "EpoxyDown",
      { instance: "server-3", datacenter: "osaka" },
      "server-3 in osaka has not responded for a minute",
      at,
    );
  const away = fires(
    "EpoxyDatacenterAway",
    { peer: "3", datacenter: "osaka" },
    "datacenter osaka has been unreachable for 5 minutes",
  );
  const labels = { certificate: "api", datacenter: "paris", severity: "ticket" };
  const expires = fires(
    "EpoxyCertificateExpiring",
    labels,
    "the api certificate of paris expires in 10d 0h 0m 0s",
  );
  testRules(
    [rules],
    [{ input_series: inputSeries(all), alert_rule_test: [down(), away, expires] }],
  );
  const forDays = {
    'epoxy_info{cluster="prod",datacenter="osaka",role="server"}': "1 stale",
    up: "1 0x500",
  };
  testRules(
    [rules],
    [{ input_series: inputSeries({ "server-3": forDays }), alert_rule_test: [down("30h")] }],
    "4m",
  );
});

test("Prometheus takes the configuration in the guide, with these rules", {
  skip: noPromtool,
}, (t) => {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-alerts-"));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  const file = join(folder, "prometheus.yml");
  const block = blocksOf("docs/operating/monitoring.md").find(
    ({ language }) => language === "yaml",
  );
  writeFileSync(file, block?.text ?? "");
  writeFileSync(join(folder, "metrics-token"), "a-token");
  copyFileSync(rules, join(folder, "alerts.yml"));
  const { status, stdout, stderr } = spawnSync("promtool", ["check", "config", file], {
    encoding: "utf8",
  });
  assert.equal(status, 0, `${stdout}${stderr}`);
  assert.match(stdout, /1 rule files found/);
});

test("every alert has a state here", () => {
  const reported = new Set(
    [...states, ...namedStates].flatMap(({ alerts }) => alerts.map((alert) => alert.split(" ")[0])),
  );
  // These are in backup-alerts.slow.test.ts.
  reported.add("EpoxyBackupTooOld").add("EpoxyBackupMissing");
  // It has a test of its own below.
  reported.add("EpoxyLearnerFault");
  assert.deepEqual([...reported].sort(), [...names].sort());
});

/** Server `at` reports whether osaka is a learner. */
function reportsRole(all: Series, at: number, isLearner: boolean): void {
  set(all, `server-${at}`, {
    'epoxy_member_learner{member="1",member_name="paris"}': stays(0),
    'epoxy_member_learner{member="3",member_name="osaka"}': stays(Number(isLearner)),
  });
}

/** The pages that the inhibit rule of the guide lets through, as a query. */
function uninhibitedPages(): string {
  const block = blocksOf("docs/operating/monitoring.md").find(({ text }) =>
    text.includes("inhibit_rules"),
  );
  const [{ source_matchers, target_matchers, equal }] = parse(block?.text ?? "").inhibit_rules;
  const firing = (matchers: readonly string[]) => `ALERTS{alertstate="firing", ${matchers}}`;
  const inhibited = `${firing(target_matchers)} and on (${equal}) ${firing(source_matchers)}`;
  return `${firing(['severity="page"'])} unless (${inhibited})`;
}

test("the guide's rule turns the pages of a learner into tickets, and no others", {
  skip: noPromtool,
}, () => {
  const dies = (all: Series) => {
    stopsAfter(all, "server-3", 2);
    stopsAfter(all, "worker-3", 2);
    unheard(all);
  };
  const scrapesOnly = (id: number) => (all: Series) => {
    dies(all);
    for (const instance of Object.keys(all)) if (!instance.endsWith(`-${id}`)) delete all[instance];
  };
  const outage = ["EpoxyDatacenterAway", "EpoxyDown"];
  const cases: [string, (all: Series) => void, string[], string[]][] = [
    ["a healthy learner", () => {}, [], []],
    ["a dead learner", dies, outage, []],
    ["a voter's Prometheus", scrapesOnly(1), ["EpoxyDatacenterAway"], []],
    ["the learner's Prometheus", scrapesOnly(3), ["EpoxyDown"], []],
    [
      "a dead voter beside a dead learner",
      (all) => {
        dies(all);
        stopsAfter(all, "server-1", 2);
      },
      outage,
      ["EpoxyDown"],
    ],
    [
      "a promotion that one server has missed",
      (all) => {
        reportsRole(all, 1, false);
        dies(all);
      },
      [],
      outage,
    ],
    [
      "a learner that is not ready, and has found a difference",
      (all) => set(all, "server-3", { ...learner, epoxy_differing_records: stays(1) }),
      ["EpoxyNotReady"],
      ["EpoxyRecordsDiffer"],
    ],
  ];
  const pages = uninhibitedPages();
  const tickets = 'ALERTS{alertname="EpoxyLearnerFault", severity="ticket", datacenter="osaka"}';
  const check = (label: string, query: string, expected: readonly string[]) => ({
    expr: `group by (${label}) (${query})`,
    eval_time: `${MINUTES}m`,
    exp_samples: expected.map((name) => ({ labels: `{${label}="${name}"}`, value: 1 })),
  });
  const tests = cases.map(([name, change, ticketed, paged]) => {
    const all = healthy();
    for (const id of [1, 2, 3]) reportsRole(all, id, true);
    change(all);
    // The whole time counts, so that no page may fire an evaluation before its ticket.
    const everPaged = `last_over_time((${pages})[${MINUTES}m:1m])`;
    return {
      name,
      input_series: inputSeries(all),
      promql_expr_test: [check("fault", tickets, ticketed), check("alertname", everPaged, paged)],
    };
  });
  testRules([rules], tests);
});

function labelsOf(alert: string): string {
  const [alertname, subject = ""] = alert.split(" ");
  const [, process, id] = /^(\w+-)?(\d)$/.exec(subject) ?? [];
  const labels = {
    alertname,
    ...(id !== undefined && { [process === undefined ? "peer" : "instance"]: subject }),
    cluster: "prod",
    ...(subject !== "" && { datacenter: id === undefined ? subject : NAMES[Number(id) - 1] }),
  };
  return `{${Object.entries(labels).map(([name, value]) => `${name}="${value}"`)}}`;
}
