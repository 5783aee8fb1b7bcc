/**
 * Checks manifests against the OpenAPI schemas of Kubernetes and of the Prometheus Operator,
 * without a cluster.
 */
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import {
  PrometheusRule,
  ServiceMonitor,
} from "@kubernetes-models/prometheus-operator/monitoring.coreos.com/v1";
import { Deployment, StatefulSet } from "kubernetes-models/apps/v1";
import { CronJob, Job } from "kubernetes-models/batch/v1";
import { NetworkPolicy } from "kubernetes-models/networking.k8s.io/v1";
import { PodDisruptionBudget } from "kubernetes-models/policy/v1";
import { ConfigMap, Pod, Service } from "kubernetes-models/v1";
import { repository } from "../../support/doc-blocks.ts";
import type { Manifest } from "./helm.ts";

const models = {
  ConfigMap,
  CronJob,
  Deployment,
  Job,
  NetworkPolicy,
  Pod,
  PodDisruptionBudget,
  PrometheusRule,
  Service,
  ServiceMonitor,
  StatefulSet,
};
export const kinds = Object.keys(models);

export function schemaErrors(manifests: readonly Manifest[]): string[] {
  return [...manifests.flatMap(validationErrors), ...typeErrors(manifests)];
}

function validationErrors(manifest: Manifest): string[] {
  try {
    new models[manifest.kind as keyof typeof models](manifest as never).validate();
    return [];
  } catch (error) {
    return [`${manifest.kind} ${manifest.metadata.name}: ${(error as Error).message}`];
  }
}

/**
 * The schemas allow unknown fields. The compiler finds those, in the types that were generated from
 * the same schemas.
 */
function typeErrors(manifests: readonly Manifest[]): string[] {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-manifests-"));
  try {
    const lines = manifests.map(({ apiVersion, kind, ...rest }, i) => {
      const from = apiVersion.startsWith("monitoring.")
        ? "@kubernetes-models/prometheus-operator"
        : "kubernetes-models";
      return `export const m${i}: import("${from}/${apiVersion}/${kind}").I${kind} = ${JSON.stringify({ apiVersion, kind, ...rest })};`;
    });
    const compilerOptions = {
      strict: true,
      noEmit: true,
      skipLibCheck: true,
      module: "nodenext",
      types: [],
    };
    writeFileSync(join(folder, "manifests.ts"), lines.join("\n"));
    writeFileSync(
      join(folder, "tsconfig.json"),
      JSON.stringify({ compilerOptions, files: ["manifests.ts"] }),
    );
    symlinkSync(join(repository, "node_modules"), join(folder, "node_modules"));
    const tsc = join(repository, "node_modules/typescript/bin/tsc");
    const { status, stdout, stderr } = spawnSync(process.execPath, [tsc, "-p", folder], {
      encoding: "utf8",
    });
    return status === 0 ? [] : [`${stdout}${stderr}`];
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}
