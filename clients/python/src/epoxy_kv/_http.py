"""Keep-alive connections for HTTP/1.1. anyio does TCP and TLS, and httptools parses the responses.

A general HTTP client takes more CPU time than all the rest of a call. Outcomes rest on two rules of
this file: nothing is sent before `connect` returns, and no request is resent (step 3).
"""

import select
import ssl
from collections.abc import Mapping
from contextlib import AsyncExitStack, suppress
from dataclasses import dataclass, field
from urllib.parse import quote, urlsplit

import anyio
import httptools
import idna
from anyio.abc import ByteStream, SocketAttribute

from ._tasks import now

IDLE_MAX = 100
IDLE_SECONDS_MAX = 30.0
"""Well below the server's default of 72 s, so that no request races with the server's close."""
HEAD_BYTES_MAX = 100 * 1024

STREAM_ERRORS = (OSError, anyio.BrokenResourceError, anyio.ClosedResourceError, anyio.EndOfStream)
PARSER_ERRORS = (httptools.HttpParserError, httptools.HttpParserUpgrade)
HTTP_ERRORS = STREAM_ERRORS + PARSER_ERRORS


@dataclass(frozen=True)
class Address:
    is_tls: bool
    host: str
    port: int
    host_header: str
    path_prefix: str

    @property
    def url(self) -> str:
        return f"{'https' if self.is_tls else 'http'}://{self.host_header}{self.path_prefix}"


def address_of(text: str) -> Address:
    if isinstance(text, str) and text.isprintable() and not set(text) & set("?#, "):
        with suppress(ValueError):
            url = urlsplit(text)
            default_port = {"http": 80, "https": 443}.get(url.scheme)
            if default_port and url.hostname and url.username is None:
                host = (
                    url.hostname if url.hostname.isascii() else idna.encode(url.hostname).decode()
                )
                port = default_port if url.port is None else url.port
                header = f"[{host}]" if ":" in host else host
                header += "" if port == default_port else f":{port}"
                prefix = quote(url.path.rstrip("/"), safe="/%:@!$&'()*+;=")
                return Address(url.scheme == "https", host, port, header, prefix)
    # The message omits the URL, which may contain a secret.
    raise ValueError("each endpoint must be a URL like http://host:7110, without a user or a query")


@dataclass
class Response:
    connection: "Connection"
    status: int = 0
    headers: dict[str, str] = field(default_factory=dict)
    content: bytes = b""
    """The body, after `read`."""

    async def read(self) -> None:
        parts = []
        while part := await self.connection.receive():
            parts.append(part)
        self.content = b"".join(parts)


