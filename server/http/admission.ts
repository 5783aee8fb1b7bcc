/**
 * Admission control. An overloaded server sheds some requests at once, instead of serving all of
 * them too late.
 */

import { quantity } from "../../lib/input/quantity.ts";
import type { ListInput } from "../../proposals/api.ts";
import type { Clock } from "../../proposals/ports.ts";
import { createSemaphore } from "../../proposals/semaphore.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import type { Guard } from "../access/guards.ts";
import { type Refusal, sendError } from "./errors.ts";
import { createResponseBudget, type ResponseBudget, tooManyResponses } from "./response-budget.ts";

/**
 * "cheap": the request needs only this datacenter's store. "shared": it also needs other
 * datacenters. "renewal": it renews a lease. Renewals share instances, so shedding them would save
 * little, and would end locks that are held (LEASES 13a).
 */
export type Cost = "cheap" | "shared" | "renewal";
export type Admission = {
  /** Why a request would be refused now; null when it would be admitted. */
  refusal(cost: Cost): Refusal | null;
  /**
   * @param about.commands how many commands the request has, including the checks and commands of
   *   its transactions; 1 unless given
   * @throws EpoxyError overloaded, before the work begins, with details.retryAfterSeconds
   */
  run<T>(
    work: () => Promise<T>,
    about?: { readonly cost?: Cost; readonly commands?: number },
  ): Promise<T>;
  /**
   * Admits cheap work that reads a page from the store. Each page may load megabytes, so only a few
   * run at once.
   * @throws as `run`, and also after a long wait for its turn
   */
  readPage<T>(work: () => Promise<T>): Promise<T>;
  /**
   * Admits a list in either mode. A linearizable one is shared work only until it has passed its
   * barrier, so that no write is shed for the pages that wait for their turn.
   * @throws as `readPage`
   */
  list<Input extends Pick<ListInput, "read" | "admitPage">, T>(
    input: Input,
    work: (admitted: Input) => Promise<T>,
  ): Promise<T>;
  readonly responses: ResponseBudget;
};

export type AdmissionInput = {
  readonly clock: Pick<Clock, "monotonicMs" | "busyShare">;
  /**
   * The maximum number of requests in flight of each cost, so that a backlog of writes leaves room
   * for renewals and local reads.
   */
  readonly inFlightMax: number;
  /** With fewer commands in flight, none is refused for its queueing delay. */
  readonly inFlightMin: number;
  /** A command is refused when its expected queueing delay exceeds this. */
  readonly waitMaxMs: number;
  /**
   * No load is shed below this event loop utilization. The delay then comes from the network, a
   * voter or a reconfiguration.
   */
  readonly busyFromShare: number;
  readonly responsesBytesMax: number;
  /** Awaited when a page's turn has come. */
  readonly beforePage?: () => Promise<void> | undefined;
};

const SLOT_MS = 100;
/** Throughput is measured over this many slots. */
const THROUGHPUT_SLOTS = 10;
/** A queue that exists for fewer slots than this is a burst. */
const STANDING_SLOTS = 4;
const RETRY_AFTER_MAX_SECONDS = 10;
const PAGES_AT_ONCE = 32;
/** A longer queue would end in timeouts, which look like a lost quorum. */
const PAGE_WAIT_MS_MAX = fixedLimits.timeoutDefaultMs / 2;

/**
 * Measures the standing queue, as CoDel does (RFC 8289): the minimum number of commands in flight
 * during the last 0.4 s. With the throughput of the last second, Little's law gives the queueing
 * delay of the next command. A burst is not a standing queue: all its requests are admitted, and so
 * is every request within the next 0.4 s.
 */
