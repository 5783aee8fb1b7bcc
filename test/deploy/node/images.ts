/**
 * Builds the images with Buildah, whose layers stay in Epoxy's cache, and exports each as an
 * archive that containerd can import.
 */
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { rootCertificates } from "node:tls";
import { findPrograms } from "./programs.ts";
import { checkout, type Sandbox, sandboxFolder, startSandbox } from "./sandbox.ts";
import { output, quote, type Shell } from "./shell.ts";
import { type StandIn, standIns } from "./stand-ins.ts";

export const references = {
  epoxy: "localhost/epoxy:current",
  /** The same with one more layer, for a rolling upgrade. */
  epoxyNext: "localhost/epoxy:next",
  valkey: "localhost/valkey:stand-in",
  temporal: "localhost/temporal:stand-in",
  pause: "localhost/pause:stand-in",
};
type Name = keyof typeof references;

/** The reference of each image, and the path of its archive in Docker's format. */
export type Images = Readonly<Record<Name, string>> & {
  readonly archives: Readonly<Record<Name, string>>;
};

export type Builder = {
  readonly sandbox: Sandbox;
  readonly folder: string;
  /** The stand-in for the Dockerfile's base image. */
  readonly base: string;
  /** What a build must mount, so that npm reaches the registry and has a cache. */
  readonly volumes: readonly string[];
};

/** A sandbox on the host's network, in which Buildah can build the Dockerfile. */
export async function startBuilder(): Promise<Builder> {
  const { node } = standIns(await findPrograms());
  const folder = sandboxFolder("images");
  const env = {
    BUILDAH_ISOLATION: "chroot",
    BUILDAH_FORMAT: "docker",
    CONTAINERS_STORAGE_CONF: "/run/storage.conf",
    TMPDIR: `${folder}/tmp`,
  };
  const sandbox = await startSandbox({
    name: "images",
    ifRunning: "wait",
    network: "host",
    emptied: ["tmp"],
    cwd: folder,
    env,
  });
  try {
    await prepareStorage(sandbox, folder, node.version);
    const image = `localhost/node:${node.version}`;
    await output(
      sandbox,
      `if ! buildah inspect --type image "$image" > /dev/null; then ${node.script}\nfi`,
      { env: { image } },
    );
    await configureNpm(sandbox);
    return {
      sandbox,
      folder,
      base: image,
      volumes: ["/run/npm:/usr/local/etc:ro", `${folder}/npm:/var/cache/npm`],
    };
  } catch (error) {
    await sandbox.stop();
    throw error;
  }
}

export async function buildImages(): Promise<Images> {
  const others = standIns(await findPrograms());
  const builder = await startBuilder();
  const { sandbox, folder } = builder;
  try {
    const archives = {
      ...(await buildEpoxy(builder)),
      valkey: await buildStandIn(sandbox, folder, "valkey", others.valkey),
      temporal: await buildStandIn(sandbox, folder, "temporal", others.temporal),
      pause: await buildStandIn(sandbox, folder, "pause", others.pause),
    };
    // An archive of an earlier build stays for a while, because a node may be about to import it.
    await output(
      sandbox,
      `touch ${quote(...Object.values(archives))}; find archives -type f -mmin +30 -delete`,
    );
    return { ...references, archives };
  } finally {
    await sandbox.stop();
  }
}

/**
 * Buildah never evicts a layer. So each version of the large layers, the base and the packages, has
 * a storage of its own, which is deleted once no checkout has used it for a while.
 */
async function prepareStorage(shell: Shell, folder: string, baseVersion: string): Promise<void> {
  const packages = readFileSync(join(checkout, "package-lock.json"));
  const storage = `storage-${createHash("sha256").update(baseVersion).update(packages).digest("hex").slice(0, 12)}`;
  const input = `[storage]\ndriver = "overlay"\nrunroot = "/run/storage"\ngraphroot = ${JSON.stringify(join(folder, storage))}\n`;
  const script = `cat > /run/storage.conf
    mkdir -p archives npm ${storage}; touch ${storage}
    find . -maxdepth 1 -name 'storage-*' -mmin +30 -exec rm -rf --one-file-system {} +
    buildah rm --all`;
  await output(shell, script, { input });
}

async function buildStandIn(
  shell: Shell,
  folder: string,
  name: Name,
  { version, script }: StandIn,
): Promise<string> {
  const archive = join(folder, "archives", `${name}-${version}.tar`);
  if (existsSync(archive)) return archive;
  const image = references[name];
  await output(shell, `${script}\n${exportScript(image, archive)}\nbuildah rmi "$image"`, {
    env: { image },
  });
  return archive;
}

async function buildEpoxy({
  sandbox: shell,
  folder,
  base,
  volumes,
}: Builder): Promise<Record<"epoxy" | "epoxyNext", string>> {
  const mounts = volumes.flatMap((volume) => ["--volume", volume]);
  const options = [
    "--layers",
    "--pull-never",
    "--build-arg",
    `BASE=${base}`,
    ...mounts,
    "--tag",
    references.epoxy,
  ];
  await output(
    shell,
    `buildah build ${quote(...options)} --iidfile /run/id ${quote(checkout)} > build.log || { cat build.log; exit 1; }`,
    {
      timeoutMs: 3_600_000,
    },
  );
  const id = (await output(shell, "cat /run/id")).slice(-12);
  const epoxy = join(folder, "archives", `epoxy-${id}.tar`);
  const epoxyNext = join(folder, "archives", `epoxy-next-${id}.tar`);
  if (!existsSync(epoxy)) await output(shell, exportScript(references.epoxy, epoxy));
  if (!existsSync(epoxyNext)) {
    const script = `container=$(buildah from --pull-never ${references.epoxy})
      echo next > "$(buildah mount "$container")/opt/epoxy/NEXT"
      buildah commit --quiet --rm "$container" ${references.epoxyNext}`;
    await output(shell, `${script}\n${exportScript(references.epoxyNext, epoxyNext)}`);
  }
  return { epoxy, epoxyNext };
}

/** The rename keeps an interrupted export from being taken for an archive. */
function exportScript(image: string, archive: string): string {
  return `buildah push --quiet ${image} docker-archive:"$TMPDIR/export.tar":${image}; mv "$TMPDIR/export.tar" ${quote(archive)}`;
}

/**
 * npm in the build reaches the registry as this machine's npm does. The files are mounted, and so
 * are in no layer.
 */
async function configureNpm(shell: Shell): Promise<void> {
  const config: Record<string, unknown> = JSON.parse(
    execFileSync("npm", ["config", "list", "--json"], { encoding: "utf8" }),
  );
  const lines = ["registry", "proxy", "https-proxy"].flatMap((key) =>
    config[key] ? `${key}=${config[key]}` : [],
  );
  lines.push("cache=/var/cache/npm", "prefer-offline=true");
  await output(shell, "mkdir /run/npm");
  const ca = config["cafile"] || process.env["NODE_EXTRA_CA_CERTS"];
  if (typeof ca === "string" && existsSync(ca)) {
    const input = [...rootCertificates, readFileSync(ca, "utf8")].join("\n");
    await output(shell, "cat > /run/npm/ca.crt", { input });
    lines.push("cafile=/usr/local/etc/ca.crt");
  }
  await output(shell, "cat > /run/npm/npmrc", { input: `${lines.join("\n")}\n` });
}
