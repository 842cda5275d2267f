"""Backs up one cluster and restores it into another, under load, and compares both with `tar | lz4`."""
import hashlib
import json
import os
import statistics
import subprocess
import threading
from contextlib import contextmanager
from pathlib import Path
from typing import Iterator

import cluster
from report import Report
from workload import PREFIX, VALUE_BYTES, Interval, Workload, latency, timed

COPIES = 3
SLOWDOWN_MAX = 3
BASELINE_S = 10
FLOOR_RUNS = 3
LOAD_KEYS = 20000  # The load has keys of its own, so that the data set can be compared after the restore.


class Memory:
    """Samples the nodes' anonymous resident memory, which leaves out the page cache."""

    def __init__(self) -> None:
        self.nodes = cluster.nodes()
        self.before = self.peak = self.sample()

    def sample(self) -> list[int]:
        return [int(node.process_status().get("RssAnon", "0").split()[0]) << 10 for node in self.nodes]

    def watch(self, stop: threading.Event) -> None:
        while not stop.wait(0.05):
            self.peak = [max(pair) for pair in zip(self.peak, self.sample())]

    def report(self, report: Report) -> None:
        growth = max(peak - before for peak, before in zip(self.peak, self.before))
        bound = min(node.memory_bound() for node in self.nodes)
        report.figure("  largest growth of a node's memory", f"{growth >> 20} MiB")
        report.target("  peak memory", f"{max(self.peak) >> 20} MiB", f"<= {bound >> 20} MiB", max(self.peak) <= bound)


@contextmanager
def watching_memory() -> Iterator[Memory]:
    memory, stop = Memory(), threading.Event()
    thread = threading.Thread(target=memory.watch, args=(stop,))
    thread.start()
    try:
        yield memory
    finally:
        stop.set()
        thread.join()


def directory_bytes(directory: Path) -> int:
    return sum(path.stat().st_size for path in directory.rglob("*") if path.is_file())


def data_digest() -> str:
    digest = hashlib.sha256()
    with subprocess.Popen(["domctl", "key", "export", PREFIX, "-q"], stdout=subprocess.PIPE) as export:
        while export.stdout is not None and (block := export.stdout.read(1 << 20)):
            digest.update(block)
    if export.returncode != 0:
        raise cluster.Failure(f"domctl key export exited with {export.returncode}")
    return digest.hexdigest()


def link_tables(node: cluster.Node, into: Path) -> None:
    """Hard links keep a compaction from deleting the files under tar."""
    into.mkdir()
    for table in (node.directory / "data/shards").glob("*/*.sst"):
        os.link(table, into / f"{table.parent.name}-{table.name}")


def is_quiet(node: cluster.Node) -> bool:
    """No flush or compaction changed the tables for two seconds."""
    def tables() -> set[Path]:
        return set((node.directory / "data/shards").glob("*/*.sst"))
    before = tables()
    return not cluster.eventually(lambda: tables() != before, 2, 0.2)


def floor_seconds(tables: Path, sync: bool) -> float:
    """The median time of `tar | lz4` over one node's tables."""
    archive, times = tables.with_suffix(".lz4"), []
    script = 'set -eo pipefail; tar -cf - -C "$1" . | lz4 -q >"$2"' + '; sync "$2"' * sync
    for _ in range(FLOOR_RUNS):
        start = cluster.now()
        subprocess.run(["bash", "-c", script, "floor", tables, archive], check=True)
        times.append(cluster.now() - start)
        archive.unlink()
    return statistics.median(times)


def add_target(shared: Path) -> None:
    cluster.domctl("backup", "target", "add", "disk", f"file://{shared}/target", "--place", "lan",
                   "--key-file", str(shared / "key"))


def start_load(arguments: Workload) -> Workload:
    load = Workload(LOAD_KEYS, arguments.rate, arguments.timeout_s, arguments.regions, "--prefix", "load/",
                    name="load")
    load.run_step("preload")
    return load


