/** Every call on keys, recorded for the linearizability checker. */
import type {
  Client,
  CommandJson,
  KeyResponse,
  ProposalResponse,
} from "../../../../epoxy-client/src/client.ts";
import { checkHistory } from "../../../../sim/checker/check-history.ts";
import type { Command, Operation, Result } from "../../../../sim/checker/history.ts";
import type { Stack } from "../stack.ts";
import { type Actor, attempt, insist, shortTimeout, type Work, writesOf } from "./work.ts";

const KINDS = {
  get: 20,
  weakGet: 5,
  list: 10,
  count: 8,
  snapshot: 10,
  put: 10,
  putIfAbsent: 6,
  delete: 4,
  cas: 8,
  add: 8,
  addWithin: 4,
  txn: 10,
  update: 5,
  reserve: 4,
};
const REGISTERS = ["a", "b", "c", "d"];
const COUNTERS = ["n", "seats"];
const LANES = 4;
/** Steps of the search, which is the same bound on every machine. */
const CONFIGURATIONS_MAX = 300_000;

type Recorder = ReturnType<typeof createRecorder>;

export const history: Actor = async (work) => {
  const { stack, prefix } = work;
  const recorder = createRecorder(work);
  const lane = async () => {
    const client = work.client();
    while (await work.rest(700)) await callOnce(work, client, recorder);
  };
  await Promise.all(Array.from({ length: LANES }, lane));
  return async (client) => {
    for (const key of [...REGISTERS, ...COUNTERS])
      await insist(stack, () => recorder.get(client, `${prefix}${key}`));
    // The checker counts versions from 1.
    const operations: Operation[] = JSON.parse(
      JSON.stringify(recorder.operations),
      (name, value) => (name === "version" ? writesOf(value) : value),
    );
    stack.count(
      `history: ${checkLinearizable(stack, operations, { versions: !stack.purgesTombstones })}`,
    );
  };
};

/** Reports a violation, and returns the verdict. */
export function checkLinearizable(
  stack: Stack,
  operations: readonly Operation[],
  { versions }: { versions: boolean },
): string {
  const verdict = checkHistory(operations, {
    configurationsMax: CONFIGURATIONS_MAX,
    timeoutMs: 600_000,
    versions,
  });
  if (verdict.verdict === "violation")
    stack.violation(`not linearizable: ${verdict.reason}\n${verdict.window}`);
  return verdict.verdict;
}

function createRecorder({ stack }: Work) {
  const operations: Operation[] = [];
  let values = 0;
  const nowNs = () => Math.floor(stack.runtime.nowMs() * 1_000_000);
  const add = (startNs: number, rest: object) =>
    void operations.push({
      client: operations.length,
      startNs,
      endNs: nowNs(),
      ...rest,
    } as Operation);
  const resultOf = (found: Pick<KeyResponse, "value" | "version"> | null | undefined) =>
    found == null ? { value: null } : { value: found.value, version: found.version };
  return {
    operations,
    nowNs,
    add,
    resultOf,
    /** Unique, so that the checker can tell which write a read saw. */
    value: () => `v${++values}`,
    async get(client: Client, key: string): Promise<void> {
      const startNs = nowNs();
      add(startNs, { op: "get", key, status: "ok", result: resultOf(await client.get(key)) });
    },
    /** @param call is equivalent to a proposal of this command */
    async write(command: Command, call: Promise<Result | undefined>): Promise<void> {
      const startNs = nowNs();
      const tried = await attempt(call);
      stack.count(`write: ${tried.status}`);
      const result = tried.status === "ok" ? { ok: true, results: [tried.value] } : null;
      add(startNs, { op: "proposal", args: { commands: [command] }, status: tried.status, result });
    },
  };
}

