/**
 * Clients that write without pause while a test injects faults, and the check that each write took
 * effect as its response said.
 */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { StoreInDoubt, type Transaction } from "../../proposals/ports.ts";
import type { Key } from "../../protocol/types.ts";
import type { DatabaseStore } from "../../store/database.ts";
import { increment, putAll } from "../proposals/store-harness.ts";
import { until } from "../support/wait.ts";
import { isNotReady, retried, type Test } from "./stores.ts";

const clientsPerStore = 4;
/** Enough for each transaction to write on both data nodes of Citus. */
const keysPerClient = 8;

export type Load = {
  /** Resolves when every client has had another write acknowledged. */
  progress(): Promise<void>;
  /** Stops the clients. @returns the number of writes that ended in doubt */
  stop(): Promise<number>;
  /**
   * After `stop`: every acknowledged write is there once and whole, and no refused one is. Deletes
   * the keys, and expects no others.
   */
  verify(store: DatabaseStore): Promise<void>;
};

/**
 * A client increments its own keys together, one transaction at a time. So it knows the range that
 * their version must be in.
 */
type Client = {
  readonly keys: readonly Key[];
  acknowledged: number;
  least: number;
  most: number;
  inDoubt: number;
};

/** @param pauseMs after each write of a client, to leave CPU for other programs */
export function startLoad(t: Test, stores: readonly DatabaseStore[], { pauseMs = 0 } = {}): Load {
  const clients: Client[] = [];
  const failures: unknown[] = [];
  let isOver = false;
  const runs = stores.flatMap((store) =>
    Array.from({ length: clientsPerStore }, async () => {
      const keys = Array.from(
        { length: keysPerClient },
        (_, i) => `client ${clients.length} key ${i}` as Key,
      );
      const client = { keys, acknowledged: 0, least: 0, most: 0, inDoubt: 0 };
      clients.push(client);
      while (!isOver && failures.length === 0) {
        await write(store, client).catch((error) => failures.push(error));
        if (pauseMs > 0) await sleep(pauseMs);
      }
    }),
  );
  t.after(() => {
    isOver = true;
  });
  return {
    async progress() {
      const before = clients.map(({ acknowledged }) => acknowledged);
      const hasAdvanced = ({ acknowledged }: Client, i: number) =>
        acknowledged > (before[i] as number);
      await until(
        "every client makes progress",
        () => failures.length > 0 || clients.every(hasAdvanced),
      );
      assert.ifError(failures[0]);
    },
    async stop() {
      isOver = true;
      await Promise.all(runs);
      assert.ifError(failures[0]);
      return clients.reduce((sum, { inDoubt }) => sum + inDoubt, 0);
    },
    async verify(store) {
      for (const client of clients) {
        const states = await retried(() => store.read("value", client.keys));
        assertInRange(
          client,
          states.map((state) => state?.version ?? 0),
        );
      }
      // The digest and the count are running sums. They return to zero only if they agreed with the
      // rows.
      const drops = clients.flatMap(({ keys }) =>
        keys.map((id) => ({ kind: "value", id, record: null }) as const),
      );
      await retried(() => store.transact(putAll(...drops)));
      const { digest, records } = await store.summary();
      assert.deepEqual({ digest, records }, { digest: 0n, records: 0 });
    },
  };
}

async function write(store: DatabaseStore, client: Client): Promise<void> {
  let before: number[];
  try {
    before = await store.transact((tx: Transaction) => {
      tx.need(() => client.keys.map((id) => ({ kind: "value", id })));
      return client.keys.map((key) => increment(key)(tx));
    });
  } catch (error) {
    if (error instanceof StoreInDoubt) {
      client.most++;
      client.inDoubt++;
    } else if (!isNotReady(error)) throw error;
    return sleep(10);
  }
  assertInRange(client, before);
  client.least = client.most = (before[0] as number) + 1;
  client.acknowledged++;
}

function assertInRange({ keys, least, most }: Client, versions: readonly number[]): void {
  const [version = 0] = versions;
  assert.equal(new Set(versions).size, 1, `${keys[0]} and its siblings are torn: ${versions}`);
  assert.ok(
    version >= least,
    `${keys[0]} has lost an acknowledged write: version ${version}, not ${least}`,
  );
  assert.ok(
    version <= most,
    `${keys[0]} has a repeated or refused write: version ${version}, not ${most}`,
  );
}
