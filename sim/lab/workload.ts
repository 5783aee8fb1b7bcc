/** Generates the clients' requests. */
import type { Rng } from "../random.ts";
import { pause, type World } from "../world.ts";
import { oneWay } from "./delay.ts";
import type { Cluster, Operation, Setting, Workload } from "./setting.ts";

const HOT_KEY = "hot";

/** Sends requests from every live region until `endMs`, and resolves once all have completed. */
export async function runWorkload(
  world: World,
  cluster: Cluster,
  setting: Setting,
  endMs: number,
): Promise<Operation[]> {
  const { workload } = setting;
  const operations: Operation[] = [];
  const pickKey = keyPicker(workload);
  const isOver = () => world.schedule.nowMs() >= endMs || world.violation !== null;
  const send = (datacenter: number, rng: Rng): Promise<void> => {
    const number = operations.length;
    const operation: Operation = {
      number,
      datacenter,
      key: pickKey(rng, number),
      isRead: rng.chance(workload.readShare),
      startMs: world.schedule.nowMs(),
      commitMs: null,
      endMs: null,
      version: 0,
      path: null,
      chain: 0,
    };
    operations.push(operation);
    const at =
      operation.key === HOT_KEY && !operation.isRead
        ? (setting.hotKeyAt ?? datacenter)
        : datacenter;
    return at === datacenter ? cluster.run(operation) : runRemotely(operation, at, rng);
  };
  const runRemotely = async (operation: Operation, at: number, rng: Rng): Promise<void> => {
    const { datacenter } = operation;
    await pause(world, oneWay(setting, rng, datacenter, at));
    const remote: Operation = { ...operation, datacenter: at };
    await cluster.run(remote);
    const backMs = oneWay(setting, rng, at, datacenter);
    await pause(world, backMs);
    Object.assign(operation, remote, {
      datacenter,
      endMs: remote.endMs === null ? null : remote.endMs + backMs,
    });
  };
  const closed = async (datacenter: number, rng: Rng) => {
    // Stagger the clients' starts.
    await pause(world, rng.next() * 200);
    while (!isOver()) {
      await send(datacenter, rng);
      // Two operations of one client never share an instant.
      await pause(world, 0.001);
    }
  };
  const open = async (datacenter: number, rng: Rng, perSecond: number) => {
    const pending: Promise<void>[] = [];
    for (;;) {
      await pause(world, (-Math.log(1 - rng.next()) * 1_000) / perSecond);
      if (isOver()) break;
      pending.push(send(datacenter, rng));
    }
    await Promise.all(pending);
  };
  const datacenters = setting.placement.map((_, i) => i).filter((i) => i !== setting.down);
  await Promise.all(
    datacenters.flatMap((datacenter) => {
      const rng = world.rng.fork(`clients ${datacenter}`);
      if (workload.openPerSecond !== null) return [open(datacenter, rng, workload.openPerSecond)];
      return Array.from({ length: workload.clientsPerRegion }, (_, i) =>
        closed(datacenter, rng.fork(`${i}`)),
      );
    }),
  );
  return operations;
}

function keyPicker({ keys }: Workload): (rng: Rng, number: number) => string {
  if (keys.kind === "conflicts")
    return (rng, number) => (rng.chance(keys.share) ? HOT_KEY : `own${number}`);
  const { exponent, count } = keys;
  // The cumulative distribution by rank, for binary search.
  const upTo = new Float64Array(count);
  let sum = 0;
  for (let rank = 0; rank < count; rank++) {
    sum += (rank + 1) ** -exponent;
    upTo[rank] = sum;
  }
  return (rng) => {
    const wanted = rng.next() * sum;
    let low = 0;
    let high = count - 1;
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((upTo[middle] as number) <= wanted) low = middle + 1;
      else high = middle;
    }
    return `z${low}`;
  };
}
