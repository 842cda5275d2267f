#!/usr/bin/python3 -B
"""Measures backups, restores and requests on an S3 target with weeks of history. bench/README.md has the method.

Run it with `make bench-backup`. Exits with 1 if a check failed or a target was missed.
"""
import argparse
import collections
import json
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass
from pathlib import Path
from unittest import mock

import cluster
from bucket import CREDENTIAL_PROCESS, PREFIX, CountingBucket, Counts
from report import Report
from workload import timed

DAY_S = 86400
DELAY_S = 0.03
COMMAND_MAX_S = 10
SLOWDOWN_MAX = 3
DAILY_REQUESTS_MAX = 50000
UNIQUE_EVERY = 1000  # As in age.c.
HISTORY_MARGIN_S = 180  # age.c extends the period by up to 128 s, and it must not end in the future.
SETUP_MAX_S = 300  # From the start of the first cluster to the cut of its backup.
ANNOUNCED_S = 30  # Nodes keep writing watermarks for this long after the last change.
MERGE_PERIOD_MAX_S = 150
SERIES_QUIET_S = 600  # As in storage/backup/merge.h.
KINDS = {"PutObject": "PUT", "GetObject": "GET", "ListObjectsV2": "LIST", "DeleteObjects": "DELETE",
         "DeleteObject": "DELETE"}

Daily = dict[int, collections.Counter[str]]  # Requests a day, by process ID and kind.


@dataclass
class History:
    start_s: int  # Unix time, as is end_s.
    end_s: int
    writes: int
    backups: int


def parse_arguments() -> argparse.Namespace:
    def positive(text: str) -> int:
        if not text.isdecimal() or int(text) == 0:
            raise argparse.ArgumentTypeError(f"'{text}' is not a positive whole number")
        return int(text)

    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--clock-shim", type=Path, required=True, help="built from tests/lib/sick.c")
    parser.add_argument("--days", type=positive, default=30, help="length of the history")
    parser.add_argument("--rate", type=positive, default=40, help="writes per second")
    parser.add_argument("--shards", type=positive, default=64, help="at least 3")
    parser.add_argument("--keys", type=positive, default=100000, help="keys that are rewritten")
    parser.add_argument("--busy-seconds", type=positive, default=270, help="a node merges about every 135 s")
    parser.add_argument("--idle-seconds", type=positive, default=600, help="an idle node writes every 600 s")
    options = parser.parse_args()
    if options.rate >= 1000:
        parser.error("--rate must be below 1000, because the time of a restore is in milliseconds")
    return options


def expected_rows(keys: int, writes: int) -> dict[str, str]:
    """The state after the first `writes` writes of add_write() in age.c."""
    rows = {f"data/{key:010x}": "base" for key in range(keys)}
    last = range(max(0, writes - 2 * keys), writes)
    for number in [*range(0, writes, UNIQUE_EVERY), *last]:
        key = keys + number if number % UNIQUE_EVERY == 0 else number % keys
        rows[f"data/{key:010x}"] = f"{number * 0x9e3779b97f4a7c15 % 2**64:016x}"
    return rows


def node_pids() -> list[int]:
    return [node.pid for node in cluster.nodes()]


def per_day(counts: Counts, times: float) -> Daily:
    """The current cluster's share of the counts, if they recur so many times a day."""
    daily: Daily = {pid: collections.Counter() for pid in node_pids()}
    for (pid, operation), count in counts.items():
        if pid in daily:
            daily[pid][KINDS.get(operation, "other")] += round(count * times)
    return daily


def total(daily: Daily) -> collections.Counter[str]:
    return sum(daily.values(), collections.Counter[str]())


def busiest(daily: Daily) -> collections.Counter[str]:
    return max(daily.values(), key=lambda kinds: kinds.total())


