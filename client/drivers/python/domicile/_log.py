"""Forwards the library's log lines to the "domicile" logger, on one thread for each process."""
from __future__ import annotations

import atexit
import logging
import os
import selectors
import threading

from . import _native

_LEVELS = {1: logging.DEBUG, 2: logging.INFO, 3: logging.WARNING, 4: logging.ERROR}
_logger = logging.getLogger("domicile")


class _Forwarder(threading.Thread):
    def __init__(self) -> None:
        super().__init__(name="domicile-log", daemon=True)
        self.queue, self._descriptor = _native.queue_new()
        self._stopping = False

    def run(self) -> None:
        with selectors.PollSelector() as selector:
            selector.register(self._descriptor, selectors.EVENT_READ)
            while not self._stopping:
                selector.select()
                while line := _native.queue_take_log(self.queue):
                    _logger.log(_LEVELS[line[0]], "%s", line[1])

    def stop(self) -> None:
        self._stopping = True
        _native.queue_wake(self.queue)
        self.join(timeout=1)


_forwarders: dict[int, _Forwarder] = {}  # By process ID, because a fork in C code runs no Python hooks.
os.register_at_fork(after_in_child=_forwarders.clear)


def log_queue() -> _native.Queue:
    process = os.getpid()
    if process not in _forwarders:
        forwarder = _Forwarder()
        forwarder.start()
        if _forwarders.setdefault(process, forwarder) is not forwarder:
            forwarder.stop()
    return _forwarders[process].queue


@atexit.register
def _stop_forwarding() -> None:
    """The interpreter aborts if a daemon thread is writing to stderr when it exits."""
    if forwarder := _forwarders.get(os.getpid()):
        forwarder.stop()
