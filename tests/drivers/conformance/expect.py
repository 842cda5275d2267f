"""Assertions, and waiting for conditions."""
import asyncio
import os
import time
from collections.abc import AsyncIterator

# Only a failing run waits this long.
PATIENCE_S = int(os.environ.get("PATIENCE", "120"))


class Failure(Exception):
    pass


def require(condition: object, problem: str) -> None:
    if not condition:
        raise Failure(problem)


def equal(found: object, wanted: object) -> None:
    require(found == wanted, f"got {found!r:.300}, wanted {wanted!r:.300}")


async def until(goal: object) -> AsyncIterator[int]:
    """Paces a loop that breaks once it has reached the goal. Yields a growing timeout for the attempt, in ms."""
    deadline, timeout_ms = time.monotonic() + PATIENCE_S, 300
    while time.monotonic() < deadline:
        yield timeout_ms
        timeout_ms = min(timeout_ms * 3 // 2, 20_000)
        await asyncio.sleep(0.05)
    raise Failure(f"waited {PATIENCE_S} s for {goal}")
