"""Lets other greenlets run while the blocking client waits, in a process that gevent or eventlet has monkey-patched.

The library is looked up for each wait, because a server may patch its workers after the application has connected.
"""
from __future__ import annotations

import os
import sys
import time
import weakref
from collections.abc import Callable
from importlib import import_module
from typing import Any, NamedTuple

from . import _native

_RECHECK_SECONDS = 1


class Scheduler(NamedTuple):
    """The functions of gevent or eventlet that the driver uses."""

    get_hub: Callable[[], object]
    may_switch: Callable[[], bool]  # This thread has a hub, and another greenlet than the hub's is running.
    sleep_thread: Callable[[float], None]  # time.sleep() as it was before the patching.
    spawn: Callable[[Callable[[], None]], Any]
    sleep: Callable[[float], None]
    semaphore: Callable[[int], Any]
    wait_readable: Callable[[int], None]
    wait_readable_in_background: Callable[[int], None]  # Does not keep gevent.wait() from returning.
    run_in_thread: Callable[..., None]


def _gevent() -> Scheduler:
    gevent, socket = import_module("gevent"), import_module("gevent.socket")

    def wait_in_background(descriptor: int) -> None:
        with gevent.get_hub().loop.io(descriptor, 1, ref=False) as readable:
            socket.wait(readable)

    existing_hub = import_module("gevent.hub")._get_hub
    return Scheduler(gevent.get_hub, lambda: existing_hub() not in (None, gevent.getcurrent()),
                     import_module("gevent.monkey").get_original("time", "sleep"), gevent.spawn, gevent.sleep,
                     import_module("gevent.lock").Semaphore, socket.wait_read, wait_in_background,
                     lambda function, *arguments: gevent.get_hub().threadpool.apply(function, arguments))


def _eventlet() -> Scheduler:
    eventlet, hubs = import_module("eventlet"), import_module("eventlet.hubs")

    def wait_readable(descriptor: int) -> None:
        hubs.trampoline(descriptor, read=True)

    def may_switch() -> bool:
        hub = getattr(hubs._threadlocal, "hub", None)
        return hub is not None and hub.greenlet is not eventlet.getcurrent()

    return Scheduler(hubs.get_hub, may_switch, eventlet.patcher.original("time").sleep, eventlet.spawn, eventlet.sleep,
                     eventlet.Semaphore, wait_readable, wait_readable, import_module("eventlet.tpool").execute)


_scheduler: Scheduler | None = None  # Patching cannot be undone.


def library() -> Scheduler | None:
    """None if the process uses ordinary threads."""
    global _scheduler
    if _scheduler is None:
        # Another thread may be halfway through importing either module.
        if patched := getattr(sys.modules.get("gevent.monkey"), "is_module_patched", None):
            _scheduler = _gevent() if patched("socket") or patched("threading") else None
        if patched := getattr(sys.modules.get("eventlet.patcher"), "is_monkey_patched", None):
            _scheduler = _eventlet() if patched("socket") or patched("thread") else _scheduler
    return _scheduler


def scheduler() -> Scheduler | None:
    """None if the caller must block its thread.

    A thread without a hub, such as a worker of a thread pool, has no other greenlet to run, and a hub that was made for
    it could outlive it. The hub itself cannot wait, and yet runs signal handlers.
    """
    green = library()
    return green if green and green.may_switch() else None


def sleep(seconds: float) -> None:
    if green := library():
        (green.sleep if green.may_switch() else green.sleep_thread)(seconds)
    else:
        time.sleep(seconds)


class _Dispatcher:
    """A hub's completion queue, shared by all clients. A greenlet reads it for as long as others wait."""

    def __init__(self, green: Scheduler) -> None:
        self.process = os.getpid()
        self._green = green
        self._queue, self._descriptor = _native.queue_new()
        self._waiting: dict[_native.Call, list[Any]] = {}  # The semaphores to release.
        self._reader: Callable[[], Any] = lambda: None  # A weak reference, because a greenlet refers to its hub.

    def _read(self) -> None:
        while self._waiting and self.process == os.getpid():  # Greenlets survive a fork, and queues do not.
            self._green.wait_readable(self._descriptor)
            for call in _native.queue_take_calls(self._queue):
                for ended in self._waiting.pop(call, ()):
                    ended.release()

    def wait(self, call: _native.Call) -> None:
        """Checks the call now and then, because a signal handler's exception or a fork may end the reader."""
        if self._reader() is sys.modules["greenlet"].getcurrent():  # A signal handler has interrupted it.
            return _native.call_wait(call)
        ended = self._green.semaphore(0)
        try:
            self._waiting.setdefault(call, []).append(ended)
            _native.queue_add(self._queue, call)
            while not _native.call_ended(call):
                reader = self._reader()
                if reader is None or reader.dead:
                    self._reader = weakref.ref(self._green.spawn(self._read))
                ended.acquire(timeout=_RECHECK_SECONDS)
        finally:
            for other in self._waiting.pop(call, ()):
                other.release()


_dispatchers: weakref.WeakKeyDictionary[object, _Dispatcher] = weakref.WeakKeyDictionary()  # By hub.


def wait(green: Scheduler, call: _native.Call) -> None:
    """Returns once the call has ended."""
    if _native.call_ended(call):
        return
    hub = green.get_hub()
    dispatcher = _dispatchers.get(hub)
    if dispatcher is None or dispatcher.process != os.getpid():
        dispatcher = _dispatchers[hub] = _Dispatcher(green)
    dispatcher.wait(call)
