/**
 * An installation with the two separate units, its secrets in the config file, a Temporal on
 * another machine, and a cluster that began with `bootstrap`.
 */
import assert from "node:assert/strict";
import type { Health } from "../../../admin/health/member.ts";
import type { Machine } from "./machine.ts";

/** Steps 3 to 6 of such an installation, on a machine that has the package. */
export function installWithSeparateUnits(machine: Machine, temporal: string): void {
  machine.run(String.raw`
    secret() { node --print 'crypto.randomBytes(32).toString("hex")'; }
    export PEER_SECRET=$(secret) ADMIN_TOKEN=$(secret) READ_TOKEN=$(secret) REDIS_PASSWORD=$(secret)
    export TEMPORAL=${temporal}
    install --owner redis --group redis --mode 600 /opt/epoxy/deploy/redis/* /etc/redis/
    sed --in-place "s/SECRET/$REDIS_PASSWORD/; s/ANOTHER/$OPERATOR_PASSWORD/" /etc/redis/users.acl
    systemctl restart redis-server
    install --owner epoxy --mode 600 /opt/epoxy/deploy/settings/epoxy.json /etc/epoxy/epoxy.json
    for name in NAME ADDRESS TEMPORAL PEER_SECRET ADMIN_TOKEN READ_TOKEN REDIS_PASSWORD; do
      sed --in-place "s/\b$name\b/$(printenv $name)/" /etc/epoxy/epoxy.json
    done
    sed --in-place 's/^{/{ "cluster": "older",/' /etc/epoxy/epoxy.json
    export EPOXY_API=http://$ADDRESS:7110 EPOXY_TOKEN=$ADMIN_TOKEN
    systemctl set-environment EPOXY_BOOTSTRAP=true
    systemctl enable --now epoxy-server epoxy-worker
    until epoxy health; do sleep 2; done
    systemctl unset-environment EPOXY_BOOTSTRAP
    epoxy put greeting hello`);
}

/**
 * Asserts that exactly these of Epoxy's units run and are enabled, that the server has this
 * version, and that it has the data.
 */
export function assertServes(machine: Machine, units: readonly string[], version: string): void {
  const having = (state: string) =>
    ["epoxy", "epoxy-server", "epoxy-worker"].filter(
      (unit) => machine.run(`systemctl is-${state} ${unit} || true`).trim() === state,
    );
  assert.deepEqual(
    { active: having("active"), enabled: having("enabled") },
    { active: units, enabled: units },
  );
  const { replicas } = JSON.parse(machine.run("epoxy status --json")) as {
    readonly replicas: readonly Health[];
  };
  assert.equal(replicas.find(({ name }) => name === machine.name)?.build, version);
  assert.equal(machine.run("epoxy get greeting"), "hello");
}
