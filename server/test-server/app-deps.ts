/** What the routes need besides a replica, in a process without settings, Temporal or metrics. */
import type { Meter } from "../../proposals/ports.ts";
import { EpoxyError } from "../../protocol/errors.ts";
import { defaultFormats } from "../../protocol/format.ts";
import { defaultLimits, fixedLimits } from "../../protocol/limits.ts";
import { live } from "../access/live.ts";
import { systemRandom } from "../clock.ts";
import type { AppDeps } from "../http/app-deps.ts";
import { REQUEST_TIMEOUT_MS } from "../http/listen.ts";
import { createConnectPeer } from "../peers/connect.ts";

export const noMeter: Meter = { count: () => {}, observe: () => {} };

export async function refuseMembershipChange(): Promise<never> {
  throw new EpoxyError(
    "badRequest",
    "a test server has one datacenter, and its members cannot be changed: use epoxy dev without --memory",
  );
}

type Given = Pick<AppDeps, "build" | "replica" | "store" | "clock" | "log" | "datacenter">;

export function standaloneDeps(given: Given): AppDeps {
  return {
    limits: defaultLimits,
    formats: defaultFormats,
    random: systemRandom,
    meter: noMeter,
    metrics: { contentType: "text/plain", metrics: async () => "epoxy_up 1\n" },
    figures: async () => ({
      commits: { fast: 0, slow: 0, recovered: 0, nop: 0 },
      latency: { upToSeconds: [], counts: [] },
      recoveries: 0,
      reads: 0,
      usage: { usedBytes: null, capacityBytes: null, keys: null },
    }),
    tokens: live([]),
    allowedOrigins: live([]),
    peerSecrets: live([]),
    connectPeer: createConnectPeer(live(null)),
    hosts: { names: [], takesOthers: false },
    reconfiguration: async () => null,
    readyProblems: () => [],
    formCluster: refuseMembershipChange,
    takeover: refuseMembershipChange,
    inFlightMax: fixedLimits.inFlightMax,
    slowRequestMs: fixedLimits.slowRequestMs,
    requestTimeoutMs: REQUEST_TIMEOUT_MS,
    ...given,
  };
}
