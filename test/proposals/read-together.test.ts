/** Reads of one moment are one command to the store. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { readTogether } from "../../store/read-together.ts";

const bytesOf = (name: string) => (name.startsWith("no") ? null : Buffer.from(name));

function counted() {
  const calls: (readonly string[])[] = [];
  const read = readTogether(async (names) => {
    calls.push(names);
    return names.map(bytesOf);
  });
  return { calls, read };
}

test("reads in the same tick share a call, and the same record is read once", async () => {
  const { calls, read } = counted();
  const responses = await Promise.all([
    read(["a", "b"]),
    read(["b", "none"]),
    read([]),
    read(["a"]),
  ]);
  assert.deepEqual(responses, [
    ["a", "b"].map(bytesOf),
    ["b", "none"].map(bytesOf),
    [],
    ["a"].map(bytesOf),
  ]);
  assert.deepEqual(calls, [["a", "b", "none"]]);
});

test("a read after the call was made gets a call of its own: it must see what was written in between", async () => {
  const { calls, read } = counted();
  const first = read(["a"]);
  await Promise.resolve();
  await Promise.all([first, read(["a"])]);
  assert.deepEqual(calls, [["a"], ["a"]]);
});

test("large concurrent reads are split into several calls", async () => {
  const { calls, read } = counted();
  const names = Array.from({ length: 90 }, (_, i) => `${i}`);
  const [some, others] = await Promise.all([read(names), read(names.map((name) => `x${name}`))]);
  assert.deepEqual([some?.length, others?.at(-1)?.toString()], [90, "x89"]);
  assert.deepEqual(
    calls.map((call) => call.length),
    [90, 90],
  );
});

test("a failure reaches all readers of the call, and no later ones", async () => {
  let fails = true;
  const read = readTogether(async (names) => {
    if (fails) throw new Error("away");
    return names.map(bytesOf);
  });
  const results = await Promise.allSettled([read(["a"]), read(["b"])]);
  assert.deepEqual(
    results.map(({ status }) => status),
    ["rejected", "rejected"],
  );
  fails = false;
  assert.deepEqual(await read(["a"]), [bytesOf("a")]);
});
