"""Checks the outcome of each request during an outage (invariant 6), and the wording of every error (invariant 4)."""
import re
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from outage import Outage
from processes import PATIENCE_S, Result
from violation import Invariant

# The limits of a read, write or transaction; of any failure; and of a command or a failover.
REQUEST_S, FAILURE_S, COMMAND_S = PATIENCE_S / 24, PATIENCE_S / 8, PATIENCE_S / 4
SLOW_DISK_FACTOR = 3
NODE_NUMBER = re.compile(r"\bnodes? #?\d+\b")
# A flag without a value, since another value can help.
SUGGESTED_FLAG = re.compile(r"\b(?:add|pass|use|with) `?(--[a-z-]+)(?![a-z-]| [A-Z0-9])")
# Advice may repeat a command if it says what must happen first.
CONDITION = re.compile(r"\b(again|then|once|when|after|until|repeat|retry)\b")


class Unavailable(Exception):
    """Ends an operation that failed during an outage. The failure has been checked."""

    def __init__(self, maybe_applied: bool) -> None:
        super().__init__("an operation failed during the outage")
        self.maybe_applied = maybe_applied


def repeats_itself(result: Result) -> bool:
    """Whether the advice is the command that failed, or asks to add a flag that it had."""
    advice = result.error.get("do") or ""
    commands = [command.split() for command in re.findall(r"domctl ([^`;,()]+)", advice)]
    if any(words[:2] == list(result.arguments[:2]) and set(words) <= set(result.arguments) for words in commands):
        return not CONDITION.search(advice)
    return any(flag in result.arguments for flag in SUGGESTED_FLAG.findall(advice))


class Expectations:
    def __init__(self, report: Callable[[Invariant, str, str], None]) -> None:
        self.report = report
        self.outage: Outage | None = None
        self.failover_ends = 0.0
        self.thread = threading.local()
        # The homes that `cluster restore` has not brought back yet.
        self.awaited_homes: set[str] = set()
        # The policies that must refuse reads and writes, because `cluster restore` has yet to fill them.
        self.unfilled: set[str] = set()

    def is_not_restored(self, error: str) -> bool:
        """Whether the error says, rightly, that a subject or alias can only be in the backups of an awaited home."""
        return any(f"policy {home} is not restored yet" in error for home in self.awaited_homes)

    @property
    def is_blocked(self) -> bool:
        """Whether this thread's operation needs something that the outage has taken away."""
        return getattr(self.thread, "is_blocked", False)

    @contextmanager
    def blocked(self, is_blocked: bool) -> Iterator[None]:
        before, self.thread.is_blocked = self.is_blocked, is_blocked
        try:
            yield
        finally:
            self.thread.is_blocked = before

    @contextmanager
    def failover(self) -> Iterator[None]:
        """Requests may fail and be repeated, for a limited time."""
        self.failover_ends = time.monotonic() + self.scaled(COMMAND_S)
        try:
            yield
        finally:
            self.failover_ends = 0

    def scaled(self, seconds: float) -> float:
        return seconds * SLOW_DISK_FACTOR if self.outage and self.outage.fault == "slow" else seconds

    def complain(self, kind: str, detail: str) -> None:
        self.report(Invariant.CONTAINED, kind, f"while {self.outage}: {detail}")

    def names_region(self, text: str) -> bool:
        """If the jurisdiction's backup target is out too, its name will do."""
        names = [*self.outage.regions, f"target {self.outage.lost_target}"] if self.outage else []
        return any(re.search(rf"\b{name}\b", text) for name in names)

    def check_wording(self, verb: str, text: str) -> None:
        if NODE_NUMBER.search(text):
            self.report(Invariant.WAY_OUT, f"{verb} names a node by its number", text)

    def check_command(self, result: Result) -> None:
        if result.exit != 0:
            self.check_wording(result.verb, str(result))
        if repeats_itself(result):
            self.report(Invariant.WAY_OUT, f"{result.verb} recommends what has just failed", str(result))

    def succeeded(self, verb: str, began: float, limit: float = REQUEST_S) -> None:
        seconds = time.monotonic() - began
        if self.outage and not self.failover_ends and not self.is_blocked and seconds > self.scaled(limit):
            self.complain(f"{verb} is slow without needing what is out", f"{seconds:.1f} s")

    def check_refusal(self, verb: str, text: str, began: float, ended: float | None = None) -> bool:
        """For an operation that the table of exceptions lists. Returns whether it failed as it should."""
        if (seconds := (ended or time.monotonic()) - began) > FAILURE_S:
            self.complain(f"{verb} waits for the outage to end", f"{seconds:.0f} s: {text}")
        elif not self.names_region(text):
            self.complain(f"{verb} does not name the region that it waits for", text)
        else:
            return True
        return False

    def failed(self, verb: str, text: str, began: float, maybe_applied: bool, may_pass: bool = False) -> None:
        """Returns if the caller may try again. `may_pass` says that a healthy cluster also gives this error briefly."""
        self.check_wording(verb, text)
        if self.outage is None:
            return
        now = time.monotonic()
        if self.is_blocked:
            if may_pass and not self.names_region(text) and now < began + REQUEST_S:
                return
            self.check_refusal(verb, text, began)
        elif now < self.failover_ends or (may_pass and now < began + self.scaled(COMMAND_S)):
            return
        else:
            self.complain(f"{verb} fails without needing what is out", text)
        raise Unavailable(maybe_applied)
