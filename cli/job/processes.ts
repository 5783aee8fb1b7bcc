/**
 * Finds the processes of a job, for the process that runs it and for its guard. A daemon that
 * starts its own session leaves the job.
 */
import { listProcesses, type ProcessEntry, type ProcessSource } from "./process-table.ts";

/** What is known of a job before it starts. */
export type JobScope = {
  /** The name of a variable in the environment of this job and of no other. */
  readonly marker: string;
  /** At a terminal, the group and the session that the job shares with other processes. */
  readonly shared: Pick<ProcessEntry, "group" | "session"> | null;
  readonly source?: ProcessSource | undefined;
};

/** What is known of it from the last scan. */
export type JobState = {
  /**
   * The pid of the first process, and so the id of a group or session that it has started. null
   * once another process could get that number.
   */
  readonly first: number | null;
  /** The `id` of each process that was found, because an orphan has no ancestry. */
  readonly known: readonly string[];
};

/** A job's processes among `all`, and the state for the next scan. */
export function scanJob(
  { marker, shared, source }: JobScope,
  { first, known }: JobState,
): { all: ProcessEntry[]; members: ProcessEntry[]; state: JobState } {
  const all = listProcesses(source);
  const wasFound = new Set(known);
  const ofFirst = all.filter(
    ({ pid, group, session }) => first !== null && [pid, group, session].includes(first),
  );
  const isNeighbor = ({ group, session }: ProcessEntry) =>
    group === shared?.group || (session !== null && session === shared?.session);
  const found = new Set([
    ...ofFirst,
    ...all.filter((each) => wasFound.has(each.id) && !each.isSessionLeader),
    ...all.filter((each) => isNeighbor(each) && each.hasVariable(marker)),
  ]);
  // Iteration over a Set includes what is added meanwhile, so this finds all descendants.
  for (const member of found)
    for (const each of all) {
      const isDaemon = each.isSessionLeader || each.session !== member.session;
      if (!isDaemon && (each.parent === member.pid || each.group === member.pid)) found.add(each);
    }
  const members = [...found];
  // An empty scan may have missed a process that forked and exited, so the next one needs `first`.
  // If that is empty too, the job has ended.
  const isFree = ofFirst.length === 0 && members.length > 0;
  const state = { first: isFree ? null : first, known: members.map(({ id }) => id) };
  return { all, members, state };
}

/** @param target a pid, or the negated id of a group */
export function send(target: number, name: NodeJS.Signals): void {
  try {
    process.kill(target, name);
  } catch {
    // It has exited, or runs as another user. In that case we can only keep waiting for it.
  }
}
