import type { Bytes, Client, Condition, WriteOptions } from "../../epoxy-client/src/client.ts";
import type { WriteResponse } from "../../epoxy-client/src/core/types.ts";
import { writtenAs } from "../../epoxy-client/src/kv/commands.ts";
import { checkCondition, expectOf } from "../../epoxy-client/src/kv/keys.ts";
import { integer, parseKeyArgument, withClient } from "../context.ts";
import { CommandError, exit } from "../exit.ts";
import { json, line, readInput } from "../output.ts";
import { parseTtlOption } from "./lease.ts";
import { type KeepOptions, rewrite } from "./rewrite.ts";

type Options = {
  readonly base64?: boolean;
  readonly ifAbsent?: boolean;
  readonly ifExists?: boolean;
  readonly ifVersion?: string;
  readonly idempotencyKey?: string;
};

type PutOptions = Options & KeepOptions & { readonly lease?: string; readonly ttl?: string };

export const put = withClient<PutOptions>(
  async ({ client, options, json: asJson }, [text = "", value = ""]) => {
    const key = parseKeyArgument(text, options);
    const given = conditions(options);
    const ttl = parseTtlOption(options.ttl);
    const bytes = value === "-" ? await readInput("-") : value;
    const response = await (options.keepConsulHeader
      ? putKeepingHeader(client, key, bytes, given)
      : client.put(key, bytes, { ...given, ...ttl, lease: options.lease }));
    if (asJson) json(response);
    else line(`ok, version ${response.version}, instance ${response.instance}`);
    return exit.done;
  },
);

/** It has the result and the errors of `client.put`. */
async function putKeepingHeader(
  client: Client,
  key: Bytes,
  value: Bytes,
  condition: Condition,
): Promise<WriteResponse> {
  const expect = expectOf(checkCondition(condition)) ?? null;
  const { results, instance } = await rewrite(client, key, expect, value, {
    keepConsulHeader: true,
  });
  const written =
    writtenAs(results[0], instance, "") ??
    new CommandError(`the write has an unknown result: ${JSON.stringify(results)}`);
  if (written instanceof Error) throw written;
  return written;
}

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