async function callOnce(work: Work, client: Client, recorder: Recorder): Promise<void> {
  const { rng, prefix } = work;
  const kind = rng.weighted(KINDS);
  const key = `${prefix}${rng.pick(REGISTERS)}`;
  const value = recorder.value();
  const options = shortTimeout(work, 0.1);
  const first = ({ results }: ProposalResponse) => results[0] as Result;
  const written = ({ version }: { version: number }) => ({ ok: true, version });
  const put = () =>
    recorder.write({ kind: "set", key, value }, client.put(key, value, options).then(written));
  const remove = () =>
    recorder.write({ kind: "delete", key }, client.delete(key, options).then(written));
  switch (kind) {
    case "get":
      return void (await attempt(
        recorder.get(client, `${prefix}${rng.pick([...REGISTERS, ...COUNTERS])}`),
      ));
    case "list":
    case "count":
    case "snapshot":
      // A stale read shows best right after a write at another datacenter.
      await (rng.chance(0.5) ? put() : remove());
      return compoundCalls[kind]({ work, client: work.client(), recorder, key, value });
    case "weakGet":
    case "update":
    case "reserve":
      return compoundCalls[kind]({ work, client, recorder, key, value });
    case "put":
      return put();
    case "delete":
      return remove();
    case "putIfAbsent":
      return recorder.write(
        { kind: "checkAndSet", key, expectOneOf: [null], newValue: value },
        client.put(key, value, { ...options, ifAbsent: true }).then(written),
      );
    case "cas": {
      const expect = { expectNoneOf: [null] };
      return recorder.write(
        { kind: "checkAndSet", key, ...expect, newValue: value },
        client.checkAndSet(key, expect, value, options).then(first),
      );
    }
    case "add":
      return recorder.write(
        { kind: "add", key: `${prefix}n`, delta: 1 },
        client.add(`${prefix}n`, 1, options).then(first),
      );
    case "addWithin": {
      const seats = `${prefix}seats`;
      const delta = rng.pick([1, 1, -1]);
      return recorder.write(
        { kind: "add", key: seats, delta, within: [0, 2] },
        client.add(seats, delta, { ...options, min: 0, max: 2 }).then(first),
      );
    }
    case "txn": {
      const [a, b] = rng.shuffle(REGISTERS.slice(0, 2)).map((name) => `${prefix}${name}`) as [
        string,
        string,
      ];
      const commands = [
        { kind: "get", key: a },
        { kind: "set", key: b, value },
      ] as const satisfies CommandJson[];
      const txn = { checks: [{ key: a, expectNoneOf: [null] }], commands };
      return recorder.write({ kind: "txn", ...txn }, client.txn(txn, options).then(first));
    }
  }
}

type Compound = {
  readonly work: Work;
  readonly client: Client;
  readonly recorder: Recorder;
  readonly key: string;
  readonly value: string;
};

/** A list or a snapshot is a linearizable read of each key, but not of all at one point in time. */
async function readEach(
  { work: { stack, prefix }, recorder }: Compound,
  kind: string,
  read: (prefix: string) => Promise<readonly KeyResponse[]>,
): Promise<void> {
  const startNs = recorder.nowNs();
  const tried = await attempt(read(prefix));
  stack.count(`history ${kind}: ${tried.status}`);
  if (tried.status !== "ok") return;
  for (const key of [...REGISTERS, ...COUNTERS].map((name) => `${prefix}${name}`)) {
    const result = recorder.resultOf(tried.value.find((entry) => entry.key === key));
    recorder.add(startNs, { op: "get", key, status: "ok", result });
  }
}

/** Calls that are not one command. Lists, counts and snapshots have the default read mode. */
const compoundCalls = {
  async weakGet({ work, client, recorder, key }: Compound): Promise<void> {
    const read = work.rng.pick(["local", "optimistic"] as const);
    const startNs = recorder.nowNs();
    const tried = await attempt(client.get(key, { read }));
    if (tried.status === "ok")
      recorder.add(startNs, {
        op: read === "local" ? "getLocal" : "getOptimistic",
        key,
        status: "ok",
        result: recorder.resultOf(tried.value),
      });
  },
  list: (call: Compound) =>
    readEach(call, "list", async (prefix) => {
      const entries: KeyResponse[] = [];
      for await (const entry of call.client.listAll({ prefix })) entries.push(entry);
      return entries;
    }),
  snapshot: (call: Compound) =>
    readEach(call, "snapshot", async (prefix) => (await call.client.snapshot({ prefix })).entries),
  /** No key is a prefix of another, so its count is equivalent to a check that it exists. */
  async count({ work, client, recorder, key: written }: Compound): Promise<void> {
    const key = work.rng.chance(0.8) ? written : `${work.prefix}${work.rng.pick(COUNTERS)}`;
    const startNs = recorder.nowNs();
    const tried = await attempt(client.count({ prefix: key }));
    work.stack.count(`history count: ${tried.status}`);
    if (tried.status !== "ok") return;
    recorder.add(startNs, {
      op: "txn",
      args: { checks: [{ key, expectNoneOf: [null] }], commands: [] },
      status: "ok",
      result: { ok: tried.value === 1 },
    });
  },
  /** Only its last attempt can be applied, on the value that the function saw last. */
  async update({ client, recorder, key, value }: Compound): Promise<void> {
    const startNs = recorder.nowNs();
    let seen: unknown = null;
    const change = (current: unknown) => {
      seen = current;
      return value;
    };
    const tried = await attempt(client.update(key, change));
    const result = tried.status === "ok" ? { ok: true, version: tried.value.version } : null;
    recorder.add(startNs, {
      op: "checkAndSet",
      key,
      args: { expectOneOf: [seen], newValue: value },
      status: tried.status,
      result,
    });
  },
  /** The name of another owner may be stale, by its documentation. */
  async reserve({ client, recorder, key, value }: Compound): Promise<void> {
    const startNs = recorder.nowNs();
    const tried = await attempt(client.reserve(key, value));
    const status = tried.status === "ok" && !tried.value.isMine ? "fail" : tried.status;
    recorder.add(startNs, {
      op: "checkAndSet",
      key,
      args: { expectOneOf: [null], newValue: value },
      status,
      result: { ok: true },
    });
  },
};
