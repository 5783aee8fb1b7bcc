"""A live copy of the keys with a prefix (spec/CLIENT.md step 9a)."""

import asyncio
import inspect
import math
import threading
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from typing import Self

from ._errors import NothingHappened, logger
from ._keys import list_call
from ._results import Entry, Event, entry_of
from ._tasks import now
from ._transport import Transport, backoff
from ._watch import DRIFT, GAP_FIRST, Follower, Progress, follow
from ._wire import Data, Json, to_bytes

PAGE_SIZE = 1000
MAX_AGE_SECONDS_MAX = 3600
REOPEN_SECONDS = 30.0
"""The allowance for clock drift in the age grows for as long as a stream is open."""

Change = tuple[Entry | None, Entry | None]
Listener = Callable[[Entry | None, Entry | None], object]
Notify = Callable[[Listener, list[Change]], Awaitable[None]]


@contextmanager
def logged(task: asyncio.Task[object] | None = None) -> Iterator[None]:
    """An exception of a listener must not end its cache, unless the cache's `task` is cancelled."""
    try:
        yield
    except (Exception, asyncio.CancelledError) as error:
        # A listener also gets this error from any cancelled task or future that it awaits.
        if isinstance(error, asyncio.CancelledError) and task and task.cancelling():
            raise
        logger.exception("the change function of a cache failed")


async def notify_on_loop(listener: Listener, changes: list[Change]) -> None:
    for change in changes:
        with logged(asyncio.current_task()):
            if inspect.isawaitable(result := listener(*change)):
                await result


def apply(keys: dict[bytes, Entry], event: Event) -> Change:
    before = keys.pop(event.key, None)
    if event.value is not None:
        keys[event.key] = Entry(event.key, event.value, event.version, event.lease)
    return keys.get(event.key), before


class AsyncCache(Follower):
    """The keys of a prefix, in memory. It never shows part of a transaction.

    During an outage, and once it is closed, it keeps its keys, and its `age` grows.
    """

    def __init__(
        self, transport: Transport, prefix: Data, listener: Listener | None, notify: Notify
    ) -> None:
        if listener is not None and not callable(listener):
            raise TypeError(f"change must be a function, not {type(listener).__name__}")
        self._prefix, self._listener = to_bytes(prefix, "a prefix"), listener
        self._notify = notify
        # Other threads read the keys. It is reentrant, because a signal handler may read them too.
        self._mutex = threading.RLock()
        self._keys: dict[bytes, Entry] = {}
        self._as_of = -math.inf
        self._next: dict[bytes, Entry] | None = None
        """The keys that were listed after a gap, until the watch has caught up with the list."""
        self._listed = math.inf
        self._transaction: list[Event] = []
        self._has_warned = False
        super().__init__(transport, f"the cache of {prefix!r} was not loaded: raise the timeout")

    @classmethod
    async def _open(
        cls, transport: Transport, prefix: Data, listener: Listener | None, notify: Notify
    ) -> Self:
        async with transport.tasks.until_closed():
            return await cls(transport, prefix, listener, notify)._until_open()

    def get(self, key: Data) -> bytes | None:
        """Returns the cached value, or None if the key is absent. It sends no request."""
        entry = self.get_entry(key)
        return None if entry is None else entry.value

    def get_entry(self, key: Data) -> Entry | None:
        """Reads like `get`, and also returns the key's version and lease."""
        self._transport.tasks.check_process()
        with self._mutex:
            return self._keys.get(to_bytes(key, "a key"))

    def entries(self) -> list[Entry]:
        """Returns all keys at one instant, in no particular order."""
        self._transport.tasks.check_process()
        with self._mutex:
            return list(self._keys.values())

    @property
    def age(self) -> float:
        """The cache has every write that was acknowledged more than this many seconds ago."""
        return (now() - self._as_of) * (1 + DRIFT)

    async def _run(self) -> None:
        keys = {"prefix": self._prefix}
        while True:
            try:
                await follow(
                    self._transport, keys, GAP_FIRST, self._deliver, self._note, REOPEN_SECONDS
                )
            except NothingHappened as error:
                if not self._opened.is_set() or error.code == "closed":
                    raise
                if not self._has_warned:
                    logger.warning("the cache of %r is stale: %s", self._prefix, error)
                self._has_warned = True
            await asyncio.sleep(1)

    async def _deliver(self, event: Event | Progress) -> None:
        if isinstance(event, Event) and event.kind == "gap":
            self._transaction = []
            self._next, self._listed = await self._list(), now()
            return
        if isinstance(event, Event):
            self._transaction.append(event)
        # A position with a slash is inside a transaction.
        if "/" in event.position:
            return
        events, self._transaction = self._transaction, []
        with self._mutex:
            changes = [apply(self._keys if self._next is None else self._next, e) for e in events]
        as_of = event.as_of if isinstance(event, Progress) else None
        if self._next is not None:
            # A page may be ahead of the watch, so the keys are mixed until the watch is past it.
            if as_of is None or as_of < self._listed:
                return
            old, self._keys, self._next = self._keys, self._next, None
            changes = [(self._keys.get(key), old.get(key)) for key in old | self._keys]
        if as_of is not None:
            self._as_of, self._has_warned = as_of, False
        if self._listener and (changes := [each for each in changes if each[0] != each[1]]):
            await self._notify(self._listener, changes)
        self._opened.set()

    async def _list(self) -> dict[bytes, Entry]:
        """Each page is newer than the gap, wherever it is served.

        An overloaded server refuses a linearizable list, but soon meets a bound that grows.
        """
        gap, pauses = now(), backoff()
        keys: dict[bytes, Entry] = {}
        query: Json = {"prefix": self._prefix, "limit": PAGE_SIZE}
        while True:
            query["maxAgeMs"] = int(1000 * min((now() - gap) * (1 - DRIFT), MAX_AGE_SECONDS_MAX))
            # A cache promises only its age, and not the client's own writes, so a learner will do.
            call = list_call("read", query)
            call.once = True
            try:
                page = await self._transport.send(call)
            except NothingHappened as error:
                if not error.transient:
                    raise
                self._note(error)
                await asyncio.sleep(next(pauses))
                continue
            keys |= {entry.key: entry for entry in map(entry_of, page["entries"])}
            if page["cursor"] is None:
                return keys
            query["cursor"] = page["cursor"]
