/** Runs the code blocks of the Compose guide on the machines that their fences name. */
import assert from "node:assert/strict";
import { type Block, blocksOf, textOf } from "../../support/doc-blocks.ts";
import { output } from "../node/shell.ts";
import type { MachineName, Machines } from "./machines.ts";

const page = "docs/operating/compose.md";
export const vms = ["paris", "tokyo", "osaka"] as const;

export type Guide = {
  /**
   * Runs one block of the section with this heading.
   * @returns its output, on the last machine that ran it
   */
  run(heading: string, index?: number, env?: Record<string, string>): Promise<string>;
  /** The blocks that name a machine, and have not been run. */
  left(): string[];
};

export function followGuide(machines: Machines): Guide {
  const left = new Set(blocksOf(page).filter(({ where }) => where !== null));
  const blocks = [...left];
  return {
    async run(heading, index = 0, env = {}) {
      const block = blocks.filter((each) => headingOf(each) === heading)[index];
      assert.ok(block !== undefined, `${page} has no block ${index} under "${heading}"`);
      left.delete(block);
      const on = (name: MachineName) => output(machines[name], block.text, { env });
      if (block.where === "every VM") return (await Promise.all(vms.map(on))).at(-1) ?? "";
      if (block.where !== "each VM in turn")
        return on(block.where?.replace(/^a /, "") as MachineName);
      let last = "";
      for (const name of vms) last = await on(name);
      return last;
    },
    left: () => [...left].map(({ line }) => `${page}:${line}`),
  };
}

function headingOf({ line }: Block): string | undefined {
  const above = textOf(page).split("\n").slice(0, line);
  return above.findLast((text) => /^##+ /.test(text))?.replace(/^#+ /, "");
}
