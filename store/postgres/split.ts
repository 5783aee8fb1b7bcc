/**
 * Splits a folded batch into parts for several calls in one transaction. A component is executed in
 * one transaction whatever its size, but PostgreSQL limits a message to 1 GB.
 */
import { emptyFolded, type Folded } from "./fold.ts";

/**
 * The first part has the checks, since they must precede all writes. The last one has everything
 * else that is not a record or a change.
 *
 * @param bytesMax the most bytes of records and changes in a part, unless it has only one
 */
export function split(folded: Folded, bytesMax: number): Folded[] {
  let total = 0;
  for (const put of folded.records.values()) total += put?.bytes.length ?? 0;
  for (const { length } of folded.appends) total += length;
  if (total <= bytesMax) return [folded];

  const parts: Folded[] = [];
  let part: Folded = { ...emptyFolded(), assumed: folded.assumed };
  let bytes = 0;
  const partFor = (more: number): Folded => {
    if (bytes > 0 && bytes + more > bytesMax) {
      parts.push(part);
      part = emptyFolded();
      bytes = 0;
    }
    bytes += more;
    return part;
  };
  for (const [name, put] of folded.records) partFor(put?.bytes.length ?? 0).records.set(name, put);
  for (const change of folded.appends) partFor(change.length).appends.push(change);
  const { assumed, records, appends } = part;
  return [...parts, { ...folded, assumed, records, appends }];
}
