/** `epoxy lock-status`: who holds a lock or semaphore, and who waits for it. */
import { keyOf, withClient } from "../context.ts";
import { exit } from "../exit.ts";
import { line, note, json as printJson, quote, showShort, table } from "../output.ts";

export const lockStatus = withClient<{ readonly base64?: boolean }>(async ({ client, options, json }, [key = ""]) => {
  const status = await client.lockStatus(keyOf(key, options));
  const rows = [
    ...status.holders.map(({ slot, lease, owner }) => [
      status.limit === 1 ? "holds" : `holds slot ${slot} of ${status.limit}`,
      lease ?? "none",
      showShort(owner),
    ]),
    ...status.waiters.map(({ lease, owner }) => ["waits", lease, showShort(owner)]),
  ];
  if (json) printJson(status);
  else if (rows.length > 0) line(table(["state", "lease", "owner"], rows));
  else if (status.limit === 1) note(`${quote(key)} is free`);
  if (!json && status.limit > 1 && status.holders.length === 0)
    note(
      `${quote(key)} has no holder, but its key still has the marker of a semaphore with the limit ${status.limit}. The next \`epoxy lock\` on it removes the marker`,
    );
  return exit.done;
});
