import { parseKeyArgument, withClient } from "../context.ts";
import { UsageError } from "../exit.ts";
import { printProposal } from "./print-proposal.ts";

const int64 = { min: -(2n ** 63n), max: 2n ** 63n - 1n };

type Options = {
  readonly base64?: boolean;
  readonly min?: string;
  readonly max?: string;
  readonly idempotencyKey?: string;
};

export const add = withClient<Options>(async ({ client, options, json }, [key = "", text = ""]) => {
  const { min, max, idempotencyKey } = options;
  const limits = {
    ...(min === undefined ? {} : { min: int64Of("--min", min) }),
    ...(max === undefined ? {} : { max: int64Of("--max", max) }),
  };
  const response = await client.add(parseKeyArgument(key, options), int64Of("N", text), {
    ...limits,
    idempotencyKey,
  });
  return printProposal(response, json);
});

/** @throws UsageError */
function int64Of(name: string, text: string): bigint {
  if (!/^[+-]?\d+$/.test(text))
    throw new UsageError(`${name} must be a whole number, not ${JSON.stringify(text)}`);
  const number = BigInt(text.replace(/^\+/, ""));
  if (number < int64.min || number > int64.max) throw new UsageError(`${name} must fit in 64 bits`);
  return number;
}
