"""Prints the tables of bench-throughput, and exits with 14 if a round is not a valid measurement.

usage: report.py DIRECTORY ROUNDS OPERATION PEER...
"""

import json
import os
import statistics
import sys
from pathlib import Path
from typing import Any

Result = dict[str, Any]

GUARANTEES = {
    "etcd": "Raft; a majority has synced each write",
    "mongodb": "replica set; a majority has synced each write to its journal (w: majority, j: true)",
    "valkey": "the primary and one replica have synced each write (WAITAOF); no consensus, so a failover can lose it",
}


def columns(result: Result, p99_ms: float, width: int) -> str:
    return f"{result['ops_per_second']:{width}.0f}   {p99_ms:6.2f}   {result['generator_cpu'] * 100:6.0f}%"


def print_table(peer: str, operation: str, pairs: list[tuple[Result, Result]], directory: str) -> None:
    ratios = [ours["ops_per_second"] / theirs["ops_per_second"] for ours, theirs in pairs]
    print(f"\n{peer}: {GUARANTEES[peer]}")
    print(f"round   domicile w/s   p99 ms   gen CPU   {peer:>7} w/s   p99 ms   gen CPU     ratio")
    for number, ((ours, theirs), ratio) in enumerate(zip(pairs, ratios, strict=True), 1):
        left, right = columns(ours, ours[operation]["p99_ms"], 12), columns(theirs, theirs["p99_ms"], 11)
        print(f"{number:5}   {left}   {right}   {ratio:7.2f}")
    print(f"median ratio {statistics.median(ratios):.2f}   results in {directory}")


def find_faults(results: dict[str, list[Result]]) -> list[str]:
    faults = []
    for store, rounds in results.items():
        # dombench has one thread. The peers' generators can use every core, and have the same limit on two cores.
        cpu_limit = 0.7 if store == "domicile" else 0.35 * max(2, len(os.sched_getaffinity(0)))
        for number, result in enumerate(rounds, 1):
            if result["errors"] != 0:
                faults.append(f"{store}, round {number}: {result['errors']} operations failed")
            if result["ops_per_second"] == 0:
                faults.append(f"{store}, round {number}: no operation completed in the measured time")
            if result["generator_cpu"] > cpu_limit:
                faults.append(f"{store}, round {number}: the generator used over {cpu_limit:.0%} of a core")
    return faults


def main() -> int:
    directory, rounds, operation, *peers = sys.argv[1:]
    results = {
        store: [json.loads(Path(directory, f"{store}-{i}.json").read_text()) for i in range(1, int(rounds) + 1)]
        for store in ["domicile", *peers]
    }
    for peer in peers:
        print_table(peer, operation, list(zip(results["domicile"], results[peer], strict=True)), directory)
    faults = find_faults(results)
    for fault in faults:
        print(f"bench-throughput: invalid result: {fault}", file=sys.stderr)
    return 14 if faults else 0


if __name__ == "__main__":
    sys.exit(main())
