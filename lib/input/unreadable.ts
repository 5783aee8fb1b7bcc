import { getSystemErrorMap } from "node:util";
import { InputError } from "./input-error.ts";

/** Says why a file cannot be read, without quoting its content. */
export function whyUnreadable(error: unknown): string {
  if (error instanceof InputError) return error.message;
  const [, words] = getSystemErrorMap().get((error as { errno?: number }).errno ?? 0) ?? [];
  return words ?? "it cannot be read";
}
