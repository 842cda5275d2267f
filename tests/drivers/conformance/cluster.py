"""The demo that the suite runs in: its certificates, and its faults through tests/cluster/lib.sh."""
import asyncio
import json
import os
import re
import tempfile
from collections.abc import AsyncIterator
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from expect import PATIENCE_S, require, until

HERE = Path(__file__).resolve().parent
DEMO = Path(os.environ["DEMO_DIR"])
CA_DIR = DEMO / "ca"
OUT = Path(os.environ["OUT"])
PLACES = {"dub": "eu/ie/dub", "fra": "eu/de/fra", "nyc": "us/ny/nyc"}


async def run(*command: object, exits: tuple[int, ...] = (0,)) -> bytes:
    words, pipe = [str(word) for word in command], asyncio.subprocess.PIPE
    process = await asyncio.create_subprocess_exec(*words, stdin=asyncio.subprocess.DEVNULL, stdout=pipe, stderr=pipe,
                                                   pass_fds=[int(os.environ["DEMO_PROXY_FD"])])
    output, messages = await process.communicate()
    require(process.returncode in exits, f"`{' '.join(words)}` exits with {process.returncode}: {messages.decode()}")
    return output


async def shell(script: str) -> None:
    await run("bash", "-c", f'. "$0"; {script}', HERE / "../../cluster/lib.sh")


async def domctl(*arguments: object, exits: tuple[int, ...] = (0,)) -> list[dict[str, Any]]:
    output = await run("domctl", *arguments, "-o", "json", "--timeout", f"{PATIENCE_S}s", exits=exits)
    return [item for line in output.splitlines() if line.startswith(b"{")
            for item in json.loads(line).get("items", [])]


def endpoint(source: str, target: str) -> str:
    """The address at which clients in one region reach the node of another."""
    return re.findall(rf"{PLACES[source]}: (\S+)", (DEMO / f"{target}-n1/domiciled.yaml").read_text())[0]


def node_place(region: str) -> str:
    return f"{PLACES[region]}/a/n1"


@dataclass(frozen=True)
class Credentials:
    region: str
    directory: Path = DEMO / "certs"

    @staticmethod
    async def issue(region: str, name: str) -> "Credentials":
        directory = Path(tempfile.mkdtemp(dir=DEMO))
        await domctl("cert", "create-client", "--ca-dir", CA_DIR, "--out", directory, "--cluster", "demo",
                     "--place", PLACES[region], "--name", name)
        return Credentials(region, directory)

    def files(self) -> dict[str, Path]:
        return {"ca_file": DEMO / "certs/cas.pem", "cert_file": self.directory / f"client-{self.region}.crt",
                "key_file": self.directory / f"client-{self.region}.key"}

    def pem(self) -> dict[str, bytes]:
        return {name.replace("_file", "_pem"): path.read_bytes() for name, path in self.files().items()}


async def verify_receipt(receipt: bytes | None, name: bytes, complete: bool = True) -> None:
    with tempfile.NamedTemporaryFile(dir=DEMO, buffering=0) as file:
        file.write(receipt or b"")
        await domctl("audit", "check", file.name, "--key", name.decode(), exits=(0 if complete else 15,))


async def wait_until_healthy() -> None:
    await shell(f"wait_until {PATIENCE_S} well")


async def leader_region(policy: str) -> str:
    async for _ in until(f"a leader of {policy}"):
        if leader := (await domctl("shard", "list", "--policy", policy))[0]["leader"]:
            break
    return leader.split("/")[0]


@asynccontextmanager
async def fault(start: str, end: str) -> AsyncIterator[None]:
    await shell(start)
    try:
        yield
    finally:
        await shell(end)


def node_killed(region: str) -> AbstractAsyncContextManager[None]:
    node = f"{region}-n1"
    return fault(f"kill_node {node}", f"start_node {node} && wait_until {PATIENCE_S} listening {node}")


def links_cut(*links: tuple[str, str]) -> AbstractAsyncContextManager[None]:
    """A link carries the connections from one region's clients and node to another region's node, or to its own."""
    return fault(*(" && ".join(f"proxy {verb} {source}:{target}-n1" for source, target in links)
                   for verb in ("cut", "heal")))


def region_isolated(region: str) -> AbstractAsyncContextManager[None]:
    return links_cut(*(link for other in PLACES if other != region for link in ((region, other), (other, region))))


def replies_held(region: str) -> AbstractAsyncContextManager[None]:
    """The region's node still receives the requests of the region's clients."""
    return fault(f"proxy hold {region}:{region}-n1 back", f"proxy heal {region}:{region}-n1")
