/** The tables and the chart of `npm run bench -- etcd`. */
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { chartOf } from "../../../bench/etcd/chart.ts";
import { killChartOf, lossChartOf } from "../../../bench/etcd/loss-chart.ts";
import { leadersOfRound, limitMs, regionsOf } from "../../../bench/etcd/network.ts";
import { reportOf } from "../../../bench/etcd/report.ts";
import type { Results } from "../../../bench/etcd/results.ts";
import { lossOf, regionRunOf, resultsOf, runOf } from "./sample.ts";

function assertHasRows(results: Results, ...rows: string[]): void {
  const report = reportOf(results);
  for (const row of rows) assert.ok(report.includes(row), `${row}\nis not in\n${report}`);
  assert.doesNotMatch(report, /NaN|undefined|∞/);
}

describe("the network", () => {
  test("its limit is the round trip to the nearest majority", () => {
    const limits = Object.values(regionsOf).map((all) => all.map((region) => limitMs(all, region)));
    assert.deepEqual(limits, [
      [59.9, 59.9, 70.5],
      [59.9, 70.5, 127.3, 72.5, 111.7],
    ]);
  });

  test("etcd takes a turn in each round and leads in each region, whatever the number of rounds", () => {
    for (const all of Object.values(regionsOf)) {
      for (let rounds = 1; rounds <= 7; rounds++) {
        const leaders = Array.from({ length: rounds }, (_, round) =>
          leadersOfRound(all, round, rounds),
        );
        assert.ok(leaders.every((each) => each.length > 0));
        assert.deepEqual(new Set(leaders.flat()), new Set(all));
        assert.equal(leaders.flat().length, Math.max(rounds, all.length));
      }
    }
  });
});

