// The programs that a local cluster needs, and the pinned versions that the set-up installs.
import { join } from "node:path";
import {
  composeCandidates,
  findActionlint,
  findConsulClient,
  findPatroni,
  findPgBouncer,
  findPyConsul,
  findShellCheck,
  helmCandidates,
  isComposeSupported,
  isHelmSupported,
  isReachable,
  isRedisSupported,
  isRoot,
  isTemporalSupported,
  postgresCacheFolder,
  postgresCandidates,
  postgresMajorMin,
  postgresMajorOf,
  postgresPrograms,
  redisCandidates,
  redisMajorMin,
  temporalCandidates,
  temporalMinorMin,
} from "../tools.mjs";

/**
 * @typedef {object} Archive a gzipped tar file
 * @property {string} url
 * @property {string} folder the folder in it that has the programs; empty for its top level
 * @property {string | null} sha256 null: the publisher's file `URL.sha256` has it
 *
 * @typedef {object} Program
 * @property {string} title its name in messages
 * @property {readonly string[]} files its name in the cache and in a conda environment, and the
 *   tools that come with it
 * @property {string} wanted the versions that work
 * @property {string} how how a user installs it
 * @property {() => readonly string[]} candidates the copies that are installed
 * @property {(version: string) => boolean} isSupported
 * @property {string} [versionArgument] what makes it print its version, if not `--version`
 * @property {Archive | null} archive the official download for this platform
 * @property {string} [conda] its package on conda-forge
 * @property {readonly string[]} [pypi] its packages on PyPI
 * @property {string} [brew] its Homebrew formula
 * @property {string} [apt] its Debian package
 * @property {string} [go] its Go package
 * @property {() => string} [cache] the folder that it is installed in, for a program that root runs
 *   as another user
 * @property {string} [variable] the environment variable with which a user chooses a copy
 */

const platform = `${process.platform}_${process.arch}`;

const valkeyVersion = "9.0.7";
/**
 * Valkey publishes binaries for Linux only. Those for Ubuntu 22.04 also run on other distributions
 * with glibc 2.35 and OpenSSL 3.
 */
const valkeyBuild = {
  linux_x64: {
    name: "jammy-x86_64",
    sha256: "bf0f19982dd464ea111617608a90f1a6eaad2c9c59b2e289cbc1591129f6d2e4",
  },
  linux_arm64: { name: "jammy-arm64", sha256: null },
}[platform];

/** @type {Program} */
export const redis = {
  title: "Redis",
  files: ["valkey-server", "valkey-cli"],
  wanted: `Redis ${redisMajorMin} or newer, or Valkey`,
  how: "Install redis-server or valkey-server on PATH: https://valkey.io/topics/installation/",
  candidates: redisCandidates,
  isSupported: isRedisSupported,
  archive:
    valkeyBuild === undefined
      ? null
      : {
          url: `https://download.valkey.io/releases/valkey-${valkeyVersion}-${valkeyBuild.name}.tar.gz`,
          folder: `valkey-${valkeyVersion}-${valkeyBuild.name}/bin`,
          sha256: valkeyBuild.sha256,
        },
  conda: "valkey-server=9.1",
  brew: "valkey",
  apt: "redis-server",
};

/**
 * The major version that the set-up installs. A data directory opens only with the version that
 * created it.
 */
export const postgresMajor = 18;

/**
 * The PostgreSQL project publishes no binaries.
 *
 * @type {Program}
 */
export const postgres = {
  title: "PostgreSQL",
  files: postgresPrograms,
  wanted: `${postgresMajorMin} or newer`,
  how: `Install its server${isRoot() ? " where the user nobody can run it" : ""}, or name the folder of its programs in EPOXY_POSTGRES_BIN: https://www.postgresql.org/download/`,
  candidates: () =>
    postgresCandidates()
      .filter(isReachable)
      .map((folder) => join(folder, "postgres")),
  isSupported: (version) => postgresMajorOf(version) >= postgresMajorMin,
  archive: null,
  conda: `postgresql=${postgresMajor}`,
  brew: `postgresql@${postgresMajor}`,
  apt: "postgresql",
  cache: postgresCacheFolder,
  variable: "EPOXY_POSTGRES_BIN",
};

/**
 * Only tests need it.
 *
 * @type {Program}
 */
export const pgBouncer = {
  title: "PgBouncer",
  files: ["pgbouncer"],
  wanted: "any version",
  how: "Install pgbouncer on PATH: https://www.pgbouncer.org/install.html",
  candidates: () => [findPgBouncer()].filter((path) => path !== null),
  isSupported: () => true,
  archive: null,
  brew: "pgbouncer",
  apt: "pgbouncer",
};

/**
 * Only tests need it. With its built-in Raft, it needs no etcd. A cached copy without py-consul is
 * replaced.
 *
 * @type {Program}
 */
export const patroni = {
  title: "Patroni",
  files: ["patroni"],
  wanted: "4",
  how: "The set-up installs it from PyPI, with python3 and its module venv (python3-venv on Debian).",
  candidates: () =>
    [findPyConsul() === null ? null : findPatroni()].filter((path) => path !== null),
  isSupported: () => true,
  archive: null,
  pypi: ["patroni[raft,consul,psycopg3]==4.1.5", "py-consul==1.8.0"],
  cache: postgresCacheFolder,
};

