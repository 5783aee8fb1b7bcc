/** The batches of an import, and the keys that its file repeats. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type ImportCommand, writeEntries } from "../../admin/formats/import-writes.ts";
import { RepeatedKeys } from "../../admin/formats/repeated-keys.ts";
import { fromWire, toShortWire } from "../../epoxy-client/src/core/bytes.ts";
import { NothingHappened } from "../../epoxy-client/src/core/errors.ts";
import { fixedLimits } from "../../protocol/limits.ts";

/** Returns the requests to a server that refuses those with more than `acceptedMax` commands. */
async function requestsFor(count: number, value: string, acceptedMax = Number.POSITIVE_INFINITY) {
  const requests: (readonly ImportCommand[])[] = [];
  const entries = Array.from({ length: count }, (_, i) => ({
    key: `k${i}`,
    value,
    isLeased: false,
  }));
  const { written } = await writeEntries([entries], {
    ifAbsent: true,
    commandsMax: fixedLimits.commandsMax,
    requestsMax: 1,
    toShortWire: (bytes) => toShortWire(fromWire(bytes)),
    read: async (keys) => keys.map(() => null),
    async propose(commands) {
      requests.push(commands);
      if (commands.length > acceptedMax)
        throw new NothingHappened({
          code: "tooLarge",
          message: "",
          status: 413,
          endpoint: "",
          details: {},
        });
      return commands.map(() => ({ ok: true }));
    },
    onProgress: () => undefined,
  });
  assert.equal(written, count);
  return requests;
}

test("the batches of an import fit into a request", async () => {
  assert.deepEqual(
    (await requestsFor(1_025, "")).map(({ length }) => length),
    [512, 512, 1],
  );
  assert.deepEqual(
    (await requestsFor(2, "\0".repeat(1024 * 1024))).map(
      (batch) => JSON.stringify(batch).length < 2 * 1024 * 1024,
    ),
    [true, true],
  );
});

test("the refused parts of a batch have fewer commands than twice the batch", async () => {
  const refused = (await requestsFor(512, "", 3)).filter(({ length }) => length > 3);
  assert.ok(refused.flat().length < 2 * 512, String(refused.flat().length));
  await assert.rejects(requestsFor(512, "", 0), { code: "tooLarge" });
});

test("only repeated keys take memory, and further rounds find the last entries beyond it", () => {
  const distinct = Array.from({ length: 20_000 }, (_, i) => `tenant/${i}/settings`);
  for (const [repeated, roundsMin, roundsMax] of [
    [20, 1, 1],
    [400, 4, 12],
  ]) {
    const names = [...distinct, ...distinct.slice(0, repeated), ...distinct.slice(0, repeated)];
    const repeats = new RepeatedKeys(10_000);
    const kept = [];
    let rounds = 0;
    do {
      rounds++;
      for (const [index, name] of names.entries()) repeats.add(name, index);
      for (const [index, name] of names.entries())
        if (repeats.covers(name) && !repeats.isSuperseded(name, index)) kept.push([name, index]);
    } while (repeats.nextRound());
    assert.equal(kept.length, distinct.length);
    assert.deepEqual(new Map(kept), new Map(names.map((name, index) => [name, index])));
    assert.ok(rounds >= roundsMin && rounds <= roundsMax, `${rounds} rounds`);
  }
});
