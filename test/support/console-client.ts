/** The client with which a test of the console prepares and checks keys. */
import { type Client, createClient, type WireBytes } from "../../epoxy-client/src/client.ts";

export function clientAt(
  t: { after(run: () => unknown): void },
  url: string,
  token: string | null = null,
): Client {
  // The test needs its requests to succeed, even if the machine stalls.
  const client = createClient({ endpoints: [url], token, timeoutMs: 60_000, maxAttempts: 100 });
  t.after(() => client.close());
  return client;
}

export async function putAll(
  client: Client,
  keys: readonly WireBytes[],
  value: WireBytes = "v",
): Promise<void> {
  for (let at = 0; at < keys.length; at += 500)
    await client.propose(keys.slice(at, at + 500).map((key) => ({ kind: "set", key, value })));
}

/** `prefix` followed by 000, 001 and so on. */
export function numbered(prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, i) => prefix + String(i).padStart(3, "0"));
}
