/** What the agents for Node share: how they connect, and with which certificates. */
import type { SecureContext } from "node:tls";
import { lookupOrLastKnown } from "../../../lib/dns/lookup.ts";
import type { Received } from "./http.ts";

export const connectTimeoutMs = 3_000;
/** An unused connection is closed after this time, before a load balancer may drop it. */
export const idleTimeoutMs = 4_000;
/**
 * A host name may have unreachable addresses. By default, Node gives each address except the last a
 * quarter of a second, which is shorter than a round trip between distant regions.
 */
export const connectOptions = {
  lookup: lookupOrLastKnown,
  autoSelectFamily: true,
  autoSelectFamilyAttemptTimeout: 1_000,
};

type TlsOptions<Pem = string> = { readonly [Name in "ca" | "cert" | "key"]?: Pem | undefined } & {
  readonly passphrase?: string | undefined;
};
export type GivenTls = TlsOptions<string | (() => string)>;
type Tls = { readonly ca?: string; readonly secureContext?: SecureContext };

/**
 * @throws TypeError if the client certificate cannot be used. Each connection would otherwise fail,
 *   and be retried as a network error
 */
function tlsOf({ ca, cert, key, passphrase }: TlsOptions): Tls {
  if (!cert && !key) return ca === undefined ? {} : { ca };
  if (!cert || !key)
    throw new TypeError("createClient needs both cert and key for a client certificate");
  // An import would delay every command, also one that uses no TLS.
  const { createSecureContext } = process.getBuiltinModule("node:tls");
  try {
    return { secureContext: createSecureContext({ ca, cert, key, passphrase }) };
  } catch (cause) {
    const remedy =
      "give the text of the PEM files, not their paths, and the passphrase if the key is encrypted";
    throw new TypeError(
      `createClient cannot use cert and key (${(cause as Error).message}): ${remedy}`,
      { cause },
    );
  }
}

/**
 * Lets each connection use what the functions among the options return at that moment.
 *
 * @param build is called at once, and again whenever a certificate or the key has changed
 * @returns a function that gives the current result of `build`. It throws as this one does
 * @throws TypeError as `tlsOf`
 */
export function followTls<T>(
  { ca, cert, key, passphrase }: GivenTls,
  build: (tls: Tls) => T,
): () => T {
  let latest: { readonly text: string; readonly built: T } | undefined;
  const current = (): T => {
    const pems = [ca, cert, key].map((given) => (typeof given === "function" ? given() : given));
    const text = pems.join("\0");
    if (latest?.text !== text)
      latest = {
        text,
        built: build(tlsOf({ ca: pems[0], cert: pems[1], key: pems[2], passphrase })),
      };
    return latest.built;
  };
  current();
  return current;
}

export function inText(
  headers: Readonly<Record<string, string | string[] | undefined>>,
): Received["headers"] {
  const texts: Record<string, string> = {};
  for (const name in headers) texts[name] = String(headers[name]);
  return texts;
}
