"""Measures gets of one key through the driver, or through redis-py and the Redis port at REDIS_ADDRESS.

usage: bench native|asyncio|threads|gevent|redis|redis-asyncio KEY COUNT IN_FLIGHT
       bench steps REGION

`native` and `redis` send batches of IN_FLIGHT gets, and a latency is that of a batch. The others run IN_FLIGHT tasks,
threads or greenlets.
redis-py uses hiredis if that is installed (Debian: python3-hiredis).
"""
from __future__ import annotations

import asyncio
import importlib
import json
import os
import statistics
import sys
import threading
import time
from collections.abc import Callable, Sequence
from typing import Any

import domicile

WARM_UP_GETS = 2000
Run = Callable[[int], list[float]]  # Does so many gets, and returns the latencies in seconds.


def connect_redis(module: str) -> Any:
    address = os.environ.get("REDIS_ADDRESS") or sys.exit("bench: set REDIS_ADDRESS to the Redis port's host:port")
    return importlib.import_module(module).from_url(f"redis://{address}")


def check(values: Sequence[bytes | None], expected: bytes | None) -> None:
    if expected is None or values.count(expected) != len(values):
        sys.exit("bench: the key is absent, or its value has changed")


def native_batch(db: domicile.Client, key: bytes, size: int) -> list[bytes | None]:
    return [call.result() for call in [db.start_get(key) for _ in range(size)]]


def redis_batch(db: Any, key: bytes, size: int) -> Any:
    pipeline = db.pipeline(transaction=False)
    for _ in range(size):
        pipeline.get(key)
    return pipeline.execute()


def in_batches(db: Any, batch: Callable[[Any, bytes, int], list[bytes | None]], key: bytes, in_flight: int) -> Run:
    expected = db.get(key)

    def run(count: int) -> list[float]:
        latencies = []
        for done in range(0, count, in_flight):
            start = time.perf_counter()
            values = [db.get(key)] if in_flight == 1 else batch(db, key, min(in_flight, count - done))
            latencies.append(time.perf_counter() - start)
            check(values, expected)
        return latencies
    return run


def in_tasks(loop: asyncio.AbstractEventLoop, db: Any, key: bytes, in_flight: int) -> Run:
    expected = loop.run_until_complete(db.get(key))

    def run(count: int) -> list[float]:
        latencies, remaining = [], iter(range(count))

        async def work() -> None:
            for _ in remaining:
                start = time.perf_counter()
                value = await db.get(key)
                latencies.append(time.perf_counter() - start)
                check([value], expected)

        loop.run_until_complete(asyncio.gather(*[loop.create_task(work()) for _ in range(in_flight)]))
        return latencies
    return run


def in_threads(db: domicile.Client, key: bytes, in_flight: int) -> Run:
    expected = db.get(key)

    def run(count: int) -> list[float]:
        latencies, values, remaining = [], [], iter(range(count))

        def work() -> None:
            for _ in remaining:
                start = time.perf_counter()
                values.append(db.get(key))
                latencies.append(time.perf_counter() - start)

        threads = [threading.Thread(target=work) for _ in range(in_flight)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        if len(values) != count:
            sys.exit("bench: a get failed")
        check(values, expected)
        return latencies
    return run


def prepare(mode: str, key: bytes, in_flight: int) -> Run:
    if mode == "gevent":
        importlib.import_module("gevent.monkey").patch_all(ssl=False)
    if mode in ("threads", "gevent"):
        return in_threads(domicile.connect(), key, in_flight)
    if mode == "native":
        return in_batches(domicile.connect(), native_batch, key, in_flight)
    if mode == "redis":
        return in_batches(connect_redis("redis"), redis_batch, key, in_flight)
    loop = asyncio.new_event_loop()
    asyncio.set_event_loop(loop)
    if mode == "asyncio":
        return in_tasks(loop, loop.run_until_complete(domicile.connect_async()), key, in_flight)
    if mode == "redis-asyncio":
        return in_tasks(loop, connect_redis("redis.asyncio"), key, in_flight)
    sys.exit(__doc__)


def main() -> None:
    if len(sys.argv) == 3 and sys.argv[1] == "steps":
        importlib.import_module("steps").take_steps(sys.argv[2])  # Not above: gevent must patch its imports first.
        return
    if len(sys.argv) != 5 or not all(word.isdecimal() and int(word) > 0 for word in sys.argv[3:]):
        sys.exit(__doc__)
    count = int(sys.argv[3])
    run = prepare(sys.argv[1], os.fsencode(sys.argv[2]), int(sys.argv[4]))
    run(min(count, WARM_UP_GETS))
    start = time.perf_counter()
    latencies = run(count)
    rate = count / (time.perf_counter() - start)
    print(json.dumps({"gets_per_s": round(rate), "p50_us": round(statistics.median(latencies) * 1e6, 1)}))


if __name__ == "__main__":
    main()