export function createAdmission({
  clock,
  inFlightMax,
  inFlightMin,
  waitMaxMs,
  busyFromShare,
  responsesBytesMax,
  beforePage,
}: AdmissionInput): Admission {
  const completed = createWindow(THROUGHPUT_SLOTS, (a, b) => a + b);
  const fewest = createWindow(STANDING_SLOTS, Math.min);
  const inFlight = { requests: { cheap: 0, shared: 0, renewal: 0 }, commands: 0 };
  const pages = createSemaphore(PAGES_AT_ONCE);

  function change(by: 1 | -1, cost: Cost, commands: number): void {
    const nowMs = clock.monotonicMs();
    const before = inFlight.commands;
    inFlight.requests[cost] += by;
    inFlight.commands += by * commands;
    fewest.add(nowMs, Math.min(before, inFlight.commands));
    if (by === -1 && commands > 0) completed.add(nowMs, commands);
  }

  function waitMs(): number {
    const nowMs = clock.monotonicMs();
    const slots = completed.slotsOf(nowMs);
    // Shortly after an idle period there are too few responses to estimate the throughput.
    if (slots < STANDING_SLOTS) return 0;
    const standing = Math.min(inFlight.commands, fewest.of(nowMs) ?? inFlight.commands);
    return (standing * slots * SLOT_MS) / (completed.of(nowMs) ?? 1);
  }

  function refusal(cost: Cost): Refusal | null {
    const { commands } = inFlight;
    const requests = inFlight.requests[cost];
    if (commands < inFlightMin && requests < inFlightMax) return null;
    const ms = waitMs();
    if (requests >= inFlightMax)
      return overloaded(
        `${quantity(inFlightMax, "request is", "requests are")} in flight here already`,
        ms,
      );
    if (cost !== "shared" || ms <= waitMaxMs || clock.busyShare() < busyFromShare) return null;
    return overloaded(
      `this server is too busy: ${quantity(commands, "command is", "commands are")} in flight, which will take about ${Math.round(ms)} ms`,
      ms,
    );
  }

  const run: Admission["run"] = async (work, { cost = "shared", commands = 1 } = {}) => {
    const refused = refusal(cost);
    if (refused !== null) throw new EpoxyError(refused.code, refused.message, refused.details);
    // Cheap requests and renewals do not wait behind the writes, so they say nothing about that
    // queue.
    const counted = cost === "shared" ? commands : 0;
    change(1, cost, counted);
    try {
      return await work();
    } finally {
      change(-1, cost, counted);
    }
  };

  function inTurn<T>(work: () => Promise<T>): Promise<T> {
    const queuedMs = clock.monotonicMs();
    return pages.withPermit(async () => {
      await beforePage?.();
      if (clock.monotonicMs() - queuedMs > PAGE_WAIT_MS_MAX) throw tooManyResponses();
      return work();
    });
  }

  const readPage: Admission["readPage"] = (work) => run(() => inTurn(work), { cost: "cheap" });

  const list: Admission["list"] = async (input, work) => {
    if (input.read === "local") return readPage(() => work(input));
    const { listing } = await run(async () => {
      let pass = (): void => {};
      const barrier = new Promise<void>((resolve) => (pass = resolve));
      const admitPage: ListInput["admitPage"] = (load) => {
        pass();
        return readPage(load);
      };
      const listing = work({ ...input, admitPage });
      await Promise.race([barrier, listing]);
      return { listing };
    });
    return listing;
  };

  return { refusal, run, readPage, list, responses: createResponseBudget(responsesBytesMax) };
}

/**
 * Sheds load before the body is read. An overloaded server refuses many requests, so each refusal
 * must be cheap. Applies to routes with `cost` in their config.
 */
export function shedLoad(admission: Admission): Guard {
  return (request, reply, { cost }) => {
    const refused = cost === undefined ? null : admission.refusal(cost(request.originalUrl));
    return refused === null ? undefined : sendError(reply, refused);
  };
}

function overloaded(message: string, waitMs: number): Refusal {
  const retryAfterSeconds = Math.min(
    RETRY_AFTER_MAX_SECONDS,
    Math.max(1, Math.ceil(waitMs / 1_000)),
  );
  return {
    code: "overloaded",
    message: `${message}; nothing was proposed`,
    details: { retryAfterSeconds },
  };
}

/** A sliding window that aggregates the values added in the last `slotCount` slots. */
function createWindow(slotCount: number, combine: (a: number, b: number) => number) {
  const slots: { readonly index: number; value: number }[] = [];
  const indexAt = (nowMs: number) => {
    const index = Math.floor(nowMs / SLOT_MS);
    while (slots.length > 0 && (slots[0]?.index ?? index) <= index - slotCount) slots.shift();
    return index;
  };
  return {
    add(nowMs: number, value: number): void {
      const index = indexAt(nowMs);
      const last = slots.at(-1);
      if (last?.index === index) last.value = combine(last.value, value);
      else slots.push({ index, value });
    },
    /** Slots from the first one with a number until now; 0 when there is none. */
    slotsOf(nowMs: number): number {
      const index = indexAt(nowMs);
      return index + 1 - (slots[0]?.index ?? index + 1);
    },
    /** undefined when nothing was added. */
    of(nowMs: number): number | undefined {
      indexAt(nowMs);
      let all: number | undefined;
      for (const { value } of slots) all = all === undefined ? value : combine(all, value);
      return all;
    },
  };
}
