/**
 * A real Patroni cluster with the files of deploy/postgres, and an address that follows its
 * primary. Its DCS is Patroni's own Raft.
 */
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import {
  closeSync,
  copyFileSync,
  existsSync,
  openSync,
  readFileSync,
  realpathSync,
  writeFileSync,
} from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import {
  epoxyRoleUrl,
  postgresPassword,
  postgresProgramsFor,
} from "../../cli/dev/postgres-files.ts";
import { killPostgres } from "../../cli/dev/postgres-processes.mjs";
import { spawnCommand } from "../../cli/dev/spawn.ts";
import { giveToPostgresUser, postgresUser } from "../../cli/dev/unprivileged.ts";
import { packageRoot } from "../../cli/package-root.ts";
import { findPatroni } from "../../scripts/tools.mjs";
import { dataRoot } from "./data-root.ts";
import { deleteAtExit, killAtExit } from "./leftovers.ts";
import { freePorts } from "./ports.ts";
import { startPostgresProxy } from "./postgres-proxy.ts";
import { scaled, until } from "./wait.ts";

/** For `skip`: false where Patroni is installed, else why the test cannot run. */
export const noPatroni: string | false =
  findPatroni() === null && "Patroni is missing: npm run setup -- --test-tools installs it";

/** A failover first waits for the leader key to expire. */
const failoverTimeoutMs = scaled(120_000);
const POLL_MS = 200;
/**
 * Strict synchronous mode, as in deploy/postgres/README.md. A failover waits for `ttl`, which
 * is the shortest that Patroni allows.
 */
const WITH_STANDBY = {
  ttl: 20,
  loop_wait: 1,
  retry_timeout: 9,
  synchronous_mode: true,
  synchronous_mode_strict: true,
};
/**
 * A slow machine must not cost the only node its leader key, since that would start a new timeline
 * too.
 */
const ALONE = { ttl: 600, loop_wait: 1, retry_timeout: 240 };

export type TestPatroni = {
  /** The ordinary role `epoxy`, at the primary of the moment. */
  readonly url: string;
  /** Stops Patroni and PostgreSQL cleanly on every node and starts them again, as a reboot does. */
  reboot(): Promise<void>;
  switchOver(): Promise<void>;
  /**
   * Kills the primary and its Patroni. Once the standby has been promoted, the old primary comes
   * back as its standby.
   */
  failOver(): Promise<void>;
  /** The primary's timeline. */
  timeline(): Promise<number>;
  stop(): Promise<void>;
};

export type Node = {
  readonly name: string;
  readonly port: number;
  readonly api: string;
  /** Where the other nodes reach it, if that is through a relay. */
  readonly advertised?: { readonly api: string; readonly postgres: string };
};

/**
 * One node, or two in strict synchronous mode. Every operation resolves when the cluster has a
 * primary and its standby again.
 */
export async function startPatroni(size: 1 | 2): Promise<TestPatroni> {
  const folder = await mkdtemp(join(dataRoot, "epoxy-patroni-"));
  deleteAtExit(folder);
  const [raftPort, ...ports] = await freePorts(1 + 2 * size);
  const nodes = Array.from({ length: size }, (_, i) => ({
    name: `node${i}`,
    port: ports[2 * i],
    api: `127.0.0.1:${ports[2 * i + 1]}`,
  }));
  const raft = `127.0.0.1:${raftPort}`;
  writeFileSync(
    join(folder, "raft.yml"),
    JSON.stringify({ raft: { self_addr: raft, data_dir: join(folder, "raft") } }),
  );
  writeFiles(folder, nodes, size > 1 ? WITH_STANDBY : ALONE, () => ({
    scope: "epoxy",
    raft: { partner_addrs: [raft] },
  }));
  const processes = createProcesses(folder);
  const address = await followPrimary(nodes);
  const waitFor = (what: string, holds: () => Promise<boolean>) =>
    until(what, holds, failoverTimeoutMs, POLL_MS).catch((cause) => {
      throw new Error(`${cause.message}\n${processes.logs()}`, { cause });
    });
  const settled = async (): Promise<{ primary: Node; standby?: Node }> => {
    let roles = [];
    await waitFor("Patroni has a primary, and its standby if any", async () => {
      roles = [await findNode(nodes, "primary"), await findNode(nodes, "synchronous")];
      if (roles.slice(0, size).includes(undefined)) return false;
      // A node passes the primary's check once it has the leader key, before it is promoted.
      const { state, role } = await statusOf(roles[0]);
      return state === "running" && role === "primary";
    });
    return { primary: roles[0], standby: roles[1] };
  };
  const stop = async () => {
    await address.stop();
    for (const name of [...nodes.map(({ name }) => name), "raft"]) await processes.kill(name);
    await rm(folder, { recursive: true, force: true, maxRetries: 20, retryDelay: 50 });
  };
  for (const name of ["raft", ...nodes.map(({ name }) => name)]) processes.start(name);
  await settled().catch((error) => stop().then(() => Promise.reject(error)));
  return {
    url: epoxyRoleUrl(address.port),
    async reboot() {
      const { primary, standby } = await settled();
      for (const node of [standby, primary])
        if (node !== undefined) await processes.shutDown(node.name);
      for (const { name } of nodes) processes.start(name);
      await settled();
    },
    async switchOver() {
      const { primary, standby } = await settled();
      const body = JSON.stringify({ leader: primary.name, candidate: standby.name });
      // Patroni refuses it until the DCS shows the standby as healthy.
      await waitFor("the standby is the primary", async () => {
        if ((await findNode(nodes, "primary")) === standby) return true;
        await fetch(`http://${primary.api}/switchover`, { method: "POST", body }).then(
          (response) => response.text(),
          String,
        );
        return false;
      });
      await settled();
    },
    async failOver() {
      const { primary, standby } = await settled();
      await processes.kill(primary.name);
      await waitFor(
        "the standby is promoted",
        async () => (await findNode(nodes, "primary")) === standby,
      );
      processes.start(primary.name);
      await settled();
    },
    timeline: async () => (await statusOf((await settled()).primary)).timeline,
    stop,
  };
}

