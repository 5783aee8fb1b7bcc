/** Named tokens, and one audit log for all servers and gateways of a run. */
import { Secret } from "../../../../server/access/secret.ts";
import type { Stack } from "../stack.ts";
import { SECRET } from "../workload/audited.ts";

export type Access = ReturnType<typeof createAccess>;

export function createAccess() {
  const tokenOf = (name: "client" | "gateway" | "consul-client") =>
    `the-${SECRET}-token-of-the-${name}`;
  const tokens = (["client", "gateway", "consul-client"] as const).map((name) => ({
    name,
    scope: name === "client" ? "admin" : "write",
    prefix: "",
    token: new Secret(tokenOf(name)),
    idempotencyNamespace: name === "client" ? name : undefined,
    // Every write is estimated and reserved, but a flood must still reach the replica.
    writeBytesPerSecond: name === "client" ? 100_000_000 : undefined,
  }));
  let text = "";
  const auditLog = (fields: object) => {
    text += `${JSON.stringify(fields)}\n`;
  };
  const take = () => {
    const taken = text;
    text = "";
    return taken;
  };
  return {
    tokenOf,
    tokens,
    auditLog,
    audit: { tokenName: "client", take } satisfies Stack["audit"],
  };
}
