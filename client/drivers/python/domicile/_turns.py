"""Lets one client's transactions take turns on a key for which they compete. Only their order depends on this."""
from __future__ import annotations

import os
import threading
import time
from collections.abc import Iterable
from concurrent.futures import Future
from typing import Protocol

from ._waiting import Waiter


class Attempt(Protocol):
    """One run of a transaction's function."""

    _ended: bool
    _open_reads: int


class _Queues:
    """The transactions that compete for each key, in order of arrival. The first one's future is done."""

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.by_key: dict[bytes, dict[Future[None], Turn]] = {}


class Turns:
    """A client's queues. A forked child has its own, because its parent's transactions never end there."""

    def __init__(self) -> None:
        self._by_process: dict[int, _Queues] = {}

    def queues(self) -> _Queues:
        return self._by_process.get(os.getpid()) or self._by_process.setdefault(os.getpid(), _Queues())


class Turn:
    """A transaction's place in a queue. It joins one at most, so no two wait for each other.

    A function that has a turn and is not reading may be waiting for a nested transaction, on any thread. So one that
    starts at such a time joins no queue until that function has returned.
    """

    def __init__(self, turns: Turns, waiter: Waiter, deadline: float) -> None:
        self._queues = turns.queues()
        self._waiter = waiter
        self._deadline = deadline
        self._place: tuple[bytes, Future[None]] | None = None
        self._left = False  # A read that outlives the transaction must not queue.
        self.attempt: Attempt | None = None
        with self._queues.lock:
            holders = [next(iter(queue.values())).attempt for queue in self._queues.by_key.values()]
        self._outers = [holder for holder in holders if holder and not holder._ended and not holder._open_reads]

    async def before_read(self, keys: Iterable[bytes]) -> None:
        """Waits behind the transactions that are already queued for one of the keys."""
        await self.take(next((key for key in keys if key in self._queues.by_key), None))

    async def take(self, key: bytes | None) -> bool:
        """Queues for the key, and waits for the turn or the deadline. Returns whether it had to wait."""
        if self._place is None and key is not None and not self._left and all(outer._ended for outer in self._outers):
            with self._queues.lock:
                self._place = key, Future()
                queue = self._queues.by_key.setdefault(key, {})
                queue[self._place[1]] = self
                if len(queue) == 1:
                    self._place[1].set_result(None)
        if self._place is None or self._place[1].done():
            return False
        await self._waiter.until(self._place[1], max(0, self._deadline - time.monotonic()))
        return True

    def leave(self) -> None:
        self._left = True
        self.attempt, self._outers = None, []
        if self._place is None:
            return
        key, ready = self._place
        with self._queues.lock:
            queue = self._queues.by_key.get(key, {})
            queue.pop(ready, None)
            if not queue:
                self._queues.by_key.pop(key, None)
            elif ready.done():
                next(iter(queue)).set_result(None)
