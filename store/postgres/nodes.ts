/**
 * Runs a statement on the server and on the data nodes of Citus. It returns at most one value,
 * which is taken as text.
 */
import type { Query } from "./connection.ts";
import type { Dialect } from "./dialect.ts";
import { Refusal } from "./errors.ts";

/** `group` is the node's Citus group. The coordinator or only server is group 0. */
export type NodeResult = { readonly group: string; readonly name: string; readonly result: string };

export async function onServer(
  query: Query,
  text: string,
  values: readonly unknown[] = [],
): Promise<NodeResult[]> {
  return [{ group: "0", name: "PostgreSQL", result: `${(await query(text, values))[0]?.[0]}` }];
}

/** Citus only. @throws Refusal if the statement fails on a node */
export async function onDataNodes(query: Query, text: string): Promise<NodeResult[]> {
  const nodes = `SELECT groupid, nodename, nodeport, success, result FROM run_command_on_workers($1)
    JOIN pg_dist_node USING (nodename, nodeport) ORDER BY groupid`;
  return (await query(nodes, [text])).map(([group, host, port, isDone, result]) => {
    if (isDone !== true)
      throw new Refusal({
        what: `cannot use its Citus data node ${host}:${port} (${result})`,
        fix: "start that node as a primary",
      });
    return { group: `${group}`, name: `The Citus data node ${host}:${port}`, result: `${result}` };
  });
}

export async function onEveryNode(
  query: Query,
  { engine }: Dialect,
  text: string,
): Promise<NodeResult[]> {
  return [
    ...(await onServer(query, text)),
    ...(engine === "citus" ? await onDataNodes(query, text) : []),
  ];
}
