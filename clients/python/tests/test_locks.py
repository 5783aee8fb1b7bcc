import asyncio
import re
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext

import pytest
from support import (
    ACQUIRE,
    GRANT,
    LOCK,
    READ,
    WRITE,
    Reply,
    cancel_at_each_step,
    fetch,
    lease_exists,
    until,
    unused_url,
)

from epoxy_kv import (
    AsyncClient,
    Client,
    LockLost,
    NothingHappened,
    OutcomeUnknown,
    Put,
    _leases,
    _locks,
    _queue,
    _tasks,
    _transport,
)

LONG = 600
"""A TTL that no test outlasts, so that an expiry cannot hide a leak."""


@pytest.fixture
def skip_time(monkeypatch):
    """Advances the clock of leases, as a suspend of the machine does."""

    def skip(seconds):
        clock = _leases.now
        monkeypatch.setattr(_leases, "now", lambda: clock() + seconds)

    return skip


def test_a_lease_renews_itself_until_it_is_revoked(db, proxied, proxy, key, skip_time):
    with proxied.lease(LONG) as lease:
        proxied.put(key, "v", lease=lease)
        proxy.next[f"/v1/leases/{lease.id}/renew"] = ["drop"]
        skip_time(LONG / 2)
        until(lambda: lease._lease._seconds_left() > LONG / 2)
        skip_time(LONG / 2)
        assert lease.valid and not lease.lost.is_set()
    assert lease.why == "ended" and lease.lost.is_set() and db.get(key) is None
    with pytest.raises(NothingHappened, match="leaseNotFound"):
        db.put(key, "v", lease=lease)


def test_a_lease_is_lost_before_its_ttl_and_stays_lost(db, skip_time):
    lease = db.lease(LONG)
    lost = lease.lost
    skip_time(0.89 * LONG)
    assert not lease.valid and lease.lost.is_set()
    skip_time(-0.89 * LONG)
    assert lost.wait(120) and not lease.valid and lease.why == "expiring"


def test_a_lease_is_lost_while_its_renewal_hangs(proxied, proxy):
    proxy.always = lambda request: "hang" if request.route.endswith("/renew") else None
    assert proxied.lease(2).lost.wait(120)


def test_an_ended_lease_is_lost_at_its_next_renewal(proxied, proxy, skip_time):
    lease = proxied.lease(LONG)
    proxy.next[f"/v1/leases/{lease.id}/renew"] = [Reply(404, "leaseNotFound")]
    skip_time(LONG / 2)
    assert lease.lost.wait(120) and lease.why == "revoked" and len(proxy.seen("/renew")) == 1


def test_a_slow_grant_is_renewed_before_it_is_used(proxied, proxy, key, skip_time):
    # The first renewal is as slow as the grant.
    proxy.always = lambda _: skip_time(LONG) if len(proxy.requests) < 2 else None
    with proxied.lock(key, ttl=LONG) as lock:
        assert lock.valid and len(proxy.seen("/renew")) == 2


def test_a_lock_that_was_written_but_not_renewed_has_an_unknown_outcome(
    db, proxied, proxy, key, skip_time
):
    proxy.always = lambda r: skip_time(LONG) if r.route == LOCK else Reply(403, "forbidden")
    with pytest.raises(OutcomeUnknown, match="forbidden"):
        proxied.lock(key, ttl=LONG)
    assert db.get(key) == b"locked"


def test_a_free_lock_takes_one_request_each_way(proxied, proxy, key, monkeypatch):
    monkeypatch.setattr(_locks, "POLL_SECONDS", LONG)
    with proxied.lock(key, ttl=LONG) as lock:
        pass
    assert lock.release()
    assert [r.route for r in proxy.requests] == [LOCK, f"/v1/leases/{lock.id}/revoke"]


def test_holders_exclude_each_other_and_leak_no_lease(proxied, proxy, url, key):
    log = []

    def hold(_):
        with proxied.lock(key, ttl=LONG) as lock:
            log.append(lock.token)
            time.sleep(0.01)
            log.append(lock.token)

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(hold, range(8)))
    assert log == sorted(log) and len(set(log)) == 8
    proxied.close()
    assert not any(lease_exists(url, lease) for lease in proxy.granted())


@pytest.mark.parametrize("wait", [0, 0.2])
def test_the_wait_has_a_limit(db, proxied, proxy, url, key, wait):
    with db.lock(key, ttl=LONG), pytest.raises(NothingHappened, match="held"):
        proxied.lock(key, ttl=LONG, wait=wait)
    [lease] = proxy.granted()
    until(lambda: not lease_exists(url, lease))


