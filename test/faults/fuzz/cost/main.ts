/**
 * `npm run faults -- cost`: grows every field of every route, multiplexed request, peer message and
 * file to its limit. It reports work and memory that grow faster than the input and the response,
 * and the longest block of the event loop.
 *   --only PATTERN   the targets whose names match this regular expression
 *   --quick          small inputs only, as in the nightly tier
 * Exits with code 1 if there is a finding. A long block alone is none, since it depends on the
 * machine.
 */
import { reportCounts } from "../../../../scripts/counts.mjs";
import { readOptions } from "../../../../scripts/options.mjs";
import { fileTargets } from "./files.ts";
import { peerTargets } from "./peers.ts";
import { routeTargets } from "./routes.ts";
import { SLOW_BLOCK_MS, search } from "./search.ts";

const { only, quick } = readOptions(import.meta.url, {
  cost: { type: "boolean" },
  only: { type: "string", default: "" },
  quick: { type: "boolean", default: false },
});
const endings: (() => unknown)[] = [];
const t = { after: (run: () => unknown) => void endings.push(run) };
let targets = 0;
let findings = 0;
let slow = 0;
console.log("longest block   runs  target");
// One group at a time, since the background work of a replica would count for the targets of
// another group.
for (const targetsOf of [routeTargets, peerTargets, fileTargets]) {
  for (const target of (await targetsOf(t)).filter(({ name }) => new RegExp(only).test(name))) {
    const { runs, blockMs, blockedBy, findings: found } = await search(target, quick);
    const isSlow = blockMs > SLOW_BLOCK_MS;
    console.log(
      `${blockMs.toFixed(0).padStart(10)} ms ${String(runs).padStart(6)}  ${target.name}${isSlow ? `  SLOW ${blockedBy}` : ""}`,
    );
    for (const finding of found) console.log(`    FINDING ${finding}`);
    targets++;
    findings += found.length;
    if (isSlow) slow++;
  }
  for (const end of endings.splice(0).reverse()) await end();
}
console.log(
  `${targets} targets, ${findings} findings, ${slow} targets with a block of more than ${SLOW_BLOCK_MS} ms`,
);
reportCounts({ targets, [`blocked the event loop over ${SLOW_BLOCK_MS} ms`]: slow });
process.exitCode = findings > 0 || targets === 0 ? 1 : 0;
