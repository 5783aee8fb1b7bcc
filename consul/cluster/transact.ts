/** Commits a plan as an optimistic transaction (spec/CONSUL.md step 3). */
import { toShortWire } from "../../epoxy-client/src/bytes.ts";
import type { SimpleCommandJson, TxnJson } from "../../epoxy-client/src/types.ts";
import { CONSUL_PREFIX } from "../../input/consul-value.ts";
import type { Plan, View, Write } from "../rules/plans.ts";
import { fenceOf, ROOT_FENCE, type Stored, sizeOf } from "../rules/records.ts";
import { Refusal } from "../rules/refusal.ts";
import { type Epoxy, TIMEOUT_MS } from "./epoxy.ts";

/** Well below the limit on the results of a proposal. */
const REREAD_BYTES_MAX = 2 ** 20;
/** A shorter timeout would leave the outcome of the last attempt unknown. */
const COMMIT_MS_MIN = 2_000;
const BACKOFF_MS = 20;

/** `versions` has the new version of each written key. */
export type Committed<P> = { readonly plan: P; readonly versions: ReadonlyMap<string, number> };

/** Plans on local reads of the keys, and plans again until those reads were current at one point of the agreed order. */
export async function transact<P extends Plan>(epoxy: Epoxy, keys: readonly string[], decide: (view: View) => P): Promise<Committed<P>> {
  const { client, runtime } = epoxy;
  const passedMs = runtime.stopwatch();
  const limit = () => ({ timeoutMs: Math.max(COMMIT_MS_MIN, Math.ceil(TIMEOUT_MS - passedMs())) });
  for (let attempt = 0; passedMs() < TIMEOUT_MS; attempt++) {
    let states = await epoxy.read(keys, "local", limit().timeoutMs);
    let plan = decide(viewOf(states));
    // A refusal may rest on a stale read. An atomic read confirms it, and unlike a check cannot lose to concurrent writes.
    if (plan.writes.length === 0 && sizeOf(states) <= REREAD_BYTES_MAX) {
      const { results } = await client.propose([...keys, ROOT_FENCE].map(get), limit());
      states = keys.map((key, i) => ({ ...results[i], key }) as Stored);
      plan = decide(viewOf(states));
      if (plan.writes.length === 0) return { plan, versions: new Map() };
    }
    const [result] = (await client.txn(txnOf(states, plan), limit())).results;
    if (result?.ok)
      return { plan, versions: new Map(plan.writes.map(({ key }, i) => [key, (result.results as Versions)[i]?.version ?? 0])) };
    if (attempt > 0) await runtime.sleep(attempt * BACKOFF_MS * runtime.random());
  }
  throw new Refusal(500, "Other clients kept changing these keys, so nothing was written: retry the request");
}

type Versions = readonly { readonly version?: number }[];

const get = (key: string): SimpleCommandJson => ({ kind: "get", key });

function viewOf(states: readonly Stored[]): View {
  const byKey = new Map(states.map((state) => [state.key, state]));
  return (key) => byKey.get(key) as Stored;
}

function txnOf(states: readonly Stored[], { writes }: Plan): Omit<TxnJson, "kind"> {
  const blind = new Set(writes.flatMap(({ key, isBlind }) => (isBlind ? key : [])));
  // Reads commute, so the fences order this write against prefix reads, but not against other writes (step 8).
  const fences = new Set([ROOT_FENCE, ...writes.flatMap(({ key }) => (key.startsWith(CONSUL_PREFIX) ? [] : fenceOf(key)))]);
  return {
    checks: states
      .filter(({ key }) => !blind.has(key))
      .map(({ key, value, version }) => (value === null ? { key, expectOneOf: [null] } : { key, expectVersion: version })),
    commands: [...writes.map(commandOf), ...Array.from(fences, get)],
  };
}

function commandOf({ key, value, lease }: Write): SimpleCommandJson {
  if (value === null) return { kind: "delete", key };
  return { kind: "set", key, value: typeof value === "string" ? value : toShortWire(value), ...(lease === undefined ? {} : { lease }) };
}