def test_an_election(db, key):
    assert db.leader(key) is None
    with db.elect(key, "paris", ttl=LONG), ThreadPoolExecutor() as pool:
        assert db.leader(key) == b"paris"
        assert isinstance(pool.submit(db.elect, key, "tokyo", wait=0).exception(), NothingHappened)
    assert db.leader(key) is None


@pytest.mark.parametrize("why", ["deleted", "replaced"])
def test_a_foreign_write_is_a_loss(db, key, why, monkeypatch):
    monkeypatch.setattr(_locks, "POLL_SECONDS", 0.05)
    with pytest.raises(LockLost) as raised, db.lock(key, ttl=LONG) as lock:
        db.delete(key) if why == "deleted" else db.put(key, "locked")
        assert lock.lost.wait(120) and not lock.valid
    assert raised.value.why == lock.why == why


def test_a_block_that_outlasts_its_lock_raises_and_frees_the_key(db, key, skip_time):
    with pytest.raises(LockLost, match="expiring"), db.lock(key, ttl=LONG):
        skip_time(LONG)
    assert db.get(key) is None


def test_the_release_reports_an_unnoticed_revocation(db, url, key, monkeypatch):
    monkeypatch.setattr(_locks, "POLL_SECONDS", LONG)
    with pytest.raises(LockLost, match="revoked"), db.lock(key, ttl=LONG) as lock:
        fetch(url, f"/v1/leases/{lock.id}/revoke", {})


def test_a_retried_release_is_no_loss(proxied, proxy, key):
    with proxied.lock(key, ttl=LONG) as lock:
        proxy.next[f"/v1/leases/{lock.id}/revoke"] = ["drop"]
    assert lock.why == "ended" and len(proxy.seen("/revoke")) == 2


def test_an_expiry_during_the_release_is_no_loss(proxied, proxy, url, key, skip_time):
    def expire(request):
        if request.route.endswith("/revoke"):
            skip_time(LONG)
            fetch(url, request.route, {})

    proxy.always = expire
    with proxied.lock(key, ttl=LONG) as lock:
        pass
    assert lock.why == "ended"


def test_only_the_loss_of_a_plain_lease_is_logged(db, url, key, skip_time, caplog):
    db.lease(LONG).revoke()
    with db.lease(LONG) as revoked:
        fetch(url, f"/v1/leases/{revoked.id}/revoke", {})
    with pytest.raises(LockLost), db.lock(key, ttl=LONG), db.lease(LONG) as expired:
        skip_time(LONG)
    assert [(r.levelname, r.message) for r in caplog.records if r.name == "epoxy_kv"] == [
        ("WARNING", f"the lease {revoked.id} was lost (revoked)"),
        ("WARNING", f"the lease {expired.id} was lost (expiring)"),
    ]


def test_the_release_of_a_lost_leadership_raises(db, key, skip_time):
    leadership = db.elect(key, "me", ttl=LONG)
    skip_time(LONG)
    with pytest.raises(LockLost):
        leadership.release()


def test_a_loss_does_not_replace_the_error_of_the_block(db, key, skip_time):
    with pytest.raises(KeyError), db.lock(key, ttl=LONG):
        skip_time(LONG)
        raise KeyError


def test_a_block_may_go_on_after_its_own_release(db, key, skip_time):
    with db.lock(key, ttl=LONG) as lock:
        lock.release()
        skip_time(LONG)
    assert lock.why == "ended"


@pytest.mark.parametrize("call", ["lock", "elect", "lease"])
def test_a_handle_serves_one_block(db, key, call):
    handle = getattr(db, call)(*{"lock": [key], "elect": [key, "me"], "lease": []}[call], ttl=LONG)
    with handle:
        with pytest.raises(RuntimeError, match="in use"), handle:
            pass
        assert handle.valid
    with pytest.raises(RuntimeError, match="no longer held"), handle:
        pass


def test_an_async_handle_serves_one_block(url, key):
    async def refuses(handle):
        with pytest.raises(RuntimeError):
            async with handle:
                pass

    async def main():
        async with AsyncClient([url], timeout=60) as db:
            for opening in (db.lock(f"{key}/a", ttl=LONG), await db.lock(key, ttl=LONG)):
                async with opening as lock:
                    await refuses(lock)
                    await refuses(opening)
                    assert lock.valid
                await refuses(lock)
                await refuses(opening)
            await (released := await db.lock(key)).release()
            await refuses(released)

    asyncio.run(main())


