#!/usr/bin/env python3
"""Four TLS connections check that pipelined reads see earlier writes, until FILE exists or the node closes them.

usage: redis_pipelines.py URL FILE. It prints "running" once each has had replies, and "closed" if the node closed it.
REDISCLI_AUTH may hold "USER PASSWORD"."""
import os
import random
import socket
import ssl
import sys
import time
from concurrent.futures import ThreadPoolExecutor

KEYS = 8
url, stop_file = sys.argv[1:]
host, port = url.removeprefix("redis://").rsplit(":", 1)
context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
context.check_hostname = False
context.verify_mode = ssl.CERT_NONE


def exchange(link, replies, commands):
    """Each reply is a line, or the value of a bulk string."""
    link.sendall("".join(f"*{len(c)}\r\n" + "".join(f"${len(w)}\r\n{w}\r\n" for w in c) for c in commands).encode())
    for _ in commands:
        line = replies.readline()
        if line.startswith(b"$") and line != b"$-1\r\n":
            line = replies.readline()
        if not line.endswith(b"\n"):
            raise EOFError
        yield line.decode().strip()


def check_pipelines(number):
    rng = random.Random(number)
    link = context.wrap_socket(socket.create_connection((host, int(port)), 120))
    replies = link.makefile("rb")
    if login := os.environ.get("REDISCLI_AUTH"):
        attempts = (list(exchange(link, replies, [("AUTH", *login.split())])) for _ in range(9))
        assert ["+OK"] in attempts, "the login failed"  # The node may not have the user yet. It delays each refusal.
    values, writes, rounds = {}, 0, 0
    while rounds == 0 or not os.path.exists(stop_file):
        commands = []
        for _ in range(rng.randint(1, 16)):
            key = f"local/{os.getpid()}/{number}/{rounds // 50}/{rng.randrange(KEYS)}"
            writes += 1
            commands.append(("SET", key, str(writes)) if rng.random() < 0.1 else ("GET", key))
        for (name, key, *value), reply in zip(commands, list(exchange(link, replies, commands))):
            if reply.startswith("-"):  # Leaders change under this load. The key's value is unknown from here on.
                assert reply.split()[0] in ("-UNCERTAIN", "-CLUSTERDOWN", "-BUSY"), reply
                values[key] = None
            elif values.get(key, "") is None:
                continue
            elif name == "SET":
                values[key] = value[0]
            else:
                assert reply == values.get(key, "$-1"), f"GET {key} gave {reply}, not {values.get(key)}"
        rounds += 1
        if rounds == 3:
            os.write(1, b"running\n")
        time.sleep(0.05)


def run(number):
    try:
        check_pipelines(number)
    except (EOFError, ConnectionError, ssl.SSLError):
        os.write(1, b"closed\n")


with ThreadPoolExecutor(4) as pool:
    list(pool.map(run, range(4)))
