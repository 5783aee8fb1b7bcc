/**
 * The client side of peer streams, which multiplex all small messages to a peer over a few
 * connections. Responses may be out of order.
 *
 * Streams open on demand, one at a time, and no message waits for that: without a stream it is
 * posted. A stream is bound to one sender and secret. When either changes, the peer sends GOAWAY,
 * or the stream is replaced for its age, it drains: it takes no new message, and closes after its
 * last response.
 */
import type { KeyObject } from "node:crypto";
import type { Duplex } from "node:stream";
import type { Pool } from "undici";
import { type Backoff, backoffMs } from "../../lib/retry/backoff.ts";
import type { Clock } from "../../proposals/ports.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import type { RequestHeader } from "../../protocol/messages.ts";
import { SUPPORTED_VERSIONS } from "../../protocol/wire/versioned.ts";
import type { Live } from "../access/live.ts";
import { signPeerRequest, streamKey } from "../access/peer-signatures.ts";
import type { Secret } from "../access/secret.ts";
import { traceText } from "../telemetry/trace.ts";
import { GOAWAY, HELLO, openFrames, REQUEST } from "./frames.ts";
import {
  commonVersion,
  NONCE_HEADER,
  STREAM_PATH,
  STREAM_PROTOCOL,
  VERSIONS_HEADER,
} from "./paths.ts";
import type { Posted } from "./post.ts";
import { explainPeerFailure } from "./reasons.ts";
import type { StreamWarning } from "./stream-warning.ts";

type StreamDeps = {
  readonly clock: Clock;
  readonly secrets: Live<readonly Secret[]>;
  readonly pool: Pool;
  readonly basePath: string;
  readonly responseBytesMax: number;
  readonly warning: StreamWarning | null;
};
type Message = {
  readonly body: Uint8Array;
  readonly traces: ReadonlySet<string>;
  readonly deadlineMs: number;
};
export type Stream = {
  /** The version of its messages. */
  readonly version: number;
  /**
   * Calls `onEnd` once, in a later tick: with the response, at the deadline, or when the connection
   * closes.
   */
  send(message: Message, onEnd: (response: Posted | Error) => void): void;
};
export type Streams = {
  /**
   * The stream for messages of this sender. null: there is none now, and the message must be
   * posted.
   */
  current(sender: RequestHeader): Stream | null;
  close(): void;
};
type OpenStream = Stream & {
  /** Whether it is due for replacement. It stays in use until its successor is open. */
  isOld(): boolean;
  /** Whether new messages of this sender, which signs with this secret, may go on it. */
  isFor(sender: RequestHeader, secret: Secret | undefined): boolean;
  /** Closes the connection after the last response. */
  drain(): void;
  hasCapacity(): boolean;
};

/** A request begins with a line that has its traces. */
const NO_TRACES = Buffer.from("\n");
const OPENING_MS = 3_000;
/** The backoff after a failed upgrade. A proxy that refuses it may be reconfigured. */
const REOPEN_BACKOFF: Backoff = { firstMs: 1_000, maxMs: 30_000 };
/**
 * A stream's lifetime. Behind a load balancer each new stream may reach another server, so a
 * restarted server regains its share.
 */
const STREAM_MS = 60_000;
/**
 * A stream with more outstanding responses or unsent bytes than this leaves further messages to the
 * next stream.
 */
const WAITING_MAX = 24;
const UNSENT_BYTES_MAX = 256 * 1024;
const STREAMS_MAX = fixedLimits.peerEnvelopesMax / WAITING_MAX;

