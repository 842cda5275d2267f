#!/usr/bin/env python3
"""Floods a port as the rate-limited principal `greedy`, while `modest` makes requests that must all succeed.

usage: greedy.py redis|http PORT RATE BURST; both principals have the secret in $SECRET."""
import http.client
import os
import socket
import sys
import threading
import time
from typing import Callable

PROTOCOL, PORT, RATE, BURST = sys.argv[1], *map(int, sys.argv[2:5])
SECRET = os.environ["SECRET"]
FLOODERS, PIPELINE, MODEST_WRITES = 4, 8, 30

Writer = Callable[[int], int]  # Makes so many writes, and returns how many were applied.


def redis_writer(user: str) -> Writer:
    stream = socket.create_connection(("127.0.0.1", PORT), 60).makefile("rwb")

    def send(line: str, count: int) -> list[bytes]:
        stream.write(f"{line}\r\n".encode() * count)
        stream.flush()
        return [stream.readline() for _ in range(count)]

    def write(count: int) -> int:
        replies = send(f"SET near/{user} x", count)
        for reply in replies:
            assert reply == b"+OK\r\n" or reply.startswith(b"-BUSY redis:greedy has exceeded its rate limit"), reply
        return replies.count(b"+OK\r\n")

    assert send(f"AUTH {user} {SECRET}", 1) == [b"+OK\r\n"]
    return write


def http_writer(name: str) -> Writer:
    connection = http.client.HTTPConnection("127.0.0.1", PORT, timeout=60)

    def write_once() -> bool:
        connection.request("PUT", f"/v1/kv/near/{name}", b"", {"Authorization": f"Bearer {name}:{SECRET}"})
        response = connection.getresponse()
        body = response.read()
        assert response.status == 204 or (response.status == 429 and int(response.headers["Retry-After"]) >= 1), body
        return response.status == 204

    return lambda count: sum(write_once() for _ in range(count))


def main() -> None:
    connect = {"redis": redis_writer, "http": http_writer}[PROTOCOL]
    refused, done = threading.Event(), threading.Event()
    applied: list[int] = []

    def flood(write: Writer) -> None:
        total = 0
        while not done.is_set():
            count = write(PIPELINE)
            total += count
            if count < PIPELINE:
                refused.set()
        applied.append(total)

    modest = connect("modest")
    flooders = [threading.Thread(target=flood, args=[connect("greedy")], daemon=True) for _ in range(FLOODERS)]
    start = time.monotonic()
    for flooder in flooders:
        flooder.start()
    assert refused.wait(30), "the greedy principal is never refused"
    served = sum(modest(1) for _ in range(MODEST_WRITES))
    done.set()
    for flooder in flooders:
        flooder.join()
    allowed = BURST + RATE * (time.monotonic() - start)
    assert served == MODEST_WRITES, f"the modest principal had only {served} writes applied"
    assert len(applied) == FLOODERS, "a greedy connection failed"
    assert BURST <= sum(applied) <= allowed, f"the greedy principal had {sum(applied)} writes; {allowed} are allowed"


main()
