"""Optimistic transactions: writes are buffered, and the commit checks the versions of what was read."""
from __future__ import annotations

import builtins
import random
import sys
import time
from collections.abc import Awaitable, Callable, Iterable
from typing import TypeVar

from . import _native
from ._arguments import INT64_MAX, Data, Instant, as_bytes, as_flag, as_integer, as_keys, duration_ms, expiry_ms
from ._connection import Connection
from ._errors import CancelledError, ClosedError, ConflictError, Error, InvalidError
from ._options import ReadForOptions, TransactionOptions, encode_options
from ._results import Entry, WriteResult, check, entries_of, entry_of, small_value, write_result_of
from ._turns import Turn, Turns

T = TypeVar("T")
_BACKOFF_FIRST_SECONDS = 0.002
_BACKOFF_MAX_SECONDS = 0.5
_DEFAULT_EXPIRY = -1  # As the options of the commit say.
_KEEP_TTL = INT64_MAX  # DOM_KEEP_TTL
_RELEASED = -1  # As the expiry time of an alias.
_LOST_ALIAS = (b"", 0)  # No key is empty.
_jitter = random.SystemRandom()  # Leaves the application's seeded sequence alone.


async def read_entries(connection: Connection, keys: list[bytes], options: _native.Options) -> list[Entry | None]:
    """Reads the keys as of one instant."""
    if not keys:
        return []
    handle = await connection.handle()
    if len(keys) == 1:
        return [entry_of(await connection.waiter.wait(_native.get(handle, keys[0], options)))]
    call = await connection.waiter.wait(_native.get_many(handle, keys, options))
    return [entry if entry.version else None for entry in entries_of(check(call))]


def _forbids_rerun(raised: BaseException, unrelated: BaseException | None) -> bool:
    """Whether an exception, or one it wraps, is a cancellation, a close or a write that may apply."""
    errors = [raised]
    for error in errors:
        interrupted = not isinstance(error, Exception) or isinstance(error, (CancelledError, ClosedError))
        interrupted |= hasattr(error, "maybe_applied") and not isinstance(error, Error)  # By a signal handler.
        if interrupted or getattr(error, "maybe_applied", False):
            return True
        wrapped = [error.__cause__, error.__context__]
        if sys.version_info >= (3, 11) and isinstance(error, builtins.BaseExceptionGroup):
            wrapped += error.exceptions
        errors += [inner for inner in wrapped if inner is not None and inner is not unrelated and inner not in errors]
    return False