export function createStreams(deps: StreamDeps): Streams {
  const { clock, pool, basePath, secrets, warning } = deps;
  const connections = new Set<Duplex>();
  let open: readonly OpenStream[] = [];
  let isOpening = false;
  let failures = 0;
  let notBeforeMs = 0;

  const drainOld = () => {
    for (const stream of open) if (stream.isOld()) stream.drain();
  };
  /**
   * Messages are posted during the backoff, and those requests report the cause, such as a wrong
   * secret or clock.
   */
  const backOff = () => {
    drainOld();
    // Several streams break at once when a peer stops. That is one failure.
    if (clock.monotonicMs() < notBeforeMs) return;
    notBeforeMs = clock.monotonicMs() + backoffMs(REOPEN_BACKOFF, failures++);
  };

  async function begin(sender: RequestHeader): Promise<void> {
    isOpening = true;
    const timeout = new AbortController();
    const cancelTimeout = clock.after(OPENING_MS, () =>
      timeout.abort(new DOMException("The operation was aborted due to timeout", "TimeoutError")),
    );
    try {
      const keys = secrets.now();
      const signed = signPeerRequest({
        secrets: keys,
        path: STREAM_PATH,
        sender,
        wallMs: clock.wallMs(),
        body: new Uint8Array(),
      });
      const { headers, socket } = await pool.upgrade({
        method: "POST",
        path: `${basePath}${STREAM_PATH}`,
        headers: { ...signed, [VERSIONS_HEADER]: SUPPORTED_VERSIONS.join(",") },
        protocol: STREAM_PROTOCOL,
        signal: timeout.signal,
      });
      cancelTimeout();
      const version = commonVersion(headers);
      const [secret] = keys;
      const key =
        secret === undefined
          ? null
          : streamKey(secret, `${signed["epoxy-signature"]}`, `${headers[NONCE_HEADER]}`, version);
      const onClose = (wasDrained: boolean) => {
        connections.delete(socket);
        if (wasDrained) failures = 0;
        else backOff();
      };
      connections.add(socket);
      const opened = openStream({ ...deps, socket, secret, key, version, sender, onClose });
      if (version === 0 || pool.destroyed) socket.destroy();
      const next = await opened;
      if (next === null)
        return warning?.failedToOpen("the connection was upgraded, but no frame came back");
      warning?.opened();
      drainOld();
      open = [...open, next];
    } catch (error) {
      warning?.failedToOpen(explainPeerFailure(error));
      backOff();
    } finally {
      cancelTimeout();
      isOpening = false;
    }
  }

  return {
    current(sender) {
      // Drop closed streams, those that a joining replica opened before it had its id, and those of
      // a secret that no longer signs.
      const secret = secrets.now()[0];
      for (const stream of open) {
        if (stream.isFor(sender, secret)) continue;
        stream.drain();
        open = open.filter((other) => other !== stream);
      }
      const free = open.find((stream) => stream.hasCapacity());
      const isWanted = free === undefined ? open.length < STREAMS_MAX : free.isOld();
      if (isWanted && !isOpening && clock.monotonicMs() >= notBeforeMs) void begin(sender);
      return free ?? null;
    },
    close() {
      for (const socket of connections) socket.destroy();
      // The pool is no longer used, and its requests get their own errors.
      void pool.destroy().catch(() => {});
    },
  };
}

type Upgraded = Pick<StreamDeps, "clock" | "responseBytesMax"> &
  Pick<OpenStream, "version"> & {
    readonly sender: RequestHeader;
    readonly socket: Duplex;
    /** The secret from which `key` is derived. */
    readonly secret: Secret | undefined;
    readonly key: KeyObject | null;
    /** `wasDrained`: no message was lost with the connection. */
    readonly onClose: (wasDrained: boolean) => void;
  };

/**
 * Resolves once the HELLO frame is echoed, since some proxies forward the upgrade but nothing after
 * it. null: no echo came.
 */
function openStream({
  clock,
  responseBytesMax,
  socket,
  secret,
  key,
  version,
  sender,
  onClose,
}: Upgraded): Promise<OpenStream | null> {
  const waiting = new Map<number, (response: Posted | Error) => void>();
  const untilMs = clock.monotonicMs() + STREAM_MS;
  let isDraining = false;
  let sent = 0;
  let lastFrameMs = 0;
  let why = "the connection broke";

  const drain = () => {
    isDraining = true;
    if (waiting.size === 0) socket.destroy();
  };
  const send: Stream["send"] = ({ body, traces, deadlineMs }, onEnd) => {
    const number = ++sent;
    const sentMs = clock.monotonicMs();
    const end = (response: Posted | Error) => {
      cancelTimer();
      waiting.delete(number);
      onEnd(response);
      if (isDraining) drain();
    };
    const cancelTimer = clock.after(deadlineMs - sentMs, () => {
      end(new Error("no response in time"));
      // One slow response blocks no other. But if nothing at all has arrived since, the connection
      // has stalled, and a new one may work.
      if (lastFrameMs < sentMs) socket.destroy();
    });
    waiting.set(number, end);
    frames.send(REQUEST, number, [
      traces.size === 0 ? NO_TRACES : Buffer.from(`${traceText(traces)}\n`),
      body,
    ]);
  };

  let onHello = () => {};
  const frames = openFrames({
    socket,
    key,
    contentBytesMax: responseBytesMax,
    onFrame({ kind, number, content }) {
      lastFrameMs = clock.monotonicMs();
      if (kind === HELLO) onHello();
      else if (kind === GOAWAY) drain();
      // A response that arrives after its timeout has no waiter.
      else waiting.get(number)?.({ status: kind, headers: {}, body: content });
    },
    onProtocolError(reason) {
      why = reason;
    },
  });
  return new Promise((resolve) => {
    const cancelTimer = clock.after(OPENING_MS, () => socket.destroy());
    onHello = () => {
      cancelTimer();
      resolve({
        version,
        send,
        drain,
        isOld: () => clock.monotonicMs() > untilMs,
        isFor: ({ from, clusterId }, signing) =>
          !isDraining &&
          !socket.destroyed &&
          from === sender.from &&
          clusterId === sender.clusterId &&
          signing?.reveal() === secret?.reveal(),
        hasCapacity: () => waiting.size < WAITING_MAX && socket.writableLength <= UNSENT_BYTES_MAX,
      });
    };
    socket.on("error", () => {});
    socket.on("close", () => {
      cancelTimer();
      resolve(null);
      onClose(isDraining && waiting.size === 0);
      for (const end of [...waiting.values()]) end(new Error(why));
    });
    frames.send(HELLO, 0, []);
  });
}
