/** What a token may do, so that the console offers only those actions. */
import type { Replica } from "../../proposals/api.ts";
import type { Key } from "../../protocol/types.ts";
import type { Scope, TokenPermissions } from "../access/tokens.ts";
import { type JsonBytes, keyToJson } from "../http/json.ts";

export type SessionView = {
  /** The name of the responding datacenter; null until it has joined a cluster. */
  readonly datacenter: string | null;
  /** The format of the cluster. */
  readonly format: number;
  /** For the audit log of the Consul gateway. Absent if the token has no name. */
  readonly tokenName?: string | undefined;
  /** The subject of a JWT. Absent for a static token. */
  readonly subject?: string | undefined;
  /** How much longer a JWT is accepted. It is relative, since the gateway's clock may differ. */
  readonly expiresInMs?: number | undefined;
  /** An empty prefix covers all keys, and the routes without a key. */
  readonly permissions: readonly { readonly scope: Scope; readonly prefix: JsonBytes }[];
};

export function sessionView(
  replica: Pick<Replica, "report">,
  permissions: TokenPermissions,
  nowMs: number,
): SessionView {
  const { self, members, format } = replica.report();
  return {
    datacenter: members?.members.find(({ id }) => id === self)?.name ?? null,
    format,
    tokenName: permissions[0]?.name,
    subject: permissions.jwt?.subject,
    expiresInMs: permissions.jwt && Math.max(0, Math.floor(permissions.jwt.expiresAtMs - nowMs)),
    permissions: permissions.map(({ scope, prefix = "" }) => ({
      scope,
      prefix: keyToJson(prefix as Key),
    })),
  };
}
