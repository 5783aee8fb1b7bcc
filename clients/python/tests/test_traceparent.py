import asyncio
from contextvars import ContextVar

import pytest
from support import READ, WRITE

from epoxy_kv import AsyncClient, Client

# OpenTelemetry keeps the current span in a context variable too.
span = ContextVar("span", default=None)


def trace(n):
    return f"00-{n:032x}-b7ad6b7169203331-01"


def sent(proxy, route):
    return [request.headers["traceparent"] for request in proxy.seen(route)]


def test_every_attempt_has_the_span_of_the_calling_thread(proxy, key):
    proxy.next[WRITE] = ["drop"]
    with Client([proxy.url], timeout=60, traceparent=span.get) as db:
        token = span.set(trace(1))
        db.put(key, "v")
        span.reset(token)
        db.get(key)
    assert (sent(proxy, WRITE), sent(proxy, READ)) == ([trace(1), trace(1)], [None])


def test_concurrent_tasks_send_their_own_spans(proxy, key):
    async def read(db, n):
        span.set(trace(n))
        await db.get(key)

    async def main():
        async with AsyncClient([proxy.url], timeout=60, traceparent=span.get) as db:
            await asyncio.gather(read(db, 1), read(db, 2))

    asyncio.run(main())
    assert sorted(sent(proxy, READ)) == [trace(1), trace(2)]


@pytest.mark.parametrize(
    "traceparent",
    [lambda: trace(1) + "\r\nx-other: 1", lambda: trace(1) + "\n", lambda: 7, lambda: 1 / 0],
)
def test_a_bad_traceparent_is_left_out(proxy, key, traceparent):
    with Client([proxy.url], timeout=60, traceparent=traceparent) as db:
        assert db.put(key, "v") > 0
    assert sent(proxy, WRITE) == [None]


def test_a_fixed_traceparent_is_refused(url):
    with pytest.raises(TypeError, match="must be a function"):
        Client([url], traceparent=trace(1))
