/** `EpoxyDown` under service discovery, where a pod that is gone has no `up` series. */
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { inputSeries, noPromtool, testRules } from "./promtool.ts";

const rules = fileURLToPath(new URL("../../deploy/prometheus/alerts.yml", import.meta.url));
const END = 150;

/**
 * A target with one sample a minute. It is discovered at minute `from`, stops responding after
 * `downAfter`, and is removed after `until`.
 */
function target(role, { from = 0, until = END, downAfter = until, datacenter = "osaka" } = {}) {
  const responds = [...Array(from).fill("_"), ...Array(downAfter - from + 1).fill(1)];
  const metric = [...responds, "stale"].join(" ");
  return {
    up: [...responds, ...Array(until - downAfter).fill(0), "stale"].join(" "),
    [`epoxy_info{cluster="prod",datacenter="${datacenter}",role="${role}"}`]: metric,
    ...(role === "worker" && { epoxy_temporal_reachable: metric }),
  };
}
const pod = (address, life) => ({
  [`${address}:7110`]: target("server", life),
  [`${address}:7119`]: target("worker", life),
});

const gone = {
  exp_labels: { job: "epoxy", cluster: "prod", datacenter: "osaka", severity: "page" },
  exp_annotations: { summary: "the server in osaka has not responded for a minute" },
};
const at = (minute, ...exp_alerts) => ({
  alertname: "EpoxyDown",
  eval_time: `${minute}m`,
  exp_alerts,
});
const never = Array.from({ length: 80 }, (_, minute) => at(minute));

const cases = {
  "the only pod vanishes: it pages for an hour": [
    pod("a", { until: 5 }),
    [at(6), at(7, gone), at(60, gone), at(70)],
  ],
  "a pod vanishes beside another datacenter: it pages": [
    { ...pod("a", { until: 5 }), ...pod("b", { datacenter: "paris" }) },
    [at(7, gone)],
  ],
  "a server vanishes and its worker stays: it pages": [
    { server: target("server", { until: 5 }), worker: target("worker") },
    [at(7, gone)],
  ],
  "a pod vanishes after it was down for over an hour: it pages": [
    pod("a", { downAfter: 5, until: 80 }),
    [at(85, gone)],
  ],
  "a pod restarts under another address: it never pages": [
    { ...pod("a", { until: 5 }), ...pod("b", { from: 7 }) },
    never,
  ],
  "a pod returns late under another address: the page ends": [
    { ...pod("a", { until: 5 }), ...pod("b", { from: 15 }) },
    [at(14, gone), at(15)],
  ],
  "a target reports another name: it never pages": [
    {
      a: {
        ...target("server", { until: 5 }),
        ...target("server", { from: 6, datacenter: "b" }),
        up: `1x${END}`,
      },
    },
    never,
  ],
};

for (const [name, [series, checks]] of Object.entries(cases))
  test(name, { skip: noPromtool }, () =>
    testRules([rules], [{ input_series: inputSeries(series), alert_rule_test: checks }], "1m"),
  );
