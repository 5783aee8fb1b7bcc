/**
 * Typed range scans over the state index: the ordered set of the names of all replicated records
 * and lease attachments.
 */

import type { IdRange, Store } from "../proposals/ports.ts";
import type { Key } from "../protocol/types.ts";
import type { Backend } from "./backend.ts";
import {
  ATTACHMENT_PREFIX,
  afterPrefix,
  attachmentName,
  parseAttachmentName,
  parseStateName,
  stateName,
} from "./keys.ts";

export type StateIndex = Pick<Store, "recordIds" | "leaseKeys" | "leasesOfKeys" | "scanState"> & {
  /** The names as they are stored, for tests of the stored format. */
  stateNames(range: IdRange & { readonly prefix: string }): Promise<string[]>;
};

export function createStateIndex(backend: Pick<Backend, "stateMembers">): StateIndex {
  const stateNames: StateIndex["stateNames"] = async ({ prefix, after, limit, live = false }) => {
    const exclusive = after !== null && after >= prefix;
    return backend.stateMembers(
      { from: exclusive ? after : prefix, exclusive, before: afterPrefix(prefix), live },
      limit,
    );
  };
  /** The names that start with `base + prefix`, without `base`. */
  const suffixes = async (
    base: string,
    prefix: string,
    { after, limit, live = false }: IdRange,
  ): Promise<string[]> => {
    const names = await stateNames({
      prefix: base + prefix,
      after: after === null ? null : base + after,
      limit,
      live,
    });
    return names.map((name) => name.slice(base.length));
  };
  return {
    stateNames,
    recordIds: (kind, page) => suffixes(stateName(kind, ""), page.prefix ?? "", page),
    leaseKeys: (lease, page) => suffixes(attachmentName(lease, ""), "", page) as Promise<Key[]>,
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
