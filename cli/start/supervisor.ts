/**
 * The policy of `epoxy start`: when the server and the worker are restarted, and in which order
 * they stop. It does no I/O itself.
 */

import { type Backoff, backoffMs } from "../../lib/retry/backoff.ts";
import type { Clock, Logger } from "../../proposals/ports.ts";
import { type FromChild, ROLES, type Role, type ToChild } from "./messages.ts";

const RESTART_BACKOFF: Backoff = { firstMs: 500, maxMs: 10_000 };
/** A child that has run this long after its start is restarted with the shortest backoff again. */
const STABLE_MS = 30_000;
/**
 * The time for a graceful shutdown, before SIGKILL. A server or worker bounds its own shutdown to
 * less than this.
 */
const STOP_MS = 18_000;

export type Child = {
  readonly pid: number | undefined;
  send(message: ToChild): void;
  kill(): void;
};
export type ChildEvents = { onMessage(message: FromChild): void; onExit(how: string): void };

export type SupervisorDeps = {
  readonly spawn: (role: Role, events: ChildEvents) => Child;
  readonly clock: Pick<Clock, "monotonicMs" | "after">;
  readonly log: Logger;
  readonly shutdownDelayMs: number;
};

export type Supervisor = {
  reload(): void;
  /**
   * The first call starts the shutdown delay, the second ends it, and the third kills the children.
   */
  stop(): void;
  /**
   * Resolves when all children have exited: with the cause of a failure, or with null after a
   * graceful shutdown.
   */
  readonly ended: Promise<string | null>;
};

/** The state of one role, across restarts. */
type Slot = {
  readonly role: Role;
  child: Child | null;
  /** When the current child reported its start; null before that. */
  startedMs: number | null;
  hasEverStarted: boolean;
  /** The restarts since the child last ran for `STABLE_MS`. */
  restarts: number;
  cancelRestart: () => void;
};
type Failure = Extract<FromChild, { kind: "failed" }>;

export function supervise(deps: SupervisorDeps): Supervisor {
  const { clock, log, shutdownDelayMs } = deps;
  const slots = ROLES.map(newSlot);
  const [server] = slots as [Slot];
  let phase: "running" | "draining" | "stopping" = "running";
  let cause: string | null = null;
  let cancelTimer = () => {};
  let resolve: (cause: string | null) => void;
  const ended = new Promise<string | null>((given) => {
    resolve = given;
  });

  function onExit(slot: Slot, how: string, failure: Failure | null): void {
    if (phase !== "running")
      return slot === server && phase === "draining" ? stopChildren() : endIfStopped();
    // A worker that cannot be restarted, such as after a wrong edit of the config file, must not
    // take a working server down.
    if (failure?.isPermanent && (slot === server || !slot.hasEverStarted)) {
      cause = `the ${slot.role} cannot start: ${failure.cause}`;
      stopChildren();
    } else restartLater(deps, slot, failure?.cause ?? how, () => launch(deps, slot, onExit));
  }

  function enter(next: typeof phase, timeoutMs: number, onTimeout: () => void): void {
    phase = next;
    for (const slot of slots) slot.cancelRestart();
    cancelTimer();
    cancelTimer = clock.after(timeoutMs, onTimeout);
  }

  function stopChildren(): void {
    enter("stopping", STOP_MS, killChildren);
    for (const { child } of slots) child?.send("stop");
    endIfStopped();
  }

  function killChildren(): void {
    for (const { role, child } of slots.filter(({ child }) => child !== null)) {
      log.warn({ child: role, childPid: child?.pid }, `the ${role} has not stopped, and is killed`);
      cause ??= `the ${role} was killed before it had shut down`;
      child?.kill();
    }
  }

  function endIfStopped(): void {
    if (slots.some(({ child }) => child !== null)) return;
    cancelTimer();
    resolve(cause);
  }

  for (const slot of slots) launch(deps, slot, onExit);
  return {
    ended,
    reload() {
      for (const { child } of slots) child?.send("reload");
    },
    stop() {
      if (phase === "stopping") return killChildren();
      if (
        phase === "draining" ||
        shutdownDelayMs === 0 ||
        server.child === null ||
        server.startedMs === null
      )
        return stopChildren();
      // The worker runs during the delay, because the server still accepts membership changes.
      enter("draining", shutdownDelayMs, stopChildren);
      server.child.send("drain");
    },
  };
}

function newSlot(role: Role): Slot {
  return {
    role,
    child: null,
    startedMs: null,
    hasEverStarted: false,
    restarts: 0,
    cancelRestart: () => {},
  };
}

function launch(
  { spawn, clock, log }: SupervisorDeps,
  slot: Slot,
  onExit: (slot: Slot, how: string, failure: Failure | null) => void,
): void {
  let failure: Failure | null = null;
  slot.startedMs = null;
  slot.child = spawn(slot.role, {
    onMessage(message) {
      if (message.kind === "failed") failure = message;
      else {
        slot.startedMs = clock.monotonicMs();
        slot.hasEverStarted = true;
      }
    },
    onExit(how) {
      slot.child = null;
      onExit(slot, how, failure);
    },
  });
  log.info({ child: slot.role, childPid: slot.child.pid }, `the ${slot.role} is starting`);
}

/**
 * Exponential backoff. There is no limit on restarts, because the store may be down for a long
 * time.
 */
function restartLater(
  { clock, log }: SupervisorDeps,
  slot: Slot,
  cause: string,
  restart: () => void,
): void {
  if (slot.startedMs !== null && clock.monotonicMs() - slot.startedMs >= STABLE_MS)
    slot.restarts = 0;
  const restartInMs = backoffMs(RESTART_BACKOFF, slot.restarts++);
  log.error(
    { child: slot.role, error: cause, restartInMs },
    `the ${slot.role} has exited, and will be restarted`,
  );
  slot.cancelRestart = clock.after(restartInMs, restart);
}
