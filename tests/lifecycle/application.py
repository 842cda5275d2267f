"""The application: one Redis connection in each region, logged in as a user of the cluster, and native clients."""
import socket
from typing import Any

from native import NativeClients
from processes import PATIENCE_S, PLACES, REDIS_PORT, Cluster, attempts
from violation import Invariant, Violation

USER = "shop"


class Refusal(str):
    """An error reply."""


class Connection:
    def __init__(self, host: str) -> None:
        with socket.create_connection((host, REDIS_PORT), timeout=PATIENCE_S) as connected:
            self.stream = connected.makefile("rwb")

    def call(self, *words: str | bytes) -> Any:
        parts = [word.encode() if isinstance(word, str) else word for word in words]
        self.stream.write(b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%b\r\n" % (len(part), part) for part in parts))
        self.stream.flush()
        return self.read_reply()

    def read_reply(self) -> Any:
        line = self.stream.readline()
        kind, text = line[:1], line[1:-2].decode(errors="replace")
        if kind in (b"+", b"-"):
            return text if kind == b"+" else Refusal(text)
        if kind == b":":
            return int(text)
        if kind == b"$":
            return None if text == "-1" else self.stream.read(int(text) + 2)[:-2]
        if kind == b"*":
            return [self.read_reply() for _ in range(int(text))]
        raise ConnectionError("the node closed the connection")


class Application:
    def __init__(self, cluster: Cluster, password: str) -> None:
        self.cluster = cluster
        self.password = password
        self.connections: dict[str, Connection] = {}
        # Whether the command that `call` last ran may take effect once more.
        self.left_in_doubt = False
        self.native = NativeClients(cluster)
        self.writes = 0

    def next_write_is_native(self) -> bool:
        """Alternates, so that the choice draws nothing from the seed."""
        self.writes += 1
        return self.writes % 2 == 0

    def reconnect(self) -> None:
        self.connections.clear()

    def call_once(self, region: str, *words: str | bytes) -> Any:
        try:
            if region not in self.connections:
                connection = Connection(next(node.host for node in self.cluster.running if node.region == region))
                # A new cluster has no users yet, and needs none. If it needs one, the command says so.
                connection.call("AUTH", USER, self.password)
                self.connections[region] = connection
        except OSError as error:
            return Refusal(f"CLUSTERDOWN {error}")
        try:
            return self.connections[region].call(*words)
        except OSError as error:
            return Refusal(f"UNCERTAIN {error}")

    def call(self, first_choice: frozenset[str], *words: str | bytes) -> Any:
        """Returns the reply, or the refusal if residency rules refuse every region or the value is too large."""
        regions = sorted((region for region in PLACES if any(node.region == region for node in self.cluster.running)),
                         key=lambda region: region not in first_choice)
        self.left_in_doubt = False
        for _ in attempts():
            self.cluster.check_alive()
            for region in regions:
                reply = self.call_once(region, *words)
                if not isinstance(reply, Refusal) or not reply.startswith("RESIDENCY"):
                    break
            if not isinstance(reply, Refusal) or reply.startswith("RESIDENCY") or "large" in reply:
                return reply
            self.cluster.note(f"{words[:2]} in {region}: {reply}")
            self.left_in_doubt |= reply.startswith("UNCERTAIN")
            self.reconnect()
        raise Violation(Invariant.WAY_OUT, f"{words[0]!s} keeps failing with {reply.split()[0]}",
                        f"{words[:2]}: {reply}")

    def home_of(self, subject: str) -> tuple[str | None, str]:
        """Returns the subject's home and state, from a region that may read the home."""
        home, state = None, "none"
        for region in ("fra", "nyc"):
            reply = self.call(frozenset({region}), "DOM.HOME", subject)
            if isinstance(reply, list):
                fields = dict(zip(reply[::2], reply[1::2]))
                home, state = fields[b"home"].decode() if fields[b"home"] else None, fields[b"state"].decode()
            if state != "unknown":
                break
        return home, state