describe("the report", () => {
  test("takes ratios within a round, and leaves out cold runs, warm-ups and a round without its pair", () => {
    const writes = (candidate: "etcd" | "epoxy", counts: number[]) =>
      counts.map((requests, round) => runOf(candidate, "write-64", round, { requests }));
    const early = [
      runOf("etcd", "write-64", "cold", { requests: 800 }),
      runOf("epoxy", "write-64", "cold", { requests: 200 }),
      runOf("epoxy", "write-64", "warm-up", { requests: 2 }),
    ];
    assertHasRows(
      resultsOf([
        ...early,
        ...writes("etcd", [1_000, 4_000, 2_000]),
        ...writes("epoxy", [1_000, 3_800, 1_000, 9_000]),
      ]),
      "| writes, 64 clients: requests a second | etcd | 0.95 (0.50 to 1.00) |\n",
      "| writes, 64 clients: requests a second | 1,000 (500 to 2,000) | 1,200 (500 to 4,500) | 0.95 (0.50 to 1.00) |",
      "| writes, 64 clients: requests a second | 400 | 100 | 0.25 |",
      "| writes, 256 clients: requests a second | etcd | not measured |\n",
      "No request failed.",
    );
  });

  test("counts the CPU time of the members, and shows that of Temporal and the load generator apart", () => {
    const cpuMs = { store: 2_500, temporal: 500, generator: 200, relay: 0 };
    const died = [runOf("etcd", "write-1", 1), runOf("epoxy", "write-1", 1, { cpuMs: null })];
    assertHasRows(
      resultsOf([runOf("etcd", "write-1", 0), runOf("epoxy", "write-1", 0, { cpuMs }), ...died]),
      "CPU time of all processes in ms | etcd | 2.50 |\n",
      "| writes, one client | Epoxy | 2.500 | 0.500 | 0.200 |",
    );
  });

  test("compares the bytes of each build with etcd's, and names the baseline's commit", () => {
    const runs = [
      runOf("baseline", "batch-bytes", 0, { peerBytes: 170e6 }),
      runOf("epoxy", "batch-bytes", 0, { peerBytes: 85e6 }),
    ];
    const etcd = runOf("etcd", "batch-bytes", 0, { peerBytes: 170e6 });
    const baseline = "1234567";
    assertHasRows(
      resultsOf([...runs, etcd], { baseline }),
      "| Epoxy at 1234567 | Epoxy |\n",
      "each key | etcd | 1.00 | 0.50 |\n",
    );
    assertHasRows(
      resultsOf(runs, { baseline }),
      "each key | etcd | not measured | not measured |\n",
      "| not measured | 340 | 170 |",
    );
  });

  test("compares optimistic and bounded reads with etcd's serializable reads, and with the baseline", () => {
    const runs = ["optimistic", "bounded"].flatMap((mode) => [
      runOf("baseline", `read-${mode}-64`, 0, { requests: 2_000 }),
      runOf("epoxy", `read-${mode}-64`, 0, { requests: 6_000 }),
    ]);
    assertHasRows(
      resultsOf(
        [
          ...runs,
          runOf("etcd", "read-local-64", 0, { requests: 4_000 }),
          runOf("epoxy", "read-local-1", 0),
        ],
        {
          baseline: "1234567",
        },
      ),
      "| Epoxy at 1234567 / etcd | Epoxy / etcd | Epoxy / Epoxy at 1234567 |\n",
      "| optimistic reads of 10,000 keys, 64 clients: requests a second | 2,000 | 1,000 | 3,000 | 0.50 | 1.50 | 3.00 |",
      "| bounded reads of 10,000 keys, 64 clients: requests a second | etcd's serializable reads | 0.50 | 1.50 |",
      "| local reads of 10,000 keys, one client: p50 in ms | not measured | not measured | 1.00 |",
    );
  });

  test("has the idle CPU time and a server's memory", () => {
    assertHasRows(
      resultsOf([], {
        usage: [{ candidate: "epoxy", idleCpuPercent: 2.5, serverMiB: [90, 100, 120] }],
      }),
      "| Epoxy | 2.5 | 100 (90 to 120) |",
    );
  });

  test("has the figures of a fault at each survivor, and keeps etcd's leader and follower apart", () => {
    const atFollower = { ...lossOf("etcd", 0, 60, 100), isAtFollower: true };
    assertHasRows(
      resultsOf([], {
        losses: [lossOf("etcd", 0, 2_000, 2_000), atFollower, lossOf("epoxy", 0, 282, 3_000)],
      }),
      "| fault | writes to | Epoxy | etcd, at the leader | etcd, at a follower |",
      "| kill | the shared key | 3,000 | 2,000 | 100 |",
      "| kill | the shared key | 3,010 | 2,010 | 110 |",
      "| kill | the shared key | 300 | 200 | 10 |",
      "| kill | Virginia | California | 141 | 141 | 1,000 | 30 | 151 | 1,010 | 40 |",
      "| kill | Virginia | Ireland | 141 | 3,000 | 2,000 | 100 | 3,010 | 2,010 | 110 |",
      "a kill in one region: longest pause, fresh keys | the round trip between the others | 2.00 |",
      "a kill in one region: longest pause, the shared key | etcd, at the leader | 1.50 |",
      "a slow disk in one region: longest pause, fresh keys | etcd, at the leader | not measured |",
      "etcd's election timeout is 1,400 ms",
      "Epoxy 30, etcd, at the leader 30,",
    );
  });

  test("sums the activity of Epoxy's servers over the rounds", () => {
    const activity = {
      elapsedMs: 1_000,
      ranMs: 300,
      waitedMs: 200,
      fastCommits: 50,
      slowCommits: 4,
      hedges: 1,
      recoveries: 0,
    };
    const runs = [0, 1].map((round) => ({
      ...regionRunOf(null, "region-write-16", round, [70, 70, 80]),
      activity,
    }));
    assertHasRows(
      resultsOf(runs),
      "| writes, 16 clients a region | Epoxy | 30 | 20 | 100 | 8 | 2 | 0 |",
    );
  });

  test("has each region, and the mean multiple of the limit, for each place of etcd's leader", () => {
    const runs = [
      regionRunOf(null, "region-conflict-16", 0, [59.9, 59.9, 4 * 70.5]),
      regionRunOf("VA", "region-conflict-16", 0, [119.8, 119.8, 141]),
      regionRunOf("EU", "region-conflict-16", 1, [179.7, 179.7, 211.5]),
    ];
    assertHasRows(
      resultsOf(runs),
      "25 % conflicts: p99 | the network's limit | 4.00 |\n",
      "| Epoxy | 60/120 | 60/120 | 282/564 | 2.00 | 4.00 |",
      "| etcd, leader in Virginia | 120/240 | 120/240 | 141/282 | 2.00 | 4.00 |",
      "| etcd, leader in Ireland | 180/359 | 180/359 | 212/423 | 3.00 | 6.00 |",
    );
  });

  test("compares bounded reads with the local reads of the same turn", () => {
    const readOf = (leader: "VA" | null, mode: string, p50Ms: number) => ({
      ...regionRunOf(leader, `region-read-${mode}`, 0, [p50Ms, p50Ms, p50Ms]),
      p50Ms,
    });
    const bounded = { ...readOf(null, "bounded", 0.6), localShare: 0.97 };
    assertHasRows(
      resultsOf([
        readOf(null, "local", 0.5),
        bounded,
        readOf("VA", "local", 0.4),
        readOf("VA", "linearizable", 60),
      ]),
      "| three regions, reads with maxAgeMs=1000: served locally | all such reads | 0.97 |\n",
      "| three regions, reads with maxAgeMs=1000: p50 | a local read | 1.20 |\n",
      "| maxAgeMs=1000 | Epoxy | 0.6/1.2 | 0.6/1.2 | 0.6/1.2 | 1.20 | 97.0 |",
      "| linearizable | etcd, leader in Virginia | 60.0/120.0 | 60.0/120.0 | 60.0/120.0 | 150.00 |  |",
    );
  });

  test("pools the share of local reads over all rounds, instead of taking their median", () => {
    const runs = [1, 1, 0.7].map((localShare, round) => ({
      ...regionRunOf(null, "region-read-bounded", round, [1, 1, 1]),
      localShare,
    }));
    assertHasRows(resultsOf(runs), "served locally | all such reads | 0.90 |\n");
  });

  test("has each kind of lock, with etcd's recipe beside the plain one", () => {
    const lockOf = (leader: "VA" | null, workload: string, multiple: number) => ({
      ...regionRunOf(leader, workload, 0, [59.9 * multiple, 59.9 * multiple, 70.5 * multiple]),
      part: "locks" as const,
    });
    assertHasRows(
      resultsOf([
        lockOf(null, "lock-cycle", 2),
        lockOf("VA", "lock-cycle", 4),
        lockOf(null, "lock-hand-over-ordered", 3),
      ]),
      [
        "| acquire and release | Epoxy | 120/240 | 120/240 | 141/282 | 2.00 |",
        "|  | etcd, leader in Virginia | 240/479 | 240/479 | 282/564 | 4.00 |",
        "| hand-over, ordered | Epoxy | 180/359 | 180/359 | 212/423 | 3.00 |",
      ].join("\n"),
    );
  });

  test("has the rate, the hand-over and each region's share of a contended lock", () => {
    const run = {
      ...regionRunOf(null, "lock-contended", 0, [100, 100, 100]),
      part: "contention" as const,
      requests: 80,
      seconds: 10,
      p99Ms: 200,
      endpoints: [40, 24, 16].map((requests) => ({ requests, p50Ms: 100, p99Ms: 200 })),
    };
    assertHasRows(resultsOf([run]), "| Epoxy | 8.0 | 115 | 200 | 50 | 30 | 20 |");
  });

  test("keeps the times of a sync apart, and subtracts the baseline within a round", () => {
    const diskOf = (
      candidate: "epoxy" | "baseline",
      round: number,
      syncMs: number,
      ms: number,
    ) => ({
      ...regionRunOf(null, "region-write-16", round, [59.9 + ms, 59.9 + ms, 70.5 + ms]),
      part: "disks" as const,
      candidate,
      syncs: { configuredMs: syncMs, requests: 100, p50Ms: syncMs + 0.1, p99Ms: syncMs + 1 },
    });
    const runs = [
      diskOf("epoxy", 0, 3, 20),
      diskOf("epoxy", 0, 8, 40),
      diskOf("epoxy", 1, 8, 60),
      diskOf("baseline", 0, 8, 50),
      diskOf("baseline", 1, 8, 62),
    ];
    assertHasRows(
      resultsOf(runs, { baseline: "1234567" }),
      "syncs of 3 ms | Epoxy | 80/160 | 80/160 | 91/181 | 20 | 3.1/4.0 |",
      "syncs of 8 ms | Epoxy | 110/220 | 110/220 | 121/241 | 50 (40 to 60) | 8.1/9.0 |",
      "syncs of 3 ms | not measured | not measured |",
      "syncs of 8 ms | -6.0 (-10.0 to -2.0) | -12.0 (-20.0 to -4.0) |",
    );
    assert.doesNotMatch(reportOf(resultsOf(runs.slice(0, 3))), /baseline|Three regions/);
  });

  test("shows failed requests, also those of a warm-up, and incidents", () => {
    const results = resultsOf(
      [runOf("epoxy", "batch", "warm-up", { failed: 7, firstError: "429 a|b\nc" })],
      { incidents: ["dc-1 died"] },
    );
    assertHasRows(
      results,
      "| machine, batch, warm-up | Epoxy | 429 a\\|b c | 7 |",
      "**Incident.** dc-1 died",
    );
    assert.doesNotMatch(reportOf(results), /No request failed/);
  });
});

