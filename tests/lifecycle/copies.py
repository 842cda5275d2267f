"""Checks that the copies of every shard are equal, and that nodes report only damage that they have (invariant 7)."""
import re

from administration import insist, no_way_out, persist, settle
from expectations import COMMAND_S
from processes import Node, attempts
from violation import Invariant, Violation
from world import World

DAMAGE_LINE = re.compile(r'^.*msg="found damage on the disk".*$', re.MULTILINE)


def check_damage_logs(world: World) -> None:
    """The log outlasts a copy that a background check has replaced, and an acknowledgement."""
    for node in world.site.cluster.nodes:
        with open(node.directory / "log", errors="replace") as log:
            log.seek(node.log_checked)
            lines, node.log_checked = DAMAGE_LINE.findall(log.read()), log.tell()
        for line in lines:
            if "cause=mismatch" in line:
                world.report(Invariant.COPIES, "a copy differs", f"{node.label}: {line}")
            elif not node.had_disk_fault:
                world.report(Invariant.COPIES, "a sound disk is reported as damaged", f"{node.label}: {line}")


def compare_copies(world: World, damaged: Node | None = None) -> None:
    """Repeats the check until it finds nothing and has read every copy. Only the given node's may be damaged."""
    if not world.has_level_5:
        return
    for _ in attempts():
        result = persist(world.site, "cluster", "check", final=[14, 15])
        copies = next((item["copies"] for item in result.items if item.get("copies")), None)
        if copies is None:
            raise no_way_out(result)
        for shard in copies["findings"]:
            culprits = {copy["label"] for copy in shard["copies"] if copy["state"] == "damaged"}
            if shard["verdict"] == "undecided" or any(copy["state"] == "differs" for copy in shard["copies"]):
                raise Violation(Invariant.COPIES, "a copy differs", str(shard))
            if damaged is None or culprits != {damaged.label}:
                raise Violation(Invariant.COPIES, "a check finds a sound copy damaged", str(shard))
        if not copies["findings"] and not copies["incomplete"]:
            return check_damage_logs(world)
    raise Violation(Invariant.COPIES, "a check never ends clean", str(copies))


def is_reported(world: World, node: Node) -> bool:
    return any(f"node acknowledge {node.label}" in item["do"] for item in world.site.cluster.domctl("doctor").items)


def acknowledge_damage(world: World, node: Node, what: str, must_be_reported: bool) -> None:
    if must_be_reported and not any(is_reported(world, node) for _ in attempts(COMMAND_S)):
        world.report(Invariant.COPIES, "doctor does not report damage", f"{what} on {node.label}")
    for _ in attempts():
        insist(world.site, "node", "acknowledge", node.label)
        if not is_reported(world, node):
            return settle(world.site)
    raise Violation(Invariant.WAY_OUT, "a finding outlasts its acknowledgement", f"{what} on {node.label}")
