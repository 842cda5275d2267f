"""The blocking client under gevent or eventlet. test_hosts.py runs this, because patching affects a whole process.

usage: green.py gevent|eventlet before|between|after|sockets

The process is patched before the import, between that and the first connect, or after both. `sockets` is like `before`,
and leaves threads alone.
"""
import gc
import logging
import os
import signal
import sys
import threading
import time

LIBRARY, WHEN = sys.argv[1:]
KEY = f"green/{LIBRARY}/{WHEN}/"
green = __import__(LIBRARY)


def patch() -> None:
    if LIBRARY == "gevent":
        __import__("gevent.monkey").monkey.patch_all(thread=WHEN != "sockets")
    else:
        green.monkey_patch(**{"thread": False} if WHEN == "sockets" else {})


def result(greenlet: object) -> object:
    return greenlet.get() if LIBRARY == "gevent" else greenlet.wait()


if WHEN in ("before", "sockets"):
    patch()
import domicile  # noqa: E402
from support import connect, node_stopped, wait_until  # noqa: E402

if WHEN == "between":
    patch()
db = connect()
db.put(KEY, "old")
if WHEN == "after":
    patch()


def many_greenlets_wait_at_once() -> None:
    with node_stopped():
        shared = db.start_get(KEY)
        greenlets = [green.spawn(db.get, KEY) for _ in range(2000)] + [green.spawn(shared.result) for _ in range(2)]
        wait_until(lambda: db.stats()["calls_in_flight"] > 2000)
    assert {result(greenlet) for greenlet in greenlets} == {b"old"}


def completions_wake_their_greenlet() -> None:
    start = time.monotonic()
    for _ in range(100):
        db.get(KEY)
    assert time.monotonic() - start < 50, "each call waited for the periodic check"


def a_timeout_cancels_the_call() -> None:
    with node_stopped():
        try:
            with green.Timeout(0.05):
                db.get(KEY)
            raise AssertionError("the get ended")
        except green.Timeout as timeout:
            assert not domicile.maybe_applied(timeout)
        assert db.stats()["calls_in_flight"] == 0


def transactions_and_watches_take_turns() -> None:
    def append(txn: domicile.Transaction) -> None:
        txn.put(KEY + "count", (txn.get(KEY + "count") or b"") + b"x")

    watch = db.watch(KEY + "count")
    assert next(watch).kind == "gap"
    watcher = green.spawn(next, (event for event in watch if event.value == b"x" * 8))
    for greenlet in [green.spawn(db.transaction, append) for _ in range(8)]:
        result(greenlet)
    result(watcher)


def close_waits_without_blocking_and_logs() -> None:
    lines, threads, other = [], set(), connect()
    logging.getLogger("domicile").addFilter(
        lambda record: threads.add(threading.get_native_id()) or lines.append(record.getMessage()))
    with node_stopped():
        call = other.start_put(KEY + "closed", "x")
        closer = green.spawn(other.close)
        green.sleep(0)
        assert not call.done(), "close() blocked the hub"
        result(closer)
    wait_until(lambda: any("unfinished writes" in line for line in lines))
    assert WHEN == "sockets" or threads == {os.getpid()}, "patched locks were used on another thread"


def a_signal_handler_can_write() -> None:
    """The handler runs in the hub, since every other greenlet waits."""
    def handle(*_: object) -> None:
        db.put(KEY + "signal", "put")
        db.transaction(lambda txn: txn.put(KEY + "signal", txn.get(KEY + "signal") + b" twice"))
        handled.append(True)

    handled = []
    signal.signal(signal.SIGALRM, handle)
    signal.setitimer(signal.ITIMER_REAL, 0.02)
    wait_until(lambda: handled)
    assert db.get(KEY + "signal") == b"put twice"


def pool_threads_leave_no_descriptors() -> None:
    def descriptors_after_burst() -> int:
        list(pool.imap(lambda n: db.put(f"{KEY}pool{n}", "x"), range(8)))
        wait_until(lambda: pool.size == 0)
        gc.collect()
        return len(os.listdir("/proc/self/fd"))

    pool = __import__("gevent.threadpool").threadpool.ThreadPool(4, idle_task_timeout=0.01)
    counts = [descriptors_after_burst() for _ in range(4)]
    assert counts[-1] <= counts[0], counts


def a_child_reconnects() -> None:
    child = os.fork()
    if child == 0:
        os._exit(db.get(KEY) != b"old" or connect().get(KEY) != b"old")
    assert os.waitpid(child, 0)[1] == 0


many_greenlets_wait_at_once()
completions_wake_their_greenlet()
a_timeout_cancels_the_call()
transactions_and_watches_take_turns()
a_signal_handler_can_write()
close_waits_without_blocking_and_logs()
if LIBRARY == "gevent":  # eventlet's hub shares its epoll set with a child.
    pool_threads_leave_no_descriptors()
    a_child_reconnects()
    assert green.wait(timeout=60), "the driver keeps the event loop alive"
