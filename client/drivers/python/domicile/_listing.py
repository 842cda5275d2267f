"""Fetches scans, lists of subjects and exports page by page."""
from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Mapping
from typing import Any, NamedTuple, Optional

from . import _native
from ._arguments import UINT32_MAX, UINT64_MAX, Data, as_bytes, as_flag, as_integer, as_optional_text
from ._connection import Connection
from ._options import ReadForOptions, GetOptions, RangeOptions, check_names, encode_options
from ._results import Entry, check, entries_of

_PAGE_SIZE = 1000
_REPLY_ROWS_MAX = 1000  # The most rows that one shard returns to a request.


class Page(NamedTuple):
    """Part of a scan."""

    entries: list[Entry]
    cursor: Optional[str]  # Continues the scan on any client; None at its end. It contains keys.


class Located(NamedTuple):
    """A subject's name and the policy that is its home."""

    subject: bytes
    home: str


class SubjectPage(NamedTuple):
    """Part of a list of subjects."""

    subjects: list[Located]
    cursor: Optional[str]  # Continues the list on any client; None at its end. It contains names.


def located_of(row: Entry) -> Located:
    return Located(row.key, (row.value or b"").decode())


class Listing:
    """One scan or list of subjects. `cursor` is behind the last page fetched."""

    def __init__(self, connection: Connection, start: Callable[..., _native.Call], prefix: Data,
                 options: Mapping[str, Any]) -> None:
        check_names(options, RangeOptions)
        given = {name: value for name, value in options.items() if value is not None}
        after = as_bytes(given.pop("after", b""))
        first = max(as_bytes(given.pop("start", b"")), after and after + b"\0")
        self.cursor = as_bytes(given.pop("cursor", b""))
        self._connection, self._start = connection, start
        self._range = (as_bytes(prefix), first, as_bytes(given.pop("end", b"")),
                       as_optional_text("home", given.pop("home", None)),
                       as_flag("reverse", given.pop("reverse", False)),
                       as_flag("keys_only", given.pop("keys_only", False)),
                       as_flag("index", given.pop("index", False)))
        self._page_size = as_integer("page_size", given.pop("page_size", _PAGE_SIZE), 1, UINT32_MAX)
        self._options = encode_options(given, GetOptions)

    async def _fetch(self, left: int) -> list[Entry]:
        call = self._start(await self._connection.handle(), self._range, self.cursor, min(left, self._page_size),
                           self._options)
        page = entries_of(check(await self._connection.waiter.wait(call)))
        self.cursor = _native.call_cursor(call)
        return page

    async def page(self, limit: int) -> Page:
        """A page that fits one request is one reply, since the next would be of a later instant."""
        left, entries = as_integer("limit", limit, 1), []
        one_reply = left <= min(self._page_size, _REPLY_ROWS_MAX)
        while True:
            fetched = await self._fetch(left)
            entries += fetched
            left -= len(fetched)
            if not self.cursor or left == 0 or one_reply:
                return Page(entries, self.cursor.decode() or None)

    async def entries(self, limit: int | None) -> AsyncIterator[Entry]:
        left = UINT64_MAX if limit is None else as_integer("limit", limit, 1)
        while left > 0:
            page = await self._fetch(left)
            left = left - len(page) if self.cursor else 0
            for entry in page:
                yield entry


async def export_entries(connection: Connection, subject: Data, options: ReadForOptions) -> AsyncIterator[Entry]:
    """Joins the rows that follow a large value's first row into that value."""
    name, encoded = as_bytes(subject), encode_options(options, ReadForOptions)
    cursor, content = b"", bytearray()
    large: Entry | None = None
    while True:
        call = _native.subject_export(await connection.handle(), name, cursor, encoded)
        for row in entries_of(check(await connection.waiter.wait(call))):
            if row.value is None:
                large = row
            elif large:
                content += row.value
            else:
                yield row
            if large and len(content) == large.size:
                yield large._replace(value=bytes(content))
                large, content = None, bytearray()
        if not (cursor := _native.call_cursor(call)):
            return
