"""One exception type for each dom_status."""
from __future__ import annotations

import sys

from . import _native


class Error(Exception):
    """The base of Domicile's errors."""

    status: int = -1  # The dom_status of domicile.h.
    maybe_applied: bool = False  # The call may have changed data, or may yet do so.
    receipt: str | None = None  # The incomplete receipt of an erasure, as JSON.

    @property
    def retryable(self) -> bool:
        """Nothing happened, and the same call may succeed later."""
        return _native.status_retryable(self.status) and not self.maybe_applied


class NotFoundError(Error):
    """The key to download or the feed is absent, or the subject has no home."""
    status = 1


class ResidencyRefusedError(Error):
    """The key's policy forbids this from the client's place, or no binding covers the key."""
    status = 3


class PolicyMismatchError(Error):
    """The key is not bound to the policy that the `policy` option names."""
    status = 4


class QuorumUnavailableError(Error):
    """The shard has no known quorum, so nothing was proposed."""
    status = 5


class UnknownOutcomeError(Error):
    """The write may have been applied, or may yet be."""
    status = 6
    maybe_applied = True


class TimedOutError(Error):
    """A read timed out, or a write that was certainly not proposed."""
    status = 7


class BusyError(Error):
    """The client or cluster is overloaded, or a key is locked."""
    status = 8


class TooLargeError(Error):
    """A key, value or transaction exceeds its limit, or the value needs download()."""
    status = 9


class InvalidError(Error, ValueError):
    """An argument is invalid, or an object was used in the wrong state."""
    status = 10
    key: bytes | None = None  # The key at fault, if known, such as a counter whose value is no integer.


class CannotConnectError(Error):
    """No endpoint answers, or a certificate was refused."""
    status = 11


class ClosedError(Error):
    """The client, watch or stream is closed."""
    status = 13


class ConflictError(Error):
    """A key's version or a subject's home is not the expected one, an alias is taken, or a feed has lost events."""
    status = 16
    key: bytes | None = None  # The key that differs, if known.
    version: int = 0  # Its current version; 0 if it is absent.


class NoMemoryError(Error):
    """The client library ran out of memory."""
    status = 17


class CancelledError(Error):
    """The call or upload was cancelled without effect. Cancelled tasks raise asyncio.CancelledError instead."""
    status = 18


class AccessDeniedError(Error):
    """The client lacks the right that the message names."""
    status = 19


class ReplacedError(Error):
    """A newer consumer has taken over the feed. Opening the feed again would take it back."""
    status = 20


class OutOfBoundsError(Error):
    """The sum of add() would have passed a bound or overflowed, so nothing was changed."""
    status = 21
    key: bytes = b""
    value: int = 0  # The counter's current value.


class HeldError(Error):
    """A legal hold or retention keeps the key, so nothing was written. From an erasure: it is deferred."""
    status = 22


_TYPES = {kind.status: kind for kind in Error.__subclasses__()}


def make_error(status: int, message: str, applied: bool = False) -> Error:
    error = _TYPES.get(status, Error)(message)
    error.status, error.maybe_applied = status, applied
    return error


def maybe_applied(exception: BaseException) -> bool:
    """False only if the call that `exception` ended or interrupted certainly changed nothing.

    It also accepts KeyboardInterrupt, asyncio.CancelledError, and the TimeoutError of asyncio's timeouts.
    The answer holds for one driver call only: other calls in the same task, gather() or timeout may have written.
    """
    if hasattr(exception, "maybe_applied"):
        return bool(exception.maybe_applied)
    if (asyncio := sys.modules.get("asyncio")) is None:  # See _asyncio_waiter.py.
        return True
    original = exception.__cause__ or exception.__context__
    from_asyncio = isinstance(exception, (asyncio.CancelledError, asyncio.TimeoutError))
    return maybe_applied(original) if from_asyncio and isinstance(original, asyncio.CancelledError) else True
