"""Prints the CPU time of a call of the Python client in ms, as JSON. Arguments: URL and CALLS."""

import asyncio
import json
import sys
import time
from collections.abc import Awaitable, Callable

from epoxy_kv import AsyncClient, Client

URL, CALLS = sys.argv[1], int(sys.argv[2])
VALUE = "v" * 64


def cpu_ms(call: Callable[[], object]) -> float:
    call()  # opens the connection
    began = time.process_time()
    for _ in range(CALLS):
        call()
    return 1000 * (time.process_time() - began) / CALLS


async def async_cpu_ms(call: Callable[[str], Awaitable[object]], tasks: int) -> float:
    async def loop(key: str, calls: int) -> None:
        for _ in range(calls):
            await call(key)

    async def run(calls: int) -> None:
        await asyncio.gather(*(loop(f"python-{task:09}", calls) for task in range(tasks)))

    await run(1)  # opens the connections
    calls_each = max(1, CALLS // tasks)
    began = time.process_time()
    await run(calls_each)
    return 1000 * (time.process_time() - began) / (calls_each * tasks)


async def measure_async() -> dict[str, float]:
    async with AsyncClient([URL]) as db:
        return {
            "oneTaskMs": await async_cpu_ms(lambda key: db.put(key, VALUE), 1),
            "manyTasksMs": await async_cpu_ms(lambda key: db.put(key, VALUE), 64),
        }


with Client([URL]) as client:
    figures = {
        "putMs": cpu_ms(lambda: client.put("python-000000000", VALUE)),
        "getMs": cpu_ms(lambda: client.get("python-000000000")),
    }
print(json.dumps(figures | asyncio.run(measure_async())))
