/**
 * Endpoint selection: the first endpoint while it is healthy, and otherwise the nearest healthy
 * one.
 *
 * All endpoints start as healthy. A reported failure demotes one, and it is then probed with
 * backoff until it is ready or the client closes. Health only changes the order: no endpoint is
 * ever left out, so a call can succeed even if all are thought to be down.
 *
 * A client can also move away from an endpoint that is slow but passes its probes (spec/CLIENT.md
 * steps 7 and 8). A healthy learner is ready too, but comes last for calls that need a voter (steps
 * 12 and 13).
 */

import { backoffMs, type JitteredBackoff } from "../../../lib/retry/backoff.ts";
import { clusterIdOf, type OwnCluster } from "./cluster-id.ts";
import { createCutOffDetector } from "./cut-off.ts";
import { exchange, type Ports, type Received } from "./http.ts";
import { isFromLearner } from "./learners.ts";

/** `localOnly`: the endpoint serves nothing that needs a quorum, but may serve local reads. */
export type Health = "ready" | "localOnly" | "unreachable";
/** What a call needs of an endpoint. */
export type Need = "voter" | "ready" | "localOnly";

export type Endpoints = {
  /**
   * All endpoints, in the order in which to try them. With `localOnly`, endpoints with that health
   * count as healthy, for local reads. With `voter`, the learners come last.
   */
  order(enough?: Need): readonly string[];
  /** Records the role that a response names. */
  observe(url: string, response: Pick<Received, "headers">): void;
  isLearner(url: string): boolean;
  /**
   * Records an endpoint's health after a response or a failure. An unhealthy one is tried last,
   * until a probe finds it ready.
   */
  report(url: string, health: Health): void;
  /** Checks the endpoint's health now. */
  probe(url: string): Promise<Health>;
  /** Probes a demoted endpoint without waiting for its backoff, and promotes it if it is ready. */
  recheck(url: string): Promise<void>;
  /** Probes the endpoint in the background, and demotes it if that fails. */
  check(url: string): void;
  isReady(url: string): boolean;
  /**
   * Whether watches must leave this endpoint. If so, local reads have left it, and their first
   * endpoint is ready. This takes seconds if the endpoint fails its probes.
   */
  isCutOff(url: string): Promise<boolean>;
  /** Makes local reads avoid a demoted endpoint too, until it is ready, as a watch has left it. */
  abandon(url: string): void;
  /**
   * Records that the client has seen a state that this endpoint's datacenter may not have executed
   * yet.
   */
  reportLag(url: string): void;
  /** Whether a local read could go back in time, although its endpoint has not failed. */
  mayLocalReadsLag(): boolean;
  /** Puts this endpoint first, for local reads only with `movesLocalReads`. */
  moveTo(url: string): void;
  /** How often local reads have followed a move or a return. */
  moves(): number;
  /**
   * Call it before each write.
   * @returns the endpoint that this write should try first, to find out whether the client can
   *   return
   */
  beginWrite(): string | null;
  /** Call it when the endpoint from `beginWrite` has decided the write. */
  onTrialWon(url: string): void;
  close(): void;
};

const probeTimeoutMs = 3_000;
const probeBackoff: JitteredBackoff = { firstMs: 500, maxMs: 10_000, jitter: "centered" };
/** How often the round-trip times are measured. */
const measuredMs = 60_000;

/**
 * `trial`: the time between two attempts to return from a move. `idle`: a client returns after this
 * long without a write.
 */
const moveMs = { trial: 5_000, idle: 30_000 };
const checkApartMs = 1_000;
/**
 * The longest default timeout of a first attempt. Without hedging, an endpoint that lags by more
 * causes a failover.
 */
const lagMs = 5_000;

/** For reads and watches that must all reach one datacenter. */
export function pinnedTo(endpoints: Endpoints, url: string): Endpoints {
  return { ...endpoints, order: () => [url], moves: () => 0, isCutOff: async () => false };
}

/**
 * Tracks the health and the round-trip time of each endpoint.
 * @param onChange called when the result of `rank` may have changed
 */
