/** Leaves the tombstones of many keys. */
import type { Client } from "../../../epoxy-client/src/client.ts";
import type { SimpleCommandJson } from "../../../epoxy-client/src/core/types.ts";

const KEYS_TOGETHER = 250;

/** Each key is written first, because deleting an absent key leaves no tombstone. */
export async function writeTombstones(
  client: Client,
  count: number,
  keyOf: (number: number) => string,
): Promise<void> {
  const commandsOf = (key: string): SimpleCommandJson[] => [
    { kind: "set", key, value: "" },
    { kind: "delete", key },
  ];
  for (let first = 0; first < count; first += KEYS_TOGETHER)
    await client.propose(
      Array.from({ length: Math.min(KEYS_TOGETHER, count - first) }, (_, i) =>
        keyOf(first + i),
      ).flatMap(commandsOf),
    );
}
