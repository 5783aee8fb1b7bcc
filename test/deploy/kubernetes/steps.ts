/**
 * The steps of main.ts. Each continues with the cluster that the previous one left.
 */
import assert from "node:assert/strict";
import { eventually } from "../../support/wait.ts";
import { schemaErrors } from "../chart/schema.ts";
import { containerTimeoutMs, quote } from "../node/shell.ts";
import { startDatabase } from "./database.ts";
import { underLoad } from "./load.ts";
import type { Workstation } from "./workstation.ts";

export const steps: readonly { readonly name: string; run(at: Workstation): Promise<void> }[] = [
  { name: "one release is Ready before it has joined, and responds with 503", run: installFirst },
  { name: "three releases form one cluster", run: installOthers },
  {
    name: "monitoring objects and the NetworkPolicy are valid, and the targets can be scraped",
    run: monitor,
  },
  { name: "a changed Secret is read without a restart", run: changeSecret },
  { name: "a deleted pod fails no request at the others", run: deletePod },
  { name: "two pods restart at once", run: restartTwo },
  {
    name: "a lost volume gives no key two owners, and the datacenter rejoins",
    run: (at) => loseVolume(at, { isCoordinator: false }),
  },
  {
    name: "the coordinator's datacenter does the same",
    run: (at) => loseVolume(at, { isCoordinator: true }),
  },
  { name: "the coordinator's Temporal is lost", run: loseTemporal },
  { name: "a datacenter on PostgreSQL is added and removed", run: addAndRemove },
  { name: "a rolling upgrade fails no request", run: upgrade },
  { name: "the CronJob writes a backup", run: backUp },
  { name: "the backup is restored into a new cluster", run: restore },
];

const three = ["paris", "tokyo", "osaka"];
const INIT = "--selector app.kubernetes.io/component=init";

const podOf = (at: Workstation, region: string) =>
  at.json(`kubectl --context ${region} get pod epoxy-0 --output json`);
const release = (region: string) => `epoxy $CHART --values epoxy.yaml --values ${region}.yaml`;
const initCompletes = (at: Workstation, region: string) =>
  at.run(`kubectl --context ${region} wait job ${INIT} --for condition=Complete --timeout 10m`);

async function healthy(at: Workstation): Promise<void> {
  await at.until("epoxy status --check");
}

async function members(at: Workstation): Promise<{ names: string[]; coordinator: string }> {
  const { replicas, coordinator } = await at.json("epoxy status --json");
  const names = replicas.map(({ name }: { name: string }) => name).sort();
  return { names, coordinator: replicas.find(({ id }: { id: number }) => id === coordinator).name };
}

/** The Service gets its endpoint a moment after the pod is Ready. */
async function respondsWith503(at: Workstation, region: string): Promise<void> {
  await eventually(
    `${region} responds`,
    containerTimeoutMs,
    async () => (await at.request(region, "/healthz")).status === 200,
    500,
  );
  await at.run(`kubectl --context ${region} wait pod epoxy-0 --for condition=Ready --timeout 0`);
  for (const path of ["/readyz", "/v1/kv/greeting"])
    assert.equal((await at.request(region, path)).status, 503, `${path} in ${region}`);
}

async function installFirst(at: Workstation): Promise<void> {
  for (const heading of ["Create the Secrets", "Write the values", "Install the releases"])
    await at.play(heading);
  await respondsWith503(at, "paris");
  assert.equal(
    (await at.request("paris", "/v1/kv/greeting", { method: "PUT", body: "too early" })).status,
    503,
  );
  assert.equal(
    await at.run(
      `kubectl --context paris get job ${INIT} --output 'jsonpath={.items[*].status.active}'`,
    ),
    "1",
  );
  const valkey =
    "REDISCLI_AUTH=$(cat /etc/redis/operator-password) valkey-cli --user operator config get maxmemory";
  assert.equal(
    await at.run(`kubectl --context paris exec epoxy-0 --container valkey -- sh -c '${valkey}'`),
    `maxmemory\n${2 ** 30}`,
  );
}

async function installOthers(at: Workstation): Promise<void> {
  await at.play("Install the releases", 1);
  assert.match(await at.play("Check the cluster"), /hello$/);
  for (const region of three) {
    await initCompletes(at, region);
    assert.deepEqual(await at.request(region, "/v1/kv/greeting"), { status: 200, body: "hello" });
  }
  assert.deepEqual((await members(at)).names, three.toSorted());
  assert.match(await at.run("epoxy members purge-tombstones"), /already purges tombstones/);
  // A peer's port refuses a client without a certificate.
  const peer =
    "curl --silent --output /dev/null --write-out '%{http_code}' --cacert secrets/ca.crt https://peer.tokyo.example.com:7111/";
  assert.equal(await at.run(peer), "401");
}

