"""Writes through the HTTP and Redis ports of an overloaded node, and checks that every write succeeds.

usage: admission.py HTTP_PORT REDIS_PORT
"""
import os
import socket
import sys
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

HTTP_PORT, REDIS_PORT = map(int, sys.argv[1:])
SECONDS = 5
HTTP_CALLERS, REDIS_CALLERS = 16, 2
PIPELINE = 700  # Together, the Redis callers exceed the library's initial window and the port's 1,024 calls.
VALUE = "v" * 1024


def exchange(port: int, request: str) -> bytes:
    with socket.create_connection(("127.0.0.1", port)) as connection:
        connection.sendall(request.encode())
        return connection.makefile("rb").read()


def put(caller: int) -> list[bytes]:
    reply = exchange(HTTP_PORT, (
        f"PUT /v1/kv/http/{caller} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n"
        f"Content-Length: {len(VALUE)}\r\nAuthorization: Bearer {os.environ['DEMO_HTTP_TOKEN']}\r\n\r\n{VALUE}"))
    return [b"HTTP OK" if reply.startswith(b"HTTP/1.1 20") else reply]


def pipeline(caller: int) -> list[bytes]:
    commands = "".join(f"SET redis/{caller}/{number} {VALUE}\r\n" for number in range(PIPELINE))
    replies = exchange(REDIS_PORT, commands + "QUIT\r\n").splitlines()
    return replies if len(replies) == PIPELINE + 1 else [b"replies are missing"]


def call_repeatedly(caller: int) -> Counter[bytes]:
    replies: Counter[bytes] = Counter()
    end = time.monotonic() + SECONDS
    while time.monotonic() < end:
        replies.update(put(caller) if caller < HTTP_CALLERS else pipeline(caller))
    return replies


def main() -> int:
    callers = HTTP_CALLERS + REDIS_CALLERS
    with ThreadPoolExecutor(callers) as pool:
        replies = sum(pool.map(call_repeatedly, range(callers)), Counter[bytes]())
    print(f"| replies of the ports: {dict(replies)}")
    return 0 if set(replies) == {b"HTTP OK", b"+OK"} else 1


if __name__ == "__main__":
    sys.exit(main())
