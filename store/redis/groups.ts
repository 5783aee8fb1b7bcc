/**
 * Splits a batch into groups of consecutive transactions, in which none reads a record that an
 * earlier one writes. The script can then validate all their checks at once, and write all their
 * records with one command.
 */
import type { BatchTransaction } from "../backend.ts";
import { recordName } from "../keys.ts";

export type Check = BatchTransaction["checks"][number];

/**
 * Its three lists have the checks of its transactions. A check that several have in common is
 * listed once.
 */
export type Group = {
  readonly transactions: BatchTransaction[];
  /** One MGET reads all these records. */
  readonly small: Check[];
  /** One GETRANGE each, which reads only the tag. */
  readonly large: Check[];
  /** One EXISTS for all. */
  readonly absent: Check[];
};

/**
 * The checks and puts of a group of several transactions. With more, comparing their names costs
 * the server more than Redis saves. The position of a check must also fit in one byte.
 */
const GROUP_SIZE_MAX = 32;
/** Up to this size, loading a record with others costs less than a command that reads its tag. */
const SMALL_BYTES_MAX = 2_048;
/**
 * Another process may have replaced a small record with a large one. This bounds how many of those
 * a group loads.
 */
const SMALL_RECORDS_MAX = 16;
const INDEX_PREFIX = recordName("index", "");
const VALUE_PREFIX = recordName("value", "");

export function groupsOf(transactions: readonly BatchTransaction[]): Group[] {
  const groups: Group[] = [];
  let group: Group | undefined;
  let size = 0;
  for (const transaction of transactions) {
    const ownSize = transaction.checks.length + transaction.puts.length;
    let checks =
      group !== undefined && size + ownSize <= GROUP_SIZE_MAX
        ? checksToJoin(group, transaction)
        : null;
    if (group === undefined || checks === null) {
      group = { transactions: [transaction], small: [], large: [], absent: [] };
      groups.push(group);
      checks = transaction.checks;
      size = 0;
    } else group.transactions.push(transaction);
    size += ownSize;
    // The record of the first failed check is claimed, so those checks stay in order.
    for (const check of checks)
      (transaction.claims ? group.large : listFor(group, check)).push(check);
  }
  return groups;
}

/** The transaction's checks that the group lacks; null if it cannot join the group. */
function checksToJoin(
  { transactions }: Group,
  { checks, claims }: BatchTransaction,
): readonly Check[] | null {
  // A transaction that claims is alone. One that deletes records ends its group, because a group's
  // deletes follow all its puts.
  if (claims || transactions.some((earlier) => earlier.claims || earlier.drops.length > 0))
    return null;
  const added: Check[] = [];
  for (const check of checks) {
    let same: Check | undefined;
    for (const earlier of transactions) {
      if (earlier.puts.some(({ name }) => name === check.name)) return null;
      same ??= earlier.checks.find(({ name }) => name === check.name);
    }
    if (same === undefined) added.push(check);
    else if (same.tag !== check.tag) return null;
  }
  return added;
}

/**
 * Records of the conflict index are always small. Any client can make a value large, so none is
 * loaded.
 */
function listFor({ small, large, absent }: Group, { name, tag, heldBytes }: Check): Check[] {
  if (tag === null) return absent;
  if (name.startsWith(INDEX_PREFIX)) return small;
  const wasSmall = heldBytes !== undefined && heldBytes <= SMALL_BYTES_MAX;
  return wasSmall && small.length < SMALL_RECORDS_MAX && !name.startsWith(VALUE_PREFIX)
    ? small
    : large;
}
