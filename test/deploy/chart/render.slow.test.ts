/** What the chart renders and refuses. The release step `guides` installs it. */
import assert from "node:assert/strict";
import { cpSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { before, describe, test } from "node:test";
import { parse } from "yaml";
import { unknownVariables } from "../../../server/settings/unknown-variables.ts";
import { configFolder } from "../../support/certificates.ts";
import { textOf } from "../../support/doc-blocks.ts";
import { SUBJECT_PREFIXES, TEAM } from "../../support/issuer.ts";
import { assertGatewayServes } from "../gateway-process.ts";
import { blockWith } from "../identities-guide.ts";
import {
  chart,
  datacenters,
  helm,
  type Manifest,
  noHelm,
  render,
  renderUpgrade,
  required,
} from "./helm.ts";
import { kinds, schemaErrors } from "./schema.ts";

const from = (cidr: string) => [{ ipBlock: { cidr } }];
const identity = { scope: "read", issuer: "https://a.test", audience: "epoxy", subject: "cart" };
const keySets = { paris: { keys: [{ kty: "RSA", n: "AQAB", e: "AQAB" }] } };
const withIdentity = (fields: object) => ({ identities: [{ ...identity, ...fields }], keySets });
const valueSets = {
  defaults: {},
  everything: {
    cluster: "2024",
    imagePullSecrets: [{ name: "registry" }],
    requireClientCertificates: true,
    extraEnv: [{ name: "EPOXY_ALLOWED_ORIGINS", value: "https://app.example" }],
    valkey: { storage: { className: "fast" } },
    clientService: {
      type: "LoadBalancer",
      annotations: { internal: "true" },
      spec: { loadBalancerSourceRanges: ["10.0.0.0/8"] },
    },
    peerService: {
      type: "NodePort",
      annotations: { internal: "true" },
      spec: { externalTrafficPolicy: "Local" },
    },
    networkPolicy: {
      clients: from("10.1.0.0/16"),
      peers: from("10.2.0.0/16"),
      monitoring: from("10.3.0.0/16"),
    },
    serviceMonitor: { enabled: true, labels: { release: "prometheus" } },
    prometheusRule: { enabled: true, labels: { release: "prometheus" } },
    backup: { existingClaim: "backups", keep: 2 },
    podLabels: { team: "storage", "app.kubernetes.io/component": "other" },
    podAnnotations: { note: "a: b" },
    affinity: {
      podAntiAffinity: {
        requiredDuringSchedulingIgnoredDuringExecution: [{ topologyKey: "kubernetes.io/hostname" }],
      },
    },
    priorityClassName: "high",
    nodeSelector: { disk: "ssd" },
    tolerations: [{ key: "storage", operator: "Exists" }],
    hostAliases: [{ ip: "10.0.0.1", hostnames: ["peer.paris.example.com"] }],
  },
  external: {
    store: "postgres",
    temporal: { address: "temporal.example.com:7233" },
    networkPolicy: { enabled: false },
    podDisruptionBudget: { enabled: false },
    podSecurityContext: { runAsUser: null, runAsGroup: null, fsGroup: null },
  },
  restore: {
    restoreMode: true,
    consulGateway: { enabled: true },
    backup: { existingClaim: "backups" },
  },
  single: { datacenters: [datacenters[1]] },
  ipv6: {
    listenAddress: "::",
    datacenters: datacenters.map(({ name }, i) => ({
      name,
      peerUrl: `https://[fd00::${i}]:7111`,
      apiUrl: `https://[fd00::${i}]:7110`,
    })),
    serviceMonitor: { enabled: true },
  },
  consul: { consulGateway: { enabled: true } },
  restrictedConsul: {
    consulGateway: {
      enabled: true,
      extraArgs: ["--max-sessions", "20000"],
      service: {
        type: "LoadBalancer",
        annotations: { internal: "true" },
        spec: { loadBalancerSourceRanges: ["10.0.0.0/8"] },
      },
    },
    requireClientCertificates: true,
    networkPolicy: { clients: from("10.1.0.0/16"), monitoring: from("10.3.0.0/16") },
    serviceMonitor: { enabled: true },
  },
  identities: withIdentity({
    keySet: "paris",
    watchers: 1_000_000,
    writeBytesPerSecond: 2_000_000,
  }),
  formed: { initJob: { enabled: false }, podDisruptionBudget: { maxUnavailable: 1 } },
};

const rendered = {} as Record<keyof typeof valueSets, Manifest[]>;
const all = () => Object.values(rendered).flat();
const ofKind = (manifests: readonly Manifest[], kind: string) =>
  manifests.filter((manifest) => manifest.kind === kind);
const first = (manifests: readonly Manifest[], kind: string) =>
  ofKind(manifests, kind)[0] as Manifest;
const podOf = (manifest: Manifest): Manifest | undefined =>
  manifest.kind === "Pod" ? manifest : (manifest.spec?.jobTemplate ?? manifest).spec?.template;
const podsOf = (manifests: readonly Manifest[]) =>
  manifests.flatMap((manifest) => podOf(manifest) ?? []);
const containersOf = ({ spec }: Manifest): Manifest[] => [
  ...(spec.initContainers ?? []),
  ...spec.containers,
];
const datacenterOf = (manifests: readonly Manifest[]) =>
  containersOf(first(manifests, "StatefulSet").spec.template);
const epoxyOf = (manifests: readonly Manifest[]) =>
  datacenterOf(manifests).find(({ name }) => name === "epoxy") as Manifest;
const isOfGateway = ({ metadata }: Manifest) => metadata.name === "epoxy-consul";
const envOf = ({ env }: Manifest) =>
  Object.fromEntries(env.map(({ name, value }: Manifest) => [name, value]));

describe("the chart", { skip: noHelm }, () => {
  before(async () => {
    for (const [name, values] of Object.entries(valueSets))
      rendered[name as keyof typeof valueSets] = await render(values);
  });

  test("passes helm lint", () =>
    helm(["lint", "--strict", "--kube-version", "1.29.0", chart], {
      ...required,
      ...valueSets.everything,
    }));

  test("renders manifests that match the schemas", () => {
    assert.deepEqual([...new Set(all().map(({ kind }) => kind))].sort(), kinds);
    assert.deepEqual(schemaErrors(all()), []);
  });

  test("the schemas catch a misspelt field and a wrong type", () => {
    const changed = (kind: string, a: string, b: string) =>
      JSON.parse(JSON.stringify(first(rendered.everything, kind)).replace(a, b));
    const errors = schemaErrors([
      changed("StatefulSet", "readinessProbe", "readynessProbe"),
      changed("ServiceMonitor", "serverName", "servername"),
      changed("Job", '"backoffLimit":2147483647', '"backoffLimit":"many"'),
    ]).join("\n");
    for (const expected of [/readynessProbe/, /servername/, /backoffLimit must be integer/])
      assert.match(errors, expected);
  });

  test("never starts a cluster from one datacenter, and has no hook but the test", () => {
    assert.doesNotMatch(JSON.stringify(podsOf(all())), /bootstrap|--single/i);
    assert.deepEqual(ofKind(rendered.single, "Job"), []);
    const hooks = all().flatMap(({ metadata }) => metadata.annotations?.["helm.sh/hook"] ?? []);
    assert.deepEqual([...new Set(hooks)], ["test"]);
    const { command } = first(rendered.defaults, "Job").spec.template.spec.containers[0];
    assert.deepEqual(command, [
      "epoxy",
      "init",
      "--wait",
      "--if-new",
      ...datacenters.map(({ name, peerUrl }) => `${name}=${peerUrl}`),
    ]);
  });

  test("an edge region, as the guide lists it, is Ready for reads and does not form the cluster", async () => {
    const [, entry] = /^ {2}- (\{ name: sydney.*)$/m.exec(textOf("docs/operating/kubernetes.md"));
    const values = { datacenters: [...datacenters, parse(entry)] };
    assert.deepEqual(await render(values), rendered.defaults, "a voter's release does not change");
    const edge = await render({ ...values, name: "sydney" });
    assert.deepEqual([ofKind(edge, "Job"), schemaErrors(edge)], [[], []]);
    assert.equal(
      epoxyOf(edge).readinessProbe.httpGet.path,
      "/readyz?exclude=joining&tolerate=storeFull&for=reads",
    );
    await assert.rejects(render({ datacenters: [parse(entry)], name: "sydney" }), {
      stderr: /only edge regions/,
    });
  });

  test("the init Job keeps tombstones only if purgeTombstones is false", async () => {
    const job = first(await render({ initJob: { purgeTombstones: false } }), "Job");
    assert.ok(job.spec.template.spec.containers[0].command.includes("--no-purge-tombstones"));
    await assert.rejects(render({ initJob: { purgeTombstones: "false" } }), {
      stderr: /purgeTombstones/,
    });
  });

  test("the init Job can be turned off", () =>
    assert.deepEqual(ofKind(rendered.formed, "Job"), []));

  test("an upgrade keeps the init Job only until it has completed", async (t) => {
    const always = { initJob: { atUpgrades: true } };
    const job = first(await render(always), "Job");
    const ofOther = { ...job.metadata, labels: { "app.kubernetes.io/instance": "other" } };
    const unrelated = [
      { ...job, metadata: ofOther },
      { ...job, metadata: { ...job.metadata, name: "epoxy-backup-1" } },
    ];
    const jobsAfter = async (values: object, ...jobs: Manifest[]) =>
      ofKind(await renderUpgrade(t, values, [...unrelated, ...jobs]), "Job");
    const completed = { ...job, status: { succeeded: 1 } };
    const waiting = { ...job, status: { active: 1 } };
    assert.deepEqual(ofKind(rendered.defaults, "Job"), [job]);
    assert.deepEqual(await jobsAfter({}, completed), []);
    assert.deepEqual(await jobsAfter({}, waiting), [job]);
    assert.deepEqual(await jobsAfter(always, completed), [job]);
    assert.deepEqual(await jobsAfter({ initJob: { enabled: false } }, waiting), []);
  });

  test("the client Service can lead to a pod that is not Ready, as the guide shows", async () => {
    const [values] = /^clientService: .*publishNotReady.*$/m.exec(
      textOf("docs/operating/kubernetes.md"),
    );
    const services = ofKind(await render(parse(values)), "Service");
    assert.deepEqual(schemaErrors(services), []);
    const { spec } = services.find(({ metadata }) => metadata.name === "epoxy");
    assert.equal(spec.publishNotReadyAddresses, true);
  });

  test("the values of an older chart, as --reuse-values passes them, render the same", async () => {
    assert.deepEqual(
      await render({
        initJob: null,
        listenAddress: null,
        consulGateway: null,
        identities: null,
        keySets: null,
      }),
      rendered.defaults,
    );
    const consulGateway = {
      enabled: true,
      replicas: null,
      extraArgs: null,
      resources: null,
      service: null,
    };
    assert.deepEqual(await render({ consulGateway }), rendered.consul);
  });

  test("only identities add a config file, so that a user's own one stays in effect", async () => {
    assert.doesNotMatch(JSON.stringify(rendered.defaults), /EPOXY_CONFIG|identities/);
    assert.deepEqual(await render({ keySets }), rendered.defaults);
    const own = { name: "EPOXY_CONFIG", value: "/etc/epoxy/secret/epoxy.json" };
    assert.equal(envOf(epoxyOf(await render({ extraEnv: [own] }))).EPOXY_CONFIG, own.value);
    await assert.rejects(render({ ...valueSets.identities, extraEnv: [own] }), {
      stderr: /move the identities into/,
    });
    const { data } = first(rendered.identities, "ConfigMap");
    assert.match(data["epoxy.json"], /"watchers": 1000000,\s+"writeBytesPerSecond": 2000000\n/);
  });

  test("an identity may have a team's subjectPrefix", async () => {
    const { ofTeams } = SUBJECT_PREFIXES;
    const entry = { ...identity, ...TEAM, keySet: "paris" };
    const identities = ofTeams.map((subjectPrefix) => ({ ...entry, subjectPrefix }));
    const { data } = first(await render({ identities, keySets }), "ConfigMap");
    assert.deepEqual(
      JSON.parse(data["epoxy.json"]).tokens.map(({ subjectPrefix }) => subjectPrefix),
      ofTeams,
    );
  });

  test("Helm resolves the YAML anchors in the guide's identities", async (t) => {
    const { text } = blockWith("&cart");
    const file = join(configFolder(t, {}, { "values.yaml": text }).folder, "values.yaml");
    const { paris } = keySets;
    const values = { ...required, keySets: { paris, tokyo: paris, osaka: paris } };
    const manifests = await helm(["template", chart, "--kube-version=1.29.0", "-f", file], values);
    assert.equal(manifests.match(/"prefix": "carts\/"/g).length, 3);
  });

  test("the Consul gateway is off by default and in restore mode, and changes no other object", () => {
    assert.deepEqual([...rendered.defaults, ...rendered.restore].filter(isOfGateway), []);
    assert.deepEqual(
      rendered.consul.filter((each) => !isOfGateway(each)),
      rendered.defaults,
    );
  });

  test("the Consul gateway has its own Service, policy and monitor, and may reach the API", () => {
    const own = rendered.restrictedConsul.filter(isOfGateway);
    const pod = first(own, "Deployment").spec.template;
    const service = first(own, "Service");
    const policy = first(own, "NetworkPolicy").spec;
    const selected = (selector: object, among: Manifest[]) =>
      among.filter(({ metadata }) => matches(selector, metadata.labels));
    for (const selector of [service.spec.selector, policy.podSelector.matchLabels])
      assert.deepEqual(selected(selector, podsOf(rendered.restrictedConsul)), [pod]);
    assert.deepEqual(
      selected(first(own, "ServiceMonitor").spec.selector.matchLabels, rendered.restrictedConsul),
      [service],
    );
    assert.deepEqual(policy.ingress[0].from, [...from("10.1.0.0/16"), ...from("10.3.0.0/16")]);
    const datacenter = ofKind(rendered.restrictedConsul, "NetworkPolicy").find(
      (each) => !isOfGateway(each),
    );
    assert.ok(
      matches(datacenter?.spec.ingress[0].from[0].podSelector.matchLabels, pod.metadata.labels),
    );
  });

  for (const name of ["consul", "restrictedConsul"] as const) {
    test(`the Consul gateway prefers its own datacenter, and serves with the values "${name}"`, (t) => {
      const [container] = first(rendered[name], "Deployment").spec.template.spec.containers;
      assert.equal(
        envOf(container).EPOXY_API,
        [1, 0, 2].map((index) => datacenters[index]?.apiUrl).join(","),
      );
      return assertGatewayServes(t, {
        args: container.args,
        env: envOf(container),
        isMutual: name === "restrictedConsul",
      });
    });
  }

  test("listens on IPv4 or on both families, and takes addresses in brackets", () => {
    const listenersOf = (manifests: readonly Manifest[]) =>
      ["API", "PEER", "METRICS"].map((port) => envOf(epoxyOf(manifests))[`EPOXY_${port}_LISTEN`]);
    assert.deepEqual(listenersOf(rendered.defaults), [
      "0.0.0.0:7110",
      "0.0.0.0:7111",
      "0.0.0.0:7119",
    ]);
    assert.deepEqual(listenersOf(rendered.ipv6), ["[::]:7110", "[::]:7111", "[::]:7119"]);
    assert.equal(
      first(rendered.ipv6, "Job").spec.template.spec.containers[0].command.at(-1),
      "osaka=https://[fd00::2]:7111",
    );
    assert.equal(
      first(rendered.ipv6, "ServiceMonitor").spec.endpoints[0].tlsConfig.serverName,
      "fd00::1",
    );
  });

  test("extraEnv replaces any variable of the chart, so that no name occurs twice", async () => {
    const extraEnv = epoxyOf(rendered.everything).env.map(({ name }: Manifest) => ({
      name,
      value: `another ${name}`,
    }));
    assert.deepEqual(epoxyOf(await render({ ...valueSets.everything, extraEnv })).env, extraEnv);
  });

  test("the bundled images name their registry", () => {
    const bundled = datacenterOf(rendered.defaults).filter(({ name }) => name !== "epoxy");
    assert.deepEqual(
      bundled.map(({ image }) => image.split(":")[0]),
      ["docker.io/valkey/valkey", "docker.io/temporalio/temporal"],
    );
  });

  test("the bundled Temporal does not report to its maker", () => {
    const temporal = datacenterOf(rendered.defaults).find(({ name }) => name === "temporal");
    assert.equal(envOf(temporal as Manifest).TEMPORAL_VERSION_CHECK_DISABLED, "1");
  });

  test("a budget of one allows the eviction of a pod that is not Ready, and a budget of none does not", () => {
    const policies = [rendered.formed, rendered.defaults].map(
      (each) => first(each, "PodDisruptionBudget").spec.unhealthyPodEvictionPolicy,
    );
    assert.deepEqual(policies, ["AlwaysAllow", undefined]);
  });

  test("can be a conditional dependency", async (t) => {
    const parent = mkdtempSync(join(tmpdir(), "epoxy-chart-"));
    t.after(() => rmSync(parent, { recursive: true }));
    cpSync(chart, join(parent, "charts/epoxy"), { recursive: true });
    const dependencies = [{ name: "epoxy", version: "*", condition: "epoxy.enabled" }];
    writeFileSync(
      join(parent, "Chart.yaml"),
      JSON.stringify({ apiVersion: "v2", name: "parent", version: "1.0.0", dependencies }),
    );
    assert.deepEqual(
      await render({ epoxy: { ...required, enabled: true } }, "epoxy", parent),
      rendered.defaults,
    );
    assert.deepEqual(await render({ epoxy: { enabled: false } }, "epoxy", parent), []);
  });

  test("auditLog turns on the audit log of the server and of the gateways", async () => {
    const isAudited = (manifest: Manifest) =>
      JSON.stringify(manifest).includes('{"name":"EPOXY_AUDIT_LOG","value":"stdout"}');
    const audited = (await render({ auditLog: true, consulGateway: { enabled: true } })).filter(
      isAudited,
    );
    assert.deepEqual(audited.map(({ kind }) => kind).sort(), ["Deployment", "StatefulSet"]);
    assert.equal(rendered.defaults.some(isAudited), false);
  });

  const scrapeKeysWith = async (serviceMonitor: object) =>
    ofKind(await render({ serviceMonitor, consulGateway: { enabled: true } }), "ServiceMonitor")
      .flatMap(({ spec }) => spec.endpoints)
      .map(({ authorization }) => authorization.credentials.key);

  test("every scrape sends the token that reads no data", async () =>
    assert.deepEqual(await scrapeKeysWith({ enabled: true }), Array(3).fill("metrics-token")));

  test("without metricsToken, every scrape takes its token from tokenKey", async () => {
    for (const tokenKey of ["prometheus-token", null])
      assert.deepEqual(
        await scrapeKeysWith({ enabled: true, metricsToken: false, tokenKey }),
        Array(3).fill(tokenKey ?? "read-token"),
      );
  });

  test("only a monitored pod takes metrics-token, and it starts if the Secret lacks that key", () => {
    const metricsOf = (manifests) =>
      epoxyOf(manifests).env.filter(({ name }) => name.startsWith("EPOXY_METRICS_TOKEN"));
    const secretKeyRef = { name: required.existingSecret, key: "metrics-token", optional: true };
    assert.deepEqual(metricsOf(rendered.everything), [
      { name: "EPOXY_METRICS_TOKEN", valueFrom: { secretKeyRef } },
    ]);
    assert.deepEqual(metricsOf(rendered.defaults), []);
  });

  test("a secret in extraEnv replaces the chart's file, since a server refuses both", async () => {
    const extraEnv = [{ name: "EPOXY_READ_TOKEN", value: "0123456789abcdef" }];
    const { EPOXY_READ_TOKEN, EPOXY_READ_TOKEN_FILE } = envOf(epoxyOf(await render({ extraEnv })));
    assert.deepEqual([EPOXY_READ_TOKEN, EPOXY_READ_TOKEN_FILE], ["0123456789abcdef", undefined]);
  });

  test("an upgrade changes no immutable field", async () => {
    const upgraded = await render({ image: { tag: "next" } });
    const quieter = await render({ logLevel: "warn" });
    assert.notEqual(
      first(upgraded, "Job").metadata.name,
      first(rendered.defaults, "Job").metadata.name,
    );
    assert.deepEqual(first(quieter, "Job"), first(rendered.defaults, "Job"));
    const { template: _, ...immutable } = first(rendered.everything, "StatefulSet").spec;
    assert.doesNotMatch(JSON.stringify(immutable), /helm\.sh\/chart|kubernetes\.io\/version|team/);
  });

  test("the Services, the budget and the policy select the datacenter's pod and no other", () => {
    const selectors = [
      ...ofKind(rendered.everything, "Service").map(({ spec }) => spec.selector),
      first(rendered.everything, "StatefulSet").spec.selector.matchLabels,
      first(rendered.everything, "PodDisruptionBudget").spec.selector.matchLabels,
      first(rendered.everything, "NetworkPolicy").spec.podSelector.matchLabels,
    ];
    assert.equal(podsOf(rendered.everything).length, 4);
    for (const selector of selectors) {
      const selected = podsOf(rendered.everything).filter(({ metadata }) =>
        matches(selector, metadata.labels),
      );
      assert.deepEqual(selected, [first(rendered.everything, "StatefulSet").spec.template]);
    }
  });

  test("peers and Prometheus reach a pod that is not ready, and clients do not", () => {
    const services = ofKind(rendered.everything, "Service");
    const published = Object.fromEntries(
      services.map(({ metadata, spec }) => [metadata.name, spec.publishNotReadyAddresses === true]),
    );
    assert.deepEqual(published, { epoxy: false, "epoxy-peer": true, "epoxy-headless": true });
    const { selector, endpoints } = first(rendered.everything, "ServiceMonitor").spec;
    const scraped = services.filter(({ metadata }) =>
      matches(selector.matchLabels, metadata.labels),
    );
    assert.deepEqual(
      scraped.map(({ metadata, spec }) => [
        metadata.name,
        spec.ports.map(({ name }: Manifest) => name),
      ]),
      [["epoxy-headless", endpoints.map(({ port }: Manifest) => port)]],
    );
  });

  test("a restrictive policy still admits the release's Jobs and Prometheus to the API", () => {
    const [api, peer, worker] = first(rendered.everything, "NetworkPolicy").spec.ingress;
    const [own, ...others] = api.from;
    for (const { metadata } of podsOf(rendered.everything))
      assert.ok(matches(own.podSelector.matchLabels, metadata.labels));
    const { clients, peers, monitoring } = valueSets.everything.networkPolicy;
    assert.deepEqual(
      [others, peer.from, worker.from],
      [[...clients, ...monitoring], peers, monitoring],
    );
  });

  test("every pod is restricted, and has each volume that it mounts", () => {
    for (const manifest of all()) {
      const pod = podOf(manifest);
      if (pod === undefined) continue;
      const { securityContext, automountServiceAccountToken, volumes } = pod.spec;
      assert.deepEqual(
        [securityContext.runAsNonRoot, securityContext.seccompProfile.type],
        [true, "RuntimeDefault"],
      );
      assert.equal(automountServiceAccountToken, false);
      const restricted = {
        allowPrivilegeEscalation: false,
        readOnlyRootFilesystem: true,
        capabilities: { drop: ["ALL"] },
      };
      for (const container of containersOf(pod))
        assert.deepEqual(container.securityContext, restricted);
      const claims = (manifest.spec.volumeClaimTemplates ?? []).map(
        ({ metadata }: Manifest) => metadata,
      );
      assert.deepEqual(
        namesOf(containersOf(pod).flatMap(({ volumeMounts }) => volumeMounts)),
        namesOf([...volumes, ...claims]),
      );
    }
  });

  test("secrets that reach data are files that the kubelet updates, and Epoxy reads every variable", () => {
    assert.doesNotMatch(
      JSON.stringify(podsOf(all())),
      /secretKeyRef":\{"key":"(?!metrics-token)|secretRef|subPath/,
    );
    for (const container of podsOf(all()).flatMap(containersOf))
      assert.deepEqual(unknownVariables(envOf(container)), []);
  });

  test("with PostgreSQL and an external Temporal, the pod has one container and no claim", () => {
    const [epoxy, ...others] = datacenterOf(rendered.external);
    const { EPOXY_STORE, EPOXY_STORE_FILE, EPOXY_TEMPORAL } = envOf(epoxy as Manifest);
    assert.deepEqual([EPOXY_STORE, EPOXY_STORE_FILE], [undefined, "/etc/epoxy/secret/store-url"]);
    assert.equal(EPOXY_TEMPORAL, "temporal.example.com:7233");
    assert.deepEqual(
      [others, first(rendered.external, "StatefulSet").spec.volumeClaimTemplates],
      [[], undefined],
    );
  });

  test("in restore mode, nothing runs Epoxy", () => {
    const epoxy = epoxyOf(rendered.restore);
    assert.doesNotMatch(epoxy.command.join(" "), /epoxy/);
    assert.deepEqual(
      [epoxy.livenessProbe, ofKind(rendered.restore, "Job"), ofKind(rendered.restore, "CronJob")],
      [undefined, [], []],
    );
  });

  test("has the shipped configuration of Redis and the shipped alert rules", () => {
    const { data } = first(rendered.defaults, "ConfigMap");
    for (const name of ["redis.conf", "users.acl", "trim-aof.sh"])
      assert.equal(data[name].trim(), textOf(`deploy/redis/${name}`).trim());
    assert.deepEqual(
      first(rendered.everything, "PrometheusRule").spec,
      parse(textOf("deploy/prometheus/alerts.yml")),
    );
  });

  test("the longest release name gives valid names", async () => {
    for (const { kind, metadata } of await render(
      { ...valueSets.everything, ...valueSets.consul },
      `1.${"x".repeat(51)}`,
    )) {
      assert.match(metadata.name, /^[a-z][a-z0-9-]*[a-z0-9]$/);
      // Kubernetes appends 11 characters to these names.
      assert.ok(
        metadata.name.length <= (["CronJob", "StatefulSet"].includes(kind) ? 52 : 63),
        metadata.name,
      );
    }
  });

  test("the backup Job runs backup.sh with a deadline, also with the values of an older chart", async () => {
    const job = first(rendered.everything, "CronJob");
    const [, , script, , , keep] = podOf(job)?.spec.containers[0].command ?? [];
    assert.deepEqual([script, keep], [textOf("deploy/helm/epoxy/files/backup.sh"), "2"]);
    assert.doesNotMatch(script, /\$\$/, "Kubernetes replaces $$ in a command");
    const older = first(
      await render({ backup: { existingClaim: "backups", deadlineSeconds: null } }),
      "CronJob",
    );
    for (const { spec } of [job, older])
      assert.equal(spec.jobTemplate.spec.activeDeadlineSeconds, 21_600);
  });

  const paris = datacenters[0];
  const refused: [string, object, RegExp][] = [
    ["no name", { name: "" }, /name/],
    ["no datacenters", { datacenters: [] }, /datacenters/],
    ["no Secret", { existingSecret: "" }, /existingSecret/],
    [
      "a name that is not listed",
      { name: "tokio" },
      /name is tokio, but datacenters has only osaka, paris, tokyo/,
    ],
    [
      "an address that is listed twice",
      { datacenters: [...datacenters, { ...paris, name: "lyon" }] },
      /peer\.paris\S+ twice/,
    ],
    [
      "a URL without TLS",
      { name: "paris", datacenters: [{ ...paris, peerUrl: "http://paris:7111" }] },
      /peerUrl/,
    ],
    [
      "a listen address that the probes would not reach",
      { listenAddress: "127.0.0.1" },
      /listenAddress/,
    ],
    ["an unknown value", { bootstrap: true }, /bootstrap/],
    ["a misspelt value", { valkey: { storage: { sise: "1Gi" } } }, /sise/],
    [
      "bootstrap as a variable",
      { extraEnv: [{ name: "EPOXY_BOOTSTRAP", value: "true" }] },
      /would start a second cluster/,
    ],
    [
      "Valkey without a memory limit",
      { valkey: { resources: { limits: { memory: null } } } },
      /memory/,
    ],
    [
      "a memory limit in millibytes",
      { valkey: { resources: { limits: { memory: "512m" } } } },
      /memory/,
    ],
    [
      "a peer Service that follows readiness",
      { peerService: { spec: { publishNotReadyAddresses: false } } },
      /publishNotReadyAddresses/,
    ],
    ["an identity without keys", withIdentity({}), /keySet|oneOf/],
    [
      "an identity with two sources of keys",
      withIdentity({ keySet: "paris", jwksUrl: "https://a.test/jwks" }),
      /identities/,
    ],
    ["an identity with an unknown key set", withIdentity({ keySet: "lyon" }), /keySet lyon/],
    [
      "an identity with an empty subject",
      withIdentity({ keySet: "paris", subject: "" }),
      /subject/,
    ],
    ...[...SUBJECT_PREFIXES.ofPlatforms, "repo:acme/app", "repo:acme/*:"].map((subjectPrefix) => [
      `the subjectPrefix ${subjectPrefix}`,
      withIdentity({ keySet: "paris", ...TEAM, subjectPrefix }),
      /subjectPrefix/,
    ]),
    [
      "an identity with a subject and a subjectPrefix",
      withIdentity({ keySet: "paris", subjectPrefix: TEAM.subjectPrefix }),
      /identities/,
    ],
    [
      "an admin identity with a subjectPrefix",
      withIdentity({ keySet: "paris", ...TEAM, scope: "admin" }),
      /subject/,
    ],
    ["keys without TLS", withIdentity({ jwksUrl: "http://a.test/jwks" }), /jwksUrl/],
    ["a static token in the values", withIdentity({ keySet: "paris", token: "a" }), /token/],
    [
      "an admin identity with a prefix",
      withIdentity({ keySet: "paris", scope: "admin", prefix: "a/" }),
      /prefix/,
    ],
    [
      "a key set that kubectl failed to get",
      { ...valueSets.identities, keySets: { paris: null } },
      /paris/,
    ],
    ["a private key", { keySets: { paris: { keys: [{ kty: "EC", d: "AQAB" }] } } }, /keySets/],
    ["a symmetric key", { keySets: { paris: { keys: [{ kty: "oct", k: "AQAB" }] } } }, /kty/],
    ["keeping no backup", { backup: { keep: 0 } }, /keep/],
  ];
  for (const [what, values, message] of refused)
    test(`refuses ${what}`, () => assert.rejects(render(values), { stderr: message }));
});

function matches(selector: object, labels: Manifest): boolean {
  return Object.entries(selector).every(([key, value]) => labels[key] === value);
}

function namesOf(objects: readonly Manifest[]): string[] {
  return [...new Set(objects.map(({ name }) => name))].sort();
}
