/** Commands for a POSIX shell that read and write a key. */
import { percentEncode, type WireBytes } from "../../../epoxy-client/src/core/bytes.ts";

type Target = {
  readonly apiUrl: string;
  readonly key: WireBytes;
  /** The commands take the token from the environment, so that they can be shared. */
  readonly needsToken: boolean;
  /** null: the key is absent. */
  readonly version: number | null;
  readonly lease?: string | undefined;
};

/** `inBody`: the key is in a JSON body, so the response to the read is JSON too. */
type Commands = { readonly read: string; readonly write: string; readonly inBody: boolean };

export function curlCommands(target: Target): Commands {
  const { apiUrl, key, needsToken, version, lease } = target;
  const curl = [
    "curl",
    ...(/[[\]{}]/.test(apiUrl) ? ["--globoff"] : []),
    ...(needsToken ? ['-H "Authorization: Bearer $EPOXY_TOKEN"'] : []),
  ].join(" ");
  const segments = percentEncode(key, "the key").split("%2F");
  // A proxy may decode the path, and then resolve its dot segments and merge its slashes.
  if (segments.some((segment) => /^\.{0,2}$/.test(segment))) return withKeyInBody(curl, target);
  const url = quote(`${apiUrl}/v1/kv/${segments.join("/")}`);
  const headers = [
    version === null ? "If-None-Match: *" : `If-Match: "${version}"`,
    ...(lease === undefined ? [] : [`Epoxy-Lease: ${lease}`]),
  ];
  return {
    read: `${curl} ${url}`,
    write: `${curl} -X PUT ${headers.map((header) => `-H ${quote(header)}`).join(" ")} --data-binary @value ${url}`,
    inBody: false,
  };
}

function withKeyInBody(curl: string, { apiUrl, key, version, lease }: Target): Commands {
  const post = (data: string, path: string): string =>
    `${curl} -H 'Content-Type: application/json' -d ${data} ${quote(apiUrl + path)}`;
  const condition = version === null ? { expectOneOf: [null] } : { expectVersion: version };
  const fields = inAscii({ kind: "checkAndSet", key, ...condition, lease }).slice(0, -1);
  const body = `printf %s ${quote(`{"commands":[${fields},"newValue":{"base64":"`)} "$encoded" '"}}]}'`;
  return {
    read: post(quote(inAscii({ keys: [key] })), "/v1/reads"),
    // Without the file nothing is sent. `-d @-` removes the line breaks that base64 writes.
    write: `encoded=$(base64 < value) && ${body} | ${post("@-", "/v1/proposals")}`,
    inBody: true,
  };
}

/** A terminal or an editor could change other characters. */
function inAscii(json: unknown): string {
  return JSON.stringify(json).replace(
    /[^ -~]/g,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

function quote(word: string): string {
  return `'${word.replaceAll("'", "'\\''")}'`;
}
