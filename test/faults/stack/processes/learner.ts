/**
 * The learner of a run on real processes. It is the third datacenter, because the following runs
 * use the same cluster.
 */
import { apiUrl, peerUrl } from "../../../../cli/dev/layout.ts";
import { eventually } from "../../../support/wait.ts";
import type { TortureCluster } from "../../torture/cluster.ts";
import type { Learner } from "../stack.ts";
import { COMMAND_MS, epoxy } from "./epoxy.ts";
import { clusterAt, untilSettled } from "./recoveries.ts";
import { emptyStores } from "./stores.ts";

const LEARNER = 3;
const STATUS_OF = { learner: "learning", voter: "active", removed: undefined } as const;

export function createLearner(cluster: TortureCluster): Learner {
  const place = cluster.place(LEARNER);
  const api = ["--api", apiUrl(cluster.place(1))];
  let isRemoved = false;
  /** The request is repeated, because a server may still be recovering from a fault. */
  const setRole: Learner["setRole"] = async (role) => {
    const hasRole = async () => {
      const { replicas, reconfiguration } = await clusterAt(cluster, 1);
      if (reconfiguration?.phase !== "settled") return false;
      if (replicas.find(({ name }) => name === place.name)?.status === STATUS_OF[role]) return true;
      const wanted = replicas
        .filter(({ name }) => name !== place.name || role !== "removed")
        .map(({ status: _, ...member }) => ({
          ...member,
          voter: member.name !== place.name || role === "voter",
        }));
      await cluster.api(1).request("PUT", "/v1/cluster/replicas", {
        body: JSON.stringify({ replicas: wanted }),
        headers: { "content-type": "application/json" },
      });
      return false;
    };
    await eventually(`${place.name} has the role ${role}`, COMMAND_MS, hasRole, 500);
    isRemoved = role === "removed";
  };
  return {
    datacenter: LEARNER,
    setRole,
    async create() {
      // The coordinator may have moved there after a lost disk.
      await epoxy(...api, "members", "takeover");
      await setRole("learner");
    },
    async reset() {
      if (isRemoved) {
        await cluster.kill(LEARNER);
        await emptyStores(cluster, [LEARNER]);
        cluster.start(LEARNER);
        const urls = ["--peer-url", peerUrl(place), "--api-url", apiUrl(place)];
        await epoxy(...api, "members", "add", place.name, ...urls, "--wait");
      }
      await untilSettled(cluster);
    },
  };
}