class Connection:
    """Carries one request at a time, and raises `HTTP_ERRORS`. The parser calls each `on_…`."""

    def __init__(self, address: Address, stream: ByteStream) -> None:
        self.address, self.stream, self.idle_since = address, stream, 0.0
        self.is_reusable = False
        self._socket = stream.extra(SocketAttribute.raw_socket)
        self._parser = httptools.HttpResponseParser(self)
        self._status, self._is_complete = 0, False
        self._headers: dict[str, str] = {}
        self._parts: list[bytes] = []

    async def send(self, path: str, headers: Mapping[str, str], body: bytes | None) -> Response:
        """Sends a POST, or a GET without a body, and returns once it has the response's headers.

        The caller has encoded the path, and checked the headers that come from a user.
        """
        self._status, self._parts, self._is_complete, self.is_reusable = 0, [], False, False
        lines = [
            f"{'GET' if body is None else 'POST'} {self.address.path_prefix}{path} HTTP/1.1",
            f"host: {self.address.host_header}",
            "accept-encoding: identity",
            *map(": ".join, headers.items()),
        ]
        if body is not None:
            lines.append(f"content-length: {len(body)}")
        # A server may refuse a large request and close, before it has read all of it.
        with suppress(*STREAM_ERRORS):
            await self.stream.send("\r\n".join([*lines, "\r\n"]).encode("latin-1") + (body or b""))
        size = 0
        while not self._status:
            if size > HEAD_BYTES_MAX:
                raise ConnectionError(f"the response's headers exceed {HEAD_BYTES_MAX} bytes")
            size += await self._parse_more()
        return Response(self, self._status, self._headers)

    async def receive(self) -> bytes:
        """Returns the next part of the response's body, or nothing at its end."""
        while not (self._parts or self._is_complete):
            await self._parse_more()
        parts, self._parts = self._parts, []
        return b"".join(parts)

    async def _parse_more(self) -> int:
        try:
            data = await self.stream.receive()
        except anyio.EndOfStream:
            # Only a body without a length or chunks ends with its connection.
            if not self._status or self._headers.keys() & {"content-length", "transfer-encoding"}:
                raise ConnectionError("the other side closed the connection") from None
            self._is_complete = True
            return 0
        try:
            self._parser.feed_data(data)
        except PARSER_ERRORS:
            self.is_reusable = False
            if not self._is_complete:
                raise
        return len(data)

    def on_message_begin(self) -> None:
        if self._is_complete:
            raise ConnectionError("a second response must not pass for that of the next request")
        self._headers = {}

    def on_header(self, name: bytes, value: bytes) -> None:
        if not self._status:  # otherwise it is a trailer
            self._headers[name.decode("latin-1").lower()] = value.decode("latin-1").strip()

    def on_headers_complete(self) -> None:
        # An interim response, such as 100 Continue, precedes the real one.
        if (status := self._parser.get_status_code()) >= 200:
            self._status = status

    def on_body(self, part: bytes) -> None:
        self._parts.append(part)

    def on_message_complete(self) -> None:
        if self._status:
            self._is_complete, self.is_reusable = True, self._parser.should_keep_alive()

    def is_closed_by_server(self) -> bool:
        """Asks the socket, because the event loop does not read an idle connection."""
        if self._socket.fileno() < 0:
            return True
        # Windows has no `poll`, and elsewhere `select` fails for a descriptor above 1023.
        if not hasattr(select, "poll"):
            return bool(select.select([self._socket], [], [], 0)[0])
        poll = select.poll()
        poll.register(self._socket, select.POLLIN)
        return bool(poll.poll(0))


class Pool:
    """It limits only the idle connections, so that no renewal waits behind other requests."""

    def __init__(self, ssl_context: ssl.SSLContext) -> None:
        self._ssl_context, self._closed = ssl_context, False
        self._idle: list[Connection] = []
        """The longest idle comes first."""

    async def connect(self, address: Address) -> Connection:
        """Returns an idle connection or a new one. The caller must `release` it."""
        while self._idle and now() - self._idle[0].idle_since > IDLE_SECONDS_MAX:
            await self._idle.pop(0).stream.aclose()
        while idle := next((c for c in reversed(self._idle) if c.address is address), None):
            self._idle.remove(idle)
            # A write to a connection that is known to be closed would get an unknown outcome.
            if not idle.is_closed_by_server():
                return idle
            await idle.stream.aclose()
        if not address.is_tls:
            return Connection(address, await anyio.connect_tcp(address.host, address.port))
        self._ssl_context.set_alpn_protocols(["http/1.1"])
        stream = await anyio.connect_tcp(
            address.host,
            address.port,
            ssl_context=self._ssl_context,
            tls_hostname=address.host.removesuffix("."),
            # HTTP marks the end of a body itself, and many servers close without TLS's alert.
            tls_standard_compatible=False,
        )
        return Connection(address, stream)

    async def release(self, connection: Connection) -> None:
        if self._closed or not connection.is_reusable:
            await connection.stream.aclose()
            return
        connection.idle_since = now()
        self._idle.append(connection)
        if len(self._idle) > IDLE_MAX:
            await self._idle.pop(0).stream.aclose()

    async def aclose(self) -> None:
        """A connection that is in use is closed at its release."""
        self._closed = True
        # The stack closes the others even if this task is cancelled.
        async with AsyncExitStack() as stack:
            while self._idle:
                stack.push_async_callback(self._idle.pop().stream.aclose)
