/** The test server's contract suite, on a real cluster. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { errorCodeOf } from "../../support/api.ts";
import { until } from "../../support/wait.ts";
import { describeContract } from "../../testing/contract.ts";
import { cluster } from "./cluster.ts";

describeContract("a real cluster", () => ({
  url: cluster.api(1).url,
  expire: (_ttlMs, isGone) => until("the lease has expired", isGone),
}));

test("a real server lacks the routes of the test server", async () => {
  for (const path of ["/testing/advance-time", "/testing/lose-next-response"])
    assert.equal(errorCodeOf(await cluster.api(1).request("POST", path), 404), "notFound");
});
