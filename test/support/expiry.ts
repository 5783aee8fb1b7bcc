/** JWTs that expire within a test. */
import { parseJwks } from "../../server/access/jwks.ts";
import { createJwtCheck } from "../../server/access/jwt.ts";
import { live } from "../../server/access/live.ts";
import { silentLog } from "../server/fake-replica.ts";
import { IDENTITY, testIssuer } from "./issuer.ts";
import { virtualClock } from "./virtual-clock.ts";

const CLOCK_SKEW_S = 60;
const DAY_MS = 86_400_000;

/** The claim of a token that servers accept for at least `ms`, and at most a second longer. */
export function acceptedFor(ms: number, nowMs = Date.now()): { exp: number } {
  return { exp: Math.ceil((nowMs + ms) / 1_000) - CLOCK_SKEW_S };
}

/**
 * The real check of JWTs, for servers in virtual time. The entry of `keyless` has no keys.
 *
 * Signatures are made and verified in other threads, for which the virtual clock does not wait. So
 * `sign` also puts its token into the cache, and a test calls it before it starts any timer.
 */
export async function identityDeps(entries: readonly object[] = [{}]) {
  // The timers of earlier tests would advance the clock meanwhile.
  await virtualClock.sleep(DAY_MS);
  const clock = { wallMs: virtualClock.wallMs, after: () => () => undefined };
  const issuer = testIssuer();
  const tokens = live(
    [...entries, { subject: "keyless", jwksFile: "none" }].map((fields) => ({
      scope: "write" as const,
      ...IDENTITY,
      jwksFile: "keys",
      ...fields,
    })),
  );
  const keySets = new Map([["keys", parseJwks(Buffer.from(JSON.stringify(issuer.jwks)))]]);
  const keys = { ...live(keySets), refreshIfOlder: () => false };
  const checkJwt = createJwtCheck({ tokens, keys, clock, log: silentLog });
  const sign = async (forMs: number, claims = {}) => {
    const token = await issuer.sign({ ...acceptedFor(forMs, clock.wallMs()), ...claims });
    await Promise.allSettled([(async () => checkJwt(token))()]);
    return token;
  };
  return { deps: { tokens, checkJwt }, sign };
}
