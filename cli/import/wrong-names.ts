/** Finds the keys that an import would write under another name than its user has in mind. */
import type { SplitNameSearch } from "../../admin/bulk/split-name.ts";
import type { Client } from "../../epoxy-client/src/client.ts";
import { RequestError } from "../../epoxy-client/src/core/errors.ts";
import { fixedLimits } from "../../protocol/limits.ts";
import { quote } from "../output.ts";
import { printable } from "./diff.ts";
import { type KeySet, keyNamed, type Name, normalized } from "./key-set.ts";
import { doublesPrefix, type PlanOptions, readByName, type Step } from "./plan.ts";
import type { Problem } from "./problems.ts";

const DOUBLED =
  "Keys of the source begin with the prefix already, so --prefix doubles it, and --prune deletes the originals. Import the subfolder of that name, or give --strip-prefix for an export.";

/**
 * In `--prefix $UNSET --dry-run`, the shell drops the variable, and the next option becomes the
 * prefix.
 */
export function optionAsPrefix(prefix = ""): Problem[] {
  if (!/^--[a-z][a-z\d-]*(=|$)/.test(prefix)) return [];
  const message = `The prefix is ${printable(quote(prefix))}, which is not taken as an option. If a variable after --prefix is unset, set it, and put it in quotes.`;
  return [{ code: "optionAsPrefix", message }];
}

/** @throws RequestError */
export async function wrongNames(
  client: Client,
  plan: readonly Step[],
  source: KeySet,
  { prefix, prune, keepsNames }: Pick<PlanOptions, "prefix" | "prune" | "keepsNames">,
): Promise<Problem[]> {
  const created = plan.filter(({ action }) => action === "create").map(({ name }) => name);
  // The plan of a prune has every key of the prefix already.
  const others = prune
    ? plan.filter(({ value }) => value === undefined).map(({ name }) => name)
    : await storedInOtherForms(client, created, source, prefix);
  const stored = new Set(others.map((name) => normalized(name)));
  const problems = created.filter((name) => stored.has(normalized(name))).map(normalizationProblem);
  return !keepsNames && doublesPrefix(plan, source, prefix)
    ? [{ code: "doubledPrefix", message: DOUBLED }, ...problems]
    : problems;
}

async function storedInOtherForms(
  client: Client,
  names: readonly Name[],
  source: KeySet,
  prefix: Name,
): Promise<Name[]> {
  const formsOf = (name: Name): Name[] =>
    (["NFC", "NFD"] as const).map((form) => prefix + normalized(name.slice(prefix.length), form));
  const isOther = (name: Name): boolean =>
    !source.values.has(name) && name.length <= fixedLimits.keyBytesMax;
  const forms = names.flatMap((name) => formsOf(name).filter(isOther));
  const found: Name[] = [];
  try {
    for await (const [name, stored] of readByName(client, forms, prefix))
      if (stored !== null) found.push(name);
  } catch (error) {
    // The token need only cover the names of the source.
    if (!(error instanceof RequestError && error.status === 403)) throw error;
  }
  return found;
}

function normalizationProblem(name: Name): Problem {
  const message = `${printable(quote(keyNamed(name)))} is a new key that looks like an existing one, but has another Unicode normalization, as file names from macOS may. Give it the existing key's name.`;
  return { code: "normalization", message };
}

export function splitNameProblems(option: string, { found }: SplitNameSearch): Problem[] {
  if (found === undefined) return [];
  const message = `The prefix of ${option} ends within a name, so it also selects keys such as ${printable(quote(found))}. To select one folder, end it with /${option === "--only" ? "" : ", and export only that folder"}.`;
  return [{ code: "splitsName", message }];
}
