/**
 * A datacenter that joins on a store with injected faults: corrupted writes, or a process pause at
 * the worst moment.
 */
import type { Store, Transaction } from "../../proposals/ports.ts";
import type { ReplicaId, Write } from "../../protocol/types.ts";
import { bytes, createMemoryCluster, type Process, set } from "../support/virtual-cluster.ts";

/** While it is armed, this store alters the first write of a record that `pick` selects. */
export function faulty(pick: (write: Write) => boolean, instead: (write: Write) => Write | null) {
  const state = { isArmed: false, times: 0 };
  const wrap = (store: Store): Store => ({
    ...store,
    async transact(step) {
      if (!state.isArmed) return store.transact(step);
      let struck = false;
      const value = await store.transact((tx) => {
        struck = false;
        const put = (write: Write) => {
          const strikes = state.isArmed && !struck && pick(write);
          if (!strikes) return tx.put(write);
          struck = true;
          const other = instead(write);
          if (other !== null) tx.put(other);
        };
        const modified: Transaction = { ...tx, put };
        return step(modified);
      });
      if (struck) Object.assign(state, { isArmed: false, times: state.times + 1 });
      return value;
    },
  });
  return { state, wrap };
}

export const isKey = (key: string) => (write: Write) =>
  write.kind === "value" && write.id === key && write.record !== null;
export const lost = () => null;
export const altered = (write: Write): Write =>
  write.kind === "value" && write.record !== null
    ? { ...write, record: { ...write.record, value: bytes("wrong") } }
    : write;

/**
 * A store on which the first transaction that is about to write what `pick` names waits until it is
 * released.
 */
export function holding(pick: (write: Write) => boolean) {
  let release = (): void => undefined;
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  const state = { isHeld: false, release };
  const wrap = (store: Store): Store => ({
    ...store,
    async transact(step) {
      const isPicked = await store.transact((tx) => {
        let found = false;
        const put = (write: Write) => {
          found ||= pick(write);
        };
        step({ ...tx, put, append: () => undefined });
        return found;
      });
      if (isPicked && !state.isHeld) {
        state.isHeld = true;
        await released;
      }
      return store.transact(step);
    },
  });
  return { state, wrap };
}

/**
 * From `begin` on, a process's reads of its identity hang, as in a process pause. It does
 * everything else with its stale state.
 */
export function unaware(t: Test) {
  let end = (): void => undefined;
  let looking = Promise.resolve();
  const wrap = (store: Store): Store => ({
    ...store,
    async read(kind, ids) {
      if (kind === "replica") await looking;
      return store.read(kind, ids);
    },
  });
  const begin = (): void => {
    looking = new Promise((resolve) => {
      end = resolve;
    });
  };
  t.after(() => end());
  return { wrap, begin, end: () => end() };
}

type Test = { after(fn: () => unknown): void };
type Learner = {
  readonly voters: number;
  /** The fault of its store. Commits go to the process that started last. */
  readonly fault: ReturnType<typeof faulty>;
  readonly learns?: boolean;
  /** Another process of it, by default a worker. */
  readonly worker?: (store: Store) => Store;
  readonly loops?: "all" | "sync";
};

/**
 * Datacenters 1 to `voters` vote; the one after them runs on a faulty store and has yet to join.
 */
export async function withLearner(
  t: Test,
  { voters, fault, learns = true, worker, loops = "sync" }: Learner,
) {
  const cluster = await createMemoryCluster({ datacenters: voters + 1 });
  t.after(() => cluster.stop());
  if (voters > 1) await cluster.form(voters);
  else await cluster.begin();
  if (!learns) cluster.disableAutoLearn();
  for (let i = 0; i < 6; i++) await cluster.propose(1, set(`k${i}`, `${i}`));
  await cluster.process(voters + 1).stop();
  const beside =
    worker === undefined ? null : await cluster.start(voters + 1, { loops, store: worker });
  const learner = await cluster.start(voters + 1, { store: fault.wrap });
  return { cluster, newcomer: learner, beside: beside as Process };
}

/**
 * Transfers a snapshot from `source`, from `cursor` on, as often as it takes. Returns the reasons
 * of the restarts.
 */
export async function transferSnapshot(
  { replica }: Process,
  cursor = "",
  source = 1,
): Promise<string[]> {
  const problems: string[] = [];
  for (let at = cursor, done = false; !done; ) {
    const page = await replica.learnPage({ source: source as ReplicaId, cursor: at });
    if (page.problem !== undefined) problems.push(page.problem);
    ({ cursor: at, done } = page);
  }
  return problems;
}

/**
 * Transfers all of a snapshot from datacenter 1 except its end. Returns the cursor that completes
 * it.
 */
export async function transferAlmostAll({ replica }: Process): Promise<string> {
  for (let cursor = ""; ; ) {
    ({ cursor } = await replica.learnPage({ source: 1 as ReplicaId, cursor }));
    if (Buffer.from(cursor, "base64").includes('"stage":"changes"')) return cursor;
  }
}