class Benchmark:
    def __init__(self, options: argparse.Namespace, scratch: Path, bucket: CountingBucket) -> None:
        self.options, self.scratch, self.bucket = options, scratch, bucket
        self.directory, self.key_file = scratch / "target", scratch / "key"
        self.report = Report(timing=True)
        self.environment = {name: value for name, value in os.environ.items() if not name.startswith("AWS_")}
        self.environment["DOMICILED_S3_CREDENTIAL_PROCESS"] = CREDENTIAL_PROCESS
        (scratch / "policies.yaml").write_text(
            'policies:\n  bench: { store_in: ["*"], copies: 3, spread: region, read_from: ["*"], write_from: ["*"], '
            f'shards: {options.shards} }}\nbindings:\n  "": bench\n')

    @contextmanager
    def running(self, name: str, **variables: str) -> Iterator[None]:
        """Starts or resumes a cluster of three nodes, which the module `cluster` controls inside the block."""
        command: list[str | Path] = ["domctl", "demo", "-q", "lan3", "--no-measure", "--keep", self.scratch / name,
                                     "--policies", self.scratch / "policies.yaml", "--", "sh", "-c",
                                     "env | grep -E '^(DEMO|DOMCTL)_'; echo; cat"]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
                              env=self.environment | variables) as demo:
            assert demo.stdout is not None
            lines = iter(lambda: demo.stdout and demo.stdout.readline().rstrip("\n"), "")
            addresses = dict(str(line).split("=", 1) for line in lines)
            if not addresses:
                raise cluster.Failure(f"the cluster `{name}` did not start")
            with mock.patch.dict(os.environ, self.environment | addresses | variables, clear=True):
                cluster.wait_until("the cluster is healthy", cluster.is_healthy, interval=1)
                yield

    def add_target(self, url: str, *flags: str) -> None:
        cluster.domctl("backup", "target", "add", "target", url, "--place", "lan", "--key-file", str(self.key_file),
                       *["--node-credentials"] * url.startswith("s3:"), *flags)

    def take_full_backup(self, past_s: int) -> list[str]:
        """Runs a cluster whose clocks are so far in the past, and returns the IDs of its nodes."""
        with self.running("source", LD_PRELOAD=str(self.options.clock_shim.resolve()), SICK_CLOCK=str(self.scratch),
                          SICK_CLOCK_S=str(-past_s)):
            rows = self.scratch / "rows.jsonl"
            rows.write_text("".join(json.dumps({"key": key, "value": value}) + "\n"
                                    for key, value in expected_rows(self.options.keys, 0).items()))
            cluster.domctl("key", "import", str(rows))
            subprocess.run(["domctl", "backup", "keygen", self.key_file, "-q"], check=True, stdout=subprocess.DEVNULL)
            self.add_target(self.bucket.url(PREFIX))
            cluster.operate("backup", "create", "--full")
            return [node["id"] for node in cluster.domctl("node", "list")]

    def make_history(self) -> History:
        options = self.options
        past_s = options.days * DAY_S + HISTORY_MARGIN_S + SETUP_MAX_S
        with timed("taking a full backup in the past"):
            node_ids = self.take_full_backup(past_s)
        self.bucket.move_to(self.directory, -past_s)
        with timed("ageing the target") as ageing:
            aged = subprocess.run(["age-target", self.directory, self.key_file, str(options.days * DAY_S),
                                   str(options.rate), str(options.keys), *node_ids], stdout=subprocess.PIPE)
        if aged.returncode != 0:
            raise cluster.Failure(f"age-target exited with {aged.returncode}")
        history = History(**json.loads(aged.stdout))
        time.sleep(max(0, history.end_s - time.time()))
        self.bucket.copy_from(self.directory)
        os.sync()
        objects = self.bucket.objects()
        lasting = sum(self.bucket.versions[key][-1].modified < history.end_s - DAY_S / 2 for key in objects)
        self.report.heading(f"target: {options.days} days at {options.rate} writes/s on {options.shards} shards, "
                            f"{DELAY_S * 1000:.0f} ms a request")
        self.report.figure("archived writes, incremental backups", f"{history.writes:,}, {history.backups}")
        self.report.figure("objects, bytes", f"{len(objects):,}, {sum(map(len, objects.values())) / 1e9:.2f} GB")
        self.report.figure("objects that remain of a day", f"{lasting / (options.days - 0.5):.0f}")
        self.report.figure("time to write them", f"{ageing.seconds:.0f} s")
        return history

    def measure_command(self, name: str, *arguments: str) -> None:
        """Runs it on freshly started nodes, whose caches are empty."""
        with self.running("source"):
            before = self.bucket.requests()
            with timed(name) as run:
                cluster.domctl(*arguments)
            self.report.target(name, f"{run.seconds:.1f} s, {(self.bucket.requests() - before).total():,} requests",
                               f"<= {COMMAND_MAX_S} s", run.seconds <= COMMAND_MAX_S)

    def check_listing(self, history: History) -> None:
        backups, expected = len(cluster.domctl("backup", "list")), history.backups + 2
        self.report.require("backups listed", str(backups), str(expected), backups == expected)

    def measure_restore(self, name: str, url: str, history: History, elapsed_s: int) -> float:
        point = time.strftime("%Y-%m-%dT%H:%M:%S.999Z", time.gmtime(history.start_s + elapsed_s - 1))
        with self.running(name):
            self.add_target(url, "--read-only")
            before = self.bucket.requests()
            with timed(f"restoring from {name}") as run:
                cluster.operate("backup", "restore", "--to", point)
            requests = total(per_day(self.bucket.requests() - before, 1)).total()
            export = self.scratch / f"{name}.jsonl"
            cluster.domctl("key", "export", "", "--file", str(export))
        rows = {row["key"]: row["value"] for row in map(json.loads, export.read_text().splitlines())}
        expected = expected_rows(self.options.keys, elapsed_s * self.options.rate)
        self.report.figure(f"from {name}", f"{run.seconds:.1f} s, {requests:,} requests")
        self.report.require("  keys and values", f"{len(rows):,}, {'equal' if rows == expected else 'different'}",
                            f"{len(expected):,}, equal", rows == expected)
        return run.seconds

    def measure_restores(self, history: History) -> None:
        days = min(7, self.options.days / 2)
        self.report.heading(f"restore into a new cluster, to {days:g} days after the full backup")
        s3, directory = (self.measure_restore(name, url, history, int(days * DAY_S))
                         for name, url in [("s3", self.bucket.url(PREFIX)), ("directory", f"file://{self.directory}")])
        self.report.target("s3 relative to directory", f"{s3 / directory:.2f}x", f"<= {SLOWDOWN_MAX}x",
                           s3 <= SLOWDOWN_MAX * directory)

    @contextmanager
    def writing(self, seconds: int) -> Iterator[None]:
        """Starts a load of this duration, which must keep its rate. The block ends with the load."""
        with subprocess.Popen(["dombench", "throughput", "--quiet", "--rate", str(self.options.rate), "--warmup", "0",
                               "--seconds", str(seconds), "--connections", "8", "--depth", "8", "--value-size", "16",
                               "--keys", str(self.options.keys)], stdout=subprocess.PIPE, text=True) as load:
            yield
            summary = load.communicate()[0]
        if load.returncode != 0:
            raise cluster.Failure(f"dombench throughput exited with {load.returncode}: {summary}")

    def count_busy(self, history: History) -> Daily:
        """A node fetches and merges the bundles that it left before a restart once, after SERIES_QUIET_S.
        Counting starts after that, because those requests do not recur."""
        warm_up_s = max(0, history.end_s + SERIES_QUIET_S - int(time.time())) + MERGE_PERIOD_MAX_S
        with self.writing(warm_up_s + self.options.busy_seconds + 5):
            time.sleep(warm_up_s)
            before = self.bucket.requests()
            with timed("counting requests under load") as window:
                time.sleep(self.options.busy_seconds)
            return per_day(self.bucket.requests() - before, DAY_S / window.seconds)

    def count_hourly(self, *arguments: str) -> Daily:
        before = self.bucket.requests()
        cluster.domctl(*arguments)
        return per_day(self.bucket.requests() - before, 24)

    def report_daily(self, name: str, kinds: collections.Counter[str]) -> None:
        self.report.figure(name, f"{kinds.total():,}", ", ".join(f"{kind} {n:,}" for kind, n in kinds.most_common()))

    def measure_busy_day(self, history: History) -> None:
        self.report.heading(f"requests a day for one policy at {self.options.rate} writes/s")
        busy = self.count_busy(history)
        for position, kinds in enumerate(busy.values(), 1):
            self.report_daily(f"archiving, node {position}", kinds)
        time.sleep(ANNOUNCED_S)
        hourly = [("backup", "create", "--wait"), ("backup", "prune", "--keep", f"{self.options.days}d")]
        for command in hourly:  # Any but a node's first hour finds its cache filled.
            cluster.domctl(*command)
        backups, prunes = (self.count_hourly(*command) for command in hourly)
        self.report_daily("24 incremental backups, all nodes", total(backups))
        self.report_daily("24 prunes, all nodes", total(prunes))
        worst = sum(busiest(daily).total() for daily in (busy, backups, prunes))
        self.report.target("one node, if it is the busiest in each", f"{worst:,}", f"<= {DAILY_REQUESTS_MAX:,}",
                           worst <= DAILY_REQUESTS_MAX)

    @contextmanager
    def measuring_idle_day(self) -> Iterator[None]:
        """The block may use other clusters meanwhile."""
        time.sleep(ANNOUNCED_S)
        before, start = self.bucket.requests(), cluster.now()
        yield
        time.sleep(max(0, start + self.options.idle_seconds - cluster.now()))
        idle = per_day(self.bucket.requests() - before, DAY_S / (cluster.now() - start))
        self.report.heading("requests a day for one idle policy")
        self.report_daily("the busiest node", busiest(idle))

    def run(self) -> None:
        history = self.make_history()
        self.bucket.delay_s = DELAY_S
        self.measure_command("backup list", "backup", "list")
        self.measure_command("incremental backup", "backup", "create", "--wait")
        with self.running("source"):
            self.check_listing(history)
            self.measure_busy_day(history)
            with self.measuring_idle_day():
                self.measure_restores(history)
        self.report.figure("load average over 15 minutes", f"{os.getloadavg()[2]:.1f}")


def main() -> int:
    options = parse_arguments()
    with tempfile.TemporaryDirectory(prefix="bench-backup.") as scratch, closing(CountingBucket()) as bucket:
        benchmark = Benchmark(options, Path(scratch), bucket)
        try:
            benchmark.run()
        except cluster.Failure as failure:
            benchmark.report.passed = False
            print(f"  FAILED: {failure}")
    print("\nbench-backup:", "passed" if benchmark.report.passed else "FAILED")
    return 0 if benchmark.report.passed else 1


if __name__ == "__main__":
    sys.exit(main())
