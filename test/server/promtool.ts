/**
 * The series of a cluster, and `promtool test rules` to evaluate alerts and queries on them in
 * simulated time.
 */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

export const noPromtool =
  spawnSync("promtool", ["--version"]).error === undefined
    ? false
    : "promtool is missing (Debian: prometheus)";

/** One scrape every 15 s for longer than any rule waits. */
export const MINUTES = 20;
export const DAY = 86_400;
export const stays = (value: number): string => `${value}+0x${MINUTES * 4}`;
export const grows = (each: number): string => `0+${each}x${MINUTES * 4}`;

/** The datacenters with the ids 1, 2 and 3. */
export const NAMES = ["paris", "tokyo", "osaka"] as const;

/**
 * The values of each metric, by instance (`server-1`, `worker-1`) and then by name, with labels
 * where it has any.
 */
export type Series = Record<string, Record<string, string>>;

const EVERY_PROCESS = {
  up: 1,
  epoxy_ready: 1,
  epoxy_quorum: 1,
  epoxy_epoch: 1,
  epoxy_voters: 3,
  epoxy_store_writable: 1,
  epoxy_oldest_undecided_seconds: 0,
  epoxy_recoveries_total: 0,
};
const EVERY_SERVER = {
  epoxy_failures_tolerated: 1,
  epoxy_learner: 0,
  epoxy_workers: 1,
  epoxy_store_used_bytes: 500,
  epoxy_store_capacity_bytes: 1_000,
  epoxy_leases: 10,
  epoxy_leases_limit: 100_000,
  epoxy_long_leases: 10,
  epoxy_long_leases_limit: 100_000,
  epoxy_watchers: 10,
  epoxy_watchers_limit: 1_000,
};

/** Three healthy datacenters with a server and a worker each. */
export function healthy(): Series {
  const series: Series = {};
  for (const id of [1, 2, 3]) {
    for (const role of ["server", "worker"]) {
      const own: Record<string, number> = {
        ...EVERY_PROCESS,
        ...(role === "worker" ? { epoxy_temporal_reachable: 1 } : EVERY_SERVER),
      };
      own[`epoxy_info{cluster="prod",datacenter="${NAMES[id - 1]}",role="${role}",version="1"}`] =
        1;
      for (const peer of [1, 2, 3].filter((other) => other !== id)) {
        own[`epoxy_peer_reachable{peer="${peer}"}`] = 1;
        own[`epoxy_peer_lag_instances{peer="${peer}"}`] = 0;
        own[`epoxy_peer_info{peer="${peer}",peer_name="${NAMES[peer - 1]}"}`] = 1;
      }
      series[`${role}-${id}`] = Object.fromEntries(
        Object.entries(own).map(([name, value]) => [name, stays(value)]),
      );
    }
  }
  return series;
}

export function set(all: Series, instance: string, values: Record<string, string>): void {
  Object.assign(all[instance] as object, values);
}

/** The scrapes of a process fail after this many minutes. */
export function stopsAfter(all: Series, instance: string, minutes: number): void {
  const ended = Object.entries(all[instance] ?? {}).map(([name, values]) => [
    name,
    values.replace(/x\d+$/, `x${minutes * 4} stale`),
  ]);
  all[instance] = { ...Object.fromEntries(ended), up: `1x${minutes * 4} ${stays(0)}` };
}

export function inputSeries(
  all: Series,
  targetLabels = "",
): { readonly series: string; readonly values: string }[] {
  return Object.entries(all).flatMap(([instance, metrics]) =>
    Object.entries(metrics).map(([metric, values]) => {
      const [name, own = ""] = metric.split(/[{}]/);
      return {
        series: `${name}{${['job="epoxy"', `instance="${instance}"`, targetLabels, own].filter((each) => each !== "")}}`,
        values,
      };
    }),
  );
}

/**
 * @param interval between the samples of a series. Rules are evaluated every minute, or at this
 *   interval if it is given.
 */
export function testRules(
  ruleFiles: readonly string[],
  tests: readonly object[],
  interval?: string,
): void {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-promtool-"));
  try {
    const file = join(folder, "tests.yml");
    const all = tests.map((each) => ({ interval: interval ?? "15s", ...each }));
    // JSON is YAML.
    writeFileSync(
      file,
      JSON.stringify({ rule_files: ruleFiles, evaluation_interval: interval ?? "1m", tests: all }),
    );
    const { status, stdout, stderr } = spawnSync("promtool", ["test", "rules", file], {
      encoding: "utf8",
    });
    assert.equal(status, 0, `${stdout}${stderr}`);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}
