/**
 * Checks the processes' logs: they must have no secret, no value (SECURITY.md), and no report of
 * diverged replicas.
 */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { peerSecret, type TortureCluster } from "./cluster.ts";

const never: readonly (readonly [string, RegExp])[] = [
  ["the peer secret", new RegExp(peerSecret)],
  ["a JWT", /eyJ[\w-]+\.eyJ/],
  // As load.ts makes them, `dc-1.0#7`: as text, as bytes in JSON, and in base64.
  ["a value", /(?:dc-\d+\.\d+|again-\d+)#\d+|"0":100,"1":99,"2":45,|\[100,99,45,|"ZGMt/],
  [
    "a difference",
    /[^"\n]{0,200}(?:is decided otherwise here|hold different data|is not what it has|differs from its source|a record differs|has lost records)[^"\n]*/,
  ],
];

/** Uses logs rather than metrics, because metrics are lost with their process. */
export function wrongInLogs({ folder }: TortureCluster): string[] {
  return readdirSync(join(folder, "logs")).flatMap((name) =>
    wrongIn(readFileSync(join(folder, "logs", name), "utf8")).map((what) => `${name}: ${what}`),
  );
}

export function wrongIn(log: string): string[] {
  return never.flatMap(([what, pattern]) => {
    const [found] = pattern.exec(log) ?? [];
    return found === undefined ? [] : [`${what}: ${found}`];
  });
}
