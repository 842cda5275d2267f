"""The wan3 lab with narrow links, and the small requests that are measured on it."""
import json
import math
import os
import subprocess
import sys
import time
from pathlib import Path
from typing import NamedTuple

LEADER, FOLLOWER = "eu-west-1", "us-east-1"  # The nearest quorum needs the link between these two.
REGIONS = (FOLLOWER, LEADER, "ap-southeast-1")
QUEUE_S = 0.1
SMALL_PER_SECOND = 40  # In each region.
OPERATIONS = ("put", "get")  # In the order of enum geo_class.


class Request(NamedTuple):
    region: str
    operation: str
    planned_s: float
    ms: float
    failed: bool


class Traffic(NamedTuple):
    offered_bytes: int  # IP packets, including those that the queue dropped.
    dropped_packets: int


def now_s() -> float:
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def on(host: str, *words: object) -> list[str]:
    return ["wanlab", "exec", host, *map(str, words)]


def require(command: list[str], data: bytes = b"") -> str:
    ran = subprocess.run(command, input=data, capture_output=True, check=False)
    if ran.returncode != 0:
        sys.exit(f"bench-narrow: {' '.join(command)} exited with {ran.returncode}:\n{ran.stderr.decode()}")
    return ran.stdout.decode()


def limit_links(mbit: int) -> None:
    for region in REGIONS:
        require(["wanlab", "ctl", "link", region, "*", "rate", f"{mbit}mbit",
                 "queue", f"{round(mbit * 1e6 / 8 * QUEUE_S / 1024)}KiB"])


def reset_traffic() -> None:
    require(["wanlab", "ctl", "reset"])


def needed_link_traffic() -> Traffic:
    reply = require(["wanlab", "ctl", "stats"])
    links = json.loads(reply[reply.index("{"):])["links"]
    link = next(link for link in links if (link["from"], link["to"]) == (LEADER, FOLLOWER))
    return Traffic(link["came_bytes"], link["overflowed"])


class SmallRequests:
    """A worker of `dombench geo` in each region, with an open loop of 128-byte puts and strong gets."""

    def __init__(self, program: str, directory: Path, seconds: int) -> None:
        self.directory = directory
        self.workers: list[subprocess.Popen[str]] = []
        for region in REGIONS:
            (directory / region).mkdir()
            command = on(region, program, "geo", "wan3", "--worker", region, "--as-region", region, "--out", directory,
                         "--prefix", "small/", "--mix", "put=50,strong=50", "--rate", SMALL_PER_SECOND,
                         "--connections", 1, "--depth", 1024, "--keys", 90, "--warmup", 0, "--seconds", seconds)
            self.workers.append(subprocess.Popen(command, env={**os.environ, "DOMBENCH_REGIONS": " ".join(REGIONS)},
                                                 stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        for worker in self.workers:
            if not worker.stdout or worker.stdout.readline() != "ready\n":
                sys.exit("bench-narrow: cannot start the small requests")

    def start(self) -> None:
        for worker in self.workers:
            print(f"go {int(now_s() * 1e9)}", file=worker.stdin, flush=True)

    def finish(self) -> list[Request]:
        requests = []
        for region, worker in zip(REGIONS, self.workers, strict=True):
            if worker.wait() != 0:
                sys.exit(f"bench-narrow: the small requests of {region} exited with {worker.returncode}")
            for line in (self.directory / region / "records.tsv").read_text().splitlines()[1:]:
                kind, status, *_, planned_ns, _, done_ns = map(int, line.split())
                requests.append(Request(region, OPERATIONS[kind], planned_ns / 1e9, (done_ns - planned_ns) / 1e6,
                                        status != 0))
        return requests


def p99_ms(requests: list[Request], region: str, operation: str) -> float:
    times = sorted(request.ms for request in requests if (request.region, request.operation) == (region, operation))
    return times[math.ceil(0.99 * len(times)) - 1] if times else math.nan
