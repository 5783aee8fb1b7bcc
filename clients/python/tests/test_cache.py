import asyncio
import queue
import re
import threading

import pytest
from support import LIST, WATCH, Reply, cancel_at_each_step, until

from epoxy_kv import AsyncClient, Client, Delete, NothingHappened, Put, _cache, _watch


def values(cache):
    return sorted(entry.value for entry in cache.entries())


def put_all(db, key, value, names="ab"):
    assert db.txn([], [Put(f"{key}/{name}", value) for name in names])


def on_watch(fault):
    return lambda request: fault if request.route == WATCH else None


def test_a_cache_loads_and_follows_its_prefix(db, key, monkeypatch):
    monkeypatch.setattr(_cache, "PAGE_SIZE", 2)
    put_all(db, key, "old", "abc")
    with db.cache(f"{key}/") as cache:
        assert sorted(cache.entries(), key=lambda entry: entry.key) == list(db.list(key))
        db.txn([], [Delete(f"{key}/a"), Put(f"{key}/b", "new"), Put(f"{key}~", "outside")])
        until(lambda: values(cache) == [b"new", b"old"])
        assert cache.get(f"{key}/a") is None
        assert cache.get_entry(f"{key}/b") == db.get_entry(f"{key}/b")


def test_a_cut_inside_a_transaction_shows_none_of_it(db, proxied, proxy, key):
    put_all(db, key, "old")
    proxy.next[WATCH] = [lambda event: event[:-1] if b'/b"' in event else event]
    proxy.always = on_watch(Reply(502))
    with proxied.cache(key) as cache:
        put_all(db, key, "new")
        until(lambda: len(proxy.seen(WATCH)) > 1)
        assert "%2F" in proxy.seen(WATCH)[1].path.partition("after=")[2]
        assert values(cache) == [b"old", b"old"]
        proxy.always = lambda _: None
        until(lambda: values(cache) == [b"new", b"new"])
    assert len(proxy.seen(LIST)) == 1


def test_pages_of_different_moments_are_never_shown(db, proxied, proxy, key, monkeypatch):
    def write_before_each_page(request):
        if request.route == LIST:
            put_all(db, key, str(len(proxy.seen(LIST))))

    monkeypatch.setattr(_cache, "PAGE_SIZE", 1)
    proxy.always, seen = write_before_each_page, []
    with proxied.cache(key, change=lambda now, _: seen.append(now.value)) as cache:
        assert values(cache) == seen == [db.get(f"{key}/a")] * 2


def test_a_thread_never_reads_half_a_transaction(db, key):
    names = [str(number) for number in range(300)]
    put_all(db, key, "0", names)
    with db.cache(key) as cache:
        writer = threading.Thread(target=lambda: [put_all(db, key, n, names) for n in "12345"])
        writer.start()
        while (found := values(cache)) != [b"5"] * 300:
            assert found == found[:1] * 300
        writer.join()


def test_a_gap_reloads_the_keys_and_reports_the_difference(db, proxied, proxy, key):
    def forget(event):
        """The changes are no longer kept."""
        return re.sub(rb"event: (put|delete)", b"event: gap", event)

    put_all(db, key, "old", "abc")
    changes, proxy.always = [], on_watch(forget)
    with proxied.cache(key, change=lambda *change: changes.append(change)) as cache:
        changes.clear()
        db.txn([], [Delete(f"{key}/a"), Put(f"{key}/b", "new")])
        until(lambda: len(changes) == 2)
        assert values(cache) == [b"new", b"old"]
    assert [(now and now.value, before.value) for now, before in changes] == [
        (None, b"old"),
        (b"new", b"old"),
    ]


def test_a_cache_fails_over(db, proxy, second, key):
    with Client([proxy.url, second.url], timeout=60) as client, client.cache(key) as cache:
        proxy.always = lambda _: Reply(503, "noQuorum")
        proxy.disconnect()
        until(lambda: len(proxy.seen(WATCH)) > 1)
        db.put(key, "v")
        until(lambda: cache.get(key) == b"v")
        assert second.seen(WATCH)


def test_the_age_covers_a_write_that_the_cache_lacks(db, proxied, proxy, key):
    with proxied.cache(key) as cache:
        proxy.always = lambda _: Reply(503, "noQuorum")
        proxy.disconnect()
        until(lambda: len(proxy.seen(WATCH)) > 1)
        db.put(key, "v")
        written = _cache.now()
        until(lambda: len(proxy.seen(WATCH)) > 4)
        assert _cache.now() - written < cache.age and cache.get(key) is None
        proxy.always = lambda _: None
        until(lambda: cache.age < _cache.now() - written)
        assert cache.get(key) == b"v"


