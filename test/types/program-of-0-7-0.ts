/**
 * A program that follows the manual of 0.7.0. Nothing runs it. No statement may be changed to make
 * the next release pass.
 */
import {
  type Client,
  type ClientOptions,
  type ClusterResponse,
  createClient,
  type FullClient,
  type KeyHistory,
  type KeyResponse,
  type LeaseHandle,
  type LockHandle,
  NothingHappened,
  OutcomeUnknown,
  type RollbackResponse,
  type Snapshot,
  textOf,
} from "../../epoxy-client/src/client.ts";

export function connect(options: ClientOptions, readToken: () => string): FullClient {
  return createClient({
    ...options,
    token: readToken,
    ca: options.ca?.trim(),
    maxAttempts: 3,
    readFromLearners: true,
    writeMethod: "POST",
  });
}

export class Sessions {
  readonly store: Client;
  constructor(store = createClient({ endpoints: ["http://127.0.0.1:7110"] })) {
    this.store = store;
  }
}

export const double: Pick<Client, "get"> = {
  get: async (key): Promise<KeyResponse | null> => ({ key: String(key), value: "v", version: 1 }),
};

export async function keys(client: Client): Promise<unknown> {
  const found = await client.get("motto", { maxAgeMs: 1_000 });
  try {
    await client.put("motto", "new", { ifVersion: found?.version ?? null, ttlMs: 60_000 });
  } catch (error) {
    if (error instanceof NothingHappened || error instanceof OutcomeUnknown) return error.response;
    throw error;
  }
  await client.update("motto", () => "newer", { maxAttempts: 5 });
  for await (const { key } of client.listAll({ prefix: "a/" })) await client.delete(key);
  const [result] = (await client.checkAndSet("motto", { expectOneOf: [null] }, "first")).results;
  return result?.ok === false && result.error !== "notACounter" ? result.current : null;
}

export async function locks(client: Client): Promise<[LeaseHandle, LockHandle]> {
  const lease = await client.lease({ ttlMs: 15_000 });
  await client.put("worker", "up", { lease });
  await client.lock("job", { ordered: true }, async (held) => held.isValid() && held.token);
  const leadership = await client.elect("primary", "paris");
  await leadership.release({ timeoutMs: 1_000 });
  if (lease.isValid()) await lease.revoke();
  await client.revokeLease(lease.id, { ifUnused: true });
  return [lease, leadership];
}

export async function changes(
  client: FullClient,
): Promise<[KeyHistory, RollbackResponse, Snapshot]> {
  const snapshot = await client.snapshot({ prefix: "a/" });
  for await (const { event, data } of client.watch({ prefix: "a/", after: snapshot.position }))
    if (event === "put" && typeof data.value === "string") textOf(Buffer.from(data.value));
  for await (const { event } of client.watchBatches({ prefix: "a/" })) if (event === "gap") break;
  return [await client.history("motto"), await client.rollback("motto", 1), snapshot];
}

export async function administer(client: Client): Promise<number> {
  const { forgetsDeletedKeys, deletedKeys }: ClusterResponse = await client.cluster();
  if (!forgetsDeletedKeys) await client.purgeTombstones();
  return deletedKeys?.count ?? 0;
}
