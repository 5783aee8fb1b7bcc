/** Chooses the address whose view of the cluster a command shows. */
import type { Client } from "../epoxy-client/src/client.ts";
import { RequestError } from "../epoxy-client/src/core/errors.ts";
import type { ClusterResponse } from "../epoxy-client/src/core/types.ts";
import type { Context } from "./context.ts";

type View = { readonly client: Client; readonly cluster: ClusterResponse };

/**
 * A datacenter that lost its data, or was removed, responds that it is no member. That is no error,
 * so the client does not fail over. The other addresses are then tried here, and that response
 * stands only if none of them is a member.
 *
 * @throws RequestError if no address responds
 */
export async function memberView({
  client,
  endpoints,
  at,
}: Pick<Context, "client" | "endpoints" | "at">): Promise<View> {
  const cluster = await client.cluster();
  if (isOfMember(cluster) || endpoints.length === 1) return { client, cluster };
  const others = await Promise.all(endpoints.map((url) => viewOf(at(url))));
  return others.find((view) => view !== null && isOfMember(view.cluster)) ?? { client, cluster };
}

/**
 * Reads the cluster as `memberView` does. In an empty datacenter's view, every name is unknown and
 * every removal is complete.
 */
export function viaMember(context: Parameters<typeof memberView>[0]): Pick<Client, "cluster"> {
  return { cluster: async () => (await memberView(context)).cluster };
}

function isOfMember({ clusterId, replica }: ClusterResponse): boolean {
  return clusterId !== null && replica.status !== "removed";
}

async function viewOf(client: Client): Promise<View | null> {
  try {
    return { client, cluster: await client.cluster() };
  } catch (error) {
    if (!(error instanceof RequestError)) throw error;
    return null;
  }
}
