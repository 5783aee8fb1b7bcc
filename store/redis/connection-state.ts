/**
 * The state of the sender's connection to Redis. ioredis and Redis decide the order of events, so
 * every event is legal in every state, and is ignored where it no longer matters. The table only
 * restricts how this code responds.
 */
import { assert } from "../../protocol/assert.ts";
import { assertTransition, type Transitions } from "../transitions.ts";
import { describeError } from "./errors.ts";
import type { RedisStoreOptions } from "./options.ts";

const LOST =
  'holds less than it has acknowledged, because its disk was emptied or put back to an older state: see docs/operating/recovery.md, "Lost disk"';
const OUTDATED =
  "has later writes of this process than the process itself knows, because the process was put back from a snapshot: restart this process";

/** `session` numbers the connections, so that a late result is not taken for a newer one's. */
export type ConnectionState =
  /** There is no connection. ioredis retries with a backoff. */
  | { readonly kind: "connecting" }
  /** The handshake is running. */
  | { readonly kind: "checking"; readonly session: number }
  /** The handshake waits for Redis to load its data from disk. */
  | { readonly kind: "loading"; readonly session: number }
  /** The only state in which batches and reads are sent. */
  | { readonly kind: "connected"; readonly session: number }
  /** Redis lacks acknowledged writes. The next connection is checked again. */
  | { readonly kind: "rolledBack" }
  /**
   * This process was restored from a snapshot. Its next batches would reuse numbers, and get the
   * outcomes of other batches, so only a restart helps.
   */
  | { readonly kind: "outdated" }
  | { readonly kind: "closed" };

const TRANSITIONS: Transitions<ConnectionState["kind"]> = {
  connecting: ["checking", "outdated", "closed"],
  checking: ["loading", "connected", "rolledBack", "connecting", "outdated", "closed"],
  loading: ["checking", "connecting", "outdated", "closed"],
  connected: ["connecting", "outdated", "closed"],
  rolledBack: ["connecting", "outdated", "closed"],
  outdated: ["closed"],
  closed: [],
};

export type Connection = {
  kind(): ConnectionState["kind"];
  /** Null unless the state is `connected`. */
  session(): number | null;
  /** Whether this session is being checked or is in use. */
  isCurrent(session: number): boolean;
  /** Why Redis cannot be used, as text that follows "Redis". */
  whyUnusable(): string;
  /** Until this is called, errors are not logged, because `Sender.open` throws them. */
  logErrors(): void;
  onError(error: unknown): void;
  /** @returns the session to check, or null if no connection will be used again */
  onReady(): number | null;
  onLoading(session: number, error: unknown): void;
  onLoaded(session: number): void;
  /** The handshake of the current session has passed. */
  accept(session: number, problems: readonly string[]): void;
  /** The handshake of the current session has found a rollback. */
  reject(counters: { readonly counter: number; readonly found: number }): void;
  onDisconnected(): void;
  onOutdated(): void;
  close(): void;
};

/** @param unanswered the number of batches without a reply, for the log */
export function createConnection(
  { log, onStateChange }: Pick<RedisStoreOptions, "log" | "onStateChange">,
  unanswered: () => number,
): Connection {
  let state: ConnectionState = { kind: "connecting" };
  let sessions = 0;
  let lastError = describeError(null);
  let logsErrors = false;
  const isFinal = () => state.kind === "outdated" || state.kind === "closed";
  const isCurrent = (session: number) => "session" in state && state.session === session;

  function enter(next: ConnectionState): void {
    assertTransition("the connection to Redis", TRANSITIONS, state.kind, next.kind);
    const isLost = state.kind === "connected" && next.kind !== "closed";
    state = next;
    if (!isLost) return;
    lastError = describeError(null);
    log.warn({ unanswered: unanswered() }, "Redis is not reachable");
    onStateChange?.(false, []);
  }

  function onDisconnected(): void {
    if (!isFinal() && state.kind !== "connecting") enter({ kind: "connecting" });
  }

  return {
    kind: () => state.kind,
    session: () => (state.kind === "connected" ? state.session : null),
    isCurrent,
    whyUnusable: () => (state.kind === "outdated" ? OUTDATED : lastError),
    logErrors() {
      logsErrors = true;
    },
    onError(error) {
      const text = describeError(error);
      if (text !== lastError && logsErrors) log.warn({}, `Redis ${text}`);
      lastError = text;
    },
    onReady() {
      // A new connection ends the previous session, even if no "close" event came between them.
      onDisconnected();
      if (isFinal()) return null;
      enter({ kind: "checking", session: ++sessions });
      return sessions;
    },
    onLoading(session, error) {
      if (!isCurrent(session)) return;
      lastError = describeError(error);
      if (state.kind !== "checking") return;
      enter({ kind: "loading", session });
      log.warn({}, "Redis is still reading its data from disk: this process waits for it");
    },
    onLoaded(session) {
      if (isCurrent(session) && state.kind === "loading") enter({ kind: "checking", session });
    },
    accept(session, problems) {
      assert(isCurrent(session), "a connection to Redis was accepted after it had ended");
      enter({ kind: "connected", session });
      lastError = describeError(null);
      onStateChange?.(true, problems);
    },
    reject(counters) {
      enter({ kind: "rolledBack" });
      lastError = LOST;
      log.error(counters, `This process does not use its Redis. Redis ${LOST}`);
    },
    onDisconnected,
    onOutdated() {
      if (isFinal()) return;
      log.error({}, `Redis ${OUTDATED}`);
      enter({ kind: "outdated" });
    },
    close() {
      if (state.kind !== "closed") enter({ kind: "closed" });
    },
  };
}
