"""Shortens a failing list of steps by replaying it without some of them."""
import time
from collections.abc import Callable

from steps import Step


def shrink(steps: list[Step], still_fails: Callable[[list[Step]], bool], seconds: float) -> list[Step]:
    """Keeps the first step, which chooses the features, and the last. Starts no replay after `seconds`."""
    deadline = time.monotonic() + seconds
    size = max(1, (len(steps) - 2) // 2)
    while size >= 1:
        end = len(steps) - 1
        while end > 1 and time.monotonic() < deadline:
            start = max(1, end - size)
            if still_fails(steps[:start] + steps[end:]):
                steps = steps[:start] + steps[end:]
            end = start
        size //= 2
    return steps
