// Loaded by `node --import` before each process of a campaign. If the file
// $EPOXY_TEST_FAILPOINTS/NAME.store has a URL, the servers and workers of that datacenter use it as
// their store. It is read at each start, so a campaign can change the store at a restore.
// NAME.capacity sets their `storeCapacity` in the same way.
import { join } from "node:path";
import { textOf } from "./text-of.mjs";

const nameAt = process.argv.indexOf("--name");
const storeAt = process.argv.findIndex((word) => word === "--store" || word === "--redis");
if (nameAt >= 0 && storeAt >= 0) {
  const url = textOf(join(process.env.EPOXY_TEST_FAILPOINTS, `${process.argv[nameAt + 1]}.store`));
  if (url !== "") process.argv.splice(storeAt, 2, "--store", url);
  const capacity = textOf(
    join(process.env.EPOXY_TEST_FAILPOINTS, `${process.argv[nameAt + 1]}.capacity`),
  );
  if (capacity !== "") process.env.EPOXY_STORE_CAPACITY = capacity;
}
