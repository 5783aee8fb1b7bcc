/** The routes that only the web console uses. It calls only the server that it came from. */

import { randomBytes } from "node:crypto";
import type { FastifyInstance } from "fastify";
import type { ListInput } from "../../proposals/api.ts";
import { instanceName } from "../../protocol/ids.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import { checkPermission } from "../access/tokens.ts";
import { hasWorker } from "../console/has-worker.ts";
import { type KeysPage, keyRowOf, keysPage, ROWS_MAX } from "../console/keys-page.ts";
import { leasesView } from "../console/leases-view.ts";
import type { Others, OwnView, Place } from "../console/others.ts";
import { instanceEverywhere, type OverviewPart, overview } from "../console/overview.ts";
import { cacheUnlessChanging } from "../console/recent-reconfiguration.ts";
import { sessionView } from "../console/session-view.ts";
import type { SubmittedChanges } from "../console/submitted-changes.ts";
import type { Admission } from "../http/admission.ts";
import type { AppDeps, ReconfigurationView } from "../http/app-deps.ts";
import { leaseFromJson, parseQuery } from "../http/json.ts";
import { measuredPayload } from "../http/large-json.ts";
import { timeoutOf } from "../http/request-headers.ts";
import { clusterView } from "./cluster.ts";
import { addConsoleFiles } from "./console-files.ts";
import { addConsoleKeyRoutes } from "./console-key.ts";
import { advisoriesOf } from "./health.ts";
import { instanceHere, instanceIdOf } from "./instances.ts";
import { readTokenBase } from "./leases.ts";
import { candidateCheck } from "./members/candidate-check.ts";
import { cursorOf, keyOfCursor, parsePrefixParameter } from "./pages.ts";
import { reconfigurationSoon } from "./reconfiguration.ts";
import { valueSearch } from "./value-search.ts";

/** Instances that are undecided for less time are not shown as stuck. */
const STUCK_AFTER_MS = 2_000;
const STUCK_MAX = 50;
const processName = randomBytes(4).toString("hex");

type Shared = {
  readonly admission: Admission;
  readonly others: Others;
  readonly changes: SubmittedChanges;
};

export function addConsoleRoutes(
  app: FastifyInstance,
  deps: AppDeps,
  { admission, others, changes }: Shared,
): void {
  addConsoleFiles(app);
  const overviewPart = createOverviewPart(deps);
  const read = { config: { scope: "read" as const }, schema: { hide: true } };
  const readSomeKeys = { ...read, config: { ...read.config, checksKeys: true as const } };
  app.get("/console/session", readSomeKeys, async ({ permissions }) =>
    sessionView(deps.replica, permissions, deps.clock.wallMs()),
  );
  app.get(
    "/console/keys",
    readSomeKeys,
    async ({ originalUrl, permissions }): Promise<KeysPage> => {
      const {
        search = "",
        contains = "",
        cursor = "",
        ...query
      } = parseQuery(originalUrl, ["prefix", "search", "contains", "cursor"]);
      const prefix = parsePrefixParameter(query.prefix);
      checkPermission(permissions, "read", prefix);
      const after = keyOfCursor(cursor);
      const load = () =>
        contains === ""
          ? keysPage(deps, { prefix, search, after })
          : matchesPage(deps, { prefix, after }, contains);
      const { next, ...page } = await admission.readPage(load);
      return { ...page, cursor: cursorOf(next) };
    },
  );
  app.get("/console/own", read, () => ownView(deps));
  app.get("/console/overview", read, async ({ originalUrl }) => {
    const report = deps.replica.report();
    // `parseQuery` would refuse other parameters, which this route has always ignored.
    const isForVoters = new URLSearchParams(originalUrl.split("?")[1]).get("voters") === "true";
    // The members that a removed datacenter remembers refuse its queries.
    const cluster = {
      ...clusterView(report, null),
      ...(report.status === "removed" && { replicas: [] }),
    };
    return changes.follow(async (isChanging) => ({
      ...(await overview(cluster, {
        self: report.self,
        ...overviewPart,
        others,
        isChanging,
        isWanted: (id) => !isForVoters || id === report.self || report.voters.some((v) => v === id),
      })),
      newestFormat: deps.formats.newest,
    }));
  });
  app.get<{ Params: { name: string } }>(
    "/console/instances/:name",
    read,
    async ({ params: { name } }, reply) => {
      const id = instanceIdOf(name);
      const report = deps.replica.report();
      const query = (place: Place) =>
        place.id === report.self ? instanceHere(deps, name) : others.instanceAt(place, id);
      const datacenters = await instanceEverywhere(clusterView(report, null).replicas, query);
      return measuredPayload(reply, admission, { datacenters });
    },
  );
  app.get("/console/leases", read, ({ originalUrl }) => {
    const { after = "" } = parseQuery(originalUrl, ["after"]);
    const last = after === "" ? null : leaseFromJson(after, "query.after");
    return admission.readPage(() => leasesView(deps.replica, last));
  });
  app.get("/console/token-base", read, async ({ headers }) => ({
    tokenBase: await readTokenBase(deps, timeoutOf(headers)),
  }));
  app.get("/console/candidate", { ...read, config: { scope: "admin" } }, (request) =>
    candidateCheck(deps, others, request),
  );
  addConsoleKeyRoutes(app, deps, admission, others);
}

