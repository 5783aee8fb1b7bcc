/** A cluster that mixes this build with an earlier one, the baseline. */
import { readdirSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { fileURLToPath } from "node:url";
import { host, layOutDatacenter, type Size } from "../../../cli/dev/layout.ts";

/** The first datacenter creates the cluster, which must be in a format that the baseline knows. */
const BASELINE_DATACENTERS = [1, 4];

/**
 * @returns the launcher for all processes. In the other datacenters, a second server runs the
 *   baseline beside this build
 */
export function mixWith(baseline: string, size: Size): string {
  const places = Array.from({ length: size.datacenters }, (_, i) =>
    layOutDatacenter(i + 1, true, size, "", true),
  );
  const markers = places.flatMap(({ number, name, servers }) =>
    BASELINE_DATACENTERS.includes(number)
      ? [name]
      : servers.slice(1).map(({ apiPort }) => `${host}:${apiPort}`),
  );
  process.env["EPOXY_TEST_BASELINE"] = JSON.stringify({ baseline, markers });
  return fileURLToPath(new URL("failpoints/launcher.mjs", import.meta.url));
}

/**
 * The processes that run the baseline, according to their logs.
 * @throws Error if there is none, since the run would prove nothing
 */
export function baselineProcesses(folder: string, baseline: string): string[] {
  const logs = readdirSync(join(folder, "logs")).filter((name) =>
    readFileSync(join(folder, "logs", name), "utf8").includes(baseline),
  );
  if (logs.length === 0) throw new Error(`no process was started from ${baseline}`);
  return logs.map((name) => basename(name, ".log"));
}
