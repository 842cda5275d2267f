"""Steps that take backup volumes away, lose the cluster, and restore it in stages.

The new cluster stays in the state EMPTY until `finish_recovery`. A stage owes the keys of every policy that `status` no
longer lists as missing.
"""
import json
from pathlib import Path
from typing import Any

from absences import (check_backups_of_unfilled, check_stand_ins, check_status, check_table, lacking_targets,
                      read_missing)
from administration import approve_proposals, insist, no_way_out, persist, read_rules
from audits import check_audits
from bank import banking, check_accounts, lose_accounts, resume_banking, reviving_vouchers
from feeds import delete_restored_feeds
from invariants import check_files, check_restored_bindings, check_whole_value, read_homes, read_key, readable
from model import ABSENT, Source
from processes import CLUSTER, FIRST_REGIONS, PLACES, Result
from rules import KEYS, ROWS, subject_of
from steps_backup import allow_relocation, flags_asked_for, latest_values, resume_service
from steps_cluster import ensure_backup
from steps_data import erase_key, erase_prefix, erase_subject
from violation import Invariant
from volumes import Volume
from world import Recovery, World

# How the operator gives the cluster its targets. All but the first go on with `backup restore`.
WAYS = ("cluster_restore", "up_for_restore", "target_add", "plain_up")
# A command is repeated once for each set of approvals, and once with the flags that it asks for.
ROUNDS = 4
# These errors would otherwise count as transient.
WRONG_DIRECTORY_EXITS = (11, 16)


def jurisdiction_of(world: World, target: str) -> str:
    return world.targets[target].split("/")[0]


def survey_volumes(world: World) -> None:
    """Notes which values each target has, while all of them can be listed."""
    model = world.model
    for name in world.targets:
        world.volumes.setdefault(name, Volume(world.directory_of(name)))
    if world.site.recovery or lacking_targets(world):
        return
    moments = {taken.id: model.history[taken.moment] for taken in model.backups}
    for item in insist(world.site, "backup", "list").items:
        policies, moment = {entry["policy"] for entry in item["policies"]}, moments.get(item["id"])
        for key, values in moment.values.items() if moment else ():
            if len(values) == 1 and moment and moment.policies[key] in policies:
                world.volumes[item["target"]].values |= {value for value in values if value and value.ttl != "short"}


def foreign_target(world: World, name: str) -> Path:
    """A target that an unrelated cluster has created, with the same name and key file."""
    directory = world.home / f"foreign-{name}"
    if not directory.exists():
        site = world.open_site()
        site.cluster.add_nodes(list(FIRST_REGIONS))
        insist(site, "cluster", "up", str(site.cluster.topology), str(site.cluster.directory))
        insist(site, "backup", "target", "add", name, f"file://{directory}", "--place", world.targets[name],
               "--key-file", world.key_file(name))
        world.close_site()
    return directory


def mount(world: World, eu: str = "own", us: str = "own") -> None:
    """Sets what the mount points of each jurisdiction show. See volumes.SIGHTS."""
    if not world.site.recovery and not lacking_targets(world):
        ensure_backup(world)
    survey_volumes(world)
    sights = {name: {"eu": eu, "us": us}[jurisdiction_of(world, name)] for name in world.volumes}
    if all(volume.shows == sights[name] for name, volume in world.volumes.items()):
        return
    changed = [name for name, volume in world.volumes.items() if volume.shows != sights[name]]
    others = {name: "us" if jurisdiction_of(world, name) == "eu" else "eu" for name in changed
              if sights[name] == "swapped"}
    foreign = {name: foreign_target(world, name) for name in changed if sights[name] == "foreign"}
    # A volume is copied only while nothing writes to it.
    moved = sorted({*changed, *(other for other in others.values() if world.volumes[other].is_mounted)},
                   key=lambda name: sights[name] == "own")
    for name in moved:
        world.volumes[name].unmount()
    for name in moved:
        source = world.volumes[others[name]].directory if name in others else foreign.get(name)
        world.volumes[name].show(sights[name], source)


