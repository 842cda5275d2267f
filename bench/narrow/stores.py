"""The bulk work of bench-narrow for each store, and how each store reports lost peers and elections."""
import base64
import json
import os
import re
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Callable, NamedTuple

from narrow.lab import FOLLOWER, LEADER, on, require

ROW_BYTES = 2000
PUT_BYTES = 1_000_000
PUTS_IN_FLIGHT = 8  # More than a 200 Mbit/s link holds, and less than 10 Mbit/s carries within the timeout.
HTTP_ADDRESS = "127.0.0.1:7471"  # In each node's own namespace.
POLICIES = {"replicated": "spread: region", "single": "copies: 1, copy_in: { eu: 1 }",
            "double": "copies: 2, spread: region, copy_in: { eu: 1, us: 1 }"}


class Work(NamedTuple):
    command: list[str]
    useful_bytes: Callable[[], float]  # Called once the command has succeeded.


class Disruptions(NamedTuple):
    peers_down: int
    terms: int  # Summed over the Raft groups. Each election adds at least one.


def write_policies(directory: Path, bulk: str) -> Path:
    path = directory / f"{bulk}.yaml"
    path.write_text(f'policies:\n  bulk: {{ store_in: ["*"], lead_in: [eu], {POLICIES[bulk]} }}\n'
                    f'  small: {{ store_in: ["*"], lead_in: [eu], {POLICIES["replicated"]} }}\n'
                    'bindings:\n  "bulk/": bulk\n  "small/": small\n')
    return path


def count_in_logs(logs: list[Path], pattern: str) -> int:
    return sum(len(re.findall(pattern, log.read_text(errors="replace"))) for log in logs)


def domctl(*words: object) -> list[str]:
    return on(LEADER, "domctl", "--quiet", "--yes", *words)


class Domicile:
    loads = ("import", "puts", "restore", "snapshot")
    generator = "dombench"

    def __init__(self, directory: Path, size: int, seconds: int) -> None:
        self.directory, self.size, self.seconds = directory, size, seconds

    def import_command(self) -> list[str]:
        path = self.directory / "rows.jsonl"
        with open(path, "w") as rows:
            for row in range(self.size // ROW_BYTES):
                value = base64.b64encode(os.urandom(ROW_BYTES)).decode()
                rows.write(f'{{"key":"bulk/{row}","value_b64":"{value}"}}\n')
        return domctl("key", "import", path)

    def add_target(self, *flags: str) -> None:
        require(domctl("backup", "target", "add", "eu", f"file://{self.directory}/backups", "--place", LEADER,
                       "--key-file", self.directory / "backup.key", *flags))

    def back_up(self) -> None:
        """Runs in a cluster of its own, so that the measured one lacks every key."""
        require(self.import_command())
        require(domctl("backup", "keygen", self.directory / "backup.key"))
        self.add_target("--archive", "off")
        require(domctl("backup", "create", "--policy", "bulk", "--wait"))

    def prepare(self, load: str) -> Work:
        if load == "puts":
            result = self.directory / "puts.json"
            return Work(on(LEADER, "dombench", "throughput", "--quiet", "--prefix", "bulk/", "--connections", 1,
                           "--depth", PUTS_IN_FLIGHT, "--value-size", PUT_BYTES, "--warmup", 0,
                           "--seconds", self.seconds, "--json", result), lambda: self.put_bytes(result))
        if load == "import":
            return Work(self.import_command(), lambda: self.size)
        if load == "restore":
            self.add_target("--read-only")
            return Work(domctl("backup", "restore", "--policy", "bulk", "--settings", "keep", "--wait"),
                        lambda: self.size)
        require(self.import_command())
        # An erasure trims every shard's log, from which a new copy would otherwise catch up.
        require(domctl("key", "erase", "--prefix", "bulk/none", "--wait", "--timeout", "5m"))
        return Work(domctl("policy", "apply", write_policies(self.directory, "double"), "--wait", "--timeout", "1h"),
                    self.snapshot_bytes)

    def snapshot_bytes(self) -> float:
        metrics = require(on(f"{LEADER}-n1", "curl", "--silent", "--noproxy", "*", f"http://{HTTP_ADDRESS}/metrics"))
        sent = re.findall(r'^domicile_snapshot_bytes_total\{direction="out"\} (\S+)', metrics, re.MULTILINE)
        if float(sent[0]) < self.size:
            sys.exit(f"bench-narrow: snapshots carried only {sent[0]} of {self.size} bytes")
        return self.size

    @staticmethod
    def put_bytes(result: Path) -> float:
        """dombench exits with 0 if any put succeeds, so one that failed is reported as no useful bytes."""
        summary = json.loads(result.read_text())
        if summary["errors"]:
            print(f"bench-narrow: {summary['errors']} puts failed", file=sys.stderr)
            return 0
        return float(summary["put"]["count"] * PUT_BYTES)

    def disruptions(self) -> Disruptions:
        logs = list(Path(os.environ["DOMICILE_DIR"]).glob("*-n1/log"))
        peers_down = count_in_logs(logs, r"msg=peer .*change=down")
        node = json.loads(require(on(LEADER, "domctl", "node", "show", f"{LEADER}/a/n1", "-o", "json")))["items"][0]
        return Disruptions(peers_down, sum(replica["term"] for replica in node["status"]["replicas"]))


class Etcd:
    loads = ("import", "puts", "snapshot")  # etcd restores only while it is stopped.

    def __init__(self, directory: Path, size: int, seconds: int) -> None:
        self.directory, self.size, self.seconds = directory, size, seconds
        self.generator = os.environ["ETCD_LOAD"]

    def puts(self, value_bytes: int, in_flight: int) -> Work:
        result = self.directory / "puts.json"
        command = on(LEADER, self.generator, "-endpoints", os.environ["ETCDCTL_ENDPOINTS_EU_WEST_1"],
                     "-ca", os.environ["ETCDCTL_CACERT"], "-cert", os.environ["ETCDCTL_CERT"],
                     "-key", os.environ["ETCDCTL_KEY"], "-connections", 1, "-depth", in_flight,
                     "-value-size", value_bytes, "-warmup", 0, "-seconds", self.seconds, "-drain", "-json", result)
        return Work(command,
                    lambda: float(json.loads(result.read_text())["ops_per_second"] * self.seconds * value_bytes))

    def prepare(self, load: str) -> Work:
        if load == "puts":
            return self.puts(PUT_BYTES, PUTS_IN_FLIGHT)
        if load == "import":
            return self.puts(ROW_BYTES, PUTS_IN_FLIGHT * PUT_BYTES // ROW_BYTES)
        with ThreadPoolExecutor(PUTS_IN_FLIGHT) as pool:
            list(pool.map(lambda row: require(on(LEADER, "etcdctl", "--command-timeout", "60s", "put", f"bulk/{row}"),
                                              os.urandom(PUT_BYTES)), range(self.size // PUT_BYTES)))
        file = self.directory / "snapshot.db"
        return Work(on(FOLLOWER, "env", f"ETCDCTL_ENDPOINTS={os.environ['ETCDCTL_ENDPOINTS_EU_WEST_1']}",
                       "etcdctl", "snapshot", "save", file), lambda: self.size)

    def disruptions(self) -> Disruptions:
        logs = list(Path(os.environ["WANLAB_ETCD_DIR"]).glob("*.log"))
        status = json.loads(require(on(LEADER, "etcdctl", "--command-timeout", "60s", "endpoint", "status", "-w",
                                       "json")))
        return Disruptions(count_in_logs(logs, r"peer became inactive"), status[0]["Status"]["raftTerm"])
