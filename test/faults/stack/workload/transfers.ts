/**
 * The writers of states.ts: transfers and moves from all datacenters, and consecutive writes at one
 * server.
 */
import { ACCOUNTS, PLACES, type States } from "./states.ts";
import { type Actor, attempt, shortTimeout, type Work } from "./work.ts";

/** A client with one endpoint cannot fail over, so the actor soon takes another server. */
const PINNED_TIMEOUT_MS = 2_000;
const BURST_WRITES = 3;

export function transfers(states: States): Actor {
  return async (work) => {
    await Promise.all([transferAndMove(work, states.prefix), writeSequences(work, states)]);
    return async () => {};
  };
}

async function transferAndMove(work: Work, prefix: string): Promise<void> {
  const { stack, rng } = work;
  const [accounts, places] = [ACCOUNTS, PLACES].map((names) => names.map((name) => prefix + name));
  const create = {
    checks: [{ key: accounts[0], expectOneOf: [null] }],
    commands: [...accounts, places[0]].map((key) => ({ kind: "set", key, value: "0" })),
  };
  while ((await attempt(work.client().txn(create))).status !== "ok")
    if (!(await work.rest(500))) return;
  const send = async (what: string, txn) => {
    const tried = await attempt(work.client().txn(txn, shortTimeout(work, 0.2)));
    stack.count(
      `${what}: ${tried.status === "ok" && !tried.value.results[0].ok ? "check failed" : tried.status}`,
    );
  };
  while (await work.rest(1_000)) {
    const [payer, payee] = rng.shuffle([...accounts]);
    const delta = rng.between(1, 1_000);
    const [to, from] = places.reverse();
    const transfer = [
      { kind: "add", key: payer, delta: -delta },
      { kind: "add", key: payee, delta },
    ];
    const move = [
      { kind: "delete", key: from },
      { kind: "set", key: to, value: "0" },
    ];
    await Promise.all([
      send("transfer", { checks: [], commands: transfer }),
      send("move of a key", { checks: [{ key: to, expectOneOf: [null] }], commands: move }),
    ]);
  }
}

/** A failed write may still be executed later, so the next sequence has new keys. */
async function writeSequences(work: Work, states: States): Promise<void> {
  const { stack, rng } = work;
  while (await work.rest(500)) {
    const { client, isSameProcess } = stack.connectToServer(rng.between(1, 3));
    const { keys, acknowledge } = states.startSequence();
    for (let number = 1; ; number++) {
      const { status } = await attempt(
        client.put(keys[number % 2], `${number}`, { timeoutMs: PINNED_TIMEOUT_MS }),
      );
      if (status !== "ok" || !isSameProcess()) break;
      acknowledge(number);
      if (number > 1) stack.count("consecutive write");
      if (number % BURST_WRITES === 0 && !(await work.rest(1_500))) break;
    }
    await client.close();
  }
}