def inherit(world: World) -> Recovery:
    """What the targets owe to the successor of the present cluster."""
    model, site = world.model, world.site
    if site.recovery:
        written = {key: model.values_between(key, model.born) - ABSENT for key in ROWS}
        return Recovery({key: site.recovery.values[key] | written[key] for key in ROWS}, site.recovery.policies,
                        site.recovery.rules, site.recovery.consumers)
    own = [taken for taken in model.backups if taken.moment >= model.born]
    return Recovery({key: latest_values(model, key, model.born, len(model.history)) for key in ROWS},
                    {key: model.policy_of(key) for key in ROWS}, model.rules,
                    {name: consumer for name, consumer in site.consumers.items() if own and name in own[-1].feeds})


def lose_cluster(world: World) -> None:
    """Replaces every node with an empty one, also in the middle of a recovery."""
    if not world.site.recovery and not lacking_targets(world):
        ensure_backup(world)
    survey_volumes(world)
    if not world.site.recovery and world.site.cluster.running == world.site.cluster.nodes:
        resume_banking(world)
    recovery = inherit(world)
    site = world.open_site(world.close_site())
    site.recovery = recovery
    lose_accounts(world, recovery.rules.store_in)
    site.cluster.add_nodes(world.features.regions_of_nodes)


def write_file(world: World, targets: list[str], schedule: dict[str, str], **sections: Any) -> tuple[str, str]:
    """Returns the arguments FILE and DIR."""
    cluster = world.site.cluster
    entries = {name: {"url": world.url_of(name), "place": world.targets[name],
                      "key_file": str(world.home / world.key_file(name))} | schedule for name in targets}
    path = cluster.directory / "recovery.yaml"
    path.write_text(json.dumps(json.loads(cluster.topology.read_text()) | {"backup": entries} | sections))
    return str(path), str(cluster.directory)


def follow_advice(world: World, recovery: Recovery, *command: str, target: str | None = None) -> Result:
    """Runs a command with the approvals and flags that it asks for. It needs `target`, or else all of them."""
    site, arguments = world.site, list(command)
    may_fail = any(not volume.is_mounted or name in recovery.stand_ins
                   for name, volume in world.volumes.items() if target in (None, name))
    for _ in range(ROUNDS):
        result = persist(site, *arguments, final=WRONG_DIRECTORY_EXITS if may_fail else ())
        if result.exit == 0:
            break
        flags = flags_asked_for(world.model, result, arguments, recovery.is_formed)
        if "--relocate" in flags:
            if result.verb != "backup restore":
                break
            allow_relocation(world.model, Source(recovery.values, overwrite=False))
        if any(proposal["state"] == "waiting" for proposal in insist(site, "policy", "proposals").items):
            approve_proposals(site)
        elif not flags:
            break
        arguments += flags
    return result


def allow_new_targets(world: World, recovery: Recovery) -> None:
    """Until it has read a backup, a cluster cannot know that the operator is adding the wrong directory."""
    for volume in world.volumes.values() if not recovery.has_begun else ():
        volume.stand_in = None


def add_by_hand(world: World, recovery: Recovery, name: str) -> None:
    command = ("backup", "target", "add", name, world.url_of(name), "--place", world.targets[name],
               "--key-file", world.key_file(name))
    result = follow_advice(world, recovery, *command, target=name)
    if result.code == "DOM-B012" and world.volumes[name].is_mounted:
        # The cluster has taken a stand-in for this target.
        if world.has_level_4 and "backup target remove" not in result.error["do"]:
            raise no_way_out(result)
        insist(world.site, "backup", "target", "remove", name, "--confirm", name, "--yes")
        recovery.stand_ins.discard(name)
        result = follow_advice(world, recovery, *command, target=name)
    if result.exit != 0 and world.volumes[name].is_mounted:
        raise no_way_out(result)


