"""Shared by the tests, which run under `domctl dev`."""
from __future__ import annotations

import contextlib
import os
import signal
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import domicile

TIMEOUT = 120  # Seconds, for anything that must succeed.
TIMEOUTS = {"timeout": TIMEOUT, "connect_timeout": TIMEOUT}
CERTS = Path(os.environ["DOMCTL_CERTS"])
FILES = {"ca": CERTS / "cas.pem", "cert": CERTS / "client-local.crt", "key": CERTS / "client-local.key"}
PEMS = {f"{name}_pem": path.read_bytes() for name, path in FILES.items()}


def connect(**options: object) -> domicile.Client:
    return domicile.connect(**{**TIMEOUTS, **options})


def wait_until(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + TIMEOUT
    while not condition():
        assert time.monotonic() < deadline, "the condition did not come true"
        time.sleep(0.005)


def thread_count() -> int:
    return len(os.listdir("/proc/self/task"))


def is_stopped(pid: int) -> bool:
    try:
        return all("(stopped)" in (thread / "status").read_text() for thread in Path(f"/proc/{pid}/task").iterdir())
    except (FileNotFoundError, ProcessLookupError):  # A thread has just exited.
        return False


@contextlib.contextmanager
def node_stopped() -> Iterator[None]:
    """Calls that start in this block get no answer until it ends."""
    pid = int(Path(os.environ["DEMO_DIR"], "local-n1/pid").read_text())
    os.kill(pid, signal.SIGSTOP)
    try:
        wait_until(lambda: is_stopped(pid))
        yield
    finally:
        os.kill(pid, signal.SIGCONT)
