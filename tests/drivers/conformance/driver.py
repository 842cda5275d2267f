"""A driver under test, and running a check on all of them."""
import asyncio
import traceback
from collections.abc import Awaitable, Callable
from pathlib import Path

from adapter import Adapter, Client
from cluster import PLACES, Credentials, endpoint
from expect import PATIENCE_S, Failure, require

TIMEOUTS = {"connect_timeout_ms": PATIENCE_S * 1000, "timeout_ms": PATIENCE_S * 1000}


class Driver:
    def __init__(self, adapter: Adapter) -> None:
        self.adapter = adapter
        self.name = adapter.name
        # A blocking call is cancelled by Ctrl-C, which the Python driver's own tests cover.
        self.can_cancel = self.name != "python-blocking"
        # The driver that reads this one's values and tokens.
        self.peer = self
        self.clients = {region: Client(adapter) for region in PLACES}
        self.dub, self.fra, self.nyc = self.clients.values()

    def key(self, binding: str, name: str) -> bytes:
        return f"{binding}/{self.name}-{name}".encode()

    async def connect(self, credentials: Credentials, as_text: bool = False, **options: object) -> Client:
        client = Client(self.adapter)
        await client.ok("connect", **connect_options(credentials, as_text) | options)
        return client

    async def connect_as(self, principal: str) -> Client:
        return await self.connect(await Credentials.issue("dub", principal))

    async def connect_regions(self) -> None:
        for region, client in self.clients.items():
            await client.ok("connect", **connect_options(Credentials(region)))


def connect_options(credentials: Credentials, as_text: bool = False) -> dict[str, object]:
    endpoints = [endpoint(credentials.region, target) for target in PLACES]
    return {"endpoints": endpoints, **TIMEOUTS, **(credentials.pem() if as_text else credentials.files())}


def describe(error: BaseException) -> str:
    if not isinstance(error, Failure):
        return "".join(traceback.format_exception(error))
    lines = [f"{Path(frame.filename).name}:{frame.lineno}" for frame in traceback.extract_tb(error.__traceback__)
             if Path(frame.filename).stem not in ("adapter", "driver", "expect", "__main__")]
    return f"{' '.join(lines)} {error}"


async def each(drivers: list[Driver], check: Callable[..., Awaitable[None]], *arguments: object) -> None:
    """Runs the check on all drivers at once, and names every one that fails."""
    errors = await asyncio.gather(*(check(driver, *arguments) for driver in drivers), return_exceptions=True)
    require(not any(errors),
            "".join(f"\n    {driver.name}: {describe(error)}" for driver, error in zip(drivers, errors) if error))
