import asyncio
import re
import time
from itertools import count

import pytest
from support import READ, WRITE, Reply, fetch, until, unused_url

from epoxy_kv import AsyncClient, Client, NothingHappened, OutcomeUnknown, _leases, _transport

FORBIDDEN = Reply(403, "forbidden")
NOT_READY = Reply(503, "notReady")
LEARNER = {"epoxy-role": "learner"}


@pytest.fixture
def both(proxy, second):
    with Client([proxy.url, second.url], timeout=60) as client:
        yield client


def keys_of(*proxies):
    return [r.headers["idempotency-key"] for proxy in proxies for r in proxy.seen(WRITE)]


@pytest.mark.parametrize(
    ("fault", "error", "then"),
    [
        (Reply(503, "noQuorum"), NothingHappened, "demote"),
        (Reply(507, "storageFull"), NothingHappened, "demote"),
        (Reply(421, "otherCluster"), NothingHappened, "demote"),
        (Reply(404), NothingHappened, "demote"),
        (Reply(429, "overloaded"), NothingHappened, "retry"),
        (Reply(429), NothingHappened, "retry"),
        (Reply(408, "requestTimeout"), NothingHappened, "retry"),
        (Reply(429, "overloaded", {"reason": "longLeaseLimit"}), NothingHappened, "fail"),
        (Reply(400, "badRequest"), NothingHappened, "fail"),
        (Reply(404, "notFound"), NothingHappened, "fail"),
        (Reply(307, headers={"location": WRITE}), NothingHappened, "fail"),
        (Reply(503), OutcomeUnknown, "demote"),
        (Reply(503, "aProxysOwnCode"), OutcomeUnknown, "demote"),
        (Reply(408), OutcomeUnknown, "demote"),
        (Reply(499), OutcomeUnknown, "demote"),
        (Reply(502), OutcomeUnknown, "demote"),
        (Reply(200), OutcomeUnknown, "demote"),
        (Reply(202), OutcomeUnknown, "demote"),
        (Reply(504, "outcomeUnknown"), OutcomeUnknown, "demote"),
        (Reply(504, "outcomeUnknown", {"shouldRetry": False}), OutcomeUnknown, "fail"),
        ("drop", OutcomeUnknown, "demote"),
        ("truncate", OutcomeUnknown, "demote"),
    ],
)
def test_outcomes(both, proxy, second, key, fault, error, then):
    proxy.always = lambda request: NOT_READY if request.route == "/readyz" else None
    proxy.next[WRITE], second.next[WRITE] = [fault], [FORBIDDEN]
    with pytest.raises(error) as caught:
        both.add(key)
    assert (caught.value.code == "forbidden") == (then != "fail")
    assert len(proxy.seen(WRITE)) == 1
    both.get(key)
    assert bool(second.seen(READ)) == (then == "demote")


@pytest.mark.parametrize("fault", ["drop", "truncate", Reply(502, forward=True)])
def test_a_lost_response_applies_a_write_once(proxied, proxy, key, fault):
    proxy.next[WRITE] = [fault, fault]
    assert proxied.add(key, max=9).value == proxied.get(key) == b"1"
    assert len(keys_of(proxy)) == 3 and len(set(keys_of(proxy))) == 1


@pytest.mark.parametrize("fault", ["hang", "drip"])
def test_a_response_that_never_ends_times_out(proxy, key, fault):
    proxy.always = lambda _: fault
    with Client([proxy.url], timeout=0.6) as db:
        # On a slow machine, a call may time out before it has a connection.
        def outcome(call):
            with pytest.raises((NothingHappened, OutcomeUnknown)) as caught:
                call(key)
            return caught.value

        until(lambda: isinstance(outcome(db.add), OutcomeUnknown))
        assert isinstance(outcome(db.get), NothingHappened)
    assert all(int(r.headers["epoxy-timeout-ms"]) < 600 for r in proxy.seen(WRITE))


@pytest.fixture
def spend(monkeypatch):
    """Advances the clock of calls."""

    def spend(seconds):
        clock = _transport.now
        monkeypatch.setattr(_transport, "now", lambda: clock() + seconds)

    return spend


