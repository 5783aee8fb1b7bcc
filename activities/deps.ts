import type { Replica } from "../proposals/api.ts";
import type { Failpoint, Logger } from "../proposals/ports.ts";
import type { MemberFields } from "../protocol/parse-member.ts";

export type ActivityDeps = {
  readonly replica: Replica;
  readonly log: Logger;
  /**
   * How the settings of the datacenter at `peerUrl` contradict these fields; null if they do not.
   */
  readonly mismatchOf?: ((member: MemberFields) => Promise<string | null>) | undefined;
  readonly failpoint?: Failpoint | undefined;
};
