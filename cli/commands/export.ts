import { exportLines } from "../../input/json-lines.ts";
import { keyOf, withClient } from "../context.ts";
import { exit } from "../exit.ts";
import { io } from "../io.ts";
import { drained, note, write } from "../output.ts";
import { createWaitLine } from "../wait-line.ts";
import { pagesOf } from "./list.ts";

export const exportKeys = withClient<{ readonly base64?: boolean }>(async ({ client, options }, [text]) => {
  const progress = io().stderr.isTTY && !io().stdout.isTTY ? createWaitLine(io().stderr) : null;
  let keys = 0;
  try {
    for await (const { entries } of pagesOf(client, { prefix: text === undefined ? undefined : keyOf(text, options) })) {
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
  return exit.done;
});
