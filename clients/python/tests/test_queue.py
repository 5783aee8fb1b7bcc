import asyncio
import json
from concurrent.futures import ThreadPoolExecutor

import pytest
from support import ACQUIRE, LOCK, WATCH, Reply, cancel_at_each_step, fetch, lease_exists, until

from epoxy_kv import AsyncClient, Client, NothingHappened, _leases, _locks, _queue, _transport

LONG = 600


def on_acquire(fault):
    return lambda request: fault if request.route.endswith(ACQUIRE) else None


def waiters(db, key):
    return list({entry.lease for entry in db.list(f"{key}/.lock/queue/")} - {None})


def until_queued(db, key, number=1):
    return until(lambda: len(leases := waiters(db, key)) == number and leases)


@pytest.fixture
def pool():
    """It does not wait for its threads, which end when the clients are closed."""
    threads = ThreadPoolExecutor(12)
    yield threads
    threads.shutdown(wait=False)


@pytest.mark.parametrize("ordered", [False, True])
@pytest.mark.parametrize("call", ["lock", "elect"])
def test_waiters_are_served_in_order(db, proxied, proxy, url, key, call, ordered, pool):
    def take(client):
        arguments = [key] if call == "lock" else [key, "me"]
        with getattr(client, call)(*arguments, ttl=LONG, ordered=ordered) as lock:
            entry = db.get_entry(key)
            assert (entry.lease, lock.token_base + entry.version) == (lock.id, lock.token)
            return lock.token

    calls = []
    with db.lock(key, ttl=LONG) as first:
        for number in range(1, 6):
            calls.append(pool.submit(take, proxied if number % 2 else db))
            until_queued(db, key, number)
    tokens = [first.token, *(each.result() for each in calls)]
    assert tokens == sorted(set(tokens)) and not proxy.seen(WATCH)
    assert {(r.body["ordered"], r.body["handOver"]) for r in proxy.seen((LOCK, ACQUIRE))} == {
        (ordered, ordered and call == "lock")
    }
    assert not any(lease_exists(url, lease) for lease in proxy.granted())


@pytest.mark.parametrize("limit", [1, 6])
def test_only_the_next_calls_keep_a_request_open(db, proxy, key, limit, monkeypatch):
    async def main():
        async with AsyncClient([proxy.url], timeout=600) as client:

            async def take():
                async with client.lock(key, ttl=LONG, limit=limit, ordered=True):
                    pass

            holders, calls = [db.lock(key, ttl=LONG, limit=limit) for _ in range(limit)], []
            for number in range(1, 13):
                calls.append(asyncio.create_task(take()))
                await asyncio.to_thread(until_queued, db, key, number)
            await asyncio.to_thread(until, lambda: len(proxy.seen(ACQUIRE)) >= limit)
            assert await client.get(key) and len(proxy.seen(ACQUIRE)) == limit
            for holder in holders:
                holder.release()
            await asyncio.gather(*calls)
            assert not client._queues._places

    # Only a wake-up can end the wait of the other calls, and no open request counts as a call.
    monkeypatch.setattr(_queue, "WAIT_SECONDS", LONG)
    monkeypatch.setattr(_transport, "CALLS_MAX", 1)
    asyncio.run(asyncio.wait_for(main(), 120))


def test_calls_that_begin_together_wake_in_the_order_of_the_queue(db, url, key, monkeypatch):
    async def main():
        async with AsyncClient([url], timeout=600) as client:

            async def take():
                async with client.lock(key, ttl=LONG, ordered=True) as lock:
                    return lock.token

            with db.lock(key, ttl=LONG):
                calls = asyncio.gather(*(take() for _ in range(20)))
                await asyncio.to_thread(until_queued, db, key, 20)
            assert len(set(await calls)) == 20

    monkeypatch.setattr(_queue, "WAIT_SECONDS", LONG)
    asyncio.run(asyncio.wait_for(main(), 120))


