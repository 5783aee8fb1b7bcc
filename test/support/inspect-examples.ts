/** The examples of wire-examples.ts for the messages of inspect-v1.bare. */

import { instanceId as id } from "../../protocol/ids.ts";
import type { PeerReplyOf, PeerRequestOf } from "../../protocol/messages.ts";
import type { Epoch, Frontier, ReplicaId, Slot } from "../../protocol/types.ts";

const frontier: Frontier = [[1 as ReplicaId, 1000 as Slot]];

export const inspect: PeerRequestOf<"inspect"> = {
  kind: "inspect",
  after: { prefix: frontier, listed: [id(1 as ReplicaId, 1010 as Slot)] },
  range: { from: "k\xff", before: "m", sum: 7 },
  names: ["ka"],
};

export const inspected: PeerReplyOf<"inspected"> = {
  kind: "inspected",
  epoch: 3 as Epoch,
  serves: false,
  hasLoss: true,
  records: [{ name: "ka", condition: "intact", version: 2, hash: 2 ** 47 }],
  next: "ka\0",
  executed: { prefix: frontier, listed: [] },
};
