"""Watches that resume after a disconnect, and leave a datacenter that lags (steps 8 and 9)."""

import asyncio
import json
import math
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import aclosing, suppress
from dataclasses import dataclass
from typing import NoReturn, Self
from urllib.parse import quote, urlencode

from ._errors import EpoxyError
from ._http import Response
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
DRIFT = 0.02
"""The difference between the rates of two clocks that is allowed for, as for leases."""


@dataclass(frozen=True)
class Progress:
    """A position without a change. Every write that was acknowledged before `as_of` precedes it."""

    position: str
    as_of: float | None = None


async def messages(response: Response) -> AsyncGenerator[dict[str, str], None]:
    """Yields the fields of each server-sent event, and no fields for a part of a long line."""
    fields: dict[str, str] = {}
    parts: list[bytes] = []
    while chunk := await response.connection.receive():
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


def event_of(fields: dict[str, str], position: str, requested: float) -> Event | Progress | None:
    kind = fields.get("event")
    if kind in ("put", "delete"):
        data = json.loads(fields["data"])
        key, value = decode(data["key"]), decode_optional(data["value"])
        version, lease = data["version"], data.get("lease")
        return Event("put" if kind == "put" else "delete", position, key, value, version, lease)
    if kind == "progress":
        # The server opened the stream after the request, and sent this event `openMs` later.
        data = json.loads(fields["data"])
        milliseconds = data["openMs"] * (1 - DRIFT) - data["ageMs"] * (1 + DRIFT)
        return Progress(position, requested + milliseconds / 1000)
    return Event("gap", position) if kind == "gap" else None


async def follow(
    transport: Transport,
    keys: dict[str, bytes],
    position: str | None,
    deliver: Callable[[Event | Progress], Awaitable[None]],
    on_failure: Callable[[EpoxyError], None],
    reopen_after: float = math.inf,
) -> NoReturn:
    """Delivers events until the watch fails for good. `on_failure` gets each retried error."""
    time = asyncio.get_running_loop().time
    endpoint, pauses = transport.ordered()[0], backoff()
    move_at, give_up_at = time() + STALL_SECONDS, math.inf
    while True:
        failure = Failure("timeout", f"the watch at {endpoint.url} makes no progress")
        query = {**keys, "progress": "true"} | ({"after": position} if position else {})
        path = "/v1/watch?" + urlencode(query, quote_via=quote)
        headers = {"accept": "text/event-stream"}
        requested = now()
        try:
            async with (
                asyncio.timeout_at(move_at) as stall,
                transport.request(endpoint, path, None, headers, None) as response,
                aclosing(messages(response)) as stream,
            ):
                async for fields in stream:
                    give_up_at = math.inf if "id" in fields else give_up_at
                    previous, position = position, fields.get("id", position)
                    event = event_of(fields, position or "", requested)
                    if position and position != previous:
                        event = event or Progress(position)
                    if fields and not event:
                        continue
                    # The time that the consumer takes is no stall of the datacenter.
                    stall.reschedule(None)
                    if event:
                        await deliver(event)
                    move_at, pauses = time() + STALL_SECONDS, backoff()
                    stall.reschedule(move_at)
                    if isinstance(event, Progress) and now() - requested > reopen_after:
                        break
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
        on_failure(failure.to_error())
        await asyncio.sleep(min(max(next(pauses), failure.retry_after), move_at - time()))


class Follower(ABC):
    """The lifetime of a task that follows a watch stream."""

    def __init__(self, transport: Transport, late: str) -> None:
        self._transport, self._opened = transport, asyncio.Event()
        self._failure = Failure("timeout", late).to_error()
        self._error: Exception | None = None
        self._task = transport.tasks.spawn(self._run_until_error())

    @abstractmethod
    async def _run(self) -> None: ...

    async def _run_until_error(self) -> None:
        try:
            await self._run()
        except Exception as error:
            self._error = error
            self._opened.set()

    def _note(self, failure: EpoxyError) -> None:
        self._failure = failure

    async def _until_open(self) -> Self:
        try:
            with suppress(TimeoutError):
                async with asyncio.timeout(self._transport.timeout):
                    await self._opened.wait()
            if self._error or not self._opened.is_set():
                raise self._error or self._failure
        except BaseException:
            self._abandon()
            raise
        return self

    def _abandon(self) -> None:
        self._task.cancel()

    async def close(self) -> None:
        if not self._transport.tasks.forked:
            self._abandon()
            # The listener of a cache runs in that task.
            if self._task is not asyncio.current_task():
                await asyncio.wait([self._task])

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()


class AsyncWatch(Follower):
    """An iterator of events. It ends when the watch or its client is closed.

    It raises `NothingHappened` if a server refuses it, or none has responded for a minute.
    """

    def __init__(self, transport: Transport, keys: dict[str, bytes], after: str | None) -> None:
        self._keys, self._after = keys, after
        self._events: deque[Event] = deque()
        self._readable, self._writable = asyncio.Event(), asyncio.Event()
        super().__init__(transport, "no endpoint has opened the watch")
        self._task.add_done_callback(lambda _: self._readable.set())

    @classmethod
    async def _open(cls, transport: Transport, keys: dict[str, bytes], after: str | None) -> Self:
        async with transport.tasks.until_closed():
            return await cls(transport, keys, after)._until_open()

    async def _run(self) -> None:
        await follow(self._transport, self._keys, self._after, self._deliver, self._note)

    async def _deliver(self, event: Event | Progress) -> None:
        self._opened.set()
        if isinstance(event, Event):
            self._events.append(event)
            self._readable.set()
        while len(self._events) >= BUFFERED_EVENTS:
            self._writable.clear()
            await self._writable.wait()

    def _abandon(self) -> None:
        self._events.clear()
        super()._abandon()

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> Event:
        self._transport.tasks.check_process()
        while not self._events:
            if self._task.done():
                raise self._error or StopAsyncIteration
            self._readable.clear()
            await self._readable.wait()
        self._writable.set()
        return self._events.popleft()
