/**
 * Finds the mistakes that operators make when they type a change into Temporal's UI. An unknown
 * field is no mistake by itself, because released programs send fields of their own. Pure.
 */
import { parseMemberUrl, urlRefusal } from "../protocol/parse-member.ts";
import type { ChangeName } from "./messages.ts";
import type { Desired } from "./state.ts";

type Fields = Readonly<Record<string, unknown>>;
/** An object in a request, with the names of the fields that it may have. */
type Part = readonly [given: Fields, known: readonly string[]];

const JOINING = ["name", "peerUrl", "apiUrl", "voter"];
const NAMES_MAX = 5;
const NAME_CHARACTERS_MAX = 40;

/** @param argument was accepted, so it has the shape that `name` requires */
function partsOf(name: ChangeName, argument: Fields): readonly Part[] {
  switch (name) {
    case "addReplica":
      return [[argument, JOINING]];
    case "removeReplica":
      return [[argument, ["id"]]];
    case "replaceReplica":
      return [
        [argument, ["id", "by"]],
        [argument["by"] as Fields, JOINING],
      ];
    case "setReplicas":
      return [
        [argument, ["replicas", "expectedGeneration"]],
        // The query `clusterConfig` returns entries with a status.
        ...(argument["replicas"] as Fields[]).map((e): Part => [e, [...JOINING, "id", "status"]]),
      ];
    case "updateReplica":
      return [[argument, ["id", "peerUrl", "apiUrl", "voter"]]];
    case "cancelReconfiguration":
      return [[argument, ["generation"]]];
    case "goOnWith":
      return [];
  }
}

function unknownIn([given, known]: Part): readonly string[] {
  return Object.keys(given).filter((field) => !known.includes(field));
}

/** The unknown fields of an accepted change, for the history; null if it has none. */
export function ignoredFields(name: ChangeName, argument: unknown): string | null {
  const fields = [...new Set(partsOf(name, argument as Fields).flatMap(unknownIn))];
  if (fields.length === 0) return null;
  const quoted = fields.slice(0, NAMES_MAX).map(quote);
  return `${name} ignores ${quoted.join(", ")}${fields.length > NAMES_MAX ? " and more" : ""}`;
}

/**
 * Why an accepted change does not do what its sender meant; null if nothing suggests that.
 *
 * @param after the desired set with the change
 */
export function typingError(
  before: Desired,
  after: Desired,
  name: ChangeName,
  argument: unknown,
): string | null {
  const fields = argument as Fields;
  // The precondition holds, so ignoring it does no harm.
  if (name === "cancelReconfiguration" && fields["expectedGeneration"] === before.generation)
    return null;
  for (const part of partsOf(name, fields)) {
    const error =
      misspeltField(part) ?? ignoredRole(after, name, part[0]) ?? invalidUrl(before, part);
    if (error !== null) return error;
  }
  return null;
}

/** A member that was recorded with an invalid URL must not block any change. */
function invalidUrl({ wanted }: Desired, [given, known]: Part): string | null {
  for (const field of ["peerUrl", "apiUrl"] as const) {
    const url = known.includes(field) ? parseMemberUrl(given[field]) : null;
    if (url !== null && !URL.canParse(url) && !wanted.some((w) => w[field] === url))
      return urlRefusal(field);
  }
  return null;
}

/** Each name of a precondition is easily taken for the other. `_id` is a database's own field. */
function normalized(field: string): string {
  return field.toLowerCase().replace(/(?!^)[_-]|^expected/g, "");
}

function misspeltField(part: Part): string | null {
  const [given, known] = part;
  for (const field of unknownIn(part)) {
    const meant = known.find((each) => normalized(each) === normalized(field));
    if (meant !== undefined && given[meant] === undefined)
      return `there is no field ${quote(field)}: write "${meant}"`;
  }
  return null;
}

function ignoredRole({ wanted }: Desired, name: ChangeName, given: Fields): string | null {
  const isUpdate = name === "updateReplica";
  const entry = wanted.find((w) => (isUpdate ? w.id === given["id"] : w.name === given["name"]));
  if (entry === undefined || name === "removeReplica") return null;
  const isLearnerOther = given["learner"] === entry.voter;
  if (isUpdate && (isLearnerOther || (given["voter"] ?? entry.voter) !== entry.voter))
    return `updateReplica cannot change the role of ${entry.name}: send setReplicas with its "voter"`;
  return isLearnerOther ? `there is no field "learner": write "voter": ${!entry.voter}` : null;
}

function quote(field: string): string {
  return JSON.stringify(field.slice(0, NAME_CHARACTERS_MAX));
}
