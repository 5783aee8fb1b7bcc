/** The effects of one request for a lock: its proposals, its wait and its audit line. */
import type { FastifyReply, FastifyRequest } from "fastify";
import type { ProposeResult } from "../../proposals/api.ts";
import { createStop } from "../../proposals/stop.ts";
import { createTimeline, during, enter } from "../../proposals/timeline.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import type { Command, LeaseId } from "../../protocol/types.ts";
import type { Admission } from "../http/admission.ts";
import type { AuditedKey } from "../http/audit.ts";
import { idempotencyKeyOf, timeoutOf } from "../http/request-headers.ts";
import type { WriteDeps } from "../http/usage.ts";
import type { Write } from "../http/write-limit.ts";
import { limitIn } from "../locks/keys.ts";
import type { Queue, Queues } from "../locks/queue.ts";
import type { Step } from "../locks/steps.ts";
import { traceOf } from "../telemetry/trace.ts";
import { describeCommands } from "./audit-commands.ts";
import { firstInstance } from "./repeated.ts";
import type { Watching } from "./watch/watch.ts";

export type LockDeps = WriteDeps &
  Pick<Watching, "admit"> & { readonly admission: Admission; readonly queues: Queues };
export type Call = ReturnType<typeof createCall>;
type Won = { readonly version: number; readonly slot?: number; readonly slotVersion?: number };

/** The rest of the timeout is for a proposal that has begun, and for the response. */
const WAIT_SHARE = 0.75;
const JWT_CHECK_MS = 250;

export function createCall(deps: LockDeps, queue: Queue, reply: FastifyReply) {
  const { clock, replica } = deps;
  const { request } = reply;
  const { audit, permissions, headers, timeline } = request;
  const [timeoutMs, beganMs] = [timeoutOf(headers), clock.monotonicMs()];
  const untilMs = (ms: number) => beganMs + ms - clock.monotonicMs();
  const { state, write } = createWriter(deps, queue, request, () => untilMs(timeoutMs));
  const stop = createStop();
  reply.raw.once("close", stop.abort);
  if (reply.raw.destroyed) stop.abort();
  const leftMs = (waitMs = timeoutMs) =>
    stop.signal.aborted || permissions.jwt?.isValid() === false
      ? 0
      : untilMs(Math.min(waitMs, WAIT_SHARE * timeoutMs));
  let leave: (() => void) | undefined;
  /** `catchUp` may run beside the grant, so its time counts only while the request awaits it. */
  const catchingUp = createTimeline();

  return {
    state,
    timeoutMs,
    leftMs,
    end: () => leave?.(),
    awaitStore: <T>(reading: Promise<T>) => during(clock, timeline, "store", reading),
    awaitCatchUp: (begun: Promise<void>) => during(clock, timeline, catchingUp, begun),
    /** Lets this datacenter catch up. A held lock does not wait for the writes to other keys. */
    async catchUp(): Promise<void> {
      const barrier = createTimeline();
      const all = replica.awaitAllWrites(timeoutMs / 2, barrier);
      // It is awaited below if it is needed.
      all.catch(() => undefined);
      const { name } = queue.view();
      const { value } = await replica.read(
        name,
        "linearizable",
        timeoutMs / 2,
        undefined,
        catchingUp,
      );
      enter(clock, catchingUp, barrier);
      if (value === null || limitIn(value) !== null) await all;
    },
    wait(lease: LeaseId, waitMs: number): Promise<void> {
      // A refused head would delay everybody, so each entry may have one request beyond the limit.
      leave ??= deps.admit(permissions, stop, !!queue.entryOf(lease) && !queue.isWaiting(lease));
      const ms = Math.min(leftMs(waitMs), permissions.jwt ? JWT_CHECK_MS : timeoutMs);
      return during(clock, timeline, "lock", queue.wait(lease, ms, stop.signal));
    },
    async propose(lease: LeaseId, step: Step): Promise<void> {
      // A waiter pays to enter the queue. Refusing a later step would stall those behind it.
      const isFree = () =>
        queue.refresh().then(() => (queue.entryOf(lease) ?? queue.slotOf(lease)) !== undefined);
      const input = { commands: step.commands, idempotencyKey: null, trace: traceOf(headers) };
      await write(step, { ...input, isFree }, (ms) =>
        replica.propose({ ...input, timeoutMs: ms, timeline }),
      );
    },
    /** The first step shares the grant's entry. A retry gets its lease, and repeats no step. */
    async grant(ttlMs: number, stepOf: (lease: LeaseId) => Step | null): Promise<LeaseId> {
      const idempotencyKey = idempotencyKeyOf(headers, permissions);
      const drawn = await replica.drawLeaseId();
      const step = stepOf(drawn) ?? { commands: [] };
      const identity: Command[] = [{ kind: "grantLease", lease: drawn, ttlMs }];
      const commands = [...identity, ...step.commands];
      const granted = await write(step, { commands, identity, idempotencyKey }, async (ms) => {
        const along = { lease: drawn, commands: step.commands };
        const input = { ttlMs, along, idempotencyKey, timeoutMs: ms, trace: traceOf(headers) };
        const { lease, instance, results } = await replica.grantLease({ ...input, timeline });
        audit?.note({ target: lease });
        if (lease === drawn) return { lease, instance, outcome: { kind: "results", results } };
        audit?.note({ first: await firstInstance(deps, idempotencyKey ?? "", instance) });
        // The recorded results belong to another step, so they must not give a token.
        return { lease, instance, outcome: { kind: "results", results: [] } };
      });
      return granted.lease;
    },
  };
}

