"""Writes in bursts through the driver, and checks what each outcome promised. It is a process of its own.

usage: load.py flood|bulk CONTROL_FD CERTS SEEDS

It sends a line on the control socket when the first burst is in flight. Once the other end stops sending, it deletes
its keys and sends its report as JSON.
"""
import asyncio
import base64
import json
import os
import random
import select
import socket
import sys
import time
from collections import Counter, defaultdict
from collections.abc import Awaitable, Callable
from contextlib import AsyncExitStack
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import TypeVar

import domicile

from processes import FIRST_REGIONS, PATIENCE_S
from rules import REGULAR

Result = TypeVar("Result")
# Each addition to a counter is another bit, so the sum shows which ones were applied.
ADDITIONS = 40
NARROW_BYTES_PER_SECOND = 1_000_000


@dataclass(frozen=True)
class Burst:
    clients: int
    keys: int
    puts_per_key: int
    value_bytes: int
    counters: int
    # They make each write costly, so that the nodes saturate before this process does.
    feeds: int
    timeouts_s: tuple[float, ...]
    least_s: float


BURSTS = {"flood": Burst(3, 2000, 2, 16, 15, 40, (0.05, 0.2, 0.5, 10), 1),
          # No more than a narrow link carries, or a follower that no quorum needs would fall behind without end.
          "bulk": Burst(3, 8, 1, NARROW_BYTES_PER_SECOND // 8, 0, 0, (10,), 1)}


async def persist(call: Callable[[], Awaitable[Result]]) -> Result:
    """For calls that are safe to repeat, and that a restart of a node may interrupt."""
    deadline = time.monotonic() + PATIENCE_S
    while True:
        try:
            return await call()
        except domicile.Error as error:
            if not (error.retryable or error.maybe_applied) or time.monotonic() > deadline:
                raise
        await asyncio.sleep(0.2)


class Load:
    def __init__(self, burst: Burst, clients: list[domicile.AsyncClient]) -> None:
        self.burst, self.clients = burst, clients
        # New for each load, because a write of unknown outcome may arrive after its key has been deleted.
        self.name = f"{REGULAR}-{os.urandom(4).hex()}"
        self.prefix = f"other/{self.name}/"
        self.outcomes: Counter[str] = Counter()
        self.findings: dict[str, str] = {}
        # By key. A put is known by the first line of its value, and an addition by its bit.
        self.last_put: dict[str, bytes] = {}
        self.unknown_puts: dict[str, set[bytes]] = defaultdict(set)
        self.failed_puts: dict[tuple[str, bytes | None], str] = {}
        self.added: Counter[str] = Counter()
        self.unknown_additions: Counter[str] = Counter()

    async def attempt(self, write: Awaitable[object]) -> domicile.Error | None:
        try:
            await write
        except domicile.Error as error:
            self.outcomes[type(error).__name__] += 1
            return error
        self.outcomes["succeeded"] += 1
        return None

    async def put(self, key: str, mark: bytes) -> bool:
        """Returns false after a certain failure."""
        value = mark + b"\n" + base64.b64encode(os.urandom(self.burst.value_bytes * 3 // 4))
        timeout = random.choice(self.burst.timeouts_s)
        error = await self.attempt(random.choice(self.clients).put(key, value, timeout=timeout))
        if error is None:
            self.last_put[key] = mark
        elif error.maybe_applied:
            self.unknown_puts[key].add(mark)
        else:
            self.failed_puts[key, mark] = repr(error)
        return error is None or error.maybe_applied

    async def put_repeatedly(self, key: str, number: int) -> None:
        """Stops at a certain failure, whose effect a later put would hide."""
        for index in range(self.burst.puts_per_key):
            if not await self.put(key, b"%d.%d" % (number, index)):
                return

    async def add(self, key: str, bit: int) -> None:
        timeout = random.choice(self.burst.timeouts_s)
        error = await self.attempt(random.choice(self.clients).add(key, bit, timeout=timeout))
        self.added[key] |= bit if error is None else 0
        self.unknown_additions[key] |= bit if error is not None and error.maybe_applied else 0

    async def write(self, number: int) -> None:
        writes = [self.put_repeatedly(f"{self.prefix}put-{index}", number) for index in range(self.burst.keys)]
        writes += [self.add(f"{self.prefix}sum-{number}-{index}", 1 << bit)
                   for index in range(self.burst.counters) for bit in range(ADDITIONS)]
        random.shuffle(writes)
        await asyncio.gather(*writes, asyncio.sleep(self.burst.least_s))

    async def read_all(self) -> dict[str, bytes]:
        return {entry.key.decode(): entry.value or b"" async for entry in self.clients[0].scan(self.prefix)}

    def check(self, stored: dict[str, bytes]) -> None:
        for key in (f"{self.prefix}put-{index}" for index in range(self.burst.keys)):
            mark = stored[key].split(b"\n")[0] if key in stored else None
            if (key, mark) in self.failed_puts:
                self.findings["a put that certainly failed was applied"] = f"{key}: {self.failed_puts[key, mark]}"
            elif mark != self.last_put.get(key) and mark not in self.unknown_puts[key]:
                self.findings["an acknowledged put is lost"] = f"{key} is {mark!r}, not {self.last_put.get(key)!r}"
        for key, added in self.added.items():
            if (total := int(stored.get(key, 0))) & ~self.unknown_additions[key] != added:
                self.findings["an addition is lost, repeated or applied after a certain failure"] = (
                    f"{key} is {total:#x}; {added:#x} succeeded, and {self.unknown_additions[key]:#x} is unknown")

    async def run(self, control: socket.socket) -> None:
        feeds, number = [f"{self.name}-{index}" for index in range(self.burst.feeds)], 0
        await asyncio.gather(*(persist(partial(self.clients[0].feed_create, feed, self.prefix)) for feed in feeds))
        while number == 0 or not select.select([control], [], [], 0)[0]:
            writing = asyncio.create_task(self.write(number))
            if number == 0:
                control.sendall(b"started\n")
            await writing
            self.check(stored := await persist(self.read_all))
            number += 1
        await asyncio.gather(*(persist(partial(self.clients[0].feed_delete, feed)) for feed in feeds))
        await asyncio.gather(*(persist(partial(self.clients[0].delete, key)) for key in stored))


async def main(kind: str, control_fd: str, certs: str, seeds: str) -> None:
    with socket.socket(fileno=int(control_fd)) as control:
        async with AsyncExitStack() as stack:
            regions = FIRST_REGIONS * (BURSTS[kind].clients // len(FIRST_REGIONS))
            load = Load(BURSTS[kind], [await stack.enter_async_context(await domicile.connect_async(
                seeds.split(","), connect_timeout=PATIENCE_S, ca_file=Path(certs, "cas.pem"),
                cert_file=Path(certs, f"client-{region}.crt"), key_file=Path(certs, f"client-{region}.key")))
                for region in regions])
            await load.run(control)
        control.sendall(json.dumps({"outcomes": load.outcomes, "findings": load.findings}).encode())


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
