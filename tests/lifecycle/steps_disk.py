"""Steps on the nodes' disks. In runs that preload tests/lib/sick.c, every disk has only DISK_BYTES."""
import contextlib
import os
from pathlib import Path

from administration import insist, settle
from processes import DISK_BYTES, Node, attempts
from steps_data import delete, erase_key, put
from violation import Invariant, Violation
from world import World


def bytes_under(directory: Path) -> int:
    total = 0
    for folder, _, names in os.walk(directory):  # Unlike rglob, it skips a directory that vanishes.
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                total += Path(folder, name).stat().st_blocks * 512
    return total


def occupy(node: Node, size: int) -> None:
    """Lets other programs use this much of the node's disk."""
    (node.directory / "occupied.new").write_text(str(size))
    (node.directory / "occupied.new").replace(node.directory / "occupied")


def await_full(world: World, nodes: list[Node]) -> None:
    for node in nodes:
        for _ in attempts():
            if b'"disk_full"' in insist(world.site, "node", "show", node.label).output:
                break
        else:
            raise Violation(Invariant.WAY_OUT, "a node does not report its full disk", node.label)


def fill_disks(world: World, nodes: str, restart: str, key: str) -> None:
    """Another program takes all free space. Nodes must start, deletes and erasures complete, and writes resume."""
    site, cluster = world.site, world.site.cluster
    victims = cluster.nodes if nodes == "all" else cluster.nodes[:1]
    for node in victims:
        if restart == "yes":
            cluster.kill(node)
        occupy(node, DISK_BYTES - bytes_under(node.directory / "data"))
        if restart == "yes":
            cluster.start(node)
    site.application.reconnect()
    await_full(world, victims)
    delete(world, key)
    erase_key(world, key)
    for node in victims:
        occupy(node, 0)
    settle(site)
    put(world, key)
