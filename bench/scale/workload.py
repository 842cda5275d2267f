"""Runs `dombench dataset` and computes latencies from its records."""
import json
import os
import subprocess
import time
from collections import Counter
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Iterator

from cluster import Failure, now, wait_until
from report import Report, progress

PREFIX = "data/"
VALUE_BYTES = 512
SUCCESSES = ("1", "2")  # HISTORY_DONE, and HISTORY_REFUSED for a compare-and-set that lost.
CHECK_FAILED = 14


def keys_for(gigabytes: float) -> int:
    return max(1, round(gigabytes * 1e9 / VALUE_BYTES / 1000)) * 1000


@dataclass(slots=True)
class Operation:
    planned: float
    done: float
    error: str  # Empty for a success.


@dataclass
class Interval:
    start: float
    end: float = 0

    @property
    def seconds(self) -> float:
        return self.end - self.start


@contextmanager
def timed(what: str) -> Iterator[Interval]:
    progress(what)
    interval = Interval(now())
    yield interval
    interval.end = now()


class Workload:
    def __init__(self, keys: int, rate: int, timeout_s: int, regions: list[str], *flags: str, name: str = "history"):
        self.keys, self.rate, self.timeout_s, self.regions = keys, rate, timeout_s, regions
        self.flags = flags
        self.history = Path(os.environ["DEMO_DIR"], name)
        self.history.mkdir()
        self.operations: list[Operation] = []
        self.unsent = 0
        self.writers = 0

    def command(self, step: str, region: str, *flags: str) -> list[str]:
        endpoint = os.environ["DOMCTL_ENDPOINT_" + region.upper().replace("-", "_")]
        return ["dombench", "dataset", step, "--history", str(self.history), "--prefix", PREFIX,
                "--keys", str(self.keys), "--endpoint", endpoint, "--as-region", region, *self.flags, *flags]

    def run_step(self, step: str, *flags: str) -> Any:
        result = subprocess.run(self.command(step, self.regions[0], *flags), stdout=subprocess.PIPE)
        if result.returncode not in (0, CHECK_FAILED):
            raise Failure(f"dombench dataset {step} exited with {result.returncode}")
        return json.loads(result.stdout)

    def preload(self, report: Report) -> None:
        with timed("preloading") as interval:
            self.run_step("preload")
        rate = self.keys * VALUE_BYTES / interval.seconds
        report.figure("preload", f"{interval.seconds:.1f} s, {rate / 1e6:.0f} MB/s")

    @contextmanager
    def running(self) -> Iterator[None]:
        """Offers the load, divided among the regions, for the duration of the block."""
        loads: dict[Path, subprocess.Popen[bytes]] = {}
        try:
            for position, region in enumerate(self.regions):
                self.writers += 1
                rate = (self.rate + position) // len(self.regions)
                loads[self.history / f"load-{self.writers}.tsv"] = subprocess.Popen(
                    self.command("load", region, "--writer", str(self.writers), "--rate", str(rate),
                                 "--timeout", f"{self.timeout_s}s"), stdout=subprocess.PIPE)
            wait_until("every load has started", lambda: all(
                load.poll() is not None or (path.exists() and path.stat().st_size > 0) for path, load in loads.items()))
            yield
        finally:
            for load in loads.values():
                load.terminate()
            summaries = [load.communicate()[0] for load in loads.values()]
        for (path, load), summary in zip(loads.items(), summaries):
            if load.returncode != 0:
                raise Failure(f"dombench dataset load exited with {load.returncode}")
            self.unsent += json.loads(summary)["unsent"]
            with open(path) as records:
                for _, _, outcome, _, _, planned, _, done, status in (line.split("\t") for line in records):
                    error = "" if outcome in SUCCESSES else status.strip()
                    self.operations.append(Operation(int(planned) / 1e9, int(done) / 1e9, error))

    def idle(self, seconds: float) -> Interval:
        start = now()
        time.sleep(seconds)
        return Interval(start, now())

    def during(self, interval: Interval) -> list[Operation]:
        """The operations that were waiting at any time in the interval."""
        found = [op for op in self.operations if op.done >= interval.start and op.planned <= interval.end]
        if not found:
            raise Failure("the load made no operation during a measurement")
        return found

    def report_failures(self, report: Report, allowed: bool = False) -> None:
        errors = Counter(op.error for op in self.operations if op.error) + Counter(unsent=self.unsent)
        value = f"{errors.total()} of {len(self.operations) + self.unsent:,}"
        if allowed:
            report.figure("failed operations", value)
        else:
            report.require("failed operations", value, "0", not errors)
        for error, count in errors.most_common():
            report.figure(f"  {error}", str(count))

    def verify(self, report: Report, stride: int = 1) -> None:
        with timed("verifying") as interval:
            found = self.run_step("verify", "--stride", str(stride))
        report.figure("keys scanned", f"{found['checked']:,} in {interval.seconds:.1f} s")
        counts = [found["missing"], found["wrong"], found["unexpected"]]
        report.require("keys missing, wrong, unexpected", ", ".join(map(str, counts)), "0, 0, 0", not any(counts))
        report.require(f"history of {found['history']:,} operations",
                       "linearizable" if found["linearizable"] else "violation", "linearizable", found["linearizable"])


def latency(operations: list[Operation], quantile: float) -> float:
    """Seconds from the planned start, so a stall counts in full."""
    ordered = sorted(op.done - op.planned for op in operations)
    return ordered[min(len(ordered) - 1, int(quantile * len(ordered)))]
