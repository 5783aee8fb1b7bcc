/**
 * The client workload: every kind of command on a few keys, some of them hot, with retries at other
 * datacenters.
 */

import { timestampHour } from "../protocol/conflict.ts";
import { EpoxyError } from "../protocol/errors.ts";
import type { Bytes, Command, InstanceId, Key, SimpleCommand } from "../protocol/types.ts";
import { type Process, running, type SimDatacenter } from "./datacenter.ts";
import type { ClientRequest, Operation } from "./history.ts";
import type { Rng } from "./random.ts";
import { short } from "./trace.ts";
import { pause, violate, type World, within } from "./world.ts";

export type Workload = {
  readonly operations: number;
  readonly clients: number;
  readonly keys: number;
  /** The mean think time between two operations of a client. */
  readonly restMs: number;
  /** The share of proposals with an idempotency key. */
  readonly idempotent: number;
  readonly timeoutMs: number;
  /**
   * The size of one value in every fourth request. One large value per request keeps it within the
   * request size limit.
   */
  readonly valueBytes: number;
  /**
   * Whether tombstones are purged. Versions are then unpredictable, so conditions do not use them.
   */
  readonly purgesTombstones: boolean;
};

export type ClientDeps = {
  readonly world: World;
  readonly datacenters: () => readonly SimDatacenter[];
  readonly workload: Workload;
  readonly history: Operation[];
};

export type Clients = {
  /** Whether all operations have been sent and have finished. */
  isDone(): boolean;
  /** Starts no further operations. */
  stop(): void;
  /** Sends one extra operation, outside the workload. */
  request(
    client: number,
    datacenter: SimDatacenter,
    request: ClientRequest,
  ): Promise<Operation | null>;
};

const LEAST_REST_MS = 0.001;
/**
 * Some retries are so late that hours of idempotency records have been closed since the first
 * attempt.
 */
const LATE_MS = 12_000;
/**
 * Simulated hours pass in one jump. For this long afterwards, a datacenter may still go by its
 * peers' earlier heartbeats.
 */
const TIME_REFRESH_MS = 5_000;

export function startClients(deps: ClientDeps): Clients {
  const { world, workload, history } = deps;
  const rng = world.rng.fork("clients");
  let begun = 0;
  let requests = 0;
  let refused = 0;
  let inFlight = 0;

  /** Returns null, without sending anything, if the datacenter has no running server. */
  async function send(
    client: number,
    datacenter: SimDatacenter,
    request: ClientRequest,
  ): Promise<Operation | null> {
    const servers = running(datacenter);
    if (servers.length === 0) return null;
    const operation: Operation = {
      number: history.length,
      client,
      datacenter: datacenter.number,
      request,
      startMs: world.schedule.nowMs(),
      endMs: null,
      response: { kind: "unknown" },
    };
    history.push(operation);
    world.trace.line(
      [],
      () =>
        `client ${client} sends to ${datacenter.number}: #${operation.number} ${short(request)}`,
    );
    await call(deps, rng.pick(servers), operation);
    world.trace.mix(operation.response.kind, client, operation.number);
    world.trace.line(
      [],
      () => `client ${client} receives #${operation.number}: ${short(operation.response)}`,
    );
    return operation;
  }

  async function live(client: number): Promise<void> {
    const clientRng = rng.fork(`client ${client}`);
    const keyRng = rng.fork(`keys of client ${client}`);
    while (begun < workload.operations && world.violation === null) {
      begun++;
      inFlight++;
      const number = ++requests;
      const home = clientRng.chance(0.8)
        ? deps.datacenters()[client % deps.datacenters().length]
        : clientRng.pick(deps.datacenters());
      const request = nameHour(deps, keyRng, drawRequest(clientRng, workload, number));
      let operation = home === undefined ? null : await send(client, home, request);
      // A retry at another datacenter must get the results of the first attempt. Reads can always
      // be retried.
      for (
        let attempts = 0;
        attempts < 3 &&
        request.kind === "propose" &&
        request.idempotencyKey !== null &&
        // Sometimes retry a request that succeeded too: it must get the same response.
        (operation?.response.kind !== "done" || clientRng.chance(0.2));
        attempts++
      ) {
        world.coverage.count("idempotency key", "retried");
        await pause(world, clientRng.next() * (keyRng.chance(0.1) ? LATE_MS : 500));
        operation = await send(client, clientRng.pick(deps.datacenters()), request);
      }
      // A list at any datacenter must include every write that was acknowledged before it.
      if (operation?.response.kind === "done" && clientRng.chance(0.4))
        await send(client, clientRng.pick(deps.datacenters()), drawList(clientRng, workload));
      // Replace a bounded number of rejected operations. Otherwise fast rejections would use up the
      // workload and end the faults early.
      const isRefused = operation === null || operation.response.kind === "refused";
      if (isRefused && refused++ < 2 * workload.operations) begun--;
      inFlight--;
      await pause(
        world,
        LEAST_REST_MS +
          clientRng.next() * 2 * workload.restMs +
          (isRefused ? 100 + clientRng.next() * 400 : 0),
      );
    }
  }
  for (let client = 0; client < workload.clients; client++) void live(client);
  const stop = () => {
    begun = Number.POSITIVE_INFINITY;
  };
  return { isDone: () => begun >= workload.operations && inFlight === 0, stop, request: send };
}

