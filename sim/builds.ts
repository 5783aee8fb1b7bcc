/** The code that a simulated process runs: this build, or that of an earlier commit. */
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { PeerUnreachable } from "../proposals/ports.ts";
import { createReplica } from "../proposals/replica.ts";
import { EpoxyError } from "../protocol/errors.ts";
import type { Limits } from "../protocol/limits.ts";
import * as wire from "../protocol/wire/versioned.ts";
import { openMemoryStore } from "../store/memory.ts";
import { createChecksumCodec } from "../store/record-codec.ts";

export const thisBuild = {
  createReplica,
  openMemoryStore,
  createChecksumCodec,
  PeerUnreachable,
  /** The defaults of an earlier build, for the limits that this one no longer has. */
  limits: {} as Partial<Limits>,
  wire,
};
export type Build = typeof thisBuild;

const ROOT = fileURLToPath(new URL("..", import.meta.url));
/** What a replica and its store in memory import. */
const FOLDERS = ["proposals", "protocol", "lib/retry/backoff.ts"];

/** Loads the replica of a commit from the git history. Its ports must be those of this build. */
export async function loadBuild(commit: string): Promise<Build> {
  const hasStore = execFileSync("git", ["ls-tree", commit, "store"], { cwd: ROOT }).length > 0;
  const store = hasStore ? "store" : "proposals/store";
  const archive = execFileSync("git", ["archive", commit, store, ...FOLDERS], {
    cwd: ROOT,
    maxBuffer: 2 ** 30,
  });
  // Inside the checkout, so that its imports find the installed packages.
  mkdirSync(join(ROOT, ".epoxy"), { recursive: true });
  const folder = mkdtempSync(join(ROOT, ".epoxy", "baseline-"));
  const load = (path: string) => import(pathToFileURL(join(folder, path)).href);
  try {
    execFileSync("tar", ["-x", "-C", folder], { input: archive });
    // The simulated clients recognize a refusal by its class.
    const errors = await load("protocol/errors.ts");
    Object.setPrototypeOf(errors.EpoxyError.prototype, EpoxyError.prototype);
    return {
      createReplica: (await load("proposals/replica.ts")).createReplica,
      openMemoryStore: (await load(`${store}/memory.ts`)).openMemoryStore,
      createChecksumCodec: (await load(`${store}/record-codec.ts`)).createChecksumCodec,
      PeerUnreachable: (await load("proposals/ports.ts")).PeerUnreachable,
      limits: (await load("protocol/limits.ts")).defaultLimits,
      wire: await load("protocol/wire/versioned.ts"),
    };
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}
