#!/usr/bin/env python3
"""What is said to clients that log in, well and badly: the same as by redis-server, byte by byte.

usage: redis_login.py REDIS_SERVER_PORT DOMICILE_PORT CAS_PEM PASSWORD
redis-server without TLS, Domicile with it; both have the user `default` with that password.
"""
import socket
import ssl
import sys

LARGE = "*2\r\n$4\r\nECHO\r\n$20000\r\n" + "x" * 20000 + "\r\n"
TALKS = [  # each on a connection of its own; PW stands for the password
    ["PING", "GET a", "SET a 1", "ACL WHOAMI", "CLIENT ID", "COMMAND COUNT", "MULTI", "EXEC", "INFO"],
    ["GET", "SET a", "MSET a 1 b", "CLIENT SETNAME", "AUTH", "AUTH a b c", "AUTH a b c d"],
    ["HELLO 3", "HELLO 2", "HELLO 4", "HELLO x", "HELLO 3 SETNAME me", "PING"],
    ["AUTH wrong", "PING", "AUTH PW", "PING", "ACL WHOAMI", "AUTH wrong", "PING"],
    ["AUTH default wrong", "AUTH nobody PW", "AUTH DEFAULT PW", "AUTH default PW", "SET a 1", "GET a"],
    ["HELLO 3 AUTH default wrong", "HELLO 3 AUTH nobody PW", "HELLO 4 AUTH default PW", "PING"],
    ["AUTH PW", "MULTI", "AUTH wrong", "PING", "EXEC", "RESET", "PING", "AUTH PW", "PING"],
    ["*11", "PING"],
    [LARGE],
    ["AUTH PW", LARGE],
    ["QUIT"],
]


def answers(connection, talk, password):
    heard = []
    connection.settimeout(10)
    for line in talk:
        line = line if line.startswith("*2") else line.replace("PW", password) + "\r\n"
        try:
            connection.sendall(line.encode())
            heard.append(read(connection))
        except (ConnectionError, ssl.SSLError):
            heard.append(b" closed")  # reset or ended: a matter of timing
    return heard


def line_of(connection):
    line = b""
    while not line.endswith(b"\r\n"):
        byte = connection.recv(1)
        if not byte:
            return line + b" closed"
        line += byte
    return line


def read(connection):
    line = line_of(connection)
    if line[:1] == b"*" and line[1:2].isdigit():
        return line + b"".join(read(connection) for _ in range(int(line[1:])))
    if line[:1] == b"$" and line[1:2].isdigit():
        left = int(line[1:]) + 2
        while left > 0:
            part = connection.recv(left)
            line += part
            left -= len(part)
    return line


def main():
    server, port, authorities, password = sys.argv[1:]
    context = ssl.create_default_context(cafile=authorities)
    context.check_hostname = False  # its name is of a place, not of a machine

    def domicile():
        return context.wrap_socket(socket.create_connection(("127.0.0.1", int(port))))

    silent, known = domicile(), domicile()
    answers(known, ["AUTH PW"], password)
    different = 0
    for talk in TALKS:
        with socket.create_connection(("127.0.0.1", int(server))) as plain:
            wanted = answers(plain, talk, password)
        with domicile() as encrypted:
            got = answers(encrypted, talk, password)
        for line, ours, theirs in zip(talk, got, wanted):
            if ours != theirs:
                different += 1
                print(f"{line[:60]!r} of {[word[:20] for word in talk]}: {ours[:200]!r} instead of {theirs[:200]!r}")
    silent.settimeout(30)
    if silent.recv(1) != b"" or answers(known, ["PING"], password) != [b"+PONG\r\n"]:
        different += 1
        print("who never says who it is should be closed, who has said it should stay")
    print(f"{sum(map(len, TALKS))} commands, {different} answered otherwise")
    return different > 0


if __name__ == "__main__":
    sys.exit(main())
