/**
 * A fake replica for tests of the layers above it: it executes each proposal at once on one map,
 * and records every call.
 */

import { pino } from "pino";
import type { ProposeInput, Replica, ReplicaReport } from "../../proposals/api.ts";
import { changeBytes } from "../../proposals/core/page-size.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { instanceId } from "../../protocol/ids.ts";
import { defaultLimits } from "../../protocol/limits.ts";
import { overlay } from "../../protocol/overlay.ts";
import { applyEntries } from "../../protocol/state-machine.ts";
import type {
  Change,
  Command,
  EntryOutcome,
  Key,
  KeyState,
  ReplicaId,
  Slot,
  View,
} from "../../protocol/types.ts";
import { type Live, live } from "../../server/access/live.ts";
import type { Secret } from "../../server/access/secret.ts";
import type { ApiToken } from "../../server/access/tokens.ts";
import { type AppDeps, buildApp } from "../../server/app.ts";
import { systemRandom } from "../../server/clock.ts";
import { buildPeerApp, type PeerAppDeps } from "../../server/peers/port.ts";
import { createQueryHandler } from "../../server/routes/peer-queries.ts";
import { noMeter, standaloneDeps } from "../../server/test-server/app-deps.ts";
import { withSchemaCache } from "../../server/test-server/schema-cache.ts";
import { steadyClock } from "../support/steady-clock.ts";
import { useSteadyTimeouts } from "../support/steady-server.ts";

export const anInstance = instanceId(1 as ReplicaId, 7 as Slot);
export const silentLog = pino({ level: "silent" });

export function fakeReport(change: Partial<ReplicaReport> = {}): ReplicaReport {
  const member = (id: number) => ({
    id: id as ReplicaId,
    name: `dc-${id}`,
    peerUrl: `http://127.0.0.1:${7101 + 10 * id}`,
    apiUrl: `http://127.0.0.1:${7100 + 10 * id}`,
    voter: true,
    incarnation: null,
    leaving: id === 4,
  });
  return {
    status: "active",
    clusterId: "c1".repeat(16),
    clusterName: "default",
    self: 1 as ReplicaId,
    incarnation: "i",
    epoch: 2 as ReplicaReport["epoch"],
    frozen: false,
    forming: false,
    resyncing: false,
    voters: [1, 2, 4] as ReplicaId[],
    members: {
      coordinator: 1 as ReplicaId,
      nextId: 6 as ReplicaId,
      members: [1, 2, 3, 4, 5].map(member),
      removed: [],
    },
    format: 1,
    purgesTombstones: false,
    deletedKeys: null,
    keys: null,
    leases: 0,
    restores: 0,
    processes: [{ name: "server 7 on here", build: "0.1.0", format: 1, beat: 1 }],
    peers: [
      {
        id: 3 as ReplicaId,
        reachable: true,
        lastSeenMs: 1,
        roundTripMs: 60,
        epoch: 2,
        status: "learning",
        lag: 5,
      },
    ],
    quorum: true,
    problems: [],
    problemCodes: [],
    openInstances: 0,
    oldestUndecidedMs: 0,
    unexecuted: null,
    frozenEpoch: null,
    inFlight: 0,
    ...change,
  };
}

export type FakeReplica = Replica & {
  readonly proposed: ProposeInput[];
  readonly asked: { readonly name: string; readonly argument: unknown }[];
  readonly state: Map<Key, KeyState>;
};

export function fakeReplica(change: Partial<Replica> = {}): FakeReplica {
  const state = new Map<Key, KeyState>();
  const proposed: ProposeInput[] = [];
  const requested: { name: string; argument: unknown }[] = [];
  const missing = () => Promise.reject(new Error("not in this test"));
  const { report = () => fakeReport() } = change;
  return {
    state,
    proposed,
    asked: requested,
    time: () => null,
    async propose(input) {
      proposed.push(input);
      return { instance: anInstance, path: "fast", outcome: execute(state, input.commands) };
    },
    read: async (key) => state.get(key) ?? { value: null, version: 0 },
    async awaitAllWrites() {},
    onChange: () => () => {},
    async list({ prefix, after, limit }) {
      const keys = [...state.keys()]
        .filter(
          (key) =>
            key.startsWith(prefix) &&
            (after === null || key > after) &&
            state.get(key)?.value !== null,
        )
        .sort();
      const page = keys.slice(0, limit);
      const entries = page.map((key) => ({ key, ...(state.get(key) as KeyState) }));
      return { entries, folders: [], next: keys.length > limit ? (page.at(-1) ?? null) : null };
    },
    handle: missing,
    header: (to) => {
      const id = "0".repeat(32);
      const { clusterId, self, epoch } = report();
      return {
        clusterId: clusterId ?? "",
        from: self ?? 0,
        to,
        incarnation: id,
        epoch,
        counter: 0,
      };
    },
    refusal: () => null,
    assertPermits(activity) {
      const { status, problems } = report();
      if (activity !== "readStore" && status !== "active")
        throw new EpoxyError("notReady", problems[0] ?? `this replica is ${status}`);
    },
    isBackingOff: () => false,
    isLearner: () => report().learnerProblems != null,
    instance: async () => null,
    recover: missing,
    report,
    reportNow: async () => report(),
    stuck: () => [],
    ownDifferences: async () => [],
    async coordinatorRequest(name, argument) {
      requested.push({ name, argument });
      return { generation: 3, id: name === "addReplica" ? 6 : 0 };
    },
    ...change,
    // What the server's routes never call is left out.
  } satisfies Partial<FakeReplica> as FakeReplica;
}

