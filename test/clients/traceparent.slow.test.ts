/** Each client's `traceparent` reaches the log of a server. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { pino } from "pino";
import { buildDrivers, languages } from "../faults/clients/driver.ts";
import { servedCluster } from "../support/served-cluster.ts";
import { until } from "../support/wait.ts";
import { withoutGo, withoutPython } from "./toolchains.ts";

test("the server logs the traceparent of every client", {
  skip: withoutPython || withoutGo,
}, async (t) => {
  const startDriver = await buildDrivers();
  const lines = [];
  const log = pino({}, { write: (line: string) => void lines.push(JSON.parse(line)) });
  const { places } = await servedCluster(t, { log, tokens: [], slowRequestMs: 0 });
  for (const [i, language] of languages.entries()) {
    const traceparent = `00-${String(i + 1).repeat(32)}-b7ad6b7169203331-01`;
    const driver = startDriver(t, language, { endpoints: [places[i].apiUrl], traceparent });
    await driver.call({ op: "put", key: language, value: "v" });
    const writes = () => lines.filter(({ instance }) => instance?.startsWith(`${i + 1}.`));
    await until(`the write in ${language} is logged`, () => writes().length > 0);
    assert.equal(writes()[0].trace, traceparent);
  }
});
