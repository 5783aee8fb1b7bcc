/**
 * The server side of peer streams: upgrades connections from other datacenters, and handles the
 * messages on them. Requests must arrive with consecutive numbers, but are handled concurrently.
 * When this server stops or no longer accepts a stream's secret, it sends GOAWAY, and closes the
 * stream after a grace period.
 */
import { type KeyObject, randomBytes } from "node:crypto";
import type { IncomingHttpHeaders, IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import { TLSSocket } from "node:tls";
import type { FastifyBaseLogger, FastifyInstance } from "fastify";
import { about } from "../../proposals/core/log-subject.ts";
import type { Clock, Meter, Random } from "../../proposals/ports.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import type { ReplicaId } from "../../protocol/types.ts";
import { SUPPORTED_VERSIONS } from "../../protocol/wire/versioned.ts";
import type { Live } from "../access/live.ts";
import {
  checkOpening,
  createReplayCheck,
  isAccepted,
  streamKey,
} from "../access/peer-signatures.ts";
import type { Secret } from "../access/secret.ts";
import { createErrorMapper, errorBody, refuseOnSocket } from "../http/errors.ts";
import { tracesIn } from "../telemetry/trace.ts";
import { type Frame, GOAWAY, HELLO, openFrames, REQUEST } from "./frames.ts";
import {
  commonVersion,
  NONCE_HEADER,
  STREAM_PATH,
  STREAM_PROTOCOL,
  VERSIONS_HEADER,
} from "./paths.ts";

/** `headers` are those of the request that opened the stream. */
type Message = {
  readonly version: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: Uint8Array;
  readonly traces: readonly string[];
};
type StreamsDeps = {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: FastifyBaseLogger;
  readonly meter: Meter;
  readonly secrets: Live<readonly Secret[]>;
  readonly isBackingOff: () => boolean;
  /** @throws EpoxyError, as for a message that is posted */
  readonly handleMessage: (message: Message) => Promise<Uint8Array>;
};

/**
 * The grace period in which peers can close their streams when this server stops, or no longer
 * accepts their secret.
 */
const GOAWAY_GRACE_MS = 500;
const NEWLINE = 0x0a;

/**
 * Options for `http.createServer`. With them Node handles other upgrades as ordinary requests. Node
 * 26 needs this, because it parses the body of an upgrade, which `serveWithoutUpgrade` expects raw.
 * Versions before 22.21 and 24.9 ignore the option.
 */
export const upgradeOptions = { shouldUpgradeCallback: isStreamRequest };

function isStreamRequest({ headers, url }: IncomingMessage): boolean {
  return headers.upgrade === STREAM_PROTOCOL && url === STREAM_PATH;
}

export function acceptStreams(app: FastifyInstance, deps: StreamsDeps): void {
  /**
   * The open streams, each with the secret that opened it and the function that sends GOAWAY on it.
   */
  const open = new Map<Socket, { readonly secret: Secret | null; readonly goAway: () => void }>();
  const refuseReplay = createReplayCheck();
  const mapError = createErrorMapper(deps);
  const nameRefusal = (error: unknown): EpoxyError => {
    const named = mapError(error as EpoxyError, {
      method: "POST",
      route: STREAM_PATH,
      instance: null,
    });
    deps.meter.count("epoxy_peer_refused_total", { reason: named.code });
    return named;
  };

  app.server.on("upgrade", (request: IncomingMessage, socket: Socket, head: Buffer) => {
    const { headers } = request;
    if (!isStreamRequest(request)) return serveWithoutUpgrade(app, request, socket, head);
    socket.on("error", () => {});
    if (app.rejectUntrusted(socket)) return void socket.resume();
    try {
      const wallMs = deps.clock.wallMs();
      const secret = checkOpening(deps.secrets.now(), { path: STREAM_PATH, headers, wallMs });
      if (secret !== null) refuseReplay(headers, wallMs);
      const version = commonVersion(headers);
      if (version === 0)
        throw new EpoxyError(
          "unsupportedVersion",
          `this build speaks version ${SUPPORTED_VERSIONS.join(", ")} of the peer messages`,
        );
      const nonce = randomBytes(16).toString("hex");
      const lines = [
        "connection: upgrade",
        `upgrade: ${STREAM_PROTOCOL}`,
        `${VERSIONS_HEADER}: ${SUPPORTED_VERSIONS}`,
        `${NONCE_HEADER}: ${nonce}`,
      ];
      socket.write(`HTTP/1.1 101 Switching Protocols\r\n${lines.join("\r\n")}\r\n\r\n`);
      const key =
        secret === null ? null : streamKey(secret, `${headers["epoxy-signature"]}`, nonce, version);
      open.set(socket, {
        secret,
        goAway: serveStream({ ...deps, app, nameRefusal, socket, key, version, headers }),
      });
      socket.on("close", () => open.delete(socket));
      if (head.length > 0) socket.unshift(head);
    } catch (error) {
      const { code, message } = nameRefusal(error);
      refuseOnSocket(socket, code, message);
    }
  });

  // A stream is authenticated once, so it must not outlive its secret.
  deps.secrets.onChange(() => {
    for (const [socket, { secret, goAway }] of open) {
      if (secret === null || isAccepted(deps.secrets.now(), secret)) continue;
      goAway();
      socket.once(
        "close",
        deps.clock.after(GOAWAY_GRACE_MS, () => socket.destroy()),
      );
    }
  });

  // Peers with no request in flight have not been sent a GOAWAY yet.
  app.addHook("preClose", (done) => {
    for (const { goAway } of open.values()) goAway();
    const cancel = deps.clock.after(GOAWAY_GRACE_MS, () => {
      for (const socket of open.keys()) socket.destroy();
    });
    app.server.once("close", cancel);
    done();
  });
}

type Served = Pick<StreamsDeps, "log" | "handleMessage" | "isBackingOff"> &
  Pick<Message, "version" | "headers"> & {
    readonly app: FastifyInstance;
    readonly nameRefusal: (error: unknown) => EpoxyError;
    readonly socket: Socket;
    readonly key: KeyObject | null;
  };

/** @returns a function that sends GOAWAY, which tells the peer to send no more requests here */
function serveStream({
  app,
  log,
  handleMessage,
  isBackingOff,
  nameRefusal,
  socket,
  key,
  version,
  headers,
}: Served): () => void {
  let last = 0;
  let inFlight = 0;
  let isDraining = false;
  // HTTP's timeouts no longer apply. TCP keep-alive detects a peer whose machine is gone.
  socket.setTimeout(0).setNoDelay(true).setKeepAlive(true, 60_000);
  socket.on("end", () => socket.end());

  const frames = openFrames({
    socket,
    key,
    contentBytesMax: fixedLimits.peerMessageBytesMax,
    onFrame(frame) {
      if (frame.kind === HELLO) return frames.send(HELLO, 0, []);
      if (frame.kind !== REQUEST || frame.number !== ++last)
        return frames.abort("a frame came twice or not at all, or has an unknown kind");
      // Backpressure, at the limit that separate connections would have. A response that the peer
      // has not read counts too.
      if (++inFlight >= fixedLimits.streamMessagesMax) socket.pause();
      void handleFrame(frame);
    },
    onProtocolError(why) {
      nameRefusal(new EpoxyError("badRequest", why));
      const peer = Number(headers["epoxy-from"]) as ReplicaId;
      about(log, { peer }).warn(
        { address: socket.remoteAddress, why },
        "a stream from another datacenter was closed",
      );
    },
  });
  const goAway = () => {
    if (!isDraining) frames.send(GOAWAY, 0, []);
    isDraining = true;
  };

  async function handleFrame({ number, content }: Frame): Promise<void> {
    const end = () => {
      if (--inFlight < fixedLimits.streamMessagesMax) socket.resume();
    };
    try {
      const start = content[0] === NEWLINE ? 1 : content.indexOf(NEWLINE) + 1;
      const traces = start <= 1 ? [] : tracesIn(content.toString("latin1", 0, start - 1));
      frames.send(
        200,
        number,
        [await handleMessage({ version, headers, body: content.subarray(start), traces })],
        end,
      );
    } catch (error) {
      const { code, message, details, status } = nameRefusal(error);
      frames.send(
        status,
        number,
        [Buffer.from(JSON.stringify(errorBody(code, message, details)))],
        end,
      );
    }
    // The equivalent of `addConnectionClose` on HTTP connections.
    if (!app.server.listening || isBackingOff()) goAway();
  }
  return goAway;
}

/**
 * A server ignores upgrades that it does not know (RFC 9110, section 7.8). Only for versions of
 * Node that ignore `upgradeOptions`: they have detached the parser already, so the request is
 * serialized and parsed again.
 */
function serveWithoutUpgrade(
  app: FastifyInstance,
  { method, url, rawHeaders }: IncomingMessage,
  socket: Socket,
  head: Buffer,
): void {
  const lines = [`${method} ${url} HTTP/1.1`];
  for (let i = 0; i < rawHeaders.length; i += 2) {
    if (rawHeaders[i]?.toLowerCase() !== "upgrade")
      lines.push(`${rawHeaders[i]}: ${rawHeaders[i + 1]}`);
  }
  app.server.emit(socket instanceof TLSSocket ? "secureConnection" : "connection", socket);
  socket.unshift(Buffer.concat([Buffer.from(`${lines.join("\r\n")}\r\n\r\n`, "latin1"), head]));
}
