/**
 * A catch-up costs in proportion to its length (PROPOSAL 52a, LATENCY 70a to 70c). Small pages let
 * a short backlog stand for a long one.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { backlogLimits } from "../../sim/limits.ts";
import { measureCatchUp } from "../support/catch-up.ts";

for (const [what, workload] of [
  ["with uneven rates", {}],
  ["on a hot key, across the end of an epoch", { isHot: true, endsEpoch: true }],
  ["with a quiet column, when a peer is lost with its page", { share: 0.95, losesPeer: true }],
] as const)
  test(`ten times the backlog costs at most twelve times the work ${what}`, async () => {
    const backlog = {
      share: 0.75,
      isHot: false,
      perSecond: 25,
      limits: { pageEntriesMax: 25, ...backlogLimits(25) },
      ...workload,
    };
    const short = await measureCatchUp({ ...backlog, instances: 400 });
    const long = await measureCatchUp({ ...backlog, instances: 4_000 });
    for (const count of ["lookups", "listed", "fetched", "virtualSeconds"] as const)
      assert.ok(
        short[count] > 0 && long[count] <= 12 * short[count],
        `${count}: ${short[count]}, then ${long[count]}`,
      );
  });
