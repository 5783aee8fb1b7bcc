/**
 * Simulated lease holders, each with its own clock. They acquire and release locks, stall, and
 * crash.
 */
import { EpoxyError } from "../protocol/errors.ts";
import type { Key, SimpleCommand } from "../protocol/types.ts";
import { type Process, running, type SimDatacenter } from "./datacenter.ts";
import { checkTrusted, claim, trueMs } from "./invariants/lease-rules.ts";
import type { Holder, Trust } from "./invariants/trust.ts";
import type { Rng } from "./random.ts";
import { drawRate } from "./rates.ts";
import { pause, violate, type World, within } from "./world.ts";

const LOCKS = 2;
const VALID_SHARE = 0.98;
export const TTL_MS_MAX = 5_000;

export type HolderDeps = {
  readonly world: World;
  readonly datacenters: () => readonly SimDatacenter[];
  readonly trust: Trust;
  readonly count: number;
};

/** @returns a function that kills all holders at once */
export function startHolders(deps: HolderDeps): () => void {
  const state = { isOver: false };
  for (let i = 1; i <= deps.count; i++) void live(deps, `holder ${i}`, state);
  return () => {
    state.isOver = true;
  };
}

async function live(
  deps: HolderDeps,
  name: string,
  state: { readonly isOver: boolean },
): Promise<void> {
  const { world } = deps;
  const rng = world.rng.fork(name);
  const rate = drawRate(rng);
  for (let lives = 1; !state.isOver && world.violation === null; lives++) {
    const ttlMs = rng.pick([2_000, 2_000, 3_000, TTL_MS_MAX]);
    const holder = await getLease(deps, rng, {
      name: `${name}, life ${lives}`,
      ttlMs,
      rate,
      state,
    });
    if (holder === null) await pause(world, 500 + 1_000 * rng.next());
    else await hold(deps, rng, { holder, ttlMs, rate, state });
  }
}

type Life = {
  readonly holder: Holder;
  readonly ttlMs: number;
  readonly rate: number;
  readonly state: { readonly isOver: boolean };
};

/**
 * Until when the holder considers its lease valid. It counts on its own clock from `sentMs`, when
 * it sent the request.
 */
const validUntil = (sentMs: number, ttlMs: number, rate: number) =>
  sentMs + (VALID_SHARE * ttlMs) / rate;

async function getLease(
  deps: HolderDeps,
  rng: Rng,
  given: Omit<Life, "holder"> & { readonly name: string },
) {
  const { world, trust } = deps;
  const { name, ttlMs, rate, state } = given;
  const sentMs = trueMs(world);
  // A dead holder must not retry, because the deadline of L3 counts from its death.
  for (let attempts = 0; attempts < 3 && !state.isOver; attempts++) {
    const found = await send(deps, rng, (replica) =>
      replica.grantLease({ ttlMs, idempotencyKey: name, timeoutMs: ttlMs }),
    );
    if (typeof found !== "object") continue;
    const holder: Holder = {
      name,
      lease: found.lease,
      validUntilMs: validUntil(sentMs, ttlMs, rate),
      hasRevoked: false,
    };
    trust.holders.set(found.lease, holder);
    checkTrusted(world, trust, holder);
    world.coverage.count("lease", "granted");
    return holder;
  }
  return null;
}

/**
 * Renews the lease about every third of its TTL, with a random action in between, until the lease
 * is lost or the holder dies.
 */
async function hold(deps: HolderDeps, rng: Rng, life: Life): Promise<void> {
  const { world } = deps;
  const { holder, ttlMs, state } = life;
  while (!state.isOver && world.violation === null) {
    const what = rng.weighted({ lock: 50, release: 20, nothing: 15, stall: 12, die: 8, end: 5 });
    if (what === "die") return world.coverage.count("lease", "died");
    if (what === "end") return revoke(deps, rng, holder);
    if (what === "lock") await lock(deps, rng, holder);
    if (what === "release") await release(deps, rng, holder);
    if (what === "stall") await pause(world, ttlMs * 2 * rng.next());
    await pause(world, (ttlMs / 3) * rng.next());
    if (!state.isOver && !(await renew(deps, rng, life)))
      return world.coverage.count("lease", "lost");
  }
}

