/** Which variables of the host change the connections to Temporal. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer as createProxy } from "node:http";
import { createServer } from "node:http2";
import { join } from "node:path";
import { test } from "node:test";
import { pino } from "pino";
import { checkTemporal } from "../../cli/commands/doctor-services.ts";
import { connectionSettings, openClient } from "../../server/temporal/connection.ts";
import { registerSearchAttributes } from "../../server/temporal/search-attributes.ts";
import { temporaryFolder } from "../support/dev-process.ts";

const log = pino({ level: "silent" });

function useVariables(t, variables, profile = "[profile.default]\n") {
  const before = process.env;
  process.env = { ...variables, TEMPORAL_CONFIG_FILE: join(temporaryFolder(t), "temporal.toml") };
  writeFileSync(process.env.TEMPORAL_CONFIG_FILE, profile);
  t.after(() => {
    process.env = before;
  });
}

async function listen(t, server) {
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close());
  return `127.0.0.1:${server.address().port}`;
}

/** It has no TLS, and responds to each call with an empty message. */
const stubTemporal = () =>
  createServer((_request, response) => {
    response.setHeader("content-type", "application/grpc");
    response.addTrailers({ "grpc-status": 0 });
    response.end(Buffer.alloc(5));
  });

async function callAsServer(address) {
  const { client, close } = openClient({ cluster: "test", address, namespace: null }, log);
  await client.workflowService.getSystemInfo({}).finally(close);
}

const callers = {
  "a server": [callAsServer],
  "a server with an unreadable profile": [callAsServer, "not TOML"],
  "the doctor": [async (address) => assert.ok((await checkTemporal(address, null))[0].ok)],
  "the registration of search attributes": [
    (address) => {
      const { connection, namespace } = connectionSettings({ address, namespace: null });
      return registerSearchAttributes(connection, namespace, log);
    },
  ],
};

for (const [who, [call, profile]] of Object.entries(callers))
  test(`${who} reaches Temporal directly despite proxy variables`, async (t) => {
    let proxied = 0;
    const proxy = createProxy().on("connect", (_request, socket) => {
      proxied++;
      socket.end("HTTP/1.1 403 Forbidden\r\n\r\n");
    });
    const url = `http://${await listen(t, proxy)}`;
    useVariables(t, { grpc_proxy: url, https_proxy: url, http_proxy: url }, profile);
    await call(await listen(t, stubTemporal()));
    assert.equal(proxied, 0);
  });

test("an API key turns on TLS, unless TEMPORAL_TLS is false", async (t) => {
  const address = await listen(t, stubTemporal());
  useVariables(t, { TEMPORAL_API_KEY: "a-key" });
  const isReached = async () => (await checkTemporal(address, null))[0].ok;
  assert.equal(await isReached(), false);
  process.env.TEMPORAL_TLS = "false";
  assert.equal(await isReached(), true);
});
