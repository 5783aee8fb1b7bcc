/** The overview of a cluster of the largest size, which would be too many servers for a test. */
import { ownView } from "./own-view.ts";

const MiB = 2 ** 20;
const REGIONS = `virginia frankfurt tokyo oregon ohio california montreal calgary mexico
  sao-paulo santiago dublin london paris zurich milan madrid stockholm warsaw tel-aviv bahrain dubai
  cape-town mumbai hyderabad singapore jakarta hong-kong seoul osaka sydney melbourne`.split(/\s+/);

/** The first three members vote. Those in `down` respond to nobody, and `here` is queried. */
export function edgeOverview({ down = [] as readonly number[], here = 1 } = {}) {
  const ids = REGIONS.map((_, i) => i + 1);
  const votes = (id: number) => id <= 3;
  const statusOf = (id: number) => (votes(id) ? "active" : "learning");
  const reconfiguration = {
    generation: 1,
    phase: "settled",
    since: 1,
    detail: "",
    replicas: [],
    steps: [],
  };
  const ownOf = (id: number) => {
    const peers = ids.filter((peer) => peer !== id && (votes(id) || votes(peer)));
    const away = peers.filter((peer) => down.includes(peer));
    return ownView({
      id,
      build: "1.0.0",
      process: `p${id}`,
      processes: ["server", "worker"].map((name) => ({ name, build: "1.0.0", format: 9 })),
      hasWorker: true,
      status: statusOf(id),
      epoch: 3,
      voters: [1, 2, 3],
      problems: votes(id) ? [] : ["this replica is learning: it does not vote yet"],
      problemCodes: votes(id) ? [] : ["notVoter"],
      peers: peers.map((peer) => ({
        id: peer,
        reachable: !away.includes(peer),
        roundTripMs: 20 + (((id + peer) * 37) % 200),
        lag: away.includes(peer) ? 90_000 : 0,
      })),
      atMs: 0,
      stuck: [],
      figures: {
        commits: { fast: votes(id) ? 100 : 0, slow: 0, recovered: 0, nop: 0 },
        latency: { upToSeconds: [], counts: [] },
        reads: 0,
        usage: { usedBytes: 300 * MiB, capacityBytes: 4_096 * MiB, keys: 120_000 },
      },
      contents: { values: 100 * MiB, log: 20 * MiB, changeStream: 90 * MiB, idempotency: 90 * MiB },
      replication: {
        lagging: away.map((peer) => ({
          id: peer,
          state: "away",
          instances: 90_000,
          executedPerSecond: null,
          doneShare: null,
          secondsLeft: null,
        })),
        log: {
          retainedBytes: 20 * MiB,
          boundBytes: 1_024 * MiB,
          secondsLeft: away.length === 0 ? null : 9_000,
        },
        records: 120_000,
        snapshot: null,
      },
      reconfiguration: id === 1 ? reconfiguration : null,
    });
  };
  return {
    cluster: {
      clusterId: "c",
      name: "actors",
      epoch: 3,
      format: 9,
      store: "Redis",
      coordinator: 1,
      replica: { id: here, status: statusOf(here) },
      reconfiguration,
      replicas: REGIONS.map((name, i) => ({
        id: i + 1,
        name,
        status: statusOf(i + 1),
        peerUrl: `https://${name}.example:7111`,
        apiUrl: `https://${name}.example:7110`,
      })),
    },
    newestFormat: 9,
    datacenters: ids.map((id) =>
      down.includes(id)
        ? { id, own: null, error: "the request timed out" }
        : { id, own: ownOf(id), error: null },
    ),
  };
}