/** One page of a search in values. */
async function matchesPage(
  { replica }: AppDeps,
  range: Pick<ListInput, "prefix" | "after">,
  text: string,
): ReturnType<typeof keysPage> {
  const search = valueSearch(text, {
    ...range,
    limit: ROWS_MAX,
    delimiter: "",
    read: "local",
    timeoutMs: fixedLimits.timeoutDefaultMs,
  });
  const { entries, searched, next } = search.matchesOf(await replica.list(search.input));
  return { rows: entries.map(keyRowOf), scanned: searched, next };
}

/**
 * This datacenter's part of an overview. Only the coordinator's datacenter queries Temporal, so an
 * overview costs one query at most.
 */
export function createOverviewPart(deps: AppDeps): OverviewPart {
  const reconfiguration = cacheUnlessChanging(deps);
  const own = (isFresh: boolean) => {
    const { self, members } = deps.replica.report();
    return ownView(deps, async () =>
      members?.coordinator === self ? reconfiguration(isFresh) : null,
    );
  };
  return { own, reconfiguration };
}

export async function ownView(
  deps: AppDeps,
  getReconfiguration: () => Promise<ReconfigurationView | null> = () => reconfigurationSoon(deps),
): Promise<OwnView> {
  const { replica } = deps;
  const report = replica.report();
  const atMs = deps.clock.monotonicMs();
  const [figures, reconfiguration, worker] = await Promise.all([
    deps.figures(),
    getReconfiguration(),
    hasWorker(deps),
  ]);
  const { unexecuted, frozenEpoch } = report;
  const ofProcess = deps.readyProblems();
  return {
    clusterId: report.clusterId,
    id: report.self,
    build: deps.build,
    store: deps.store.database,
    processes: report.processes.map(({ name, build, format }) => ({ name, build, format })),
    hasWorker: worker,
    process: processName,
    status: report.status,
    epoch: report.epoch,
    voters: report.voters,
    problems: [...ofProcess.map(({ message }) => message), ...report.problems],
    problemCodes: [...ofProcess.map(({ code }) => code), ...report.problemCodes],
    warnings: report.warnings ?? [],
    advisories: advisoriesOf(deps, report),
    settingsProblems: (await deps.settingsProblems?.()) ?? [],
    peers: report.peers.map(({ id, reachable, roundTripMs, lag }) => ({
      id,
      reachable,
      roundTripMs,
      lag,
    })),
    openInstances: report.openInstances,
    atMs,
    figures,
    ...(deps.outlook?.() ?? { contents: null, replication: null }),
    stuck: replica
      .stuck(STUCK_AFTER_MS)
      .slice(0, STUCK_MAX)
      .map(({ id, sinceMs, recoveries }) => ({ instance: instanceName(id), sinceMs, recoveries })),
    unexecuted: unexecuted && {
      instance: instanceName(unexecuted.id),
      sinceMs: unexecuted.sinceMs,
      cause: unexecuted.cause,
    },
    frozenEpoch,
    wallMs: deps.clock.wallMs(),
    reconfiguration,
    workflowUrl: deps.workflowUrl?.() ?? null,
  };
}
