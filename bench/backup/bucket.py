"""The S3 mock, with requests counted by node, and copies between it and a directory that keep modification times."""
import collections
import os
import re
from pathlib import Path

from s3_mock import SECRET_KEY, Reply, Request, S3Mock

PREFIX = "target"
# A node's access key is its process ID.
CREDENTIAL_PROCESS = f"""printf '{{"Version":1,"AccessKeyId":"%s","SecretAccessKey":"{SECRET_KEY}"}}' $PPID"""

Counts = collections.Counter[tuple[int, str]]  # Requests by process ID and operation.


def access_key(headers: dict[str, str]) -> str:
    return str(re.findall(r"Credential=([^/]+)/", headers["authorization"])[0])


class CountingBucket(S3Mock):
    def __init__(self) -> None:
        super().__init__()
        self._by_node: Counts = collections.Counter()
        self.hook = self._count

    def serve(self, method: str, target: str, headers: dict[str, str], body: bytes) -> Reply:
        self.credentials[access_key(headers)] = (SECRET_KEY, None)
        return super().serve(method, target, headers, body)

    def _count(self, request: Request) -> None:
        with self.lock:
            self._by_node[int(access_key(request.headers)), request.operation] += 1

    def requests(self) -> Counts:
        with self.lock:
            return self._by_node.copy()

    def move_to(self, directory: Path, shift_s: float) -> None:
        for key, data in self.objects().items():
            path, modified = directory / key.removeprefix(PREFIX + "/"), self.versions[key][-1].modified + shift_s
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(data)
            os.utime(path, (modified, modified))
            self.delete(key)

    def copy_from(self, directory: Path) -> None:
        for path in filter(Path.is_file, directory.rglob("*")):
            self.put(f"{PREFIX}/{path.relative_to(directory)}", path.read_bytes()).modified = path.stat().st_mtime
