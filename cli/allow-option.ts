/** `--allow CODE`, which lifts one refusal of a command. No flag lifts all of them. */
import { InvalidArgumentError, Option } from "commander";

export type AllowOptions<Code extends string> = { readonly allow?: readonly Code[] };

/** The option can be repeated, and takes only these codes. */
export function allowOption(codes: readonly string[]): Option {
  return new Option("--allow <code>", "go on despite the refusal with this code; can be repeated")
    .choices(codes)
    .argParser((code: string, earlier: readonly string[] = []) => {
      if (!codes.includes(code))
        throw new InvalidArgumentError(`Allowed choices are ${codes.join(", ")}.`);
      return [...earlier, code];
    });
}
