"""Waits in the servers' queue for a lock, a leadership or a slot (steps 12 to 14)."""

import asyncio
import math
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from weakref import WeakValueDictionary

from ._errors import EpoxyError, NothingHappened
from ._leases import grant, may_resolve
from ._locks import LIMIT_MAX, AsyncLock, LockPoller, encode_owner
from ._tasks import now
from ._transport import Call, Transport, backoff
from ._wire import Data, Json, encode, integer, milliseconds, to_bytes

WAIT_SECONDS = 2.25
"""How long a request waits at the server. It is below the idle timeout of proxies."""
LEASE_IS_GONE = ("leaseNotFound", "idempotencyKeyExpired")


@dataclass(eq=False)
class Place:
    """A waiting call. Only a client's first `limit` calls for a name keep a request open."""

    limit: int
    order: tuple[int, str] = (0, "")
    """The ticket and the lease, by which the servers order their queue."""
    is_next: asyncio.Event = field(default_factory=asyncio.Event)


def rank(places: set[Place]) -> None:
    for index, place in enumerate(sorted(places, key=lambda place: place.order)):
        if index < place.limit:
            place.is_next.set()
        else:
            place.is_next.clear()


class Queues:
    def __init__(self, transport: Transport) -> None:
        self._transport, self._poller = transport, LockPoller(transport)
        self._places: WeakValueDictionary[bytes, set[Place]] = WeakValueDictionary()

    async def acquire(
        self,
        key: Data,
        owner: Data,
        ttl: float,
        wait: float | None,
        ordered: bool,
        limit: int = 1,
        is_election: bool = False,
    ) -> AsyncLock:
        name, transport = to_bytes(key, "a name"), self._transport
        if not 1 <= integer(limit, "limit") <= LIMIT_MAX:
            raise ValueError(f"limit must be from 1 to {LIMIT_MAX}, but is {limit}")
        deadline = math.inf if wait is None else now() + milliseconds(wait, "wait") / 1000
        claim: Json = {"key": encode(name, "a name"), "value": encode_owner(owner), "limit": limit}
        # A hand-over could name a candidate as the leader after it has died or given up.
        claim |= {"ordered": bool(ordered), "handOver": bool(ordered) and not is_election}
        places, place = self._places.setdefault(name, set()), Place(limit)

        def times(seconds: float) -> Json:
            """Others skip a place after `giveUpMs`. With a `waitMs` of 0, the call takes none."""
            left = 1000 * (deadline - now())
            wait_ms = 0 if wait == 0 else math.ceil(max(1, min(1000 * seconds, left)))
            return {"waitMs": wait_ms} | ({"giveUpMs": math.ceil(left)} if wait else {})

        async def ask(lease: str, ticket: int | None) -> Json:
            if place.order != (order := (ticket or 0, lease)):
                place.order = order
                places.add(place)
                rank(places)
            async with transport.tasks.until_closed():
                with suppress(TimeoutError):
                    async with asyncio.timeout(min(2 * WAIT_SECONDS, deadline - now())):
                        await place.is_next.wait()
                is_next, sent = place.is_next.is_set(), now()
                body = claim if ticket is None else claim | {"ticket": ticket}
                call = Call("lease", f"/v1/leases/{lease}/acquire", body, "ok", urgent=is_next)
                call.queue_times = partial(times, WAIT_SECONDS if is_next else 0)
                if not (state := await transport.send(call))["ok"]:
                    # A server responds at once while it shuts down.
                    await asyncio.sleep(sent + 0.05 - now())
                return state

        waiter, ticket, pauses = None, None, backoff()
        try:
            while True:
                try:
                    if waiter is None:
                        call = Call("write", "/v1/locks", claim, "id", queue_times=lambda: times(0))
                        state, sent = await grant(transport, ttl, call, deadline)
                        waiter, ticket = AsyncLock(transport, state, sent), None
                    else:
                        state = await ask(waiter.id, ticket)
                    if not waiter.valid:
                        raise NothingHappened("leaseNotFound", "the waiter's lease was lost")
                    if state["ok"]:
                        lock, waiter = waiter._hold(name, state, limit, is_election), None
                        return self._poller.add(lock)
                    if theirs := state.get("otherLimit"):
                        message = f"{key!r} is held with the limit {theirs}, not {limit}"
                        raise NothingHappened("limitMismatch", f"{message}: use the same limit")
                    if now() >= deadline:
                        raise NothingHappened("held", f"{key!r} is still held after {wait} s")
                    ticket, pauses = state.get("ticket", ticket), backoff()
                except EpoxyError as error:
                    # A client that has never had a response probably has a wrong address.
                    is_outage = may_resolve(error) and transport.has_response
                    if not (is_outage or error.code in LEASE_IS_GONE) or now() >= deadline:
                        raise
                    if waiter and (error.code in LEASE_IS_GONE or not waiter.valid):
                        waiter._abandon()
                        waiter = None
                        places.discard(place)
                        rank(places)
                    async with transport.tasks.until_closed():
                        await asyncio.sleep(min(next(pauses), deadline - now()))
        finally:
            places.discard(place)
            rank(places)
            # Only the end of its lease takes a waiter out of the queue, and it may hold the lock.
            if waiter:
                waiter._abandon()
