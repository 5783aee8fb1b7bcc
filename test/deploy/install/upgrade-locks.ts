/**
 * The locks that are held and awaited throughout a rolling upgrade. No holders may overlap, their
 * fencing tokens must rise, no request may fail, and no holder may lose its lock.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import type { Client } from "../../../epoxy-client/src/client.ts";
import { type Ending, languages, type StartDriver } from "../../faults/clients/driver.ts";
import { createTurns, type Turns } from "../../support/turns.ts";
import { until } from "../../support/wait.ts";
import { type Contender, type Kind, ofClient, ofDriver, takeTurn } from "./contenders.ts";

const KINDS: readonly Kind[] = [{ ordered: false }, { ordered: true }];
const HOLD_MS = 20;
/** The calls of a round begin within this time, so that their order varies. */
const ARRIVAL_MS = 300;

type Setting = {
  /** Those of the earlier release, and of this build. */
  readonly drivers: Readonly<Record<"old" | "new", StartDriver>>;
  /** At least three, with the library of the earlier release. */
  readonly clients: readonly Client[];
  /** Those of a client in the nth language. */
  endpointsOf(nth: number): readonly string[];
};

/** The clients of this build need its servers, so they take part only after `admitNewClients`. */
export async function startLocks(t: Ending, { drivers, clients, endpointsOf }: Setting) {
  const [old, current] = Object.entries(drivers).map(([build, start]) =>
    languages.map((language, nth) =>
      ofDriver(build, start(t, language, { endpoints: endpointsOf(nth), timeoutMs: 20_000 })),
    ),
  );
  const libraries = clients.map((client, nth) => ofClient(`old client ${nth}`, client));

  let fail: (error: unknown) => void;
  const failure = new Promise<never>((_, reject) => {
    fail = reject;
  });
  // `waitUntil` and `stop` report it.
  failure.catch(() => undefined);
  const waitUntil = (what: string, holds) => Promise.race([failure, until(what, holds)]);
  const programs: Promise<unknown>[] = [];
  const run = (program: Promise<unknown>) => programs.push(program.catch(fail));
  const stopping = new AbortController();
  const stopped = once(stopping.signal, "abort");

  /** The first contender holds the lock until `stop`, and the others wait for it in this order. */
  async function hold(name: string, kind: Kind, contenders: readonly Contender[]): Promise<Turns> {
    const turns = createTurns(name);
    for (const [place, contender] of contenders.entries()) {
      run(takeTurn(turns, contender, kind, () => stopped));
      await waitUntil(`${contender.name} holds ${name}, or waits for it`, async () => {
        const { waiters } = await clients[0].lockStatus(name);
        return turns.served.length > 0 && (!kind.ordered || waiters.length === place);
      });
    }
    return turns;
  }
  const queued = libraries.slice(0, 3);
  const queue = await hold("locks/queue", { ordered: true }, queued);
  const held: [Turns, Kind][] = [];
  for (const kind of KINDS)
    for (const nth of old.keys()) {
      const contenders = [...old.slice(nth), ...old.slice(0, nth)];
      held.push([await hold(`locks/held-${held.length}`, kind, contenders), kind]);
    }

  // An old client may starve on a lock that is never free. So every contender asks for one turn of
  // each kind, and the next round begins when all have had them.
  const contended = createTurns("locks/contended");
  let admitted: readonly Contender[] = [];
  let rounds = 0;
  let rest: Promise<unknown> = Promise.resolve();
  const round = () =>
    [...libraries, ...old, ...admitted].flatMap((contender) =>
      KINDS.map(async (kind) => {
        await sleep(ARRIVAL_MS * Math.random());
        await takeTurn(contended, contender, kind, () => sleep(HOLD_MS));
      }),
    );
  run(
    (async () => {
      for (; !stopping.signal.aborted; rounds++) await rest.then(() => Promise.all(round()));
    })(),
  );
  /** Waits for the end of a round that begins after this call. */
  const progress = () => {
    const wanted = rounds + 2;
    return waitUntil("every client gets the lock", () => rounds >= wanted);
  };

  return {
    progress,
    /** Begins no round meanwhile. The other locks stay held and awaited. */
    restDuring(work: () => Promise<void>): Promise<void> {
      const done = work();
      rest = done;
      return done;
    },
    /** Resolves when a round has had these contenders. */
    admitNewClients(areAdmitted: boolean): Promise<void> {
      admitted = areAdmitted ? current : [];
      return progress();
    },
    /** Needs the servers of this build. Returns the number of turns at the contended lock. */
    async stop(): Promise<number> {
      // These holders acquired their locks from servers of the earlier release.
      for (const [turns, kind] of held)
        for (const contender of current) run(takeTurn(turns, contender, kind, () => {}));
      await progress();
      stopping.abort();
      await waitUntil("every waiter is served", () =>
        held.every(([{ served }]) => served.length === old.length + current.length),
      );
      await Promise.race([failure, Promise.all(programs)]);
      assert.deepEqual(
        queue.served.map(({ who }) => who),
        queued.map(({ name }) => name),
        "a waiter has lost its place",
      );
      await waitUntil(
        "the locks leave no key",
        async () => (await clients[0].list({ prefix: "locks/" })).entries.length === 0,
      );
      return contended.served.length;
    },
  };
}
