/**
 * Tracks the membership changes that were submitted through this server, so that its overview shows
 * them without the delay of a cache.
 */
import type { Overview } from "./overview.ts";

export type SubmittedChanges = {
  add(): void;
  /** `isChanging` is true from a submission until a later overview shows no change in progress. */
  follow(load: (isChanging: boolean) => Promise<Overview>): Promise<Overview>;
};

export function trackSubmittedChanges(): SubmittedChanges {
  let submitted = 0;
  let ended = 0;
  return {
    add: () => void submitted++,
    async follow(load) {
      const before = submitted;
      const overview = await load(before > ended);
      if (
        overview.datacenters.every(
          ({ own }) => (own?.reconfiguration?.phase ?? "settled") === "settled",
        )
      )
        ended = Math.max(ended, before);
      return overview;
    },
  };
}
