"""Three etcd members on loopback, with mutual TLS and otherwise their defaults."""
import json
import os
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from paired import run

START_S = 60


def free_urls(count: int) -> list[str]:
    with ExitStack() as stack:
        holders = [stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(count)]
        ports = [holder.getsockname()[1] for holder in holders]
    return [f"https://127.0.0.1:{port}" for port in ports]


def await_leader(environment: dict[str, str]) -> str:
    deadline = time.monotonic() + START_S
    while time.monotonic() < deadline:
        for member in json.loads(run(environment, "etcdctl", "endpoint", "status", "-w", "json", accepted=(0, 1))
                                 or "[]") or []:
            if member["Status"]["header"]["member_id"] == member["Status"].get("leader"):
                return str(member["Endpoint"])
        time.sleep(0.2)
    sys.exit("bench-overload: etcd did not elect a leader")


@contextmanager
def cluster(directory: Path) -> Iterator[dict[str, str]]:
    """Yields the environment of a client of the leader. One self-signed certificate serves every role."""
    certificate, key = str(directory / "etcd.crt"), str(directory / "etcd.key")
    run(dict(os.environ), "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
        "-keyout", key, "-out", certificate, "-subj", "/CN=bench", "-addext", "subjectAltName=IP:127.0.0.1")
    urls = free_urls(6)
    clients, peers = urls[:3], urls[3:]
    tls = [flag for side in ("", "peer-") for flag in (
        f"--{side}client-cert-auth", f"--{side}trusted-ca-file={certificate}", f"--{side}cert-file={certificate}",
        f"--{side}key-file={key}")]
    with ExitStack() as stack:
        for number, (client, peer) in enumerate(zip(clients, peers, strict=True)):
            member = stack.enter_context(subprocess.Popen(
                ["etcd", f"--name=n{number}", f"--data-dir={directory}/n{number}", f"--listen-client-urls={client}",
                 f"--advertise-client-urls={client}", f"--listen-peer-urls={peer}",
                 f"--initial-advertise-peer-urls={peer}", "--log-level=error", *tls,
                 "--initial-cluster=" + ",".join(f"n{index}={url}" for index, url in enumerate(peers))],
                stdin=subprocess.DEVNULL, stderr=stack.enter_context(open(directory / f"n{number}.log", "w"))))
            stack.callback(member.kill)
        environment = {**os.environ, "ETCDCTL_CACERT": certificate, "ETCDCTL_CERT": certificate, "ETCDCTL_KEY": key,
                       "ETCDCTL_ENDPOINTS": ",".join(clients)}
        yield environment | {"ETCDCTL_ENDPOINTS": await_leader(environment)}
