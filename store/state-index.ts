/**
 * Typed range scans over the state index: the ordered set of the names of all replicated records
 * and lease attachments.
 */

import type { IdRange, Store } from "../proposals/ports.ts";
import type { Key } from "../protocol/types.ts";
import type { Backend, MemberRange } from "./backend.ts";
import {
  ATTACHMENT_PREFIX,
  afterPrefix,
  attachmentName,
  parseAttachmentName,
  parseStateName,
  stateName,
  VALUE_PREFIX,
} from "./keys.ts";

export type StateIndex = Pick<
  Store,
  "recordIds" | "liveKeys" | "leaseKeys" | "leasesOfKeys" | "scanState"
> & {
  /** The names as they are stored, for tests of the stored format. */
  stateNames(range: IdRange & { readonly prefix: string }): Promise<string[]>;
};

export function createStateIndex(
  backend: Pick<Backend, "stateMembers" | "liveMembers">,
): StateIndex {
  const stateNames: StateIndex["stateNames"] = async (range) =>
    backend.stateMembers(membersOf("", range), range.limit);
  /** The names of the range under `base`, without `base`. */
  const suffixes = async (base: string, range: IdRange): Promise<string[]> => {
    const names = await backend.stateMembers(membersOf(base, range), range.limit);
    return names.map((name) => name.slice(base.length));
  };
  return {
    stateNames,
    recordIds: (kind, range) => suffixes(stateName(kind, ""), range),
    async liveKeys(range) {
      const names = await backend.liveMembers(membersOf(VALUE_PREFIX, range), range.limit);
      return names?.map((name) => name.slice(VALUE_PREFIX.length) as Key) ?? null;
    },
    leaseKeys: (lease, page) => suffixes(attachmentName(lease, ""), page) as Promise<Key[]>,
    async leasesOfKeys({ after, limit }) {
      const afterKeys = after === null ? null : afterPrefix(attachmentName(after, ""));
      const names = await stateNames({ prefix: ATTACHMENT_PREFIX, after: afterKeys, limit });
      return names.flatMap((name) => parseAttachmentName(name)?.lease ?? []);
    },
    async scanState(page) {
      const names = await stateNames({ prefix: "", ...page });
      return names.map((name) => ({ cursor: name, ref: parseStateName(name) }));
    },
  };
}

function membersOf(base: string, { prefix = "", after, live = false }: IdRange): MemberRange {
  const exclusive = after !== null && after >= prefix;
  const from = base + (exclusive ? after : prefix);
  return { from, exclusive, before: afterPrefix(base + prefix), live };
}
