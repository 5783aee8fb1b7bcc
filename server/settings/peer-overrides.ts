/**
 * Peer URLs that replace the recorded ones in this process. Recording a new URL needs a quorum,
 * which needs working URLs.
 */
import { MEMBER_NAME } from "../../protocol/parse-member.ts";
import type { Member } from "../../protocol/types.ts";
import { isHttpUrl } from "../http/http-url.ts";

type PeerOverride = Pick<Member, "name" | "peerUrl">;

/** A wrong entry is not quoted, since its URL may have a password. */
export function parsePeerOverrides(
  text: string,
  { what, problems }: { readonly what: string; readonly problems: string[] },
): PeerOverride[] {
  const overrides: PeerOverride[] = [];
  for (const [i, entry] of text.split(",").entries()) {
    if (entry.trim() === "") continue;
    const [, name = "", peerUrl = ""] = /^([^=\s]+)\s*=\s*([^\s@]+)$/.exec(entry.trim()) ?? [];
    if (!MEMBER_NAME.test(name) || !isHttpUrl(peerUrl))
      problems.push(
        `entry ${i + 1} of ${what} must be NAME=URL, like paris=https://10.1.0.1:7111, with commas between entries`,
      );
    else if (overrides.some((other) => other.name === name))
      problems.push(`${what} has ${name} twice: give each datacenter one URL`);
    else overrides.push({ name, peerUrl });
  }
  return overrides;
}

/**
 * What the operator has to do next. A forgotten override would hide a later change of that address.
 */
export function overrideWarning(
  overrides: readonly PeerOverride[],
  members: readonly Member[],
): string | null {
  if (overrides.length === 0 || members.length === 0) return null;
  const namesOf = (list: readonly PeerOverride[]): string =>
    list.map(({ name }) => name).join(", ");
  const unknown = overrides.filter(({ name }) => !members.some((member) => member.name === name));
  if (unknown.length > 0)
    return `peer-overrides names ${namesOf(unknown)}, but the members are ${namesOf(members)}: correct the setting`;
  const unrecorded = overrides.filter(
    ({ name, peerUrl }) =>
      !members.some((member) => member.name === name && member.peerUrl === peerUrl),
  );
  return unrecorded.length > 0
    ? `peer-overrides replaces the recorded address of ${namesOf(unrecorded)}: record it with epoxy members set, then remove the setting`
    : "the cluster has recorded every address of peer-overrides: remove the setting, and restart";
}
