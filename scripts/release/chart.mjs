// Builds and publishes the Helm chart.
import { cpSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root, run } from "../setup/run.mjs";
import { outputOf } from "../tools.mjs";
import { hashOf } from "./files.mjs";
import { manifestOf } from "./registry.mjs";

/** @param {string} repository */
const imageValues = (repository) => `\nimage:\n  repository: ${repository}\n`;

/**
 * Packages a copy of the chart whose default image is that of the release.
 *
 * @param {import("./files.mjs").Build} build
 * @param {string} helm
 */
export async function buildChart({ job, scratch, files, version, registry }, helm) {
  const copy = join(scratch, "chart");
  cpSync(join(root, "deploy/helm/epoxy"), copy, { recursive: true });
  const values = readFileSync(join(copy, "values.yaml"), "utf8");
  if (!values.includes(imageValues("epoxy")))
    throw new Error(`the chart's values.yaml lacks these lines:${imageValues("epoxy")}`);
  writeFileSync(
    join(copy, "values.yaml"),
    values.replace(imageValues("epoxy"), imageValues(`${registry}/epoxy`)),
  );
  await run(job, [helm, "package", copy, "--destination", scratch]);
  // Helm's name for the file is that of the server's archive.
  renameSync(join(scratch, `epoxy-${version}.tgz`), files.chart);
}

/**
 * @param {import("./files.mjs").Release} release
 * @param {string} helm
 * @returns {Promise<import("./files.mjs").Upload>}
 * @throws {Error} if the chart was built for another registry
 */
export async function chartUpload({ job, files, version, registry }, helm) {
  if (!outputOf(helm, "show", "values", files.chart)?.includes(imageValues(`${registry}/epoxy`))) {
    throw new Error(
      `the default image of ${files.chart} is not ${registry}/epoxy. Build and publish with the same --registry.`,
    );
  }
  const name = `${registry}/charts/epoxy:${version}`;
  const manifest = manifestOf(name);
  return {
    name,
    found:
      manifest === null
        ? "nothing"
        : manifest.includes(await hashOf(files.chart))
          ? "same"
          : "other",
    upload: () => run(job, [helm, "push", files.chart, `oci://${registry}/charts`]),
  };
}
