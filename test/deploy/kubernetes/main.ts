/**
 * `node --import tsx test/deploy/kubernetes/main.ts`, in the release step `guides`: builds the
 * image, starts a Kubernetes node of its own, and carries out docs/operating/kubernetes.md on it.
 *
 *   --attach      uses the node that `node --import tsx test/deploy/node/main.ts up` keeps, and
 *                 leaves the releases there
 *   --from STEP   with --attach, continues at the step whose name begins with these words
 */

import { parseArgs } from "node:util";
import { reportCounts } from "../../../scripts/counts.mjs";
import { onPath } from "../../../scripts/tools.mjs";
import { attachNode, buildImages, startNode } from "../node/index.ts";
import { postgresFolder } from "./database.ts";
import { prepareRegions } from "./regions.ts";
import { steps } from "./steps.ts";
import { createWorkstation } from "./workstation.ts";

const { values: options } = parseArgs({
  options: { attach: { type: "boolean" }, from: { type: "string" } },
});
const first = steps.findIndex(({ name }) => name.startsWith(options.from ?? ""));
if (first === -1 || (options.from !== undefined && options.attach !== true)) {
  console.error(
    `--from needs --attach and one of these steps:\n${steps.map(({ name }) => `  ${name}`).join("\n")}`,
  );
  process.exit(2);
}

// Later steps need these, so a missing one is reported before the long build.
postgresFolder();
if (onPath("curl") === null) throw new Error("curl is missing: install it on PATH");

const node = options.attach
  ? attachNode()
  : await timed("the images are built, and the node starts", async () =>
      startNode(await buildImages()),
    );
const workstation = createWorkstation(node);
try {
  if (options.from === undefined) await prepareRegions(node);
  for (const { name, run } of steps.slice(first)) await timed(name, () => run(workstation));
  const unplayed = workstation.unplayed();
  if (options.from === undefined && unplayed.length > 0)
    throw new Error(`no step ran these blocks: ${unplayed.join(", ")}`);
  console.log(`deploy  ${steps.length - first} steps passed`);
  reportCounts({ steps: steps.length - first });
} catch (error) {
  process.exitCode = 1;
  console.error(await workstation.diagnostics());
  console.error(error);
} finally {
  workstation.close();
  await node.stop();
}

async function timed<T>(name: string, run: () => Promise<T>): Promise<T> {
  console.log(`▶ ${name}`);
  const startedMs = performance.now();
  const result = await run();
  console.log(`✔ ${name} (${Math.round((performance.now() - startedMs) / 1_000)} s)`);
  return result;
}
