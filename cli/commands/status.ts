import { withClient } from "../context.ts";
import { exit } from "../exit.ts";
import { type Health, healthOfAll, hearsQuorum } from "../health.ts";
import { json, line, note, table } from "../output.ts";

export const status = withClient(async (context) => {
  const { cluster, members } = await healthOfAll(context);
  const voters = members.filter(({ votes }) => votes);
  const readyVoters = voters.filter(({ ready }) => ready);
  // Such a voter hears from a quorum, even if some of its voters cannot be asked from here.
  const quorum = voters.some(hearsQuorum);
  if (context.json) {
    json({
      clusterId: cluster.clusterId,
      name: cluster.name,
      epoch: cluster.epoch,
      coordinator: cluster.coordinator,
      quorum,
      replicas: members,
      reconfiguration: cluster.reconfiguration,
    });
  } else if (members.length === 0) {
    note(`The datacenter that was asked is ${cluster.replica.status}: it is in no cluster. Ask another one with --api URL.`);
  } else {
    line(table(["id", "name", "status", "ready", "epoch", "ms", "api"], members.map(row)));
    for (const member of members) for (const problem of member.problems) note(`${member.name}: ${problem}`);
    for (const member of members) for (const { found } of member.stalls) note(`${member.name}: ${found}`);
    note(
      `cluster ${cluster.name}, epoch ${cluster.epoch}, coordinator in ${cluster.coordinator}, ${readyVoters.length} of ${voters.length} voters ready`,
    );
    note(
      cluster.reconfiguration === null
        ? "changes of members must wait: the coordinator's datacenter, or its Temporal, does not answer just now"
        : `change ${cluster.reconfiguration.generation} is ${cluster.reconfiguration.phase}`,
    );
    if (!quorum) note(isLost(voters) ? lost : notKnown);
  }
  return quorum ? exit.done : exit.unreachable;
});

const lost = "There is no quorum: writes and linearizable reads are refused until more voters are back.";
const notKnown =
  "No voter that answers is ready, and some cannot be asked from here. If those are down, there is no quorum. Otherwise ask one with --api URL.";

/**
 * Whether the quorum is lost for certain: either all voters answered and none is ready, or so many report that they cannot reach enough
 * voters that the others cannot be a majority.
 */
function isLost(voters: readonly Health[]): boolean {
  const unasked = voters.filter(({ reachable }) => !reachable).length;
  const isCutOff = ({ problems }: Health) => problems.some((each) => /voters can be reached/.test(each));
  return unasked === 0 || (voters.some(isCutOff) && voters.filter((each) => !isCutOff(each)).length <= voters.length / 2);
}

function row(member: Health): (string | number)[] {
  const { id, name, apiUrl, epoch, roundTripMs } = member;
  const ready = member.reachable ? (member.ready ? "yes" : "no") : member.refuses ? "refuses" : "unreachable";
  return [id, name, member.status, ready, epoch ?? "-", roundTripMs === null ? "-" : roundTripMs.toFixed(0), apiUrl];
}
