"""Watches that resume after a disconnect, and leave a datacenter that lags (steps 8 and 9)."""

import asyncio
import json
import math
from collections import deque
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import aclosing, suppress
from typing import Self
from urllib.parse import quote, urlencode

import httpx2

from ._outcomes import Failure
from ._results import Event
from ._tasks import now
from ._transport import Transport, backoff
from ._wire import decode, decode_optional

GAP_FIRST = "0:0-0"
"""No datacenter has this position, so a watch after it begins with a gap."""
STALL_SECONDS = 5.0
OUTAGE_SECONDS_MAX = 60.0
BUFFERED_EVENTS = 32


async def messages(response: httpx2.Response) -> AsyncGenerator[dict[str, str], None]:
    """Yields the fields of each server-sent event, and no fields for a part of a long line."""
    fields: dict[str, str] = {}
    parts: list[bytes] = []
    # httpx2 would also split a line at U+2028, which a value may contain.
    async for chunk in response.aiter_bytes():
        *ends, rest = chunk.split(b"\n")
        for end in ends:
            line, parts = b"".join([*parts, end]).decode(), []
            if line:
                name, _, value = line.partition(":")
                fields[name] = value.removeprefix(" ")
            elif fields:
                yield fields
                fields = {}
        parts.append(rest)
        if not ends:
            yield {}


def event_of(fields: dict[str, str], position: str) -> Event | None:
    kind = fields.get("event")
    if kind in ("put", "delete"):
        data = json.loads(fields["data"])
        key, value = decode(data["key"]), decode_optional(data["value"])
        version, lease = data["version"], data.get("lease")
        return Event("put" if kind == "put" else "delete", position, key, value, version, lease)
    return Event("gap", position) if kind == "gap" else None


async def follow(
    transport: Transport,
    keys: dict[str, bytes],
    position: str | None,
    deliver: Callable[[Event | None], Awaitable[bool]],
    on_failure: Callable[[Failure], Awaitable[bool | None]],
) -> None:
    """Delivers events until a callback returns true. None stands for progress without an event."""
    time = asyncio.get_running_loop().time
    endpoint, pauses = transport.ordered()[0], backoff()
    move_at, give_up_at = time() + STALL_SECONDS, math.inf
    while True:
        failure = Failure("timeout", f"the watch at {endpoint.url} makes no progress")
        query = {**keys, "progress": "true"} | ({"after": position} if position else {})
        path = "/v1/watch?" + urlencode(query, quote_via=quote)
        headers = {"accept": "text/event-stream"}
        try:
            async with (
                asyncio.timeout_at(move_at) as stall,
                transport.request(endpoint, path, None, headers, None) as response,
                aclosing(messages(response)) as stream,
            ):
                async for fields in stream:
                    give_up_at = math.inf if "id" in fields else give_up_at
                    previous, position = position, fields.get("id", position)
                    event = event_of(fields, position or "")
                    progressed = position != previous or fields.get("event") == "progress"
                    if fields and not event and not progressed:
                        continue
                    # The time that the consumer takes is no stall of the datacenter.
                    stall.reschedule(None)
                    if fields and await deliver(event):
                        return
                    move_at, pauses = time() + STALL_SECONDS, backoff()
                    stall.reschedule(move_at)
        except TimeoutError:
            pass
        except Failure as caught:
            failure = caught
            if not failure.retry:
                raise failure.to_error() from failure.__cause__
        give_up_at = min(give_up_at, now() + OUTAGE_SECONDS_MAX)
        if now() >= give_up_at:
            raise failure.to_error() from failure.__cause__
        # Without a position, a move costs no gap.
        if time() >= move_at or position in (None, GAP_FIRST):
            for other in transport.ordered():
                if other is not endpoint and await transport.is_ready(other):
                    transport.demote(endpoint)
                    endpoint, failure.retry_after = other, 0
                    break
            else:
                if failure.code == "otherCluster":
                    raise failure.to_error()
            move_at = time() + STALL_SECONDS
        if await on_failure(failure):
            return
        await asyncio.sleep(min(max(next(pauses), failure.retry_after), move_at - time()))


class AsyncWatch:
    """An iterator of events. It ends when the watch or its client is closed.

    It raises `NothingHappened` if a server refuses it, or none has responded for a minute.
    """

    def __init__(self, transport: Transport, keys: dict[str, bytes], after: str | None) -> None:
        self._tasks = transport.tasks
        self._events: deque[Event] = deque()
        self._opened, self._readable, self._writable = (asyncio.Event() for _ in range(3))
        self._failure = Failure("timeout", "no endpoint has opened the watch")
        self._error: Exception | None = None
        self._task = self._tasks.spawn(self._run(transport, keys, after))
        self._task.add_done_callback(lambda _: self._readable.set())

    @classmethod
    async def _open(cls, transport: Transport, keys: dict[str, bytes], after: str | None) -> Self:
        async with transport.tasks.until_closed():
            watch = cls(transport, keys, after)
            try:
                with suppress(TimeoutError):
                    async with asyncio.timeout(transport.timeout):
                        await watch._opened.wait()
                if watch._error or not watch._opened.is_set():
                    raise watch._error or watch._failure.to_error()
            except BaseException:
                watch._abandon()
                raise
            return watch

    async def _run(self, transport: Transport, keys: dict[str, bytes], after: str | None) -> None:
        async def on_failure(failure: Failure) -> None:
            self._failure = failure

        try:
            await follow(transport, keys, after, self._deliver, on_failure)
        except Exception as error:
            self._error = error
            self._opened.set()

    async def _deliver(self, event: Event | None) -> bool:
        self._opened.set()
        if event is not None:
            self._events.append(event)
            self._readable.set()
        while len(self._events) >= BUFFERED_EVENTS:
            self._writable.clear()
            await self._writable.wait()
        return False

    def _abandon(self) -> None:
        self._events.clear()
        self._task.cancel()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Event:
        self._tasks.check_process()
        while not self._events:
            if self._task.done():
                raise self._error or StopAsyncIteration
            self._readable.clear()
            await self._readable.wait()
        self._writable.set()
        return self._events.popleft()

    async def close(self) -> None:
        if not self._tasks.forked:
            self._abandon()
            await asyncio.wait([self._task])

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()
