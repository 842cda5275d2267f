"""A stub DNS server for tests in a private network namespace, or with reroute.c. It answers A queries over UDP.

usage: name_server.py ADDRESS[:PORT] ZONE

The file ZONE is read for each query, so a test changes the answers by replacing it. The first matching line counts,
`*` matches any name, and a name without a line does not exist:

    db.test 127.0.0.2 127.0.0.3     these addresses, in this order
    far.test delay=3.5 127.0.0.2    answered after so many seconds
    broken.test fail                SERVFAIL
    * silent                        never answered
"""
import socket
import struct
import sys
import threading
from pathlib import Path

HEADER_SIZE = 12
TYPE_A = b"\0\1"
NO_ERROR, SERVER_FAILURE, NO_SUCH_NAME = 0, 2, 3


def parse_question(query: bytes) -> tuple[str, bytes]:
    """Returns the name, and the whole question section."""
    at, labels = HEADER_SIZE, []
    while query[at]:
        labels.append(query[at + 1:at + 1 + query[at]].decode())
        at += query[at] + 1
    return ".".join(labels), query[HEADER_SIZE:at + 5]


def find_rule(zone: Path, name: str) -> list[str]:
    for words in map(str.split, zone.read_text(encoding="utf-8").splitlines()):
        if words and words[0] in (name, "*"):
            return words[1:]
    return []


def build_reply(query: bytes, question: bytes, rule: list[str]) -> bytes:
    code = SERVER_FAILURE if "fail" in rule else NO_ERROR if rule else NO_SUCH_NAME
    addresses = [word for word in rule if word[0].isdigit() and question[-4:-2] == TYPE_A]
    records = (struct.pack(">HHHIH", 0xC00C, 1, 1, 30, 4) + socket.inet_aton(address) for address in addresses)
    return query[:2] + struct.pack(">5H", 0x8180 | code, 1, len(addresses), 0, 0) + question + b"".join(records)


def serve(address: str, zone: Path) -> None:
    host, _, port = address.partition(":")
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as server:
        server.bind((host, int(port or 53)))
        while True:
            query, asker = server.recvfrom(512)
            name, question = parse_question(query)
            rule = find_rule(zone, name)
            if "silent" not in rule:
                delay_s = sum(float(word.removeprefix("delay=")) for word in rule if word.startswith("delay="))
                threading.Timer(delay_s, server.sendto, (build_reply(query, question, rule), asker)).start()


if __name__ == "__main__":
    serve(sys.argv[1], Path(sys.argv[2]))
