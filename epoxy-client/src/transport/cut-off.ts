/**
 * The failure detector of watches. A datacenter that is cut off from its peers still sends
 * heartbeats, so only probes can tell it from an idle one (spec/CLIENT.md step 9b).
 */
import type { Runtime } from "../core/runtime.ts";

/**
 * `failing`: how long the probes must fail in a row, because a move costs a gap, and a short
 * partition only delays the events. `apart`: the pause between them. `shared`: how long a result
 * serves the client's other watches. A positive one serves for `failing`, so that a watch that was
 * reconnecting meanwhile, as after the expiry of its token, does not start the detection again.
 */
export const cutOffMs = { failing: 5_000, apart: 1_000, shared: 2_000 };

type Dependencies = {
  readonly runtime: Runtime;
  readonly closed: AbortSignal;
  readonly isReady: (url: string) => Promise<boolean>;
  /** Gets the endpoints that are ready, before the watches leave for one of them. */
  readonly onCutOff: (ready: readonly string[]) => void;
};

/** @returns a function that tells whether an endpoint keeps failing while another one is ready */
export function createCutOffDetector(
  urls: readonly string[],
  { runtime, closed, isReady, onCutOff }: Dependencies,
): (url: string) => Promise<boolean> {
  const results = new Map<string, Promise<boolean>>();
  const expiriesMs = new Map<string, number>();

  async function detect(url: string): Promise<boolean> {
    if (await isReady(url)) return false;
    const untilMs = runtime.nowMs() + cutOffMs.failing;
    while (runtime.nowMs() < untilMs) {
      await runtime.sleep(cutOffMs.apart, [closed], "mayEnd");
      if (closed.aborted || (await isReady(url))) return false;
    }
    const areReady = await Promise.all(urls.map((each) => each !== url && isReady(each)));
    const ready = urls.filter((_, i) => areReady[i]);
    if (ready.length > 0) onCutOff(ready);
    return ready.length > 0;
  }

  return (url) => {
    if (runtime.nowMs() >= (expiriesMs.get(url) ?? Number.NEGATIVE_INFINITY)) {
      expiriesMs.set(url, Number.POSITIVE_INFINITY);
      const share = (isCutOff: boolean) => {
        expiriesMs.set(url, runtime.nowMs() + (isCutOff ? cutOffMs.failing : cutOffMs.shared));
        return isCutOff;
      };
      results.set(url, detect(url).then(share));
    }
    return results.get(url) as Promise<boolean>;
  };
}
