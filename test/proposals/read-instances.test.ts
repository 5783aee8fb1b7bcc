import assert from "node:assert/strict";
import { test } from "node:test";
import type { Context } from "../../proposals/core/context.ts";
import { readInstances } from "../../proposals/core/read-instances.ts";
import { defaultLimits } from "../../protocol/limits.ts";
import { id } from "./store-harness.ts";

test("instances are read at most 32 at a time, even if they are small", async () => {
  const ids = Array.from({ length: 400 }, (_, i) => id(1, i + 1));
  const requests: number[] = [];
  const read = async (_: string, names: readonly string[]) => {
    requests.push(names.length);
    return names.map(() => ({ value: "nop" }));
  };
  const seen = [];
  for await (const [one] of readInstances(
    { store: { read }, limits: defaultLimits } as unknown as Context,
    ids,
  ))
    seen.push(one);
  assert.deepEqual(seen, ids);
  assert.ok(Math.max(...requests) <= 32, `${requests}`);
});
