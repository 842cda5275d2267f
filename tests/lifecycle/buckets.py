"""Backup targets in a bucket that throttles and fails, and what its objects and versions must agree with."""
import re
import sys
import threading
from pathlib import Path

from processes import Result
from violation import Invariant

sys.path.append(str(Path(__file__).resolve().parent.parent / "lib"))
from s3_mock import S3Mock  # noqa: E402

KINDS = ("directory", "s3", "versioned", "locked")
LOCK_S = 30 * 86400
OUTAGE_S = 3
CHUNK = re.compile(r"[^/]+/data/(?P<cluster>\w{8})\w+/(?P<policy>[^/]+)/\w+/base-(?P<backup>\w+)/")

Finding = tuple[Invariant, str, str]


def kind_of_seed(seed: int) -> str:
    return {7: "s3", 8: "versioned", 9: "locked"}.get(seed % 20, "directory")


class Bucket:
    """Each target has a prefix of its name."""

    def __init__(self, kind: str, home: Path) -> None:
        self.s3 = S3Mock(versioning=kind == "versioned", retention_s=LOCK_S if kind == "locked" else 0)
        self.s3.throttle_rate, self.s3.failure_rate, self.s3.page_size = 0.04, 0.02, 25
        self.credentials = home / "s3.key"
        self.credentials.touch(mode=0o600)
        self.credentials.write_text("".join(f"{name}={value}\n" for name, value in self.s3.environment().items()))

    def start_outage(self) -> None:
        self.s3.down = True
        timer = threading.Timer(OUTAGE_S, setattr, (self.s3, "down", False))
        timer.daemon = True
        timer.start()

    def contents(self, prefix: str = "") -> dict[tuple[str, str], bytes]:
        """Every object and old version, by key and version ID."""
        with self.s3.lock:
            return {(key, version.id): version.data for key, versions in self.s3.versions.items()
                    for version in versions if key.startswith(prefix) and version.data is not None}

    def scans(self) -> set[tuple[str, str, str]]:
        """The target, policy and backup ID of every chunk that is stored, even as an old version."""
        return {(key.split("/")[0], chunk["policy"], f"{chunk['cluster']}-{int(chunk['backup'], 16)}")
                for key, _ in self.contents() if (chunk := CHUNK.match(key))}

    def check_receipt(self, scans_before: set[tuple[str, str, str]], result: Result) -> list[Finding]:
        """A receipt names each backup of its policies that was there before the erasure, and still is."""
        scans = scans_before & self.scans()
        return [(Invariant.ERASED, "a receipt omits a backup whose bytes remain", f"{backup} of {policy}: {entry}")
                for receipt in result.items for entry in receipt.get("backups", []) if entry["ids"] is not None
                for target, policy, backup in scans
                if target == entry["target"] and policy in [named["name"] for named in receipt["policies"]]
                and not {backup, f"{backup}-versions"} & set(entry["ids"])]

    def check_prune(self, freed_before: int, result: Result) -> list[Finding]:
        """Freed bytes are gone, and chunks that stay as old versions are reported."""
        findings = []
        if sum(item["bytes"] for item in result.items) > self.s3.freed_bytes - freed_before:
            findings.append((Invariant.WHOLE, "a prune reports space that was not freed", str(result.items)))
        for item in result.items:
            prefix = item["target"] + "/"
            hidden = {key for key, _ in self.contents(prefix) if CHUNK.match(key)} - set(self.s3.objects(prefix))
            if hidden and not item.get("old_versions", {}).get("held_until"):
                findings.append((Invariant.WHOLE, "a prune leaves versions without a date", f"{min(hidden)}: {item}"))
        return findings
