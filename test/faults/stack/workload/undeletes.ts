/**
 * Deletes the keys of a prefix and undeletes them, while another client writes and deletes the same
 * keys. In a cluster that purges, some undeletes wait until the tombstones are gone.
 */

import { undeleteAll } from "../../../../admin/bulk/undelete-all.ts";
import { RequestError } from "../../../../epoxy-client/src/client.ts";
import { type Actor, attempt, listing, type Work } from "./work.ts";

const NAMES = ["plain", "rewritten", "redeleted", "leased"];
/** A purge takes two or three of the campaign's days, unless a fault holds it up. */
const PURGE_POLLS_MAX = 40;

export const undeletes: Actor = async (work) => {
  const { stack } = work;
  /** The values that each key may have at the end. undefined: absent. */
  const allowed = new Map<string, readonly (string | undefined)[]>();
  for (let round = 0; await work.rest(600); round++) {
    const prefix = `${work.prefix}${round}/`;
    for (const [name, values] of Object.entries(await deleteAndUndelete(work, prefix)))
      allowed.set(prefix + name, values);
  }
  return async (client) => {
    const stored = await listing(stack, client, work.prefix);
    for (const [key, values] of allowed)
      if (!values.includes(stored.get(key)?.value))
        stack.violation(
          `after an undelete, ${key} must be one of [${values.map(String)}], and is ${stored.get(key)?.value}`,
        );
  };
};

async function deleteAndUndelete(
  work: Work,
  prefix: string,
): Promise<Record<string, readonly (string | undefined)[]>> {
  const client = work.client();
  const rival = work.client();
  const [plain, rewritten, redeleted, leased] = NAMES.map((name) => prefix + name);
  const prepare = async () => {
    await client.propose(
      ["first", "last"].flatMap((value) =>
        [plain, rewritten, redeleted].map((key) => ({ kind: "set", key, value })),
      ),
    );
    await client.put(leased, "leased", { ttlMs: 30_000 });
    await client.deletePrefix(prefix);
  };
  if ((await attempt(prepare())).status !== "ok") return {};
  const interfere = async () => {
    await work.rest(200);
    await rival.propose([
      { kind: "set", key: rewritten, value: "newer" },
      { kind: "set", key: redeleted, value: "newer" },
      { kind: "delete", key: redeleted },
    ]);
  };
  // The campaign's days close no hours, so a restore would not expire before the rival's delete is
  // purged. The rival therefore writes first.
  const awaitsPurge = work.stack.purgesTombstones === true && work.rng.chance(0.5);
  const interfering = attempt(interfere());
  const isPurged = awaitsPurge && (await interfering.then(() => untilPurged(work, plain)));
  const skipped = new Set();
  const undelete = () =>
    undeleteAll({
      client: work.client(),
      selection: {
        name: prefix,
        isPrefix: true,
        read: "linearizable",
      },
      runtime: work.stack.runtime,
      // Four keys fit into one proposal, so nothing is spooled.
      openSpool: () => ({ ids: async () => [] }),
      onProgress(_report, left) {
        for (const { key, obstacle } of left) {
          skipped.add(key);
          work.stack.count(`undelete: a key is not restored (${obstacle})`);
        }
        return work.rest(100);
      },
    });
  const [written, undeleted] = await Promise.all([
    interfering,
    attempt(undelete()).catch(afterFailover),
  ]);
  work.stack.count(`undelete: ${undeleted.status}`);
  // A purged key is not found in a stream that lacks its deletion.
  const deleted = NAMES.length - (awaitsPurge && written.status === "ok" ? 1 : 0);
  const isRestored =
    undeleted.status === "ok" && undeleted.value.found === deleted && !skipped.has(plain);
  if (isRestored) work.stack.count(`undelete: a ${isPurged ? "purged " : ""}key is restored`);
  return {
    plain: isRestored ? ["last"] : skipped.has(plain) ? [undefined] : ["last", undefined],
    leased: [undefined],
    ...(written.status === "ok" && { rewritten: ["newer"], redeleted: ["newer", undefined] }),
  };
}

async function untilPurged(work: Work, key: string): Promise<boolean> {
  for (let polls = 0; polls < PURGE_POLLS_MAX && (await work.rest(500)); polls++) {
    const read = await attempt(work.client().get(key, { mustExist: true }));
    if (read.status === "fail" && read.error.details["version"] === 0) return true;
  }
  return false;
}

/** A search that fails over between two pages is refused. */
function afterFailover(error: unknown): { status: "info" } {
  if (error instanceof RequestError && error.details["where"] === "query.cursor")
    return { status: "info" };
  throw error;
}