function createMonitor(
  urls: readonly string[],
  ports: Ports,
  cluster: OwnCluster,
  onChange: () => void,
) {
  const { runtime } = ports;
  const roundTripMs = new Map<string, number>();
  const healths = new Map<string, Health>(urls.map((url) => [url, "ready"]));
  /**
   * The probes of each failed endpoint, for its backoff. Only a successful call resets them, and
   * not a probe, because a gateway may respond to probes before the servers behind it are up.
   */
  const probeCounts = new Map<string, number>();
  const learners = new Set<string>();
  /** The demoted endpoints that local reads avoid too. */
  const abandoned = new Set<string>();
  const closing = new AbortController();
  let measuredAtMs = Number.NEGATIVE_INFINITY;

  function observe(url: string, response: Pick<Received, "headers">): void {
    const isLearner = isFromLearner(response);
    if (isLearner === learners.has(url) || cluster.isOther(response.headers)) return;
    if (isLearner) learners.add(url);
    // A proxy's own response has neither header.
    else if (clusterIdOf(response) !== undefined) learners.delete(url);
    onChange();
  }
  /**
   * Without a query, it also remembers the round trip time. The probes of watches have one, and are
   * so frequent that their jitter would keep reordering the endpoints.
   */
  async function probe(url: string, query = ""): Promise<Health> {
    const startMs = runtime.nowMs();
    try {
      const sent = {
        method: "GET",
        url: `${url.replace(/(?<!\/)\/+$/, "")}/readyz${query}`,
        headers: cluster.headers(),
      } as const;
      const { status, headers } = await exchange(ports, {
        ...sent,
        timeoutMs: probeTimeoutMs,
        graceMs: 0,
        signal: closing.signal,
      });
      if (query === "") roundTripMs.set(url, runtime.nowMs() - startMs);
      onChange();
      if (cluster.isOther(headers)) return "unreachable";
      observe(url, { headers });
      if (headers["epoxy-serves"] === "reads") return "ready";
      // A gateway that hides /readyz responds with 401 or 404. It is up, and nothing more can be
      // known.
      return status < 500 ? "ready" : "localOnly";
    } catch {
      return "unreachable";
    }
  }
  /**
   * Measures the round-trip times, if there is more than one endpoint to fail over to. The probes
   * also find a promoted learner, to which a client that only writes sends nothing else.
   */
  function measure(): void {
    const urlsMin = learners.size > 0 ? 2 : 3;
    if (urls.length < urlsMin || runtime.nowMs() - measuredAtMs < measuredMs) return;
    measuredAtMs = runtime.nowMs();
    // The second probe uses the open connection, so it measures only the round trip.
    for (const url of urls)
      void probe(url).then((health) => (health === "unreachable" ? health : probe(url)));
  }
  async function waitUntilReady(url: string): Promise<void> {
    while (healths.get(url) !== "ready") {
      const probes = probeCounts.get(url) ?? 0;
      probeCounts.set(url, probes + 1);
      const waitMs = backoffMs(probeBackoff, probes, runtime.random());
      await runtime.sleep(waitMs, [closing.signal], "mayEnd");
      if (closing.signal.aborted) return;
      healths.set(url, await probe(url));
      onChange();
    }
  }
  /** Endpoints that were never measured come last, in the order of the list. */
  function distance(url: string): number {
    return roundTripMs.get(url) ?? Number.MAX_SAFE_INTEGER;
  }
  return {
    probe,
    measure,
    observe,
    isLearner: (url: string): boolean => learners.has(url),
    isReady: (url: string): boolean => healths.get(url) === "ready",
    resetBackoff: (url: string): void => void probeCounts.delete(url),
    demote(url: string, health: Health): void {
      const wasReady = healths.get(url) === "ready";
      healths.set(url, health);
      onChange();
      if (!wasReady) return;
      abandoned.delete(url);
      void waitUntilReady(url);
    },
    setAbandoned(url: string, isAbandoned: boolean): void {
      if (isAbandoned) abandoned.add(url);
      else abandoned.delete(url);
      onChange();
    },
    async recheck(url: string): Promise<void> {
      if (healths.get(url) === "ready" || (await probe(url)) !== "ready") return;
      healths.set(url, "ready");
      onChange();
    },
    rank(enough: Health): readonly string[] {
      const isUp = (url: string) =>
        healths.get(url) === "ready" || (healths.get(url) === enough && !abandoned.has(url));
      const others = urls.slice(1).filter(isUp);
      const up = [
        ...urls.slice(0, 1).filter(isUp),
        ...others.sort((a, b) => distance(a) - distance(b)),
      ];
      // An abandoned endpoint still precedes those that do not respond.
      return [...new Set([...up, ...urls.filter((url) => healths.get(url) === enough), ...urls])];
    },
    closed: closing.signal,
    close: () => closing.abort(),
  };
}

