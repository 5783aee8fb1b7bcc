/**
 * Faults of PostgreSQL and Citus: killed servers, and connections that are reset or silent. Each
 * one hits a commit in flight.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { Rng } from "../../../../sim/random.ts";
import type { HeldRequest } from "../../../support/postgres-proxy.ts";
import { hangTimeoutMs } from "../../../support/wait.ts";
import type { Database } from "../../torture/databases.ts";
import { undoUnsyncedWal } from "../../torture/disk/synced.ts";
import type { Tally } from "../tally.ts";

export type Injection = { readonly rng: Rng; readonly count: Tally["count"] };
type Fault = (database: Database, injection: Injection) => Promise<void>;

/** The call of the SQL function that applies a batch. */
const COMMIT = /commit_\d+/;
/**
 * The store closes a connection after 5 s without a response, and reports the batch as in doubt 5 s
 * later.
 */
const SILENCES_MS = {
  short: [200, 1_500],
  timeout: [5_200, 6_000],
  inDoubt: [10_500, 11_500],
} as const;

/**
 * Injects each kind of fault into each database, one at a time, so that the other datacenters keep
 * committing.
 */
export async function injectDatabaseFaults(
  databases: readonly Database[],
  injection: Injection,
): Promise<void> {
  const { rng } = injection;
  const faults = databases.flatMap((database) =>
    [kill, loseResponse, loseRequest, silence].map((fault) => ({ database, fault })),
  );
  for (const { database, fault } of rng.shuffle(faults)) await fault(database, injection);
  // A majority then has only what its databases had made durable.
  if (databases.length > 1 && rng.chance(0.3)) {
    await Promise.all(
      databases.map((database) => nextCommit(database).then((commit) => commit.deliver())),
    );
    injection.count("fault: all PostgreSQL databases killed at once");
    await Promise.all(
      databases.map((database) => killDatabase(database, rng.between(0, 500), injection)),
    );
  }
}

/**
 * SIGKILL or a power loss of a whole server, which with Citus is the coordinator or a data node.
 * Resolves when it accepts connections again.
 */
export async function killDatabase(
  database: Database,
  downMs: number,
  { rng, count }: Injection,
): Promise<void> {
  const { name, server } = rng.pick(database.nodes);
  await server.kill();
  count(`fault: ${database.name} ${name} killed`);
  if (rng.chance(0.5))
    count(
      `fault: power loss of a database, with ${undoUnsyncedWal(server.data) > 0 ? "some" : "no"} unsynced WAL`,
    );
  await sleep(downMs);
  await server.restart();
}

const kill: Fault = async (database, injection) => {
  const { rng } = injection;
  const commit = await nextCommit(database);
  // A commit takes a few milliseconds, so the kill comes before, during or after it.
  await Promise.all([
    commit.deliver(),
    sleep(rng.between(0, 10)).then(() => killDatabase(database, rng.between(0, 1_000), injection)),
  ]);
};

/** The database has applied the batch, and the process must not apply it again. */
const loseResponse: Fault = async (database, { count }) => {
  const commit = await nextCommit(database);
  database.proxy.partition();
  await commit.deliver();
  database.proxy.heal();
  count(`fault: ${database.name} connections reset, with the response to a commit lost`);
};

/**
 * The commit reaches the database after the process has reconnected, and perhaps after later
 * batches.
 */
const loseRequest: Fault = async (database, { rng, count }) => {
  const commit = await nextCommit(database);
  database.proxy.cut();
  await sleep(rng.between(0, 500));
  await commit.deliver();
  count(`fault: ${database.name} connections reset, with a commit delivered late`);
};

const silence: Fault = async (database, { rng, count }) => {
  const length = rng.weighted({ short: 65, timeout: 25, inDoubt: 10 });
  const [leastMs, mostMs] = SILENCES_MS[length];
  const commit = await nextCommit(database);
  database.proxy.silence();
  await sleep(rng.between(leastMs, mostMs));
  database.proxy.heal();
  await commit.deliver();
  count(`fault: ${database.name} connections silent for ${leastMs} to ${mostMs} ms`);
};

/**
 * Holds back the next commit.
 * @throws Error if none comes, as after a fault from which the datacenter did not recover
 */
function nextCommit({ name, proxy }: Database): Promise<HeldRequest> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(
      () => reject(new Error(`${name} received no commit for ${hangTimeoutMs} ms`)),
      hangTimeoutMs,
    );
    proxy
      .holdRequest(COMMIT)
      .then(resolve, reject)
      .finally(() => clearTimeout(timer));
  });
}
