"""The conformance adapter (see ../README.md). usage: adapter blocking|asyncio

Requests are coroutines in both modes. With the blocking client they never suspend, and each runs on a thread.
"""
from __future__ import annotations

import asyncio
import hashlib
import re
import sys
import threading
from collections.abc import Coroutine
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import domicile

BLOCKING = sys.argv[1:] == ["blocking"]
HEX = {"key", "value", "prefix", "after", "token", "chunk", "subject", "ca_pem", "cert_pem", "key_pem",
       "start", "end", "alias"}
NUMBERS = {"version", "in_flight_max", "wait", "page_size", "take", "count", "abort", "offset", "length", "no_wait",
           "limit", "max_bytes", "amount", "min", "max"}
FLAGS = {"reverse", "keys_only", "index", "existing"}

clients: dict[str, Any] = {}
sessions: dict[str, domicile.Session] = {}
watches: dict[str, Any] = {}
feeds: dict[str, Any] = {}
tasks: dict[str, asyncio.Task[None]] = {}
output_lock = threading.Lock()


async def result(value: Any) -> Any:
    return value if BLOCKING else await value


async def next_item(iterator: Any) -> Any:
    try:
        return next(iterator) if BLOCKING else await iterator.__anext__()
    except (StopIteration, StopAsyncIteration):
        return None


def complete(coroutine: Coroutine[Any, Any, None]) -> None:
    assert not list(coroutine.__await__())


def encode(value: object) -> str:
    if isinstance(value, (list, tuple)):
        return ("," if isinstance(value, list) else ":").join(map(encode, value))
    if isinstance(value, bytes):
        return value.hex()
    return "-" if value is None else str(int(value) if isinstance(value, bool) else value)


def decode(operation: str, name: str, text: str) -> tuple[str, object]:
    if name.endswith("_ms"):
        return name[:-3], domicile.NEVER if text == "none" else int(text) / 1000
    if name in NUMBERS or (operation, name) == ("erase", "prefix"):
        return name, int(text)
    if name in FLAGS:
        return name, text == "1"
    if name == "session" and operation != "session_new":
        return name, sessions[text]
    return "home" if name == "to" else name, bytes.fromhex(text) if name in HEX else text


def items(text: str) -> list[list[str]]:
    return [item.split(":") for item in text.split(",")] if text else []


def error_name(error: BaseException) -> str:
    if isinstance(error, domicile.Error):
        return "_".join(re.findall("[A-Z][a-z]+", type(error).__name__)[:-1]).lower()
    if isinstance(error, asyncio.CancelledError):
        return "unknown_outcome" if domicile.maybe_applied(error) else "cancelled"
    return "invalid" if isinstance(error, (TypeError, ValueError)) else "exception"


