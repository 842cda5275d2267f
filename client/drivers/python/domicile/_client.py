"""The API, as coroutines. The blocking client runs the same code with another Waiter."""
from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping
from typing import TYPE_CHECKING, TypeVar

from . import _native
from ._arguments import (UINT64_MAX, Data, Duration, Instant, as_addition, as_bytes, as_flag, as_integer, as_keys,
                         as_optional_text, as_text, duration_ms, expiry_ms)
from ._connection import Connection, ConnectOptions, Endpoints, Pem, parse_settings
from ._errors import Error, NotFoundError, make_error
from ._feed import AsyncFeed, FeedInfo
from ._listing import Listing, Located, Page, SubjectPage, export_entries, located_of
from ._options import (FeedCreateOptions, FeedOptions, GetOptions, HomeOptions, PutOptions, RangeOptions,
                       ReadForOptions, TransactionOptions, WriteOptions, encode_options)
from ._results import (DeleteResult, Entry, Subject, WriteResult, check, delete_result_of, entries_of, entry_of,
                       receipt_of, result_of, small_value, subject_of, value_of, write_result_of)
from ._streams import AsyncDownload, AsyncUpload
from ._transaction import AsyncTransaction, read_entries, run_transaction
from ._turns import Turns
from ._watch import AsyncWatch

if TYPE_CHECKING:
    from typing_extensions import Unpack

T = TypeVar("T")
_IDLE_TIMEOUT_MAX_MS = 24 * 3600 * 1000


async def connect_async(endpoints: Endpoints = None, **options: Unpack[ConnectOptions]) -> AsyncClient:
    """Like connect(), for asyncio."""
    from ._asyncio_waiter import AsyncioWaiter

    return AsyncClient(await Connection.open(parse_settings(endpoints, options), AsyncioWaiter()))


