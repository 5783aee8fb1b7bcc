import { fromWire, toWire, type WireBytes } from "../../epoxy-client/src/core/bytes.ts";
import { RequestError } from "../../epoxy-client/src/core/errors.ts";
import type { ReadMode } from "../../epoxy-client/src/core/types.ts";
import { consulValueOf, describeHeader } from "../../lib/input/consul-entries.ts";
import { parseKeyArgument, parseMaxAgeOption, withClient } from "../context.ts";
import { exit } from "../exit.ts";
import { io } from "../io.ts";
import { absence, json, note, show, write } from "../output.ts";

/**
 * On a terminal, prints text with control characters escaped, or base64, followed by a newline.
 * Files and pipes get the exact bytes.
 */
export function printValue(value: WireBytes): void {
  if (!io().stdout.isTTY) io().stdout.write(fromWire(value));
  else {
    const consul = consulValueOf(value);
    write(show(consul === null ? value : toWire(consul.value)).replace(/\n?$/, "\n"));
    if (consul !== null) note(describeHeader(consul));
  }
}

export const get = withClient<{
  readonly read?: ReadMode;
  readonly maxAge?: string;
  readonly base64?: boolean;
}>(async ({ client, options, json: asJson }, [text = ""]) => {
  const key = parseKeyArgument(text, options);
  try {
    const found = await client.get(key, {
      read: options.read,
      maxAgeMs: parseMaxAgeOption(options),
      mustExist: true,
    });
    if (asJson) json(found);
    else printValue(found?.value ?? "");
    return exit.done;
  } catch (error) {
    // Any server returns `notFound` for an unknown path. Only a `notFound` about a key has a
    // version.
    if (!(error instanceof RequestError && error.code === "notFound" && "version" in error.details))
      throw error;
    if (asJson) json(error.response);
    else note(absence(key));
    return exit.conditionNotMet;
  }
});