@pytest.mark.parametrize("fault", ["drop", Reply(503, "noQuorum")])
@pytest.mark.parametrize(
    ("endpoints", "call", "is_longer"), [(1, "get", True), (2, "get", False), (1, "renew", False)]
)
def test_only_one_endpoint_gets_the_rest_of_the_timeout(
    proxy, key, spend, fault, endpoints, call, is_longer
):
    def slow_once(_):
        proxy.always = lambda _: None
        spend(1800)
        return fault

    async def main():
        async with AsyncClient([proxy.url] * endpoints, timeout=6000) as db:
            lease, attempt = await db.lease(6000), db._transport._attempt
            db._transport._attempt = lambda *args: limits.append(args[-1]) or attempt(*args)
            proxy.always = slow_once
            await (db.get(key) if call == "get" else _leases.renew(db._transport, lease.id, 6000))

    limits = []
    asyncio.run(main())
    assert limits[0] == 2000 and (limits[1] > 2000) == is_longer


@pytest.mark.parametrize("is_ready", [True, False])
@pytest.mark.parametrize("cause", ["cancellation", "deadline"])
def test_an_attempt_that_was_cut_short_demotes_only_after_a_probe(
    proxy, second, key, cause, is_ready, monkeypatch
):
    async def main():
        async with AsyncClient([proxy.url, second.url], timeout=60) as db:
            transport, first = db._transport, db._transport.ordered()[0]
            if cause == "cancellation":
                proxy.next[READ] = ["hang"]
                task = asyncio.create_task(db.get(key))
                await asyncio.to_thread(until, lambda: proxy.seen(READ))
                task.cancel()
            else:
                # A call is left with half a second, as after a wait for the client's other calls.
                monkeypatch.setattr(_transport, "now", lambda: 1)
                proxy.always = lambda request: "hang" if request.route == READ else None
                second.always = lambda _: FORBIDDEN
                call = _transport.Call("read", READ, {"keys": [key]}, "entries", timeout=6)
                with pytest.raises(NothingHappened):
                    await transport.send(call, 1.5)
            await asyncio.to_thread(until, lambda: proxy.seen("/readyz") and not first.suspected)
            assert first.demoted != is_ready

    proxy.next["/readyz"] = [None if is_ready else NOT_READY] * 200
    asyncio.run(main())


def test_the_wait_behind_other_calls_counts_towards_the_timeout(proxy, key, monkeypatch):
    monkeypatch.setattr(_transport, "CALLS_MAX", 0)
    with Client([proxy.url], timeout=0.05) as db, pytest.raises(NothingHappened, match="timeout"):
        db.add(key)
    assert not proxy.requests


def test_a_proxy_in_the_environment_is_not_used(proxy, url, key, monkeypatch):
    for name in ("HTTP_PROXY", "http_proxy"):
        monkeypatch.setenv(name, proxy.url)
    for name in ("NO_PROXY", "no_proxy"):
        monkeypatch.delenv(name, raising=False)
    with Client([url], timeout=60) as db:
        assert db.add(key) and not proxy.requests


def test_without_a_connection_nothing_happened(url, key):
    # The server speaks no TLS, so the handshake fails.
    endpoints = [unused_url(), url.replace("http:", "https:")]
    with Client(endpoints, timeout=0.3) as db, pytest.raises(NothingHappened):
        db.add(key)
    with Client([*endpoints, url], timeout=60) as db:
        assert db.add(key)


def test_retry_after_is_respected(proxied, proxy, key):
    proxy.next[WRITE] = [Reply(429, "overloaded", headers={"retry-after": 1})]
    started = time.monotonic()
    proxied.add(key)
    assert time.monotonic() - started >= 1


def test_failover_and_fail_back(both, proxy, second, key):
    proxy.always = lambda _: NOT_READY
    both.add(key)
    until(lambda: proxy.seen("/readyz"))
    both.add(key)
    assert (len(proxy.seen(WRITE)), len(second.seen(WRITE))) == (1, 2)
    proxy.always = lambda _: None
    until(lambda: both.get(key) == b"2" and proxy.seen(READ))


