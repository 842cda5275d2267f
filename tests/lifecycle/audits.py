"""Compares the exit codes of the audits with what the model has done. It never tampers with a ledger or a log."""
from administration import is_transient
from expectations import REQUEST_S
from processes import Result, attempts
from rules import NEW_REGION
from violation import Invariant
from world import State, World

VERIFIED, FINDINGS, INCOMPLETE = 0, 14, 15
VERIFY, ACCESS = ("audit", "verify"), ("audit", "access", "--policy", "home-eu")
PROOF = ("audit", "proof", "other/1", "--file", "proof.json")
# These read the same ledgers as VERIFY, or the access logs.
OTHER_AUDITS = (ACCESS, ("report", "residency"), PROOF, ("audit", "show"))


def is_excused(world: World, result: Result) -> bool:
    """A ledger that was damaged, or is ahead of its node's journal, has a gap. Other findings can follow from that."""
    if result.arguments[:2] == ACCESS[:2]:
        return world.has_damaged_access_log
    if result.arguments[:2] != VERIFY:
        return bool(world.ledgers_with_gaps)
    flagged = {item["place"].split("/")[-1] for item in result.items if item["findings"]}
    return bool(flagged) and flagged <= world.ledgers_with_gaps


def known_gap(world: World) -> str | None:
    site = world.site
    if site.recovery and site.recovery.is_guarded and not site.recovery.has_begun:
        return "the cluster is not restored yet"
    if site.recovery.has_begun if site.recovery else world.model.born > 0 and site.state is not State.EMPTY:
        return "the cluster was restored"
    if site.cluster.lost_nodes or (not site.recovery and len(site.cluster.answering) < len(site.cluster.nodes)):
        return "a node does not answer"
    return None


def has_whole_history(world: World) -> bool:
    """Whether every node that has ever had the data still runs."""
    cluster = world.site.cluster
    return world.model.born == 0 and not world.site.recovery and len(cluster.healthy) == cluster.nodes_ever


def run_audit(world: World, command: tuple[str, ...]) -> Result:
    cluster = world.site.cluster
    is_anyone_silent = any(node.is_silent for node in cluster.nodes)
    result = cluster.domctl(*command, *(["--timeout", f"{REQUEST_S / 5:.0f}s"] if is_anyone_silent else []))
    if result.exit == FINDINGS and not is_excused(world, result):
        world.report(Invariant.VERDICT, f"{result.verb} alleges tampering", f"{result} {result.output[:1500]!r}")
    return result


def check_audit(world: World, command: tuple[str, ...]) -> None:
    """Only while a node is out may an audit fail. A restarted node's access log has a gap."""
    cluster = world.site.cluster
    may_fail = bool(cluster.lost_nodes) or len(cluster.healthy) < len(cluster.nodes)
    must_verify = has_whole_history(world) and command != ACCESS
    proof = cluster.home / "proof.json"
    for _ in attempts():
        proof.unlink(missing_ok=True)
        result = run_audit(world, command)
        if result.exit == VERIFIED and command == VERIFY and (gap := known_gap(world)):
            world.report(Invariant.VERDICT, f"{result.verb} exits with 0 although {gap}", str(result))
        if command == PROOF and result.exit in (VERIFIED, INCOMPLETE) and not may_fail:
            if result.exit == INCOMPLETE and not proof.exists():  # A new node has yet to publish its ledger's head.
                continue
            result = run_audit(world, ("audit", "check", "proof.json", "--cas", "all-cas.pem"))
        if may_fail or result.exit in (VERIFIED, FINDINGS) or (result.exit == INCOMPLETE and not must_verify):
            return
        if result.exit != INCOMPLETE and not is_transient(result):
            break
    world.report(Invariant.VERDICT, f"{result.verb} keeps failing with {result.code}", str(result))


def check_audits(world: World, every_one: bool = False) -> None:
    """To save CPU time, the others run only while a recovery or a third jurisdiction lasts, and take turns."""
    site, rules = world.site, world.model.rules
    if site.recovery and not site.recovery.is_formed:
        return
    others: tuple[tuple[str, ...], ...] = OTHER_AUDITS if every_one else ()
    if not every_one and (site.recovery or site.lost_policies or NEW_REGION in site.cluster.regions):
        world.audits_run += 1
        others = (OTHER_AUDITS[world.audits_run % len(OTHER_AUDITS)],)
    lacks = {ACCESS: "home-eu" not in rules.store_in, PROOF: rules.policy_of("other/1", {}) is None}
    for command in (VERIFY, *others):
        if not lacks.get(command):
            check_audit(world, command)