async function statusOf(node: Node) {
  return (await fetch(`http://${node.api}/patroni`)).json();
}

/** The node that passes one of Patroni's health checks for load balancers. */
async function findNode(
  nodes: readonly Node[],
  check: "primary" | "synchronous",
): Promise<Node | undefined> {
  for (const node of nodes) {
    const response = await fetch(`http://${node.api}/${check}`, { method: "HEAD" }).catch(
      () => null,
    );
    if (response?.ok) return node;
  }
  return undefined;
}

/** Does what HAProxy does in front of Patroni. */
async function followPrimary(
  nodes: readonly Node[],
): Promise<{ port: number; stop(): Promise<void> }> {
  let target = nodes[0];
  const proxy = await startPostgresProxy(target.port);
  let isStopped = false;
  const following = (async () => {
    for (; !isStopped; await sleep(POLL_MS)) {
      const primary = (await findNode(nodes, "primary")) ?? target;
      if (primary === target) continue;
      target = primary;
      proxy.retarget(target.port);
      proxy.cut();
    }
  })();
  return {
    port: proxy.port,
    async stop() {
      isStopped = true;
      await Promise.all([following, proxy.stop()]);
    },
  };
}

/** Runs the processes by the names of their configuration files. */
export function createProcesses(folder: string) {
  const programs = dirname(realpathSync(findPatroni() as string));
  const children = new Map<string, ChildProcess>();
  const end = async (name: string, signal: NodeJS.Signals) => {
    const child = children.get(name);
    if (
      child !== undefined &&
      child.exitCode === null &&
      child.signalCode === null &&
      child.kill(signal)
    )
      await once(child, "exit");
  };
  const logOf = (name: string) => join(folder, `${name}.log`);
  return {
    start(name: string) {
      const log = openSync(logOf(name), "a");
      const command = join(programs, name === "raft" ? "patroni_raft_controller" : "patroni");
      const env = { PATH: "/usr/bin:/bin", LC_ALL: "C", HOME: folder };
      const child = spawnCommand(
        { command, args: [`${name}.yml`], env, options: { ...postgresUser(), cwd: folder } },
        log,
      );
      closeSync(log);
      // A PostgreSQL that outlives its Patroni stops when its folder is deleted.
      killAtExit(child);
      children.set(name, child);
    },
    shutDown: (name: string) => end(name, "SIGTERM"),
    async kill(name: string) {
      await end(name, "SIGKILL");
      const data = join(folder, name);
      const lockFile = join(data, "postmaster.pid");
      const pid = existsSync(lockFile) ? Number.parseInt(readFileSync(lockFile, "utf8"), 10) : 0;
      if (pid > 0) await killPostgres({ pid, data });
      // Its process id may be reused.
      await rm(lockFile, { force: true });
    },
    logs: () =>
      [...children.keys()]
        .map((name) => `${name}:\n${readFileSync(logOf(name), "utf8").slice(-4000)}`)
        .join("\n"),
  };
}

/**
 * JSON is valid YAML.
 *
 * @param dynamic the settings that Patroni keeps in its DCS
 * @param dcsOf the scope and the DCS of the node with this index
 */
export function writeFiles(
  folder: string,
  nodes: readonly Node[],
  dynamic: object,
  dcsOf: (index: number) => object,
): void {
  const bin = postgresProgramsFor(folder);
  const shipped = (name: string) => join(packageRoot, "deploy", "postgres", name);
  const write = (name: string, config: object) =>
    writeFileSync(join(folder, `${name}.yml`), JSON.stringify(config));
  copyFileSync(shipped("epoxy.conf"), join(folder, "epoxy.conf"));
  writeFileSync(
    join(folder, "setup.sql"),
    readFileSync(shipped("setup.sql"), "utf8").replace("'SECRET'", `'${postgresPassword}'`),
  );
  for (const [index, { name, port, api, advertised }] of nodes.entries())
    write(name, {
      ...dcsOf(index),
      name,
      restapi: { listen: api, connect_address: advertised?.api ?? api },
      watchdog: { mode: "off" },
      bootstrap: {
        dcs: { ...dynamic, postgresql: { use_pg_rewind: true } },
        initdb: ["data-checksums", "no-sync", { encoding: "UTF8" }, { locale: "C" }],
        // Patroni appends the connection string.
        post_bootstrap: `${join(bin, "psql")} -v ON_ERROR_STOP=1 -f ${join(folder, "setup.sql")}`,
      },
      postgresql: {
        listen: `127.0.0.1:${port}`,
        connect_address: advertised?.postgres ?? `127.0.0.1:${port}`,
        data_dir: join(folder, name),
        bin_dir: bin,
        pgpass: join(folder, `${name}.pgpass`),
        custom_conf: join(folder, "epoxy.conf"),
        authentication: {
          superuser: { username: "postgres", password: "admin" },
          replication: { username: "copier", password: "copier" },
        },
        pg_hba: [
          "host all all 127.0.0.1/32 scram-sha-256",
          "host replication all 127.0.0.1/32 scram-sha-256",
        ],
        parameters: {
          unix_socket_directories: "",
          shared_buffers: "32MB",
          dynamic_shared_memory_type: "mmap",
        },
        basebackup: [{ checkpoint: "fast" }],
        remove_data_directory_on_rewind_failure: true,
      },
    });
  giveToPostgresUser(folder);
}
