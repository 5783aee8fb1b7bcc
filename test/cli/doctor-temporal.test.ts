/**
 * The version check of `epoxy doctor --temporal`. The server is a stub, because the installed
 * Temporal has only one version.
 */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http2";
import { test } from "node:test";
import { checkTemporal } from "../../cli/commands/doctor-services.ts";

/**
 * A gRPC message with this string as field 1, which is `server_version` in the response to
 * GetSystemInfo.
 */
const messageOf = (text: string) =>
  Buffer.from([0, 0, 0, 0, text.length + 2, 0x0a, text.length, ...Buffer.from(text)]);

test("doctor reports a Temporal older than 1.27, and accepts a version that it cannot compare", async (t) => {
  let version = "";
  const server = createServer().on("stream", (stream, headers) => {
    stream
      .resume()
      .respond({ ":status": 200, "content-type": "application/grpc" }, { waitForTrailers: true });
    stream.on("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" }));
    stream.end(headers[":path"]?.endsWith("/GetSystemInfo") ? messageOf(version) : Buffer.alloc(5));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close());
  for (const [reported, isOk] of Object.entries({
    "1.9.0": false,
    "1.26.3": false,
    "1.27.0": true,
    "1.100.1-rc": true,
    "2.0.0": true,
    "": true,
  })) {
    version = reported;
    const [{ ok, found, fix }] = await checkTemporal(`127.0.0.1:${server.address().port}`, null);
    assert.deepEqual([ok, found], [isOk, `server ${reported}`]);
    if (!ok) assert.match(fix, /upgrade it to 1\.27 or newer/);
  }
});
