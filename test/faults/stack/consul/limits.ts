/**
 * The largest value, key and transaction. Locks and flags add the most to what a gateway sends to
 * Epoxy.
 */
import { KEY_BYTES_MAX, OPERATIONS_MAX, VALUE_BYTES_MAX } from "../../../../consul/rules/limits.ts";
import type { Work } from "../workload/work.ts";
import { type Consul, pairsOf, txnBody } from "./client.ts";

export async function consulLimits({ stack, prefix }: Work, consul: Consul) {
  const Session = await consul.createSession();
  const Flags = Number.MAX_SAFE_INTEGER;
  const entryOf = (name: string, bytes: number) => {
    const Value = Buffer.alloc(bytes, `\xff${name}`, "latin1").toString("base64");
    return { Key: `${prefix}${name}`.padEnd(KEY_BYTES_MAX, "k"), Value, Flags, Session };
  };
  const large = entryOf("large", VALUE_BYTES_MAX);
  const many = Array.from({ length: OPERATIONS_MAX }, (_, i) =>
    entryOf(`${i}`, VALUE_BYTES_MAX / OPERATIONS_MAX),
  );
  await consul.insist(
    "PUT",
    `kv/${large.Key}?flags=${Flags}&acquire=${Session}`,
    Buffer.from(large.Value, "base64"),
  );
  await consul.insist("PUT", "txn", txnBody(many.map((entry) => ({ Verb: "lock", ...entry }))));
  return async () => {
    const stored = pairsOf(await consul.insist("GET", `kv/${prefix}?recurse`));
    const wrong = [large, ...many].filter(
      ({ Key, Value }) =>
        !stored.some(
          (pair) =>
            pair.Key === Key &&
            pair.Value === Value &&
            pair.Flags === Flags &&
            pair.Session === Session,
        ),
    );
    if (wrong.length > 0)
      stack.violation(`${wrong.length} keys at the gateway's limits are not as they were written`);
    await consul.insist("DELETE", `kv/${prefix}?recurse`);
    await consul.insist("PUT", `session/destroy/${Session}`);
    stack.count("consul: limits checked");
  };
}
