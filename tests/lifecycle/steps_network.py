"""The steps that begin and end a network fault. No node is out, so nothing may keep failing while it lasts."""
import json
import socket
import sys
from collections.abc import Iterator
from contextlib import contextmanager

from administration import settle
from invariants import check_native_reads, check_reads, read_homes
from load import NARROW_BYTES_PER_SECOND
from network import DNS_FAULTS, HERE, LINK_FAULTS, FaultyLinks
from processes import PATIENCE_S, PORT, reap, spawn
from violation import Invariant, Violation
from world import World

NETWORK_FAULTS = (*LINK_FAULTS, "flood", *DNS_FAULTS)
# The kind of burst in load.py that accompanies each step.
LOADS = {"narrow": "bulk", "flood": "flood"}


def links_of(world: World) -> FaultyLinks:
    links = world.site.cluster.links
    assert isinstance(links, FaultyLinks)
    return links


def begin_network_fault(world: World, fault: str) -> None:
    world.site.network_fault = fault
    if fault == "narrow":
        links_of(world).tell_relay("rate", NARROW_BYTES_PER_SECOND)
    elif fault == "proxy":
        links_of(world).holds_connections = True
    elif fault in DNS_FAULTS:
        links_of(world).set_dns_fault(fault)


def end_network_fault(world: World) -> None:
    """The proxy never closes the connections that it holds."""
    fault, world.site.network_fault = world.site.network_fault, None
    if fault == "narrow":
        if (crossed := links_of(world).tell_relay("rate", 0)) == 0:
            raise RuntimeError("the nodes do not use the relay")
        world.site.cluster.note(f"{crossed} bytes crossed narrow links")
    elif fault == "proxy":
        links_of(world).holds_connections = False
        world.site.cluster.note(f"the proxy has held {links_of(world).connections_held} connections")
    elif fault in DNS_FAULTS:
        links_of(world).set_dns_fault(None)
    settle(world.site)


def check_report(world: World, kind: str, text: str) -> None:
    if not text:
        log = (world.home / "load.log").read_text(errors="replace")
        raise Violation(Invariant.WAY_OUT, f"the {kind} load cannot connect, read or delete", log[-1500:])
    report = json.loads(text)
    world.site.cluster.note(f"{kind}: {report}")
    for finding, detail in report["findings"].items():
        world.report(Invariant.WHOLE, finding, detail)
    if "succeeded" not in report["outcomes"]:
        world.report(Invariant.WAY_OUT, f"no write of the {kind} load succeeds", text)


@contextmanager
def under_load(world: World) -> Iterator[None]:
    """Runs a step, and reads every key after it, beside the load of the network fault."""
    kind, cluster = LOADS.get(world.site.network_fault or ""), world.site.cluster
    if kind is None:
        yield
        return
    control, other_end = socket.socketpair()
    control.settimeout(2 * PATIENCE_S)
    with other_end, open(world.home / "load.log", "ab") as log:
        seeds = ",".join(f"{node.host}:{PORT}" for node in cluster.answering)
        load = spawn([sys.executable, "-B", str(HERE / "load.py"), kind, str(other_end.fileno()),
                      str(world.home / "certs"), seeds], stdout=log, stderr=log, pass_fds=[other_end.fileno()])
    try:
        with control, control.makefile() as lines:
            lines.readline()
            yield
            for check in (read_homes, check_reads, check_native_reads):
                check(world)
            control.shutdown(socket.SHUT_WR)
            if not (report := lines.read()):
                load.wait(PATIENCE_S)  # It closes the socket before it prints its traceback.
            check_report(world, kind, report)
    finally:
        reap(load)
