"""The lifetime of a client: its background tasks, and what closing or forking does to them."""

import asyncio
import os
import sys
import time
from collections.abc import AsyncIterator, Callable, Coroutine, Generator
from contextlib import AbstractAsyncContextManager, asynccontextmanager, suppress
from typing import Any, Generic, TypeVar

from ._errors import NothingHappened

T = TypeVar("T")
Resource = TypeVar("Resource", bound=AbstractAsyncContextManager[Any, None])


def now() -> float:
    """A monotonic clock that counts while the machine is suspended (step 10)."""
    if sys.platform == "linux":
        return time.clock_gettime(time.CLOCK_BOOTTIME)
    elif sys.platform == "darwin":
        return time.clock_gettime(time.CLOCK_MONOTONIC)
    else:
        return time.monotonic()


def closed_error() -> NothingHappened:
    return NothingHappened("closed", "the client is closed")


class Tasks:
    def __init__(self) -> None:
        self.closed = False
        self.on_close: set[Callable[[], float]] = set()
        """Each callback returns how long its cleanup may wait before it sends a request."""
        self._close_deadline = 0.0
        self._pid = os.getpid()
        self._loop: asyncio.AbstractEventLoop | None = None
        self._calls: set[asyncio.Timeout] = set()
        self._tasks: set[asyncio.Task[Any]] = set()
        self._cleanups: set[asyncio.Task[Any]] = set()

    @property
    def forked(self) -> bool:
        return os.getpid() != self._pid

    def check_process(self) -> None:
        if self.forked:
            raise RuntimeError("this client was created before a fork: create one in each process")

    def spawn(self, work: Coroutine[Any, Any, T], *, cleanup: bool = False) -> asyncio.Task[T]:
        """Starts a task. `close` waits for a cleanup, and cancels any other task."""
        task = asyncio.create_task(work)
        tasks = self._cleanups if cleanup else self._tasks
        tasks.add(task)
        task.add_done_callback(tasks.discard)
        return task

    @asynccontextmanager
    async def until_closed(self) -> AsyncIterator[None]:
        """Interrupts the block with the error `closed`, without cancelling the caller's task."""
        self.check_process()
        if self.closed:
            raise closed_error()
        self._loop = self._loop or asyncio.get_running_loop()
        if self._loop is not asyncio.get_running_loop():
            raise RuntimeError("this client belongs to another event loop: create one in each loop")
        with suppress(TimeoutError):
            async with asyncio.timeout(None) as call:
                self._calls.add(call)
                try:
                    yield
                    return
                finally:
                    self._calls.discard(call)
        raise closed_error()

    async def close(self, timeout: float) -> None:
        if not self.closed:
            self.closed = True
            for call in self._calls:
                call.reschedule(0)
            delays = [callback() for callback in list(self.on_close)]
            self._close_deadline = now() + max(delays, default=0) + timeout
        try:
            # An interrupted call may start another cleanup.
            while (self._calls or self._cleanups) and now() < self._close_deadline:
                await asyncio.sleep(0.005)
        finally:
            tasks = self._tasks | self._cleanups
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)


class Opening(Coroutine[Any, Any, Resource], Generic[Resource]):
    """A coroutine that also works with `async with`, which closes its result at the end."""

    def __init__(self, coroutine: Coroutine[Any, Any, Resource]) -> None:
        self._coroutine = coroutine

    def send(self, value: Any) -> Any:
        return self._coroutine.send(value)

    def throw(self, *error: Any) -> Any:
        return self._coroutine.throw(*error)

    def close(self) -> None:
        self._coroutine.close()

    def __await__(self) -> Generator[Any, None, Resource]:
        return self._coroutine.__await__()

    async def __aenter__(self) -> Resource:
        self._resource = await self._coroutine
        await self._resource.__aenter__()
        return self._resource

    async def __aexit__(self, *error: Any) -> None:
        await self._resource.__aexit__(*error)
