/**
 * How people write a datacenter's name and URLs. Settings, the API and the workflows check them by
 * this file.
 */

/** Also the rule for a cluster's name. */
export const MEMBER_NAME = /^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/;
export const MEMBER_URL_CHARACTERS_MAX = 4_096;
/**
 * No new URL of a member may have one. `parseMemberUrl` takes them, since older clusters may have
 * such members.
 */
export const CONTROL_CHARACTER = /\p{Cc}/u;

export type MemberFields = {
  readonly name: string;
  readonly peerUrl: string;
  readonly apiUrl: string;
};
type Parsed =
  | { readonly kind: "ok"; readonly member: MemberFields }
  | { readonly kind: "refused"; readonly message: string };

/** @param fields JSON from anywhere. Other fields than the three are ignored. */
export function parseMember({ name, peerUrl, apiUrl }: Readonly<Record<string, unknown>>): Parsed {
  if (typeof name !== "string" || !MEMBER_NAME.test(name))
    return refuse(
      "name must be 1 to 63 letters, digits, dots, dashes or underscores, and begin with a letter or digit",
    );
  const peer = parseMemberUrl(peerUrl);
  if (peer === null) return refuse(urlRefusal("peerUrl"));
  const api = parseMemberUrl(apiUrl);
  if (api === null) return refuse(urlRefusal("apiUrl"));
  return { kind: "ok", member: { name, peerUrl: peer, apiUrl: api } };
}

/**
 * Uses only a pattern, which the recorded URLs of all releases match. A new URL must also pass
 * `URL.canParse`.
 *
 * @returns the URL without trailing slashes; null when `value` is no such URL
 */
export function parseMemberUrl(value: unknown): string | null {
  if (
    typeof value !== "string" ||
    value.length > MEMBER_URL_CHARACTERS_MAX ||
    /\p{Surrogate}/u.test(value)
  )
    return null;
  return /^https?:\/\/[^\s/?#@]+(\/[^\s?#]*)?$/.test(value)
    ? value.replace(/(?<!\/)\/+$/, "")
    : null;
}

export function urlRefusal(field: string): string {
  return `${field} must be an http or https URL without query, like http://10.0.0.4:7111, of at most ${MEMBER_URL_CHARACTERS_MAX} characters`;
}

function refuse(message: string): Parsed {
  return { kind: "refused", message };
}
