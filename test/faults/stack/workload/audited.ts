/**
 * Single and multiplexed writes, each of which must be in the audit log once it is acknowledged.
 */
import { type Actor, attempt } from "./work.ts";

/**
 * The value of these writes, and a part of every token. Its length is a multiple of three, so that
 * its base64 has no padding.
 */
export const SECRET = "confidential";

export const audited: Actor = async (work) => {
  const { stack, rng, prefix } = work;
  const { audit } = stack;
  if (audit === null) return async () => {};
  const acknowledged: string[] = [];
  let writes = 0;
  while (await work.rest(3_000)) {
    const client = work.client();
    const write = async () => {
      const key = `${prefix}${writes++}`;
      const call = rng.chance(0.5)
        ? client.put(key, SECRET)
        : client.txn({ checks: [], commands: [{ kind: "set", key, value: SECRET }] });
      if ((await attempt(call)).status === "ok") acknowledged.push(key);
    };
    await Promise.all(Array.from({ length: rng.pick([1, 3]) }, write));
  }
  return async () => {
    // The last line may be incomplete.
    const lines = audit.take().split("\n").slice(0, -1);
    const leak = lines.find((line) => line.includes(SECRET) || line.includes(btoa(SECRET)));
    if (leak !== undefined)
      stack.violation(`the audit log has a value or a token: ${leak.slice(0, 500)}`);
    const logged = lines
      .filter((line) => line.includes(prefix))
      .map((line) => JSON.parse(line))
      .flatMap(({ outcome, tokenName, keys }) =>
        outcome === "ok" && tokenName === audit.tokenName ? keys : [],
      );
    for (const key of acknowledged) {
      if (logged.some((each) => each.key === key && each.action === "set"))
        stack.count("audit: write found");
      else
        stack.violation(
          `the audit log lacks the acknowledged write of ${key}, or the name of its token`,
        );
    }
  };
};
