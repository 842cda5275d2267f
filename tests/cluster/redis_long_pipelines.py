#!/usr/bin/python3
"""redis-py writes long pipelines before it reads, beside a client that fills its share of the node's memory.

usage: redis_long_pipelines.py PORT [CAS]. With CAS it uses TLS. NIGHTLY=1 also waits until the node closes the client
that never reads, and checks that it keeps one that reads slowly."""
import os
import select
import socket
import ssl
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import redis

PORT = int(sys.argv[1])
CAS = sys.argv[2] if len(sys.argv) > 2 else None
READ_AHEAD_MAX = (256 << 20) // 16  # Of one connection, with the test's `memory`.
DEADLOCK_S = 20
KEY = f"local/{PORT}/" + "k" * 400
VALUE = b"v" * 500
GET = b"*2\r\n$3\r\nGET\r\n$%d\r\n%s\r\n" % (len(KEY), KEY.encode())
REPLY = b"$%d\r\n%s\r\n" % (len(VALUE), VALUE)

client = redis.Redis("127.0.0.1", PORT, socket_timeout=60, ssl=CAS is not None, ssl_ca_certs=CAS)


def used_memory() -> int:
    return int(client.info("memory")["used_memory"])


def check_pipeline(count: int) -> None:
    """The counter shows that no command is lost, repeated or reordered."""
    pipeline = client.pipeline(transaction=False)
    pipeline.delete(KEY + "n")
    expected: list[object] = []
    for i in range(count):
        if i % 1000 == 0:
            pipeline.incr(KEY + "n")
        else:
            pipeline.get(KEY)
        expected.append(VALUE if i % 1000 else i // 1000 + 1)
    assert pipeline.execute()[1:] == expected, "the replies are wrong"


class Flood:
    """A connection that sends GETs for as long as the node accepts them."""

    def __init__(self) -> None:
        self.link = socket.create_connection(("127.0.0.1", PORT), 60)
        if CAS:
            context = ssl.create_default_context(cafile=CAS)
            context.check_hostname = False
            self.link = context.wrap_socket(self.link)
        self.link.setblocking(False)
        self.unsent = b""

    def fill(self, quiet_s: float) -> None:
        while select.select([], [self.link], [], quiet_s)[1]:
            self.unsent = self.unsent or GET * 32
            try:
                self.unsent = self.unsent[self.link.send(self.unsent):]
            except (BlockingIOError, ssl.SSLWantWriteError):
                pass

    def read(self, count: int) -> None:
        received = b""
        self.link.settimeout(60)
        while len(received) < count * len(REPLY):
            piece = self.link.recv(count * len(REPLY) - len(received))
            assert piece, "the slow reader was closed"
            received += piece
        self.link.setblocking(False)
        assert received == REPLY * count


def read_slowly() -> None:
    flood = Flood()
    for _ in range(10 * (DEADLOCK_S + 5)):
        flood.fill(0)
        flood.read(20)
        time.sleep(0.1)


client.set(KEY, VALUE)
check_pipeline(35000)  # 15 MB each way, more than the sockets hold.

hoarder = Flood()
deadline = time.monotonic() + 60
while used_memory() < READ_AHEAD_MAX * 0.9:
    assert time.monotonic() < deadline, "the node does not read ahead"
    hoarder.fill(0.1)
hoarder.fill(0.5)
assert used_memory() < READ_AHEAD_MAX * 1.25, f"one client holds {used_memory()} bytes"
check_pipeline(15000)

if os.environ.get("NIGHTLY"):
    with ThreadPoolExecutor() as pool:
        slow = pool.submit(read_slowly)
        try:
            hoarder.fill(2 * DEADLOCK_S)
            sys.exit("the client that never reads was not closed")
        except (ConnectionError, ssl.SSLError):
            slow.result()
