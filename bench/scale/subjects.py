"""Imports subjects into three homes, measures what they cost, and moves subjects under load while a node is killed."""
import json
import os
import signal
import subprocess
import time
from pathlib import Path

import cluster
from report import Report
from workload import Workload, latency, timed

HOMES = ["eu", "us", "ap"]
IMPORT_RATE_MIN = 10000
ENTRY_BYTES_MAX = 100
CACHED_RATIO_MAX = 1.05
SINGLE_MOVE_MAX_S = 3
ROUND_TRIPS_MAX = 1.5  # Separates one round trip from two.


def map_bytes() -> float:
    """What a node sends to a new client."""
    def sent() -> float:
        return sum(node.metric("domicile_map_sent_bytes_total", "full") or 0 for node in cluster.nodes())

    before = sent()
    cluster.domctl("binding", "list")
    return sent() - before


def engine_bytes() -> int:
    """Restarts the nodes, which flushes their engines. The journal is left out, because it is recycled."""
    nodes = cluster.nodes()
    for node in nodes:
        os.kill(node.pid, signal.SIGTERM)
    cluster.wait_until("the nodes have stopped", lambda: all(node.has_exited() for node in nodes))
    size = sum(path.stat().st_size for node in nodes for path in node.directory.glob("*/shards/**/*") if path.is_file())
    for node in nodes:
        node.start()
    cluster.wait_until("the cluster is healthy", cluster.is_healthy)
    return size


def import_subjects(report: Report, count: int) -> None:
    path = Path(os.environ["DEMO_DIR"], "subjects.csv")
    with open(path, "w") as file:
        file.writelines(f"cust/{number},{HOMES[number % 3]}\n" for number in range(count))
    before = map_bytes()
    with timed("importing") as interval:
        imported = cluster.domctl("subject", "import", str(path))[0]["imported"]
    rate, after = count / interval.seconds, map_bytes()
    report.require("subjects imported", f"{imported:,}", f"{count:,}", imported == count)
    report.target("import", f"{rate:,.0f}/s", f">= {IMPORT_RATE_MIN:,}/s", rate >= IMPORT_RATE_MIN)
    report.require("map size before, after", f"{before:.0f} B, {after:.0f} B", "equal", 0 < before == after)
    each = engine_bytes() / count / len(cluster.shards("cust-directory")[0]["labels"])
    report.target("on disk per subject and replica", f"{each:.0f} B", f"<= {ENTRY_BYTES_MAX} B",
                  each <= ENTRY_BYTES_MAX)


def measure_costs(report: Report) -> None:
    result = subprocess.run(["dombench", "subjects", "--home", "eu", "--as-region", "eu-west-1",
                             "--endpoint", os.environ["DOMCTL_ENDPOINT_EU_WEST_1"]], stdout=subprocess.PIPE)
    if result.returncode != 0:
        raise cluster.Failure(f"dombench subjects exited with {result.returncode}")
    found = json.loads(result.stdout)
    for name, title in [("get", "get"), ("put", "put"), ("get_burst", "1,000 gets"), ("put_burst", "1,000 puts")]:
        ratio = found[name + "_ratio"]
        report.target(f"cached {title}, to a prefix binding", f"{ratio:.2f}x", f"<= {CACHED_RATIO_MAX}x",
                      ratio <= CACHED_RATIO_MAX)
    extras = [("uncached lookup, in in-region gets", "uncached_get_us", "get_us", "get_us"),
              ("first put, in directory writes", "first_put_us", "put_us", "set_home_us"),
              ("creating put, in directory writes", "creating_put_us", "put_us", "set_home_us")]
    for title, measured, usual, unit in extras:
        extra = found[measured] - found[usual]
        report.target(title, f"{extra / found[unit]:.2f} ({extra / 1000:+.2f} ms)", f"< {ROUND_TRIPS_MAX}",
                      extra / found[unit] < ROUND_TRIPS_MAX)


def move_one(report: Report) -> None:
    cluster.domctl("key", "put", "cust/0/name", "Ada")
    seconds = []
    for home in ["us", "ap", "eu", "ap", "us", "eu"]:
        with timed(f"moving one subject to {home}") as interval:
            cluster.operate("subject", "move", "cust/0", home)
        seconds.append(interval.seconds)
    report.target("one move, slowest of six routes", f"{max(seconds):.2f} s", f"<= {SINGLE_MOVE_MAX_S} s",
                  max(seconds) <= SINGLE_MOVE_MAX_S)


def move_many(report: Report, workload: Workload) -> None:
    cluster.proxy("delay off")
    workload.run_step("preload")
    cluster.enable_delays()
    victim = next(node for node in cluster.nodes() if node.label == cluster.shards("eu")[0]["leader"])
    with workload.running():
        workload.idle(2)
        with timed("moving") as interval:
            failed = workload.run_step("move", "--to", "us")["failed"]
            time.sleep(1)
            pending = victim.metric("domicile_subject_jobs_running") or 0
            victim.kill()
            failed += workload.run_step("wait", "--to", "us")["failed"]
        workload.idle(2)
    report.figure(f"{workload.keys:,} moves", f"{interval.seconds:.1f} s")
    report.target("jobs running on the killed node", f"{pending:.0f}", "> 0", pending > 0)
    report.require("failed moves", str(failed), "0", failed == 0)
    report.figure("longest stall", f"{latency(workload.during(interval), 1):.2f} s")
    workload.report_failures(report)
    cluster.proxy("delay off")
    workload.verify(report)


def run(report: Report, workload: Workload, count: int) -> None:
    report.heading(f"subjects: {count:,} in three homes on wan3")
    cluster.domctl("autopilot", "pause")
    cluster.enable_delays()
    import_subjects(report, count)
    cluster.enable_delays()
    if report.timing:
        measure_costs(report)
        move_one(report)
    move_many(report, workload)
