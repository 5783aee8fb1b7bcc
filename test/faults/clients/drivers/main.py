"""The driver of the Python client. ../README.md has the protocol."""

import json
import os
import ssl
import sys
import threading
import traceback
from base64 import b64decode, b64encode
from pathlib import Path

from epoxy_kv import Check, Client, EpoxyError, LockLost, OutcomeUnknown, Put

settings = json.loads(sys.argv[1])
tls = ssl.create_default_context(cafile=settings.get("caFile"))
if "certFile" in settings:
    tls.load_cert_chain(settings["certFile"], settings["keyFile"])
client = Client(
    settings["endpoints"],
    timeout=settings.get("timeoutMs", 10_000) / 1000,
    token=Path(settings["tokenFile"]).read_text if "tokenFile" in settings else None,
    ssl_context=tls,
    read_from_learners=settings.get("readFromLearners", False),
    traceparent=lambda: settings.get("traceparent"),
)
handles, releases, output = {}, {}, threading.Lock()


def send(id, reply):
    line = json.dumps({"id": id, **reply}, default=lambda data: b64encode(data).decode())
    with output:
        print(line, flush=True)


def fields(entry):
    return {name: getattr(entry, name, None) for name in ("key", "value", "version")}


def spawn(work, *args):
    threading.Thread(target=work, args=args, daemon=True).start()


def hold(id, lock):
    handles[id], releases[id] = lock, lock.release
    spawn(lambda: lock.lost.wait() and send(id, {"event": "lost"}))
    return {"token": lock.token}


def forward(id, watch):
    for event in watch:
        send(id, {"event": event.kind, **fields(event)})


def follow(id, prefix):
    """Sends the whole cache after each change."""

    def report(*_):
        with reporting:
            if id in handles:
                entries = [fields(entry) for entry in handles[id].entries()]
                send(id, {"event": "state", "entries": entries})

    reporting = threading.Lock()
    handles[id] = client.cache(prefix, change=report)
    report()


def run(id, request):
    key, value, expect = (b64decode(request.get(name, "")) for name in ("key", "value", "expect"))
    durations = {"ttlMs": "ttl", "waitMs": "wait", "maxAgeMs": "max_age"}
    options = {name: request[ms] / 1000 for ms, name in durations.items() if ms in request}
    match request["op"]:
        case "get":
            return fields(client.get_entry(key, read=request.get("read"), **options))
        case "put":
            return {"version": client.put(key, value, **options)}
        case "delete":
            return {"version": client.delete(key)}
        case "cas":
            result = client.compare_and_swap(key, expect, value)
            return {"ok": result.ok, **fields(result)}
        case "add":
            return {"ok": client.add(key, request["delta"]).ok}
        case "txn":
            return {"ok": client.txn([Check(key, None)], [Put(key, value)]).ok}
        case "putGuarded":
            return {"ok": client.txn([handles[request["handle"]].check], [Put(key, value)]).ok}
        case "putPair":
            return {"ok": client.txn([], [Put(key + name, value) for name in (b"a", b"b")]).ok}
        case "update":
            return fields(client.update(key, lambda count: str(int(count or 0) + 1)))
        case "register":
            releases[id] = client.register(key, value, **options).close
        case "cache":
            follow(id, key)
        case "list":
            entries = client.list(key, read=request.get("read"), **options)
            return {"entries": [fields(entry) for entry in entries]}
        case "reserve":
            return {"ok": client.reserve(key, value).is_mine}
        case "leader":
            return {"value": client.leader(key)}
        case "lock":
            kind = {name: request[name] for name in ("ordered", "limit") if name in request}
            return hold(id, client.lock(key, **kind, **options))
        case "elect":
            return hold(id, client.elect(key, value, **options))
        case "isValid":
            return {"ok": handles[request["handle"]].valid}
        case "lease":
            releases[id] = client.lease().revoke
        case "watch":
            watch = client.watch(key, start_with_gap=True)
            releases[id] = watch.close
            spawn(forward, id, watch)
        case "release":
            try:
                releases[request["handle"]]()
            except LockLost:
                return {"lost": True}
        case op:
            raise ValueError(f"there is no op {op}")
    return {}


def serve(request):
    try:
        reply = run(request["id"], request)
    except EpoxyError as error:
        outcome = "unknown" if isinstance(error, OutcomeUnknown) else "nothing"
        reply = {"error": {"outcome": outcome, "code": error.code, "message": str(error)}}
    send(request["id"], reply)


def crash(failure):
    traceback.print_exception(failure.exc_value)
    os._exit(1)


threading.excepthook = crash
for line in sys.stdin:
    spawn(serve, json.loads(line))
