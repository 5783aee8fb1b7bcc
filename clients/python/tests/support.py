"""A loopback proxy that injects faults before the real server, and other helpers."""

import asyncio
import http.client
import json
import select
import socket
import threading
import time
from contextlib import closing, suppress
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from epoxy_kv import AsyncClient

WRITE, GRANT, READ, WATCH = "/v1/proposals", "/v1/leases", "/v1/reads", "/v1/watch"
LOCK, ACQUIRE, LIST = "/v1/locks", "/acquire", "/v1/kv"


def until(condition):
    """Waits for a condition. The limit only keeps a broken test from hanging."""
    deadline = time.monotonic() + 120
    while not (result := condition()):
        assert time.monotonic() < deadline, "the condition never held"
        time.sleep(0.01)
    return result


def fetch(url, path, body=None):
    with closing(http.client.HTTPConnection(url.removeprefix("http://"))) as connection:
        if body is None:
            connection.request("GET", path)
        else:
            connection.request("POST", path, json.dumps(body), {"content-type": "application/json"})
        response = connection.getresponse()
        response.body = response.read()
        return response


def lease_exists(url, lease):
    return fetch(url, f"/v1/leases/{lease}").status == 200


@dataclass
class Reply:
    """A response in place of the server's. With `code`, it has the body of an Epoxy error."""

    status: int
    code: str | None = None
    details: dict = field(default_factory=dict)
    headers: dict = field(default_factory=dict)
    forward: bool = False


@dataclass
class Request:
    route: str
    path: str
    headers: http.client.HTTPMessage
    body: dict | None
    response: bytes | None = None


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass

    def handle(self):
        self.server.connections.add(self.connection)
        try:
            with suppress(OSError, http.client.HTTPException):
                super().handle()
        finally:
            self.server.connections.discard(self.connection)

    def do_POST(self):
        proxy = self.server
        content = self.rfile.read(int(self.headers.get("content-length", 0)))
        route = self.path.partition("?")[0]
        request = Request(route, self.path, self.headers, json.loads(content or "null"))
        fault = proxy.fault_for(request)
        proxy.requests.append(request)
        if isinstance(fault, Reply) and not fault.forward:
            return self.reply(fault)
        with closing(http.client.HTTPConnection(proxy.upstream)) as upstream:
            upstream.request(self.command, self.path, content or None, dict(self.headers))
            response = upstream.getresponse()
            headers = {k: v for k, v in response.getheaders() if k.startswith("epoxy-")}
            headers |= proxy.headers
            if route == WATCH and response.status == 200:
                return self.stream(response, headers, fault)
            body = request.response = response.read()
        if isinstance(fault, Reply):
            return self.reply(fault)
        if callable(fault):
            body, fault = fault(body), None
        self.close_connection = fault is not None
        if fault == "hang":
            self.rfile.read(1)
        elif fault == "drip":
            self.start(200, headers | {"content-length": 10**9})
            while True:
                self.wfile.write(b" ")
                time.sleep(0.01)
        elif fault != "drop":
            self.start(response.status, headers | {"content-length": len(body)})
            self.wfile.write(body[:-5] if fault == "truncate" else body)

    do_GET = do_POST

    def start(self, status, headers):
        self.send_response(status)
        for name, value in headers.items():
            self.send_header(name, str(value))
        self.end_headers()

    def reply(self, reply):
        error = {"error": {"code": reply.code, "message": "injected", **reply.details}}
        body = json.dumps(error).encode() if reply.code else b"<html>a proxy's page</html>"
        self.start(
            reply.status, self.server.headers | reply.headers | {"content-length": len(body)}
        )
        self.wfile.write(body)

    def stream(self, response, headers, rewrite):
        """Forwards whole events. `rewrite` may change one, and a partial event ends the stream."""
        self.close_connection = True
        self.start(200, headers | {"connection": "close"})
        event = b""
        while (line := response.readline()) and not select.select([self.connection], [], [], 0)[0]:
            event += line
            if line == b"\n":
                event = rewrite(event) if rewrite else event
                self.wfile.write(event)
                if not event.endswith(b"\n\n"):
                    return
                event = b""


class Proxy(ThreadingHTTPServer):
    """A fault is a `Reply`, or "drop", "truncate", "hang" or "drip", which all forward first.

    A function as a fault rewrites the response, or each event of a watch.
    """

    request_queue_size = 256

    def __init__(self, upstream):
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.upstream = upstream.removeprefix("http://")
        self.requests, self.connections, self.headers = [], set(), {}
        self.next = {}
        """The faults for the next requests of each route."""
        self.always = lambda request: None
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()

    def fault_for(self, request):
        faults = self.next.get(request.route)
        return faults.pop(0) if faults else self.always(request)

    def seen(self, suffix):
        return [request for request in self.requests if request.route.endswith(suffix)]

    def granted(self):
        responses = [json.loads(r.response) for r in self.seen((GRANT, LOCK)) if r.response]
        return {response["id"] for response in responses if "id" in response}

    def disconnect(self):
        for connection in list(self.connections):
            with suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def __exit__(self, *_):
        self.shutdown()
        self.disconnect()
        self.server_close()


def unused_url():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return f"http://127.0.0.1:{listener.getsockname()[1]}"


def cancel_at_each_step(url, call):
    """Cancels `call(client, steps)` after each number of steps, and checks that no task is left."""

    async def cancel_after(steps):
        async with AsyncClient([url], timeout=60) as client:
            task = asyncio.create_task(call(client, steps))
            for _ in range(steps):
                await asyncio.sleep(0)
            if task.cancel():
                with pytest.raises(asyncio.CancelledError):
                    await task
        assert asyncio.all_tasks() == {asyncio.current_task()}

    for steps in range(1, 40):
        asyncio.run(cancel_after(steps))
