import type { Condition, WriteOptions } from "../../epoxy-client/src/client.ts";
import { integer, keyOf, withClient } from "../context.ts";
import { exit } from "../exit.ts";
import { json, line, readInput } from "../output.ts";
import { ttlOf } from "./lease.ts";

type Options = {
  readonly base64?: boolean;
  readonly ifAbsent?: boolean;
  readonly ifExists?: boolean;
  readonly ifVersion?: string;
  readonly idempotencyKey?: string;
};

type PutOptions = Options & { readonly lease?: string; readonly ttl?: string };

export const put = withClient<PutOptions>(
  async ({ client, options, json: asJson }, [text = "", value = ""]) => {
    const key = keyOf(text, options);
    const given = conditions(options);
    const ttl = ttlOf(options.ttl);
    const bytes = value === "-" ? await readInput("-") : value;
    const response = await client.put(key, bytes, { ...given, ...ttl, lease: options.lease });
    if (asJson) json(response);
    else line(`ok, version ${response.version}, instance ${response.instance}`);
    return exit.done;
  },
);

/** The options in the form that the client takes. */
export function conditions({
  ifAbsent,
  ifExists,
  ifVersion,
  idempotencyKey,
}: Options): WriteOptions & Condition {
  const version =
    ifVersion === undefined
      ? undefined
      : integer("--if-version", ifVersion, { min: 0, max: Number.MAX_SAFE_INTEGER });
  return {
    ifAbsent,
    ifExists,
    ...(version === undefined ? {} : { ifVersion: version }),
    idempotencyKey,
  };
}
