/**
 * The setting of a short run of the lab in five regions. `share` is the share of conflicting
 * writes.
 */
import { builtIn } from "../../sim/lab/matrix.ts";
import { defaults, type ProtocolName, type Setting } from "../../sim/lab/setting.ts";

export const five = ["CA", "VA", "EU", "OR", "JP"];

export function setting(
  protocol: ProtocolName,
  share: number,
  more: Partial<Setting> = {},
): Setting {
  const workload = {
    ...defaults.workload,
    keys: { kind: "conflicts", share } as const,
    clientsPerRegion: 2,
  };
  return {
    ...defaults,
    matrix: builtIn,
    placement: five,
    protocol,
    workload,
    seconds: 2,
    warmupSeconds: 0.5,
    ...more,
  };
}
