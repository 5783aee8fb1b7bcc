/** Renders the chart with the real Helm, which needs no cluster for that. */
import { execFile } from "node:child_process";
import { devNull } from "node:os";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { promisify } from "node:util";
import { parseAllDocuments } from "yaml";
import { findHelm } from "../../../scripts/tools.mjs";
import { startStub } from "../../cli/api-stub.ts";
import { configFolder } from "../../support/certificates.ts";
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
export async function helm(args: readonly string[], values: object, env = {}): Promise<string> {
  const running = promisify(execFile)(program ?? "helm", [...args, "--values", "-"], {
    env: { ...process.env, KUBECONFIG: devNull, ...env },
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

/** Renders an upgrade against a stub of the API server, in which Helm looks up these Jobs. */
export async function renderUpgrade(
  t: TestContext,
  values: object,
  jobs: readonly Manifest[],
): Promise<Manifest[]> {
  const bodies: Record<string, object> = {
    ...discovery(),
    "/apis/batch/v1/namespaces/stores/jobs": {
      kind: "JobList",
      apiVersion: "batch/v1",
      items: jobs,
    },
  };
  const api = await startStub(({ url }) => {
    const body = bodies[url.split("?")[0]];
    return { status: body === undefined ? 404 : 200, body };
  });
  t.after(() => api.close());
  const args = [
    ...["template", "epoxy", chart, "--is-upgrade", "--namespace=stores", "--kube-version=1.29.0"],
    ...["--dry-run=server", "--disable-openapi-validation", `--kube-apiserver=${api.url}`],
  ];
  const env = { KUBECACHEDIR: configFolder(t, {}).folder };
  return manifestsIn(await helm(args, { ...required, ...values }, env));
}

/** The responses by which Helm learns the kinds that the chart has with its default values. */
function discovery(): Record<string, object> {
  const kinds = {
    "": ["ConfigMap", "Pod", "Service"],
    apps: ["StatefulSet"],
    batch: ["Job"],
    policy: ["PodDisruptionBudget"],
    "networking.k8s.io": ["NetworkPolicy"],
  };
  const lists = Object.entries(kinds).map(([group, names]) => {
    const groupVersion = group === "" ? "v1" : `${group}/v1`;
    const resources = names.map((kind) => ({
      name: `${kind.toLowerCase()}s`,
      kind,
      namespaced: true,
    }));
    return [`/${group === "" ? "api" : "apis"}/${groupVersion}`, { groupVersion, resources }];
  });
  const groups = Object.keys(kinds)
    .filter((name) => name !== "")
    .map((name) => ({ name, versions: [{ groupVersion: `${name}/v1`, version: "v1" }] }));
  return {
    "/version": { major: "1", minor: "29", gitVersion: "v1.29.0" },
    "/api": { versions: ["v1"] },
    "/apis": { groups },
    ...Object.fromEntries(lists),
  };
}

function manifestsIn(text: string): Manifest[] {
  // YAML 1.1, as Kubernetes reads it. A duplicate key is an error.
  return parseAllDocuments(text, { version: "1.1" }).flatMap((document) => {
    if (document.errors.length > 0) throw document.errors[0];
    return document.toJS() ?? [];
  });
}