class AsyncTransaction:
    """One run of a transaction's function. Reads are strong and repeatable, and see the transaction's own writes."""

    def __init__(self, connection: Connection, read_options: _native.Options, turn: Turn) -> None:
        self.result: WriteResult | None = None  # Set once writes have been committed.
        self._connection = connection
        self._read_options = read_options
        self._turn = turn
        self._reads: dict[bytes, Entry | None] = {}
        self._read_requests = 0
        self._expectations: set[tuple[bytes, int]] = set()  # The calls of expect().
        self._writes: dict[bytes, tuple[bytes | None, int]] = {}  # Value (None deletes) and expiry in ms.
        self._aliases: dict[tuple[bytes, bytes], int] = {}  # The expiry in ms, by alias and subject.
        self._ended = False
        self._open_reads = 0
        self._used_late = False  # By a task that outlived the function.
        self._function_failed = False  # Its exception is final, even if that is a ConflictError.

    async def get(self, key: Data) -> bytes | None:
        """Returns the value or None. The transaction commits only if the key is unchanged."""
        return (await self.get_many([key]))[0]

    async def get_many(self, keys: Iterable[Data]) -> list[bytes | None]:
        """Like get(), with one request for all keys."""
        self._check_open()
        wanted = as_keys(keys)
        unread = [key for key in dict.fromkeys(wanted) if key not in self._reads and key not in self._writes]
        self._open_reads += 1
        try:
            await self._turn.before_read(unread)
            entries = await read_entries(self._connection, unread, self._read_options)
        finally:
            self._open_reads -= 1
        for key, entry in zip(unread, entries):
            self._reads.setdefault(key, entry)  # Another task may have read it meanwhile.
        self._check_open()
        self._read_requests += bool(unread)
        return [self._writes[key][0] if key in self._writes else small_value(self._reads[key]) for key in wanted]

    def put(self, key: Data, value: Data, *, expires_at: Instant | None = None, keep_ttl: bool = False) -> None:
        """Writes at the commit. `expires_at` overrides the transaction's expiry options for this key. With
        `keep_ttl`, those options apply only if the key is new.
        """
        self._check_open()
        if as_flag("keep_ttl", keep_ttl) and expires_at is not None:
            raise InvalidError("give either keep_ttl or expires_at, not both")
        expiry = _KEEP_TTL if keep_ttl else _DEFAULT_EXPIRY if expires_at is None else expiry_ms(expires_at)
        self._writes[as_bytes(key)] = as_bytes(value), expiry

    def delete(self, key: Data) -> None:
        """Deletes at the commit."""
        self._check_open()
        self._writes[as_bytes(key)] = None, _DEFAULT_EXPIRY

    def expect(self, key: Data, version: int) -> None:
        """The transaction commits only if the key has this version; 0 means absent."""
        self._check_open()
        self._expectations.add((as_bytes(key), as_integer("version", version)))

    def alias_set(self, alias: Data, subject: Data, *, expires_at: Instant | None = None) -> None:
        """Claims an alias at the commit, for ever by default. If it is taken, ConflictError names it in `key`."""
        self._check_open()
        self._aliases[as_bytes(alias), as_bytes(subject)] = expiry_ms(expires_at)

    def alias_delete(self, alias: Data, subject: Data) -> None:
        """Deletes an alias at the commit, if it is this subject's."""
        self._check_open()
        self._aliases[as_bytes(alias), as_bytes(subject)] = _RELEASED

    def _check_open(self) -> None:
        if self._ended:
            self._used_late = True
            raise InvalidError("the transaction has ended; use it only inside its function")

    def _versions_read(self) -> set[tuple[bytes, int]]:
        return {(key, entry.version if entry else 0) for key, entry in self._reads.items()}

    def _failed_expectations(self, conflict: ConflictError) -> set[tuple[bytes, int]]:
        """Lost aliases count as one: with several, each conflict may name a different one."""
        if any(expiry != _RELEASED and alias == conflict.key for (alias, _), expiry in self._aliases.items()):
            return {_LOST_ALIAS}
        return {pair for pair in self._expectations if pair[0] == conflict.key and pair[1] != conflict.version}

    async def _attempt(self, function: Callable[[AsyncTransaction], Awaitable[T]], options: _native.Options) -> T:
        handled_by_caller = sys.exc_info()[1]
        try:
            try:
                value = await function(self)
            finally:
                self._ended = True
        except Exception as raised:
            if self._read_requests > 1 and not _forbids_rerun(raised, handled_by_caller):
                await self._validate_reads_after(raised)
            self._function_failed = True
            raise
        await self._refuse_open_calls()
        await self._commit(options)
        return value

    async def _refuse_open_calls(self) -> None:
        """The writes that were to follow such a call would be missing from the commit."""
        await self._connection.waiter.yield_once()  # A task that the function created may not have started.
        if self._open_reads or self._used_late:
            raise InvalidError("the transaction's function returned while its calls were open, so nothing was written; "
                               "wait for them before returning")

    async def _validate_reads_after(self, raised: Exception) -> None:
        """The function may have raised only because its reads were from different instants."""
        try:
            await self._validate(sorted(self._versions_read()))
        except Exception as error:
            raise error from raised

    async def _commit(self, options: _native.Options) -> None:
        expectations = sorted(self._expectations | self._versions_read())
        if not self._writes and not self._aliases:
            return await self._validate(expectations)
        writes, aliases = list(self._writes.items()), list(self._aliases.items())
        call = _native.commit(await self._connection.handle(), expectations, writes, aliases, options)
        self.result = write_result_of(await self._connection.waiter.wait(call, writes=True))

    async def _validate(self, expectations: list[tuple[bytes, int]]) -> None:
        """Unlike a commit, this needs no write access."""
        entries = await read_entries(self._connection, [key for key, _ in expectations], self._read_options)
        for (key, expected), entry in zip(expectations, entries):
            version = entry.version if entry else 0
            if version != expected:
                conflict = ConflictError(f"a key has version {version}, but the transaction expected {expected}")
                conflict.key, conflict.version = key, version
                raise conflict


async def run_transaction(connection: Connection, turns: Turns, function: Callable[[AsyncTransaction], Awaitable[T]],
                          options: TransactionOptions) -> T:
    """Each request gets the whole timeout: a commit with only what is left could end with an unknown outcome."""
    commit_options = encode_options({**options, "read_for": None}, TransactionOptions)
    read_options = encode_options({name: options.get(name) for name in ReadForOptions.__annotations__}, ReadForOptions)
    timeout_ms = duration_ms("timeout", options.get("timeout")) or connection.settings.timeout_ms
    deadline = time.monotonic() + timeout_ms / 1000
    backoff = _BACKOFF_FIRST_SECONDS
    failed_before: set[tuple[bytes, int]] = set()
    turn = Turn(turns, connection.waiter, deadline)
    try:
        while True:
            transaction = turn.attempt = AsyncTransaction(connection, read_options, turn)
            try:
                return await transaction._attempt(function, commit_options)
            except ConflictError as error:
                conflict = error
            left = deadline - time.monotonic()
            failed = transaction._failed_expectations(conflict)
            if transaction._function_failed or left <= 0 or failed & failed_before:
                raise conflict
            failed_before = failed
            if not await turn.take(conflict.key):
                await connection.waiter.sleep(min(_jitter.uniform(0, backoff), left))
                backoff = min(2 * backoff, _BACKOFF_MAX_SECONDS)
            elif time.monotonic() >= deadline:
                raise conflict
    finally:
        turn.leave()
