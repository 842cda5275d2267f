"""The types that operations return, and how they are read from a call that has ended."""
from __future__ import annotations

from dataclasses import dataclass
from typing import Literal, NamedTuple, Optional

from . import _native
from ._errors import ConflictError, Error, InvalidError, NotFoundError, OutOfBoundsError, TooLargeError, make_error

OK = 0
SubjectState = Literal["none", "settled", "moving", "erasing", "unknown"]


class Entry(NamedTuple):
    """A key with its value and metadata."""

    key: bytes
    value: Optional[bytes]  # None for a value above 1 MiB, which needs download().
    version: int
    size: int  # Bytes of the whole value.
    written_at: float  # Unix time in seconds.
    expires_at: Optional[float]  # Unix time in seconds; None if the key does not expire.
    staleness: float  # An upper bound on the result's age in seconds; 0 for a strong read.
    served_by: str  # The node that answered, such as "eu/ie/eu-west-1/a/n1"; "" if unknown.


@dataclass(frozen=True)
class WriteResult:
    """An acknowledged write."""

    version: int
    degraded: bool  # Only one copy and the witness have acknowledged it.
    served_by: str


@dataclass(frozen=True)
class DeleteResult:
    """An acknowledged delete. It is true if the key existed."""

    existed: bool
    degraded: bool  # Only one copy and the witness have acknowledged it.
    served_by: str

    def __bool__(self) -> bool:
        return self.existed


@dataclass(frozen=True)
class Subject:
    """Where a subject's keys are stored."""

    state: SubjectState
    home: Optional[str]  # A policy's name; None in the state "none".
    destination: Optional[str]  # The new home, while a move is in progress.


class Result(NamedTuple):
    """A dom_result, in the order of _native.call_result()."""

    status: int
    message: str
    key: bytes
    version: int
    served_by: str
    more: bool
    gap: bool
    degraded: bool
    maybe_applied: bool
    subject_state: SubjectState
    home: str
    destination: str
    receipt: bytes
    is_snapshot: bool


def result_of(call: _native.Call) -> Result:
    return Result._make(_native.call_result(call))


def error_of(call: _native.Call) -> Error:
    result = result_of(call)
    error = make_error(result.status, result.message, result.maybe_applied)
    error.receipt = result.receipt.decode() or None
    if isinstance(error, ConflictError):
        error.key, error.version = result.key or None, result.version
    if isinstance(error, InvalidError):
        error.key = result.key or None
    if isinstance(error, OutOfBoundsError):
        error.key, error.value = result.key, int(entries_of(call)[0].value or 0)
    return error


def check(call: _native.Call, tolerated: int = OK) -> _native.Call:
    if _native.call_status(call) not in (OK, tolerated):
        raise error_of(call)
    return call


def value_of(call: _native.Call) -> bytes | None:
    value = _native.call_value(call)
    if value is None:
        check(call, NotFoundError.status)
    return value


def entries_of(call: _native.Call) -> list[Entry]:
    return [Entry._make(fields) for _, fields in _native.call_rows(call)]


def entry_of(call: _native.Call) -> Entry | None:
    status, entries = _native.call_status(call), entries_of(call)
    if entries and status in (OK, TooLargeError.status):
        return entries[0]
    check(call, NotFoundError.status)
    return None


def small_value(entry: Entry | None) -> bytes | None:
    if entry and entry.value is None:
        raise TooLargeError(f"a value has {entry.size} bytes; read it with download()")
    return entry.value if entry else None


def write_result_of(call: _native.Call) -> WriteResult:
    result = result_of(check(call))
    return WriteResult(result.version, result.degraded, result.served_by)


def delete_result_of(call: _native.Call) -> DeleteResult:
    result = result_of(check(call, NotFoundError.status))
    return DeleteResult(result.status == OK, result.degraded, result.served_by)


def subject_of(call: _native.Call, tolerated: int = OK) -> Subject:
    result = result_of(check(call, tolerated))
    return Subject(result.subject_state, result.home or None, result.destination or None)


def receipt_of(call: _native.Call) -> str:
    return result_of(check(call)).receipt.decode()
