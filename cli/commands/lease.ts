import { textOf } from "../../epoxy-client/src/core/bytes.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import { withClient } from "../context.ts";
import { exit, UsageError } from "../exit.ts";
import { line, note, json as printJson, table } from "../output.ts";
import { millisecondsOf } from "../time-option.ts";

type Listed = { readonly id: string; readonly ttlMs: number; readonly leftMs: number };
type Page = { readonly leases: readonly Listed[]; readonly cursor: string | null };

/** The option `--ttl`, in the client's form. @throws UsageError */
export function parseTtlOption(
  ttl: string | undefined,
  name = "--ttl",
): { readonly ttlMs?: number } {
  return ttl === undefined
    ? {}
    : { ttlMs: millisecondsOf(name, ttl, 2, fixedLimits.leaseTtlMsMax / 1_000) };
}

export const grant = withClient<{ readonly ttl?: string }>(
  async ({ client, options, json }, [ttl]) => {
    if (ttl !== undefined && options.ttl !== undefined)
      throw new UsageError("give the TTL once: as an argument, or with --ttl");
    // It is not renewed after the client is closed.
    const { id, ttlMs, tokenBase } = await client.lease(
      ttl === undefined ? parseTtlOption(options.ttl) : parseTtlOption(ttl, "the TTL"),
    );
    if (json) printJson({ id, ttlMs, tokenBase });
    else line(id);
    return exit.done;
  },
);

export const renew = withClient(async ({ client, json }, [id = ""]) => {
  const renewed = await client.renewLease(id);
  if (json) printJson({ id, renewed });
  if (renewed) return exit.done;
  note(`lease ${id} has expired, was revoked, or was never granted`);
  return exit.conditionNotMet;
});

export const revoke = withClient(async ({ client, json }, [id = ""]) => {
  const revoked = await client.revokeLease(id);
  if (json) printJson({ id, revoked });
  if (revoked) return exit.done;
  note(`lease ${id} had already expired or been revoked, or was never granted`);
  return exit.conditionNotMet;
});

export const list = withClient(async ({ client, json }) => {
  const leases: Listed[] = [];
  for (let cursor: string | null = ""; cursor !== null; ) {
    const { bytes } = await client.raw(`/v1/leases?limit=1000&cursor=${cursor}`);
    const page = JSON.parse(textOf(bytes) ?? "") as Page;
    leases.push(...page.leases);
    cursor = page.cursor;
  }
  const seconds = (ms: number) => Math.round(ms / 1_000);
  if (json) printJson({ leases });
  else if (leases.length > 0)
    line(
      table(
        ["lease", "ttl", "left"],
        leases.map(({ id, ttlMs, leftMs }) => [id, seconds(ttlMs), seconds(leftMs)]),
      ),
    );
  return exit.done;
});
