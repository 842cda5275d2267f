"""The wan3 lab with narrow links, and the small requests that are measured on it."""
import json
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

from worker import Worker

LEADER, FOLLOWER = "eu-west-1", "us-east-1"  # The nearest quorum needs the link between these two.
REGIONS = (FOLLOWER, LEADER, "ap-southeast-1")
QUEUE_S = 0.1
SMALL_PER_SECOND = 40  # In each region.


class Traffic(NamedTuple):
    offered_bytes: int  # IP packets, including those that the queue dropped.
    dropped_packets: int


def on(host: str, *words: object) -> list[str]:
    return ["wanlab", "exec", host, *map(str, words)]


def require(command: list[str], data: bytes = b"") -> str:
    ran = subprocess.run(command, input=data, capture_output=True, check=False)
    if ran.returncode != 0:
        sys.exit(f"bench-narrow: {' '.join(command)} exited with {ran.returncode}:\n{ran.stderr.decode()}")
    return ran.stdout.decode()


def limit_links(mbit: int) -> None:
    for region in REGIONS:
        require(["wanlab", "ctl", "link", region, "*", "rate", f"{mbit}mbit",
                 "queue", f"{round(mbit * 1e6 / 8 * QUEUE_S / 1024)}KiB"])


def reset_traffic() -> None:
    require(["wanlab", "ctl", "reset"])


def needed_link_traffic() -> Traffic:
    reply = require(["wanlab", "ctl", "stats"])
    links = json.loads(reply[reply.index("{"):])["links"]
    link = next(link for link in links if (link["from"], link["to"]) == (LEADER, FOLLOWER))
    return Traffic(link["came_bytes"], link["overflowed"])


def prepare_small_requests(program: str, directory: Path, seconds: int) -> list[Worker]:
    """Returns a worker for each region, with 128-byte puts and strong gets."""
    workers = [Worker(on(region, program), "wan3", region, REGIONS, directory, prefix="small/", mix="put=50,strong=50",
                      rate=SMALL_PER_SECOND, connections=1, depth=1024, keys=90, seconds=seconds) for region in REGIONS]
    for worker in workers:
        worker.await_ready()
    return workers