async function call(
  { world, workload }: ClientDeps,
  process: Process,
  operation: Operation,
): Promise<void> {
  const { request } = operation;
  const { replica } = process;
  const { timeoutMs } = workload;
  const startMs = world.schedule.nowMs();
  const refuseOld = (ids: readonly InstanceId[]) => {
    operation.response = { kind: "refused", code: "idempotencyKeyExpired" };
    world.coverage.count("idempotency key", "hour over");
    const timeFetchedMs = request.kind === "propose" ? request.timeFetchedMs : undefined;
    const isNew = world.hoursPassedAtMs < (timeFetchedMs ?? startMs) - TIME_REFRESH_MS;
    if (isNew)
      violate(world, "I13", `a new request was refused as too old: #${operation.number}`, ids);
  };
  try {
    if (request.kind === "read") {
      const state = await within(
        world,
        timeoutMs * 1.5,
        replica.read(request.key, "linearizable", timeoutMs),
      );
      if (state !== null) operation.response = { kind: "read", state };
    } else if (request.kind === "list") {
      const listing = replica.list({ ...request, delimiter: "", read: "linearizable", timeoutMs });
      const page = await within(world, timeoutMs * 1.5, listing);
      if (page !== null) operation.response = { kind: "listed", page };
    } else {
      const { commands, idempotencyKey } = request;
      const response = await within(
        world,
        timeoutMs * 1.5,
        replica.propose({ commands, idempotencyKey, timeoutMs }),
      );
      if (response?.outcome.kind === "idempotencyKeyExpired") refuseOld([response.instance]);
      else if (response !== null) operation.response = { kind: "done", outcome: response.outcome };
      if (response !== null)
        operation.acknowledged = { server: process.name, instance: response.instance };
    }
  } catch (error) {
    if (error instanceof EpoxyError && error.details["reason"] === "needsVoter")
      world.coverage.count("learner", "sent to a voter");
    if (!(error instanceof EpoxyError))
      violate(world, "crash", `a client got ${error instanceof Error ? error.stack : error}`);
    else if (error.code === "idempotencyKeyExpired") refuseOld([]);
    else if (error.status === 503 || error.status === 429 || error.status === 507)
      operation.response = { kind: "refused", code: error.code };
    else if (error.code !== "outcomeUnknown")
      violate(world, "crash", `a client got ${error.code}: ${error.message}`);
  }
  // An operation with an unknown outcome has no end time.
  if (operation.response.kind !== "unknown") operation.endMs = world.schedule.nowMs();
}

export function keyByNumber(number: number): Key {
  return `k${number}` as Key;
}

/**
 * Counters and plain values use separate keys, except for an occasional add to a key that is not a
 * counter.
 */
function drawRequest(rng: Rng, workload: Workload, number: number): ClientRequest {
  if (rng.chance(0.22)) return { kind: "read", key: drawKey(rng, workload, rng.chance(0.3)) };
  const count = rng.chance(0.12) ? rng.between(2, 4) : 1;
  const commands = Array.from({ length: count }, (_, i) =>
    drawCommand(rng, workload, `${number}.${i}`),
  );
  return {
    kind: "propose",
    commands,
    idempotencyKey: rng.chance(workload.idempotent) ? `i${number}` : null,
  };
}

/**
 * Prefixes half of the idempotency keys with the hour that a server reports, as the client library
 * does.
 */
