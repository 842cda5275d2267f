"""A TCP proxy in front of each node of one cluster. It is a process of its own, so that the model never delays it.

usage: relay.py CONTROL_FD PROXY_PORT NODE_PORT

It answers each line on the control socket with a number, and exits when that socket closes:

    node HOST REGION    accepts connections for this node
    rate BYTES          limits each direction between two regions to so many bytes per second, or not at all with 0.
                        Returns the bytes that crossed under the previous limit
    hold HOST           stops forwarding on the node's connections, but keeps the other ends open for good and
                        acknowledges what they send. Returns their number
"""
import asyncio
import socket
import sys
import time
from collections import defaultdict
from contextlib import closing, suppress
from dataclasses import dataclass

# The connections of a narrow link take turns of this size.
TURN_BYTES = 8 << 10
# Fixed, because Linux would let the buffers on loopback grow to many seconds of a narrow link.
BUFFER_BYTES = 128 << 10


@dataclass(eq=False)
class Connection:
    hosts: tuple[str, str]
    is_held: bool = False


def new_socket(host: str, port: int) -> socket.socket:
    created = socket.socket()
    created.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    created.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, BUFFER_BYTES)
    created.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    created.setblocking(False)
    created.bind((host, port))
    return created


class Relay:
    def __init__(self, proxy_port: int, node_port: int) -> None:
        self.loop = asyncio.get_running_loop()
        self.proxy_port, self.node_port = proxy_port, node_port
        self.regions: dict[str, str] = {}
        self.connections: set[Connection] = set()
        self.rate = self.limited_bytes = 0
        # When each directed link will have carried what it has been given.
        self.free_at: dict[tuple[str, str], float] = defaultdict(float)
        # The event loop keeps only weak references.
        self.tasks: set[asyncio.Task[None]] = set()

    def keep(self, task: "asyncio.Task[None]") -> None:
        self.tasks.add(task)
        task.add_done_callback(self.tasks.discard)

    async def copy(self, connection: Connection, source: socket.socket, sink: socket.socket,
                   link: tuple[str, str]) -> None:
        with suppress(OSError):
            while data := await self.loop.sock_recv(source, TURN_BYTES if self.rate else BUFFER_BYTES):
                if self.rate and link[0] != link[1]:
                    self.limited_bytes += len(data)
                    self.free_at[link] = max(self.free_at[link], time.monotonic()) + len(data) / self.rate
                    await asyncio.sleep(self.free_at[link] - time.monotonic())
                if not connection.is_held:
                    with suppress(OSError):  # The other direction notices the end.
                        await self.loop.sock_sendall(sink, data)
                await asyncio.sleep(0)  # Neither call above yields to other connections unless it would block.
        if not connection.is_held:
            with suppress(OSError):
                sink.shutdown(socket.SHUT_RDWR)

    async def forward(self, near: socket.socket, caller: str, host: str) -> None:
        """The node sees the caller's own address."""
        with near, closing(new_socket(caller, 0)) as far:
            try:
                await self.loop.sock_connect(far, (host, self.node_port))
            except OSError:
                return
            connection = Connection((caller, host))
            self.connections.add(connection)
            await asyncio.gather(self.copy(connection, near, far, (self.regions[caller], self.regions[host])),
                                 self.copy(connection, far, near, (self.regions[host], self.regions[caller])))
            self.connections.remove(connection)

    async def accept(self, listener: socket.socket, host: str) -> None:
        while True:
            near, (caller, _) = await self.loop.sock_accept(listener)
            self.keep(asyncio.create_task(self.forward(near, caller, host)))

    def obey(self, command: str, *arguments: str) -> int:
        if command == "node":
            host, self.regions[host] = arguments
            listener = new_socket(host, self.proxy_port)
            listener.listen()
            self.keep(asyncio.create_task(self.accept(listener, host)))
            return 0
        if command == "rate":
            crossed, self.limited_bytes, self.rate = self.limited_bytes, 0, int(arguments[0])
            return crossed
        assert command == "hold"
        held = [connection for connection in self.connections
                if arguments[0] in connection.hosts and not connection.is_held]
        for connection in held:
            connection.is_held = True
        return len(held)


async def main(control: int, proxy_port: int, node_port: int) -> None:
    relay = Relay(proxy_port, node_port)
    reader, writer = await asyncio.open_connection(sock=socket.socket(fileno=control))
    while line := await reader.readline():
        writer.write(b"%d\n" % relay.obey(*line.decode().split()))


if __name__ == "__main__":
    asyncio.run(main(*map(int, sys.argv[1:])))
