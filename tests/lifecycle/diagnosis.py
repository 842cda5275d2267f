"""Compares what `status` and `doctor` tell the operator with the model (invariant 9)."""
import re
import time
from concurrent.futures import ThreadPoolExecutor

from expectations import COMMAND_S, FAILURE_S
from needs import reading
from processes import PATIENCE_S, Result, attempts
from violation import Invariant
from world import World

CAUSES = {"down": "down|unreachable|not answer", "silent": "down|unreachable|not answer", "locked": "lock",
          "home_locked": "lock", "full": "full", "slow": "slow"}
# These give up on data that is only unavailable.
DRASTIC = re.compile(r"(shard|cluster) recover")
HEALTHY, DEGRADED, UNAVAILABLE = 0, 14, 5
ABSENT_REGIONS = re.compile(r"regions? ([a-z, ]+) (is unreachable|are unreachable|has no nodes|have no nodes)")


def ask(world: World, command: str) -> Result:
    began = time.monotonic()
    result = world.site.cluster.domctl(command, limit=COMMAND_S)
    if world.outage and ((seconds := time.monotonic() - began) > FAILURE_S or not result.output):
        world.site.expectations.complain(f"{command} does not answer in time", f"{seconds:.0f} s: {result}")
    return result


def flaw_of_advice(world: World, doctor: Result) -> str | None:
    assert world.outage is not None
    first = doctor.items[0] if doctor.items else {}
    finding = f"{first.get('what')} {first.get('why')}"
    if not re.search(CAUSES[world.outage.fault], finding) or not world.site.expectations.names_region(finding):
        return "doctor's first finding is not the cause"
    if world.outage.fault not in ("down", "silent") and DRASTIC.search(first["do"]):
        return "doctor advises a recovery while every node runs"
    return None


def await_diagnosis(world: World) -> None:
    """Until the cluster has noticed the fault. If it never does, the check after the step says so."""
    for _ in attempts(FAILURE_S):
        if flaw_of_advice(world, ask(world, "doctor")) is None:
            return


def missing_policies(world: World) -> set[str]:
    recovery = world.site.recovery
    return recovery.rules.store_in.keys() - recovery.restored if recovery else world.site.expectations.unfilled


def reason_for_alarm(world: World) -> str | None:
    """Why the cluster is not healthy, if it is not."""
    site = world.site
    if site.recovery and not site.recovery.is_formed:
        return "the cluster is not formed"
    is_guarded = site.recovery is not None and site.recovery.is_guarded
    if site.expectations.unfilled or (is_guarded and missing_policies(world) - {world.features.directory}):
        return "a policy is unfilled"
    if site.lost_policies:
        return "a quorum is lost"
    if len(site.cluster.healthy) < len(site.cluster.nodes):
        return "a node is out"
    return None


def true_exits(world: World) -> tuple[int, ...]:
    outage, reason = world.outage, reason_for_alarm(world)
    if outage is not None:
        is_stopped = outage.fault in ("down", "silent") and outage.blocks(reading(*outage.placement))
        # An election, or a change that waits for the outage to end, can make it worse than the model knows.
        return (UNAVAILABLE,) if is_stopped else (DEGRADED, UNAVAILABLE)
    return (HEALTHY,) if reason is None else (DEGRADED,) if reason == "a node is out" else (UNAVAILABLE,)


def regions_down(world: World) -> set[str]:
    cluster = world.site.cluster
    return {node.region for node in cluster.nodes + cluster.lost_nodes} - {node.region for node in cluster.answering}


def regions_in_text(text: str) -> set[str]:
    """Those that the text begins with."""
    named = ABSENT_REGIONS.match(text)
    return set(named[1].split(", ")) if named else set()


def flaw_of_verdicts(world: World, status: Result, doctor: Result) -> str | None:
    recovery, down = world.site.recovery, regions_down(world)
    for result in (status, doctor):
        if result.exit not in true_exits(world):
            return f"{result.verb} exits with {result.exit} while {reason_for_alarm(world) or 'all is well'}"
    if recovery and not recovery.has_begun:
        return None
    if not status.items or regions_in_text(status.items[0]["problem"] or "") != down:
        return "status does not begin with the regions that are down"
    if world.outage:
        return flaw_of_advice(world, doctor)
    if down and not (doctor.items and any(re.search(rf"\b{region}\b", doctor.items[0]["what"]) for region in down)):
        return "doctor does not begin with a region that is down"
    if missing_policies(world) and not any("restore" in item["what"] for item in doctor.items):
        return "doctor does not say that a policy is missing"
    return None


def check_verdicts(world: World) -> Result:
    """Returns the status. A cluster may take time to become healthy, or to find a cause, but is never wrongly healthy.

    In an outage it has had that time.
    """
    for _ in attempts(0 if world.outage else PATIENCE_S):
        with ThreadPoolExecutor() as pool:
            status, doctor = pool.map(lambda command: ask(world, command), ("status", "doctor"))
        flaw = flaw_of_verdicts(world, status, doctor)
        if flaw is None or (HEALTHY in (status.exit, doctor.exit) and HEALTHY not in true_exits(world)):
            break
    if flaw:
        problems = [item["problem"] for item in status.items]
        world.report(Invariant.VERDICT, flaw, f"{world.outage or ''} {problems} {status} {doctor.items[:3]}")
    world.site.expectations.check_wording("doctor", str(doctor.items))
    return status
