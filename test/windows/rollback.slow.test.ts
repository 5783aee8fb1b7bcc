/**
 * A rollback reads the key, searches its history and writes. `epoxy rollback` calls the same
 * function.
 */
import { testWindows } from "./keys.ts";

testWindows("a rollback of a key with a lease", {
  // Version 2 has no lease, so it can also be restored after a rival has deleted the key or made it
  // permanent.
  prepare: ({ client, key, lease }) =>
    client.propose([
      { kind: "set", key, value: "2" },
      { kind: "set", key, value: "3", lease },
    ]),
  // With the version that was read as the result, overwriting an unseen write matches no serial
  // order.
  operate: async ({ client, key }) => (await client.rollback(key, 2)).previousVersion,
});