@pytest.mark.parametrize("in_block", [True, False])
def test_close_waits_for_a_holder_to_stop(db, proxied, proxy, key, in_block, monkeypatch):
    monkeypatch.setattr(_locks, "STOP_SECONDS_MAX", 10 * LONG)
    lock = proxied.lock(key, ttl=5 * LONG)
    with ThreadPoolExecutor() as pool, lock if in_block else nullcontext():
        closing = pool.submit(proxied.close)
        assert lock.lost.wait(120) and lock.why == "closed"
        with pytest.raises(NothingHappened, match="held"):
            db.lock(key, wait=0.2)
        if not in_block:
            lock.release()
    assert closing.done() and db.get(key) is None


def test_an_async_close_waits_for_a_holder_beyond_the_timeout(db, url, key, monkeypatch):
    async def main():
        client = AsyncClient([url], timeout=60)
        async with client.lock(key, ttl=5 * LONG) as lock:
            closing = asyncio.create_task(client.close())
            await lock.lost.wait()
            clock = _tasks.now
            monkeypatch.setattr(_tasks, "now", lambda: clock() + 61)
            await asyncio.sleep(0.2)
            assert db.get(key) == b"locked"
        await asyncio.wait_for(closing, 120)

    monkeypatch.setattr(_locks, "STOP_SECONDS_MAX", 10 * LONG)
    asyncio.run(main())
    assert db.get(key) is None


def test_close_releases_a_lock_whose_holder_does_not_stop(db, proxied, key):
    with proxied.lock(key, ttl=LONG):
        proxied.close()  # as a signal handler does
        assert db.get(key) is None


def test_stuck_calls_are_limited_and_delay_nothing_of_a_lock(db, proxy, key, skip_time):
    async def main():
        async with AsyncClient([proxy.url], timeout=6000) as client:
            lock = await client.lock(key, ttl=LONG)
            proxy.always = lambda request: "hang" if request.route == WRITE else None
            calls = [asyncio.create_task(client.add(f"{key}/n")) for _ in range(2 * limit)]
            await asyncio.to_thread(until, lambda: len(proxy.seen(WRITE)) >= limit)
            skip_time(LONG / 2)
            await asyncio.to_thread(until, lambda: lock._seconds_left() > LONG / 2)
            db.delete(key)
            await asyncio.wait_for(lock.lost.wait(), 120)
            assert await lock.revoke() and len(proxy.seen(WRITE)) == limit
            proxy.always = lambda _: None
            proxy.disconnect()
            await asyncio.gather(*calls)

    limit = _transport.CALLS_MAX
    asyncio.run(main())
    assert int(db.get(f"{key}/n")) == 2 * limit


def test_a_lock_outlasts_the_test_servers_lost_response(db, url, key):
    assert fetch(url, "/testing/lose-next-response", {"prefix": key}).status < 300
    with db.lock(key, ttl=LONG) as lock:
        assert db.get_entry(key).lease == lock.id


def test_locks_share_their_reads(db, proxied, proxy, key, monkeypatch):
    monkeypatch.setattr(_locks, "POLL_SECONDS", 0.05)
    monkeypatch.setattr(_locks, "READ_KEYS_MAX", 4)
    locks = [proxied.lock(f"{key}/{n}", ttl=LONG) for n in range(8)]
    until(lambda: any(len(request.body["keys"]) == 4 for request in proxy.seen(READ)))
    assert max(len(request.body["keys"]) for request in proxy.seen(READ)) == 4
    proxy.always = lambda r: Reply(413, "tooLarge") if len(r.body.get("keys", ())) > 1 else None
    db.delete(f"{key}/5")
    assert locks[5].lost.wait(120) and sum(lock.valid for lock in locks) == 7


def test_a_name_that_is_acquired_again_has_one_valid_holder(db, key):
    first = db.lock(key, ttl=LONG)
    db.delete(key)
    second = db.lock(key, ttl=LONG)
    assert first.lost.wait(120) and second.valid


def test_renewals_and_revocations_are_limited(db, proxy, key, monkeypatch):
    async def main():
        async with AsyncClient([proxy.url], timeout=600) as client:
            transport = client._transport
            transport.renewals, transport.revocations = asyncio.Semaphore(1), asyncio.Semaphore(1)
            locks = [await client.lock(f"{key}/{n}", ttl=LONG) for n in range(6)]
            proxy.always = lambda _: connections.append(len(proxy.connections))
            await asyncio.gather(*(_leases.renew(transport, lock.id, LONG) for lock in locks))

    monkeypatch.setattr(_locks, "POLL_SECONDS", LONG)
    connections = []
    asyncio.run(main())
    assert connections == [1] * 12 and list(db.list(key, read="linearizable")) == []


