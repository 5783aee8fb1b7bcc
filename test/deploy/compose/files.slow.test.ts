/**
 * Validates the compose files with the real Compose, which needs no engine for that.
 * The release step `guides` runs them.
 */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cpSync, existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { after, describe, test } from "node:test";
import { findCompose } from "../../../scripts/tools.mjs";
import { repository } from "../../support/doc-blocks.ts";
import { assertGatewayServes } from "../gateway-process.ts";

type Service = {
  readonly image: string;
  readonly command?: readonly string[];
  readonly healthcheck?: { readonly test: readonly string[] };
  readonly user?: string;
  readonly read_only?: boolean;
  readonly cap_drop?: readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
  readonly ports?: readonly { host_ip?: string; published: string }[];
  readonly volumes?: readonly { type: string; source: string }[];
};

const program = findCompose();
const required = {
  IMAGE: "registry.example.com/epoxy:1.2.3",
  EPOXY_NAME: "paris",
  EPOXY_API_URL: "https://10.1.0.1:7110",
  EPOXY_PEER_URL: "https://10.1.0.1:7111",
  EPOXY_TEMPORAL: "temporal:7233",
  VALKEY_MAXMEMORY: "4gb",
};

describe("the compose files", {
  skip: program === null && "docker-compose is missing: npm run setup -- --test-tools installs it",
}, () => {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-compose-"));
  after(() => rmSync(folder, { recursive: true, force: true }));
  for (const path of [
    "compose/laptop.yaml",
    "compose/production.yaml",
    "compose/start-valkey.sh",
    "redis",
    "backup",
  ]) {
    cpSync(join(repository, "deploy", path), join(folder, "deploy", path), { recursive: true });
  }

  function config(name: string, variables: Record<string, string>) {
    const file = join(folder, "deploy", name);
    const lines = Object.entries(variables).map(([key, value]) => `${key}=${value}\n`);
    writeFileSync(join(dirname(file), ".env"), lines.join(""));
    const options = { cwd: dirname(file), env: { HOME: folder }, encoding: "utf8" } as const;
    return spawnSync(program as string, ["--file", file, "config", "--format", "json"], options);
  }

  function servicesOf(
    name: string,
    variables: Record<string, string> = {},
  ): Record<string, Service> {
    const { status, stdout, stderr } = config(name, variables);
    assert.equal(status, 0, stderr);
    return JSON.parse(stdout).services;
  }

  const portsOf = (services: Record<string, Service>) =>
    Object.values(services).flatMap(({ ports = [] }) =>
      ports.map(({ host_ip, published }) => `${host_ip}:${published}`),
    );

  test("laptop.yaml needs no variable, and publishes its ports on loopback only", () => {
    const ports = [7110, 7120, 7130, 8233].map((port) => `127.0.0.1:${port}`);
    assert.deepEqual(portsOf(servicesOf("compose/laptop.yaml")), ports);
  });

  test("laptop.yaml passes INIT_FLAGS to epoxy init", () => {
    const lastFlag = (variables = {}) =>
      servicesOf("compose/laptop.yaml", variables).init.command.at(-1);
    assert.equal(lastFlag(), "--if-new");
    assert.equal(lastFlag({ INIT_FLAGS: "--no-purge-tombstones" }), "--no-purge-tombstones");
  });

  for (const name of Object.keys(required)) {
    test(`production.yaml is refused without ${name}`, () => {
      const { status, stderr } = config("compose/production.yaml", { ...required, [name]: "" });
      assert.notEqual(status, 0);
      assert.match(stderr, new RegExp(`${name} .*set it in \\.env`));
    });
  }

  test("production.yaml publishes only Epoxy's ports to other machines, and runs Temporal only in its profile", () => {
    const external = servicesOf("compose/production.yaml", {
      ...required,
      LISTEN_ADDRESS: "10.1.0.1",
    });
    assert.deepEqual(Object.keys(external), ["chown", "epoxy", "valkey"]);
    assert.deepEqual(portsOf(external), ["10.1.0.1:7110", "10.1.0.1:7111", "10.1.0.1:7119"]);
    const bundled = servicesOf("compose/production.yaml", {
      ...required,
      COMPOSE_PROFILES: "temporal",
    });
    assert.deepEqual(portsOf(bundled), [
      "0.0.0.0:7110",
      "0.0.0.0:7111",
      "0.0.0.0:7119",
      "127.0.0.1:8233",
    ]);
  });

  test("production.yaml runs without privileges, and mounts files that exist", () => {
    const services = servicesOf("compose/production.yaml", {
      ...required,
      COMPOSE_PROFILES: "temporal,consul,backup",
      BACKUP_FOLDER: folder,
    });
    for (const [name, { user, read_only, cap_drop, volumes = [] }] of Object.entries(services)) {
      assert.deepEqual(
        [user, read_only, cap_drop],
        [name === "chown" ? "0:0" : "10001:10001", true, ["ALL"]],
        name,
      );
      for (const { type, source } of volumes)
        assert.ok(type !== "bind" || source.endsWith("/secrets") || existsSync(source), source);
    }
  });

  test("production.yaml passes settings from .env to Epoxy, except bootstrap", () => {
    const { epoxy } = servicesOf("compose/production.yaml", {
      ...required,
      EPOXY_CLUSTER: "restored",
      EPOXY_BOOTSTRAP: "true",
    });
    assert.deepEqual(
      [epoxy?.environment?.["EPOXY_CLUSTER"], epoxy?.environment?.["EPOXY_BOOTSTRAP"]],
      ["restored", "false"],
    );
  });

  for (const isMutual of [false, true]) {
    test(`the profile consul runs a Consul gateway ${isMutual ? "with failover and client certificates" : "without more variables"}`, (t) => {
      const more = {
        EPOXY_API_TLS_CA: "/etc/epoxy/secrets/ca.crt",
        CONSUL_GATEWAY_FAILOVER: "https://10.2.0.1:7110,https://10.3.0.1:7110",
        CONSUL_GATEWAY_OPTIONS: "--max-sessions 20000",
      };
      const services = servicesOf("compose/production.yaml", {
        ...required,
        COMPOSE_PROFILES: "consul",
        ...(isMutual ? more : {}),
      });
      const {
        command: args = [],
        environment: env = {},
        healthcheck,
      } = services["consul-gateway"] as Service;
      assert.equal(
        env["EPOXY_API"],
        `${required.EPOXY_API_URL},${isMutual ? more.CONSUL_GATEWAY_FAILOVER : ""}`,
      );
      return assertGatewayServes(t, {
        args,
        env,
        isMutual,
        healthCheck: healthcheck?.test.slice(2) ?? [],
      });
    });
  }

  test("both files use the same images of Valkey and Temporal", () => {
    const laptop = servicesOf("compose/laptop.yaml");
    const production = servicesOf("compose/production.yaml", {
      ...required,
      COMPOSE_PROFILES: "temporal",
    });
    assert.deepEqual(
      [laptop["valkey-1"]?.image, laptop["temporal"]?.image],
      [production["valkey"]?.image, production["temporal"]?.image],
    );
  });
});