def attach(world: World, recovery: Recovery, way: str) -> None:
    """Forms the cluster if need be, and offers it every mount point, whatever that shows."""
    site, names = world.site, list(world.volumes)
    is_new = not recovery.is_formed
    if way == "plain_up" and is_new and all(volume.is_mounted for volume in world.volumes.values()):
        # The operator installs the cluster as on its first day, and restores unless that is refused.
        policies = world.features.policy_file(recovery.rules)
        follow_advice(world, recovery, "cluster", "up", *write_file(world, names, {"every": "1h"}, signed_rules=True,
                                                                    **policies))
    elif way == "up_for_restore" and not recovery.has_begun:
        follow_advice(world, recovery, "cluster", "up", *write_file(world, names, {}), "--for-restore", "--yes")
    else:
        if is_new:
            insist(site, "cluster", "up", str(site.cluster.topology), str(site.cluster.directory))
        allow_new_targets(world, recovery)
        for name in names:
            if name not in recovery.attached:
                add_by_hand(world, recovery, name)


def note_attached(world: World, recovery: Recovery) -> None:
    """Adds by hand what is mounted, but was not added or is hidden by a stand-in that the cluster has taken."""
    if not recovery.is_formed:
        recovery.is_formed = True
        world.model.lineage.append(insist(world.site, "cluster", "show").items[0]["id"])
    listed = {item["name"] for item in insist(world.site, "backup", "target", "list").items}
    for name, volume in world.volumes.items():
        if volume.is_mounted and name not in recovery.attached:
            if name not in listed or name in recovery.stand_ins:
                add_by_hand(world, recovery, name)
            recovery.attached.add(name)
            recovery.stand_ins.discard(name)
        elif name in listed and name not in recovery.attached:
            recovery.stand_ins.add(name)
        else:
            recovery.stand_ins.discard(name)


def restore_by_hand(world: World, recovery: Recovery, *selection: str) -> Result:
    with reviving_vouchers(world):
        return follow_advice(world, recovery, "backup", "restore", "--to", "latest", *selection, "--confirm", CLUSTER,
                             "--wait")


def policies_within_reach(world: World, recovery: Recovery) -> list[str]:
    """Those for which every target in their jurisdictions is there."""
    lacking = {jurisdiction_of(world, name) for name in lacking_targets(world)}
    return [policy for policy, regions in recovery.rules.store_in.items()
            if not lacking & {PLACES[region].split("/")[0] for region in regions}]


def check_unreachable_policies(world: World, recovery: Recovery) -> None:
    """The model takes the cluster's word for what is restored, but not without a target that the policy allows."""
    reached = {jurisdiction_of(world, name) for name in recovery.attached}
    for policy in recovery.restored - {world.features.directory}:
        if not reached & {PLACES[region].split("/")[0] for region in recovery.rules.store_in[policy]}:
            world.report(Invariant.VERDICT, "a policy counts as restored without its target", policy)


def conclude_stage(world: World, recovery: Recovery, result: Result, step: str) -> None:
    site, model = world.site, world.model
    model.rules = read_rules(site)
    site.application.reconnect()
    check_restored_bindings(world)
    # Until a backup has been read, `cluster restore` leaves it to the next restore to mark the policies.
    marks_policies = world.has_level_5 and (step == "cluster restore" or (recovery.awaits_homes
                                                                          and not recovery.has_begun))
    recovery.has_begun = bool(model.rules.bindings)
    if not recovery.has_begun:
        return
    missing = read_missing(world)
    site.expectations.awaited_homes = {policy for policy in missing.get("policies", ())
                                       if recovery.awaits_homes and policy.startswith("home-")}
    unrestored = set(missing.get("policies", ())) - ({world.features.directory} & set(model.rules.store_in))
    site.expectations.unfilled = unrestored if marks_policies else unrestored & site.expectations.unfilled
    done = (set(recovery.rules.store_in) - set(missing["policies"]) if missing
            else {item["policy"] for item in result.items if result.exit == 0})
    source = Source(recovery.values, overwrite=False)
    for key in ROWS:
        before = model.current[key]
        after = model.after_restore(key, before, source)
        model.expect(key, after if recovery.policies[key] in done - recovery.restored else before | after, step)
    recovery.restored |= done
    check_unreachable_policies(world, recovery)
    if recovery.is_guarded:
        check_backups_of_unfilled(world)
    for volume in world.volumes.values():
        if not volume.is_mounted and volume.stand_in is None:
            volume.stand_in = volume.files()


