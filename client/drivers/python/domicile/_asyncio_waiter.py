"""The Waiter of the asyncio client.

Only connect_async() imports this module, because asyncio imports ssl, which gevent and eventlet must patch first.
"""
from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import os
import weakref

from . import _native
from ._waiting import record_outcome


class _Dispatcher:
    """An event loop's completion queue, shared by all clients. The loop keeps it alive until the loop is closed."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self.loop = loop
        self.futures: dict[_native.Call, asyncio.Future[None]] = {}  # For each call that is still in the queue.
        self.queue, descriptor = _native.queue_new()
        loop.add_reader(descriptor, self._dispatch)

    def _dispatch(self) -> None:
        for call in _native.queue_take_calls(self.queue):
            future = self.futures.pop(call)
            if not future.done():
                future.set_result(None)

    async def cancel(self, call: _native.Call) -> None:
        """Waits until the call has ended, even if the task is cancelled again. That needs no network."""
        _native.call_cancel(call)
        while not _native.call_ended(call):
            self.futures[call] = self.loop.create_future()
            with contextlib.suppress(asyncio.CancelledError):
                await self.futures[call]


_dispatchers: weakref.WeakValueDictionary[int, _Dispatcher] = weakref.WeakValueDictionary()  # By id() of the loop.
os.register_at_fork(after_in_child=_dispatchers.clear)


class AsyncioWaiter:
    async def wait(self, call: _native.Call, writes: bool = False) -> _native.Call:
        loop = asyncio.get_running_loop()
        dispatcher = _dispatchers.get(id(loop))
        if dispatcher is None:
            dispatcher = _dispatchers[id(loop)] = _Dispatcher(loop)
        future = dispatcher.futures[call] = loop.create_future()
        _native.queue_add(dispatcher.queue, call)
        try:
            await future
        except asyncio.CancelledError as interruption:
            await dispatcher.cancel(call)
            record_outcome(interruption, call, writes)
            raise
        return call

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    async def yield_once(self) -> None:
        await asyncio.sleep(0)

    async def until(self, future: concurrent.futures.Future[None], seconds: float) -> None:
        await asyncio.wait([asyncio.wrap_future(future)], timeout=seconds)
