/**
 * Readers with a bounded age (PROPOSAL 61c). They have their own generator, so the draws of the
 * other clients do not depend on them.
 */
import type { Replica } from "../proposals/api.ts";
import { EpoxyError } from "../protocol/errors.ts";
import { drawKey, drawList, type Workload } from "./clients.ts";
import { running, type SimDatacenter } from "./datacenter.ts";
import type { ClientRequest, ClientResponse, Operation } from "./history.ts";
import type { Rng } from "./random.ts";
import { short } from "./trace.ts";
import { pause, violate, type World, within } from "./world.ts";

type Request = Exclude<ClientRequest, { kind: "propose" }>;
type Served = { readonly response: ClientResponse; readonly isLocal: boolean };
/** A read that got a result. */
export type BoundedRead = Omit<Operation, "number" | "request"> &
  Served & { readonly request: Request; readonly maxAgeMs: number };

type Dependencies = {
  readonly world: World;
  readonly datacenters: () => readonly SimDatacenter[];
  readonly workload: Workload;
  readonly reads: BoundedRead[];
};

const READERS = 3;
const FIRST_CLIENT = 2_000;
const BOUNDS_MS = [150, 400, 1_000, 3_000];
const REST_MS_MAX = 300;
/** Some reads of a burst reach the same server, where they share a batch (PROPOSAL 61d). */
const BURST_READS = 5;
const BURST_SHARE = 0.1;

/** @returns a function that stops the readers */
export function startBoundedReads(deps: Dependencies): () => void {
  const { world } = deps;
  let isStopped = false;
  async function run(client: number): Promise<void> {
    const rng = world.rng.fork(`bounded reader ${client}`);
    while (!isStopped && world.violation === null) {
      // Not awaited, so that a read that waits for a quorum does not keep the reader from observing
      // the fault.
      for (let left = rng.chance(BURST_SHARE) ? BURST_READS : 1; left > 0; left--)
        void readOnce(deps, rng, client);
      await pause(world, 1 + rng.next() * REST_MS_MAX);
    }
  }
  for (let reader = 0; reader < READERS; reader++) void run(FIRST_CLIENT + reader);
  return () => {
    isStopped = true;
  };
}

async function readOnce(
  { world, datacenters, workload, reads }: Dependencies,
  rng: Rng,
  client: number,
): Promise<void> {
  const servers = datacenters().flatMap((datacenter) => running(datacenter));
  if (servers.length === 0) return;
  const { replica, datacenter, name } = rng.pick(servers);
  const maxAgeMs = rng.pick(BOUNDS_MS);
  const startMs = world.schedule.nowMs();
  const request: Request = rng.chance(0.25)
    ? drawList(rng, workload)
    : { kind: "read", key: drawKey(rng, workload, rng.chance(0.3)) };
  try {
    const served = await within(
      world,
      workload.timeoutMs * 3,
      serve(replica, request, maxAgeMs, workload.timeoutMs),
    );
    if (served === null) return;
    reads.push({
      client,
      datacenter: datacenter.number,
      request,
      maxAgeMs,
      startMs,
      endMs: world.schedule.nowMs(),
      ...served,
    });
    world.coverage.count(
      "bounded read",
      `${request.kind === "read" ? "key" : "list"} ${served.isLocal ? "local" : "linearizable"}`,
    );
    if (served.isLocal && replica.isLearner())
      world.coverage.count("learner", "bounded read from its store");
    world.trace.mix(served.isLocal ? "local" : "linearizable", client, reads.length);
    world.trace.line(
      [],
      () =>
        `client ${client} reads at ${name} with maxAgeMs ${maxAgeMs}: ${short(request)} ${short(served)}`,
    );
  } catch (error) {
    if (error instanceof EpoxyError && (error.status === 503 || error.status === 429))
      world.coverage.count("bounded read", "refused");
    else
      violate(
        world,
        "crash",
        `a read with a bounded age got ${error instanceof Error ? error.stack : error}`,
      );
  }
}

/** Falls back to a linearizable read, as the routes do. */
async function serve(
  replica: Replica,
  request: Request,
  maxAgeMs: number,
  timeoutMs: number,
): Promise<Served> {
  if (request.kind === "read") {
    const local = await replica.readIfFresh(request.key, maxAgeMs, timeoutMs);
    const state = local ?? (await replica.read(request.key, "linearizable", timeoutMs));
    return { response: { kind: "read", state }, isLocal: local !== null };
  }
  const input = { ...request, delimiter: "", timeoutMs };
  const local = await replica.listIfFresh(input, maxAgeMs);
  const page = local ?? (await replica.list({ ...input, read: "linearizable" }));
  return { response: { kind: "listed", page }, isLocal: local !== null };
}
