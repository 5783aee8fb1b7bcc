/** Peer messages from an outsider who knows the cluster well, and invalid ballots from a member. */
import { instanceId } from "../../../../protocol/ids.ts";
import type { PeerRequest, RequestHeader } from "../../../../protocol/messages.ts";
import type { Epoch, ReplicaId, Slot } from "../../../../protocol/types.ts";
import { decodeReply, encodeRequest } from "../../../../protocol/wire/versioned.ts";
import { Secret } from "../../../../server/access/secret.ts";
import { forged, forgeries, path, rightlySigned, wholeMessages } from "../../fuzz/messages.ts";
import { headerOf, sendPeer } from "../../fuzz/peer-port.ts";
import type { Run, TortureCase } from "../case.ts";
import { peerSecret } from "../cluster.ts";
import { inTurn } from "../faults.ts";

const ofEachKind = 50;
const secret = new Secret(peerSecret);

export const cases: readonly TortureCase[] = [
  {
    name: "forged-messages",
    what: "well-formed peer messages that are unsigned or wrongly signed, and rightly signed ones with votes that are nobody's",
    seconds: 20,
    signed: true,
    inject: (run) =>
      inTurn(run, (datacenter) =>
        run.fault("forged messages", [datacenter], () => forge(run, datacenter)),
      ),
  },
];

async function forge(run: Run, datacenter: number): Promise<void> {
  const { cluster, rng } = run;
  const peer = (number: number) => `http://127.0.0.1:${cluster.place(number).servers[0]?.peerPort}`;
  const to = new URL(peer(datacenter));
  const header = await headerOf(
    secret,
    peer((datacenter % cluster.datacenters.length) + 1),
    to.href,
  );
  const below = (limit: number) => rng.between(0, limit - 1);
  const whole = wholeMessages(header, below(2 ** 31));
  for (let i = 0; i < ofEachKind * forgeries.length; i++) {
    const how = forgeries[i % forgeries.length] ?? "unsigned";
    const { status } = await sendPeer(
      to,
      path,
      forged(how, header, secret, rng.pick(whole), below),
    );
    run.count(`${how}: ${status}`);
    if (![400, 401, 403, 413].includes(status)) run.violation(`${how}: got status ${status}`);
  }
  const body = encodeRequest(2, { header, requests: unlawful(header) });
  const response = await sendPeer(to, path, rightlySigned(header, secret, body));
  if (response.status !== 200) return run.violation(`invalid votes: status ${response.status}`);
  for (const { kind } of decodeReply(2, response.body, []).replies) {
    run.count(`unlawful votes: ${kind}`);
    if (kind !== "nack") run.violation(`an invalid vote got the reply ${kind}`);
  }
}

/**
 * Of an instance of the receiver that is far from being used: a ballot beyond all others, the
 * owner's ballot, and one of no voter.
 */
function unlawful({ epoch, from, to }: RequestHeader): PeerRequest[] {
  const about = { epoch: epoch as Epoch, id: instanceId(to as ReplicaId, (2 ** 39) as Slot) };
  const accept = {
    kind: "accept",
    ...about,
    value: "nop",
    deps: { floor: [], explicit: [] },
  } as const;
  return [
    {
      kind: "recover",
      ...about,
      ballot: { epoch: about.epoch, counter: Number.MAX_SAFE_INTEGER, replica: from as ReplicaId },
    },
    { ...accept, ballot: { epoch: about.epoch, counter: 0, replica: from as ReplicaId } },
    { ...accept, ballot: { epoch: about.epoch, counter: 1, replica: 8_191 as ReplicaId } },
  ];
}