/** @param urls the preferred one first */
export function createEndpoints(
  urls: readonly string[],
  ports: Ports,
  cluster: OwnCluster,
  movesLocalReads: boolean,
): Endpoints {
  const { runtime } = ports;
  /** The results of `order`, until a health, a role or a round-trip time changes. */
  const orders = new Map<Need, readonly string[]>();
  const monitor = createMonitor(urls, ports, cluster, () => orders.clear());
  const { probe, rank, isReady, isLearner } = monitor;
  const checkedAtMs = new Map<string, number>();
  let moved: { readonly url: string; triedAtMs: number; wroteAtMs: number } | null = null;
  let moves = 0;
  const lagsUntilMs = new Map<string, number>();

  function report(url: string, health: Health): void {
    if (health === "ready") monitor.resetBackoff(url);
    if (health === "ready" || urls.length === 1) return;
    if (moved?.url === url) moveTo(null);
    monitor.demote(url, health);
  }
  /** An endpoint with a full store stays demoted, but can take the watches and local reads. */
  function onCutOff(ready: readonly string[]): void {
    for (const url of urls) {
      if (!ready.includes(url) || !isReady(url)) report(url, "localOnly");
      monitor.setAbandoned(url, !ready.includes(url));
    }
  }
  function moveTo(url: string | null): void {
    const next =
      url === null || url === urls[0]
        ? null
        : { url, triedAtMs: runtime.nowMs(), wroteAtMs: runtime.nowMs() };
    if (next?.url !== moved?.url) {
      if (movesLocalReads) moves++;
      else for (const each of urls) reportLag(each);
    }
    moved = next;
    orders.clear();
  }
  function reportLag(url: string): void {
    lagsUntilMs.set(url, runtime.nowMs() + lagMs);
  }
  function order(enough: Need = "ready"): readonly string[] {
    monitor.measure();
    if (moved !== null && runtime.nowMs() - moved.wroteAtMs > moveMs.idle) moveTo(null);
    if (!orders.has(enough)) orders.set(enough, rankFor(enough));
    return orders.get(enough) as readonly string[];
  }
  function rankFor(enough: Need): readonly string[] {
    if (enough === "voter") return votersFirst(rankFor("ready"));
    const first = enough === "ready" || movesLocalReads ? moved?.url : undefined;
    return first === undefined ? rank(enough) : rankFrom(first, enough);
  }
  function votersFirst(ranked: readonly string[]): readonly string[] {
    return [...ranked.filter((url) => !isLearner(url)), ...ranked.filter(isLearner)];
  }
  /** The first endpoint of the list has been slow, so the other ready ones precede it. */
  function rankFrom(first: string, enough: Health): readonly string[] {
    const ranked = rank(enough);
    return [
      ...new Set([first, ...ranked.filter((url) => url !== urls[0] && isReady(url)), ...ranked]),
    ];
  }
  return {
    order,
    reportLag,
    mayLocalReadsLag() {
      const url = order("localOnly")[0] as string;
      // Writes do not follow a move to a learner, so it may lack them (spec/CLIENT.md step 16).
      const hasMovedAway = moved !== null && (moved.url !== url || isLearner(url));
      return (
        isReady(url) &&
        (hasMovedAway || runtime.nowMs() < (lagsUntilMs.get(url) ?? Number.NEGATIVE_INFINITY))
      );
    },
    beginWrite() {
      if (moved === null) return null;
      moved.wroteAtMs = runtime.nowMs();
      if (moved.wroteAtMs - moved.triedAtMs < moveMs.trial) return null;
      moved.triedAtMs = moved.wroteAtMs;
      return votersFirst(rank("ready"))[0] ?? null;
    },
    onTrialWon: (url) => moveTo(isLearner(urls[0] as string) ? null : url),
    check(url) {
      if (
        !isReady(url) ||
        runtime.nowMs() - (checkedAtMs.get(url) ?? Number.NEGATIVE_INFINITY) < checkApartMs
      )
        return;
      checkedAtMs.set(url, runtime.nowMs());
      void probe(url).then((health) => health === "ready" || report(url, health));
    },
    isCutOff:
      urls.length === 1
        ? async () => false
        : createCutOffDetector(urls, {
            runtime,
            closed: monitor.closed,
            // A server with a full store still streams every change.
            isReady: async (url) => (await probe(url, "?tolerate=storeFull")) === "ready",
            onCutOff,
          }),
    abandon: (url) => monitor.setAbandoned(url, true),
    isReady,
    isLearner,
    observe: monitor.observe,
    moves: () => moves,
    moveTo,
    report,
    probe,
    recheck: monitor.recheck,
    close: monitor.close,
  };
}
