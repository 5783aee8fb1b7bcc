/** Commands for a POSIX shell that read and write a key. */
import { percentEncode, type WireBytes } from "../../../epoxy-client/src/bytes.ts";

type Target = {
  readonly apiUrl: string;
  readonly key: WireBytes;
  /** The commands take the token from the environment, so that they can be shared. */
  readonly needsToken: boolean;
  /** null: the key is absent. */
  readonly version: number | null;
  readonly lease?: string | undefined;
};

export function curlCommands({ apiUrl, key, needsToken, version, lease }: Target): { readonly read: string; readonly write: string } {
  const encoded = percentEncode(key, "the key");
  // curl and proxies resolve dot segments and may merge slashes.
  const isPlain = encoded.split("%2F").every((segment) => !/^\.{0,2}$/.test(segment));
  const url = quote(`${apiUrl}/v1/kv/${isPlain ? encoded.replaceAll("%2F", "/") : encoded}`);
  const curl = [
    "curl",
    ...(isPlain ? [] : ["--path-as-is"]),
    ...(/[[\]{}]/.test(apiUrl) ? ["--globoff"] : []),
    ...(needsToken ? ['-H "Authorization: Bearer $EPOXY_TOKEN"'] : []),
  ].join(" ");
  const headers = [
    version === null ? "If-None-Match: *" : `If-Match: "${version}"`,
    ...(lease === undefined ? [] : [`Epoxy-Lease: ${lease}`]),
  ];
  return {
    read: `${curl} ${url}`,
    write: `${curl} -X PUT ${headers.map((header) => `-H ${quote(header)}`).join(" ")} --data-binary @value ${url}`,
  };
}

function quote(word: string): string {
  return `'${word.replaceAll("'", "'\\''")}'`;
}