def test_asyncio_waits_for_a_loss(url, key):
    async def main():
        async with AsyncClient([url], timeout=60) as db, db.elect(key, "me", ttl=LONG) as lock:
            await db.delete(key)
            await asyncio.wait_for(lock.lost.wait(), 120)
            assert not lock.valid

    with pytest.raises(LockLost, match="deleted"):
        asyncio.run(main())


def test_a_dead_semaphores_marker_is_cleared(db, key):
    db.put(key, "epoxy-semaphore:500")
    assert db.leader(key) is None
    assert db.lock(key, wait=0).release()
    db.put(key, "epoxy-semaphore:2")
    assert db.reserve(key, "me")
    db.put(key, "epoxy-semaphore:501")
    with pytest.raises(NothingHappened, match="held"):
        db.lock(key, wait=0)


def test_a_lock_waits_for_the_holders_of_a_semaphore(db, proxied, proxy, key):
    with ThreadPoolExecutor() as pool, db.lease(LONG) as holder:
        slot = Put(f"{key}/.lock/slot/002", "holder", lease=holder)
        db.txn([], [Put(key, "epoxy-semaphore:3"), slot])
        assert not db.reserve(key, "me")
        waiter = pool.submit(proxied.lock, key, ttl=LONG)
        until(lambda: proxy.seen(ACQUIRE))
        assert not waiter.done()
    assert waiter.result().valid


def test_the_first_request_outlasts_an_outage(proxied, proxy, key):
    proxied.get(key)
    # Retry-After exceeds the timeout, so the whole call fails.
    proxy.next[LOCK] = [Reply(503, "noQuorum", headers={"retry-after": 61})] * 2
    assert proxied.lock(key, ttl=LONG).valid and not proxy.next[LOCK]


def test_a_client_that_starts_during_an_outage_waits(proxy, key):
    proxy.next[LOCK] = [Reply(503, "noQuorum", headers={"retry-after": 61})] * 2
    with Client([proxy.url, unused_url()], timeout=60) as client:
        assert client.lock(key, ttl=LONG).valid and not proxy.next[LOCK]


def test_a_client_that_no_endpoint_has_answered_gives_up(key):
    with Client([unused_url()], timeout=0.3) as client, pytest.raises(NothingHappened):
        client.lock(key)


def test_a_cancelled_request_that_arrives_late_takes_no_lock(db, proxy, url, key):
    def delay(request):
        if request.route == LOCK:
            arrived.set()
            until(lambda: any(each.response for each in proxy.seen("/revoke")))

    async def main():
        async with AsyncClient([proxy.url], timeout=600) as client:
            task = asyncio.create_task(client.lock(key, ttl=LONG))
            await asyncio.to_thread(arrived.wait)
            task.cancel()

    arrived, proxy.always = threading.Event(), delay
    asyncio.run(main())
    until(lambda: any(request.response for request in proxy.seen(LOCK)))
    assert len(proxy.seen(GRANT)) == 1 and list(db.list(key)) == []


def test_a_grant_with_an_unknown_outcome_is_repeated(db, proxied, proxy, key):
    proxy.next[LOCK] = [Reply(502, headers={"retry-after": 61}, forward=True)]
    with proxied.lock(key, ttl=LONG) as lock:
        assert proxy.granted() == {lock.id} == {db.get_entry(key).lease}


def test_a_grant_that_was_given_up_is_revoked(db, proxied, proxy, key):
    proxy.next[LOCK] = ["drop", Reply(403, "forbidden")]
    with pytest.raises(OutcomeUnknown):
        proxied.lock(key, ttl=LONG, wait=0)
    until(lambda: db.get(key) is None)


@pytest.mark.parametrize("ending", ["cancel", "close"])
def test_an_interrupted_acquisition_leaves_no_lock(db, proxy, url, key, ending):
    async def main():
        async with AsyncClient([proxy.url], timeout=600) as client:
            task = asyncio.create_task(client.lock(key, ttl=LONG))
            await asyncio.to_thread(until, proxy.granted)
            if ending == "cancel":
                task.cancel()
                await asyncio.to_thread(until, lambda: db.get(key) is None)
        with pytest.raises(asyncio.CancelledError if ending == "cancel" else OutcomeUnknown):
            await task

    proxy.next[LOCK] = ["hang"]
    asyncio.run(main())
    [lease] = proxy.granted()
    assert db.get(key) is None and not lease_exists(url, lease)