function nameHour(
  { world, datacenters }: ClientDeps,
  rng: Rng,
  request: ClientRequest,
): ClientRequest {
  if (request.kind !== "propose" || request.idempotencyKey === null || rng.chance(0.5))
    return request;
  const servers = datacenters().flatMap((datacenter) => running(datacenter));
  const nowMs = servers.length === 0 ? null : rng.pick(servers).replica.time();
  if (nowMs === null) return request;
  world.coverage.count("idempotency key", "names its hour");
  return {
    ...request,
    idempotencyKey: `${timestampHour(nowMs)}\t${request.idempotencyKey}`,
    timeFetchedMs: world.schedule.nowMs(),
  };
}

export function drawList(rng: Rng, { keys }: Workload): Extract<ClientRequest, { kind: "list" }> {
  const after = rng.chance(0.2) ? keyByNumber(rng.between(1, keys)) : null;
  return { kind: "list", prefix: rng.pick(["k", "c", ""]), after, limit: rng.pick([2, 100]) };
}

/** A fifth of the keys are hot and get most of the requests. */
export function drawKey(rng: Rng, { keys }: Workload, counter: boolean): Key {
  const hot = Math.max(1, Math.floor(keys / 5));
  const number = rng.chance(0.7) ? rng.between(1, hot) : rng.between(1, keys);
  return counter ? (`c${number}` as Key) : keyByNumber(number);
}

function drawCommand(rng: Rng, workload: Workload, value: string): Command {
  if (!rng.chance(0.12)) return drawSimple(rng, workload, value);
  const commands = Array.from({ length: rng.between(1, 3) }, (_, i) =>
    drawSimple(rng, workload, `${value}.${i}`),
  );
  const checks = Array.from({ length: rng.between(0, 2) }, () => ({
    key: drawKey(rng, workload, false),
    expect: drawExpectation(rng, workload),
  }));
  return { kind: "txn", checks, commands };
}

/** An `addWithin` is drawn as a variant of `add`, and holders.ts sends `attach`. */
type DrawnKind = Exclude<SimpleCommand["kind"], "addWithin" | "attach">;

function drawSimple(rng: Rng, workload: Workload, value: string): SimpleCommand {
  const key = drawKey(rng, workload, false);
  const kind = rng.weighted<DrawnKind>({
    set: 30,
    checkAndSet: 25,
    delete: workload.purgesTombstones ? 24 : 8,
    add: 22,
    get: 15,
  });
  switch (kind) {
    case "set":
      return { kind, key, value: bytes(value, workload) };
    case "checkAndSet":
      return {
        kind,
        key,
        expect: drawExpectation(rng, workload),
        newValue: rng.chance(0.1) ? null : bytes(value, workload),
      };
    case "delete":
      return { kind, key };
    case "add": {
      const most = 2n * deltaOf(value);
      const add = {
        key: drawKey(rng, workload, rng.chance(0.97)),
        delta: deltaOf(value) * (rng.chance(0.3) ? -1n : 1n),
      };
      // The limits are tight enough to be hit often.
      return rng.chance(0.3)
        ? { kind: "addWithin", ...add, min: -most, max: most }
        : { kind, ...add };
    }
    case "get":
      return { kind, key: drawKey(rng, workload, rng.chance(0.3)) };
  }
}

/**
 * A unique delta, so that one add executed twice cannot pass for two adds.
 * @param value like `12.0` or, in a transaction, `12.0.1`
 */
function deltaOf(value: string): bigint {
  const [number = 0, command = 0, inner = -1] = value.split(".").map(Number);
  return BigInt(number * 100 + command * 10 + inner + 2);
}

/** Conditions are loose enough that many succeed. */
function drawExpectation(
  rng: Rng,
  workload: Workload,
): Extract<SimpleCommand, { kind: "checkAndSet" }>["expect"] {
  if (rng.chance(0.1)) return { kind: "listed", isListed: false, values: [null], versions: [] };
  if (rng.chance(0.6) && !workload.purgesTombstones)
    return { kind: "version", version: rng.between(0, 12) };
  return { kind: "oneOf", values: [null, bytes(`${rng.between(1, 200)}.0`, workload)] };
}

function bytes(text: string, { valueBytes }: Workload): Bytes {
  const isLarge = /^\d+\.0$/.test(text) && Number.parseInt(text, 10) % 4 === 0;
  return new TextEncoder().encode(isLarge ? text.padEnd(valueBytes) : text);
}
