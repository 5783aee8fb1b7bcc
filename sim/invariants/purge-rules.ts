/**
 * I29: a purge waits for every voter. I30: no deleted key returns, although a purge does not wait
 * for learners (TOMBSTONES 8).
 */
import { instanceName, ownerOf } from "../../protocol/ids.ts";
import type { Change, InstanceId, Payload } from "../../protocol/types.ts";
import { broken, type Ledger, type Mirror, replicaIdOf } from "./ledger.ts";
import { isExecuted } from "./order-rules.ts";

/** The purge day that the payload names (TOMBSTONES 3). */
function dayOf({ entries }: Payload): number | null {
  const command = entries.at(-1)?.commands[0];
  return command?.kind === "above" ? command.day : null;
}

/** Checks a payload that has just become known at this replica, if it is its own purge. */
export function checkPurge(ledger: Ledger, mirror: Mirror, id: InstanceId, payload: Payload): void {
  const commands = payload.entries[0]?.commands ?? [];
  if (commands[0]?.kind !== "forget" || ownerOf(id) !== replicaIdOf(mirror)) return;
  // The earliest day on which all these tombstones may be purged.
  let day = 0;
  for (const command of commands) {
    if (command.kind !== "forget") continue;
    const state = mirror.keys.get(command.key);
    if (state?.version === command.version) day = Math.max(day, (state.note ?? 0) + 2);
  }
  if (day > mirror.day)
    return broken(ledger, mirror, "I29", `${instanceName(id)} purges before day ${day}`, [id]);
  // The end of an epoch orders all earlier writes before the purge (RECONFIGURE 13).
  const link = ledger.chain[(mirror.replica?.epoch ?? 0) - 1];
  if (link === undefined || ledger.dayEpochs.get(day) !== link.epoch) return;
  for (const voter of ledger.mirrors.values()) {
    const name = replicaIdOf(voter);
    if (!link.voters.includes(name) || ledger.removed.has(name)) continue;
    const isBehind =
      voter.day < day ||
      [...voter.instances.values()].some(
        ({ id, phase, ballot, initPayload }) =>
          ownerOf(id) === name &&
          ballot.epoch === link.epoch &&
          phase !== "committed" &&
          initPayload !== null &&
          (dayOf(initPayload) ?? day) < day,
      );
    if (!isBehind) continue;
    const message = `${instanceName(id)} purges while datacenter ${voter.datacenter.number} can still commit a write from before day ${day}`;
    broken(ledger, mirror, "I29", message, [id]);
  }
}

/** Reads one executed change of a replica. */
export function recordDeletions(ledger: Ledger, { instance, writes }: Change): void {
  for (const write of writes) {
    if (write.kind !== "value") continue;
    const { id: key, record } = write;
    if (record === null) {
      const purge = ledger.initial.get(instance)?.payload;
      ledger.purgedOnDay = Math.max(ledger.purgedOnDay, (purge && dayOf(purge)) ?? 0);
    } else if (record.value === null && record.version > (ledger.deletions.get(key)?.version ?? 0))
      ledger.deletions.set(key, { version: record.version, instance });
  }
}

/** A replica that has executed the deletion of one of these keys has no earlier value of it. */
export function checkDeleted(ledger: Ledger, mirror: Mirror, keys: Iterable<string>): void {
  // An incomplete snapshot is not served.
  if (mirror.progress === null) return;
  for (const key of keys) {
    const state = mirror.keys.get(key);
    const deletion = ledger.deletions.get(key);
    if (state?.value == null || deletion === undefined || state.version > deletion.version)
      continue;
    if (!isExecuted(mirror, deletion.instance)) continue;
    const message = `${JSON.stringify(key)} has a value of version ${state.version}, although ${instanceName(deletion.instance)} deleted it with version ${deletion.version}`;
    broken(ledger, mirror, "I30", message, [deletion.instance]);
  }
}
