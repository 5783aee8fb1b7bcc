/**
 * Opens stores for the hazard tests, and asserts that a database is refused. Each store stands for
 * one process.
 */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { StoreInDoubt } from "../../proposals/ports.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import type { DatabaseStore, DatabaseStoreOptions } from "../../store/database.ts";
import { inspectPostgres } from "../../store/postgres/inspect.ts";
import { openPostgresStore } from "../../store/postgres/store.ts";
import { increment } from "../proposals/store-harness.ts";
import { noLog as log } from "../support/log.ts";
import { withParameters } from "../support/postgres-admin.ts";
import { hangTimeoutMs, until } from "../support/wait.ts";

export type Test = { after(end: () => unknown): void };

const rejoin = "this datacenter must join again with an empty schema";

/** The cause and the cure of each refusal. */
export const refusals = {
  standby: /is a standby: give the address of the primary/,
  rolledBack: new RegExp(
    `holds less than it has acknowledged, because it was restored to an older state.*: ${rejoin}`,
  ),
  promoted: new RegExp(
    `is a promoted standby.*may lack acknowledged commits.*failover.*: .*run epoxy accept-timeline.*${rejoin}`,
  ),
  replaced: new RegExp(`no longer has this replica's schema, because it was dropped.*: ${rejoin}`),
  nodeOutOfStep: new RegExp(
    `has a Citus data node that is out of step.*restored to an older state.*: ${rejoin}`,
  ),
  noWait:
    /does not wait for the standby in synchronous_standby_names yet.*: wait until its checkpointer has reloaded/,
  noStandby:
    /has no synchronous standby although failover is synchronous.*: attach a standby and set synchronous_standby_names/,
};

/** Stops the server or proxy when the test ends. */
export async function stopAfter<T extends { stop(): Promise<void> }>(
  t: Test,
  starting: Promise<T>,
): Promise<T> {
  const started = await starting;
  t.after(() => started.stop());
  return started;
}

/** The URL of a replica that no other test uses, and the name of its schema. */
export function newReplica(
  url: string,
  parameters: Readonly<Record<string, string>> = {},
): { url: string; schema: string } {
  const schema = `t${randomBytes(6).toString("hex")}`;
  return { url: withParameters(url, { schema, ...parameters }), schema };
}

/** No timeout of the store expires unless the test shortens it. */
export async function openStore(
  t: Test,
  url: string,
  options: Partial<DatabaseStoreOptions> = {},
): Promise<DatabaseStore> {
  const timeouts = {
    commandTimeoutMs: hangTimeoutMs,
    resendMs: hangTimeoutMs,
    connectMs: hangTimeoutMs,
  };
  const store = await openPostgresStore({ url, processId: "p", log, ...timeouts, ...options });
  t.after(() => store.close());
  return store;
}

export function isNotReady(error: unknown): error is EpoxyError {
  return error instanceof EpoxyError && error.code === "notReady";
}

export function isUnacknowledged(error: unknown): boolean {
  return isNotReady(error) || error instanceof StoreInDoubt;
}

/** For `assert.rejects`. */
export function notReady(message: RegExp): { code: string; message: RegExp } {
  return { code: "notReady", message };
}

/** The version of a key, or 0. `increment` raises it by one. */
export async function versionOf(store: DatabaseStore, key = "n"): Promise<number> {
  return (await store.read("value", [key]))[0]?.version ?? 0;
}

/** Repeats a request until it is not refused as notReady, which means that it had no effect. */
export async function retried<T>(request: () => Promise<T>): Promise<T> {
  const results: T[] = [];
  let last: unknown;
  await until("the store serves", async () => {
    try {
      results.push(await request());
    } catch (error) {
      if (!isNotReady(error)) throw error;
      last = error;
    }
    return results.length > 0;
  }).catch((error: Error) => {
    throw last === undefined
      ? error
      : new Error(`${error.message} (the last refusal: ${last})`, { cause: error });
  });
  return results[0] as T;
}

/** Tells whether a request has been settled, without waiting for it. */
export function watch<T>(promise: Promise<T>): {
  readonly promise: Promise<T>;
  isSettled: boolean;
} {
  const watched = { promise, isSettled: false };
  const settle = () => {
    watched.isSettled = true;
  };
  promise.then(settle, settle);
  return watched;
}

/**
 * The running processes refuse the database. The first read must fail already, even if only the
 * next handshake finds the cause.
 */
export async function assertRefusedBy(
  stores: readonly DatabaseStore[],
  refusal: RegExp,
): Promise<void> {
  for (const store of stores) {
    await assert.rejects(versionOf(store), isNotReady);
    await until(`the store says ${refusal}`, () => refusal.test(store.whyUnusable())).catch(
      () => undefined,
    );
    assert.match(store.whyUnusable(), refusal);
    assert.equal(store.reachable(), false);
    await assert.rejects(versionOf(store), notReady(refusal));
    await assert.rejects(store.transact(increment("n")), isNotReady);
  }
}

/** A starting process refuses the database, and so does `epoxy doctor`. */
export async function assertRefusedAtStart(t: Test, url: string, refusal: RegExp): Promise<void> {
  await assert.rejects(openStore(t, url, { connectMs: 0 }), notReady(refusal));
  const diagnosis = await inspectPostgres(url, hangTimeoutMs).diagnose();
  assert.ok(!diagnosis.isUsable, "the diagnosis finds the database usable");
  assert.match(`${diagnosis.what}: ${diagnosis.fix}`, refusal);
}

/** What `epoxy doctor` reports of a usable database. */
export async function diagnosedProblems(url: string): Promise<readonly string[]> {
  const diagnosis = await inspectPostgres(url, hangTimeoutMs).diagnose();
  assert.ok(diagnosis.isUsable, JSON.stringify(diagnosis));
  return diagnosis.problems;
}

export function assertOnly(texts: readonly string[], pattern: RegExp): void {
  assert.equal(texts.length, 1, `${JSON.stringify(texts)} should be one text like ${pattern}`);
  assert.match(texts[0] as string, pattern);
}
