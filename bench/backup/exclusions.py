#!/usr/bin/python3 -B
"""Compares the cost of a restore, a receipt and a prune after 100 erasures and after many, on S3 with 25 ms of delay.

`make bench-exclusions` runs it in a demo cluster. Requests are those that the bucket gets, and CPU time is that of all
nodes, while a command runs. Each figure is the mean of eight runs, which include a merge of the exclusions. The
restore is of one subject, from a full backup that follows the erasures. Exits with 1 if one has more than doubled.
"""
import argparse
import asyncio
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

import cluster
import domicile
from report import Report, progress
from s3_mock import S3Mock

FEW, DELAY_S, GROWTH_MAX, REPEATS, IN_FLIGHT = 100, 0.025, 2, 8, 400
SETTLE_S = 75  # For background work. The erased subjects' tombstones last 11 minutes, so they are still there.
BATCHES_MAX = 50  # With more, the nodes have not finished merging.
KEPT = "cust1/kept"


class Cost(NamedTuple):
    requests: float
    cpu_ms: float


def cpu_ms() -> float:
    clocks = [(~node.pid << 3) | 2 for node in cluster.nodes()]  # As clock_getcpuclockid() returns them.
    return sum(time.clock_gettime(clock) for clock in clocks) * 1000


async def erase(numbers: range) -> None:
    async with await domicile.connect_async(timeout=120) as db:
        async def erase_each(share: range) -> None:
            for number in share:
                await db.put(f"cust1/{number}/name", "x")
                await db.subject_erase(f"cust1/{number}")
                await db.subject_wait(f"cust1/{number}")

        await asyncio.gather(*(erase_each(numbers[first::IN_FLIGHT]) for first in range(IN_FLIGHT)))


def measure(bucket: S3Mock, prepare: Callable[[], object], *command: str) -> Cost:
    costs = []
    for _ in range(REPEATS):
        prepare()
        time.sleep(2)  # For the archive and the index to catch up.
        requests, used_ms = bucket.counts.total(), cpu_ms()
        cluster.domctl(*command)
        costs.append(Cost(bucket.counts.total() - requests, cpu_ms() - used_ms))
    return Cost(statistics.mean(cost.requests for cost in costs), statistics.mean(cost.cpu_ms for cost in costs))


def measure_all(bucket: S3Mock, scratch: Path) -> dict[str, Cost]:
    cluster.domctl("key", "put", f"{KEPT}/name", "x")
    cluster.operate("backup", "create", "--full")
    cluster.wait_until("the exclusions are merged", lambda: len(bucket.objects("target/exclusions/")) <= BATCHES_MAX,
                       seconds=600)
    cluster.domctl("backup", "prune", "--keep", "1s", "--confirm", "target")
    bucket.delay_s = DELAY_S
    costs = {
        "restore": measure(bucket, lambda: cluster.domctl("key", "delete", f"{KEPT}/name"),
                           "backup", "restore", "--subject", KEPT, "--wait"),
        "receipt": measure(bucket, lambda: cluster.domctl("key", "put", "cust1/one/name", "x"),
                           "subject", "erase", "cust1/one", "--receipt", str(scratch / "receipt.json")),
        "prune": measure(bucket, lambda: None, "backup", "prune"),
    }
    bucket.delay_s = 0
    return costs


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--erasures", type=int, default=30000)
    many = parser.parse_args().erasures
    report = Report(timing=True)
    with S3Mock() as bucket, tempfile.TemporaryDirectory() as name:
        scratch = Path(name)
        os.environ.update(bucket.environment())
        subprocess.run(["domctl", "backup", "keygen", scratch / "key"], capture_output=True, check=True)
        cluster.domctl("backup", "target", "add", "target", bucket.url("target"), "--place", "lan",
                       "--key-file", str(scratch / "key"))
        cluster.domctl("key", "put", f"{KEPT}/name", "x")  # Older than every erasure.
        asyncio.run(erase(range(FEW)))
        before = measure_all(bucket, scratch)
        progress(f"erasing {many - FEW} subjects")
        asyncio.run(erase(range(FEW, many)))
        time.sleep(SETTLE_S)
        after = measure_all(bucket, scratch)
    report.heading(f"After {FEW} and after {many} erasures")
    for command, costs in before.items():
        for what, few, more in zip(("requests", "CPU ms"), costs, after[command]):
            report.target(f"{command}: {what}", f"{few:.0f} and {more:.0f}", f"at most {GROWTH_MAX} times",
                          more <= GROWTH_MAX * few)
    return 0 if report.passed else 1


if __name__ == "__main__":
    sys.exit(main())