def check_advice_for_stand_ins(world: World, recovery: Recovery, result: Result) -> None:
    """Once the right volume is mounted over a stand-in that the cluster has taken, only adding it again helps."""
    for item in result.items:
        is_covered = (item["kind"] == "target" and item["name"] in recovery.stand_ins
                      and world.volumes[item["name"]].is_mounted)
        if is_covered and "another key" in str(item["detail"]) and "backup target add" not in item["detail"]:
            world.report(Invariant.WAY_OUT, "cluster restore does not say how to replace a stand-in", str(item))


def restore_cluster(world: World, recovery: Recovery) -> None:
    """Exit 0 means that nothing is missing, and a jurisdiction's restore needs no other."""
    recovery.is_guarded |= not world.model.rules.store_in
    result = follow_advice(world, recovery, "cluster", "restore", *write_file(world, list(world.volumes), {}))
    were_added = {item["name"] for item in result.items if item["kind"] == "target" and item["state"] == "present"}
    has_all_mounted = all(name in were_added for name, volume in world.volumes.items() if volume.is_mounted)
    has_stand_ins, recovery.awaits_homes = bool(recovery.stand_ins), True
    check_advice_for_stand_ins(world, recovery, result)
    note_attached(world, recovery)
    conclude_stage(world, recovery, result, "cluster restore")
    if recovery.has_begun and result.items:
        check_table(world, result, missing=recovery.rules.store_in.keys() - recovery.restored,
                    present=recovery.restored)
    lacking = lacking_targets(world) + sorted(set(recovery.rules.store_in) - recovery.restored)
    if result.exit == 0 and lacking:
        world.report(Invariant.WHOLE, "cluster restore exits with 0 while parts are missing", f"{lacking}: {result}")
    if has_stand_ins or "--relocate" in result.messages:
        return
    if not has_all_mounted:
        world.report(Invariant.WAY_OUT, "cluster restore leaves out a mounted target", f"{result} {result.items}")
    elif waiting := set(policies_within_reach(world, recovery)) - recovery.restored:
        world.report(Invariant.WAY_OUT, "cluster restore leaves out a policy whose targets are there",
                     f"{sorted(waiting)}: {result} {result.items}")


def restore_stage(world: World, way: str = "cluster_restore", scope: str = "all") -> None:
    """Restores what the mounted volumes have. The scope is for `backup restore`: all, a target or a policy."""
    recovery = world.site.recovery
    if recovery is None:
        return
    if way == "cluster_restore" and world.programs.help_has("cluster restore", "--drill"):
        return restore_cluster(world, recovery)
    attach(world, recovery, "up_for_restore" if way == "cluster_restore" else way)
    note_attached(world, recovery)
    if set(world.volumes) == set(lacking_targets(world)):
        return
    selection = () if scope == "all" else ("--target" if scope in world.volumes else "--policy", scope)
    result = restore_by_hand(world, recovery, *selection)
    if not selection and not result.items and "--target" in str(result.error.get("do")):
        result = restore_by_hand(world, recovery, "--target", min(world.volumes.keys() - lacking_targets(world)))
    if result.exit != 0 and not result.items and not result.error.get("do"):
        world.report(Invariant.WAY_OUT, f"{result.code} names no way out", str(result))
    conclude_stage(world, recovery, result, "a stage of a restore")


