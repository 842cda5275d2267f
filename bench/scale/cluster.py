"""Controls the cluster of the enclosing `domctl demo`: its nodes, shards and delay proxy."""
import json
import os
import re
import signal
import subprocess
import time
import urllib.request
from pathlib import Path
from typing import Any, Callable

OPERATION_TIMEOUT_S = 1800
PROBE_PERIOD_MS = 10  # A pause can be this much longer than the delay that a node's probe sees.
WAN3_RTT_MS = {("eu-west-1", "us-east-1"): 68, ("ap-southeast-1", "eu-west-1"): 175,
               ("ap-southeast-1", "us-east-1"): 215}


class Failure(Exception):
    """A step failed, so the part cannot continue."""


def now() -> float:
    """Seconds on the clock that dombench uses for its records."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def eventually(condition: Callable[[], object], seconds: float, interval: float) -> bool:
    deadline = now() + seconds
    while not condition():
        if now() > deadline:
            return False
        time.sleep(interval)
    return True


def wait_until(what: str, condition: Callable[[], object], seconds: float = 120, interval: float = 0.2) -> None:
    if not eventually(condition, seconds, interval):
        raise Failure(f"timed out after {seconds:.0f} s waiting until {what}")


def try_domctl(*arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["domctl", "-o", "json", *arguments], stdin=subprocess.DEVNULL, capture_output=True,
                          text=True)


def domctl(*arguments: str) -> Any:
    result = try_domctl(*arguments)
    if result.returncode != 0:
        raise Failure(f"domctl {' '.join(arguments)} exited with {result.returncode}: {result.stderr}{result.stdout}")
    return json.loads(result.stdout.splitlines()[-1])["items"]


def operate(*arguments: str) -> None:
    domctl(*arguments, "--wait", "--timeout", f"{OPERATION_TIMEOUT_S}s")


def proxy(command: str) -> str:
    """Sends a command of tools/demo/proxy.h."""
    control = int(os.environ["DEMO_PROXY_FD"])
    os.write(control, command.encode() + b"\n")
    answer = os.read(control, 256).decode().strip()
    if answer == "error":
        raise Failure(f"the proxy rejected '{command}'")
    return answer


def is_healthy() -> bool:
    result = try_domctl("status")
    if result.returncode != 0:
        return False
    status = json.loads(result.stdout)["items"][0]
    return bool(status["verdict"] == "well" and status["operations_running"] == 0)


def round_trip_ms(a: str, b: str) -> int:
    return WAN3_RTT_MS[min(a, b), max(a, b)]


def enable_delays() -> None:
    """Setup runs without delays. Timeouts and routing follow smoothed round trips, which need time to adapt."""
    proxy("delay on")
    wait_until("the nodes have measured the round trips",
               lambda: all((pair["rtt_ms"] or 0) >= 0.95 * round_trip_ms(pair["from"], pair["to"])
                           for pair in domctl("region", "rtt") if pair["from"] != pair["to"]), interval=0.5)
    wait_until("the cluster is healthy", is_healthy)


def shards(policy: str) -> list[Any]:
    return sorted(domctl("shard", "list", "--policy", policy), key=lambda shard: str(shard["hash_first"]))


def hash_share(shard: Any) -> float:
    return (int(shard["hash_last"], 16) - int(shard["hash_first"], 16) + 1) / 2**64


def merge_shards(policy: str, *groups: range) -> None:
    """Merges each group of adjacent shards, given by position, into one. They must be on the same nodes."""
    ids = [shard["id"] for shard in shards(policy)]
    for group in groups:
        for position in group[1:]:
            operate("shard", "merge", ids[group[0]], ids[position])


class Node:
    def __init__(self, name: str):
        self.name = name
        self.directory = Path(os.environ["DEMO_DIR"], name)
        self.place = self.setting(r"^place: (.*)")
        self.region = name.rpartition("-")[0]
        self.label = self.place[self.place.index(self.region):]
        self.pid = int((self.directory / "pid").read_text())

    def setting(self, pattern: str) -> str:
        return str(re.findall(pattern, (self.directory / "domiciled.yaml").read_text(), re.MULTILINE)[0])

    def metrics(self) -> dict[str, float]:
        url = "http://" + self.setting(r'^http: { listen: "(.*?)"') + "/metrics"
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=30) as page:
            samples = [line.rpartition(" ") for line in page.read().decode().splitlines() if line[:1].isalpha()]
        return {name: float(value) for name, _, value in samples}

    def metric(self, name: str, label: str = "") -> float | None:
        """The sum of the series that have the label, or None if the node has no such series."""
        values = [value for series, value in self.metrics().items()
                  if series.partition("{")[0] == name and label in series]
        return sum(values) if values else None

    def longest_pause_ms(self) -> float:
        """An upper bound on the event loop's pauses since the process started."""
        return self.metrics()["domicile_loop_delay_max_seconds"] * 1000 + PROBE_PERIOD_MS

    def process_status(self) -> dict[str, str]:
        try:
            lines = Path(f"/proc/{self.pid}/status").read_text().splitlines()
        except (FileNotFoundError, ProcessLookupError):
            return {}
        return {name: value.strip() for name, _, value in (line.partition(":") for line in lines)}

    def memory_bound(self) -> int:
        """Bytes, as logged at the last start."""
        return int(re.findall(r'"memory bounds".* total=(\d+)', (self.directory / "log").read_text())[-1])

    def has_exited(self) -> bool:
        status = self.process_status()
        return not status or (status["State"].startswith("Z") and status["Threads"] == "1")

    def kill(self) -> None:
        os.kill(self.pid, signal.SIGKILL)
        wait_until(f"{self.name} has exited", self.has_exited, interval=0.02)

    def start(self) -> None:
        """The demo adopts the process and stops it at the end."""
        with open(self.directory / "log", "ab") as log:
            self.pid = subprocess.Popen(["domiciled", "--config", self.directory / "domiciled.yaml"],
                                        stdin=subprocess.DEVNULL, stdout=log, stderr=log).pid
        (self.directory / "pid").write_text(f"{self.pid}\n")


def nodes(suffix: str = "") -> list[Node]:
    """The nodes whose name ends with the suffix, such as "-n2" for the second of each region."""
    return [Node(path.name) for path in sorted(Path(os.environ["DEMO_DIR"]).glob("*-n[0-9]"))
            if path.name.endswith(suffix)]


def drain(drained: list[Node]) -> None:
    for node in drained:
        operate("node", "drain", node.place)
    wait_until("the drains have ended", lambda: all(node["state"] != "draining" for node in domctl("node", "list")))


def place_replica(shard: Any, source: Node, destination: Node) -> None:
    labels = [destination.label if label == source.label else label for label in shard["labels"]]
    operate("shard", "place", shard["id"], "--nodes", ",".join(labels))


def lead_from(shard: Any, node: Node) -> None:
    """Strong reads then come from this node's replica."""
    domctl("shard", "lead", shard["id"], "--in", node.label)
    wait_until(f"{node.name} leads shard {shard['id']}",
               lambda: any(item["id"] == shard["id"] and item["leader"] == node.label
                           for item in domctl("shard", "list")))