/**
 * Only tests need it.
 *
 * @type {Program}
 */
export const helm = {
  title: "Helm",
  files: ["helm"],
  wanted: "3 or newer",
  how: "Install helm on PATH: https://helm.sh/docs/intro/install/",
  candidates: helmCandidates,
  isSupported: isHelmSupported,
  versionArgument: "version",
  archive: null,
  conda: "kubernetes-helm=4",
  brew: "helm",
};

/**
 * Only tests need it. They validate the compose files, which takes no Docker engine.
 *
 * @type {Program}
 */
export const compose = {
  title: "Docker Compose",
  files: ["docker-compose"],
  wanted: "2 or newer",
  how: "Install docker-compose on PATH: https://docs.docker.com/compose/install/standalone/",
  candidates: composeCandidates,
  isSupported: isComposeSupported,
  archive: null,
  conda: "docker-compose=5",
  brew: "docker-compose",
};

/** Only the tests of the Consul gateway need them. */
export const consulClients = [
  consulClient("Consul", "consul", "consul", "1.7.3"),
  consulClient("OpenTofu", "tofu", "opentofu", "1.11"),
  consulClient("Traefik", "traefik", "traefik", "3.7"),
];

/** Only the release step `failover` needs it, and installs it. */
export const vault = consulClient("Vault", "vault", "vault", "2.0");

/**
 * @param {string} title
 * @param {Parameters<typeof findConsulClient>[0]} file
 * @param {string} conda
 * @param {string} version
 * @returns {Program}
 */
function consulClient(title, file, conda, version) {
  return {
    title,
    files: [file],
    wanted: version,
    how: "The set-up installs it from conda-forge, with micromamba, mamba, conda or pixi.",
    candidates: () => [findConsulClient(file)].filter((path) => path !== null),
    isSupported: () => true,
    versionArgument: "version",
    archive: null,
    conda: `${conda}=${version}`,
  };
}

/**
 * Only tests need it. They check the workflows of .github/.
 *
 * @type {Program}
 */
export const actionlint = {
  title: "actionlint",
  files: ["actionlint"],
  wanted: "any version",
  how: "Install actionlint on PATH: https://github.com/rhysd/actionlint",
  candidates: () => [findActionlint()].filter((path) => path !== null),
  isSupported: () => true,
  archive: null,
  conda: "actionlint=1.7",
  brew: "actionlint",
};

/**
 * Only tests need it. They check the shell scripts.
 *
 * @type {Program}
 */
export const shellCheck = {
  title: "ShellCheck",
  files: ["shellcheck"],
  wanted: "any version",
  how: "Install shellcheck on PATH: https://www.shellcheck.net",
  candidates: () => [findShellCheck()].filter((path) => path !== null),
  isSupported: () => true,
  archive: null,
  conda: "shellcheck=0.11",
  brew: "shellcheck",
};

/** The chart and the compose files have the same version. */
export const temporalVersion = "1.7.0";
/** `go install` refuses a module with a `replace` directive, which the version above has. */
const temporalGoVersion = "1.5.1";
/** Each release lists the SHA-256 of its archives in its checksums.txt. */
const temporalBuild = {
  darwin_x64: {
    name: "darwin_amd64",
    sha256: "a289156e464bdbb667a125b5e94abeab98a74814771ea4828731970cab4e907c",
  },
  darwin_arm64: {
    name: "darwin_arm64",
    sha256: "88a59ea7b1a51309a873e2a914360865123d5b36528d55f8d7c34c6d79007fda",
  },
  linux_x64: {
    name: "linux_amd64",
    sha256: "8b5de72e622f4ae062d0d5d948ca398de6212d63b2f25766a1cb810a3dc2d0ed",
  },
  linux_arm64: {
    name: "linux_arm64",
    sha256: "f78d8cf0353b4e04c9024f11e66eaba372f07efe9956de0f41cf03bd31c302f3",
  },
}[platform];

/**
 * The CLI includes the development server and the Web UI.
 *
 * @type {Program}
 */
export const temporal = {
  title: "the Temporal CLI",
  files: ["temporal"],
  wanted: `with Temporal Server 1.${temporalMinorMin} or newer`,
  how: "Install temporal on PATH, or name it in TEMPORAL_CLI: https://docs.temporal.io/cli",
  candidates: temporalCandidates,
  isSupported: isTemporalSupported,
  archive:
    temporalBuild === undefined
      ? null
      : {
          url: `https://github.com/temporalio/cli/releases/download/v${temporalVersion}/temporal_cli_${temporalVersion}_${temporalBuild.name}.tar.gz`,
          folder: "",
          sha256: temporalBuild.sha256,
        },
  conda: `temporalio-cli=${temporalVersion}`,
  brew: "temporal",
  go: `github.com/temporalio/cli/cmd/temporal@v${temporalGoVersion}`,
  variable: "TEMPORAL_CLI",
};
