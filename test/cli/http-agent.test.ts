/** The agent of the command over real sockets, with that of the library as a reference. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { createServer as createTlsServer } from "node:https";
import { createServer as createTcpServer } from "node:net";
import { buffer } from "node:stream/consumers";
import { describe, type TestContext, test } from "node:test";
import { createHttpAgent } from "../../cli/http-agent.ts";
import { createCa, issue } from "../../cli/secrets/x509.ts";
import { exchange } from "../../epoxy-client/src/transport/http.ts";
import { createAgent } from "../../epoxy-client/src/transport/undici-agent.ts";
import { loopback } from "../support/certificates.ts";
import { steadyRuntime } from "../support/clients.ts";
import { hangTimeoutMs, until } from "../support/wait.ts";
import { freeUrl } from "./api-stub.ts";

async function listen(t: TestContext, server, protocol = "http") {
  const sockets = [];
  server.on("connection", (socket) => sockets.push(socket));
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  return { url: `${protocol}://127.0.0.1:${server.address().port}`, sockets };
}

const respondOk = (_request, response) => response.end("ok");
const failsWith = (why: string, isSent: boolean) => ({ name: "NoResponse", why, isSent });

for (const [name, create] of Object.entries({ "node:http": createHttpAgent, undici: createAgent }))
  describe(`the agent on ${name}`, () => {
    function stage(t: TestContext, tls = {}) {
      const agent = create(tls);
      t.after(() => agent.close());
      const send = async (url: string, more = {}) => {
        const request = { method: "POST", url, headers: {}, timeoutMs: hangTimeoutMs, graceMs: 0 };
        const { bytes } = await exchange(
          { agent, runtime: steadyRuntime },
          { ...request, ...more },
        );
        return Buffer.from(bytes).toString();
      };
      const open = (url: string, more = {}) => {
        const { signal } = new AbortController();
        return agent.openStream({ url, headers: {}, headersMs: hangTimeoutMs, signal, ...more });
      };
      return { agent, send, open };
    }

    test("sends headers as Latin-1 and the body as UTF-8, with each method", async (t) => {
      const echo = async (request, response) =>
        response.end(`${request.headers.name} ${await buffer(request)}`);
      const { url } = await listen(t, createServer(echo));
      const { send } = stage(t);
      for (const method of ["POST", "PATCH", "DELETE"])
        assert.equal(await send(url, { method, headers: { name: "é" }, body: "東" }), "é 東");
    });

    test("reuses a connection, unless the request needs a new one", async (t) => {
      const { url, sockets } = await listen(t, createServer(respondOk));
      const { send } = stage(t);
      const counts = [];
      for (const needsNewConnection of [false, false, true, true, false]) {
        await send(url, { needsNewConnection });
        await new Promise(setImmediate);
        counts.push(sockets.length);
      }
      assert.deepEqual(counts, [1, 1, 2, 3, 3]);
    });

    test("has sent nothing if the connection is refused", async (t) => {
      const failure = { ...failsWith("lost", false), message: "ECONNREFUSED" };
      await assert.rejects(stage(t).send(await freeUrl()), failure);
    });

    test("has sent nothing if the address or a header is invalid", async (t) => {
      const { url } = await listen(t, createServer(respondOk));
      const { send } = stage(t);
      await assert.rejects(send(url, { headers: { name: "a\nb" } }), failsWith("unusable", false));
      await assert.rejects(send(url.replace("http", "ftp")), failsWith("unusable", false));
    });

    test("has sent nothing if the TLS handshake fails", async (t) => {
      const ca = await createCa("ours");
      const serve = async (names) =>
        (await listen(t, createTlsServer(await issue(ca, names), respondOk), "https")).url;
      const plain = await listen(t, createServer(respondOk), "https");
      for (const [url, tls, message] of [
        [await serve(loopback), {}, /UNABLE_TO_VERIFY|SELF_SIGNED/],
        [await serve(["other.example"]), { ca: ca.cert }, /ALTNAME/],
        [plain.url, {}, /WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG/],
      ])
        await assert.rejects(stage(t, tls).send(url), { ...failsWith("lost", false), message });
    });

    test("has sent nothing if the handshake takes longer than the connect timeout", async (t) => {
      const { url } = await listen(t, createTcpServer(), "https");
      const failure = { ...failsWith("lost", false), message: /TIME/ };
      await assert.rejects(stage(t).send(url), failure);
    });

    test("sends nothing if the call has ended while it connected", async (t) => {
      let bytes = 0;
      const count = (socket) => socket.on("data", ({ length }) => (bytes += length));
      const { url, sockets } = await listen(t, createTcpServer(count));
      const progress = { isWanted: () => false, onSend: assert.fail, onError() {} };
      const { agent } = stage(t);
      agent.dispatch({ method: "POST", url, headers: {}, body: "v" }, progress);
      await agent.close();
      await until("the connection is closed", () => sockets[0]?.destroyed);
      assert.equal(bytes, 0);
    });

    test("may have sent a request whose connection breaks, before or in the response", async (t) => {
      const breakOff = ({ url, socket }, response) =>
        url === "/before" ? socket.destroy() : response.write("{", () => socket.destroy());
      const { url } = await listen(t, createServer(breakOff));
      for (const path of ["/before", "/in"])
        await assert.rejects(stage(t).send(url + path), failsWith("lost", true));
    });

    test("makes each connection with the current certificates, and names the host", async (t) => {
      const ca = await createCa("ours");
      const options = { ...(await issue(ca, loopback)), ca: ca.cert, requestCert: true };
      const identify = ({ socket }, response) =>
        response.end(`${socket.getPeerCertificate().subject.CN} at ${socket.servername}`);
      const { url } = await listen(t, createTlsServer(options, identify), "https");
      const clientOf = (subject) => issue(ca, [], { subject, usedBy: ["client"] });
      let client = await clientOf("old");
      const { send } = stage(t, { ca: ca.cert, cert: () => client.cert, key: () => client.key });
      const ask = () => send(url.replace("127.0.0.1", "localhost"), { needsNewConnection: true });
      assert.equal(await ask(), "old at localhost");
      client = await clientOf("new");
      assert.equal(await ask(), "new at localhost");
      client = { ...client, key: "half a key" };
      await assert.rejects(ask(), failsWith("lost", false));
    });

    test("closes after the responses in flight, and then sends nothing", async (t) => {
      const server = createServer();
      const { url, sockets } = await listen(t, server);
      const { agent, send } = stage(t);
      const sent = send(url);
      const [, response] = await once(server, "request");
      const closed = agent.close();
      await assert.rejects(send(url), failsWith("closed", false));
      response.end("ok");
      assert.equal(await sent, "ok");
      await closed;
      await until("the connection is closed", () => sockets[0].destroyed);
    });

    test("reads a stream as it arrives, until its signal is aborted", async (t) => {
      const server = createServer((_request, response) => response.write("first"));
      const { url, sockets } = await listen(t, server);
      const stop = new AbortController();
      const { body } = await stage(t).open(url, { signal: stop.signal });
      const chunks = body[Symbol.asyncIterator]();
      assert.equal(String((await chunks.next()).value), "first");
      stop.abort();
      await assert.rejects(chunks.next());
      await until("the connection is closed", () => sockets[0].destroyed);
    });

    test("gives up on a stream whose headers do not arrive", async (t) => {
      const { url } = await listen(t, createServer());
      await assert.rejects(stage(t).open(url, { headersMs: 10 }), { code: /TIME/ });
    });

    test("does not wait for an aborted request or stream that is still connecting", async (t) => {
      const { url } = await listen(t, createTcpServer(), "https");
      const { agent, send, open } = stage(t);
      const stop = new AbortController();
      const [sent, opened] = [send, open].map((start) => start(url, { signal: stop.signal }));
      stop.abort();
      await Promise.all([
        assert.rejects(sent, failsWith("aborted", false)),
        assert.rejects(opened, { name: "AbortError" }),
      ]);
      await agent.close();
    });
  });