def test_a_place_says_when_its_caller_gives_up(db, proxied, proxy, key, pool):
    with db.lock(key, ttl=LONG):
        waiter = pool.submit(proxied.lock, key, ttl=LONG, wait=100)
        until(lambda: proxy.seen(ACQUIRE))
        [entry] = db.list(f"{key}/.lock/queue/")
    first, later = (request.body["giveUpMs"] for request in proxy.seen((LOCK, ACQUIRE))[:2])
    assert waiter.result().valid and 100_000 >= first >= later > 0
    assert "untilMs" in json.loads(entry.value)


def test_a_waiter_that_was_passed_returns_with_its_ticket(db, proxied, proxy, key, pool):
    with db.lock(key, ttl=LONG):
        pool.submit(proxied.lock, key, ttl=LONG)
        until(lambda: proxy.seen(ACQUIRE))
        [entry] = db.list(f"{key}/.lock/queue/")
        db.delete(entry.key)
        proxy.disconnect()
        again = until(lambda: next(db.list(f"{key}/.lock/queue/"), None))
    ticket = json.loads(entry.value)["ticket"]
    assert json.loads(again.value)["ticket"] == proxy.seen(ACQUIRE)[0].body["ticket"] == ticket


def as_in_0_7_0(request):
    if request.route == LOCK:
        return Reply(404, "notFound", {"path": LOCK})
    if request.route.endswith(ACQUIRE):
        return Reply(400, "badRequest", {"where": "the body", "unknownField": "limit"})


def test_a_waiter_passes_over_an_older_server(db, proxy, second, key, pool):
    proxy.always = as_in_0_7_0
    with Client([proxy.url, second.url], timeout=60) as client:
        with db.lock(key, ttl=LONG):
            waiter = pool.submit(client.lock, key, ttl=LONG)
            until(lambda: second.seen(ACQUIRE))
        assert waiter.result().valid and proxy.seen(ACQUIRE)


def test_a_lock_fails_at_once_if_all_servers_are_older(proxy, second, key):
    proxy.always = second.always = as_in_0_7_0
    with Client([proxy.url, second.url], timeout=60) as client:
        client.get(key)
        with pytest.raises(NothingHappened, match=r"newer than 0\.7\.0"):
            client.lock(key)
    assert len(proxy.seen(LOCK)) == len(second.seen(LOCK)) == 1


@pytest.mark.parametrize("wait", [0, 0.2])
def test_a_waiter_that_gives_up_revokes_its_lease(db, proxied, proxy, url, key, wait):
    with db.lock(key, ttl=LONG, ordered=True, wait=0):
        with pytest.raises(NothingHappened, match="held"):
            proxied.lock(key, ttl=LONG, ordered=True, wait=wait)
        [lease] = proxy.granted()
        until(lambda: not lease_exists(url, lease))
    assert db.get(key) is None and all(
        request.body["waitMs"] <= 1000 * wait for request in proxy.seen((LOCK, ACQUIRE))
    )


@pytest.mark.parametrize("has_lock", [False, True])
@pytest.mark.parametrize("ending", ["cancel", "close"])
def test_an_interrupted_waiter_holds_nothing(db, proxy, url, key, ending, has_lock, monkeypatch):
    async def main():
        async with AsyncClient([proxy.url], timeout=600) as client:
            task = asyncio.create_task(client.lock(key, ttl=10 * LONG, ordered=True))
            [lease] = await asyncio.to_thread(until_queued, db, key)
            if has_lock:
                holder.release()
                await asyncio.to_thread(until, lambda: db.get(key))
            if ending == "cancel":
                task.cancel()
                await asyncio.to_thread(until, lambda: not lease_exists(url, lease))
        with pytest.raises(asyncio.CancelledError if ending == "cancel" else NothingHappened):
            await task
        assert not lease_exists(url, lease)

    # A waiter is no holder, so `close` must not give it time to stop.
    monkeypatch.setattr(_locks, "STOP_SECONDS_MAX", LONG)
    proxy.always = on_acquire("hang")
    with db.lock(key, ttl=LONG, ordered=True) as holder:
        asyncio.run(asyncio.wait_for(main(), 120))
    assert db.get(key) is None


