"""Runs one list of steps against new processes. Any list is valid, so that shrinking can drop any step."""
from contextlib import nullcontext, suppress
from pathlib import Path

from absences import check_stand_ins, check_status, lacking_targets
from administration import read_placement, start_serving
from audits import check_audits
from bank import banking, check_accounts, open_accounts
from bookings import keep_diary
from buckets import Bucket
from copies import check_damage_logs, compare_copies
from diagnosis import await_diagnosis, check_verdicts
from expectations import Unavailable
from feeds import run_consumers
from invariants import check_all
from listing import check_listings
from needs import META, available, requires
from processes import Programs
from rules import Features
from steps import (BETWEEN_STAGES, DISASTER_KINDS, FEATURES, IN_NETWORK_FAULT, JURISDICTION_KINDS, KINDS, WAY_BACK,
                   WITH_NEW_JURISDICTION, WITHOUT_BANK, WITHOUT_SCAN, WITHOUT_TARGETS, Step)
from steps_cluster import reshard
from steps_encryption import change_keys
from steps_jurisdiction import has_new_jurisdiction
from steps_network import under_load
from traffic import check_traffic, keep_crowd_waiting
from violation import Violation
from world import State, World

CHANCE_TO_RESHARD = 0.15


def check_outage(world: World) -> None:
    assert world.outage is not None
    if available(world, META):
        with suppress(Unavailable):
            world.outage.placement = read_placement(world)
    keep_crowd_waiting(world)
    check_traffic(world)
    if world.outage.fault == "slow":
        # A disk counts as slow only while it is written to, and the traffic's writes did not wait for it.
        await_diagnosis(world)
    check_verdicts(world)


def perform(world: World, step: Step) -> None:
    world.site.cluster.note(f"=== {step}")
    load = under_load(world) if step.name in IN_NETWORK_FAULT else nullcontext()
    if world.site.recovery and step.name not in WITHOUT_BANK:
        load = banking(world)
    was_recovering = world.site.recovery is not None
    with requires(world, KINDS[step.name].needs), load:
        KINDS[step.name].function(world, **step.arguments)
    if was_recovering:
        check_accounts(world)
    if world.site.state in (State.SERVING, State.OUTAGE) and world.chance.random() < CHANCE_TO_RESHARD:
        with suppress(Unavailable):
            reshard(world)
    if world.outage:
        check_outage(world)
    if world.site.state is State.SERVING:
        change_keys(world)
    keep_diary(world, step.name)
    check_all(world, scans=step.name not in WITHOUT_SCAN)
    check_damage_logs(world)
    check_stand_ins(world)
    if not world.outage:
        check_status(world)
    check_audits(world)
    for check in (check_listings, run_consumers):
        with suppress(Unavailable):
            check(world)


def prepare_for(world: World, step: Step) -> bool:
    """Brings the world into a state in which the step can run. Returns false if the step has no purpose there."""
    kind = KINDS[step.name]
    if step.name == "end_network_fault":
        return world.site.network_fault is not None
    if step.name == "retire_jurisdiction" and not has_new_jurisdiction(world):
        return False
    if has_new_jurisdiction(world) and step.name not in (*JURISDICTION_KINDS, *WITH_NEW_JURISDICTION):
        perform(world, Step("retire_jurisdiction", {}))
    if world.site.network_fault and step.name not in IN_NETWORK_FAULT:
        perform(world, Step("end_network_fault", {}))
    if len(world.sites) == 1 and step.name == "end_second_cluster":
        return False
    if len(world.sites) > 1 and not kind.in_second_cluster:
        perform(world, Step("end_second_cluster", {}))
    if world.site.recovery and step.name not in (*DISASTER_KINDS, *BETWEEN_STAGES):
        perform(world, Step("finish_recovery", {}))
    if lacking_targets(world) and step.name not in (*DISASTER_KINDS, *WITHOUT_TARGETS):
        perform(world, Step("mount", {}))
    if world.site.state is State.EMPTY and not world.site.recovery and step.name in DISASTER_KINDS:
        perform(world, Step(WAY_BACK[State.EMPTY], {}))
    if world.site.state not in kind.states and State.SERVING in kind.states:
        perform(world, Step(WAY_BACK[world.site.state], {}))
    return world.site.state in kind.states


def execute(programs: Programs, home: Path, steps: list[Step], keeps_going: bool) -> list[tuple[int, Violation]]:
    """Returns each violation with the index of its step. The first step chooses the features."""
    faults = [step.arguments["fault"] for step in steps if step.name == "begin_outage"]
    encryption = steps[0].arguments.get("encryption", "no") if programs.help_has("encryption", "rotate") else "no"
    if any(fault.endswith("locked") for fault in faults):
        encryption = "yes"
    has_bank = any(step.name in DISASTER_KINDS | JURISDICTION_KINDS for step in steps)
    features = Features(encryption=encryption, six_nodes=bool(faults), has_bank=has_bank,
                        checks_often=steps[0].arguments.get("checks") == "often",
                        **{name: steps[0].arguments.get(name, "yes") == "yes" for name in FEATURES})
    loses_directory = features.own_directory and any(
        step.name == "lose_jurisdiction" and step.arguments.get("where") == "eu" for step in steps)
    shifts_clocks = loses_directory or any(step.name == "step_clocks" for step in steps)
    world = World(programs, home, features, shifts_clocks, keeps_going)
    world.changes_disks = (any(step.name in ("fill_disks", "fail_sync") for step in steps)
                           or bool({"full", "slow"} & set(faults)))
    world.network_faults = {step.arguments["fault"] for step in steps if step.name == "begin_network_fault"}
    found: list[tuple[int, Violation]] = []
    index = 0
    try:
        if (targets := steps[0].arguments.get("targets", "directory")) != "directory" and not has_bank:
            world.bucket = Bucket(targets, home)
        world.open_site()
        start_serving(world)
        if has_bank:
            open_accounts(world)
        for index, step in enumerate(steps[1:], 1):
            world.chance.seed("; ".join(map(str, steps[:index + 1])))
            world.key_chance.seed(f"keys after {steps[:index + 1]}")
            if prepare_for(world, step):
                perform(world, step)
            if index == len(steps) - 1:
                run_consumers(world, drain=True)
                compare_copies(world)
                check_audits(world, every_one=True)
                if encryption == "yes" and world.model.by_canary and not world.has_decrypted_values:
                    raise RuntimeError("the model never decrypted a value, so its searches of files proved nothing")
            found += [(index, violation) for violation in world.violations[len(found):]]
    except Violation as violation:
        found += [(index, other) for other in [*world.violations[len(found):], violation]]
    finally:
        while world.sites:
            world.close_site()
        if world.bucket:
            world.bucket.s3.close()
    return found
