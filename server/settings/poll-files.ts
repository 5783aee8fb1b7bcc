/**
 * Polls the files of the settings for changes. Unlike `fs.watch`, this follows replaced files and
 * swapped symlinks.
 */
import { type Stats, statSync } from "node:fs";

const POLLS_PER_RETRY = 5;

type Input = {
  /** Those that the current settings name, except pipes. */
  readonly files: () => readonly string[];
  /**
   * A failed reload is retried: it may have named a file that is written later, or a certificate
   * that is not valid yet.
   */
  readonly hasFailed: () => boolean;
  readonly reload: (cause: "change" | "retry") => Promise<void>;
  readonly pollMs: number;
  readonly signal: AbortSignal | undefined;
};

export function pollFiles({ files, hasFailed, reload, pollMs, signal }: Input): void {
  let seen = fingerprintOf(files());
  // A file may have changed since the process read it, so the first poll reloads.
  let loaded: string | null = null;
  let polls = 0;
  const poll = async () => {
    if (signal?.aborted) return;
    const fingerprint = fingerprintOf(files());
    // A file that changed since the last poll may still be half written.
    const isStable = fingerprint === seen;
    seen = fingerprint;
    if (isStable && fingerprint !== loaded) {
      loaded = fingerprint;
      await reload("change");
    } else if (isStable && hasFailed() && ++polls % POLLS_PER_RETRY === 0) await reload("retry");
    setTimeout(poll, pollMs).unref();
  };
  setTimeout(poll, pollMs).unref();
}

/** A fingerprint that changes when a file is modified or disappears. */
function fingerprintOf(files: readonly string[]): string {
  return files
    .map(statOf)
    .map((found) => (found?.isFile() ? `${found.ino} ${found.size} ${found.mtimeMs}` : ""))
    .join();
}

function statOf(file: string): Stats | null {
  try {
    return statSync(file);
  } catch {
    return null;
  }
}
