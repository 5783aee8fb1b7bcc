"""The framing of responses and the reuse of connections, at a server that sends given bytes."""

import asyncio
import socket
import threading
from contextlib import suppress
from http.client import parse_headers

import pytest
from support import until

from epoxy_kv import AsyncClient, Client, NothingHappened, OutcomeUnknown, _http

BODY = b'{"results":[{"ok":true,"version":7}]}'
OK = b"HTTP/1.1 200 OK\r\n"
SIZED = OK + b"Content-Length: %d\r\n\r\n%b" % (len(BODY), BODY)
CHUNKS = OK + b"Transfer-Encoding: chunked\r\n\r\n1\r\n{\r\n%x\r\n%b\r\n" % (
    len(BODY) - 1,
    BODY[1:],
)
REFUSAL = b"HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n"
CLOSE = b""


class Server:
    """Sends the next of its `responses` for each request. If `CLOSE` follows, it disconnects."""

    def __init__(self):
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.url = f"http://127.0.0.1:{self.listener.getsockname()[1]}"
        self.responses, self.requests, self.accepted, self.closed = [], [], 0, 0
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with suppress(OSError):
            while True:
                connection = self.listener.accept()[0]
                self.accepted += 1
                threading.Thread(target=self.serve, args=(connection,), daemon=True).start()

    def serve(self, connection):
        with suppress(OSError), connection, connection.makefile("rb") as stream:
            while line := stream.readline():
                headers = parse_headers(stream)
                stream.read(int(headers.get("content-length", 0)))
                self.requests.append((line, headers))
                response = self.responses.pop(0) if self.responses else REFUSAL
                if closes := self.responses[:1] == [CLOSE]:
                    self.responses.pop(0)
                connection.sendall(response)
                if closes:
                    break
        self.closed += 1

    def stop(self):
        with suppress(OSError), self.listener:
            self.listener.shutdown(socket.SHUT_RDWR)


@pytest.fixture
def server():
    started = Server()
    yield started
    started.stop()


@pytest.fixture
def client(server):
    with Client([server.url], timeout=60) as db:
        yield db


@pytest.mark.parametrize(
    ("response", "connections"),
    [
        pytest.param([SIZED], 1, id="a length"),
        pytest.param([CHUNKS + b"0\r\n\r\n"], 1, id="chunks"),
        pytest.param([CHUNKS + b"0\r\nServer-Timing: a\r\n\r\n"], 1, id="a trailer"),
        pytest.param([b"HTTP/1.1 103 Hints\r\nLink: </a>\r\n\r\n" + SIZED], 1, id="an interim one"),
        pytest.param([OK + b"\r\n" + BODY, CLOSE], 2, id="the end of the connection"),
        pytest.param([SIZED.replace(OK, OK + b"Connection: close\r\n")], 2, id="no keep-alive"),
        pytest.param([SIZED.replace(b"1.1", b"1.0")], 2, id="HTTP/1.0"),
        pytest.param([SIZED + REFUSAL], 2, id="a second response"),
        pytest.param([SIZED + b"HT"], 2, id="the start of a second response"),
    ],
)
def test_a_complete_response(server, client, response, connections):
    server.responses = response * 2
    assert client.put("k", "v") == client.put("k", "v") == 7
    assert (len(server.requests), server.accepted) == (2, connections)


@pytest.mark.parametrize(
    "response",
    [
        pytest.param([REFUSAL[:-2], CLOSE], id="cut headers"),
        pytest.param([OK + b"Content-Length: 99\r\n\r\n" + BODY, CLOSE], id="a cut body"),
        pytest.param([CHUNKS, CLOSE], id="no last chunk"),
        pytest.param([CHUNKS + b"x\r\n"], id="a bad chunk"),
        pytest.param([b"HTTP/1.1 100 Continue\r\n\r\n", CLOSE], id="only an interim response"),
        pytest.param([b"HTTP/1.1 101 A\r\nConnection: upgrade\r\nUpgrade: a\r\n\r\n"], id="101"),
        pytest.param([b"SSH-2.0-OpenSSH\r\n\r\n"], id="another protocol"),
        pytest.param([SIZED.replace(OK, OK + b"A: b\r\n" * 50_000)], id="too many headers"),
    ],
)
def test_a_broken_response_leaves_the_outcome_unknown(server, client, response):
    server.responses = [SIZED, *response]
    client.put("k", "v")
    with pytest.raises(OutcomeUnknown, match="http403"):
        client.put("k", "v")
    assert (len(server.requests), server.accepted) == (3, 2)


def test_nothing_is_sent_on_a_connection_that_the_server_has_closed(server):
    async def main():
        async with AsyncClient([server.url], timeout=60) as db:
            await db.put("k", "v")
            # The event loop is blocked meanwhile, so it cannot have noticed the close.
            until(lambda: server.closed)
            with pytest.raises(NothingHappened, match="http403"):
                await db.put("k", "v")

    server.responses = [SIZED, CLOSE]
    asyncio.run(main())


def test_a_connection_that_was_idle_for_long_is_closed(server, client, monkeypatch):
    server.responses, clock = [SIZED] * 2, _http.now
    client.put("k", "v")
    monkeypatch.setattr(_http, "now", lambda: clock() + _http.IDLE_SECONDS_MAX + 1)
    client.put("k", "v")
    until(lambda: (server.accepted, server.closed) == (2, 1))


def test_idle_connections_are_limited(server, monkeypatch):
    async def main():
        async with AsyncClient([server.url], timeout=60) as db:
            await asyncio.gather(*(db.put("k", "v") for _ in range(5)))
            await asyncio.to_thread(until, lambda: (server.accepted, server.closed) == (5, 3))

    monkeypatch.setattr(_http, "IDLE_MAX", 2)
    server.responses = [SIZED] * 5
    asyncio.run(main())


def test_a_request_has_the_host_and_the_path_of_its_endpoint(server):
    server.responses = [SIZED]
    with Client([server.url + "/kv/zürich/"], timeout=60) as db:
        db.put("k", "v")
    [(line, headers)] = server.requests
    assert line == b"POST /kv/z%C3%BCrich/v1/proposals HTTP/1.1\r\n"
    assert headers["host"] == server.url.removeprefix("http://")


@pytest.mark.parametrize(
    ("url", "host", "port", "host_header"),
    [
        ("HTTPS://Epoxy.example", "epoxy.example", 443, "epoxy.example"),
        ("http://epoxy.example:80/", "epoxy.example", 80, "epoxy.example"),
        ("http://[::1]:7110", "::1", 7110, "[::1]:7110"),
        ("http://straße.example", "xn--strae-oqa.example", 80, "xn--strae-oqa.example"),
    ],
)
def test_the_address_of_an_endpoint(url, host, port, host_header):
    address = _http.address_of(url)
    assert (address.host, address.port, address.host_header) == (host, port, host_header)
