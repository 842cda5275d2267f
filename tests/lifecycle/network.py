"""The network of a cluster that will get a network fault: its nodes have names, a proxy between them, or both.

Only the nodes use the name server and the proxy, through tests/lib/reroute.c. The model's clients connect directly.
"""
import socket
import subprocess
import sys
from pathlib import Path

from processes import PORT, Cluster, Links, Node, attempts, reap, spawn

HERE = Path(__file__).resolve().parent
NAME_PORT, PROXY_PORT = 17453, 17480
# For tests/lib/name_server.py. A slow answer comes just before the C library gives up, after 5 s.
DNS_FAULTS = {"slow_dns": "delay=4", "silent_dns": "silent", "failing_dns": "fail"}
LINK_FAULTS = ("narrow", "proxy")


def name_of(host: str) -> str:
    return f"{host.replace('.', '-')}.test"


class FaultyLinks(Links):
    def __init__(self, cluster: Cluster, faults: set[str]) -> None:
        self.cluster = cluster
        self.helpers: list["subprocess.Popen[bytes]"] = []
        self.name_server = f"{cluster.network}.254" if faults & DNS_FAULTS.keys() else None
        self.control: socket.socket | None = None
        self.holds_connections = False
        self.connections_held = 0
        if self.name_server:
            self.start_name_server(self.name_server)
        if faults & set(LINK_FAULTS):
            self.control, other_end = socket.socketpair()
            with other_end:
                self.start_helper(HERE / "relay.py", other_end.fileno(), PROXY_PORT, PORT, pass_fd=other_end.fileno())

    def start_helper(self, program: Path, *arguments: object, pass_fd: int | None = None) -> None:
        with open(self.cluster.directory / f"{program.stem}.log", "ab") as log:
            self.helpers.append(spawn([sys.executable, "-B", str(program), *map(str, arguments)], stdout=log,
                                      stderr=log, pass_fds=[] if pass_fd is None else [pass_fd]))

    def start_name_server(self, address: str) -> None:
        self.set_dns_fault(None)
        self.start_helper(HERE.parent / "lib/name_server.py", f"{address}:{NAME_PORT}", self.cluster.directory / "zone")
        listed = f" {socket.inet_aton(address)[::-1].hex().upper()}:{NAME_PORT:04X} "
        if not any(listed in Path("/proc/net/udp").read_text() for _ in attempts()):
            raise RuntimeError("the name server does not start")

    def set_dns_fault(self, fault: str | None) -> None:
        hosts = [f"{self.cluster.network}.{number}" for number in range(1, 254)]
        new = self.cluster.directory / "zone.new"
        new.write_text("".join(f"{name_of(host)} {DNS_FAULTS[fault] if fault else ''} {host}\n" for host in hosts))
        new.replace(self.cluster.directory / "zone")

    def tell_relay(self, *words: object) -> int:
        assert self.control is not None
        self.control.sendall(" ".join(map(str, words)).encode() + b"\n")
        return int(self.control.recv(64))

    def add(self, node: Node) -> str:
        if self.control:
            self.tell_relay("node", node.host, node.region)
        return name_of(node.host) if self.name_server else node.host

    def environment(self, node: Node | None) -> dict[str, str]:
        variables = {"LD_PRELOAD": str(self.cluster.programs.network_shim)}
        if node:
            variables |= {"REROUTE_PORT": str(PORT), "REROUTE_SOURCE": node.host}
        if node and self.control:
            variables["REROUTE_PROXY_PORT"] = str(PROXY_PORT)
        if node and self.name_server:
            variables |= {"REROUTE_NAME_SERVER": self.name_server, "REROUTE_NAME_PORT": str(NAME_PORT)}
        return variables

    def before_kill(self, node: Node) -> None:
        if self.holds_connections:
            self.connections_held += self.tell_relay("hold", node.host)

    def close(self) -> None:
        for helper in self.helpers:
            reap(helper)
        if self.control:
            self.control.close()
