/** Writers that write all the time in the background of a step. */
import { setTimeout as sleep } from "node:timers/promises";
import { RequestError } from "../../epoxy-client/src/core/errors.ts";
import { type Stage, stageClient } from "./stage.ts";

export type Written = {
  readonly acknowledged: number;
  readonly refused: number;
  readonly unknown: number;
  readonly longestGapMs: number;
};
export type Writers = {
  /** The number of writes that were acknowledged so far. */
  count(): number;
  stop(): Promise<Written>;
};

const pauseMs = 10;

/** Starts one writer for each datacenter. It writes one new key after the other. */
export function startWriters(stage: Stage, numbers: readonly number[], prefix: string): Writers {
  const tally = { acknowledged: 0, refused: 0, unknown: 0, longestGapMs: 0 };
  let running = true;
  let lastMs = performance.now();

  async function write(number: number): Promise<void> {
    for (let count = 0; running && !stage.signal.aborted; count++) {
      const key = `${prefix}/${number}/${count}`;
      const value = `${number}-${count}`;
      try {
        await stageClient(stage, number).put(key, value);
        stage.acknowledged.set(key, value);
        tally.acknowledged++;
        const nowMs = performance.now();
        tally.longestGapMs = Math.max(tally.longestGapMs, nowMs - lastMs);
        lastMs = nowMs;
      } catch (error) {
        if (!(error instanceof RequestError)) throw error;
        if (error.outcome === "unknown") tally.unknown++;
        else tally.refused++;
      }
      await sleep(pauseMs);
    }
  }

  const all = Promise.all(numbers.map(write));
  // `stop` throws the error of a writer. Until then, it must not end the process as an unhandled
  // rejection.
  all.catch(() => undefined);
  return {
    count: () => tally.acknowledged,
    async stop() {
      running = false;
      await all;
      return { ...tally };
    },
  };
}