class Request:
    """Has a method for each operation, which takes the request's fields."""

    def __init__(self, line: str) -> None:
        self.id, self.operation, *words = line.split()
        self.fields = dict(word.split("=", 1) for word in words)
        self.client = self.fields.pop("client", "")
        self.db = clients.get(self.client)
        self.status = "ok"
        self.reply: dict[str, Any] = {}

    async def answer(self) -> None:
        try:
            fields = dict(decode(self.operation, *field) for field in self.fields.items())
            await getattr(self, self.operation)(**fields)
        except (Exception, asyncio.CancelledError) as error:
            self.fail(error)
        tasks.pop(self.id, None)
        with output_lock:
            print(self.id, self.status, *(f"{name}={encode(value)}" for name, value in self.reply.items()), flush=True)

    def fail(self, error: BaseException) -> None:
        self.status = error_name(error)
        self.reply.update(maybe_applied=getattr(error, "maybe_applied", False), message=str(error).encode())
        if isinstance(error, domicile.ConflictError):
            self.reply.update({"key": error.key} if error.key else {}, version=error.version)
        if isinstance(error, domicile.InvalidError) and error.key:
            self.reply.update(key=error.key)
        if isinstance(error, domicile.OutOfBoundsError):
            self.reply.update(counter=error.value, key=error.key)
        if isinstance(error, domicile.Error) and error.receipt:
            self.reply.update(receipt=error.receipt.encode())

    async def call(self, **fields: Any) -> Any:
        return await result(getattr(self.db, self.operation)(**fields))

    renew = close = subject_set = subject_move = subject_erase = alias_set = feed_create = call

    async def connect(self, **fields: Any) -> None:
        clients[self.client] = domicile.connect(**fields) if BLOCKING else await domicile.connect_async(**fields)

    async def stats(self) -> None:
        self.reply = self.db.stats()

    async def cancel(self, request: str) -> None:
        if BLOCKING:
            self.status = "unsupported"
        elif request in tasks:
            tasks[request].cancel()

    async def get(self, **fields: Any) -> None:
        self.reply.update(value=await self.call(**fields))

    async def get_entry(self, **fields: Any) -> None:
        entry = await self.call(**fields)
        self.reply.update(value=entry and entry.value)
        if entry:
            self.reply.update(version=entry.version, expires_at_ms=round((entry.expires_at or 0) * 1000),
                              staleness_ms=round(entry.staleness * 1000), served_by=entry.served_by)

    async def get_many(self, keys: str, **options: Any) -> None:
        entries = await result(self.db.get_entries([bytes.fromhex(key) for key, in items(keys)], **options))
        self.reply.update(rows=[(entry.value, entry.version) if entry else (None, 0) for entry in entries])

    async def put(self, **fields: Any) -> None:
        self.reply.update(version=(await self.call(**fields)).version)

    async def cas(self, **fields: Any) -> None:
        self.reply.update(version=(await result(self.db.compare_and_set(**fields))).version)

    async def add(self, **fields: Any) -> None:
        self.reply.update(counter=await self.call(**fields))

    async def delete(self, **fields: Any) -> None:
        self.reply.update(existed=bool(await self.call(**fields)))

    alias_delete = feed_delete = delete

    async def iterate(self, take: int | None = None, **fields: Any) -> list[Any]:
        rows: list[Any] = []
        iterator = getattr(self.db, self.operation)(**fields)
        while len(rows) != take and (row := await next_item(iterator)):
            rows.append(row)
        return rows

    async def scan(self, **fields: Any) -> None:
        self.reply.update(rows=[(entry.key, entry.value, entry.version) for entry in await self.iterate(**fields)])

    async def scan_page(self, **fields: Any) -> None:
        page = await self.call(**fields)
        self.reply.update(rows=[(row.key, row.value, row.version) for row in page.entries], cursor=page.cursor or "")

    async def subject_list(self, **fields: Any) -> None:
        self.reply.update(rows=await self.iterate(**fields))

    async def subject_page(self, **fields: Any) -> None:
        page = await self.call(**fields)
        self.reply.update(rows=page.subjects, cursor=page.cursor or "")

    async def subject_export(self, **fields: Any) -> None:
        entries = await self.iterate(**fields)
        self.reply.update(rows=[(entry.key, hashlib.sha256(entry.value).digest(), entry.version) for entry in entries])

    async def alias_get(self, **fields: Any) -> None:
        self.reply.update(found=await self.call(**fields))

    async def alias_list(self, **fields: Any) -> None:
        self.reply.update(rows=await self.call(**fields))

    async def feed_list(self, **options: Any) -> None:
        self.reply.update(rows=[(feed.name, feed.prefix, feed.home or "", feed.state, feed.existing, feed.max_bytes,
                                 (feed.consumer or "").encode(), feed.lag_bytes)
                                for feed in await self.call(**options)])

    async def feed_open(self, name: str) -> None:
        feeds[name] = self.db.feed(name)

    async def feed_poll(self, name: str, **options: Any) -> None:
        events = await result(feeds[name].poll(**options))
        self.reply.update(caught_up=feeds[name].caught_up, generation=events.generation,
                          origins=[(row.subject or b"", row.position) for row in events],
                          rows=[(row.kind, row.home or "", row.key, row.value, row.version) for row in events])

    async def feed_consume(self, name: str, key: bytes, abort: int) -> None:
        def handle(batch: domicile.FeedBatch) -> None:
            if abort and any(event.key == key for event in batch):
                raise KeyError
            self.reply["generation"] = batch.generation
            if any(event.key == key for event in batch):
                feeds[name].close()

        try:
            await result(feeds[name].consume(handle))
        except KeyError:
            self.reply["aborted"] = 1

    async def feed_ack(self, name: str, **options: Any) -> None:
        await result(feeds[name].ack(**options))

    async def feed_close(self, name: str) -> None:
        feeds[name].close()

    async def transaction(self, steps: str, **options: Any) -> None:
        async def function(txn: Any) -> None:
            self.reply.update(attempts=self.reply["attempts"] + 1, reads=[])
            for step in items(steps):
                await self.step(txn, *step)

        self.reply.update(attempts=0, reads=[])
        await self.call(function=(lambda txn: complete(function(txn))) if BLOCKING else function, **options)

    async def step(self, txn: Any, action: str, *words: str) -> None:
        if action == "expect":
            return txn.expect(bytes.fromhex(words[0]), int(words[1]))
        if action == "add":
            return txn.add(bytes.fromhex(words[0]), int(words[1]), **dict(zip(("min", "max"), map(int, words[2:]))))
        if action in ("scan", "delete_prefix"):
            return await self.range_step(txn, action, *words)
        if action == "alias_set" and len(words) == 3:
            return txn.alias_set(*map(bytes.fromhex, words[:2]), expires_at=int(words[2]) / 1000)
        arguments, reads = [bytes.fromhex(word) for word in words], self.reply["reads"]
        if action in ("get", "append"):
            reads.append(await result(txn.get(arguments[0])))
        if action == "append":
            txn.put(arguments[0], (reads[-1] or b"") + arguments[1])
        elif action == "keep":
            txn.put(*arguments, keep_ttl=True)
        elif action == "get_many":
            reads += await result(txn.get_many(arguments))
        elif action in ("put", "delete", "alias_set", "alias_delete"):
            getattr(txn, action)(*arguments)
        elif action == "contend" or (action == "interfere" and self.reply["attempts"] == 1):
            await result(self.db.put(*arguments))
        elif action == "throw":
            raise RuntimeError("the transaction's function failed")

    async def range_step(self, txn: Any, action: str, prefix: str, start: str, end: str, limit: str, reverse: str,
                         keys_only: str) -> None:
        bounds = {"start": bytes.fromhex(start), "end": bytes.fromhex(end), "reverse": reverse == "1"}
        arguments = bytes.fromhex(prefix), int(limit) or None
        if action == "delete_prefix":
            self.reply["reads"].append(b"%d" % await result(txn.delete_prefix(*arguments, **bounds)))
        else:
            entries = await result(txn.scan(*arguments, keys_only=keys_only == "1", **bounds))
            self.reply["reads"] += [entry.key + b"=" + entry.value for entry in entries]

    async def session_new(self, session: str, token: bytes | None = None) -> None:
        sessions[session] = domicile.Session(token)

    async def session_merge(self, session: domicile.Session, token: bytes) -> None:
        session.merge(token)

    async def session_token(self, session: domicile.Session) -> None:
        self.reply.update(token=session.token)

    async def watch_open(self, watch: str, **fields: Any) -> None:
        watches[watch] = self.db.watch(**fields)

    async def watch_next(self, watch: str) -> None:
        event = await next_item(watches[watch])
        if event is None:
            raise domicile.ClosedError("the iteration has ended")
        self.reply.update(event=event.kind, token=watches[watch].token)
        if event.kind != "gap":
            self.reply.update(key=event.key, version=event.version)
        if event.kind == "put":
            self.reply.update(value=event.value)

    async def watch_close(self, watch: str) -> None:
        watches[watch].close()

    async def upload(self, chunk: bytes, count: int, abort: int = 0, **fields: Any) -> None:
        upload = await self.call(**fields)
        for _ in range(count):
            await result(upload.write(chunk))
        if abort:
            await result(upload.abort())
        else:
            self.reply.update(version=(await result(upload.commit())).version)

    async def download(self, **fields: Any) -> None:
        content = await result((await self.call(**fields)).read())
        self.reply.update(size=len(content), sha256=hashlib.sha256(content).digest())

    async def erase(self, prefix: int = 0, no_wait: int = 0, **fields: Any) -> None:
        self.reply.update(receipt=(await self.call(prefix=bool(prefix), wait=not no_wait, **fields)).encode())

    async def subject_set_many(self, rows: str, **options: Any) -> None:
        errors = await self.call(homes=[(bytes.fromhex(subject), home) for subject, home in items(rows)], **options)
        self.reply.update(rows=[error_name(error) if error else "ok" for error in errors])

    async def subject_get(self, **fields: Any) -> None:
        subject = await self.call(**fields)
        self.reply.update(home=subject.home or "", destination=subject.destination or "", state=subject.state)

    subject_wait = subject_get

    async def subject_hold(self, preserve: str = "0", **fields: Any) -> None:
        self.reply.update(version=await self.call(preserve=preserve == "1", **fields))

    async def subject_release(self, version: int, **fields: Any) -> None:
        await self.call(hold_id=version, **fields)

    async def subject_holds(self, **fields: Any) -> None:
        self.reply.update(holds=(await self.call(**fields)).encode())

    async def subject_receipt(self, **fields: Any) -> None:
        self.reply.update(receipt=(await self.call(**fields)).encode())


def serve_blocking() -> None:
    with ThreadPoolExecutor(80) as threads:
        for line in sys.stdin:
            threads.submit(complete, Request(line).answer())
        for client in list(clients.values()):
            client.close()


async def serve_asyncio() -> None:
    while line := await asyncio.to_thread(sys.stdin.readline):
        request = Request(line)
        tasks[request.id] = asyncio.create_task(request.answer())


if BLOCKING:
    serve_blocking()
elif sys.argv[1:] == ["asyncio"]:
    asyncio.run(serve_asyncio())
else:
    sys.exit(__doc__)
