/**
 * Stand-ins for the images that users pull from a registry. Each is a root file system with a few
 * programs of this machine and their shared libraries, so it shows nothing about the real image's
 * entry point, users or libraries.
 */
import { createHash } from "node:crypto";
import { existsSync, realpathSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { onPath } from "../../../scripts/tools.mjs";
import { type Programs, systemPath } from "./programs.ts";
import { quote } from "./shell.ts";

export type StandIn = {
  /** Changes with the script and with the programs. */
  readonly version: string;
  /** Builds the image that `$image` names. */
  readonly script: string;
};

type Contents = {
  /** Programs by their names in /usr/local/bin. */
  readonly programs: Readonly<Record<string, string>>;
  /** Runs in the root file system. */
  readonly more?: string;
  /** Options of `buildah config`. */
  readonly config: readonly string[];
};

/** What both Debian's slim images and Alpine have, as far as scripts are likely to use it. */
const tools =
  `sh awk base64 basename cat chmod chown cp cut date dd dirname du echo env false find grep head id ln ls mkdir mktemp mv od printf
  rm sed sha256sum sleep sort stat sync tail tar tee test touch tr true uname wc xargs`.split(
    /\s+/,
  );
/** Parts of glibc that native addons load, and that no program above need link to. */
const glibcParts = [
  "libdl.so.2",
  "libm.so.6",
  "libpthread.so.0",
  "libresolv.so.2",
  "librt.so.1",
  "libutil.so.1",
];

export function standIns({
  paths,
}: Programs): Record<"node" | "pause" | "valkey" | "temporal", StandIn> {
  return {
    node: standIn({
      programs: { node: paths.node },
      more: `mkdir -p usr/local/lib/node_modules; cp -rL ${quote(npmFolder(paths.node))} usr/local/lib/node_modules/npm
        ln -s ../lib/node_modules/npm/bin/npm-cli.js usr/local/bin/npm`,
      config: ["--cmd", "node"],
    }),
    pause: standIn({
      programs: {},
      config: ["--entrypoint", '["sleep", "infinity"]', "--user", "65535:65535"],
    }),
    valkey: standIn({
      programs: { "valkey-server": paths["valkey-server"], "valkey-cli": paths["valkey-cli"] },
      more: "echo valkey:x:999:999::/data:/bin/sh >> etc/passwd; echo valkey:x:999: >> etc/group; install -d -o 999 -g 999 data",
      config: ["--cmd", "valkey-server", "--workingdir", "/data"],
    }),
    temporal: standIn({
      programs: { temporal: paths.temporal },
      more: "echo temporal:x:1000:1000::/home/temporal:/bin/sh >> etc/passwd; install -d -o 1000 -g 1000 home/temporal",
      config: ["--entrypoint", '["temporal"]', "--user", "temporal"],
    }),
  };
}

function standIn({ programs, more = "", config }: Contents): StandIn {
  const files = [
    ...Object.entries(programs).map(([name, path]) => ({ path, target: `usr/local/bin/${name}` })),
    ...tools.map((name) => ({ path: onPath(name, systemPath) ?? name, target: `usr/bin/${name}` })),
  ];
  // All libraries go into one folder that the dynamic linker searches. Where two have one name, the
  // main program's is kept.
  const script = `
    container=$(buildah from scratch)
    cd "$(buildah mount "$container")"
    mkdir -p etc usr/bin usr/lib usr/local/bin; mkdir -m 1777 tmp
    ln -s usr/bin bin; ln -s usr/lib lib; ln -s usr/lib lib64; ln -s lib usr/lib64
    echo root:x:0:0::/:/bin/sh > etc/passwd; echo root:x:0: > etc/group
    ${files.map(({ path, target }) => `install ${quote(path, target)}`).join("\n")}
    { ldd ${quote(...files.map(({ path }) => path))} || true; } | grep -o '/[^ ]* (0x' | cut -d' ' -f1 | awk '!seen[$0]++' > /tmp/libraries
    glibc=$(dirname "$(grep -m1 /libc.so /tmp/libraries)")
    for library in $(cat /tmp/libraries) ${glibcParts.map((name) => `$glibc/${name}`).join(" ")}; do
      [ -e "usr/lib/$(basename "$library")" ] || install "$library" usr/lib
    done
    ${more}
    cd /
    buildah config --env PATH=${systemPath} ${quote(...config)} "$container"
    buildah commit --quiet --rm "$container" "$image"`;
  const stamps = Object.values(programs).map((path) => statSync(path).mtimeMs);
  return {
    version: createHash("sha256").update(`${script}${stamps}`).digest("hex").slice(0, 12),
    script,
  };
}

function npmFolder(node: string): string {
  const beside = join(dirname(node), "..", "lib", "node_modules", "npm");
  return existsSync(beside) ? beside : dirname(dirname(realpathSync(onPath("npm") ?? "npm")));
}
