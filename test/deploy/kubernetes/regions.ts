/**
 * Makes one node look like the guide's regions: each is a namespace with a kubectl context, and has
 * stand-ins for what a cloud provides.
 */
import { join } from "node:path";
import { repository } from "../../support/doc-blocks.ts";
import { references } from "../node/images.ts";
import type { KubeNode } from "../node/index.ts";
import { nodeName } from "../node/kube-config.ts";
import { output, quote } from "../node/shell.ts";

export const regions = ["paris", "tokyo", "osaka", "berlin"];
/** Enough for all claims of one run, since a released volume is not used again. */
const VOLUMES = 24;

export async function prepareRegions(node: KubeNode): Promise<void> {
  const write = (file: string, input: string) => output(node, `cat > ${file}`, { input });
  await output(
    node,
    `mkdir bin stand-ins volumes; ln -s ${quote(join(repository, "deploy"))} deploy; cp "$KUBECONFIG" kubeconfig`,
  );
  for (const region of regions) {
    await write(`stand-ins/${region}.json`, JSON.stringify(standInValues(node, region)));
    await output(
      node,
      `kubectl --kubeconfig kubeconfig config set-context ${region} --cluster test --user admin --namespace ${region}`,
    );
  }
  const hosts = hostAliases(node).map(({ ip, hostnames }) => `${ip} ${hostnames[0]}\n`);
  await write("hosts", `127.0.0.1 localhost\n${hosts.join("")}`);
  await write(
    "bin/epoxy",
    `#!/bin/sh\nexec node ${quote(join(repository, "cli/epoxy.mjs"))} "$@"\n`,
  );
  await write("bin/helm", helmWithStandIns(await output(node, "command -v helm"), node.folder));
  await write(
    "exported",
    `export KUBECONFIG=${quote(join(node.folder, "kubeconfig"))} PATH=${quote(join(node.folder, "bin"))}:$PATH\n`,
  );
  await output(
    node,
    `chmod +x bin/*; mount --bind hosts /etc/hosts; for i in $(seq ${VOLUMES}); do mkdir volumes/$i; done`,
  );

  // The charts of two releases, each with its image as the default.
  await output(
    node,
    `cp -r deploy/helm/epoxy current; sed -i 's|^  repository: epoxy$|  repository: registry.example.com/epoxy|' current/values.yaml
    cp -r current next; for chart in current next; do sed -i "s/^appVersion: .*/appVersion: $chart/" $chart/Chart.yaml; done
    echo export CHART=./current >> exported`,
  );

  // The images get the names that the charts give them.
  const chartImages = await output(node, "helm template deploy/helm/epoxy --values -", {
    input: JSON.stringify(minimalValues),
  });
  const inChart = (name: string) =>
    `${new RegExp(`image: "(docker\\.io/\\w+/${name}:.*)"`).exec(chartImages)?.[1]}`;
  const names = [
    [references.epoxy, "registry.example.com/epoxy:current"],
    [references.epoxyNext, "registry.example.com/epoxy:next"],
    [references.valkey, inChart("valkey")],
    [references.temporal, inChart("temporal")],
  ];
  for (const pair of names)
    await output(node, `ctr --namespace k8s.io images tag --force ${quote(...pair)}`);

  const items = [
    ...regions.map(namespace),
    storageClass,
    ...volumes(node),
    ...["ServiceMonitor", "PrometheusRule"].map(definition),
  ];
  await output(node, "kubectl apply --filename -", {
    input: JSON.stringify({ apiVersion: "v1", kind: "List", items }),
  });
}

const minimalValues = {
  name: "a",
  existingSecret: "a",
  datacenters: [{ name: "a", peerUrl: "https://a", apiUrl: "https://b" }],
};

/** Adds the region's stand-in values to the guide's commands, and the timeout of a slow machine. */
function helmWithStandIns(helm: string, folder: string): string {
  return `#!/bin/sh
case "$1 $3" in
  "--kube-context install" | "--kube-context upgrade") exec ${helm} "$@" --values ${quote(folder)}/stand-ins/"$2".json --timeout 14m ;;
  *) exec ${helm} "$@" ;;
esac
`;
}

function address({ serviceCidr }: KubeNode, region: string, service: "api" | "peer"): string {
  // Kubernetes allocates the lowest addresses of the range last.
  return serviceCidr.replace(
    /0\/\d+$/,
    `${2 + 2 * regions.indexOf(region) + (service === "api" ? 0 : 1)}`,
  );
}

function hostAliases(node: KubeNode): { ip: string; hostnames: string[] }[] {
  return regions.flatMap((region) =>
    (["api", "peer"] as const).map((service) => ({
      ip: address(node, region, service),
      hostnames: [`${service}.${region}.example.com`],
    })),
  );
}

/**
 * Fixed addresses replace load balancers and DNS. The scheduler must fit all regions onto one small
 * machine.
 */
function standInValues(node: KubeNode, region: string): object {
  const resources = { requests: { cpu: "10m", memory: "32Mi" } };
  const bundled = { resources, image: { pullPolicy: "Never" } };
  return {
    clientService: { type: "ClusterIP", spec: { clusterIP: address(node, region, "api") } },
    peerService: { type: "ClusterIP", spec: { clusterIP: address(node, region, "peer") } },
    hostAliases: hostAliases(node),
    ...bundled,
    valkey: bundled,
    temporal: bundled,
    jobResources: resources,
  };
}

/** The API server refuses every pod in it that is not restricted. */
function namespace(name: string): object {
  return {
    apiVersion: "v1",
    kind: "Namespace",
    metadata: { name, labels: { "pod-security.kubernetes.io/enforce": "restricted" } },
  };
}

/** As in a cloud, a claim stays pending until a pod uses it. */
const storageClass = {
  apiVersion: "storage.k8s.io/v1",
  kind: "StorageClass",
  metadata: {
    name: "local",
    annotations: { "storageclass.kubernetes.io/is-default-class": "true" },
  },
  provisioner: "kubernetes.io/no-provisioner",
  volumeBindingMode: "WaitForFirstConsumer",
};

/** Each belongs to root, so a pod can write to it only by its fsGroup. */
function volumes({ folder }: KubeNode): object[] {
  const onNode = {
    matchExpressions: [{ key: "kubernetes.io/hostname", operator: "In", values: [nodeName] }],
  };
  return Array.from({ length: VOLUMES }, (_, i) => ({
    apiVersion: "v1",
    kind: "PersistentVolume",
    metadata: { name: `volume-${i + 1}` },
    spec: {
      storageClassName: "local",
      capacity: { storage: "100Gi" },
      accessModes: ["ReadWriteOnce"],
      local: { path: join(folder, "volumes", `${i + 1}`) },
      nodeAffinity: { required: { nodeSelectorTerms: [onNode] } },
    },
  }));
}

/**
 * A kind of the Prometheus Operator. The API server checks only the metadata, and a step checks the
 * rest against the operator's schema.
 */
function definition(kind: string): object {
  const plural = `${kind.toLowerCase()}s`;
  const schema = {
    openAPIV3Schema: { type: "object", "x-kubernetes-preserve-unknown-fields": true },
  };
  return {
    apiVersion: "apiextensions.k8s.io/v1",
    kind: "CustomResourceDefinition",
    metadata: { name: `${plural}.monitoring.coreos.com` },
    spec: {
      group: "monitoring.coreos.com",
      scope: "Namespaced",
      names: { kind, plural },
      versions: [{ name: "v1", served: true, storage: true, schema }],
    },
  };
}
