"""The application: one Redis connection in each region, logged in as a user of the cluster, and native clients."""
import socket
import time
from contextlib import suppress
from typing import Any

from expectations import Expectations, Unavailable
from native import NativeClients
from processes import PATIENCE_S, PLACES, REDIS_PORT, Cluster, Node, attempts
from violation import Invariant, Violation

USER = "shop"


class Refusal(str):
    """An error reply."""


class Connection:
    def __init__(self, host: str, timeout: float) -> None:
        with socket.create_connection((host, REDIS_PORT), timeout=timeout) as self.socket:
            self.stream = self.socket.makefile("rwb")  # The socket stays open until the stream is closed.

    def close(self) -> None:
        with suppress(OSError):
            self.stream.close()

    def call(self, *words: str | bytes) -> Any:
        self.send(*words)
        return self.read_reply()

    def send(self, *words: str | bytes) -> None:
        parts = [word.encode() if isinstance(word, str) else word for word in words]
        self.stream.write(b"*%d\r\n" % len(parts) + b"".join(b"$%d\r\n%b\r\n" % (len(part), part) for part in parts))
        self.stream.flush()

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
    def __init__(self, cluster: Cluster, expectations: Expectations, password: str) -> None:
        self.cluster = cluster
        self.expectations = expectations
        self.password = password
        # For the HTTP port, in clusters of six nodes or with a bank.
        self.token = self.guest_token = ""
        self.connections: dict[str, Connection] = {}
        # Whether the command that `call` last ran may take effect once more.
        self.left_in_doubt = False
        self.native = NativeClients(cluster, expectations)
        self.writes = 0

    def next_write_is_native(self) -> bool:
        """Alternates, so that the choice draws nothing from the seed."""
        self.writes += 1
        return self.writes % 2 == 0

    def reconnect(self) -> None:
        self.connections.clear()

    def leave(self, region: str) -> None:
        self.reconnect()
        if client := self.native.clients.pop(region, None):
            client.close()

    def connect(self, node: Node, timeout: float = PATIENCE_S) -> Connection:
        connection = Connection(node.host, timeout)
        # A new cluster has no users yet, and needs none. If it needs one, the command says so.
        connection.call("AUTH", USER, self.password)
        return connection

    def call_once(self, region: str, *words: str | bytes) -> Any:
        try:
            if region not in self.connections:
                self.connections[region] = self.connect(
                    next(node for node in self.cluster.answering if node.region == region))
        except OSError as error:
            return Refusal(f"CLUSTERDOWN {error}")
        try:
            return self.connections[region].call(*words)
        except OSError as error:
            return Refusal(f"UNCERTAIN {error}")

    def call(self, first_choice: frozenset[str], *words: str | bytes) -> Any:
        """Returns the reply, or the refusal if residency rules refuse every region or the value is too large."""
        answering = {node.region for node in self.cluster.answering}
        regions = sorted((region for region in PLACES if region in answering),
                         key=lambda region: region not in first_choice)
        self.left_in_doubt, verb, began = False, f"Redis {words[0]!s}", time.monotonic()
        for _ in attempts():
            self.cluster.check_alive()
            for region in regions:
                reply = self.call_once(region, *words)
                if not isinstance(reply, Refusal) or not reply.startswith("RESIDENCY"):
                    break
            if isinstance(reply, Refusal) and reply.startswith("RESIDENCY") and self.expectations.is_blocked:
                # No node answers in the regions that may ask.
                raise Unavailable(self.left_in_doubt)
            if not isinstance(reply, Refusal) or reply.startswith("RESIDENCY") or "large" in reply:
                self.expectations.succeeded(verb, began)
                return reply
            if words[0] in ("GET", "DOM.HOME") and self.expectations.is_not_restored(reply):
                return None
            self.cluster.note(f"{words[:2]} in {region}: {reply}")
            self.left_in_doubt |= reply.startswith("UNCERTAIN")
            self.reconnect()
            self.expectations.failed(verb, f"{words[1]!s}: {reply}", began, self.left_in_doubt)
        raise Violation(Invariant.WAY_OUT, f"{words[0]!s} keeps failing with {reply.split()[0]}",
                        f"{words[:2]}: {reply}")

    def home_of(self, subject: str) -> tuple[str | None, str]:
        """Returns the subject's home and state, from a region that may read the home."""
        home, state = None, "none"
        sick = {node.region for node in self.cluster.nodes if node.is_sick}
        for region in sorted((region for region in self.cluster.regions if region != "dub"),
                             key=lambda region: region in sick):
            reply = self.call(frozenset({region}), "DOM.HOME", subject)
            if isinstance(reply, list):
                fields = dict(zip(reply[::2], reply[1::2]))
                home, state = fields[b"home"].decode() if fields[b"home"] else None, fields[b"state"].decode()
            if state != "unknown":
                break
        return home, state
