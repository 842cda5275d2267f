"""The keyword options of operations. None always means the default."""
from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Literal, Optional, TypedDict

from . import _native
from ._arguments import (INT64_MAX, NEVER, UINT64_MAX, Data, Duration, Instant, as_bytes, as_optional_text, duration_ms,
                         expiry_ms)
from ._errors import InvalidError, make_error

ReadLevel = Literal["strong", "session", "bounded", "nearest"]
_READ_LEVELS: dict[object, int] = {None: 0, "strong": 1, "session": 2, "bounded": 3, "nearest": 4}
_TEXT_OPTIONS = ("policy", "traceparent", "written_for", "home", "read_for", "require_home")


class Session:
    """Records what its calls have seen, so that reads with read="session" see at least that. It is thread-safe."""

    def __init__(self, token: Data | None = None) -> None:
        self._handle = _native.session_new()
        if token:
            self.merge(token)

    @property
    def token(self) -> bytes:
        """Continues the session in another process."""
        return _native.session_export(self._handle)

    def merge(self, token: Data) -> None:
        """Adds what another session has seen."""
        status, message = _native.session_import(self._handle, as_bytes(token))
        if status:
            raise make_error(status, message)


class CallOptions(TypedDict, total=False):
    timeout: Optional[Duration]
    session: Optional[Session]
    policy: Optional[str]  # Refuse unless the key is bound to this policy.
    traceparent: Optional[str]  # W3C Trace Context.


class ReadForOptions(CallOptions, total=False):
    read_for: Optional[str]  # A place that the policy's read_from must allow too.


class GetOptions(ReadForOptions, total=False):
    read: Optional[ReadLevel]
    staleness_max: Optional[Duration]  # Required by read="bounded".


class RangeOptions(GetOptions, total=False):
    start: Optional[Data]  # Whole keys: start <= key < end and after < key, in either direction.
    end: Optional[Data]
    after: Optional[Data]
    reverse: Optional[bool]
    keys_only: Optional[bool]  # Values are empty.
    home: Optional[str]  # Only the keys that this policy stores.
    index: Optional[bool]  # With `home`: send it the prefix and bounds, which name no subject before their first {.
    cursor: Optional[str]  # From a page with the same prefix, home and direction.
    page_size: Optional[int]  # Rows per request.


class WriteOptions(CallOptions, total=False):
    written_for: Optional[str]  # A place that the policy's write_from must allow too.


class HomeOptions(WriteOptions, total=False):
    home: Optional[str]  # The home of the key's subject, if it has none yet.
    require_home: Optional[str]  # The same, but another home raises PolicyMismatchError.


class PutOptions(HomeOptions, total=False):
    ttl: Optional[Duration]
    expires_at: Optional[Instant]


class TransactionOptions(PutOptions, total=False):
    read_for: Optional[str]  # Applies to its reads.


class FeedOptions(TypedDict, total=False):
    timeout: Optional[Duration]


class FeedCreateOptions(FeedOptions, total=False):
    home: Optional[str]  # Only the changes in this policy.


def check_names(options: Mapping[str, object], kind: Any) -> None:
    """Refuses what the TypedDict `kind` lacks. Ignoring an option such as read_for would skip a residency check."""
    for name in options:
        if name not in kind.__optional_keys__:
            raise TypeError(f"unexpected option {name!r}; this call takes {', '.join(sorted(kind.__optional_keys__))}")


def _as_text_option(name: str, text: object) -> str | None:
    """A traceparent often comes from a stranger's request, so a malformed one is ignored, as the library does."""
    if name == "traceparent" and isinstance(text, str):
        return text if text.isascii() and "\0" not in text else None
    return as_optional_text(name, text)


def encode_options(options: Mapping[str, object], kind: object) -> _native.Options:
    """Returns the fields of dom_options, in the order of to_options() in native/module.c."""
    if not options:
        return None
    check_names(options, kind)
    read, session, ttl, expires_at = map(options.get, ("read", "session", "ttl", "expires_at"))
    if read not in _READ_LEVELS:
        raise InvalidError(f"read must be 'strong', 'session', 'bounded' or 'nearest', not {read!r}")
    if not (session is None or isinstance(session, Session)):
        raise TypeError(f"session must be a domicile.Session, not {type(session).__name__}")
    if ttl is not None and expires_at is not None:
        raise InvalidError("give either ttl or expires_at, not both")
    return (
        duration_ms("timeout", options.get("timeout")),
        _READ_LEVELS[read],
        duration_ms("staleness_max", options.get("staleness_max")),
        session and session._handle,
        UINT64_MAX if NEVER in (ttl, expires_at) else duration_ms("ttl", ttl, INT64_MAX),
        expiry_ms(expires_at),
        *[_as_text_option(name, options.get(name)) for name in _TEXT_OPTIONS],
    )
