/** Keeps learners apart from voters: their faults stop no writes, and there may be dozens. */
import { checkNameOf } from "./checks.ts";
import type { Finding } from "./finding.ts";
import type { Health } from "./member.ts";
import { isFilling } from "./space.ts";

/** With more learners, the commands and the console sum up those that are healthy. */
const LISTED_LEARNERS_MAX = 3;

export function hasManyLearners(members: readonly Pick<Health, "votes">[]): boolean {
  return members.filter(({ votes }) => !votes).length > LISTED_LEARNERS_MAX;
}

/** Ids follow the order of joining, so a voter that replaced another has one after the learners. */
export function votersFirst(members: readonly Health[]): readonly Health[] {
  return hasManyLearners(members)
    ? [...members].sort((a, b) => Number(b.votes) - Number(a.votes))
    : members;
}

/** All stores have the same data, so of many learners only those short of space keep `space`. */
export function withNotableSpace(members: readonly Health[]): readonly Health[] {
  if (!hasManyLearners(members)) return members;
  return members.map(({ space, ...member }) =>
    space !== undefined && (member.votes || isFilling(space)) ? { ...member, space } : member,
  );
}

/** The learner that a finding is about, if any. */
export function learnerOf({ check }: Finding, members: readonly Health[]): Health | undefined {
  return members.find((member) => !member.votes && check.startsWith(checkNameOf(member)));
}

/** The voters, without what they report only about learners. */
export function onlyVoters(members: readonly Health[]): Health[] {
  const voters = members.filter(({ votes }) => votes);
  const isVoter = (id: number) => voters.some((voter) => voter.id === id);
  return voters.map(({ hears, advisories, ...voter }) => ({
    ...voter,
    hears: hears && { heard: hears.heard.filter(isVoter), silent: hears.silent.filter(isVoter) },
    ...(advisories && {
      advisories: advisories.filter(({ about }) => about?.some(isVoter) ?? true),
    }),
  }));
}
