/** A TCP connection in virtual time. Node's own HTTP client and server speak over its two ends. */
import { Duplex } from "node:stream";

/** All that a connection needs of the simulator's world. */
type World = {
  readonly schedule: { nowMs(): number; after(ms: number, run: () => void): unknown };
};

export type Path = {
  readonly oneWayMs: number;
  /**
   * For how much longer the server reads nothing. What arrives meanwhile waits in its socket, also
   * after the client has closed.
   */
  readonly serverPausedMs: () => number;
  /** The same for the client. Default: it is never paused. */
  readonly clientPausedMs?: (() => number) | undefined;
};

export function createConnection(
  world: World,
  { oneWayMs, serverPausedMs, clientPausedMs = () => 0 }: Path,
): { readonly client: Duplex; readonly server: Duplex } {
  const client = createEnd(createQueue(world, oneWayMs, serverPausedMs), () => server);
  const server: Duplex = createEnd(createQueue(world, oneWayMs, clientPausedMs), () => client);
  return { client, server };
}

function createEnd(send: (deliver: () => void) => void, peer: () => Duplex): Duplex {
  let isClosed = false;
  const close = () => {
    if (!isClosed) send(() => void (peer().destroyed || peer().push(null)));
    isClosed = true;
  };
  const end = new Duplex({
    allowHalfOpen: false,
    read() {},
    writev(chunks, done) {
      const bytes = Buffer.concat(chunks.map(({ chunk }) => chunk));
      send(() => void (peer().destroyed || peer().push(bytes)));
      done();
    },
    final(done) {
      close();
      done();
    },
    destroy(error, done) {
      close();
      done(error);
    },
  });
  // The server's idle timeout would run on the real clock.
  return Object.assign(end, { setTimeout: () => end });
}

/** Delivers in order, each segment in an event of its own. */
function createQueue(
  { schedule }: World,
  oneWayMs: number,
  pausedMs: () => number,
): (deliver: () => void) => void {
  const queue: { readonly atMs: number; readonly deliver: () => void }[] = [];
  const wait = () => {
    const [head] = queue;
    if (head !== undefined)
      schedule.after(Math.max(head.atMs - schedule.nowMs(), pausedMs()), next);
  };
  const next = () => {
    if (pausedMs() <= 0) queue.shift()?.deliver();
    wait();
  };
  return (deliver) => {
    if (queue.push({ atMs: schedule.nowMs() + oneWayMs, deliver }) === 1) wait();
  };
}
