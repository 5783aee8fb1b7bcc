import { createCopyFilter } from "../../input/consul-entries.ts";
import { exportLines } from "../../input/json-lines.ts";
import { keyOf, withClient } from "../context.ts";
import { exit } from "../exit.ts";
import { io } from "../io.ts";
import { drained, note, write } from "../output.ts";
import { createWaitLine } from "../wait-line.ts";
import { pagesOf } from "./list.ts";

export const exportKeys = withClient<{ readonly base64?: boolean }>(async ({ client, options }, [text]) => {
  const progress = io().stderr.isTTY && !io().stdout.isTTY ? createWaitLine(io().stderr) : null;
  const copies = createCopyFilter();
  let keys = 0;
  try {
    for await (const page of pagesOf(client, { prefix: text === undefined ? undefined : keyOf(text, options) })) {
      const entries = page.entries.flatMap((entry) => copies.copyOf(entry) ?? []);
      write(exportLines(entries));
      await drained();
      keys += entries.length;
      progress?.say(`${keys} keys`);
    }
  } catch (error) {
    note(`The export ended after ${keys} keys, so it is not complete.`);
    throw error;
  } finally {
    progress?.done();
  }
  note(`${keys} keys`);
  for (const warning of copies.warnings()) note(warning);
  return exit.done;
});
