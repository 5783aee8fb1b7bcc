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
  else note(`${quote(key)} is free`);
  return exit.done;
});