def check_reads_without_region(world: World, region: str) -> None:
    """A policy that has only absent nodes must say so. Calling its keys absent would be wrong."""
    model = world.model
    read_homes(world)
    if model.rules.has_subjects and world.site.expectations.awaited_homes:
        stranger = world.site.cluster.domctl("key", "get", "cust/stranger/p", "--as-region", region)
        if not world.site.expectations.is_not_restored(stranger.messages):
            world.report(Invariant.WHOLE, "a subject is called absent while a home is not restored", str(stranger))
    for key in KEYS if model.rules.bindings else ():
        if model.regions_of(key) != {region}:
            if readable(world, [key]) and (subject_of(key) is None or subject_of(key) in model.homes):
                check_whole_value(world, key, read_key(world, key), "read")
            continue
        result = world.site.cluster.domctl("key", "get", key, "--as-region", region)
        if f"policy {model.policy_of(key)} is waiting for its nodes" not in result.messages:
            world.report(Invariant.WAY_OUT, "a read does not name the policy that has no nodes", str(result))


def restore_without_nodes(world: World, subject: str = "cust/1", key: str = "b/1", prefix: str = "b/",
                          us: str = "own") -> None:
    """The first stage has no node or volume in the US. Its nodes start after three erasures, and `us` is mounted."""
    site, recovery = world.site, world.site.recovery
    if recovery is None or recovery.is_formed or not world.has_level_4:
        return
    late = [node for node in site.cluster.nodes if node.region == "nyc"]
    for node in late:
        site.cluster.kill(node)
    mount(world, us="absent")
    with banking(world):
        restore_cluster(world, recovery)
        check_reads_without_region(world, "nyc")
        erase_subject(world, subject)
        erase_key(world, key)
        erase_prefix(world, prefix)
    check_accounts(world)
    check_files(world)
    check_stand_ins(world)
    check_status(world)
    check_audits(world)
    for node in late:
        site.cluster.start(node)
    mount(world, us=us)
    with banking(world):
        restore_cluster(world, recovery)


def back_up_stage(world: World) -> None:
    """The new cluster backs up what it has so far, which must not hide what it still lacks."""
    recovery = world.site.recovery
    for policy in policies_within_reach(world, recovery) if recovery else ():
        # A generated directory allows only the homes' regions, and the targets' places are wider.
        is_generated = policy == world.features.directory and not world.features.own_directory
        if policy in set(world.model.rules.store_in) - world.site.expectations.unfilled and not is_generated:
            insist(world.site, "backup", "create", "--wait", "--policy", policy)
    if recovery and recovery.is_guarded and world.site.expectations.unfilled:
        # A backup of everything may fail, but must leave out what is unfilled.
        if all(world.volumes[name].is_mounted for name in recovery.attached) and not recovery.stand_ins:
            world.site.cluster.domctl("backup", "create", "--wait")
        check_backups_of_unfilled(world)


def finish_recovery(world: World, way: str = "cluster_restore") -> None:
    """Every volume is back. Whatever the stages did, every key that was not erased must return."""
    site, model, recovery = world.site, world.model, world.site.recovery
    if recovery is None:
        return
    check_stand_ins(world)
    mount(world)
    had_stand_ins = bool(recovery.stand_ins)
    restore_stage(world, way)
    if had_stand_ins and way == "cluster_restore":  # They were replaced only after the command had named them.
        restore_stage(world, way)
    # This cluster's own backups, or its predecessor's, can hide an earlier cluster's.
    for ancestor in reversed(model.lineage[:-1]):
        if waiting := sorted(set(recovery.rules.store_in) - recovery.restored):
            selection = [word for policy in waiting for word in ("--policy", policy)]
            result = restore_by_hand(world, recovery, "--history", ancestor[:8], *selection)
            conclude_stage(world, recovery, result, "the last stage of a restore")
            if waiting == sorted(set(recovery.rules.store_in) - recovery.restored) and ancestor == model.lineage[0]:
                raise no_way_out(result)
    if waiting := sorted(set(recovery.rules.store_in) - recovery.restored):
        world.report(Invariant.WAY_OUT, "a policy stays missing after every restore", str(waiting))
    check_status(world)
    if (verified := persist(site, "backup", "verify")).exit != 0:
        world.report(Invariant.WHOLE, "backup verify has findings after a recovery", str(verified))
    site.recovery = None
    delete_restored_feeds(world)
    resume_service(world)
