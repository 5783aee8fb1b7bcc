/**
 * Tracks whether the store may lose acknowledged writes, which suspends voting, and whether it is
 * full, which does not. `keepChecking` refreshes both for as long as the process runs. A check that
 * cannot run leaves the previous result in effect, so an error never lifts a suspension.
 */

import type { Advisory, DatabaseName } from "../../proposals/ports.ts";
import type { DatabaseStore } from "../../store/database.ts";
import { systemClock } from "../clock.ts";
import { logAndReturn } from "../telemetry/dropped-errors.ts";
import type { createLogger } from "../telemetry/log.ts";

const EVERY_MS = 5_000;

type Subject = "durability" | "capacity" | "configuration";

export type SafetyCheck = {
  /**
   * Why the store is unsafe and voting is suspended, with the fix for each reason; null if it is
   * safe.
   */
  whyUnsafe(): string | null;
  /** Records the result of a durability check. */
  recordDurability(problems: readonly string[]): void;
  /**
   * Why the store refuses writes, with the fix; null if it accepts them. The replica still votes
   * and reads, since no acknowledged write is lost.
   */
  full(): string | null;
  /** Records the result of a capacity check. */
  recordCapacity(found: string | null): void;
  advisories(): readonly Advisory[];
  /** Logs each advisory when it appears. */
  recordAdvisories(found: readonly Advisory[]): void;
  onAdvisoriesFailed(error: unknown): void;
  /**
   * The store's warnings, and the checks whose last run failed although the store is reachable,
   * each with its cause.
   */
  warnings(): string[];
  /** Logs each warning when it appears. */
  recordWarnings(found: readonly string[]): void;
  /** Runs a check, and records whether it could run. @throws as `check` */
  run<T>(
    subject: Subject,
    store: Pick<DatabaseStore, "reachable">,
    check: () => Promise<T>,
  ): Promise<T>;
};

export function createSafetyCheck(
  log: ReturnType<typeof createLogger>,
  database: DatabaseName,
  setUnsafeStore: (why: string | null) => void,
): SafetyCheck {
  let whyUnsafe: string | null = null;
  let full: string | null = null;
  let advisories: readonly Advisory[] = [];
  let warnings: readonly string[] = [];
  const failures = new Map<Subject, string>();
  return {
    onAdvisoriesFailed: logAndReturn(
      log,
      "the advisories of the store could not be checked",
      undefined,
    ),
    whyUnsafe: () => whyUnsafe,
    recordDurability(problems) {
      const found = problems.length === 0 ? null : problems.join(" ");
      if (found !== whyUnsafe) {
        if (found === null) log.info({}, `${database} keeps what it acknowledges again`);
        else log.error({}, `this replica does not vote: ${found}`);
      }
      whyUnsafe = found;
      setUnsafeStore(found);
    },
    full: () => full,
    recordCapacity(found) {
      if (found !== full) {
        if (found === null) log.info({}, `${database} takes writes again`);
        else log.error({}, `this datacenter takes no writes: ${found}`);
      }
      full = found;
    },
    advisories: () => advisories,
    recordAdvisories(found) {
      for (const { code, message } of found)
        if (!advisories.some((known) => known.code === code)) log.warn({ code }, message);
      advisories = found;
    },
    warnings: () => [...warnings, ...failures.values()],
    recordWarnings(found) {
      for (const text of found) if (!warnings.includes(text)) log.warn({}, text);
      if (found.length === 0 && warnings.length > 0)
        log.info({}, `the warnings about ${database} no longer apply`);
      warnings = found;
    },
    async run(subject, store, check) {
      try {
        const result = await check();
        if (failures.delete(subject))
          log.info({}, `this process checks the ${subject} of its store again`);
        return result;
      } catch (error) {
        const text = `This process cannot check the ${subject} of its store: ${(error as Error).message}.`;
        // An unreachable store reports that itself.
        if (!store.reachable()) failures.delete(subject);
        else {
          if (!failures.has(subject)) log.warn({}, text);
          failures.set(subject, text);
        }
        throw error;
      }
    },
  };
}

/**
 * Checks the database now and then every 5 s, since its settings can change while it runs. The
 * store itself checks each new connection.
 */
export async function keepChecking(
  safetyCheck: SafetyCheck,
  store: DatabaseStore,
  signal: AbortSignal,
  everyMs = EVERY_MS,
): Promise<void> {
  for (; !signal.aborted; await systemClock.sleep(everyMs, signal)) {
    // `run` has reported a failure.
    await safetyCheck
      .run("durability", store, store.checkDurability)
      .then(safetyCheck.recordDurability, () => undefined);
    await safetyCheck
      .run("capacity", store, store.checkCapacity)
      .then(safetyCheck.recordCapacity, () => undefined);
    if (store.checkWarnings !== undefined)
      await safetyCheck
        .run("configuration", store, store.checkWarnings)
        .then(safetyCheck.recordWarnings, () => undefined);
    await store
      .checkAdvisories?.()
      .then(safetyCheck.recordAdvisories, safetyCheck.onAdvisoriesFailed);
  }
}
