#!/usr/bin/python3 -B
"""Measures moves, repair and storage at real data sizes. See bench/scale/README.md.

Each part runs in a cluster of its own: this program starts `domctl demo`, which runs it again with --inside.
Exits with 1 if a check failed or a target was missed, and with 75 if a cluster did not start.
"""
import argparse
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

import backup
import cluster
import join
import moves
import one_node
import repair
import subjects
from report import Report
from workload import Workload, keys_for

HERE = Path(__file__).resolve().parent
PARTS = ["moves", "join", "repair", "node", "subjects", "backup"]
LAN3 = ["lan-a", "lan-b", "lan-c"]
WAN3 = ["eu-west-1", "us-east-1", "ap-southeast-1"]
SETUP_FAILED = 75


def key_count(text: str) -> int:
    if not text.isdecimal() or int(text) == 0 or int(text) % 1000 != 0:
        raise argparse.ArgumentTypeError(f"'{text}' is not a positive multiple of 1000")
    return int(text)


def gigabytes(text: str) -> float:
    if not 0 < float(text) <= 500:
        raise argparse.ArgumentTypeError(f"'{text}' is not above 0 and at most 500")
    return float(text)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--parts", nargs="+", choices=PARTS, default=PARTS)
    parser.add_argument("--keys", nargs="+", type=key_count, default=[200000, 2000000], help="sizes of `moves`")
    parser.add_argument("--join-gb", type=gigabytes, default=2)
    parser.add_argument("--repair-gb", type=gigabytes, default=0.5)
    parser.add_argument("--node-gb", type=gigabytes, default=10)
    parser.add_argument("--subjects", type=key_count, default=1000000, help="subjects to import")
    parser.add_argument("--moved-subjects", type=key_count, default=10000)
    parser.add_argument("--backup-gb", nargs="+", type=gigabytes, default=[0.2, 2], help="sizes of `backup`")
    parser.add_argument("--rate", type=int, default=1000, help="operations per second")
    parser.add_argument("--no-timing", action="store_true",
                        help="check only correctness, and give operations 60 s instead of 10 s")
    parser.add_argument("--inside", type=Path, help=argparse.SUPPRESS)
    parser.add_argument("--shared", type=Path, help=argparse.SUPPRESS)  # Passes a backup to the next cluster.
    arguments = parser.parse_args()
    if arguments.rate < 30:
        parser.error(f"--rate: {arguments.rate} is below the minimum of 30")
    return arguments


def print_node_warnings() -> None:
    for node in cluster.nodes():
        lines = (node.directory / "log").read_text(errors="replace").splitlines()
        for line in [line for line in lines if not re.search("level=info|slow operation", line)][-4:]:
            print(f"  {node.name}: {line[:240]}", file=sys.stderr)


def run_inside(arguments: argparse.Namespace, report: Report) -> None:
    """Runs one part at one size. The file tells the outer process that the cluster started, and the durations."""
    part = arguments.parts[0]
    arguments.inside.write_text("{}")
    workload = Workload(arguments.keys[0], arguments.rate, 60 if arguments.no_timing else 10,
                        {"node": WAN3[:1], "backup": LAN3}.get(part, WAN3), *["--subjects"] * (part == "subjects"))
    try:
        if part == "moves":
            arguments.inside.write_text(json.dumps(moves.run(report, workload)))
        elif part == "subjects":
            subjects.run(report, workload, arguments.subjects)
        elif part == "backup":
            step = backup.run_restore if (arguments.shared / "backup.json").exists() else backup.run_backup
            step(report, workload, arguments.shared)
        else:
            {"join": join.run, "repair": repair.run, "node": one_node.run}[part](report, workload)
    except cluster.Failure as failure:
        report.passed = False
        print(f"  FAILED: {failure}", flush=True)
    if not report.passed:
        print_node_warnings()


def run_in_demo(arguments: argparse.Namespace, report: Report, part: str, keys: int, *flags: str) -> dict[str, float]:
    demo: list[str | Path] = ["wan3", "--nodes-per-region", "2", "--policies", HERE / "policies.yaml"]
    if part == "node":
        demo = [HERE / "one_region.yaml", "--nodes-per-region", "1", "--policies", HERE / "one_copy.yaml"]
    if part == "subjects":
        demo = ["wan3", "--nodes-per-region", "3", "--policies", HERE / "subjects.yaml"]
    if part == "backup":
        demo = ["lan3", "--policies", HERE / "lan.yaml"]
    # The demo shrinks the first two for clusters of more than three nodes; these are the defaults.
    settings = {"DOMICILED_CACHE": "256MiB", "DOMICILED_JOURNAL_SEGMENT": "64MiB"}
    if part == "repair":
        settings |= repair.node_settings(keys)
    start = cluster.now()
    with tempfile.TemporaryDirectory() as scratch:
        result = Path(scratch, "result")
        inside: list[str | Path] = [HERE / "run.py", "--inside", result, "--parts", part, "--keys", str(keys),
                                    "--subjects", str(arguments.subjects), "--rate", str(arguments.rate),
                                    *["--no-timing"] * arguments.no_timing, *flags]
        code = subprocess.call(["domctl", "demo", "-q", *demo, "--", *inside], env=settings | dict(os.environ))
        if not result.exists():
            print(f"bench-scale: the cluster for `{part}` did not start", file=sys.stderr)
            sys.exit(SETUP_FAILED if report.passed else 1)
        durations: dict[str, float] = json.loads(result.read_text())
    report.passed &= code == 0
    report.figure("time for this part", f"{cluster.now() - start:.0f} s")
    return durations


def run_backup_part(arguments: argparse.Namespace, report: Report, keys: int) -> None:
    with tempfile.TemporaryDirectory() as shared:
        run_in_demo(arguments, report, "backup", keys, "--shared", shared)
        if Path(shared, "backup.json").exists():
            run_in_demo(arguments, report, "backup", keys, "--shared", shared)


def run_parts(arguments: argparse.Namespace, report: Report) -> None:
    for part in arguments.parts:
        if part == "backup":
            for size in arguments.backup_gb:
                run_backup_part(arguments, report, keys_for(size))
            continue
        if part == "subjects":
            run_in_demo(arguments, report, part, arguments.moved_subjects)
            continue
        if part != "moves":
            run_in_demo(arguments, report, part, keys_for(getattr(arguments, f"{part}_gb")))
            continue
        durations = {keys: run_in_demo(arguments, report, part, keys) for keys in arguments.keys}
        if len(durations) > 1 and all(durations.values()):
            moves.report_growth(report, durations)
    print("\nbench-scale:", "passed" if report.passed else "FAILED")


def main() -> int:
    arguments = parse_arguments()
    if not all(map(shutil.which, ("domctl", "domiciled", "dombench"))):
        sys.exit("bench-scale: domctl, domiciled and dombench must be in PATH; run `make bench-scale`")
    report = Report(timing=not arguments.no_timing)
    (run_inside if arguments.inside else run_parts)(arguments, report)
    return 0 if report.passed else 1


if __name__ == "__main__":
    sys.exit(main())