describe("the chart", () => {
  test("has bars in proportion to the latencies, and a limit for each region", () => {
    const runs = [
      regionRunOf(null, "region-write-1", 0, [60, 60, 80]),
      regionRunOf("CA", "region-write-1", 0, [60, 120, 200]),
    ];
    const panel = chartOf(resultsOf(runs))?.split("3 regions")[1] ?? "";
    const bars = [...panel.matchAll(/<rect class="(\w+)".* height="([\d.]+)"/g)].map(
      ([, kind, height]) => `${kind} ${height}`,
    );
    assert.deepEqual(bars, ["epoxy 45", "etcd 45", "epoxy 45", "etcd 90", "epoxy 60", "etcd 150"]);
    assert.equal(panel.match(/class="limit"/g)?.length, 3);
  });

  test("of a loss has the median round of the slower survivor, and describes the slowest writes", () => {
    const chart =
      lossChartOf(
        resultsOf([], {
          losses: [400, 1_000, 1_600].map((ms, round) => lossOf("epoxy", round, ms, 10_000)),
        }),
      ) ?? "";
    const curves = [...chart.matchAll(/<polyline class="(\w+)" points="[\d.]+,([\d.]+)"/g)].map(
      ([, keys, y]) => [keys, Number(y)] as const,
    );
    assert.deepEqual(
      curves.map(([keys]) => keys),
      ["fresh", "contended"],
    );
    const [, oneSecond, tenSeconds] = [...chart.matchAll(/class="grid" d="M[\d.]+ ([\d.]+)/g)].map(
      ([, y]) => Number(y),
    );
    assert.deepEqual(
      curves.map(([, y]) => y),
      [oneSecond, tenSeconds],
    );
    assert.match(
      chart,
      /<desc>The region is killed \(Epoxy\). Slowest: 1.01 s fresh, 10.01 s shared/,
    );
    assert.doesNotMatch(chart, /NaN|undefined/);
    assert.equal(lossChartOf(resultsOf([])), null);
  });

  test("of a killed region has one row, without the other faults", () => {
    const partition = { ...lossOf("epoxy", 0, 5_000, 5_000), fault: "partition" } as const;
    const losses = [lossOf("epoxy", 0, 200, 700), lossOf("etcd", 0, 2_000, 3_000), partition];
    const chart = killChartOf(resultsOf([], { losses })) ?? "";
    assert.deepEqual(chart.match(/(?<=>)Slowest[^<]+/g), [
      "Slowest: 0.21 s fresh, 0.71 s shared",
      "Slowest: 2.01 s fresh, 3.01 s shared",
    ]);
    assert.equal(killChartOf(resultsOf([], { losses: [partition] })), null);
  });

  test("is not drawn without regions", () => {
    assert.equal(chartOf(resultsOf([runOf("epoxy", "write-1", 0)])), null);
  });
});

describe("the part width", () => {
  const widthOf = (row: string, name: string, byCandidate: Record<string, number[]>) =>
    Object.entries(byCandidate).flatMap(([candidate, values]) =>
      values.map((value, round) => ({
        row,
        keys: 1_000,
        candidate,
        round,
        figures: { [name]: value },
      })),
    ) as NonNullable<Results["width"]>;

  test("has the ratios within a round, to etcd and to the baseline", () => {
    const width = widthOf("get", "cpuMs", {
      etcd: [10, 20],
      baseline: [400, 300],
      epoxy: [100, 150],
    });
    assertHasRows(
      resultsOf([], { baseline: "abcdef0", width }),
      "| get: CPU time of the command in ms | 15 (10 to 20) | 350 (300 to 400) | 125 (100 to 150) | 8.75 (7.50 to 10.00) | 0.38 (0.25 to 0.50) |",
    );
  });

  test("has no ratio to an event that came before its write's response", () => {
    assertHasRows(
      resultsOf([], { width: widthOf("event", "p50Ms", { etcd: [-0.1], epoxy: [0.4] }) }),
      "| an event after its write's response, 100 writes a second: p50 in ms | -0.10 | 0.40 |  |",
    );
  });
});
