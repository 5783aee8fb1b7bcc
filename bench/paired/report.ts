/** Formats the figures of paired measurements, and the machine that they come from. */
import { availableParallelism, cpus, loadavg, totalmem } from "node:os";
import { median } from "./rounds.ts";

export function formatNumber(value: number, digits = 0): string {
  return value.toLocaleString("en-US", {
    minimumFractionDigits: digits,
    maximumFractionDigits: digits,
  });
}

export function formatDatacenters(count: number): string {
  return `${count} ${count === 1 ? "datacenter" : "datacenters"}`;
}

/** "median (lowest to highest)" */
export function formatSpread(values: readonly number[], digits = 0): string {
  const [middle, lowest, highest] = [median(values), Math.min(...values), Math.max(...values)].map(
    (each) => formatNumber(each, digits),
  );
  return `${middle} (${lowest} to ${highest})`;
}

export function describeHardware(): string {
  const memory = `${formatNumber(totalmem() / 2 ** 30)} GiB of memory`;
  return `${availableParallelism()} cores (${cpus()[0]?.model ?? "unknown CPU"}), ${memory}, ${process.platform}, Node.js ${process.versions.node}`;
}

export function describeLoadAverage(): string {
  return `load average ${formatNumber(loadavg()[0] ?? 0, 1)}`;
}
