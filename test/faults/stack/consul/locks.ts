/** Sessions that contend for a lock, and then release it, are destroyed, or expire. */
import { eventually, type Work } from "../workload/work.ts";
import { type Consul, pairsOf } from "./client.ts";

/** Clocks may differ by 2 % in their rates. */
const RATE = 0.98;
/** A session lives for twice its TTL, and this is the shortest one. */
const TTL = { text: "10s", livesMs: 20_000 };
const DELAY_MS = 3_000;

/**
 * The session certainly lives until `livesUntilMs`. The holder itself keeps its lock until
 * `releasedMs`.
 */
type Session = {
  readonly id: string;
  readonly delayMs: number;
  livesUntilMs: number;
  releasedMs: number;
};
/** `acquiredMs` is the time of the response. */
type Holding = { readonly key: string; readonly session: Session; readonly acquiredMs: number };

export async function consulLocks(work: Work, consul: Consul, expiresSession: boolean) {
  const { stack, rng, prefix } = work;
  const { open, renew, acquire, hold, release, destroy, holdings } = createSessions(work, consul);
  const contend = async (key: string) => {
    while (await work.rest(500)) {
      const session = await open();
      let isHeld = await acquire(session, key);
      while (!isHeld && (await work.rest(1_000)) && (await renew(session)))
        isHeld = await acquire(session, key);
      if (isHeld) await hold(session, key);
      if (isHeld && rng.chance(0.4)) await release(session, key);
      await destroy(session);
    }
  };
  /** The key's holder, if any, must have been destroyed or abandoned. */
  const takeOver = async (key: string) => {
    let session = await open();
    const isAcquired = async () => {
      if (await acquire(session, key)) return true;
      if (!(await renew(session))) session = await open();
      return false;
    };
    if (!(await eventually(stack, isAcquired, 500)))
      stack.violation(`the lock on ${key} is not released after its session has ended`);
    return session;
  };
  const abandon = async (key: string) => {
    await hold(await takeOver(key), key);
    await destroy(await takeOver(key));
    stack.count("consul lock: passed on after an expiry");
  };
  const key = `${prefix}contended`;
  // The last contender begins at once, or the lock-delay would be over before it tries.
  const contended = Promise.all([contend(key), contend(key)]).then(() =>
    takeOver(key).then(destroy),
  );
  await Promise.all([contended, expiresSession && abandon(`${prefix}abandoned`)]);
  return async () => checkHoldings(work, holdings);
}

/**
 * Of any two holders of a key, one must have acquired it after the other's release, or after the
 * other's session and lock-delay.
 */
function checkHoldings({ stack }: Work, holdings: readonly Holding[]): void {
  const freeMs = ({ session }: Holding) =>
    Math.min(session.releasedMs, session.livesUntilMs + RATE * session.delayMs);
  for (const [i, later] of holdings.entries()) {
    const before = holdings.slice(0, i).filter(({ key }) => key === later.key);
    const last = before.at(-1)?.session;
    if (last?.delayMs === DELAY_MS && last.releasedMs === Infinity)
      stack.count("consul lock: passed on after a lock-delay");
    const earlier = before.find(
      (each) => later.acquiredMs < freeMs(each) && each.acquiredMs < freeMs(later),
    );
    if (earlier === undefined) continue;
    const when =
      later.acquiredMs < earlier.session.livesUntilMs
        ? "before its session was due to end"
        : "during its lock-delay";
    stack.violation(`a lock passed on ${when}: ${JSON.stringify([earlier, later])}`);
  }
}

function createSessions({ stack, rng, rest }: Work, consul: Consul) {
  const { nowMs } = stack.runtime;
  const holdings: Holding[] = [];
  const expectDue = ({ id, livesUntilMs }: Session, what: string) => {
    if (nowMs() < livesUntilMs)
      stack.violation(
        `the session ${id} ${what}, ${Math.round(livesUntilMs - nowMs())} ms before its end`,
      );
  };
  /** @returns false if the session has ended */
  const renew = async (session: Session) => {
    const startMs = nowMs();
    const { code } = await consul.send("PUT", `session/renew/${session.id}`);
    if (code === 200) session.livesUntilMs = startMs + RATE * TTL.livesMs;
    if (code === 404) expectDue(session, "cannot be renewed");
    return code !== 404;
  };
  return {
    holdings,
    renew,
    async open(): Promise<Session> {
      const livesUntilMs = nowMs() + RATE * TTL.livesMs;
      const delayMs = rng.pick([0, DELAY_MS]);
      const id = await consul.createSession({
        TTL: TTL.text,
        LockDelay: `${delayMs}ms`,
        Behavior: rng.pick(["release", "delete"]),
      });
      return { id, delayMs, livesUntilMs, releasedMs: Infinity };
    },
    async acquire(session: Session, key: string): Promise<boolean> {
      const { status, text } = await consul.send(
        "PUT",
        `kv/${key}?acquire=${session.id}`,
        session.id,
      );
      stack.count(`consul acquire: ${text === "false" ? "refused" : status}`);
      if (text.startsWith("invalid session")) expectDue(session, "is invalid");
      if (text === "true") holdings.push({ key, session, acquiredMs: nowMs() });
      return text === "true";
    },
    async hold(session: Session, key: string): Promise<void> {
      await rest(1_500);
      const [reply] = await Promise.all([consul.send("GET", `kv/${key}`), renew(session)]);
      if (reply.status === "ok" && pairsOf(reply)[0]?.Session !== session.id)
        expectDue(session, `has lost ${key}`);
    },
    async release(session: Session, key: string): Promise<void> {
      session.releasedMs = nowMs();
      if ((await consul.send("PUT", `kv/${key}?release=${session.id}`, "free")).text === "false")
        expectDue(session, `cannot release ${key}`);
    },
    async destroy(session: Session): Promise<void> {
      session.livesUntilMs = Math.min(session.livesUntilMs, nowMs());
      await consul.insist("PUT", `session/destroy/${session.id}`);
    },
  };
}