class AsyncClient:
    """A client for asyncio, from connect_async(). Tasks, event loops and forked children may share it."""

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._handle = connection.handle
        self._wait = connection.waiter.wait
        self._turns = Turns()

    async def get(self, key: Data, **options: Unpack[GetOptions]) -> bytes | None:
        """Returns the value, or None if the key is absent."""
        call = None if options else _native.try_get(self._connection.current, key)
        if call is None:
            call = _native.get(await self._handle(), as_bytes(key), encode_options(options, GetOptions))
        return value_of(await self._wait(call))

    async def get_entry(self, key: Data, **options: Unpack[GetOptions]) -> Entry | None:
        """Like get(), with the version and other metadata."""
        call = _native.get(await self._handle(), as_bytes(key), encode_options(options, GetOptions))
        return entry_of(await self._wait(call))

    async def get_many(self, keys: Iterable[Data], **options: Unpack[ReadForOptions]) -> list[bytes | None]:
        """Returns the values of up to 10,000 keys as of one instant, with None for each absent key."""
        return [small_value(entry) for entry in await self.get_entries(keys, **options)]

    async def get_entries(self, keys: Iterable[Data], **options: Unpack[ReadForOptions]) -> list[Entry | None]:
        """Like get_many(), with versions and other metadata."""
        return await read_entries(self._connection, as_keys(keys), encode_options(options, ReadForOptions))

    async def put(self, key: Data, value: Data, **options: Unpack[PutOptions]) -> WriteResult:
        """Stores a value of up to 1 MiB."""
        call = _native.put(await self._handle(), as_bytes(key), as_bytes(value), encode_options(options, PutOptions))
        return write_result_of(await self._wait(call, writes=True))

    async def compare_and_set(self, key: Data, version: int, value: Data, **options: Unpack[PutOptions]) -> WriteResult:
        """Like put(), but raises ConflictError unless the key has this version; 0 means absent."""
        call = _native.cas(await self._handle(), as_bytes(key), as_integer("version", version), as_bytes(value),
                           encode_options(options, PutOptions))
        return write_result_of(await self._wait(call, writes=True))

    async def add(self, key: Data, amount: int = 1, *, min: int | None = None, max: int | None = None,
                  **options: Unpack[PutOptions]) -> int:
        """Adds to a counter atomically and returns the sum, or raises OutOfBoundsError. A key keeps its TTL."""
        call = _native.add(await self._handle(), as_bytes(key), *as_addition(amount, min, max),
                           encode_options(options, PutOptions))
        return int(value_of(check(await self._wait(call, writes=True))) or 0)

    async def delete(self, key: Data, **options: Unpack[WriteOptions]) -> DeleteResult:
        """Deletes the key. The result is true if it existed."""
        call = _native.delete_key(await self._handle(), as_bytes(key), encode_options(options, WriteOptions))
        return delete_result_of(await self._wait(call, writes=True))

    async def transaction(self, function: Callable[[AsyncTransaction], Awaitable[T]],
                          **options: Unpack[TransactionOptions]) -> T:
        """Runs `function`, commits its writes and returns its result. Conflicts rerun it until the timeout."""
        return await run_transaction(self._connection, self._turns, function, options)

    def scan(self, prefix: Data, limit: int | None = None, **options: Unpack[RangeOptions]) -> AsyncIterator[Entry]:
        """Yields the keys with a prefix in byte order. The timeout applies to each request."""
        return Listing(self._connection, _native.scan, prefix, options).entries(limit)

    async def scan_page(self, prefix: Data, limit: int, **options: Unpack[RangeOptions]) -> Page:
        """Returns up to `limit` entries of scan(), and a cursor that continues after them.

        A page of at most 1,000 and `page_size` entries shows each shard at one instant, and may be short although more
        follow.
        """
        return await Listing(self._connection, _native.scan, prefix, options).page(limit)

    def watch(self, prefix: Data, *, token: Data | None = None, policy: str | None = None,
              home: str | None = None) -> AsyncWatch:
        """Watches the keys with a prefix, or those in one home. Without a token, the first event is a gap."""
        return AsyncWatch(self._connection, prefix, token, policy, home)

    def feed(self, name: str) -> AsyncFeed:
        """Reads a feed from its first unacknowledged event. The first poll replaces its earlier consumers."""
        return AsyncFeed(self._connection, name)

    async def feed_create(self, name: str, prefix: Data, *, existing: bool = False, max_bytes: int | None = None,
                          **options: Unpack[FeedCreateOptions]) -> None:
        """Starts keeping the changes under a prefix. Raises ConflictError if a different feed has the name."""
        size = 0 if max_bytes is None else as_integer("max_bytes", max_bytes, 1)
        call = _native.feed_create(await self._handle(), as_text("name", name), as_bytes(prefix),
                                   as_flag("existing", existing), size, encode_options(options, FeedCreateOptions))
        check(await self._wait(call, writes=True))

    async def feed_delete(self, name: str, **options: Unpack[FeedOptions]) -> bool:
        """Deletes a feed and its unacknowledged events. Returns whether it existed."""
        call = _native.feed_delete(await self._handle(), as_text("name", name), encode_options(options, FeedOptions))
        return delete_result_of(await self._wait(call, writes=True)).existed

    async def feed_list(self, **options: Unpack[FeedOptions]) -> list[FeedInfo]:
        """Returns the feeds that this client may read."""
        call = _native.feed_list(await self._handle(), encode_options(options, FeedOptions))
        return [FeedInfo._make(fields) for fields in _native.call_feeds(check(await self._wait(call)))]

    async def upload(self, key: Data, *, version: int | None = None, idle_timeout: Duration | None = None,
                     **options: Unpack[PutOptions]) -> AsyncUpload:
        """Starts writing a value of up to 5 GiB. With `version`, the commit is a compare-and-set."""
        expected = 0 if version is None else as_integer("version", version)
        handle = _native.upload_new(await self._handle(), as_bytes(key), version is not None, expected,
                                    duration_ms("idle_timeout", idle_timeout, _IDLE_TIMEOUT_MAX_MS),
                                    encode_options(options, PutOptions))
        return AsyncUpload(self._connection, handle)

    async def download(self, key: Data, *, offset: int = 0, length: int | None = None,
                       **options: Unpack[GetOptions]) -> AsyncDownload:
        """Opens a value of any size, or a range of it. Raises NotFoundError if the key is absent."""
        end = as_integer("offset", offset) + (UINT64_MAX if length is None else as_integer("length", length))
        handle = _native.download_new(await self._handle(), as_bytes(key), encode_options(options, GetOptions))
        call = check(await self._wait(_native.download_read(handle, offset, 0)))
        entry = entries_of(call)[0]._replace(key=as_bytes(key), value=None)
        return AsyncDownload(self._connection, handle, entry, offset, min(end, entry.size))

    async def erase(self, key: Data, *, prefix: bool = False, wait: bool = True,
                    **options: Unpack[WriteOptions]) -> str:
        """Deletes a key or prefix and removes it from every node's files. Returns the receipt as JSON."""
        call = _native.erase(await self._handle(), as_bytes(key), as_flag("prefix", prefix), as_flag("wait", wait),
                             encode_options(options, WriteOptions))
        return receipt_of(await self._wait(call, writes=True))

    async def subject_set(self, subject: Data, home: str, **options: Unpack[WriteOptions]) -> Subject:
        """Gives a subject its first home. Raises ConflictError if it has another."""
        call = _native.subject_set(await self._handle(), as_bytes(subject), as_text("home", home),
                                   encode_options(options, WriteOptions))
        return subject_of(await self._wait(call, writes=True))

    async def subject_set_many(self, homes: Iterable[tuple[Data, str]],
                               **options: Unpack[WriteOptions]) -> list[Error | None]:
        """Like subject_set() for up to 10,000 (subject, home) pairs. Returns each pair's error, or None."""
        pairs = homes.items() if isinstance(homes, Mapping) else homes
        rows = [(as_bytes(subject), as_text("home", home)) for subject, home in pairs]
        call = _native.subject_set_many(await self._handle(), rows, encode_options(options, WriteOptions))
        statuses = _native.call_row_statuses(check(await self._wait(call, writes=True)))
        return [make_error(status, message, applied) if status else None for status, message, applied in statuses]

    async def subject_get(self, subject: Data, **options: Unpack[GetOptions]) -> Subject:
        """Looks up a subject. Its state is "none" if it has no home."""
        call = _native.subject_get(await self._handle(), as_bytes(subject), encode_options(options, GetOptions))
        return subject_of(await self._wait(call), NotFoundError.status)

    async def subject_move(self, subject: Data, home: str, **options: Unpack[WriteOptions]) -> Subject:
        """Queues a move to another home, which the cluster then finishes."""
        call = _native.subject_move(await self._handle(), as_bytes(subject), as_text("home", home),
                                    encode_options(options, WriteOptions))
        return subject_of(await self._wait(call, writes=True))

    async def subject_erase(self, subject: Data, **options: Unpack[WriteOptions]) -> Subject:
        """Queues the erasure of all the subject's keys, which the cluster then finishes.

        It is safe to repeat: for a subject without a home, the state is "none".
        """
        call = _native.subject_erase(await self._handle(), as_bytes(subject), encode_options(options, WriteOptions))
        return subject_of(await self._wait(call, writes=True), NotFoundError.status)

    async def subject_wait(self, subject: Data, **options: Unpack[GetOptions]) -> Subject:
        """Waits until no move or erasure is in progress."""
        call = _native.subject_wait(await self._handle(), as_bytes(subject), encode_options(options, GetOptions))
        return subject_of(await self._wait(call), NotFoundError.status)

    async def subject_receipt(self, subject: Data, home: str | None = None, **options: Unpack[WriteOptions]) -> str:
        """Waits for an erasure or the move to `home`, and purges the former homes. Returns the receipt as JSON."""
        call = _native.subject_receipt(await self._handle(), as_bytes(subject), as_optional_text("home", home),
                                       encode_options(options, WriteOptions))
        return receipt_of(await self._wait(call, writes=True))

    async def subject_hold(self, subject: Data, reason: str, preserve: bool = False, until: Instant | None = None,
                           **options: Unpack[WriteOptions]) -> int:
        """Places a legal hold, which defers erasures, and returns its ID. With `preserve`, no key can be changed."""
        call = _native.subject_hold(await self._handle(), as_bytes(subject), as_text("reason", reason),
                                    as_flag("preserve", preserve), expiry_ms(until, "until"),
                                    encode_options(options, WriteOptions))
        return write_result_of(await self._wait(call, writes=True)).version

    async def subject_release(self, subject: Data, hold_id: int, **options: Unpack[WriteOptions]) -> None:
        """Releases a legal hold. Raises NotFoundError if the subject has none with this ID."""
        call = _native.subject_release(await self._handle(), as_bytes(subject),
                                       as_integer("hold_id", hold_id, 1, UINT64_MAX),
                                       encode_options(options, WriteOptions))
        check(await self._wait(call, writes=True))

    async def subject_holds(self, subject: Data, **options: Unpack[GetOptions]) -> str:
        """Returns the subject's legal holds and deferred erasures as JSON."""
        call = _native.subject_holds(await self._handle(), as_bytes(subject), encode_options(options, GetOptions))
        return (value_of(await self._wait(call)) or b"").decode()

    async def subject_list(self, prefix: Data, limit: int | None = None,
                           **options: Unpack[RangeOptions]) -> AsyncIterator[Located]:
        """Yields the subjects of a binding that have keys or aliases, by name."""
        async for row in Listing(self._connection, _native.subject_list, prefix, options).entries(limit):
            yield located_of(row)

    async def subject_page(self, prefix: Data, limit: int, **options: Unpack[RangeOptions]) -> SubjectPage:
        """Like scan_page(), for subject_list()."""
        rows, cursor = await Listing(self._connection, _native.subject_list, prefix, options).page(limit)
        return SubjectPage([located_of(row) for row in rows], cursor)

    def subject_export(self, subject: Data, **options: Unpack[ReadForOptions]) -> AsyncIterator[Entry]:
        """Yields all of a subject's keys as of one instant, with whole values. After ConflictError, start again."""
        return export_entries(self._connection, subject, options)

    async def alias_set(self, alias: Data, subject: Data, **options: Unpack[HomeOptions]) -> None:
        """Gives a subject a unique second name. Raises ConflictError if another subject has it."""
        call = _native.alias_set(await self._handle(), as_bytes(alias), as_bytes(subject),
                                 encode_options(options, HomeOptions))
        check(await self._wait(call, writes=True))

    async def alias_get(self, alias: Data, **options: Unpack[GetOptions]) -> Located | None:
        """Returns the subject that has the alias, or None."""
        call = _native.alias_get(await self._handle(), as_bytes(alias), encode_options(options, GetOptions))
        subject = value_of(await self._wait(call))
        return None if subject is None else Located(subject, result_of(call).home)

    async def alias_delete(self, alias: Data, **options: Unpack[WriteOptions]) -> bool:
        """Frees an alias. Returns whether it existed."""
        call = _native.alias_delete(await self._handle(), as_bytes(alias), encode_options(options, WriteOptions))
        return delete_result_of(await self._wait(call, writes=True)).existed

    async def alias_list(self, subject: Data, **options: Unpack[GetOptions]) -> list[bytes]:
        """Returns a subject's aliases, sorted."""
        call = _native.alias_list(await self._handle(), as_bytes(subject), encode_options(options, GetOptions))
        return [row.key for row in entries_of(check(await self._wait(call)))]

    async def keys_together(self, a: Data, b: Data) -> bool:
        """Whether both keys are in one shard or belong to one subject."""
        return _native.keys_together(await self._handle(), as_bytes(a), as_bytes(b))

    async def renew(self, *, cert_pem: Pem, key_pem: Pem, ca_pem: Pem | None = None) -> None:
        """Replaces the credentials. Files need no such call: they are read again when they change."""
        await self._connection.renew(cert_pem, key_pem, ca_pem)

    def stats(self) -> dict[str, int]:
        """Returns the library's counters by name."""
        return dict(_native.client_stats(self._connection.current))

    async def close(self) -> None:
        """Lets open writes finish, unless none does for 2 s. Other open calls and later ones raise ClosedError."""
        import asyncio  # See _asyncio_waiter.py.

        await asyncio.shield(asyncio.get_running_loop().run_in_executor(None, self._connection.close))

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()