def test_a_cancellation_at_any_step_leaves_no_place(db, proxy, url, key):
    with db.lock(key, ttl=LONG):
        cancel_at_each_step(proxy.url, lambda client, _: client.lock(key, ttl=LONG))
        assert waiters(db, key) == []
    assert not any(lease_exists(url, lease) for lease in proxy.granted())


@pytest.mark.parametrize("noticed_by", ["server", "client"])
def test_a_waiter_whose_lease_is_lost_starts_again(
    db, proxied, proxy, url, key, pool, noticed_by, monkeypatch
):
    with db.lock(key, ttl=10 * LONG):
        waiter = pool.submit(proxied.lock, key, ttl=LONG, ordered=True)
        [lease] = until_queued(db, key)
        if noticed_by == "server":
            assert fetch(url, f"/v1/leases/{lease}/revoke", {}).status == 200
        else:
            # A client that is still waiting for its grant would renew the lease instead.
            until(lambda: proxy.seen(ACQUIRE))
            clock = _leases.now
            monkeypatch.setattr(_leases, "now", lambda: clock() + LONG)
    with waiter.result() as lock:
        assert lock.id != lease and db.get_entry(key).lease == lock.id
    assert not lease_exists(url, lease)


@pytest.mark.parametrize(
    "fault",
    [
        "drop",
        Reply(429, "overloaded"),
        Reply(503, "noQuorum", headers={"retry-after": 61}),
        Reply(504, "outcomeUnknown", {"shouldRetry": False}),
    ],
)
def test_a_waiter_keeps_its_place_after_a_failure(db, proxied, proxy, key, pool, fault):
    with db.lock(key, ttl=LONG):
        waiter = pool.submit(proxied.lock, key, ttl=LONG, ordered=True)
        [lease] = until_queued(db, key)
        until(lambda: proxy.seen(ACQUIRE))
        faults = proxy.next[f"/v1/leases/{lease}/acquire"] = [fault]
        proxy.disconnect()
        until(lambda: not faults)
    assert waiter.result().id == lease
    assert not any("idempotency-key" in request.headers for request in proxy.seen(ACQUIRE))


def test_a_waiter_keeps_its_place_when_its_token_expires(db, proxy, key, pool):
    def refuse_the_old_token(request):
        if request.headers["authorization"] == "Bearer old":
            tokens.append("new")
            return Reply(401, "unauthenticated")

    tokens = ["old"]
    with Client([proxy.url], timeout=60, token=lambda: tokens[-1]) as client:
        with db.lock(key, ttl=LONG):
            waiter = pool.submit(client.lock, key, ttl=LONG, ordered=True)
            [lease] = until_queued(db, key)
            proxy.always = refuse_the_old_token
            proxy.disconnect()
            until(lambda: len(tokens) > 1)
        assert waiter.result().id == lease


def test_a_waiter_asks_again_after_an_early_response(db, proxied, proxy, key, pool, monkeypatch):
    monkeypatch.setattr(_queue, "WAIT_SECONDS", 0.01)
    with db.lock(key, ttl=LONG):
        waiter = pool.submit(proxied.lock, key, ttl=LONG, ordered=True)
        until(lambda: len(proxy.seen(ACQUIRE)) > 2)
    assert {waiter.result().id} == proxy.granted()


def test_a_learner_is_asked_once(proxy, second, key):
    cluster = fetch(proxy.url, "/readyz").headers["epoxy-cluster"]
    proxy.headers = {"epoxy-role": "learner", "epoxy-cluster": cluster}
    proxy.always = lambda request: Reply(503, "notReady") if request.route == LOCK else None
    with Client([proxy.url, second.url], timeout=60) as db, db.lock(key, ordered=True):
        assert len(proxy.seen(LOCK)) == 1 and not db._client._transport.ordered()[0].demoted
