/** Times a long step, and reports its progress on standard error. */
import { describeLoadAverage, formatNumber } from "../paired/report.ts";

const everyMs = 30_000;

/** @returns the duration and the rate, as text */
export async function timeKeys(
  keys: number,
  progress: () => string | Promise<string>,
  step: () => Promise<void>,
): Promise<string> {
  const startMs = performance.now();
  const seconds = () => (performance.now() - startMs) / 1_000;
  const report = async () =>
    console.error(`  after ${formatNumber(seconds())} s: ${await progress()}`);
  const timer = setInterval(() => report().catch(() => undefined), everyMs);
  await step().finally(() => clearInterval(timer));
  return `${formatNumber(seconds(), 1)} s, ${formatNumber(keys / seconds())} keys a second, ${describeLoadAverage()}`;
}

export function formatMegabytes(bytes: number): string {
  return `${formatNumber(bytes / 1e6, 1)} MB`;
}
