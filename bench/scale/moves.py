"""Rebinds, splits, merges and moves unevenly sharded keys under load."""
import cluster
from report import Report
from workload import PREFIX, Interval, Workload, latency, timed

STALL_MAX_S = 1.5
SETTLE_S = 2  # Clients learn of a move after it has ended, so its stall is measured for this much longer.


def arrange_shards() -> None:
    """Source shards get 1/2, 1/4, 1/8 and 1/8 of the keys; target shards 1/16, 1/16, 1/8, 1/4 and 1/2."""
    cluster.merge_shards("source", range(0, 4), range(4, 6))
    cluster.merge_shards("target", range(2, 4), range(4, 8))
    cluster.operate("shard", "split", cluster.shards("target")[0]["id"])


def run(report: Report, workload: Workload) -> dict[str, float]:
    """Returns the duration of each move in seconds."""
    report.heading(f"moves: {workload.keys:,} keys on wan3, {workload.rate:,} operations/s")
    old, spare = cluster.Node("ap-southeast-1-n1"), cluster.Node("ap-southeast-1-n2")
    cluster.proxy("delay off")
    cluster.domctl("autopilot", "pause")
    cluster.drain(cluster.nodes("-n2"))
    arrange_shards()
    cluster.domctl("node", "undrain", spare.place)
    workload.preload(report)
    cluster.enable_delays()

    moves: dict[str, Interval] = {}
    with workload.running():
        baseline = workload.idle(SETTLE_S)
        with timed("rebind") as moves["rebind of all keys"]:
            cluster.operate("binding", "set", PREFIX, "target")
        workload.idle(SETTLE_S)
        largest = max(cluster.shards("target"), key=cluster.hash_share)
        with timed("split") as moves["split of half the keys"]:
            cluster.operate("shard", "split", largest["id"])
        workload.idle(SETTLE_S)
        lower, upper = cluster.shards("target")[-2:]
        with timed("merge") as moves["merge of the two parts"]:
            cluster.operate("shard", "merge", lower["id"], upper["id"])
        workload.idle(SETTLE_S)
        with timed("replica move") as moves["replica move of that shard"]:
            cluster.place_replica(lower, old, spare)
        workload.idle(SETTLE_S)

    report.figure("before: longest stall", f"{latency(workload.during(baseline), 1):.2f} s")
    for name, move in moves.items():
        operations = workload.during(Interval(move.start, move.end + SETTLE_S))
        stall = latency(operations, 1)
        report.figure(name, f"{move.seconds:.1f} s, {sum(bool(op.error) for op in operations)} failed")
        report.target("  longest stall", f"{stall:.2f} s", f"<= {STALL_MAX_S} s", stall <= STALL_MAX_S)
    workload.report_failures(report)
    cluster.proxy("delay off")
    cluster.lead_from(lower, spare)
    workload.verify(report)
    return {name: move.seconds for name, move in moves.items()}


def report_growth(report: Report, durations: dict[int, dict[str, float]]) -> None:
    small, large = min(durations), max(durations)
    report.heading(f"moves: growth of the duration from {small:,} to {large:,} keys")
    for name, seconds in durations[large].items():
        growth = seconds / durations[small][name]
        report.target(name, f"{growth:.1f}x", f"<= {large / small:.1f}x", growth <= large / small)
