import asyncio
import re
import threading

import pytest
from support import WATCH, Reply, until, unused_url

from epoxy_kv import AsyncClient, Client, NothingHappened, Put, _watch


def test_events_and_resuming(db, key):
    with db.watch(key) as watch:
        assert watch.poll(0.01) is None
        version = db.put(key, "a")
        db.delete(key)
        put = next(watch)
    assert (put.kind, put.value, put.version) == ("put", b"a", version)
    with db.watch(key=key, after=put.position) as watch:
        delete = next(watch)
    assert (delete.kind, delete.key, delete.value) == ("delete", key.encode(), None)


@pytest.mark.parametrize("start", [{"start_with_gap": True}, {"after": "ffffffffffff:0-1"}])
def test_a_gap_comes_first(db, key, start):
    with db.watch(key, **start) as watch:
        db.put(key, "a")
        assert [next(watch).kind, next(watch).kind] == ["gap", "put"]


@pytest.mark.parametrize("unit", [b"\xff\x00\r\n", "\u2028\n".encode(), b"\x01\x02\x03\x04"])
def test_values_of_1_mib(db, key, unit):
    with db.watch(key) as watch:
        db.put(key, unit * 2**18)
        assert next(watch).value == unit * 2**18


def test_a_slow_consumer_gets_every_event(db, key):
    keys = [f"{key}/{n:03}".encode() for n in range(3 * _watch.BUFFERED_EVENTS)]
    with db.watch(key) as watch:
        db.txn([], [Put(k, "v") for k in keys])
        assert sorted(next(watch).key for _ in keys) == keys


def test_a_cut_stream_resumes_at_the_same_endpoint(db, proxy, second, key, monkeypatch):
    monkeypatch.setattr(_watch, "STALL_SECONDS", 600)
    proxy.next[WATCH] = [lambda event: event[:-1] if b'"two"' in event else event, Reply(502)]
    with Client([proxy.url, second.url], timeout=60) as client, client.watch(key) as watch:
        db.txn([], [Put(f"{key}/1", "one"), Put(f"{key}/2", "two")])
        db.put(key, "three")
        assert [next(watch).value for _ in range(3)] == [b"one", b"two", b"three"]
    assert len(proxy.seen(WATCH)) == 3 and not second.requests


def test_heartbeats_alone_move_a_watch_to_a_ready_endpoint(db, proxy, second, key, monkeypatch):
    monkeypatch.setattr(_watch, "STALL_SECONDS", 0.5)
    ids = []

    def partitioned(event):
        ids.extend(re.findall(rb"id: .*", event))
        return b"event: position\n%s\ndata: {}\n\n" % ids[0]

    proxy.always = lambda request: partitioned if request.route == WATCH else Reply(503)
    second.always = lambda _: Reply(503, "noQuorum")
    with Client([proxy.url, second.url], timeout=60) as client, client.watch(key) as watch:
        db.put(key, "v")
        until(lambda: second.seen("/readyz") and len(proxy.seen(WATCH)) > 1)
        assert not second.seen(WATCH)
        second.always = lambda _: None
        assert next(watch).value == b"v"
        assert client.get(key) == b"v" and not proxy.seen("/v1/reads")


def test_opening_fails_over_or_fails(proxy, url, key):
    with Client([unused_url(), url], timeout=60) as db, db.watch(key, start_with_gap=True) as watch:
        assert next(watch).kind == "gap"
    with Client([unused_url()], timeout=0.2) as db, pytest.raises(NothingHappened):
        db.watch(key)
    proxy.next[WATCH] = [Reply(403, "forbidden")]
    with Client([proxy.url], timeout=60) as db, pytest.raises(NothingHappened, match="forbidden"):
        db.watch(key)


def test_a_refused_reconnect_is_raised(proxied, proxy, key):
    with proxied.watch(key) as watch:
        proxy.always = lambda _: Reply(401, "unauthenticated")
        proxy.disconnect()
        with pytest.raises(NothingHappened, match="unauthenticated"):
            next(watch)


def test_a_watch_gives_up_only_after_a_long_outage(db, proxied, proxy, key, monkeypatch):
    with proxied.watch(key) as watch:
        monkeypatch.setattr(_watch, "OUTAGE_SECONDS_MAX", 600)
        proxy.next[WATCH] = [Reply(502)] * 3
        proxy.disconnect()
        db.put(key, "v")
        assert next(watch).value == b"v"
        # The event has ended the outage, so a disconnect much later begins a new one.
        clock = _watch.now
        monkeypatch.setattr(_watch, "now", lambda: clock() + 601)
        proxy.disconnect()
        db.put(key, "w")
        assert next(watch).value == b"w"
        monkeypatch.setattr(_watch, "OUTAGE_SECONDS_MAX", 0.2)
        proxy.always = lambda _: Reply(503, "notReady")
        proxy.disconnect()
        with pytest.raises(NothingHappened) as caught:
            next(watch)
        assert caught.value.transient


@pytest.mark.parametrize("closed", ["watch", "client"])
def test_another_thread_ends_the_iteration(db, key, closed):
    watch = db.watch(key)
    closer = threading.Timer(0.05, watch.close if closed == "watch" else db.close)
    closer.start()
    assert list(watch) == []
    closer.join()


def test_many_watches_block_no_renewal(url, key):
    async def main():
        async with AsyncClient([url], timeout=60) as db:
            watches = [await db.watch(key) for _ in range(120)]
            lease = await db.lease(600)
            granted = lease._sent
            lease._sent -= 300
            await db.put(key, "v", lease=lease)
            assert {(await anext(watch)).value for watch in watches} == {b"v"}
            await asyncio.to_thread(until, lambda: lease._sent > granted)

    asyncio.run(main())