def test_a_cancellation_at_any_step_leaves_no_lock(db, url, key):
    cancel_at_each_step(url, lambda client, steps: client.lock(f"{key}/{steps}", ttl=LONG))
    assert list(db.list(key, read="linearizable")) == []


def test_close_ends_a_waiter_that_backs_off(proxied, proxy, key, monkeypatch):
    backing_off = threading.Event()
    monkeypatch.setattr(_queue, "backoff", lambda: (backing_off.set() or LONG for _ in range(1)))
    proxied.get(key)
    proxy.next[LOCK] = [Reply(503, "noQuorum", headers={"retry-after": 61})]
    with ThreadPoolExecutor() as pool:
        waiter = pool.submit(proxied.lock, key)
        assert backing_off.wait(120)
        proxied.close()
        with pytest.raises(NothingHappened, match="closed"):
            waiter.result()


def test_close_leaves_a_plain_lease_to_expire(proxied, url):
    lease = proxied.lease(LONG)
    lost = lease.lost
    proxied.close()
    assert lost.is_set() and not lease.valid and lease_exists(url, lease.id)


@pytest.mark.parametrize("limit", [1, 2])
def test_only_the_present_holder_passes_its_check(db, key, limit):
    with db.lock(key, ttl=LONG, limit=limit) as first:
        assert db.txn([first.check], [Put(f"{key}/data", "first")])
    assert db.txn([first.check], [Put(f"{key}/data", "released")]).failed == 0
    with db.lock(key, ttl=LONG, limit=limit):
        assert db.txn([first.check], [Put(f"{key}/data", "replaced")]).failed == 0
    assert db.get(f"{key}/data") == b"first"


def test_the_check_of_a_slot_outlasts_other_holders(db, key):
    with db.lock(key, ttl=LONG, limit=2) as slot:
        db.lock(key, ttl=LONG, limit=2).release()
        assert db.txn([slot.check], [Put(f"{key}/data", "v")])


def test_a_check_holds_where_a_restore_has_raised_the_tokens(proxied, proxy, key):
    proxy.next[LOCK] = [lambda body: re.sub(rb'"tokenBase":\d+', b'"tokenBase":1000000000', body)]
    with proxied.lock(key, ttl=LONG) as lock:
        assert lock.token > 10**9 and proxied.txn([lock.check], [Put(f"{key}/data", "v")])


def test_a_leadership_has_no_check(db, key):
    with db.elect(key, "me", ttl=LONG) as leadership:
        assert not hasattr(leadership, "check")


def test_a_semaphore_has_one_holder_for_each_slot(db, key):
    slots = [db.lock(key, ttl=LONG, limit=3, wait=0) for _ in range(3)]
    with pytest.raises(NothingHappened, match="held"):
        db.lock(key, limit=3, wait=0)
    assert sorted(each.slot for each in slots) == [0, 1, 2]
    assert slots[0].token < slots[1].token < slots[2].token


def test_a_semaphore_refuses_another_limit(db, proxied, proxy, url, key):
    with db.lock(key, ttl=LONG, limit=2), pytest.raises(NothingHappened, match="limitMismatch"):
        proxied.lock(key, ttl=LONG, limit=3)
    [lease] = proxy.granted()
    until(lambda: not lease_exists(url, lease))


@pytest.mark.parametrize(("limit", "error"), [(0, ValueError), (501, ValueError), ("2", TypeError)])
def test_a_wrong_limit_is_refused_at_once(proxied, proxy, key, limit, error):
    with pytest.raises(error, match="limit"):
        proxied.lock(key, limit=limit)
    assert not proxy.requests


def test_the_loss_of_a_slot_ends_only_its_holder(db, key, monkeypatch):
    monkeypatch.setattr(_locks, "POLL_SECONDS", 0.05)
    first, second = (db.lock(key, ttl=LONG, limit=2) for _ in range(2))
    db.delete(second.check.key)
    assert second.lost.wait(120) and second.why == "deleted" and first.valid


def test_a_slot_is_lost_with_the_marker_of_its_semaphore(db, key, monkeypatch):
    monkeypatch.setattr(_locks, "POLL_SECONDS", 0.05)
    slot = db.lock(key, ttl=LONG, limit=2)
    db.put(key, "other")
    assert slot.lost.wait(120) and slot.why == "replaced"


def test_a_marker_cannot_be_reserved(db, key):
    with pytest.raises(ValueError, match="reserved for semaphores"):
        db.reserve(key, "epoxy-semaphore:2")
