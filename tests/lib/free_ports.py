"""Prints free loopback ports for servers that start later. Usage: free_ports.py STATE_FILE COUNT

Callers that share the file take ports in turn, so that no test gets the port of another test's stopped server.
"""

import fcntl
import itertools
import random
import socket
import sys

# Browsers and Node's fetch() refuse these: https://fetch.spec.whatwg.org/#port-blocking
BLOCKED = {1719, 1720, 1723, 2049, 3659, 4045, 4190, 5060, 5061, 6000, 6566, *range(6665, 6670), 6679, 6697}
# Below the ranges of demos and of the kernel, so that neither takes one first.
PORTS = [port for port in range(1100, 7000) if port not in BLOCKED]


def is_free(port):
    with socket.socket() as probe:
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True


def take(path, count):
    with open(path, "a+") as state:
        fcntl.flock(state, fcntl.LOCK_EX)
        state.seek(0)
        last = int(state.read() or random.choice(PORTS))
        in_turn = sorted(PORTS, key=lambda port: port <= last)
        found = list(itertools.islice(filter(is_free, in_turn), count))
        if len(found) < count:
            sys.exit(f"only {len(found)} of {count} ports are free")
        state.truncate(0)
        state.write(str(found[-1]))
    return found


if __name__ == "__main__":
    print(*take(sys.argv[1], int(sys.argv[2])))
