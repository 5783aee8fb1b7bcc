import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "node:test";
import { steadyClient } from "../support/clients.ts";
import { until } from "../support/wait.ts";

test("the client closes an idle connection, however long the server offers to keep it", async (t) => {
  const server = createServer({ keepAliveTimeout: 3_600_000 }, (_, response) =>
    response.end('{"entries":[],"cursor":null}'),
  );
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close().closeAllConnections());
  const client = steadyClient({ endpoints: [`http://127.0.0.1:${server.address().port}`] });
  t.after(() => client.close());
  const [[socket], page] = await Promise.all([once(server, "connection"), client.list()]);
  assert.deepEqual(page.entries, []);
  await until("the client closes the connection", () => socket.readableEnded);
});
