/** The examples of wire-examples.ts for the messages of inspect-v1.bare. */
import { instanceId as id } from "../../protocol/ids.ts";

const frontier = [[1, 1000]];

export const inspect = {
  kind: "inspect",
  after: { prefix: frontier, listed: [id(1, 1010)] },
  range: { from: "k\xff", before: "m", sum: 7 },
  names: ["ka"],
};

export const inspected = {
  kind: "inspected",
  epoch: 3,
  serves: false,
  hasLoss: true,
  records: [{ name: "ka", condition: "intact", version: 2, hash: 2 ** 47 }],
  next: "ka\0",
  executed: { prefix: frontier, listed: [] },
};
