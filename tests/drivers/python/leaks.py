"""A million calls leak no Python objects, C memory, descriptors or threads."""
import asyncio
import contextlib
import ctypes
import gc
import logging
import os
import sys
from collections import deque

import domicile
from support import PEMS, TIMEOUTS, connect, thread_count, wait_until

ROUNDS = 10
GETS = 100_000  # In each round.
MIXES = 20  # In each round. One leaked object in each is above the limit.
GROWTH_MAX = {"objects": ROUNDS * MIXES // 2, "bytes": 256 << 10, "descriptors": 0}


class MallocInfo(ctypes.Structure):
    _fields_ = [(name, ctypes.c_size_t) for name in
                "arena ordblks smblks hblks hblkhd usmblks fsmblks uordblks fordblks keepcost".split()]


mallinfo = ctypes.CDLL(None).mallinfo2
mallinfo.restype = MallocInfo


def usage() -> dict[str, int]:
    gc.collect()
    sys._clear_type_cache()
    heap = mallinfo()
    return {"objects": sys.getallocatedblocks(), "bytes": heap.uordblks + heap.hblkhd,
            "descriptors": len(os.listdir("/proc/self/fd"))}


def mix(db: domicile.Client) -> None:
    session = domicile.Session()
    db.transaction(lambda txn: txn.put("leaks/{a}", txn.get_many(["leaks/key", "absent"])[0]), session=session)
    assert db.get_entry("leaks/{a}", read="session", session=domicile.Session(session.token)).value == b"value"
    assert db.download("leaks/key").read() == b"value"
    assert len(list(db.scan("leaks/", page_size=1))) == 2
    db.upload("leaks/abandoned").write("half")
    with db.upload("leaks/{a}") as upload:
        upload.write("whole")
    db.watch("leaks/").poll(0.001)
    db.start_get("leaks/key").cancel()
    db.stats()
    with contextlib.suppress(domicile.InvalidError):
        db.subject_set_many([("unbound", "default")])
    for failure in [lambda: db.get(""), lambda: db.compare_and_set("leaks/key", 0, ""), lambda: db.download("absent"),
                    lambda: db.get("a", policy="other"), lambda: session.merge("?"), lambda: db.subject_get("unbound")]:
        with contextlib.suppress(domicile.Error):
            failure()
            raise AssertionError("the call did not fail")


def blocking_round(gets: int) -> None:
    db = connect()  # The garbage collector closes it.
    db.renew(**PEMS)
    db.put("leaks/key", "value")
    for _ in range(MIXES):
        mix(db)
    calls = deque(db.start_get("leaks/key") for _ in range(1000))
    for _ in range(gets):
        calls.append(db.start_get("leaks/key"))
        assert calls.popleft().result() == b"value"


async def asyncio_round() -> None:
    async with await domicile.connect_async(**TIMEOUTS) as db:
        tasks = [asyncio.create_task(db.get("leaks/key")) for _ in range(2000)]
        await asyncio.sleep(0)
        for task in tasks[1000:]:
            task.cancel()
        assert await asyncio.gather(*tasks[:1000]) == [b"value"] * 1000


def run(rounds: int, gets: int) -> dict[str, int]:
    for _ in range(rounds):
        blocking_round(gets)
        asyncio.run(asyncio_round())
    gc.collect()
    wait_until(lambda: thread_count() == 2)  # This one, and the one that forwards logs.
    return usage()


logging.disable()
before, after = run(3, 2000), run(ROUNDS, GETS)
growth = {name: after[name] - before[name] for name in before}
print(f"| growth after {ROUNDS * GETS} gets: {growth}")
assert all(growth[name] <= limit for name, limit in GROWTH_MAX.items())
