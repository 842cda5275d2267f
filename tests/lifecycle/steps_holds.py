"""A legal hold and a retention, each from its beginning to the erasure that it has deferred."""
import json
import re

import steps_cluster as clusters
import steps_data as data
from administration import apply_rules, approve_proposals, insist, persist, read_rules, settle
from processes import attempts
from rules import REGULAR
from violation import Invariant
from world import World

HELD = 22
# The model knows neither these keys nor their policies, so its own keys stay writable. Feeds ignore the name.
RECORDS, RETAINING = f"records-{REGULAR}/", ("records-1", "records-2")
IN_EU = ("--as-region", "fra")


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


def records(world: World) -> set[tuple[str, str, str]]:
    rows = insist(world.site, "key", "scan", RECORDS, "--value-format", "utf8", *IN_EU).items
    return {(row["key"], row["value"], row["written_at"]) for row in rows}


def expect_retained(world: World, *command: str) -> None:
    result = persist(world.site, *command, *IN_EU, final=[HELD])
    if result.exit != HELD:
        world.report(Invariant.HELD, f"{result.verb} is not refused under retention", str(result))


def end_retention(world: World, policies: dict[str, dict[str, object]]) -> None:
    """An owned policy keeps retaining until its owner has approved."""
    site = world.site
    if world.features.owners:
        path = site.cluster.directory / "policies.yaml"
        path.write_text(json.dumps({"policies": policies}))
        if (result := persist(site, "policy", "apply", str(path))).code != "DOM-O001":
            world.report(Invariant.HELD, "a retention ends without its owner's approval", str(result))
        expect_retained(world, "key", "delete", f"{RECORDS}1")
        approve_proposals(site)
    apply_rules(site, {"policies": policies})


def retain_keys(world: World, node: str) -> None:
    """Retention begins after the keys were written, and they change shards and policies while it lasts."""
    site, (first, second) = world.site, RETAINING
    if not world.has_level_5 or not clusters.can_change_shards(world):
        return
    free = world.features.policy("eu") | ({"owners": ["fra"]} if world.features.owners else {})
    apply_rules(site, {"policies": {first: free}, "bindings": {RECORDS: first}})
    for name in ("1", "2", "x/1"):
        insist(site, "key", "put", RECORDS + name, "an invoice", *IN_EU)
    apply_rules(site, {"policies": dict.fromkeys(RETAINING, free | {"retain": "1y"})})
    insist(site, "key", "put", f"{RECORDS}expiring", "an invoice", "--ttl", "1s", *IN_EU, final=[6, HELD])
    before = records(world)
    expect_retained(world, "key", "erase", f"{RECORDS}1")
    clusters.kill(world, node)
    expect_retained(world, "key", "erase", "--prefix", f"{RECORDS}x/")
    settle(site)
    apply_rules(site, {"bindings": {RECORDS: second}})
    expect_retained(world, "key", "delete", f"{RECORDS}2")
    expect_retained(world, "key", "put", f"{RECORDS}2", "other")
    expect_retained(world, "key", "erase", "--prefix", RECORDS)
    if len(before) != 4 or records(world) != before:
        world.report(Invariant.HELD, "keys or their dates changed under retention", str(before))
    end_retention(world, dict.fromkeys(RETAINING, free))
    if not any(not records(world) for _ in attempts()):
        world.report(Invariant.WHOLE, "a deferred erasure did not run after the retention", RECORDS)
    insist(site, "binding", "unset", RECORDS, "--wait", final=[1])
    for policy in RETAINING:
        insist(site, "policy", "delete", policy, "--confirm", policy, final=[1])
    settle(site)
    world.model.adopt(read_rules(site))
