/** Datacenters that come and go in a campaign. */

import { apiUrl, peerUrl } from "../../../cli/dev/layout.ts";
import { bodyOf } from "../../support/api.ts";
import { eventually, scaled } from "../../support/wait.ts";
import type { Run } from "./case.ts";

export const headers = { "content-type": "application/json" };
/** Beyond it a change hangs. */
export const changeMsMax = scaled(120_000);
/** Sends requests to a datacenter other than the coordinator's, if there is one. */
const contact = ({ cluster }: Run) => (cluster.datacenters.length > 3 ? 2 : 1);

export type Member = {
  readonly id: number;
  readonly name: string;
  readonly status: string;
  readonly peerUrl: string;
  readonly apiUrl: string;
};
/** The request body that adds a datacenter. */
export type JoiningMember = Pick<Member, "name" | "peerUrl" | "apiUrl">;

/** Starts one more; it waits to be added. */
export async function another({
  cluster,
}: Run): Promise<{ readonly number: number; readonly joining: JoiningMember }> {
  const place = await cluster.startAnother();
  return {
    number: place.number,
    joining: { name: place.name, peerUrl: peerUrl(place), apiUrl: apiUrl(place) },
  };
}

export type ClusterBody = {
  readonly epoch: number;
  readonly coordinator: number | null;
  readonly replicas: readonly Member[];
  readonly reconfiguration: {
    readonly generation: number;
    readonly phase: string;
    readonly detail: string;
  } | null;
};

/** The cluster as a datacenter reports it, or null if it does not respond. */
export async function clusterAt({ cluster }: Run, datacenter: number): Promise<ClusterBody | null> {
  const response = await cluster.api(datacenter).request("GET", "/v1/cluster");
  return response.status === 200 ? (JSON.parse(response.text) as ClusterBody) : null;
}

/** Its members, or none if it does not respond. */
export async function membersAt(run: Run, datacenter: number): Promise<readonly Member[]> {
  return (await clusterAt(run, datacenter))?.replicas ?? [];
}

/** Adds a datacenter that waits, until it votes. */
export async function added(run: Run, joining: JoiningMember): Promise<void> {
  await requestMember(run, joining);
  await untilVotes(run, joining, true);
}

/** Requests one more voter. */
export async function requestMember(run: Run, joining: JoiningMember): Promise<void> {
  bodyOf(
    await run.cluster
      .api(contact(run))
      .request("POST", "/v1/cluster/replicas", { body: JSON.stringify(joining), headers }),
    202,
  );
}

/** Requests that this member becomes a voter or a learner. */
export async function requestVote(
  run: Run,
  { name: wished }: Pick<JoiningMember, "name">,
  voter: boolean,
): Promise<void> {
  const members = await membersAt(run, contact(run));
  const replicas = members.map(({ id, name, peerUrl, apiUrl }) => ({
    id,
    name,
    peerUrl,
    apiUrl,
    voter: name !== wished || voter,
  }));
  bodyOf(
    await run.cluster
      .api(contact(run))
      .request("PUT", "/v1/cluster/replicas", { body: JSON.stringify({ replicas }), headers }),
    202,
  );
}

/** Until all datacenters say that it votes, or does not, and the coordinator is settled. */
export async function untilVotes(
  run: Run,
  { name }: Pick<JoiningMember, "name">,
  voter: boolean,
): Promise<void> {
  await eventually(`${name} ${voter ? "votes" : "votes no more"}`, changeMsMax, async () => {
    const alive = run.cluster.datacenters.filter(
      (each) => run.cluster.pid(each, "server") !== null,
    );
    const views = await Promise.all(alive.map((each) => clusterAt(run, each)));
    return views.every((view) => {
      const member = view?.replicas.find((each) => each.name === name);
      return (
        member?.status === (voter ? "active" : "learning") &&
        view?.reconfiguration?.phase === "settled"
      );
    });
  });
}

/** Requests its removal. */
export async function requestRemoval(run: Run, { name }: JoiningMember): Promise<void> {
  const id = (await membersAt(run, contact(run))).find((each) => each.name === name)?.id;
  bodyOf(await run.cluster.api(contact(run)).request("DELETE", `/v1/cluster/replicas/${id}`), 202);
}

/** Until nobody who was there before it lists it, and the coordinator is settled. */
export async function untilGone(run: Run, { name }: JoiningMember): Promise<void> {
  await eventually(`${name} is gone`, changeMsMax, async () => {
    const views = await Promise.all([1, 2, 3].map((each) => clusterAt(run, each)));
    return views.every(
      (view) =>
        view?.replicas.every((each) => each.name !== name) &&
        view.reconfiguration?.phase === "settled",
    );
  });
}
