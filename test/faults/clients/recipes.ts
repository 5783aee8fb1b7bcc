/** The registrations, caches and updates of each client during the faults. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Rng } from "../../../sim/random.ts";
import { scaled, until } from "../../support/wait.ts";
import { type Driver, unlessFailed } from "./driver.ts";
import { checkRegistry, checkStates, checkUpdates, type Updates } from "./verdict.ts";

const REGISTRY = "registry/";
/** Each transaction gives both keys of this folder the same value. */
const PAIR = "pair/";
const UPDATED = "updated";
const REST_MS = 600;
/** So short that the registration of a client with one endpoint expires during a fault. */
const PINNED_TTL_MS = scaled(4_000);

export type Recipes = Awaited<ReturnType<typeof startRecipes>>;

/** @param reader a client at a datacenter that has no faults */
export async function startRecipes(
  clients: readonly { readonly driver: Driver; readonly pinned: Driver }[],
  reader: Driver,
) {
  const registry = await reader.call({ op: "watch", key: REGISTRY });
  await until("the watch of the registry opens", () => registry.events.length > 0);
  const kept = clients.map(({ driver }) => `${REGISTRY}${driver.language}`);
  const expiring = kept.map((key) => `${key} pinned`);
  await reader.call({ op: "putPair", key: PAIR, value: "first" });
  const registrations = await Promise.all(
    clients.flatMap(({ driver, pinned }, nth) => [
      driver.call({ op: "register", key: kept[nth], value: "up" }),
      pinned.call({ op: "register", key: expiring[nth], value: "up", ttlMs: PINNED_TTL_MS }),
    ]),
  );
  const caches = await Promise.all(
    clients
      .flatMap(({ driver, pinned }) => [driver, pinned])
      .map(async (by) => ({ ...(await by.call({ op: "cache", key: PAIR })), by })),
  );
  const updates: Updates = { results: [], unknown: 0 };
  const expiries = () => registry.events.filter(({ event }) => event === "delete").length;

  async function update(driver: Driver): Promise<void> {
    try {
      updates.results.push(Number((await driver.call({ op: "update", key: UPDATED })).value));
    } catch (error) {
      unlessFailed(error);
      if (error.outcome === "unknown") updates.unknown++;
    }
  }

  return {
    steps: clients.map(({ driver }) => async (rng: Rng) => {
      await driver.call({ op: "putPair", key: PAIR, value: rng.id() }).catch(unlessFailed);
      await update(driver);
      await sleep(rng.between(0, REST_MS));
    }),
    summary: () =>
      `${caches.flatMap(({ events }) => events).length} states of caches, ${updates.results.length} updates, ${expiries()} expiries of registrations`,
    /** Call it after the steps have ended, and after a pause of each pinned client. */
    async check(): Promise<string[]> {
      const violations: string[] = [];
      await reader.call({ op: "putPair", key: PAIR, value: "last" });
      for (const { by, events } of caches) {
        const hasLast = () => events.at(-1)?.entries[0]?.value === "last";
        await until(`a cache of ${by.language} has the last transaction`, hasLast);
        violations.push(...checkStates(events).map((what) => `${by.language}: ${what}`));
      }
      const lost = () => checkRegistry(registry.events, { kept, expiring });
      await until("the registrations return", () => lost().length === 0).catch(() =>
        violations.push(...lost()),
      );
      await registry.release();
      for (const each of registrations) await each.release();
      for (const { key } of (await reader.call({ op: "list", key: REGISTRY })).entries)
        violations.push(`${key} exists after its registration was closed`);
      const { value } = await reader.call({ op: "get", key: UPDATED });
      return [...violations, ...checkUpdates(updates, Number(value))];
    },
  };
}
