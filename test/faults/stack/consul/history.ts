/**
 * Requests to the gateways, recorded for the linearizability checker. Values are unique, so an
 * index stands for the value that it came with.
 */
import type { Command, Operation, Result } from "../../../../sim/checker/history.ts";
import { checkLinearizable } from "../workload/history.ts";
import type { Work } from "../workload/work.ts";
import { type Consul, type Pair, pairsOf, type Reply, textOf, txnBody } from "./client.ts";

const KINDS = { get: 15, list: 30, put: 20, cas: 15, delete: 5, deleteCas: 5, txn: 10 };
const KEYS = ["a", "b", "c"];
const LANES = 3;

/** A request in flight, and the equivalent proposal. */
type Call = {
  readonly reply: Promise<Reply>;
  readonly commands: readonly Command[];
  resultsOf(reply: Reply): Result[];
};

export async function consulHistory(work: Work, consul: Consul) {
  const { stack, rng } = work;
  const operations: Operation[] = [];
  const start = createCalls(work);
  const nowNs = () => Math.floor(stack.runtime.nowMs() * 1_000_000);
  const record = async (kind: keyof typeof KINDS, send = consul.send) => {
    const startNs = nowNs();
    const { commands, ...call } = start(kind, send);
    const reply = await call.reply;
    const { status } = reply;
    const result = status === "ok" ? { results: call.resultsOf(reply) } : null;
    operations.push({
      client: operations.length,
      op: "proposal",
      args: { commands },
      status,
      result,
      startNs,
      endNs: nowNs(),
    });
    stack.count(`consul ${kind}: ${result?.results[0]?.ok === false ? "refused" : status}`);
  };
  const lane = async () => {
    while (await work.rest(500)) await record(rng.weighted(KINDS));
  };
  await Promise.all(Array.from({ length: LANES }, lane));
  return async () => {
    await record("list", consul.insist);
    stack.count(`consul history: ${checkLinearizable(stack, operations, { versions: false })}`);
  };
}

function createCalls({ stack, rng, prefix }: Work) {
  const keys = KEYS.map((name) => prefix + name);
  const seen: Pair[] = [];
  let values = 0;
  const observe = (pair: Pair | undefined): Result => {
    if (pair?.Value == null) return { value: null };
    const other = seen.find(
      (old) =>
        old.Key === pair.Key &&
        (old.ModifyIndex === pair.ModifyIndex) !== (old.Value === pair.Value),
    );
    if (other !== undefined)
      stack.violation(`values and indexes do not correspond: ${JSON.stringify([other, pair])}`);
    seen.push(pair);
    return { value: textOf(pair) };
  };
  const read = (names: readonly string[], reply: Promise<Reply>): Call => ({
    reply,
    commands: names.map((key) => ({ kind: "get", key })),
    resultsOf: (given) =>
      names.map((key) => observe(pairsOf(given).find(({ Key }) => Key === key))),
  });
  const write = (command: Command, reply: Promise<Reply>): Call => {
    return { reply, commands: [command], resultsOf: ({ text }) => [{ ok: JSON.parse(text) }] };
  };
  return (kind: keyof typeof KINDS, send: Consul["send"]): Call => {
    const [key, second, third] = rng.shuffle(keys) as [string, string, string];
    const last = rng.chance(0.8) ? seen.findLast(({ Key }) => Key === key) : undefined;
    const value = `v${++values}`;
    const index = last?.ModifyIndex ?? 0;
    const expected = textOf(last);
    const cas = { kind: "checkAndSet", key, expectOneOf: [expected], newValue: value } as const;
    switch (kind) {
      case "get":
        return read([key], send("GET", `kv/${key}`));
      case "list":
        // As one proposal, it must have read all keys at one point in time.
        return read(keys, send("GET", `kv/${prefix}?recurse`));
      case "put":
        return write(
          { kind: "set", key, value },
          send("PUT", `kv/${key}?flags=${values % 2}`, value),
        );
      case "cas":
        return write(cas, send("PUT", `kv/${key}?cas=${index}`, value));
      case "delete":
        return write({ kind: "delete", key }, send("DELETE", `kv/${key}`));
      case "deleteCas":
        // Consul accepts any index for an absent key.
        return write(
          { ...cas, expectOneOf: [expected, null], newValue: null },
          send("DELETE", `kv/${key}?cas=${index}`),
        );
      case "txn": {
        const body = txnBody([
          { Verb: "get-or-empty", Key: third },
          { Verb: "cas", Key: key, Index: index, Value: btoa(value) },
          { Verb: "set", Key: second, Value: btoa(value) },
        ]);
        return {
          reply: send("PUT", "txn", body),
          commands: [
            {
              kind: "txn",
              commands: [{ kind: "get", key: third }, cas, { kind: "set", key: second, value }],
            },
          ],
          resultsOf: (reply) => [
            reply.code === 200
              ? { ok: true, results: [observe(pairsOf(reply)[0]), { ok: true }, { ok: true }] }
              : { ok: false },
          ],
        };
      }
    }
  };
}
