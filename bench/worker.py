"""Runs one worker of `dombench geo`, or of a peer's generator, and reads its record of every request (bench/geo.h)."""
import math
import os
import subprocess
import sys
import time
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import NamedTuple

OPERATIONS = ("put", "get")  # In the order of enum geo_class.
OK, UNKNOWN_OUTCOME = 0, 6  # Of enum dom_status.


class Request(NamedTuple):
    """Times are those of now_s()."""
    region: str
    operation: str
    status: int
    planned_s: float
    sent_s: float
    done_s: float

    @property
    def ms(self) -> float:
        return 1000 * (self.done_s - self.planned_s)


def now_s() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def p99_ms(requests: Iterable[Request]) -> float:
    times = sorted(request.ms for request in requests)
    return times[math.ceil(0.99 * len(times)) - 1] if times else math.nan


class Worker:
    """An open loop without a warm-up. It connects and writes its keys at once, and then waits for `start`."""

    def __init__(self, program: Sequence[str], topology: str, region: str, regions: Sequence[str], directory: Path,
                 **flags: object) -> None:
        self.region, self.directory = region, directory / region
        self.directory.mkdir(parents=True)
        flags |= {"worker": region, "as_region": region, "out": directory, "warmup": 0}
        words = [word for name, value in flags.items() for word in (f"--{name.replace('_', '-')}", str(value))]
        self.process = subprocess.Popen([*program, "geo", topology, *words], text=True,
                                        env={**os.environ, "DOMBENCH_REGIONS": " ".join(regions)},
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def await_ready(self) -> None:
        if not self.process.stdout or self.process.stdout.readline() != "ready\n":
            sys.exit(f"{Path(sys.argv[0]).name}: the load generator of {self.region} did not start")

    def start(self, at_s: float) -> None:
        print(f"go {int(at_s * 1e9)}", file=self.process.stdin, flush=True)

    def wait(self) -> None:
        if self.process.wait() != 0:
            sys.exit(f"{Path(sys.argv[0]).name}: the load generator of {self.region} exited with "
                     f"{self.process.returncode}")

    def requests(self) -> list[Request]:
        """Waits for the end. Leaves out the writes before the start."""
        self.wait()
        with open(self.directory / "records.tsv") as records:
            rows = (line.split() for line in records if not line.startswith("#"))
            return [Request(self.region, OPERATIONS[int(row[0])], int(row[1]), *(int(ns) / 1e9 for ns in row[-3:]))
                    for row in rows if row[3] == "0"]
