import type { Condition, WriteOptions } from "../../client/client.ts";
import { integer, keyOf, withClient } from "../context.ts";
import { exit } from "../exit.ts";
import { json, line, readInput } from "../output.ts";

type Options = {
  readonly base64?: boolean;
  readonly ifAbsent?: boolean;
  readonly ifExists?: boolean;
  readonly ifVersion?: string;
  readonly idempotencyKey?: string;
};

export const put = withClient<Options & { readonly lease?: string }>(async ({ client, options, json: asJson }, [key = "", value = ""]) => {
  const bytes = value === "-" ? await readInput("-") : value;
  const answer = await client.put(keyOf(key, options), bytes, { ...conditions(options), lease: options.lease });
  if (asJson) json(answer);
  else line(`ok, version ${answer.version}, instance ${answer.instance}`);
  return exit.done;
});

/** The options in the form that the client takes. */
export function conditions({ ifAbsent, ifExists, ifVersion, idempotencyKey }: Options): WriteOptions & Condition {
  const version = ifVersion === undefined ? undefined : integer("--if-version", ifVersion, { min: 0, max: Number.MAX_SAFE_INTEGER });
  return { ifAbsent, ifExists, ...(version === undefined ? {} : { ifVersion: version }), idempotencyKey };
}
