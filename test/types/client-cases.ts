/**
 * Users' code that must compile, and code that must not. types.test.ts compiles this file; nothing
 * runs it.
 */
import type * as epoxy from "../../epoxy-client/src/client.ts";
import type {
  Client,
  Holding,
  Lease,
  LeaseHandle,
  LockHandle,
} from "../../epoxy-client/src/client.ts";

const kept = new Map<string | Uint8Array, string | Uint8Array>();

/**
 * A program's own test double fits the type, although it accepts only strings and Uint8Arrays as
 * keys and values.
 */
export const testDouble: Pick<Client, "put" | "delete"> = {
  put: async (key: string | Uint8Array, value: string | Uint8Array) => ({
    version: kept.set(key, value).size,
    instance: "1.7",
  }),
  delete: async (key: string | Uint8Array) => ({
    version: Number(kept.delete(key)),
    instance: "1.7",
  }),
};

export async function misuse(client: Client): Promise<void> {
  // @ts-expect-error A value is text or bytes.
  await client.put("key", 7);
  // @ts-expect-error The option is called ifVersion.
  await client.put("key", "value", { ifversion: 7 });
  // @ts-expect-error There is no such read mode.
  await client.get("key", { read: "fast" });
  // @ts-expect-error An absent key is null.
  void (await client.get("key")).value;
}

const { signal } = new AbortController();
const leaseDouble: Lease = {
  id: "1",
  ttlMs: 1,
  tokenBase: 0,
  signal,
  isSure: () => true,
  end: async () => {},
};
const holdingDouble: Holding = { token: 1, signal, isSure: () => true, end: async () => {} };

/** Doubles written for 0.1.0 lack `isValid`, `revoke` and `release`. */
export const leasingDouble: Pick<Client, "lease" | "elect" | "endLease"> = {
  lease: async (options) => ({ ...leaseDouble, ttlMs: options?.ttlMs ?? 1 }),
  elect: async () => holdingDouble,
  endLease: async (id) => id === leaseDouble.id,
};
export const inferredDouble: Awaited<ReturnType<Client["lease"]>> = leaseDouble;

export async function deprecatedNames(client: Client): Promise<[Lease, Holding]> {
  const lease: Lease = await client.lease();
  await client.put("key", "value", { lease: leaseDouble });
  await client.update("key", () => "value", { triesMax: 1 });
  await client.lock("key", async (held: Holding) => held.isSure() && (await held.end()));
  return [{ ...lease, isSure: () => false }, { ...(await client.elect("key", "value")) }];
}

export async function currentNames(client: Client): Promise<[LeaseHandle, LockHandle]> {
  const lease = await client.lease({ ttlMs: 1 });
  const { isValid, release } = await client.elect("key", "value");
  await Promise.all([
    lease.isValid() && lease.revoke(),
    isValid() && release({ timeoutMs: 1 }),
    client.revokeLease(lease.id),
  ]);
  await client.update("key", () => "value", { maxAttempts: 1 });
  await client.lock("key", async (held) => held.isValid() && (await held.release()));
  for (const each of await Promise.all([1, 2].map((ttlMs) => client.lease({ ttlMs }))))
    await each.revoke();
  const [first] = await Promise.all([client.lease(), client.lease().catch(() => null)]);
  await first.revoke();
  // @ts-expect-error A lease is revoked, and a lock is released.
  await lease.release();
  // @ts-expect-error The option is called ttlMs.
  await client.lease({ ttl: 1 });
  return [{ ...lease }, { ...(await client.elect("key", "value")) }];
}

type Same<A, B> = [A, B] extends [B, A] ? true : false;
export const responseTypes: Same<
  [
    epoxy.ProposalAnswer,
    epoxy.WriteAnswer,
    epoxy.KeyAnswer,
    epoxy.ListAnswer,
    epoxy.ClusterAnswer,
    epoxy.ChangeAnswer,
    epoxy.UpgradeAnswer,
    epoxy.InstanceAnswer,
    epoxy.UpdateAnswer<null>,
  ],
  [
    epoxy.ProposalResponse,
    epoxy.WriteResponse,
    epoxy.KeyResponse,
    epoxy.ListResponse,
    epoxy.ClusterResponse,
    epoxy.ChangeResponse,
    epoxy.UpgradeResponse,
    epoxy.InstanceResponse,
    epoxy.UpdateResponse<null>,
  ]
> = true;

/**
 * Credentials may be functions, and code that reads them from the options as strings still
 * compiles.
 */
export function credentials(
  create: typeof epoxy.createClient,
  options: epoxy.ClientOptions,
  given: Parameters<typeof create>[0],
) {
  create({ ...options, token: () => "token", ca: "pem", cert: () => "pem", key: () => "pem" });
  // @ts-expect-error The function is synchronous.
  create({ ...options, token: async () => "token" });
  return [options.token?.trim(), given.token?.trim(), options.ca?.trim()];
}

/** A wrapper that knows only strings as credentials can stand in for `createClient`. */
export const wrap =
  (create: typeof epoxy.createClient): typeof epoxy.createClient =>
  (options: epoxy.ClientOptions) =>
    create({ ...options, timeoutMs: 1_000 });

/**
 * A double of the whole client needs none of the later methods, and may have its own members of
 * those names.
 */
export function wholeDouble(
  methods: Omit<epoxy.FullClient, "history" | "rollback" | "snapshot" | "watchBatches">,
) {
  const recording = { ...methods, history: ["put"] };
  const doubles: [Client, ReturnType<typeof epoxy.createClient>, typeof epoxy.createClient] = [
    recording,
    methods,
    () => methods,
  ];
  return doubles;
}

export async function laterMethods(
  create: typeof epoxy.createClient,
): Promise<[epoxy.KeyHistory, epoxy.RollbackResponse]> {
  const client = create({ endpoints: [] });
  const { rollback } = create({ endpoints: [] });
  return [await client.history("key"), await rollback("key", 1)];
}
