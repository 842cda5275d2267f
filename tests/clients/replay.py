"""Plays the connecting of clients that are not installed: replay.py HANDSHAKES, to REDIS_URL.

HANDSHAKES has a block for each client: its name, and indented lines "COMMAND -> SHAPE". A shape is

  OK, PONG ...      this simple string            number [N]   an integer
  text [PART]       a string, with PART in it     null
  map [KEY ...]     a map, or an array that is one in RESP2, with these keys
  array N           with so many elements         error        one that begins with ERR
"""
import os
import shlex
import socket
import sys
from urllib.parse import urlparse

SILENCE_S = 20


class Refusal(Exception):
    """An answer that is an error."""


def encode(words):
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)


def words_of(command):
    return [word.encode().decode("unicode_escape").encode("latin-1") for word in shlex.split(command.replace("\\", "\\\\"))]


def heard(stream):
    """One answer: bytes, int, list, dict, None or a Refusal."""
    line = stream.readline()
    if not line.endswith(b"\r\n"):
        raise EOFError("the connection was closed")
    kind, rest = line[:1], line[1:-2]
    if kind in b"+,(#":
        return rest
    if kind == b"-":
        return Refusal(rest.decode("latin-1"))
    if kind == b":":
        return int(rest)
    if kind == b"_" or rest == b"-1":
        return None
    if kind in b"$=":
        return stream.read(int(rest) + 2)[:-2]
    if kind in b"*~>":
        return [heard(stream) for _ in range(int(rest))]
    if kind == b"%":
        return {heard(stream): heard(stream) for _ in range(int(rest))}
    raise ValueError(f"no answer begins with {line[:20]!r}")


def fits(answer, shape):
    kind, *details = shape.split()
    if kind == "error":
        return isinstance(answer, Refusal) and str(answer).startswith("ERR")
    if isinstance(answer, Refusal):
        return False
    if kind == "null":
        return answer is None
    if kind == "number":
        return isinstance(answer, int) and (not details or answer == int(details[0]))
    if kind == "text":
        return isinstance(answer, bytes) and all(part.encode() in answer for part in details)
    if kind == "array":
        return isinstance(answer, list) and len(answer) == int(details[0])
    if kind == "map":
        keys = answer[::2] if isinstance(answer, list) else answer
        return isinstance(answer, (list, dict)) and all(key.encode() in keys for key in details)
    return answer == kind.encode()


def play(name, steps):
    """How many answers do not fit."""
    url = urlparse(os.environ["REDIS_URL"])
    wrong = 0
    with socket.create_connection((url.hostname, url.port), SILENCE_S) as connection:
        connection.sendall(b"".join(encode(words_of(command)) for command, _ in steps))
        stream = connection.makefile("rb")
        for command, shape in steps:
            answer = heard(stream)
            if not fits(answer, shape):
                wrong += 1
                print(f"{name}: {command}: wanted {shape}, got {answer!r:.200}")
    return wrong


def main():
    clients = []
    for line in open(sys.argv[1], encoding="ascii"):
        if line.startswith("\t"):
            clients[-1][1].append(line.strip().rsplit(" -> ", 1))
        elif line.strip() and not line.startswith("#"):
            clients.append((line.strip(), []))
    wrong = sum(play(name, steps) for name, steps in clients)
    print(f"{len(clients)} handshakes, {wrong} answers that do not fit")
    return wrong > 0


sys.exit(main())
