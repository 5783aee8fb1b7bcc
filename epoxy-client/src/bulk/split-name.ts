/**
 * A prefix that ends within a folder's name also selects that folder's neighbours: `tenants/1`
 * selects `tenants/10/plan`. The command and the console refuse it before their first write. The
 * client's methods and the HTTP API take a prefix literally, as etcd does.
 */
import type { Client } from "../client.ts";
import { fromWire, type WireBytes } from "../core/bytes.ts";

export class SplitsName extends Error {
  override readonly name = "SplitsName";
  /** A key or folder that the prefix selects by a part of a folder's name. */
  readonly selected: WireBytes;
  constructor(selected: WireBytes) {
    super("the prefix ends within a folder's name");
    this.selected = selected;
  }
}

const slash = "/".charCodeAt(0);

/** Whether the key continues the last name of its prefix, and that name is a folder's. */
export function splitsName(prefix: Uint8Array, key: Uint8Array): boolean {
  return endsWithName(prefix) && key.indexOf(slash, prefix.length) > prefix.length;
}

/** @throws SplitsName, RequestError */
export async function refuseSplitName(
  client: Pick<Client, "list">,
  prefix: WireBytes,
  signal?: AbortSignal,
): Promise<void> {
  const bytes = fromWire(prefix);
  if (!endsWithName(bytes)) return;
  const level = { prefix, delimiter: "/", keysOnly: true, limit: 1_000, signal } as const;
  let page = await client.list({ ...level, read: "linearizable" });
  for (;;) {
    const folder = page.folders.find((name) => splitsName(bytes, fromWire(name)));
    if (folder !== undefined) throw new SplitsName(folder);
    if (page.cursor === null) return;
    page = await client.list({ ...level, read: "linearizable", cursor: page.cursor });
  }
}

/** A prefix that ends with punctuation, such as `user:`, is taken to end with its separator. */
function endsWithName(prefix: Uint8Array): boolean {
  return /[a-z\d\x80-\xff]/i.test(String.fromCharCode(prefix.at(-1) ?? slash));
}
