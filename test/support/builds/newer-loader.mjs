// Replaces protocol/wire/versioned and the format number in protocol/format, in the sources or the
// build. It runs in the server's module loader thread.
import { readFileSync } from "node:fs";

const versioned = readFileSync(new URL("newer-versioned.mjs", import.meta.url), "utf8");

export async function load(url, context, nextLoad) {
  const found = /\/protocol\/(wire\/versioned|format)\.(js|ts)(\?.*)?$/.exec(url);
  if (found === null) return nextLoad(url, context);
  const [, module, extension] = found;
  if (module !== "format")
    return {
      format: "module",
      shortCircuit: true,
      source: versioned.replaceAll(".EXTENSION", `.${extension}`),
    };
  const loaded = await nextLoad(url, context);
  const source = `${loaded.source}`.replace(/\bnewest: ?(?=Math\.max)/, "$&1 + ");
  if (source === `${loaded.source}`)
    throw new Error(`${url} no longer has the newest format where this loader expects it`);
  return { ...loaded, source };
}
