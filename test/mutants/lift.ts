import { type Mutant, mutant } from "./mutant.ts";

const FILE = "proposals/membership/reconfigure.ts";

/** spec/RECONFIGURE.md step 20a, and the permissions that every format needs. */
export const lift: readonly Mutant[] = [
  mutant(
    "lift: no voter lifts an older format",
    "proposals/membership/log-bound.ts",
    "return liftFormat(ctx)",
    "return",
    "proposals/lift: three voters that lift at once",
  ),
  mutant(
    "lift: it does not wait for a quorum that knows the base format",
    FILE,
    "return knows === true",
    "return true",
    "proposals/lift: one voter does not lift",
  ),
  mutant(
    "lift: it goes to the newest format",
    FILE,
    "{ newest: BASE_FORMAT }",
    "ctx.formats",
    "proposals/lift: lifts only to the base format",
  ),
  mutant(
    "lift: it turns purging on",
    FILE,
    "{ newest: BASE_FORMAT }",
    "{ newest: BASE_FORMAT }, true",
    "proposals/lift: three voters that lift at once",
  ),
  mutant(
    "a Redis whose ACL lacks a rule counts as safe",
    "store/redis/store.ts",
    "problems.length > 0 ? problems",
    "problems.length >= 0 ? problems",
    "proposals/redis-permissions: each missing key prefix",
  ),
];
