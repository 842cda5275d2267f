"""A legal hold, from its placement to the erasure that it has deferred."""
import re

import steps_cluster as clusters
import steps_data as data
from administration import insist, persist
from processes import attempts
from violation import Invariant
from world import World

HELD = 22


def exported(world: World, subject: str) -> set[str]:
    """The subject's rows that have no TTL, without their home."""
    path = world.home / "held.jsonl"
    path.unlink(missing_ok=True)
    insist(world.site, "subject", "export", subject, "--file", str(path), *as_home(world, subject))
    lines = path.read_text().splitlines()
    path.unlink()
    return {re.sub(r',"home":"[^"]*"', "", line) for line in lines if '"expires_at":"' not in line}


def as_home(world: World, subject: str) -> tuple[str, str]:
    return "--as-region", data.writer_region(world, f"{subject}/p")


def expect_held(world: World, subject: str, *command: str) -> None:
    result = persist(world.site, *command, *as_home(world, subject), final=[HELD])
    if result.exit != HELD:
        world.report(Invariant.HELD, f"{result.verb} is not refused under a hold", str(result))


def hold_subject(world: World, subject: str, preserve: str, node: str) -> None:
    key = f"{subject}/p"
    if not world.has_level_5 or not data.give_home(world, key, "home-eu") or subject not in world.model.homes:
        return
    data.put(world, key)
    insist(world.site, "access", "grant", "client:operator", f"{subject}/", "--rights", "hold")
    flags = ("--preserve",) if preserve == "yes" else ()
    insist(world.site, "subject", "hold", subject, "--reason", "a lawsuit", *flags, *as_home(world, subject))
    world.model.has_had_hold = True
    before = exported(world, subject)
    expect_held(world, subject, "key", "erase", key)
    expect_held(world, subject, "subject", "erase", subject, "--wait")
    data.move_subject(world, subject, "no")
    clusters.kill(world, node)
    expect_held(world, subject, "key", "erase", "--prefix", f"{subject}/")
    if flags:
        expect_held(world, subject, "key", "delete", key)
        expect_held(world, subject, "key", "put", key, "other")
    if not before or exported(world, subject) != before:
        world.report(Invariant.HELD, "a subject's keys changed under a hold", subject)
    insist(world.site, "subject", "release", subject, *as_home(world, subject), final=[1])
    insist(world.site, "access", "revoke", "client:operator", f"{subject}/")
    for _ in attempts():
        if persist(world.site, "subject", "show", subject, *as_home(world, subject), final=[1]).exit == 1:
            break
    else:
        world.report(Invariant.WHOLE, "a deferred erasure did not run after the release", subject)
    data.erase_subject(world, subject)
