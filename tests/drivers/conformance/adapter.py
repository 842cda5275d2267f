"""The suite's end of the adapter protocol, which tests/drivers/README.md defines."""
import asyncio
import itertools
from dataclasses import dataclass

from cluster import DEMO
from expect import PATIENCE_S, Failure, require

# How a request that certainly had no effect can end when its time runs out.
UNAVAILABLE = ("timed_out", "quorum_unavailable", "cannot_connect", "busy")


def encode(value: object) -> str:
    if isinstance(value, bytes):
        return value.hex()
    if isinstance(value, (list, tuple)):
        return ("," if isinstance(value, list) else ":").join(map(encode, value))
    return str(int(value) if isinstance(value, bool) else value)


def decode(text: str) -> bytes | None:
    return None if text == "-" else bytes.fromhex(text)


@dataclass(frozen=True)
class Reply:
    request: str  # For messages.
    status: str
    fields: dict[str, str]

    def text(self, name: str) -> str:
        if name not in self.fields:
            raise Failure(f"no field `{name}`: {self}")
        return self.fields[name]

    def number(self, name: str) -> int:
        return int(self.text(name))

    def data(self, name: str) -> bytes | None:
        return decode(self.text(name))

    def items(self, name: str) -> list[list[str]]:
        return [item.split(":") for item in self.text(name).split(",") if item]

    @property
    def reads(self) -> list[bytes | None]:
        return [decode(value) for value, in self.items("reads")]

    @property
    def version(self) -> int:
        return self.number("version")

    @property
    def message(self) -> str:
        return bytes.fromhex(self.fields.get("message", "")).decode(errors="replace")

    @property
    def maybe_applied(self) -> bool:
        return self.number("maybe_applied") == 1

    def succeeded(self) -> "Reply":
        require(self.status == "ok", str(self))
        return self

    def failed(self, *statuses: str, maybe_applied: bool = False) -> "Reply":
        require(self.status in statuses, f"wanted {' or '.join(statuses)}: {self}")
        require(self.maybe_applied == maybe_applied, f"wanted maybe_applied={maybe_applied:d}: {self}")
        return self

    def __str__(self) -> str:
        fields = " ".join(f"{name}={value:.60}" for name, value in self.fields.items() if name != "message")
        return f"{self.request} -> {self.status} {fields} {self.message}"


@dataclass(frozen=True)
class Request:
    id: int
    description: str
    words: "asyncio.Future[list[str]]"

    async def reply(self) -> Reply:
        await asyncio.wait([self.words], timeout=2 * PATIENCE_S)
        require(self.words.done(), f"no reply to {self.description}")
        status, *fields = self.words.result()
        return Reply(self.description, status, dict(field.split("=", 1) for field in fields))


class Adapter:
    def __init__(self, name: str, process: asyncio.subprocess.Process) -> None:
        self.name = name
        self.process = process
        self.ids = itertools.count(1)
        self.open: dict[int, Request] = {}
        self.reader = asyncio.create_task(self.read_replies())

    @staticmethod
    async def start(name: str, *command: str) -> "Adapter":
        pipe = asyncio.subprocess.PIPE
        with open(DEMO / f"{name}.log", "wb") as log:
            process = await asyncio.create_subprocess_exec(*command, stdin=pipe, stdout=pipe, stderr=log, limit=2**25)
        return Adapter(name, process)

    async def read_replies(self) -> None:
        try:
            async for line in self.process.stdout:
                number, *words = line.decode().split()
                require(number.isdigit() and int(number) in self.open, f"{self.name} printed {line!r:.200}")
                self.open.pop(int(number)).words.set_result(words)
        finally:
            for request in self.open.values():
                request.words.set_result(["adapter_ended"])

    def send(self, operation: str, **fields: object) -> Request:
        require(not self.reader.done(), f"the adapter of {self.name} has ended")
        shown = " ".join(f"{name}={value!r:.80}" for name, value in fields.items())
        request = Request(next(self.ids), f"{self.name}: {operation} {shown}", asyncio.Future())
        self.open[request.id] = request
        words = [str(request.id), operation, *(f"{name}={encode(value)}" for name, value in fields.items())]
        self.process.stdin.write(" ".join(words).encode() + b"\n")
        return request

    async def cancel(self, request: Request) -> Reply:
        """Returns the reply to the cancelled request."""
        (await self.send("cancel", request=request.id).reply()).succeeded()
        return await request.reply()

    async def stop(self) -> None:
        self.process.stdin.close()
        code = await asyncio.wait_for(self.process.wait(), PATIENCE_S)
        await self.reader
        log = (DEMO / f"{self.name}.log").read_text(errors="replace")
        require(code == 0, f"the adapter exits with {code}: {log[-2000:]}")


class Client:
    """One handle in an adapter."""

    def __init__(self, adapter: Adapter) -> None:
        self.adapter = adapter
        self.name = f"c{next(adapter.ids)}"

    def start(self, operation: str, **fields: object) -> Request:
        return self.adapter.send(operation, client=self.name, **fields)

    async def call(self, operation: str, **fields: object) -> Reply:
        return await self.start(operation, **fields).reply()

    async def ok(self, operation: str, **fields: object) -> Reply:
        return (await self.call(operation, **fields)).succeeded()

    async def refused(self, status: str, operation: str, **fields: object) -> Reply:
        """The request must fail with a message, and certainly without effect."""
        reply = (await self.call(operation, **fields)).failed(status)
        require(reply.message, f"no message: {reply}")
        return reply

    async def get(self, key: bytes, **options: object) -> bytes | None:
        return (await self.ok("get", key=key, **options)).data("value")

    async def put(self, key: bytes, value: bytes, **options: object) -> int:
        return (await self.ok("put", key=key, value=value, **options)).version
