/**
 * Makes one cluster of the running datacenters: the coordinator adds the others to the first one.
 */
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { type Client, type ClientOptions, createClient } from "../../epoxy-client/src/client.ts";
import { RequestError } from "../../epoxy-client/src/core/errors.ts";
import type { ClusterResponse } from "../../epoxy-client/src/core/types.ts";
import { CommandError } from "../exit.ts";
import { caFile } from "./certificates.ts";
import { apiUrl, type DatacenterPlace, peerUrl } from "./layout.ts";

export type Waiting = {
  readonly deadlineMs: number;
  readonly signal: AbortSignal;
  /** Reports what a datacenter waits for. */
  readonly say: (number: number, text: string) => void;
};

const pollMs = 50;
/** How long to wait for one admission, so that one slow datacenter does not delay the others. */
const admissionMs = 5_000;

/**
 * Requests the addition of every datacenter that is not a member yet. Each request waits until the
 * previous datacenter has its id, so that the ids follow the numbers. Their snapshot transfers then
 * run concurrently.
 */
export async function addAll(
  first: DatacenterPlace,
  others: readonly DatacenterPlace[],
  waiting: Waiting,
): Promise<void> {
  const client = clientOf(first, [0], { timeoutMs: 5_000, maxAttempts: 1 });
  try {
    for (const place of others) {
      await addOne(client, place, waiting);
      const admission = {
        ...waiting,
        deadlineMs: Math.min(waiting.deadlineMs, performance.now() + admissionMs),
      };
      await until(admission, async () => has(await client.cluster(), place.name)).catch((error) => {
        if (waiting.signal.aborted) throw error;
      });
    }
  } finally {
    await client.close();
  }
}

async function addOne(client: Client, place: DatacenterPlace, waiting: Waiting): Promise<void> {
  waiting.say(place.number, "requests to join");
  await until(waiting, async () => {
    if (has(await client.cluster(), place.name)) return true;
    try {
      await client.addReplica({
        name: place.name,
        peerUrl: peerUrl(place),
        apiUrl: apiUrl(place),
        voter: place.voter,
      });
      return true;
    } catch (error) {
      if (
        !(error instanceof RequestError) ||
        error.status === null ||
        error.status >= 500 ||
        error.status === 429
      )
        throw error;
      // An earlier request whose response was lost may have been accepted.
      if (has(await client.cluster(), place.name)) return true;
      throw new CommandError(`the coordinator refuses ${place.name}: ${error.message}`);
    }
  });
}

/** A client of these servers of a datacenter, by their indexes. */
export function clientOf(
  place: DatacenterPlace,
  servers: readonly number[],
  limits: Pick<ClientOptions, "timeoutMs" | "maxAttempts">,
): Client {
  const ca = place.tlsFolder === null ? undefined : readFileSync(caFile(place.tlsFolder), "utf8");
  return createClient({ endpoints: servers.map((index) => apiUrl(place, index)), ca, ...limits });
}

/** Waits until this datacenter responds at all. */
export async function untilResponds(place: DatacenterPlace, waiting: Waiting): Promise<void> {
  await ofEach(
    place,
    async (client) =>
      void (await until(waiting, async () => (await client.raw("/healthz")).status === 200)),
  );
}

/** Waits until the datacenter itself reports the wanted status, and all its servers are ready. */
export async function untilSettled(
  place: DatacenterPlace,
  goal: "active" | "learning",
  voters: readonly string[],
  waiting: Waiting,
): Promise<void> {
  await ofEach(place, async (client) => {
    await until(waiting, async () => {
      const cluster = await client.cluster();
      const { status } = cluster.replica;
      const there =
        goal === "learning" ? ["learning", "active"].includes(status) : status === "active";
      const missing = there
        ? voters.filter(
            (name) =>
              !cluster.replicas.some((each) => each.name === name && each.status === "active"),
          )
        : [];
      waiting.say(
        place.number,
        missing.length === 0 ? status : `${status}, waits for ${missing.join(", ")}`,
      );
      if (!there || missing.length > 0) return false;
      await client.raw(goal === "active" ? "/readyz" : "/readyz?for=reads");
      return true;
    });
  });
  waiting.say(place.number, goal === "active" ? "ready" : "follows");
}

async function ofEach(
  place: DatacenterPlace,
  act: (client: Client) => Promise<void>,
): Promise<void> {
  await Promise.all(
    place.servers.map(async (_, index) => {
      const client = clientOf(place, [index], { timeoutMs: 2_000, maxAttempts: 1 });
      try {
        await act(client);
      } catch (error) {
        throw error instanceof CommandError
          ? new CommandError(`${place.name}: ${error.message}`, error.exitCode, { cause: error })
          : error;
      } finally {
        await client.close();
      }
    }),
  );
}

function has(cluster: ClusterResponse, name: string): boolean {
  return cluster.replicas.some((each) => each.name === name);
}

/**
 * Polls `check` until it returns true.
 * @throws CommandError on timeout, with the last error that `check` threw
 */
export async function until(
  waiting: Pick<Waiting, "deadlineMs" | "signal">,
  check: () => Promise<boolean>,
): Promise<void> {
  let reason = "";
  for (;;) {
    waiting.signal.throwIfAborted();
    try {
      if (await check()) return;
      reason = "";
    } catch (error) {
      if (error instanceof CommandError) throw error;
      if (!(error instanceof RequestError)) throw error;
      reason = error.message;
    }
    if (performance.now() > waiting.deadlineMs)
      throw new CommandError(`not ready in time${reason === "" ? "" : `: ${reason}`}`);
    await sleep(pollMs);
  }
}
