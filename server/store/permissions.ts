/**
 * Tracks this store's warnings, such as missing Redis permissions, and which other datacenters
 * cannot store leases.
 */

import type { ReplicaReport } from "../../proposals/api.ts";
import {
  type DatabaseName,
  type Logger,
  PeerRefused,
  type StorePermissions,
} from "../../proposals/ports.ts";
import type { StoreWarning } from "../../proposals/store/database.ts";
import { within } from "../../proposals/timers.ts";
import type { Member } from "../../protocol/types.ts";
import { systemClock } from "../clock.ts";
import { logAndReturn } from "../telemetry/dropped-errors.ts";

const EVERY_MS = 5_000;
/** How long a lease request waits for the first response of a peer. */
const FIRST_RESPONSE_MS = 1_000;
const RESOLVED: Readonly<Record<DatabaseName, string>> = {
  Redis: "Redis now grants every permission that Epoxy needs",
  PostgreSQL: "the warnings about PostgreSQL no longer apply",
};

export type Permissions = StorePermissions & {
  /**
   * Checks this datacenter's store. Never rejects: the last result stays while the store cannot be
   * reached.
   */
  checkOwn(): Promise<void>;
  /** Queries every reachable member. Never rejects. */
  checkPeers(): Promise<void>;
};

export type PermissionsDeps = {
  readonly log: Logger;
  readonly database: DatabaseName;
  readonly check: () => Promise<readonly StoreWarning[]>;
  readonly report: () => Pick<ReplicaReport, "members" | "peers"> | null;
  /**
   * Why that member cannot store leases; null if it can. Rejects if it does not say, as older
   * builds do not.
   */
  readonly leaseProblemAt: (member: Member) => Promise<string | null>;
};

export function createPermissions({
  log,
  database,
  check,
  report,
  leaseProblemAt,
}: PermissionsDeps): Permissions {
  let own: readonly StoreWarning[] = [];
  const peerProblems = new Map<number, string | null>();
  const firstRequests = new Map<number, Promise<void>>();

  /**
   * An unreachable member does not count: the loss of one datacenter must not stop leases in the
   * others.
   */
  function reachableMembers(): Member[] {
    const { members = null, peers = [] } = report() ?? {};
    return (members?.members ?? []).filter(({ id }) =>
      peers.some((peer) => peer.id === id && peer.reachable),
    );
  }

  async function query(member: Member): Promise<void> {
    const before = peerProblems.get(member.id) ?? null;
    const problem = await leaseProblemAt(member).then(
      (reported) =>
        reported === null
          ? null
          : `Datacenter ${member.id} (${member.name}) cannot store leases. It reports: ${reported}`,
      // An older build responds with 404. After any other failure the last result stays, because
      // one lease would block that datacenter.
      (error: unknown) =>
        error instanceof PeerRefused && error.status === 404
          ? null
          : (peerProblems.get(member.id) ?? null),
    );
    if (problem !== null && problem !== before) log.warn({}, `new leases are refused. ${problem}`);
    peerProblems.set(member.id, problem);
  }

  function queryFirst(member: Member): Promise<void> {
    const request = firstRequests.get(member.id) ?? query(member);
    firstRequests.set(member.id, request);
    return request;
  }

  return {
    warnings: () => own.map(({ text }) => text),
    ownLeaseProblem: () =>
      own.flatMap(({ text, blocksLeases }) => (blocksLeases ? [text] : [])).join(" ") || null,
    async peerLeaseProblem(timeoutMs) {
      const members = reachableMembers();
      const unknown = members.filter(({ id }) => !peerProblems.has(id));
      if (unknown.length > 0)
        await within(
          systemClock,
          Math.min(FIRST_RESPONSE_MS, timeoutMs / 2),
          Promise.all(unknown.map(queryFirst)),
        );
      return members.flatMap(({ id }) => peerProblems.get(id) ?? []).join(" ") || null;
    },
    async checkOwn() {
      const found = await check().catch(
        logAndReturn(log, "the permissions in the store could not be checked", own),
      );
      for (const { text } of found)
        if (!own.some((known) => known.text === text)) log.warn({}, text);
      if (found.length === 0 && own.length > 0) log.info({}, RESOLVED[database]);
      own = found;
    },
    checkPeers: async () => void (await Promise.all(reachableMembers().map(query))),
  };
}

/** Repeats a check, so that a fix such as `ACL SETUSER` takes effect without a restart. */
export async function repeatCheck(check: () => Promise<void>, signal: AbortSignal): Promise<void> {
  for (; !signal.aborted; await systemClock.sleep(EVERY_MS, signal)) await check();
}