/** Keeps only the keys, so leases and idempotency records do not exist. */
function execute(state: Map<Key, KeyState>, commands: readonly Command[]): EntryOutcome {
  const view = overlay({
    get: (kind, id) => (kind === "value" && state.get(id as Key)) || null,
  } as View);
  const [outcome] = applyEntries(
    view,
    anInstance,
    [{ commands, idempotency: null }],
    defaultLimits,
  );
  for (const write of view.writes) if (write.kind === "value") state.set(write.id, write.record);
  return outcome;
}

/**
 * A stream of changes as the store keeps it; positions `0-1`, `0-2`, … as the real one's, from
 * `kept` on.
 */
export function fakeChanges(): AppDeps["store"] & {
  push(change: Change): void;
  trimBefore(position: number): void;
} {
  const all: Change[] = [];
  let kept = 1;
  return {
    database: "Redis",
    push: (change) => void all.push(change),
    trimBefore: (position) => {
      kept = position;
    },
    lastChange: async () => `0-${all.length}`,
    oldestChange: async () => null,
    recordIds: async () => [],
    read: async () => [],
    readCached: async () => [],
    integrity: { countLost: async () => 0, readIntact: async () => [] },
    async changesBackFrom(position, { limit, bytesMax }) {
      const found: Change[] = [];
      for (
        let at = Number(position.slice(2)), bytes = 0;
        at >= kept && at <= all.length && found.length < limit && bytes < bytesMax;
        at--
      ) {
        found.push(all[at - 1]);
        bytes += changeBytes(all[at - 1]);
      }
      return found;
    },
    async changes(after, limit) {
      const from = Number(after.split("-")[1] ?? 0);
      if (from < kept - 1) return null;
      return {
        changes: all
          .slice(from, from + limit)
          .map((change, i) => ({ position: `0-${from + i + 1}`, change })),
      };
    },
  };
}

export { noMeter };

type Secrets = readonly Secret[] | Live<readonly Secret[]>;
/** The secrets may be a list, if they never change. */
export type PeerChange<Deps> = Partial<Omit<Deps, "secrets">> & { readonly secrets?: Secrets };

export function liveSecrets(secrets: Secrets = []): Live<readonly Secret[]> {
  return "now" in secrets ? secrets : live(secrets);
}

/** For the peer port. `handle` gives the response. */
export function fakePeerDeps(
  handle: PeerAppDeps["replica"]["handle"],
  { secrets, ...change }: PeerChange<PeerAppDeps> = {},
): PeerAppDeps {
  return {
    replica: { handle, isBackingOff: () => false },
    handleQuery: () => Promise.reject(new Error("not in this test")),
    clock: steadyClock,
    random: systemRandom,
    log: silentLog,
    meter: noMeter,
    secrets: liveSecrets(secrets),
    wan: null,
    requestTimeoutMs: 30_000,
    ...change,
  };
}

/** The tokens and the peer secrets may be lists, if they never change. */
export type DepsChange = Partial<Omit<AppDeps, "tokens" | "peerSecrets">> & {
  readonly peerSecrets?: Secrets;
  readonly tokens?: readonly ApiToken[] | Live<readonly ApiToken[]>;
};

export function fakeDeps({ tokens = [], peerSecrets, ...change }: DepsChange = {}): AppDeps {
  return {
    ...standaloneDeps({
      build: "0.0.0",
      replica: fakeReplica(),
      store: fakeChanges(),
      clock: steadyClock,
      log: silentLog,
      datacenter: { name: "dc-1", cluster: "default", apiUrl: "http://127.0.0.1:7110" },
    }),
    tokens: "now" in tokens ? tokens : live(tokens),
    peerSecrets: liveSecrets(peerSecrets),
    hosts: { names: ["a", "x"], takesOthers: false },
    takeover: async () => 1,
    ...change,
  };
}

/** The peer port of a server with these parts, over a real socket: its URL. */
export async function listenForPeers(
  t: { after(end: () => unknown): void },
  deps: AppDeps,
): Promise<string> {
  useSteadyTimeouts(t);
  const app = buildPeerApp(
    fakePeerDeps(deps.replica.handle, {
      secrets: deps.peerSecrets,
      handleQuery: createQueryHandler(deps),
    }),
  );
  t.after(() => app.close());
  return app.listen({ host: "127.0.0.1", port: 0 });
}

export function fakeApp(change: DepsChange = {}) {
  const replica = (change.replica ?? fakeReplica()) as FakeReplica;
  const app = withSchemaCache(buildApp(fakeDeps({ ...change, replica })));
  return { app, replica };
}