function createWriter(deps: LockDeps, queue: Queue, request: FastifyRequest, leftMs: () => number) {
  const { audit, permissions } = request;
  /** `won`: what a transaction of this very request has acquired. */
  const state = { hasProposed: false, hasTried: false, won: null as Won | null };
  const written: AuditedKey[] = [];
  const noteKeys = (pending: readonly Command[]) => {
    const keys = [...written, ...(describeCommands(pending).keys ?? [])];
    audit?.note({ keys: keys.length > 0 ? keys : [{ key: queue.view().name, action: "check" }] });
  };

  async function write<T extends Pick<ProposeResult, "instance" | "outcome">>(
    { commands, taking, wins }: Step,
    input: Omit<Write, "timeoutMs">,
    send: (timeoutMs: number) => Promise<T>,
  ): Promise<T> {
    // If the outcome stays unknown, the line names all that may have been written.
    if (audit) noteKeys(commands);
    audit?.note({ isRead: false });
    audit?.admit();
    if (taking) queue.reserved.add(taking);
    try {
      const timeoutMs = Math.max(1, leftMs());
      const sent = await deps.admission.run(() =>
        deps.usage.write(permissions, { ...input, timeoutMs }, () => send(timeoutMs)),
      );
      request.instance = sent.instance;
      state.hasProposed = true;
      state.hasTried ||= commands.length > 0;
      const results = sent.outcome.kind === "results" ? sent.outcome.results : [];
      for (const [i, result] of results.entries())
        if (audit && result.kind === "txn")
          written.push(...(describeCommands(commands.slice(i, i + 1), [result]).keys ?? []));
      if (audit) noteKeys([]);
      if (results.some(({ kind }) => kind === "leaseNotFound")) throw leaseEndedError();
      const last = results.at(-1);
      const [name, slot] = last?.kind === "txn" ? last.results : [];
      if (wins !== undefined && name?.kind === "written") {
        const slotVersion = wins.version ?? (slot?.kind === "written" ? slot.version : 0);
        const ofSlot = wins.slot && { slot: Number(wins.slot.slice(-3)), slotVersion };
        state.won = { version: name.version, ...ofSlot };
        // The next call must not choose this slot once it is no longer reserved.
        if (wins.slot === undefined) return sent;
      }
      // A tombstone that the view still has may have been purged.
      enter(deps.clock, request.timeline, "store");
      await queue.refresh(results.some((r) => r.kind === "checkFailed" && r.version === 0));
      return sent;
    } catch (error) {
      if (audit && state.hasProposed && isRefusal(error)) noteKeys([]);
      throw error;
    } finally {
      enter(deps.clock, request.timeline, null);
      if (taking) queue.reserved.delete(taking);
    }
  }
  return { state, write };
}

/** Whether the error tells the client that nothing was proposed. */
export const isRefusal = (error: unknown): error is EpoxyError =>
  error instanceof EpoxyError && [429, 503, 507].includes(error.status);

export const leaseEndedError = () =>
  new EpoxyError("leaseNotFound", "the lease has ended or predates a restore: grant another one");
