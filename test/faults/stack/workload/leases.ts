/**
 * Keys with leases: they exist while their lease is valid, and are gone once it was revoked. Keys
 * with a TTL: they outlive it, and expire.
 */
import type { Client } from "../../../../epoxy-client/src/client.ts";
import { type Actor, attempt, insist, listing, shortTimeout, type Work } from "./work.ts";

export const leases: Actor = async (work) => {
  const revoked: string[] = [];
  const lane = async (name: string, ttlMs: number, readsMax: number) => {
    const client = work.client();
    for (let round = 0; await work.rest(500); round++) {
      const key = `${work.prefix}${name}${round}`;
      if (await holdAndRevoke(work, client, { key, ttlMs, reads: work.rng.between(1, readsMax) }))
        revoked.push(key);
    }
  };
  // The lease of a minute outlives snapshot transfers and restarts.
  const [checkExpiry, checkLong] = await Promise.all([
    keysWithTtl(work),
    keysForAWeek(work),
    rewritesDuringReleases(work),
    lane("short", 4_000, 3),
    lane("long", 60_000, 100),
  ]);
  return async (client) => {
    await checkExpiry(client);
    await checkLong(client);
    const stored = await listing(work.stack, client, work.prefix);
    for (const key of revoked.filter((each) => stored.has(each)))
      work.stack.violation(
        `${key} is ${JSON.stringify(stored.get(key))} after its lease was revoked`,
      );
  };
};

type Plan = { readonly key: string; readonly ttlMs: number; readonly reads: number };

/** @returns whether the revocation was acknowledged */
async function holdAndRevoke(
  work: Work,
  client: Client,
  { key, ttlMs, reads }: Plan,
): Promise<boolean> {
  const { stack } = work;
  const granted = await attempt(client.lease({ ttlMs }));
  if (granted.status !== "ok") return false;
  const lease = granted.value;
  const expectKey = async (when: string) => {
    const read = await attempt(client.get(key));
    if (read.status !== "ok" || !lease.isValid()) return;
    stack.count("lease: key checked");
    if (read.value?.lease !== lease.id)
      stack.violation(`${key} is ${JSON.stringify(read.value)} ${when}, while its lease is valid`);
  };
  if ((await attempt(client.put(key, "held", { lease }))).status === "ok") {
    for (let left = reads; left > 0 && (await work.rest(1_500)); left--) {
      if (work.rng.chance(0.2)) await updateLeased(work, client, key, lease.isValid);
      await expectKey("after it was written");
    }
    const ending = attempt(client.revokeLease(lease.id, shortTimeout(work, 0.5)));
    const [ended] = await Promise.all([
      ending,
      work.rng.chance(0.5) && updateLeased(work, client, key, () => false),
    ]);
    stack.count(`endLease: ${ended.status}`);
    if (ended.status === "fail")
      await work.rest(4_000).then(() => expectKey("after endLease ended with NothingHappened"));
  }
  return (await attempt(lease.revoke())).status === "ok";
}

/**
 * Races with the expiry or revocation of the key's lease, and the final check finds a key that has
 * outlived it. An update rightly creates a permanent key if its first read finds none, so only then
 * does the function leave the key absent.
 */
async function updateLeased(
  work: Work,
  client: Client,
  key: string,
  mustExist: () => boolean,
): Promise<void> {
  const { stack } = work;
  let wasPresent = false;
  const change = async (value: unknown) => {
    if (value === null && mustExist())
      stack.violation(`an update found ${key} absent, while its lease is valid`);
    if (value === null && wasPresent) stack.count("lease: ended during an update");
    wasPresent ||= value !== null;
    await work.rest(500);
    return wasPresent ? `updated at ${stack.runtime.nowMs()}` : null;
  };
  const updated = await attempt(client.update(key, change));
  stack.count(`lease: update ${updated.status}`);
  if (updated.status === "ok" && updated.value.value !== null && updated.value.lease === undefined)
    stack.violation(`an update wrote ${key} without its lease`);
}

/** Guards against a hang only: a healed cluster deletes a key within its TTL and 5 s. */
const EXPIRY_MS = 120_000;