def test_the_age_includes_the_delay_of_the_stream():
    fields = {"event": "progress", "data": '{"ageMs": 1000, "openMs": 10000}'}
    assert _watch.event_of(fields, "a:0-1", 100).as_of == pytest.approx(100 + 9.8 - 1.02)


def test_a_reopened_stream_needs_no_list(db, proxied, proxy, key, monkeypatch):
    monkeypatch.setattr(_cache, "REOPEN_SECONDS", 0)
    with proxied.cache(key) as cache:
        db.put(key, "v")
        until(lambda: cache.get(key) and len(proxy.seen(WATCH)) > 1)
    assert len(proxy.seen(LIST)) == 1


@pytest.mark.parametrize("refusal", [Reply(403, "forbidden"), Reply(421, "otherCluster")])
def test_a_refused_cache_keeps_its_keys_and_recovers(
    db, proxied, proxy, key, refusal, caplog, monkeypatch
):
    monkeypatch.setattr(_watch, "OUTAGE_SECONDS_MAX", 0.1)
    db.put(key, "old")
    with proxied.cache(key) as cache:
        proxy.always = lambda _: refusal
        proxy.disconnect()
        until(lambda: caplog.records)
        db.put(key, "new")
        assert cache.get(key) == b"old"
        proxy.always = lambda _: None
        until(lambda: cache.get(key) == b"new")
    [record] = caplog.records
    assert refusal.code in record.message


@pytest.mark.parametrize("route", [WATCH, LIST])
def test_a_refusal_fails_the_call(proxied, proxy, key, route):
    proxy.next[route] = [Reply(403, "forbidden")]
    with pytest.raises(NothingHappened, match="forbidden"):
        proxied.cache(key)


def test_a_refused_page_is_requested_with_a_larger_age(proxied, proxy, key):
    proxy.always = lambda r: Reply(429, "overloaded") if r.path.endswith("maxAgeMs=0") else None
    with proxied.cache(key) as cache:
        assert cache.entries() == []


def test_a_cache_without_progress_does_not_open(proxy, key):
    proxy.always = on_watch(lambda event: event.replace(b"event: progress", b"event: position"))
    with Client([proxy.url], timeout=1.5) as client, pytest.raises(NothingHappened):
        client.cache(key)


@pytest.mark.parametrize("error", [KeyError, asyncio.CancelledError])
def test_a_listener_may_fail_and_may_call_its_client(db, key, caplog, error):
    def listener(now, _):
        seen.put(db.get(now.key))
        raise error

    seen = queue.SimpleQueue()
    with db.cache(key, change=listener):
        for value in (b"a", b"b"):
            db.put(key, value)
            assert seen.get(timeout=120) == value
    assert caplog.records[0].exc_info[0] is error


def test_a_listener_may_close_its_client(db, proxied, key):
    closed = threading.Event()
    proxied.cache(key, change=lambda *_: proxied.close() or closed.set())
    db.put(key, "v")
    assert closed.wait(120)


def test_an_async_listener_sees_the_whole_transaction(url, key):
    async def main():
        async def listener(*_):
            await seen.put(values(cache))

        seen = asyncio.Queue()
        async with AsyncClient([url], timeout=60) as db, db.cache(key, change=listener) as cache:
            await db.txn([], [Put(f"{key}/a", "v"), Put(f"{key}/b", "v")])
            assert await asyncio.wait_for(seen.get(), 120) == [b"v", b"v"]

    asyncio.run(main())


def test_an_async_listener_may_await_a_cancelled_task(url, key, caplog):
    async def main():
        async def listener(now, _):
            await seen.put(now.value)
            await cancelled

        seen, cancelled = asyncio.Queue(), asyncio.create_task(asyncio.sleep(0))
        cancelled.cancel()
        async with AsyncClient([url], timeout=60) as db, db.cache(key, change=listener):
            for value in (b"a", b"b"):
                await db.put(key, value)
                assert await asyncio.wait_for(seen.get(), 120) == value

    asyncio.run(main())
    assert caplog.records[0].exc_info[0] is asyncio.CancelledError


def test_closing_a_cache_cancels_its_async_listener(url, key, caplog):
    async def main():
        async def listener(*_):
            called.set()
            await asyncio.Event().wait()

        called = asyncio.Event()
        async with AsyncClient([url], timeout=60) as db:
            cache = await db.cache(key, change=listener)
            await db.put(key, "v")
            await asyncio.wait_for(called.wait(), 120)
            await asyncio.wait_for(cache.close(), 120)

    asyncio.run(main())
    assert not caplog.records


def test_a_cancellation_at_any_step_leaves_no_task(url, key):
    cancel_at_each_step(url, lambda client, _: client.cache(key))
