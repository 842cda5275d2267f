"""Shared by the benchmarks that give the same load to several demo clusters in turn."""
import math
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path

Environment = dict[str, str]


@dataclass
class Turn:
    rate: float  # Requests per second.
    cpu_us: float  # Of all nodes, per request.


def run(cluster: Environment, *words: object, accepted: tuple[int, ...] = (0,)) -> str:
    ran = subprocess.run([str(word) for word in words], env=cluster, stdin=subprocess.DEVNULL, capture_output=True,
                         text=True, timeout=600)
    if ran.returncode not in accepted:
        sys.exit(f"{Path(sys.argv[0]).name}: {' '.join(map(str, words))} exited with {ran.returncode}: "
                 f"{ran.stderr}{ran.stdout}")
    return ran.stdout


def node_cpu_s(cluster: Environment) -> float:
    pids = [int(path.read_text()) for path in Path(cluster["DEMO_DIR"]).glob("*-n[0-9]*/pid")]
    return sum(time.clock_gettime(~pid << 3 | 2) for pid in pids)  # Linux's id of a process's CPU clock.


def median_interval(values: list[float]) -> tuple[float, float]:
    """The order statistics that enclose the true median with 95% confidence; the range if there are too few."""
    count, skipped = len(values), 0
    while sum(math.comb(count, below) for below in range(skipped + 2)) / 2**count <= 0.025:
        skipped += 1
    return sorted(values)[skipped], sorted(values)[count - 1 - skipped]


def positive(text: str) -> int:
    if int(text) < 1:
        raise ValueError
    return int(text)
