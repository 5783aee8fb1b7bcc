/** A real PgBouncer in transaction mode, in front of a PostgreSQL that a test has started. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { giveToPostgresUser, postgresUser } from "../../cli/dev/unprivileged.ts";
import { findPgBouncer } from "../../scripts/tools.mjs";
import { deleteAtExit, killAtExit } from "./leftovers.ts";
import { freePort } from "./ports.ts";
import type { TestPostgres } from "./postgres.ts";
import { sql } from "./postgres-admin.ts";
import { until } from "./wait.ts";

const startAttempts = 3;

/** For `skip`: false where PgBouncer is installed, else why the test cannot run. */
export const noPgBouncer: string | false =
  findPgBouncer() === null && "PgBouncer is missing: npm run setup -- --test-tools installs it";

export type TestPgBouncer = {
  /** The server's `url`, through the pool. */
  readonly url: string;
  /** Sends later transactions to another server. Clients keep their connections. */
  repoint(server: TestPostgres): Promise<void>;
  stop(): Promise<void>;
};

export async function startPgBouncer(server: TestPostgres): Promise<TestPgBouncer> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await startOn(await freePort(), server);
    } catch (error) {
      if (attempt === startAttempts) throw error;
    }
  }
}

async function startOn(port: number, server: TestPostgres): Promise<TestPgBouncer> {
  const folder = mkdtempSync(join(tmpdir(), "epoxy-pgbouncer-"));
  deleteAtExit(folder);
  const url = Object.assign(new URL(server.url), { port });
  const configure = (to: TestPostgres) => {
    writeFileSync(join(folder, "users"), `"${url.username}" "${url.password}"\n`);
    writeFileSync(join(folder, "pgbouncer.ini"), configuration(port, url.username, to.port));
    giveToPostgresUser(folder);
  };
  configure(server);
  // Like PostgreSQL, it refuses to run as root.
  const child = spawn(findPgBouncer() as string, ["pgbouncer.ini"], {
    ...postgresUser(),
    cwd: folder,
    stdio: ["ignore", "ignore", "pipe"],
  });
  killAtExit(child);
  const ended = once(child, "close");
  let log = "";
  child.stderr.on("data", (chunk) => {
    log = `${log}${chunk}`.slice(-4000);
  });
  await until("PgBouncer listens", () => {
    if (child.exitCode !== null) throw new Error(`PgBouncer has ended:\n${log}`);
    return log.includes("process up");
  });
  return {
    url: url.href,
    async repoint(to) {
      configure(to);
      await sql(Object.assign(new URL(url), { pathname: "/pgbouncer" }).href, "RELOAD");
    },
    async stop() {
      child.kill("SIGKILL");
      await ended;
      rmSync(folder, { recursive: true, force: true });
    },
  };
}

/**
 * With round robin, consecutive transactions of a client run in different sessions, so a dependence
 * on session state shows.
 */
function configuration(port: number, user: string, serverPort: number): string {
  return `[databases]
* = host=127.0.0.1 port=${serverPort}

[pgbouncer]
listen_addr = 127.0.0.1
listen_port = ${port}
unix_socket_dir =
auth_type = scram-sha-256
auth_file = users
admin_users = ${user}
pool_mode = transaction
server_round_robin = 1
server_login_retry = 1
log_connections = 0
log_disconnections = 0
`;
}
