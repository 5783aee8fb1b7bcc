/**
 * Uncached records are read in commands that are small enough for Redis to finish in time, whatever
 * it holds.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { RecordRef } from "../../proposals/ports.ts";
import type { Backend } from "../../store/backend.ts";
import { createCache } from "../../store/cache.ts";
import { createLoader } from "../../store/load.ts";
import type { RecordCodec } from "../../store/record-codec.ts";

test("loads many records in sequential commands of bounded size", async () => {
  const requests: number[] = [];
  let inFlight = 0;
  const backend = {
    async read(names: readonly string[]) {
      requests.push(names.length);
      assert.equal(++inFlight, 1);
      await new Promise((resolve) => setImmediate(resolve));
      inFlight--;
      return names.map(() => null);
    },
  } as unknown as Backend;
  const loader = createLoader({
    backend,
    codec: {} as RecordCodec,
    cache: createCache({ entriesMax: 10, bytesMax: 10 }),
  });
  const refs = (kind: RecordRef["kind"], count: number) =>
    Array.from({ length: count }, (_, i): RecordRef => ({ kind, id: `${i}` }) as RecordRef);
  const found = await Promise.all(
    [...refs("value", 300), ...refs("index", 1_500)].map((ref) => loader.load(ref)),
  );
  assert.equal(found.length, 1_800);
  assert.deepEqual(requests, [128, 128, 1_000, 544]);
});