const keysWithTtl: Actor = async (work) => {
  const { stack, rng } = work;
  const prefix = `${work.prefix}ttl/`;
  const refused: string[] = [];
  for (let round = 0; await work.rest(1_500); round++) {
    // In the simulator 6 s is a long TTL, whose count is stored.
    const key = `${prefix}${round}`;
    const ttlMs = rng.pick([2_000, 6_000]);
    const client = work.client();
    const options = rng.chance(0.5) ? { ttlMs, idempotencyKey: key } : { ttlMs };
    const put = (by: Client) =>
      attempt(by.put(key, "v", { ...options, ...shortTimeout(work, 0.3) }));
    let sinceStartMs = stack.runtime.stopwatch();
    let written = await put(client);
    if (
      written.status === "fail" &&
      options.idempotencyKey !== undefined &&
      (await work.rest(4_000))
    ) {
      // Nothing was written, so the TTL counts from the start of the retry.
      sinceStartMs = stack.runtime.stopwatch();
      written = await put(client);
    }
    stack.count(`put with ttlMs: ${written.status}`);
    if (written.status === "fail") refused.push(key);
    if (written.status !== "ok") continue;
    await work.rest(ttlMs);
    const read = await attempt(client.get(key));
    // The 2 % are for clock drift, as for the holder of a lease.
    if (read.status === "ok" && sinceStartMs() < 0.98 * ttlMs) {
      stack.count("ttl: key checked");
      if (read.value === null)
        stack.violation(
          `${key} is gone ${sinceStartMs()} ms after a put with a TTL of ${ttlMs} ms began`,
        );
    }
    if (options.idempotencyKey === undefined) continue;
    const again = await put(work.client());
    if (
      again.status === "ok"
        ? again.value.instance !== written.value.instance
        : again.error.code === "idempotencyKeyReused"
    )
      stack.violation(
        `the retry of the put of ${key} got ${JSON.stringify(again)} instead of ${JSON.stringify(written)}`,
      );
  }
  return async (client) => {
    const passedMs = stack.runtime.stopwatch();
    for (const key of refused) {
      const [read] = (await insist(stack, () => client.propose([{ kind: "get", key }]))).results;
      if (read?.ok === true && read.value != null)
        stack.violation(`${key} exists after its put ended with NothingHappened`);
    }
    for (; (await listing(stack, client, prefix)).size > 0; await stack.runtime.sleep(500))
      if (passedMs() > EXPIRY_MS)
        return stack.violation(`keys with a TTL under ${prefix} do not expire`);
  };
};

const WEEK_MS = 7 * 24 * 3_600_000;

/**
 * A run is too short to see such a lease end. It would end early if a voter had counted more time
 * than has passed, so that is checked.
 */
const keysForAWeek: Actor = async (work) => {
  const { stack, rng } = work;
  /** The lease of each key, and the time since the put that granted it began. */
  const keys = new Map<string, { lease: string; passedMs: () => number }>();
  const check = async (client: Client, key: string) => {
    const read = await attempt(client.get(key));
    if (read.status !== "ok") return;
    if (read.value === null)
      return stack.violation(`${key} is gone, although it has a TTL of a week`);
    const known = keys.get(key);
    if (known === undefined || known.lease !== read.value.lease) return;
    const found = await attempt(client.raw(`/v1/leases/${known.lease}`));
    if (found.status !== "ok") return;
    const countedMs = WEEK_MS - JSON.parse(new TextDecoder().decode(found.value.bytes)).leftMs;
    stack.count("long lease: count checked");
    if (0.98 * countedMs > known.passedMs())
      stack.violation(`${countedMs} ms are counted for ${key} after ${known.passedMs()} ms`);
  };
  while (await work.rest(1_000)) {
    // The first key is never written again, so that its count spans all faults.
    const number = rng.between(0, 2);
    const key = `${work.prefix}week/${number}`;
    const client = work.client();
    if (!keys.has(key) || (number > 0 && rng.chance(0.3))) {
      const passedMs = stack.runtime.stopwatch();
      const written = await attempt(client.put(key, "v", { ttlMs: WEEK_MS }));
      stack.count(`put with a long TTL: ${written.status}`);
      const read = await attempt(client.get(key));
      if (
        written.status === "ok" &&
        read.status === "ok" &&
        read.value?.version === written.value.version
      )
        keys.set(key, { lease: read.value.lease as string, passedMs });
    }
    if (keys.has(key)) await check(work.client(), key);
  }
  return async (client) => {
    for (const key of keys.keys()) await check(client, key);
    // The voters then release their leases, which the search for growing memory relies on.
    await insist(stack, () => client.deletePrefix(`${work.prefix}week/`));
  };
};

/**
 * LEASES L9: one client replaces a key's TTL, which releases its lease, while another writes with
 * that lease.
 */
async function rewritesDuringReleases(work: Work): Promise<void> {
  const { stack, rng } = work;
  const key = `${work.prefix}week/rewritten`;
  let exists = false;
  while (await work.rest(1_000)) {
    const read = await attempt(work.client().get(key));
    if (read.status !== "ok") continue;
    if (exists && read.value === null)
      return stack.violation(`${key} is gone, although each of its writes had a TTL of a week`);
    const sinceStartMs = stack.runtime.stopwatch();
    if ((await attempt(work.client().put(key, "extended", { ttlMs: WEEK_MS }))).status !== "ok")
      continue;
    exists = true;
    if (read.value === null) continue;
    // The release begins now, and takes about as long as the put.
    await stack.runtime.sleep(rng.next() * Math.min(500, sinceStartMs()));
    const rewritten = await attempt(work.client().put(key, "edited", { lease: read.value.lease }));
    stack.count(`rewrite during a release: ${rewritten.status}`);
  }
}
