/**
 * The folders of a list by separator, of which a collect has only the first keys (spec/CONSUL.md
 * step 8a).
 */

/** An empty separator disables folders. */
export type Folders = { readonly separator: string; readonly keysPerFolder: number };

/** The key up to the first separator after the prefix; null if it has none there. */
export function folderOf(key: string, prefix: string, separator: string): string | null {
  const at = separator === "" ? -1 : key.indexOf(separator, prefix.length);
  return at < 0 ? null : key.slice(0, at + separator.length);
}

export type FolderSampler = {
  /** Whether the key belongs in the collect. Keys must arrive in byte order. */
  accept(key: string): boolean;
  /** The folders that have reached `keysPerFolder`, and so may have more keys. */
  readonly truncated: readonly string[];
};

export function createFolderSampler(
  prefix: string,
  { separator, keysPerFolder }: Folders,
): FolderSampler {
  const truncated: string[] = [];
  let current: string | null = null;
  let count = 0;
  return {
    truncated,
    accept(key) {
      const folder = folderOf(key, prefix, separator);
      if (folder === null) return true;
      count = folder === current ? count + 1 : 1;
      current = folder;
      if (count === keysPerFolder) truncated.push(folder);
      return count <= keysPerFolder;
    },
  };
}
