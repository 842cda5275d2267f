"""Fills one node, restarts it after SIGKILL with a cold page cache, and watches its memory and its event loop."""
import os
import re

import cluster
from report import Report
from workload import PREFIX, VALUE_BYTES, Workload, latency, timed

PAUSE_MAX_MS = 50
RESTART_MAX_S = 10
LOAD_S = 30
SCANNED_KEYS = 1000000


def evict_from_page_cache(node: cluster.Node) -> None:
    for path in (node.directory / "data").rglob("*"):
        if path.is_file():
            with open(path, "rb") as file:
                os.fdatasync(file)
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def serves_every_shard() -> bool:
    """A scan needs a strong read of each shard."""
    return cluster.try_domctl("key", "scan", PREFIX, "--limit", "1", "--timeout", "2s").returncode == 0


def report_memory(report: Report, node: cluster.Node, phase: str) -> None:
    bound = int(re.findall(r'"memory bounds".* total=(\d+)', (node.directory / "log").read_text())[-1])
    peak = int(node.process_status()["VmHWM"].split()[0]) << 10
    report.target(f"{phase}: peak resident memory", f"{peak >> 20} MiB", f"<= {bound >> 20} MiB", peak <= bound)


def report_pause(report: Report, node: cluster.Node, phase: str, has_target: bool = True) -> None:
    """The longest since the process started."""
    pause_ms = node.longest_pause_ms()
    name, value = f"{phase}: longest event-loop pause", f"<= {pause_ms:.0f} ms"
    if has_target:
        report.target(name, value, f"<= {PAUSE_MAX_MS} ms", pause_ms <= PAUSE_MAX_MS)
    else:
        report.figure(name, value)


def start(node: cluster.Node) -> None:
    node.start()
    cluster.wait_until("the node serves every shard", serves_every_shard, interval=0.05)


def run(report: Report, workload: Workload) -> None:
    report.heading(f"node: {workload.keys * VALUE_BYTES / 1e9:.2f} GB on one node, {workload.rate:,} operations/s")
    node, = cluster.nodes()
    report_pause(report, node, "bootstrap", has_target=False)
    node.kill()  # Resets the maximum.
    start(node)
    workload.preload(report)
    report.figure("shards", str(len(cluster.shards("single"))))
    report.figure("size of the shards", f"{(node.metric('domicile_engine_size_bytes') or 0) / 1e9:.2f} GB")
    report_memory(report, node, "preload")
    report_pause(report, node, "preload")

    node.kill()
    evict_from_page_cache(node)
    with timed("restarting") as restart:
        start(node)
    report.target("restart after SIGKILL", f"{restart.seconds:.1f} s", f"<= {RESTART_MAX_S} s",
                  restart.seconds <= RESTART_MAX_S)

    with workload.running():
        load = workload.idle(LOAD_S)
    operations = workload.during(load)
    report.figure("p50, p99, longest",
                  ", ".join(f"{latency(operations, quantile) * 1000:.1f}" for quantile in (0.5, 0.99, 1)) + " ms")
    report_pause(report, node, "replay and load")
    workload.report_failures(report)
    workload.verify(report, stride=max(1, workload.keys // SCANNED_KEYS))
    report_memory(report, node, "load and scan")
    report_pause(report, node, "16 bulk scans", has_target=False)
