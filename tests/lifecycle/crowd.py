"""Many clients that ask one healthy node for a policy that is out. They wait while the steps go on."""
import socket
import struct
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress

from application import USER, Application, Connection, Refusal
from expectations import COMMAND_S
from processes import Node
from violation import Invariant
from web import Request

# On each port. That is more than the 256 request slots of a connection between nodes.
SIZE = 300
SCAN = ("MATCH", "cust/*", "COUNT", "1000")
LAST_DATA_RECV_OFFSET = 52  # In Linux's struct tcp_info.


def last_arrival(connected: socket.socket) -> float:
    """When the kernel last received data. A thread that shares Python with other seeds reads it up to seconds later."""
    info = connected.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, LAST_DATA_RECV_OFFSET + 4)
    milliseconds: int = struct.unpack_from("I", info, LAST_DATA_RECV_OFFSET)[0]
    return time.monotonic() - milliseconds / 1000


def await_arrival(connected: socket.socket | None) -> float:
    with suppress(OSError):
        if connected and connected.recv(1, socket.MSG_PEEK):
            return last_arrival(connected)
    return time.monotonic()


class Crowd:
    def __init__(self, application: Application, node: Node, key: str, scans: bool) -> None:
        """With `scans`, one more client scans all subjects."""
        self.application, self.node, self.key, self.stack = application, node, key, ExitStack()
        self.requests = [self.stack.enter_context(closing(Request(node, application.token, "GET", f"/v1/kv/{key}")))
                         for _ in range(SIZE)]
        self.readers = [self.send("GET", key) for _ in range(SIZE)]
        self.scanner = self.send("SCAN", "0", *SCAN) if scans else None
        self.began = time.monotonic()
        pool = ThreadPoolExecutor(1)
        self.outcome = pool.submit(self.check_answers)
        pool.shutdown(wait=False)

    def send(self, *words: str) -> Connection:
        connection = self.stack.enter_context(closing(Connection(self.node.host, COMMAND_S)))
        connection.send("AUTH", USER, self.application.password)
        connection.send(*words)
        return connection

    @staticmethod
    def reply_of(connection: Connection) -> object:
        """Follows a scan to its last page."""
        try:
            connection.read_reply()
            while isinstance(reply := connection.read_reply(), list) and reply[0] != b"0":
                connection.send("SCAN", reply[0], *SCAN)
            return reply
        except OSError as error:
            return Refusal(repr(error))

    def answers(self) -> Iterator[tuple[str, bool, str, float]]:
        """Each request's verb, whether it was served, the answer, and when that arrived."""
        for request in self.requests:
            arrived, answer = await_arrival(request.connection.sock), request.answer()
            yield "HTTP GET", answer.status in (200, 404), str(answer), arrived
        for connection in [*self.readers, *([self.scanner] if self.scanner else [])]:
            verb, reply = "Redis SCAN" if connection is self.scanner else "Redis GET", self.reply_of(connection)
            yield verb, not isinstance(reply, Refusal), str(reply), last_arrival(connection.socket)

    def check_answers(self) -> None:
        """Each must be refused as a single client would be."""
        expectations = self.application.expectations
        with self.stack:
            for verb, is_served, answer, arrived in self.answers():
                text = f"{self.key} at {self.node.name}: {answer}"
                if is_served:
                    return expectations.report(Invariant.WHOLE, f"{verb} succeeds without a quorum", text)
                if not expectations.check_refusal(f"{verb} in a crowd", text, self.began, arrived):
                    return
