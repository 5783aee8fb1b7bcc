/** Checks the API address under which a datacenter is to join. RECONFIGURE step 2a. */
import { once } from "node:events";
import { connect } from "node:net";
import { lookup } from "../../../lib/dns/lookup.ts";
import type { Candidate } from "../../../protocol/messages.ts";
import { type MemberFields, parseMemberUrl } from "../../../protocol/parse-member.ts";

const CONNECT_MS = 1_000;

/**
 * Why clients would not find the datacenter at `apiUrl`; null if they may. An address that differs
 * from the datacenter's settings may be a load balancer's that only clients reach, so it is refused
 * only on evidence.
 */
export async function apiAddressProblemOf(
  { name, peerUrl, apiUrl }: MemberFields,
  { apiUrl: advertised }: Pick<Candidate, "apiUrl">,
): Promise<string | null> {
  if (parseMemberUrl(apiUrl) === parseMemberUrl(advertised)) return null;
  const [given, own, peer] = [new URL(apiUrl), new URL(advertised), new URL(peerUrl)];
  const problem = (what: string) =>
    `the API address ${apiUrl} ${what}: the settings of ${name} have ${advertised}. Give that address, or correct the setting apiUrl`;
  if (given.host === peer.host && given.pathname === peer.pathname)
    return problem("is the peer address");
  if (given.hostname !== own.hostname) return null;
  if (portOf(given) === portOf(own))
    return given.href === own.href ? null : problem("has another scheme or path");
  const [atGiven, atOwn] = await Promise.all([probe(given), probe(own)]);
  return atGiven === "refused" && atOwn === "open" ? problem("refuses connections") : null;
}

function portOf({ port, protocol }: URL): number {
  return Number(port || (protocol === "https:" ? 443 : 80));
}

/** Opens a TCP connection, and sends nothing. */
async function probe(url: URL): Promise<"open" | "refused" | "unknown"> {
  const socket = connect({ host: url.hostname.replace(/^\[|\]$/g, ""), port: portOf(url), lookup });
  try {
    await once(socket, "connect", { signal: AbortSignal.timeout(CONNECT_MS) });
    return "open";
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "ECONNREFUSED" ? "refused" : "unknown";
  } finally {
    socket.destroy();
  }
}