/** @returns false if the lease has expired */
async function renew(deps: HolderDeps, rng: Rng, { holder, ttlMs, rate }: Life): Promise<boolean> {
  const { world, trust } = deps;
  const { lease } = holder;
  const sentMs = trueMs(world);
  const response = await send(deps, rng, (replica) =>
    replica.renewLease({ lease, timeoutMs: ttlMs / 2 }),
  );
  if (response === null && holder.validUntilMs > trueMs(world))
    violate(
      world,
      "L1",
      `the lease of ${holder.name} was reported as expired while it was still valid`,
    );
  if (response === null) return false;
  if (response === "unknown") return true;
  holder.validUntilMs = Math.max(holder.validUntilMs, validUntil(sentMs, ttlMs, rate));
  checkTrusted(world, trust, holder);
  world.coverage.count("lease", "renewed");
  return true;
}

async function lock(deps: HolderDeps, rng: Rng, holder: Holder): Promise<void> {
  const { world, trust } = deps;
  const key = `lock ${rng.between(1, LOCKS)}` as Key;
  const value = new TextEncoder().encode(holder.name);
  const version = await write(deps, rng, {
    kind: "attach",
    key,
    lease: holder.lease,
    expect: { kind: "oneOf", values: [null] },
    value,
  });
  if (version === null) return;
  world.coverage.count("lease", "lock taken");
  claim(world, trust, { holder, key, version });
}

/**
 * Sometimes sends the release twice: the second attempt must not take the lock from the next
 * holder.
 */
async function release(deps: HolderDeps, rng: Rng, holder: Holder): Promise<void> {
  for (const [key, claims] of deps.trust.locks) {
    const version = claims.get(holder);
    if (version === undefined) continue;
    claims.delete(holder);
    const command = {
      kind: "checkAndSet",
      key,
      expect: { kind: "version", version },
      newValue: null,
    } as const;
    if ((await write(deps, rng, command)) !== null && !rng.chance(0.3)) continue;
    await pause(deps.world, 1_000 * rng.next());
    await write(deps, rng, command);
  }
}

async function revoke(deps: HolderDeps, rng: Rng, holder: Holder): Promise<void> {
  const { world } = deps;
  holder.hasRevoked = true;
  const { lease } = holder;
  const response = await send(deps, rng, (replica) =>
    replica.endLease({ lease, timeoutMs: 3_000 }),
  );
  if (response === "unknown") return;
  world.coverage.count("lease", "ended by its holder");
  for (const number of [1, 2].slice(0, LOCKS)) {
    const state = await send(deps, rng, (replica) =>
      replica.read(`lock ${number}` as Key, "linearizable", 3_000),
    );
    if (typeof state === "object" && state?.lease === lease)
      violate(world, "L4", `${holder.name} has ended its lease, and lock ${number} still has it`);
  }
}

/** Returns the key's new version, or null if nothing was written or the outcome is unknown. */
async function write(deps: HolderDeps, rng: Rng, command: SimpleCommand): Promise<number | null> {
  const response = await send(deps, rng, (replica) =>
    replica.propose({ commands: [command], idempotencyKey: null, timeoutMs: 2_000 }),
  );
  if (typeof response !== "object" || response?.outcome.kind !== "results") return null;
  const [result] = response.outcome.results;
  return result?.kind === "written" ? result.version : null;
}

/** Returns "unknown" if the request was rejected or timed out. */
async function send<T>(
  { world, datacenters }: HolderDeps,
  rng: Rng,
  what: (replica: Process["replica"]) => Promise<T>,
): Promise<T | "unknown"> {
  const servers = running(rng.pick(datacenters()));
  if (servers.length === 0) return "unknown";
  try {
    const pending = what(rng.pick(servers).replica).then((response) => ({ response }));
    const done = await within(world, 6_000, pending);
    return done === null ? "unknown" : done.response;
  } catch (error) {
    if (!(error instanceof EpoxyError))
      violate(world, "crash", `a holder got ${error instanceof Error ? error.stack : error}`);
    return "unknown";
  }
}
