/**
 * Makes the state index, the counts and the digest agree with the records that are left after a
 * loss. A learner checks its snapshot against them, so without this the replica could never be a
 * source again (INTEGRITY step 7).
 */

import { addHash, DIGEST_MODULUS, type DigestSum, digestOfSum } from "../proposals/core/digest.ts";
import { READ_TOGETHER } from "../proposals/core/page-size.ts";
import type { Store } from "../proposals/ports.ts";
import { EpoxyError } from "../protocol/errors.ts";
import type { KeyState } from "../protocol/types.ts";
import type { Backend, BatchTransaction } from "./backend.ts";
import { isTombstone } from "./derive.ts";
import type { Committer } from "./group-commit.ts";
import { hashOfRecord } from "./inspection.ts";
import {
  attachmentName,
  parseAttachmentName,
  parseStateName,
  recordName,
  VALUE_PREFIX,
} from "./keys.ts";
import type { Decoded, RecordCodec } from "./record-codec.ts";

type Parts = Pick<Store, "summary"> & {
  readonly backend: Backend;
  readonly codec: RecordCodec;
  readonly committer: Committer;
};

/**
 * One pass corrects the index, one the totals, and one confirms both. The others allow for pruning
 * and late commits.
 */
const PASSES_MAX = 6;

const NO_WRITES: BatchTransaction = {
  checks: [],
  claims: false,
  puts: [],
  drops: [],
  open: { adds: [], drops: [], upTo: [] },
  state: { adds: [], drops: [] },
  appends: [],
  digestDelta: 0n,
};

/** Implements `StoreIntegrity.reconcile`. */
export async function reconcile({ backend, codec, committer, summary }: Parts): Promise<void> {
  const session = committer.begin();
  const write: Write = async (...transactions) => {
    committer.assertSession(session);
    const commit = (some: Partial<BatchTransaction>) =>
      committer.commit({ reads: [], writes: [], transaction: { ...NO_WRITES, ...some } }, 0, true);
    await Promise.all(transactions.map(commit));
  };
  for (let pass = 0; pass < PASSES_MAX; pass++) {
    const before = await summary();
    const found = await correctIndex({ backend, codec, write });
    const { digest, records, position } = await summary();
    if (
      found.isCorrected ||
      position !== before.position ||
      records !== before.records ||
      digest !== before.digest
    )
      continue;
    const moreRecords = found.count - (records ?? found.count);
    const isCounted = moreRecords === 0 && !(await backend.countLost?.());
    if (isCounted && found.digest === digest) return;
    if (!isCounted && backend.correctCounts === undefined)
      throw new EpoxyError(
        "badRequest",
        `${backend.database} has also lost a part of its index, so the loss cannot be accepted here: use another datacenter, or restore a backup`,
      );
    await backend.correctCounts?.(moreRecords);
    await write({ digestDelta: (found.digest - digest + DIGEST_MODULUS) % DIGEST_MODULUS });
  }
  throw new EpoxyError(
    "notReady",
    "the loss is not accepted yet, because the data changed during each scan: try again",
  );
}

type Write = (...transactions: readonly Partial<BatchTransaction>[]) => Promise<void>;
type Pass = Pick<Parts, "backend" | "codec"> & { readonly write: Write };

async function correctIndex(
  pass: Pass,
): Promise<{ readonly count: number; readonly digest: bigint; readonly isCorrected: boolean }> {
  const { backend, codec, write } = pass;
  const found = { count: 0, digest: 0n, isCorrected: false };
  const limit = READ_TOGETHER.most;
  for (let from: string | undefined = ""; from !== undefined; ) {
    const listed: string[] = await backend.stateMembers(
      { from, exclusive: false, before: null },
      limit,
    );
    // The last name begins the next page, so that a duplicate is never split between two.
    from = listed[limit - 1];
    const members = [...new Set(listed)].filter((member) => member !== from);
    const refs = members.map(
      (member) =>
        parseStateName(member) ?? {
          kind: "value" as const,
          id: parseAttachmentName(member)?.key ?? "",
        },
    );
    const stored = await backend.read(refs.map(({ kind, id }) => recordName(kind, id)));
    const sum: DigestSum = [0, 0, 0, 0];
    const corrections: Partial<BatchTransaction>[] = [];
    for (const [i, { kind, id }] of refs.entries()) {
      const member = members[i] as string;
      const name = recordName(kind, id);
      const decoded = stored[i] == null ? null : codec.decode({ kind, name }, stored[i]);
      if (decoded !== null && parseStateName(member) !== null)
        addHash(sum, hashOfRecord(kind, id, decoded.record), 1);
      const copies = listed.lastIndexOf(member) - listed.indexOf(member) + 1;
      const checks = [{ name, tag: decoded?.tag ?? null }];
      for (const correction of await correctionsOf(pass, member, copies, decoded))
        corrections.push({ checks, ...correction });
    }
    await write(...corrections);
    found.isCorrected ||= corrections.length > 0;
    found.count += members.length;
    found.digest = (found.digest + digestOfSum(sum)) % DIGEST_MODULUS;
  }
  return found;
}

/** @param decoded the record of the member, or for an attachment that of its key */
async function correctionsOf(
  { backend }: Pass,
  member: string,
  copies: number,
  decoded: Decoded | null,
): Promise<Partial<BatchTransaction>[]> {
  const isKey = member.startsWith(VALUE_PREFIX);
  const lease = (decoded?.record as KeyState | undefined)?.lease;
  const attached = parseAttachmentName(member);
  const belongs = attached === null ? decoded !== null : attached.lease === lease;
  if (belongs && copies === 1) {
    if (!isKey || lease === undefined) return [];
    const from = attachmentName(lease, member.slice(1));
    const [listed] = await backend.stateMembers({ from, exclusive: false, before: `${from}\0` }, 1);
    return listed === undefined ? [{ state: { adds: [from], drops: [] } }] : [];
  }
  const removed = { adds: [], drops: [member] };
  const added = { adds: [member], drops: [] };
  const removals = Array.from({ length: copies }, () => ({
    state: removed,
    tombstones: isKey ? removed : undefined,
  }));
  if (!belongs) return removals;
  return [
    ...removals,
    { state: added, tombstones: isKey && isTombstone(decoded?.record ?? null) ? added : undefined },
  ];
}
