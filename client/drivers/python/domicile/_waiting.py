"""The ways to wait for a call, which are the only difference between the blocking and the asyncio client.

The API is written once, as coroutines that wait through a Waiter. A BlockingWaiter never suspends them, so
run_blocking() completes them in one step, without an event loop.
"""
from __future__ import annotations

import concurrent.futures
import time
from collections.abc import Awaitable
from typing import Protocol, TypeVar

from . import _green, _log, _native
from ._results import OK, result_of

T = TypeVar("T")
_POLL_SECONDS = 0.002


class Waiter(Protocol):
    async def wait(self, call: _native.Call, writes: bool = False) -> _native.Call:
        """Returns the call once it has ended. An interruption cancels it, and is raised once it has ended."""

    async def sleep(self, seconds: float) -> None:
        """Pauses the calling thread or task."""

    async def yield_once(self) -> None:
        """Lets the tasks or greenlets that are ready run first."""

    async def until(self, future: concurrent.futures.Future[None], seconds: float) -> None:
        """Like sleep(), but returns early once another thread or task has completed the future."""


def record_outcome(interruption: BaseException, call: _native.Call, writes: bool) -> None:
    """Informs maybe_applied(). The exception keeps its type, which asyncio and the interpreter rely on."""
    result = result_of(call)
    vars(interruption)["maybe_applied"] = result.maybe_applied or (writes and result.status == OK)


def block(call: _native.Call, writes: bool) -> _native.Call:
    try:
        if green := _green.scheduler():
            _log.follow_patching(green)
            _green.wait(green, call)
        else:
            _native.call_wait(call)
    except BaseException as interruption:
        _native.call_cancel(call)
        _native.call_wait(call)
        record_outcome(interruption, call, writes)
        raise
    return call


def run_blocking(operation: Awaitable[T]) -> T:
    try:
        operation.__await__().send(None)
    except StopIteration as stop:
        result: T = stop.value
        return result
    raise AssertionError("a blocking operation was suspended")


class BlockingWaiter:
    async def wait(self, call: _native.Call, writes: bool = False) -> _native.Call:
        return block(call, writes)

    async def sleep(self, seconds: float) -> None:
        _green.sleep(seconds)

    async def yield_once(self) -> None:
        if green := _green.scheduler():
            green.sleep(0)

    async def until(self, future: concurrent.futures.Future[None], seconds: float) -> None:
        if green := _green.scheduler():
            done = green.semaphore(0)
            future.add_done_callback(lambda _: done.release())
            done.acquire(timeout=seconds)
        elif _green.library():  # The future's lock would need a hub.
            deadline = time.monotonic() + seconds
            while not future.done() and time.monotonic() < deadline:
                _green.sleep(_POLL_SECONDS)
        else:
            concurrent.futures.wait([future], seconds)
