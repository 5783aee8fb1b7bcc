/** Background writers that must not notice what a test does to the cluster. */
import { setTimeout as sleep } from "node:timers/promises";
import { type Api, bodyOf } from "./api.ts";

/** Without a pause, the writers would take the CPU from the change under test. */
const pauseMs = 60;

/** One sequential writer per API. Every write must get status 200. */
export function startWriting(apis: readonly Api[], name: string): { stop(): Promise<string[]> } {
  const written: string[] = [];
  let over = false;
  const writers = apis.map(async (api, i) => {
    for (let n = 0; !over; n++) {
      const key = `${name}/${i}/${n}`;
      bodyOf(await api.put(key, "x"), 200);
      written.push(key);
      await sleep(pauseMs);
    }
  });
  const all = Promise.all(writers);
  // A failed write is reported by `stop`.
  all.catch(() => undefined);
  return {
    async stop() {
      over = true;
      await all;
      return written;
    },
  };
}
