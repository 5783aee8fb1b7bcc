/**
 * Users' code that must compile, and code that must not. types.test.ts compiles this file; nothing
 * runs it.
 */
import { type Client, createClient, text } from "../../epoxy-client/src/client.ts";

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

export async function readJson(client: Client): Promise<unknown> {
  const found = await client.get("settings");
  return found === null ? null : JSON.parse(text(found.value));
}

export async function misuse(client: Client): Promise<void> {
  // @ts-expect-error A value is text or bytes.
  await client.put("key", 7);
  // @ts-expect-error The option is called ifVersion.
  await client.put("key", "value", { ifversion: 7 });
  // @ts-expect-error There is no such read mode.
  await client.get("key", { read: "fast" });
  // @ts-expect-error An absent key is null.
  void (await client.get("key")).value;
  // @ts-expect-error A lease is revoked, and a lock is released.
  await (await client.lease()).release();
  // @ts-expect-error The option is called ttlMs.
  await client.lease({ ttl: 1 });
  // @ts-expect-error The function is synchronous.
  createClient({ endpoints: [], token: async () => "token" });
}
