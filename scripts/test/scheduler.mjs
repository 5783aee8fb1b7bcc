// Runs the processes of a plan, stage by stage.

/**
 * @typedef {object} Placement
 * @property {string} position such as "3/80"
 * @property {boolean} isBackground it runs at the lowest priority
 */

/**
 * Tests of real programs wait for much of their time. So the background stage runs beside them, one
 * process at a time and at the lowest priority. What is left of it afterwards gets every core.
 *
 * @param {import("./plan.mjs").Plan} plan
 * @param {(files: string[], placement: Placement) => Promise<void>} run
 */
export async function runPlan(plan, run) {
  const total = Object.values(plan).reduce((sum, { processes }) => sum + processes.length, 0);
  let started = 0;
  let hasForeground = plan.exclusive.processes.length + plan.slow.processes.length > 0;

  /**
   * @param {import("./plan.mjs").Stage} stage
   * @returns {(workers?: number) => Promise<unknown>} adds workers, which take processes from the
   *   stage's queue until it is empty
   */
  function poolOf(stage) {
    const queue = stage.processes.values();
    const work = async () => {
      for (const files of queue) {
        const isBackground = stage === plan.background && hasForeground;
        await run(files, { position: `${++started}/${total}`, isBackground });
      }
    };
    return (workers = stage.concurrency) => Promise.all(Array.from({ length: workers }, work));
  }

  await poolOf(plan.quick)();
  const addBackgroundWorkers = poolOf(plan.background);
  const background = addBackgroundWorkers(1);
  await poolOf(plan.slow)();
  await poolOf(plan.exclusive)();
  hasForeground = false;
  await Promise.all([background, addBackgroundWorkers(plan.background.concurrency - 1)]);
}
