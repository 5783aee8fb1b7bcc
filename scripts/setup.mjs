/**
 * `npm run setup`: installs what a checkout needs: npm packages, Redis, the Temporal CLI and the
 * build. It can be repeated.
 *   --no-build     does not build dist/
 *   --store LIST   the databases to install: redis (the default), postgres, or redis,postgres
 *   --test-tools   also installs what `npm run test:slow` uses: PostgreSQL, PgBouncer, Patroni,
 *                  Helm, Compose, Consul, OpenTofu, Traefik, actionlint, ShellCheck, and with
 *                  apt-get Chromium, nginx, Apache, HAProxy, promtool, zsh, curl and jq
 */
import { setMaxListeners } from "node:events";
import { constants } from "node:os";
import { join } from "node:path";
import { distIsCurrent } from "./build.mjs";
import { isMainModule, readOptions } from "./options.mjs";
import { installPrograms } from "./setup/install-programs.mjs";
import { installPackages } from "./setup/packages.mjs";
import {
  actionlint,
  compose,
  consulClients,
  helm,
  patroni,
  pgBouncer,
  postgres,
  redis,
  shellCheck,
  temporal,
} from "./setup/programs.mjs";
import { createProgress } from "./setup/progress.mjs";
import { messageOf, root, run } from "./setup/run.mjs";
import { installTestTools } from "./setup/test-tools.mjs";
import { isNodeTooOld, nodeWanted } from "./tools.mjs";

/**
 * @typedef {import("./setup/run.mjs").Job} Job
 * @typedef {{ what: string, how: string, causes: Iterable<string> }} Problem
 */

/** The tests that need one of these are skipped without it. */
const optionalPrograms = [
  pgBouncer,
  patroni,
  helm,
  compose,
  actionlint,
  shellCheck,
  ...consulClients,
];

/**
 * Sets up, with progress on standard error. If something cannot be had, it prints one message and
 * ends the process.
 *
 * @returns {Promise<import("./setup/install-programs.mjs").Search[]>} where the programs are
 */
export async function setup({ withBuild = true, withTestTools = false, stores = ["redis"] } = {}) {
  // With an older Node.js, the build would fail later, with an error from some package.
  if (isNodeTooOld()) fail(`Node.js ${process.versions.node} is too old. Install ${nodeWanted}.`);
  if (isMusl())
    fail(
      "Temporal's worker does not run on Linux with musl, such as Alpine. Use a Linux with glibc.",
    );
  const wanted = [
    ...(withTestTools || stores.includes("redis") ? [redis] : []),
    ...(withTestTools || stores.includes("postgres") ? [postgres] : []),
    temporal,
    ...(withTestTools ? optionalPrograms : []),
  ];
  const { problems, searches } = await interruptibly(async (job) => {
    const [checkout, programs] = await Promise.allSettled([
      prepareCheckout(job, withBuild),
      installPrograms(job, wanted),
    ]);
    if (checkout.status === "rejected") throw checkout.reason;
    if (programs.status === "rejected") throw programs.reason;
    const how = "Install them on PATH, or leave out --test-tools: their tests are skipped then.";
    const tools = withTestTools
      ? await problemsOf("The tools for test:slow are missing.", how, installTestTools(job))
      : [];
    return {
      problems: [...checkout.value, ...programs.value.flatMap(problemsOfSearch), ...tools],
      searches: programs.value,
    };
  });
  if (problems.length > 0)
    fail(
      [
        "Epoxy could not be set up.",
        ...problems.map(describe),
        "Then run the same command again.",
      ].join("\n\n"),
    );
  return searches;
}

/**
 * @param {Job} job
 * @param {boolean} withBuild
 * @returns {Promise<Problem[]>}
 */
async function prepareCheckout(job, withBuild) {
  const how =
    "Check the connection to the npm registry. If you changed package.json, update package-lock.json with npm install.";
  const problems = await problemsOf("The npm packages are missing.", how, installPackages(job));
  if (problems.length > 0 || !withBuild || distIsCurrent()) return problems;
  const building = job.progress.during("build", () =>
    run(job, [process.execPath, join(root, "scripts", "build.mjs")]),
  );
  return problemsOf("The build failed.", "Correct the source.", building);
}

/**
 * @param {string} what
 * @param {string} how
 * @param {Promise<unknown>} step
 * @returns {Promise<Problem[]>}
 */
function problemsOf(what, how, step) {
  return step.then(
    () => [],
    (error) => [{ what, how, causes: [messageOf(error)] }],
  );
}

/**
 * @param {import("./setup/install-programs.mjs").Search} search
 * @returns {Problem[]}
 */
function problemsOfSearch({ program, path, failures }) {
  if (optionalPrograms.includes(program)) return [];
  // Servers can use the Temporal at that address. `epoxy dev` and the tests report the missing CLI
  // themselves.
  if (path !== null || (program === temporal && process.env["TEMPORAL_ADDRESS"])) return [];
  return [
    { what: `Missing: ${program.title} (${program.wanted}).`, how: program.how, causes: failures },
  ];
}

/** @param {Problem} problem */
function describe({ what, how, causes }) {
  return [
    `${what} ${how}`,
    ...[...causes].map((cause) => `  - ${cause.replaceAll("\n", "\n    ")}`),
  ].join("\n");
}

/**
 * On a signal, the installers are stopped and their folders are removed before the process ends.
 *
 * @template T
 * @param {(job: Job) => Promise<T>} work
 */
export async function interruptibly(work) {
  const stop = new AbortController();
  // Each concurrent installation listens, and Node warns above ten.
  setMaxListeners(0, stop.signal);
  const progress = createProgress(process.stderr);
  const signals = /** @type {const} */ (["SIGINT", "SIGTERM", "SIGHUP"]);
  /** @param {NodeJS.Signals} signal */
  const interrupt = (signal) => stop.abort(128 + constants.signals[signal]);
  for (const signal of signals) process.on(signal, interrupt);
  try {
    return await work({ progress, signal: stop.signal });
  } finally {
    progress.end();
    if (stop.signal.aborted) process.exit(stop.signal.reason);
    for (const signal of signals) process.off(signal, interrupt);
  }
}

function isMusl() {
  if (process.platform !== "linux") return false;
  // Otherwise the report would look up the host names of all connections.
  Object.assign(process.report, { excludeNetwork: true });
  return !(
    "glibcVersionRuntime" in /** @type {{ header: object }} */ (process.report.getReport()).header
  );
}

/**
 * @param {string} message
 * @returns {never}
 */
function fail(message, exitCode = 1) {
  console.error(message);
  process.exit(exitCode);
}

if (isMainModule(import.meta.url)) {
  const options = readOptions(import.meta.url, {
    "no-build": { type: "boolean" },
    "test-tools": { type: "boolean" },
    store: { type: "string" },
  });
  const stores = (options.store ?? "redis").split(",");
  if (stores.some((store) => store !== "redis" && store !== "postgres"))
    fail("--store must be redis, postgres or redis,postgres", 2);
  const searches = await setup({
    withBuild: options["no-build"] !== true,
    withTestTools: options["test-tools"] === true,
    stores,
  });
  for (const { program, failures } of searches.filter(
    ({ program, path }) => optionalPrograms.includes(program) && path === null,
  ))
    console.error(
      describe({
        what: `${program.title} is missing, so its tests are skipped.`,
        how: program.how,
        causes: failures,
      }),
    );
  console.log(`Epoxy is set up, with ${searches.flatMap(({ path }) => path ?? []).join(" and ")}.`);
}
