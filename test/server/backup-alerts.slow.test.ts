/** The alerts on backups, which take days to fire. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { parse } from "yaml";
import { textOf } from "../support/doc-blocks.ts";
import { DAY, inputSeries, noPromtool, testRules } from "./promtool.ts";

/** There are 12 samples in an hour. */
const hours = (count: number, value: number) => `${value}x${12 * count - 1}`;
const never = hours(40, 0);
const daily = [hours(24, 1), hours(16, DAY)].join(" ");
const cases = [
  { name: "one datacenter takes daily backups", values: daily, firing: { 37: null } },
  {
    name: "backups stop and resume",
    values: `${hours(38, 1)} ${hours(2, 1.5 * DAY)}`,
    firing: { 35: null, 37: "TooOld", 39: null },
  },
  {
    name: "the datacenter with the backups is lost",
    values: `${hours(2, 1)} stale`,
    firing: { 35: null, 37: "TooOld" },
  },
  { name: "no backup has ever succeeded", values: never, firing: { 35: null, 37: "Missing" } },
  {
    name: "another cluster's backups do not count",
    values: daily,
    cluster: "other",
    firing: { 37: "Missing" },
  },
];

test("an alert fires after 36 hours without a good backup in any datacenter of a cluster", {
  skip: noPromtool,
}, (t) => {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-alerts-"));
  t.after(() => rmSync(folder, { recursive: true }));
  const all = parse(textOf("deploy/prometheus/alerts.yml")).groups.flatMap(({ rules }) => rules);
  const rules = all.filter(({ alert, record }) =>
    /^instance:epoxy_names$|backup/i.test(alert ?? record),
  );
  writeFileSync(
    join(folder, "rules.yml"),
    JSON.stringify({ groups: [{ name: "backups", rules }] }),
  );
  const server = (cluster: string, datacenter: string, values: string) => ({
    [`epoxy_info{cluster="${cluster}",datacenter="${datacenter}"}`]: values.replaceAll(
      /\d+x/g,
      "1x",
    ),
    epoxy_last_backup_timestamp_seconds: values,
  });
  const tests = cases.map(({ name, values, cluster = "prod", firing }) => ({
    name,
    input_series: inputSeries({
      "server-1": server(cluster, "paris", values),
      "server-2": server("prod", "tokyo", never),
    }),
    promql_expr_test: Object.entries(firing).map(([hour, alert]) => ({
      expr: 'count by (alertname, cluster) (ALERTS{alertstate="firing"})',
      eval_time: `${hour}h`,
      exp_samples:
        alert === null
          ? []
          : [{ labels: `{alertname="EpoxyBackup${alert}",cluster="prod"}`, value: 1 }],
    })),
  }));
  testRules([join(folder, "rules.yml")], tests, "5m");
});
