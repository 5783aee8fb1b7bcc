import type { Replica } from "../proposals/api.ts";
import type { Failpoint, Logger } from "../proposals/ports.ts";

export type ActivityDeps = {
  readonly replica: Replica;
  readonly log: Logger;
  readonly failpoint?: Failpoint | undefined;
};
