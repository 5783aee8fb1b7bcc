/** `epoxy lock-status`: who holds a lock or semaphore, and who waits for it. */

import type { Client } from "../../epoxy-client/src/client.ts";
import { consulValueOf, describeHeader, headerOf } from "../../lib/input/consul-entries.ts";
import { parseKeyArgument, withClient } from "../context.ts";
import { exit } from "../exit.ts";
import { line, note, json as printJson, quote, showShort, showStored, table } from "../output.ts";

export const lockStatus = withClient<{ readonly base64?: boolean }>(
  async ({ client, options, json }, [key = ""]) => {
    const status = await client.lockStatus(parseKeyArgument(key, options));
    const [first] = status.holders;
    const consul = first?.lease === null ? consulValueOf(first.owner) : null;
    // Consul keeps a key after its release, so the key alone is no holder.
    const isReleased = consul?.session === null;
    const rows = [
      ...status.holders
        .slice(Number(isReleased))
        .map(({ slot, lease, owner }) => [
          status.limit === 1 ? "holds" : `holds slot ${slot} of ${status.limit}`,
          lease ?? "none",
          showStored(owner, true),
        ]),
      ...status.waiters.map(({ lease, owner }) => ["waits", lease, showShort(owner)]),
    ];
    if (json) printJson(consul === null ? status : { ...status, consul: headerOf(consul) });
    else if (rows.length > 0) line(table(["state", "lease", "owner"], rows));
    else if (status.limit === 1 && !isReleased)
      note(`${quote(key)} is free${options.base64 ? "" : await consulLockBelow(client, key)}`);
    if (!json && isReleased)
      note(
        `${quote(key)} has no holder (${describeHeader(consul)}), but \`epoxy lock\` waits until the key is deleted`,
      );
    if (!json && status.limit > 1 && status.holders.length === 0)
      note(
        `${quote(key)} has no holder, but its key still has the marker of a semaphore with the limit ${status.limit}. The next \`epoxy lock\` on it removes the marker`,
      );
    return exit.done;
  },
);

/**
 * `consul lock NAME` locks a key below that name. This is only a hint, so a key that cannot be read
 * is left out.
 */
async function consulLockBelow(client: Client, name: string): Promise<string> {
  const key = `${name}/.lock`;
  const found = await client.get(key).catch(() => null);
  return found !== null && consulValueOf(found.value)?.session
    ? `, but a Consul session holds ${quote(key)}`
    : "";
}