async function monitor(at: Workstation): Promise<void> {
  await at.play("Monitoring");
  const { items } = await at.json(
    "kubectl --context paris get networkpolicy,servicemonitor,prometheusrule --output json",
  );
  assert.equal(items.length, 3);
  assert.deepEqual(schemaErrors(items), []);
  const sources = `--set-json '${["clients", "peers", "monitoring"].map((list) => `networkPolicy.${list}=[{"ipBlock":{"cidr":"10.0.0.0/8"}}]`)}'`;
  await at.run(`helm --kube-context paris template ${release("paris")} --values stand-ins/paris.json ${sources} |
    kubectl --context paris apply --server-side --force-conflicts --dry-run=server --validate=strict --filename -`);

  // As Prometheus would, with what the ServiceMonitor names.
  const [slice] = (
    await at.json(
      "kubectl --context paris get endpointslice -l app.kubernetes.io/component=metrics --output json",
    )
  ).items;
  for (const { port, tlsConfig, authorization } of items[1].spec.endpoints) {
    const number = slice.ports.find(({ name }: { name: string }) => name === port).port;
    const target = `${tlsConfig.serverName}:${number}`;
    const metrics =
      await at.run(`curl --silent --fail --resolve ${target}:${slice.endpoints[0].addresses[0]} https://${target}/metrics \\
      --cacert secrets/paris/${tlsConfig.ca.secret.key} --header "Authorization: Bearer $(cat secrets/paris/${authorization.credentials.key})"`);
    assert.match(metrics, /^epoxy_ready/m);
  }
}

async function changeSecret(at: Workstation): Promise<void> {
  const before = await podOf(at, "paris");
  const status = async () =>
    (await at.request("paris", "/v1/kv/greeting", { tokenFile: "secrets/paris/read-token" }))
      .status;
  await at.run("echo another-token-for-reading > secrets/paris/read-token");
  assert.equal(await status(), 401);
  await at.play("Change a secret");
  // A change to the pod makes the kubelet update its volumes now.
  await at.run("kubectl --context paris annotate pod epoxy-0 --overwrite changed=$RANDOM");
  await eventually(
    "paris accepts the new token",
    containerTimeoutMs,
    async () => (await status()) === 200,
    1_000,
  );
  assert.deepEqual(
    (await podOf(at, "paris")).status.containerStatuses,
    before.status.containerStatuses,
  );
  await at.run("cp secrets/tokyo/read-token secrets/paris/read-token");
  await at.play("Change a secret");
}

async function deletePod(at: Workstation): Promise<void> {
  const before = await podOf(at, "osaka");
  const eviction = JSON.stringify({
    apiVersion: "policy/v1",
    kind: "Eviction",
    metadata: { name: "epoxy-0" },
  });
  const evict = `echo ${quote(eviction)} | kubectl create --raw /api/v1/namespaces/osaka/pods/epoxy-0/eviction --filename -`;
  await assert.rejects(at.run(evict), /disruption budget/);
  await underLoad(at, [["paris"], ["tokyo"]], async () => {
    await at.play("Drain a node");
    await healthy(at);
  });
  assert.notEqual((await podOf(at, "osaka")).metadata.uid, before.metadata.uid);
}

/**
 * The third is stopped meanwhile, so the two can only become ready by reaching each other while
 * they are not.
 */
async function restartTwo(at: Workstation): Promise<void> {
  await at.run(`kubectl --context osaka scale statefulset epoxy --replicas 0
    for dc in paris tokyo; do kubectl --context $dc delete pod epoxy-0 --wait=false; done
    kubectl --context osaka wait pod epoxy-0 --for delete --timeout 10m`);
  const isBack = async (region: string) => {
    const pod = await podOf(at, region).catch(() => null);
    return (
      pod !== null &&
      pod.metadata.deletionTimestamp === undefined &&
      (await at.request(region, "/readyz")).status === 200
    );
  };
  for (const region of ["paris", "tokyo"])
    await eventually(`${region} is back`, containerTimeoutMs, () => isBack(region), 1_000);
  await at.run(
    "epoxy put restarted twice; kubectl --context osaka scale statefulset epoxy --replicas 1",
  );
  await healthy(at);
  assert.deepEqual(await at.request("osaka", "/v1/kv/restarted"), { status: 200, body: "twice" });
}

