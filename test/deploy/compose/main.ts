/**
 * A part of the release step `guides`: builds the image, and carries out docs/operating/compose.md
 * on Docker engines of its own.
 */
import { reportCounts } from "../../../scripts/counts.mjs";
import { buildImages } from "../node/index.ts";
import { followGuide } from "./guide.ts";
import { machineNames, startMachines } from "./machines.ts";
import { imageSteps, installSteps, laptopSteps, operatingSteps } from "./scenario.ts";

const steps = Object.entries({ ...imageSteps, ...laptopSteps, ...installSteps, ...operatingSteps });

console.log("▶ the images are built, and the engines start");
const machines = await startMachines(await buildImages());
try {
  const guide = followGuide(machines);
  for (const [name, run] of steps) {
    console.log(`▶ ${name}`);
    const startedMs = performance.now();
    await run({ machines, guide });
    console.log(`✔ ${name} (${Math.round((performance.now() - startedMs) / 1_000)} s)`);
  }
  console.log(`compose  ${steps.length} steps passed`);
  reportCounts({ steps: steps.length });
} catch (error) {
  process.exitCode = 1;
  const logs = `docker ps --all --format '{{.Names}} {{.Status}}' | while read -r name status; do
    echo "--- $NAME $name: $status"; docker logs --tail 15 "$name" 2>&1
  done`;
  for (const name of machineNames) console.error((await machines[name].run(logs)).stdout);
  console.error(error);
} finally {
  await machines.stop();
}