def test_a_learner_serves_reads_and_a_voter_writes(both, proxy, second, key):
    proxy.headers = LEARNER | {
        "epoxy-cluster": fetch(proxy.url, "/readyz").headers["epoxy-cluster"]
    }
    proxy.always = lambda request: NOT_READY if request.route == WRITE else None
    both.add(key)
    both.add(key)
    assert both.get(key) == both.get(key, read="local") == b"2"
    assert (len(proxy.seen(WRITE)), len(proxy.seen(READ)), len(second.seen(READ))) == (1, 2, 0)
    proxy.next[READ] = [Reply(503, "notReady", {"reason": "needsVoter"})]
    assert both.get(key) == both.get(key) == b"2"
    assert (len(proxy.seen(READ)), len(second.seen(READ))) == (4, 1)


@pytest.mark.parametrize("mode", [{"read": "optimistic"}, {"max_age": 1}])
@pytest.mark.parametrize("allowed", [False, True])
def test_a_learner_serves_stale_reads_only_if_allowed(proxy, second, key, mode, allowed):
    proxy.headers = LEARNER
    with Client([proxy.url, second.url], timeout=60, read_from_learners=allowed) as db:
        db.get(key, **mode)
        db.get(key, **mode)
    assert (len(proxy.seen(READ)), len(second.seen(READ))) == ((2, 0) if allowed else (1, 2))


def test_a_learner_is_ready_again_when_it_serves_reads(both, proxy, key):
    unready = Reply(503, headers={"epoxy-serves": "reads"})
    proxy.always = lambda request: unready if request.route == "/readyz" else None
    proxy.next[READ] = ["drop"]
    until(lambda: both.get(key) is None and len(proxy.seen(READ)) == 2)


def test_idempotency_keys_name_the_clusters_hour(proxied, proxy, key):
    proxied.add(key)
    proxied.add(key)
    # The client has the wrong time, as after a suspend. The refusal has the right one.
    proxy.headers = {"epoxy-time": 400_000 * 3600}
    proxied.get(key)
    proxy.headers = {}
    proxied.add(key)
    plain, named, expired, replaced = keys_of(proxy)
    assert re.fullmatch("[0-9a-f]{20}", plain)
    assert re.fullmatch(r"\d{6}\t[0-9a-f]{20}", named)
    assert expired.startswith("400000\t") and int(replaced[:6]) >= int(named[:6])
    assert proxied.get(key) == b"3"


def test_an_expired_key_is_not_replaced_after_an_unknown_outcome(proxied, proxy, key):
    expired = Reply(409, "idempotencyKeyExpired")
    proxy.next[WRITE] = ["drop", expired, expired, expired, expired]
    with pytest.raises(OutcomeUnknown):
        proxied.add(key)
    with pytest.raises(NothingHappened):
        proxied.add(key, idempotency_key="mine")
    with pytest.raises(NothingHappened):
        proxied.add(key)
    assert len(keys_of(proxy)) == 5 and proxied.get(key) == b"1"


def test_a_client_stays_with_its_first_cluster(both, proxy, second, url, key):
    both.get(key)
    proxy.headers = {"epoxy-cluster": "0" * 32}
    both.get(key)
    [request] = second.seen(READ)
    assert request.headers["epoxy-cluster"] == fetch(url, "/readyz").headers["epoxy-cluster"]


def test_a_token_rotates(proxy, key):
    numbers, refusal = count(), Reply(401, "unauthenticated")
    proxy.next[WRITE] = [NOT_READY, refusal, None, refusal, refusal, refusal]
    with Client([proxy.url], timeout=60, token=lambda: f"t{next(numbers)}") as db:
        db.add(key)
        with pytest.raises(NothingHappened, match="unauthenticated"):
            db.add(key)
    with Client([proxy.url], timeout=60, token="fixed") as db, pytest.raises(NothingHappened):
        db.add(key)
    sent = [request.headers["authorization"].split()[1] for request in proxy.seen(WRITE)]
    assert sent == ["t0", "t1", "t2", "t3", "t4", "fixed"]


def test_a_bad_token_neither_shows_nor_hides_an_unknown_outcome(proxy, key):
    tokens = iter(["good", "secret\n", "secret\n"])
    proxy.next[WRITE] = ["drop"]
    with Client([proxy.url], timeout=60, token=lambda: next(tokens)) as db:
        for error in (OutcomeUnknown, NothingHappened):
            with pytest.raises(error, match="tokenUnavailable") as caught:
                db.add(key)
            assert "secret" not in f"{caught.value} {caught.value.__cause__}"
