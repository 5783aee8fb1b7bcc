import { exportPrefix, exportSnapshot } from "../../epoxy-client/src/bulk/export.ts";
import type { ListOptions } from "../../epoxy-client/src/client.ts";
import { exportHeader, exportTrailer } from "../../lib/input/export-frames.ts";
import { quantity } from "../../lib/input/quantity.ts";
import { parseKeyArgument, withClient } from "../context.ts";
import { exit } from "../exit.ts";
import { io } from "../io.ts";
import { drained, note, write } from "../output.ts";
import { createTerminalLine } from "../wait-line.ts";

type Options = Pick<ListOptions, "read"> & {
  readonly base64?: boolean;
  readonly snapshot?: boolean;
  readonly ttls?: boolean;
  readonly verifiable?: boolean;
};

export const exportKeys = withClient<Options>(async ({ client, options, json: asJson }, [text]) => {
  const progress = createTerminalLine(!io().stdout.isTTY);
  const prefix = text === undefined ? undefined : parseKeyArgument(text, options);
  let written = 0;
  // The newline of a page is held back, so that `import --prune` can tell an export that failed or
  // was killed from a complete one.
  let held = "";
  const onPage = async (lines: string, keys: number): Promise<void> => {
    const text = held + lines;
    held = io().stdout.isTTY ? "" : text.slice(-1);
    write(text.slice(0, text.length - held.length));
    await drained();
    written = keys;
    progress.say(quantity(keys, "key"));
  };
  if (options.verifiable) write(exportHeader);
  const run = options.snapshot === true ? exportSnapshot : exportPrefix;
  const { read, ttls } = options;
  const { stale, warnings, position } = await run(client, { prefix, read, ttls, onPage })
    .finally(progress.done)
    .catch((error: unknown) => {
      note(`The export ended after ${quantity(written, "key")}, so it is not complete.`);
      throw error;
    });
  write(held);
  if (options.verifiable) write(exportTrailer(written, stale !== null || options.read === "local"));
  // A plain export has only keys, so that every release can import it.
  if (position === undefined) note(quantity(written, "key"));
  else
    note(
      asJson
        ? JSON.stringify({ keys: written, position })
        : `${quantity(written, "key")} at position ${position}`,
    );
  for (const warning of warnings) note(warning);
  if (stale !== null) note(`${stale} With --read linearizable, a stale export is an error.`);
  return exit.done;
});
