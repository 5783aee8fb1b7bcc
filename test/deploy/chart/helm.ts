/** Renders the chart with the real Helm, which needs no cluster for that. */
import { execFile } from "node:child_process";
import { devNull } from "node:os";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { promisify } from "node:util";
import { parseAllDocuments } from "yaml";
import { findHelm } from "../../../scripts/tools.mjs";
import { startStub } from "../../cli/api-stub.ts";
import { repository } from "../../support/doc-blocks.ts";

// biome-ignore lint/suspicious/noExplicitAny: tests read any field, and schema.ts checks the types
export type Manifest = Record<string, any>;

export const chart = join(repository, "deploy/helm/epoxy");
const program = findHelm();
export const noHelm: string | false =
  program === null && "Helm is missing: npm run setup -- --test-tools installs it";

export const datacenters = ["paris", "tokyo", "osaka"].map((name) => ({
  name,
  peerUrl: `https://peer.${name}.example.com:7111`,
  apiUrl: `https://api.${name}.example.com:7110`,
}));
export const required = { name: "tokyo", datacenters, existingSecret: "credentials" };

/** @throws Error with Helm's message */
export async function helm(args: readonly string[], values: object): Promise<string> {
  const running = promisify(execFile)(program ?? "helm", [...args, "--values", "-"], {
    env: { ...process.env, KUBECONFIG: devNull },
  });
  // Helm does not read its input if it fails early.
  running.child.stdin?.on("error", () => undefined).end(JSON.stringify(values));
  return (await running).stdout;
}

export async function render(values: object, release = "epoxy", path = chart): Promise<Manifest[]> {
  const text = await helm(
    ["template", release, path, "--namespace", "stores", "--kube-version", "1.29.0"],
    { ...required, ...values },
  );
  return manifestsIn(text);
}

/** Renders an upgrade. Helm looks up the namespace's Jobs, so a stub of the API server lists them. */
export async function renderUpgrade(
  t: TestContext,
  values: object,
  jobs: readonly Manifest[],
): Promise<Manifest[]> {
  const resources = [{ name: "jobs", kind: "Job", namespaced: true, verbs: ["list"] }];
  const bodies = {
    "/apis/batch/v1": { kind: "APIResourceList", groupVersion: "batch/v1", resources },
    "/apis/batch/v1/namespaces/stores/jobs": {
      kind: "JobList",
      apiVersion: "batch/v1",
      items: jobs,
    },
  };
  const api = await startStub(({ url }) => ({ status: 200, body: bodies[url.split("?")[0]] }));
  t.after(() => api.close());
  const where = ["--namespace=stores", "--kube-version=1.29.0", `--kube-apiserver=${api.url}`];
  const args = ["template", "epoxy", chart, "--is-upgrade", "--dry-run=server", ...where];
  return manifestsIn(await helm(args, { ...required, ...values }));
}

function manifestsIn(text: string): Manifest[] {
  // YAML 1.1, as Kubernetes reads it. A duplicate key is an error.
  return parseAllDocuments(text, { version: "1.1" }).flatMap((document) => {
    if (document.errors.length > 0) throw document.errors[0];
    return document.toJS() ?? [];
  });
}
