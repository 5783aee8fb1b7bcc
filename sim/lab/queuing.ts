/**
 * Timestamp-ordered queuing in front of the shipped protocol. A replica delays a pre-accept until
 * it has also reached the farthest member of the nearest fast quorum. Unlike in section 5 of EPaxos
 * Revisited, the owner computes its dependencies at once, because EPaxos* sends them in the message
 * and compares with them. It only delays messages, so it cannot affect safety. All clocks agree
 * here.
 */
import { thresholds } from "../../protocol/quorum.ts";
import { oneWay } from "./delay.ts";
import type { Setting } from "./setting.ts";

/**
 * For each datacenter, the minimum delay in milliseconds between sending a pre-accept and others
 * handling it.
 */
export function dueMs(setting: Setting): number[] {
  const { fast } = thresholds(setting.placement.length);
  return setting.placement.map((_, from) => {
    const delays = setting.placement.flatMap((_, to) =>
      to === from ? [] : [oneWay({ ...setting, jitter: 0 }, null, from, to)],
    );
    return delays.sort((a, b) => a - b)[fast - 2] ?? 0;
  });
}
