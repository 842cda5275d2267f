#!/usr/bin/env python3
"""Scans and transactions that use several nodes and shards. usage: redis_across_nodes.py URL URL URL"""
import itertools
import socket
import sys
from concurrent.futures import ThreadPoolExecutor


class Node:
    def __init__(self, url):
        host, port = url.removeprefix("redis://").rsplit(":", 1)
        self.socket = socket.create_connection((host, int(port)), 120)
        self.input = self.socket.makefile("rb")

    def read(self):
        line = self.input.readline().decode().rstrip("\r\n")
        if line[1:] == "-1":
            return None
        if line[0] == "*":
            return [self.read() for _ in range(int(line[1:]))]
        if line[0] == "$":
            return self.input.read(int(line[1:]) + 2)[:-2].decode()
        return int(line[1:]) if line[0] == ":" else line

    def __call__(self, *words):
        self.socket.sendall((f"*{len(words)}\r\n" + "".join(f"${len(str(w))}\r\n{w}\r\n" for w in words)).encode())
        return self.read()


def check(got, wanted):
    assert got == wanted, f"{str(got)[:300]}, wanted {str(wanted)[:300]}"


def pairs(keys, value):
    return [word for key in keys for word in (key, value)]


def scan(nodes, pattern, delete=False):
    cursor, found = "0", []
    for node in itertools.cycle(nodes):
        cursor, keys = node("SCAN", cursor, "MATCH", pattern, "COUNT", 700)
        found += keys
        if keys and delete:
            check(node("DEL", *keys), len(keys))
        if cursor == "0":
            return found


def limits_and_scans(nodes):
    keys = [f"many:{i:05}" for i in range(10000)]
    check(nodes[0]("MSET", *pairs(keys + ["many:x"], 1)), "-ERR at most 10000 keys can be changed atomically")
    refusal = nodes[0]("MSET", *pairs(keys[:17], "x" * 2**20))
    assert refusal.startswith("-ERR") and "16 MiB" in refusal, refusal
    check(nodes[1]("MSETNX", *pairs(keys, 1)), 1)
    check(nodes[2]("MGET", *keys), ["1"] * len(keys))
    check(scan(nodes, "many:*"), keys)
    check(scan(nodes, "many:00*", delete=True), keys[:1000])
    check(nodes[0]("DEL", *keys), 9000)


def one_token(urls):
    """Clients of every node rename one key among eight names. A consistent read always finds it exactly once."""
    names = [f"token:{i}" for i in range(8)]
    check(Node(urls[0])("SET", names[0], "here"), "+OK")

    def move(url):
        node = Node(url)
        for _ in range(20):
            values = node("MGET", *names)
            check([value for value in values if value], ["here"])
            at = values.index("here")
            assert node("RENAME", names[at], names[(at + 1) % len(names)]) in ("+OK", "-ERR no such key")
            check(node("EXISTS", *names), 1)

    with ThreadPoolExecutor(len(urls)) as pool:
        list(pool.map(move, urls))


limits_and_scans([Node(url) for url in sys.argv[1:]])
one_token(sys.argv[1:])