async function loseVolume(
  at: Workstation,
  { isCoordinator }: { readonly isCoordinator: boolean },
): Promise<void> {
  const { coordinator } = await members(at);
  const lost = three.find((region) => (region === coordinator) === isCoordinator) as string;
  const [first, second] = three.filter((region) => region !== lost) as [string, string];
  await at.run(`echo export LOST=${lost} HEALTHY=${first} >> exported`);
  // The coordinator's datacenter loses Temporal's volume too, so that nothing there remembers the
  // cluster.
  if (isCoordinator)
    await at.run(`kubectl --context ${lost} delete pvc temporal-epoxy-0 --wait=false`);
  await at.play("A volume is lost");
  await at.run(
    `kubectl --context ${lost} delete job ${INIT} --cascade=foreground; helm --kube-context ${lost} upgrade ${release(lost)} --set initJob.atUpgrades=true --wait`,
  );
  await initCompletes(at, lost);

  await respondsWith503(at, lost);
  const path = `/v1/kv/owner-after-${lost}`;
  const claim = async (region: string) =>
    (await at.request(region, path, { method: "PUT", body: region, header: "If-None-Match: *" }))
      .status;
  assert.deepEqual(
    [await claim(lost), await claim(first), await claim(second), await claim(lost)],
    [503, 200, 412, 503],
  );
  assert.equal(await at.succeeds("epoxy status --check"), false);

  await at.play("A volume is lost", 1);
  assert.deepEqual((await members(at)).names, three.toSorted());
  assert.equal(await claim(lost), 412);
  for (const region of three)
    assert.deepEqual(await at.request(region, path), { status: 200, body: first });
  assert.deepEqual(await at.request(lost, "/v1/kv/greeting?read=local"), {
    status: 200,
    body: "hello",
  });
}

/** The next step is a membership change, which this Temporal runs. */
async function loseTemporal(at: Workstation): Promise<void> {
  const { coordinator } = await members(at);
  const volume = () =>
    at.run(
      `kubectl --context ${coordinator} get pvc temporal-epoxy-0 --output 'jsonpath={.spec.volumeName}'`,
    );
  const before = await volume();
  await at.run(`echo export LOST=${coordinator} >> exported`);
  await at.play("The bundled Temporal");
  assert.notEqual(await volume(), before);
  assert.deepEqual(await members(at), { names: three.toSorted(), coordinator });
}

async function addAndRemove(at: Workstation): Promise<void> {
  await at.run(`echo export DATABASE_URL=${await startDatabase(at)} >> exported`);
  await at.play("Add a datacenter");
  await at.play("PostgreSQL");
  await at.play("Add a datacenter", 1);
  await initCompletes(at, "berlin");
  assert.equal((await podOf(at, "berlin")).spec.initContainers, undefined);
  assert.deepEqual((await members(at)).names, ["berlin", ...three.toSorted()]);
  assert.deepEqual(await at.request("berlin", "/v1/kv/greeting"), { status: 200, body: "hello" });
  await at.play("Remove a datacenter");
  await healthy(at);
  assert.deepEqual((await members(at)).names, three.toSorted());
}

async function upgrade(at: Workstation): Promise<void> {
  await at.run("echo export CHART=./next >> exported");
  await underLoad(at, [three], () => at.play("Upgrade"));
  for (const region of three) {
    // Only the next image has this file.
    await at.run(`kubectl --context ${region} exec epoxy-0 -- cat /opt/epoxy/NEXT`);
    assert.equal(await at.run(`kubectl --context ${region} get job ${INIT} --output name`), "");
  }
  await healthy(at);
  assert.match(await at.play("Upgrade", 1), /checked in \w+, \w+, \w+: no differences/);
}

async function backUp(at: Workstation): Promise<void> {
  await at.play("Back up");
  assert.match(
    await at.run("kubectl --context paris logs job/first-backup"),
    /epoxy-\d{8}T\d{6}Z\.backup: \d+ keys?/,
  );
  await at.run("epoxy put after-the-backup lost");
}

/**
 * The new cluster also requires client certificates, which its probes, Jobs and test must cope
 * with.
 */
async function restore(at: Workstation): Promise<void> {
  await at.play("Restore");
  await at.run("echo 'requireClientCertificates: true' >> restored.yaml");
  await at.play("Restore", 1);
  assert.match(await at.play("Restore", 2), /hello$/);
  const epoxy = (region: string, args: string) =>
    at.run(`kubectl --context ${region} exec epoxy-restored-0 -- epoxy ${args}`);
  const { name, state, replicas } = JSON.parse(await epoxy("tokyo", "status --json"));
  assert.deepEqual([name, state, replicas.length], ["restored", "healthy", 3]);
  await assert.rejects(epoxy("tokyo", "get after-the-backup"), /exit code 3/);
  await epoxy("tokyo", "put greeting again");
  assert.equal(await epoxy("paris", "get greeting"), "again");
  const outside =
    "EPOXY_TOKEN_FILE=secrets-restored/paris/admin-token EPOXY_CA_FILE=secrets-restored/ca.crt epoxy get greeting";
  await assert.rejects(at.run(outside), /certificate/);
}
