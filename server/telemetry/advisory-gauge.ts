import type { Registry } from "prom-client";
import { addGauges } from "./gauge.ts";

/** @param codes may repeat a code, as for two identities whose keys are unavailable */
export function addAdvisoryGauge(registry: Registry, codes: () => readonly string[]): void {
  addGauges(registry, [
    {
      name: "epoxy_advisories",
      help: "1 for each code among the advisories of this process, and for `reloadRefused` while its changed settings are refused. Missing for the other codes.",
      labels: ["code"],
      read: () => codes().map((code) => ({ labels: { code }, value: 1 })),
    },
  ]);
}
