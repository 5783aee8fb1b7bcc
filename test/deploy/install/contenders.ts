/** The clients of any release and language, as users of a lock. */
import assert from "node:assert/strict";
import type { Client } from "../../../epoxy-client/src/client.ts";
import type { Driver } from "../../faults/clients/driver.ts";
import type { Turns } from "../../support/turns.ts";

export type Kind = { readonly ordered: boolean; readonly limit?: number };
export type Contender = {
  readonly name: string;
  /** Rejects if a request fails, or if the lock is lost before its release. */
  lock(key: string, kind: Kind, work: (token: number) => Promise<void>): Promise<unknown>;
};

export const ofClient = (name: string, client: Client): Contender => ({
  name,
  lock: (key, kind, work) => client.lock(key, kind, ({ token }) => work(token)),
});

export const ofDriver = (build: string, driver: Driver): Contender => ({
  name: `${build} ${driver.language}`,
  async lock(key, kind, work) {
    const held = await driver.call({ op: "lock", key, ...kind });
    await work(held.token);
    const isKept = (await held.isValid()) && !(await held.release()).lost;
    assert.ok(isKept, `${build} ${driver.language} has lost ${key}`);
  },
});

export function takeTurn(turns: Turns, { name, lock }: Contender, kind: Kind, work: () => unknown) {
  const hold = turns.request(name, kind.limit);
  return lock(turns.name, kind, (token) => hold(token, work));
}
