"""Forwards the library's log lines to the "domicile" logger, on one thread or greenlet for each process."""
from __future__ import annotations

import _thread
import atexit
import logging
import os

from . import _green, _native

_LEVELS = {1: logging.DEBUG, 2: logging.INFO, 3: logging.WARNING, 4: logging.ERROR}
_logger = logging.getLogger("domicile")


class _Forwarder:
    """Not a threading.Thread, which fails at its end if the process was monkey-patched after its start."""

    def __init__(self) -> None:
        self.queue, self._descriptor = _native.queue_new()
        self._stopping = False
        self._process = os.getpid()
        self._predates_patching = _green.library() is None
        self._moved = False  # A greenlet has taken over from the thread.
        self._running = _thread.allocate_lock()
        self._running.acquire()
        _thread.start_new_thread(self._run, ())

    def _run(self) -> None:
        while self._is_wanted() and not self._moved:
            self._wait()
            if not self._moved:
                self._forward()
        if not self._moved:
            self._forward()  # Such as the warning of a close just before the exit.
        self._running.release()

    def _run_moved(self) -> None:
        while self._is_wanted():
            self._wait()
            self._forward()

    def _is_wanted(self) -> bool:
        return not self._stopping and self._process == os.getpid()  # As a greenlet, this survives a fork.

    def follow_patching(self, green: _green.Scheduler) -> None:
        """eventlet's locks, which logging then uses, lose a wake-up if two threads share them."""
        if self._predates_patching and not self._moved and _thread.get_native_id() == self._process:
            self._moved = True
            green.spawn(self._run_moved)

    def _forward(self) -> None:
        while line := _native.queue_take_log(self.queue):
            _logger.log(_LEVELS[line[0]], "%s", line[1])

    def _wait(self) -> None:
        if green := _green.scheduler():
            green.wait_readable_in_background(self._descriptor)
        else:
            _native.queue_wait(self.queue)

    def stop(self) -> None:
        self._stopping = True
        _native.queue_wake(self.queue)
        if self._moved:
            self._forward()
        else:
            self._running.acquire(timeout=1)


_forwarders: dict[int, _Forwarder] = {}  # By process ID, because a fork in C code runs no Python hooks.
os.register_at_fork(after_in_child=_forwarders.clear)


def log_queue() -> _native.Queue:
    process = os.getpid()
    if process not in _forwarders:
        forwarder = _Forwarder()
        if _forwarders.setdefault(process, forwarder) is not forwarder:
            forwarder.stop()
    return _forwarders[process].queue


def follow_patching(green: _green.Scheduler) -> None:
    if forwarder := _forwarders.get(os.getpid()):
        forwarder.follow_patching(green)


@atexit.register
def _stop_forwarding() -> None:
    """The interpreter aborts if a daemon thread is writing to stderr when it exits."""
    if forwarder := _forwarders.get(os.getpid()):
        forwarder.stop()
