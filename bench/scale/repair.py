"""Grows a cluster from 3 to 6 nodes and then kills one, under load and without a placement command."""
import shutil
from collections import Counter

import cluster
from report import Report
from workload import VALUE_BYTES, Workload, latency, timed

DEAD_AFTER_S = 10
SPREAD_MAX = 0.2
WAIT_S = 300


def node_settings(keys: int) -> dict[str, str]:
    """Shortens the autopilot's waits, and lets it balance a small data set."""
    return {"DOMICILED_DEAD_AFTER": f"{DEAD_AFTER_S}s", "DOMICILED_AUTOPILOT_COOLDOWN": "10s",
            "DOMICILED_AUTOPILOT_BALANCE_GAP": str(min(32 << 20, keys * VALUE_BYTES // 16))}


def remove(nodes: list[cluster.Node]) -> None:
    """Leaves empty directories, from which the same places join as new nodes."""
    cluster.drain(nodes)
    for node in nodes:
        cluster.domctl("node", "decommission", node.label, "--confirm", node.label)
    cluster.wait_until("three nodes are left", lambda: len(cluster.domctl("node", "list")) == 3)
    for node in nodes:
        if not node.has_exited():
            node.kill()
        shutil.rmtree(node.directory / "data")


def bytes_by_node() -> list[int]:
    sizes = Counter({node.label: 0 for node in cluster.nodes()})
    for shard in cluster.domctl("shard", "list"):
        for label, size in zip(shard["labels"], shard["sizes"]):
            sizes[label] += size or 0
    return list(sizes.values())


def spread(sizes: list[int]) -> float:
    """The largest deviation from the mean, as a fraction of the mean."""
    mean = max(1, sum(sizes) / len(sizes))
    return max(abs(size - mean) for size in sizes) / mean


def is_balanced() -> bool:
    return spread(bytes_by_node()) <= SPREAD_MAX and cluster.is_healthy()


def shards_to_repair(lost: cluster.Node) -> int:
    return sum(lost.label in shard["labels"] or shard["copies_live"] < shard["copies_wanted"]
               for shard in cluster.domctl("shard", "list"))


def run(report: Report, workload: Workload) -> None:
    report.heading(f"repair: {workload.keys * VALUE_BYTES / 1e9:.2f} GB on wan3, {workload.rate:,} operations/s")
    added = cluster.nodes("-n2")
    victim = cluster.Node("eu-west-1-n1")
    cluster.proxy("delay off")
    cluster.domctl("autopilot", "pause")
    remove(added)
    # Shards of 1/4, 1/4 and four times 1/8: equal replica counts need not mean equal bytes.
    cluster.merge_shards("source", range(0, 2), range(2, 4))
    workload.preload(report)
    cluster.enable_delays()
    cluster.domctl("autopilot", "resume")

    with workload.running():
        with timed("growing to 6 nodes") as growth:
            for node in added:
                node.start()
            cluster.eventually(is_balanced, WAIT_S, interval=1)
        sizes = bytes_by_node()
        report.figure("growth from 3 to 6 nodes", f"{growth.seconds:.1f} s")
        report.figure("  MB on each node", " ".join(f"{size / 1e6:.0f}" for size in sizes))
        report.require("  largest deviation from the mean", f"{spread(sizes):.0%}", f"<= {SPREAD_MAX:.0%}",
                       spread(sizes) <= SPREAD_MAX)
        lost = shards_to_repair(victim)
        with timed(f"killing {victim.name}") as repair:
            victim.kill()
            cluster.eventually(lambda: shards_to_repair(victim) == 0, WAIT_S, interval=1)
        left = shards_to_repair(victim)
        report.figure(f"repair after SIGKILL (dead_after {DEAD_AFTER_S}s)", f"{repair.seconds:.1f} s")
        report.require("  copies restored", f"{lost - left} of {lost}", "all", lost > 0 and left == 0)

    report.figure("longest stall while growing", f"{latency(workload.during(growth), 1):.2f} s")
    report.figure("longest stall after the kill", f"{latency(workload.during(repair), 1):.2f} s")
    workload.report_failures(report)
    cluster.proxy("delay off")
    workload.verify(report)
