import "./diagnostics.css";
import type { JSX } from "preact";
import { useCluster } from "../../core/cluster.ts";
import { useHealth } from "../../core/health.ts";
import { hrefOf, type Route, textParameter } from "../../core/router.ts";
import { Empty, PageHeader, Tabs } from "../../ui/layout.tsx";
import { Builds } from "./builds.tsx";
import { Findings } from "./findings.tsx";
import { InstanceLookup } from "./instance-lookup.tsx";
import { Matrix } from "./matrix.tsx";
import { StuckInstances } from "./stuck-instances.tsx";

const TABS = { checks: "Checks", network: "Network", instances: "Instances", builds: "Builds" };

export function DiagnosticsScreen({ route }: { readonly route: Route }): JSX.Element {
  const { data: state, error } = useCluster();
  const health = useHealth();
  const instance = textParameter(route, "instance");
  const wanted = instance === "" ? textParameter(route, "tab") : "instances";
  const current = Object.hasOwn(TABS, wanted) ? wanted : "checks";
  const tabs = Object.entries(TABS).map(([tab, label]) => ({
    label,
    href: hrefOf("diagnostics", { tab }),
    isCurrent: tab === current,
  }));
  return (
    <>
      <PageHeader title="Diagnostics" />
      <Tabs label="Diagnostics" tabs={tabs} />
      {state === undefined || health === undefined ? (
        error === null && <Empty>Querying the datacenters…</Empty>
      ) : (
        <>
          {current === "checks" && <Findings health={health} />}
          {current === "network" && <Matrix state={state} />}
          {current === "instances" && <StuckInstances state={state} />}
          {current === "instances" && <InstanceLookup name={instance} state={state} />}
          {current === "builds" && <Builds state={state} />}
        </>
      )}
    </>
  );
}