def report_run(report: Report, name: str, run: Interval, floors: list[float], copies: int) -> None:
    plain, synced = (run.seconds / copies / floor for floor in floors)
    report.figure(name, f"{run.seconds:.2f} s")
    report.target("  per copy, relative to tar | lz4", f"{plain:.1f}x", f"<= {SLOWDOWN_MAX}x", plain <= SLOWDOWN_MAX)
    report.figure("  relative to tar | lz4 with a sync", f"{synced:.1f}x")


def report_latency(report: Report, load: Workload, baseline: Interval, run: Interval) -> None:
    before, during = (latency(load.during(interval), 0.99) for interval in (baseline, run))
    report.figure("  p99 before, during", f"{before * 1000:.1f} ms, {during * 1000:.1f} ms")
    report.target("  relative to before", f"{during / before:.2f}x", "<= 2x", during <= 2 * before)
    load.report_failures(report)


def report_incremental(report: Report, data: Workload, shared: Path, full_bytes: int) -> None:
    """Archiving is continuous, so the size is all that the target gains from one backup to the next."""
    cluster.operate("backup", "create")
    before = directory_bytes(shared / "target")
    changed = max(1000, data.keys // 100000 * 1000)
    Workload(changed, data.rate, data.timeout_s, data.regions, name="change").run_step("preload")
    cluster.operate("backup", "create")
    share = (directory_bytes(shared / "target") - before) / full_bytes
    report.target(f"incremental after rewriting {changed / data.keys:.1%}", f"{share:.1%} of full", "< 5%",
                  share < 0.05)


def run_backup(report: Report, data: Workload, shared: Path) -> None:
    report.heading(f"backup: {data.keys * VALUE_BYTES / 1e9:.2f} GB on lan3, {data.rate:,} operations/s")
    cluster.domctl("autopilot", "pause")
    data.preload(report)
    load = start_load(data)
    for node in cluster.nodes():
        cluster.wait_until("compactions have ended", lambda: is_quiet(node), 600)
    tables = Path(os.environ["DEMO_DIR"], "tables")
    link_tables(cluster.nodes()[0], tables)
    os.sync()
    subprocess.run(["domctl", "backup", "keygen", shared / "key", "-q"], check=True, stdout=subprocess.DEVNULL)
    (shared / "target").mkdir()
    add_target(shared)

    with load.running():
        floors = [floor_seconds(tables, sync) for sync in (False, True)]
        load.idle(2)
        baseline = load.idle(BASELINE_S)
        with watching_memory() as memory, timed("full backup") as backup:
            cluster.operate("backup", "create", "--full")
    full_bytes = directory_bytes(shared / "target")
    report.figure("one node's tables, the backup", f"{directory_bytes(tables) / 1e9:.2f}, {full_bytes / 1e9:.2f} GB")
    report.figure("tar | lz4, without and with a sync", f"{floors[0]:.2f} s, {floors[1]:.2f} s")
    report_run(report, "full backup", backup, floors, 1)
    memory.report(report)
    report_latency(report, load, baseline, backup)
    report_incremental(report, data, shared, full_bytes)
    (shared / "backup.json").write_text(json.dumps({"floors": floors, "digest": data_digest()}))


def run_restore(report: Report, data: Workload, shared: Path) -> None:
    report.heading(f"restore: the same data into a new cluster, {data.rate:,} operations/s")
    backup = json.loads((shared / "backup.json").read_text())
    cluster.domctl("autopilot", "pause")
    load = start_load(data)
    add_target(shared)
    with load.running():
        baseline = load.idle(BASELINE_S)
        with watching_memory() as memory, timed("restore") as restore:
            cluster.operate("backup", "restore", "--prefix", PREFIX)
    report_run(report, f"restore to {COPIES} copies", restore, backup["floors"], COPIES)
    memory.report(report)
    report_latency(report, load, baseline, restore)
    same = data_digest() == backup["digest"]
    report.require("digest of all keys and values", "equal" if same else "different", "equal", same)
