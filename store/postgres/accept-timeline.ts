/**
 * Records a new timeline on an operator's word, so that the replica's processes connect again
 * (decision 28, point 6).
 */
import { checkDataNodes, promotedGroups, readHead, readTimelines } from "./checks.ts";
import type { Connection } from "./connection.ts";
import { REFUSALS, Refusal } from "./errors.ts";
import { checkVersion, probe } from "./schema.ts";

/** `group` is the node's Citus group: 0 for the coordinator or only server. */
export type TimelineChange = { readonly group: number; readonly from: number; readonly to: number };

/**
 * It leaves the counter as it is, so the processes and the voters can still detect lost commits.
 *
 * @returns the timelines that had changed.
 * @throws Refusal if the database is known to have lost commits, or the error of a query
 */
export async function acceptTimelines(
  { query, write }: Connection,
  schema: string,
): Promise<TimelineChange[]> {
  const { dialect, hasTables } = await probe(query, schema);
  if (!hasTables)
    throw new Refusal({
      what: `has no replica in the schema ${schema}`,
      fix: "give the URL that the servers have",
    });
  await checkVersion(query, dialect);
  const head = await readHead(query, dialect);
  await checkDataNodes(query, dialect);
  const timelines = await readTimelines(query, dialect);
  const groups = promotedGroups(head, timelines);
  if (groups.length === 0) return [];
  const update = `UPDATE ${dialect.s}.head SET timelines = $1 WHERE id = 1 AND ${dialect.serverId} = $2 RETURNING id`;
  if ((await write(update, [JSON.stringify(timelines), head.serverId])).length === 0)
    throw new Refusal(REFUSALS.severalServers);
  const numberOf = (hex = "") => Number.parseInt(hex, 16);
  return groups.map((group) => ({
    group: Number(group),
    from: numberOf(head.timelines[group]),
    to: numberOf(timelines[group]),
  }));
}
