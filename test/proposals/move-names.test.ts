/**
 * Names of records are moved only where no older build can write any more: RECONFIGURE steps 18 and
 * 19.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { notYetVerified } from "../../proposals/core/voting-guard.ts";
import { moveNames } from "../../proposals/sync/move-names.ts";
import { withFormat } from "../../protocol/format.ts";
import { defaultLimits } from "../../protocol/limits.ts";
import { createMemoryDisk, openMemoryStore } from "../../store/memory.ts";
import { standaloneContext } from "../support/standalone-context.ts";
import { link } from "../support/wire-examples.ts";

test("names are moved in a cluster of format 4, in several steps on an idle server", async () => {
  const moved: unknown[] = [];
  const store = {
    ...openMemoryStore({ disk: createMemoryDisk(), processId: "p" }),
    moveNames: async (count: number, waitingShare?: number) =>
      moved.push([count, waitingShare]) < 3,
  };
  const { ctx } = standaloneContext({ store });
  ctx.votingGuard.setUnverifiedStorage(null);
  await moveNames(ctx);
  ctx.identity.chain = [withFormat(link, 3)];
  await moveNames(ctx);
  assert.deepEqual(moved, []);
  ctx.identity.chain = [withFormat(link, 3), withFormat(link, 4)];
  ctx.votingGuard.setUnverifiedStorage(notYetVerified("Redis"));
  await moveNames(ctx);
  assert.deepEqual(moved, [], "nothing is written while voting is suspended");
  ctx.votingGuard.setUnverifiedStorage(null);
  await moveNames(ctx);
  assert.deepEqual(
    moved,
    Array(3).fill([defaultLimits.namesMovedAtOnce, defaultLimits.namesWaitingShare]),
  );
});
