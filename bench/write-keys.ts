/** Fills a folder with numbered keys, for the benchmarks that need many. */
import type { Client } from "../epoxy-client/src/client.ts";

const keysTogether = 500;
export const value: string = "v".repeat(100);

export function keyOf(prefix: string, number: number): string {
  return `${prefix}${`${number}`.padStart(9, "0")}`;
}

export async function writeKeys(
  client: Client,
  prefix: string,
  from: number,
  to: number,
): Promise<void> {
  for (let first = from; first < to; first += keysTogether) {
    const keys = Array.from({ length: Math.min(keysTogether, to - first) }, (_, i) =>
      keyOf(prefix, first + i),
    );
    await client.propose(keys.map((key) => ({ kind: "set", key, value })));
  }
}
