"""Enforces the library's rule that a watch or stream has one call at a time."""
import threading

from ._errors import InvalidError


class Exclusive:
    """A context that refuses a second thread or task, instead of making it wait."""

    def __init__(self, name: str) -> None:
        self._name = name
        self._lock = threading.Lock()

    def __enter__(self) -> None:
        if not self._lock.acquire(blocking=False):
            raise InvalidError(f"another thread or task is using this {self._name}")

    def __exit__(self, *exception: object) -> None:
        self._lock.release()
