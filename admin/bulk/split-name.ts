/**
 * A prefix that ends within a folder's name also selects that folder's neighbours: `tenants/1`
 * selects `tenants/10/plan`, and `tenants/10` along with `tenants/1/plan`. The command and the
 * console refuse it before their first write. The client's methods and the HTTP API take a prefix
 * literally, as etcd does.
 */
import type { Client } from "../../epoxy-client/src/client.ts";
import { fromWire, type WireBytes } from "../../epoxy-client/src/core/bytes.ts";

export class SplitsName extends Error {
  override readonly name = "SplitsName";
  /** A key or folder that the prefix selects by a part of its name. */
  readonly selected: WireBytes;
  constructor(selected: WireBytes) {
    super("the prefix ends within a name");
    this.selected = selected;
  }
}

const slash = "/".charCodeAt(0);

/**
 * Finds a key that continues the last name of the prefix, where either name is a folder's:
 * `acct/10/x`, or `acct/10` beside `acct/1/x`. The keys may be added in any order.
 */
export class SplitNameSearch {
  readonly #prefix: Uint8Array;
  #hasFolder = false;
  /** A key that continues the name, with or without a folder. */
  neighbour: WireBytes | undefined;

  constructor(prefix: WireBytes) {
    this.#prefix = fromWire(prefix);
  }

  /** The key for which the prefix is refused, if any. */
  get found(): WireBytes | undefined {
    return this.#hasFolder ? this.neighbour : undefined;
  }

  /** @param key a key or folder that begins with the prefix */
  add(key: WireBytes): void {
    if (this.found !== undefined || !endsWithName(this.#prefix)) return;
    const rest = fromWire(key).subarray(this.#prefix.length);
    if (rest.includes(slash)) this.#hasFolder = true;
    if (rest.length > 0 && rest[0] !== slash) this.neighbour = key;
  }

  /** @throws SplitsName */
  refuse(): void {
    if (this.found !== undefined) throw new SplitsName(this.found);
  }
}

/** @throws SplitsName, RequestError */
export async function refuseSplitName(
  client: Pick<Client, "list">,
  prefix: WireBytes,
  signal?: AbortSignal,
): Promise<void> {
  if (!endsWithName(fromWire(prefix))) return;
  const search = new SplitNameSearch(prefix);
  const level = { prefix, delimiter: "/", keysOnly: true, limit: 1_000, signal } as const;
  let page = await client.list({ ...level, read: "linearizable" });
  for (;;) {
    for (const folder of page.folders) search.add(folder);
    for (const { key } of page.entries) search.add(key);
    search.refuse();
    if (page.cursor === null) return;
    page = await client.list({ ...level, read: "linearizable", cursor: page.cursor });
  }
}

/** A prefix that ends with punctuation, such as `user:`, is taken to end with its separator. */
function endsWithName(prefix: Uint8Array): boolean {
  return /[a-z\d\x80-\xff]/i.test(String.fromCharCode(prefix.at(-1) ?? slash));
}
