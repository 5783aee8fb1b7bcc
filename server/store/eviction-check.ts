/**
 * Scans the store after Redis may have evicted records, since correcting its policy does not bring
 * them back (INTEGRITY step 3).
 */
import type { Evictions } from "../../store/database.ts";

const SCANNING =
  "Redis may have evicted records while its maxmemory-policy allowed that: this replica votes again once it has scanned its store for them.";

/** Takes the result of each durability check: why the store is unsafe, or null. */
export type EvictionCheck = (whyUnsafe: string | null, evictions: Evictions | undefined) => void;

type Dependencies = {
  scanStore(): Promise<void>;
  setUnsafeStore(reason: string | null): void;
  onFailure(error: unknown): void;
};

export function createEvictionCheck({
  scanStore,
  setUnsafeStore,
  onFailure,
}: Dependencies): EvictionCheck {
  let count = 0;
  let unsafe: string | null = null;
  /** The latest reason for a scan. Only a scan that began after it clears it. */
  let due: { readonly suspends: boolean } | null = null;
  let isScanning = false;
  const publish = (): void => setUnsafeStore(unsafe ?? (due?.suspends === true ? SCANNING : null));

  async function scan(): Promise<void> {
    const reason = due;
    isScanning = true;
    try {
      await scanStore();
      if (due === reason) due = null;
      publish();
    } catch (error) {
      // The next durability check retries.
      onFailure(error);
    } finally {
      isScanning = false;
    }
  }

  return (whyUnsafe, evictions = { count: 0, isEnabled: false }) => {
    const hasRisen = evictions.count !== count && evictions.count > 0;
    if (evictions.isEnabled || hasRisen)
      due = { suspends: evictions.isEnabled || due?.suspends === true };
    count = evictions.count;
    unsafe = whyUnsafe;
    publish();
    // While the policy still evicts, voting is suspended anyway, and a scan would be out of date
    // when it ends.
    if (due !== null && !evictions.isEnabled && !isScanning) void scan();
  };
}
