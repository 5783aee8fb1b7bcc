/**
 * Installs the files of deploy/postgres for a local PostgreSQL, so that development and tests run
 * the configuration that is shipped.
 */
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import {
  findPostgres,
  isReachable,
  postgresCandidates,
  postgresMajorMin,
} from "../../scripts/tools.mjs";
import { CommandError } from "../exit.ts";
import { packageRoot } from "../package-root.ts";
import type { Command } from "./spawn.ts";
import { giveToPostgresUser, postgresUser, withUserName } from "./unprivileged.ts";

/** This protects nothing: a local PostgreSQL listens on loopback only. */
export const postgresPassword = "epoxy-dev-password";

export type PostgresSettings = Readonly<Record<string, string | number>>;
export type PostgresFiles = {
  /**
   * Holds the configuration, and the data directory `data`. As root, it is given to PostgreSQL's
   * user.
   */
  readonly folder: string;
  readonly port: number;
  /** These override the shipped settings. */
  readonly settings?: PostgresSettings;
  /**
   * The password of the superuser `postgres`. Without one it cannot log in, so other users of the
   * machine cannot run programs through it.
   */
  readonly adminPassword?: string;
  /**
   * Whether the role `epoxy` logs in without a password, and no other role at all. It applies when
   * the data directory is created.
   */
  readonly trustsEpoxy?: boolean;
  /** Whether initdb skips its fsync, for data that need not survive a crash of the machine. */
  readonly isTemporary?: boolean;
};

const localSettings: PostgresSettings = {
  listen_addresses: "127.0.0.1",
  // The path of a Unix socket is limited to about 100 bytes.
  unix_socket_directories: "",
  // Several servers share this machine.
  shared_buffers: "64MB",
  max_wal_size: "512MB",
  // Files in the data directory. After kill -9, the default would leave segments in /dev/shm.
  dynamic_shared_memory_type: "mmap",
};

/**
 * Creates the data directory at the first start, then becomes the postmaster. So the server has one
 * process id from the beginning, and an initialization that is interrupted starts over.
 *
 * The lock file of a killed postmaster would block the start if another process has its id by now.
 * Without the file, the shared memory segment still keeps a second server out of the data
 * directory.
 */
const startScript = `set -e
bin=$1 folder=$2 access=$3 named=$4
shift 4
if [ ! -d "$folder/data" ]; then
  rm -rf "$folder/data.new"
  $named "$bin/initdb" -D "$folder/data.new" -U postgres --data-checksums --auth=scram-sha-256 --pwfile="$folder/setup.password" \\
    --encoding=UTF8 --locale=C --no-instructions "$@"
  printf "include '../epoxy.conf'\\ninclude '../local.conf'\\n" >> "$folder/data.new/postgresql.conf"
  [ -z "$access" ] || echo "$access" > "$folder/data.new/pg_hba.conf"
  $named "$bin/postgres" --single -D "$folder/data.new" -c exit_on_error=on postgres < "$folder/setup.sql" > /dev/null
  mv "$folder/data.new" "$folder/data"
fi
rm -f "$folder/data/postmaster.pid"
exec "$bin/postgres" -D "$folder/data"`;

export function postgresData(folder: string): string {
  return join(folder, "data");
}

/** The URL with which a test logs in as the shipped role. */
export function epoxyRoleUrl(port: number): string {
  return `postgres://epoxy:${postgresPassword}@127.0.0.1:${port}/epoxy`;
}

/**
 * The folder of the programs that can open the data in `folder`, or of the preferred version if
 * there is no data yet.
 *
 * @throws CommandError with the missing version and how to get it
 */
export function postgresProgramsFor(folder: string): string {
  const versionFile = join(postgresData(folder), "PG_VERSION");
  const major = existsSync(versionFile) ? Number(readFileSync(versionFile, "utf8")) : undefined;
  const bin = findPostgres(major);
  if (bin !== null) return bin;
  const hidden = postgresCandidates().find((each) => !isReachable(each));
  const unusable =
    hidden === undefined
      ? ""
      : `\nRoot runs PostgreSQL as the user nobody, who cannot reach the one in ${hidden}.`;
  const how = "install it, or set EPOXY_POSTGRES_BIN to the folder of its programs";
  const missing =
    major === undefined
      ? `PostgreSQL ${postgresMajorMin} or newer is missing: ${how}. In a checkout, npm run setup -- --store postgres installs it.`
      : `PostgreSQL ${major} is missing, and no other version opens ${postgresData(folder)}: ${how}`;
  throw new CommandError(`${missing}${unusable}`);
}

/**
 * Writes the configuration. Call it before each start.
 *
 * @returns the command that runs the server, for `spawnCommand`
 * @throws CommandError if PostgreSQL is missing or cannot use the folder
 */
export function writePostgresFiles({
  folder,
  port,
  settings,
  adminPassword,
  trustsEpoxy,
  isTemporary,
}: PostgresFiles): Command {
  const bin = postgresProgramsFor(folder);
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  const lines = Object.entries({ ...localSettings, port, ...settings }).map(
    ([name, value]) => `${name} = ${quoted(`${value}`)}\n`,
  );
  const admin = `ALTER ROLE postgres PASSWORD ${adminPassword === undefined ? "NULL" : `E${quoted(adminPassword)}`};\n`;
  const files = {
    "epoxy.conf": shipped("epoxy.conf"),
    "local.conf": lines.join(""),
    // initdb insists on a password, which setup.sql replaces before the server listens.
    "setup.password": `${postgresPassword}\n`,
    "setup.sql": `${shipped("setup.sql").replace("'SECRET'", quoted(postgresPassword))}${admin}`,
  };
  for (const [name, text] of Object.entries(files)) {
    // PostgreSQL's user owns the folder, so root must not follow a link in it.
    rmSync(join(folder, name), { force: true });
    writeFileSync(join(folder, name), text, { flag: "wx" });
  }
  giveToPostgresUser(folder);
  const byDescriptor = !isReachable(folder);
  if (byDescriptor && process.platform !== "linux") {
    throw new CommandError(
      `PostgreSQL does not run as root, and the user nobody cannot reach ${folder}: run this as another user`,
    );
  }
  // The user's variables, such as PGDATA and PGPORT, are meant for another server.
  const inherited = Object.entries(process.env).filter(([name]) => !name.startsWith("PG"));
  // A path through an inherited descriptor needs no permission on the folders above it.
  const path = byDescriptor ? "/proc/self/fd/3" : folder;
  const named = existsSync(postgresData(folder)) ? "" : withUserName().join(" ");
  const access = trustsEpoxy ? "host epoxy epoxy 127.0.0.1/32 trust" : "";
  return {
    command: "/bin/sh",
    args: [
      "-c",
      startScript,
      "postgres",
      bin,
      path,
      access,
      named,
      ...(isTemporary ? ["--no-sync"] : []),
    ],
    env: {
      ...Object.fromEntries(inherited),
      LC_ALL: "C",
      PATH: `/usr/bin:/bin:${process.env["PATH"] ?? ""}`,
    },
    options: { ...postgresUser(), cwd: "/" },
    ...(byDescriptor ? { inheritedFolder: folder } : {}),
  };
}

function shipped(name: string): string {
  return readFileSync(join(packageRoot, "deploy", "postgres", name), "utf8");
}

function quoted(text: string): string {
  return `'${text.replace(/['\\]/g, "$&$&")}'`;
}
