"""Steps that take, prune and restore backups, and what the model expects of a restore (invariant 3)."""
import re
from dataclasses import replace
from datetime import datetime, timezone

from administration import add_target, enable_access_control, insist, no_way_out, persist, read_rules, settle
from application import USER
from feeds import delete_restored_feeds
from invariants import check_reads, check_restored_bindings, record_moment
from model import ABSENT, Backup, Model, Source, Values
from needs import ALL_TARGETS, META, available, requires, to_back_up
from processes import CLUSTER, PLACES, Result, attempts
from rules import ROWS, SUBJECTS, TARGETS, rows_under, subject_of
from violation import Invariant
from world import RunningRestore, State, World

COUNTS = ("written", "replaced", "unchanged", "differing", "excluded", "refused")
ONLY_NEWER_CHANGES = ("after_backup", "incomplete_tail")
# The archive reaches a moment some seconds later. Until then, and in a gap for ever, `--to` is refused.
ARCHIVE_WAIT_S = 8
# `--to latest` keeps policies at one common moment, unless an archive is further behind than this.
ARCHIVE_LAG_MAX_S = 30
SECONDS_PER_SLOW_KEY = 4


def backup(world: World, policy: str = "all", full: str = "no") -> None:
    model = world.model
    if world.site.targets_read_only or (policy != "all" and policy not in model.rules.store_in):
        return
    flags = ([] if policy == "all" else ["--policy", policy]) + (["--full"] if full == "yes" else [])
    record_moment(world)
    with requires(world, to_back_up(world, *(model.rules.store_in if policy == "all" else [policy]))):
        result = insist(world.site, "backup", "create", "--wait", *flags, final=[3])
        if result.exit != 0:
            # A generated directory is stored in regions, and the error asks for a target inside one.
            add_target(world, "fra", PLACES["fra"])
            result = insist(world.site, "backup", "create", "--wait", *flags)
        model.backups.append(Backup(result.items[0]["id"], len(model.history) - 1, None if policy == "all" else policy,
                                    frozenset(world.site.consumers), model.rules))


def schedule(world: World, target: str) -> None:
    """The first scheduled backup starts at once, unless the target has a recent one."""
    insist(world.site, "backup", "schedule", target, "--every", "1h", "--keep", "30d")
    if not available(world, to_back_up(world, *world.model.rules.store_in)):
        return
    for _ in attempts(2):
        status = insist(world.site, "backup", "status").items[0]
        if any(run["trigger"] == "schedule" for run in status["recent"]):
            break
    for _ in attempts():
        status = insist(world.site, "backup", "status").items[0]
        if status["state"] == "idle":
            break
    for run in status["recent"]:
        if run["trigger"] == "schedule" and run["state"] == "failed":
            world.report(Invariant.WHOLE, "an accepted schedule fails", str(run["cause"]))


def prune(world: World) -> None:
    """It may be refused while a restore needs a backup."""
    freed_before = world.bucket.s3.freed_bytes if world.bucket else 0
    with requires(world, META | ALL_TARGETS):
        result = persist(world.site, "backup", "prune", "--keep", "1s", "--yes", final=[16])
        if world.bucket:
            world.report_all(world.bucket.check_prune(freed_before, result))
    if available(world, ALL_TARGETS):
        forget_pruned(world)
    else:
        # The listing is incomplete. Only a backup that nothing has followed is certain to be left.
        world.model.backups = world.model.backups[-1:]


def forget_pruned(world: World) -> None:
    model, listed = world.model, insist(world.site, "backup", "list").items
    if model.backups and not listed:
        world.report(Invariant.WHOLE, "prune deletes the newest backup", model.backups[-1].id)
    # Each target is pruned by itself, so only some parts of a backup may be left.
    parts = {(item["id"], item["target"]) for item in listed}
    whole = {item["id"] for item in listed
             if all((item["id"], other["target"]) in parts for other in item["elsewhere"])}
    model.backups = [taken for taken in model.backups if taken.id in whole]


def values_in_backup(model: Model, taken: Backup, key: str) -> Values:
    """A policy that the backup lacks may come from another backup, or not at all."""
    moment = model.history[taken.moment]
    if taken.policy in (None, moment.policies[key]):
        return moment.values[key]
    return model.values_between(key, 0) | ABSENT


def newest_values(model: Model, key: str, first: int, end: int) -> Values:
    """The cluster takes backups and archives changes by itself, so anything since the operator's last one will do."""
    covering = [taken.moment for taken in model.backups
                if first <= taken.moment < end and taken.policy in (None, model.history[taken.moment].policies[key])]
    if not covering or len({moment.policies[key] for moment in model.history[covering[-1]:end]}) > 1:
        return model.values_between(key, 0) | ABSENT
    return model.values_between(key, covering[-1], end)


def latest_values(model: Model, key: str, first: int, end: int) -> Values:
    """For a cluster that cannot flush its archives, the common moment may precede a backup of only one policy."""
    own = [taken for taken in model.backups if first <= taken.moment < end]
    whole = max((taken.moment for taken in own if taken.policy is None), default=first)
    values = newest_values(model, key, first, end)
    if not own or own[-1].moment == whole:
        return values
    earliest = model.history[own[-1].moment].time - ARCHIVE_LAG_MAX_S
    common = max((moment for moment in range(whole, end) if model.history[moment].time <= earliest), default=whole)
    return values | model.values_between(key, common, end)


def choose_source(world: World, source: str, back: int) -> tuple[list[str], dict[str, Values]]:
    """Returns the arguments that select the source, and what it may hold."""
    model = world.model
    is_new = world.site.state is State.EMPTY
    first, end = (model.parent_born, model.born) if is_new else (model.born, len(model.history))
    own = [taken.moment for taken in model.backups if first <= taken.moment < end]
    if source == "time" and own:
        moment = model.history[max(own[0] + 1, end - 1 - back) if own[0] + 1 < end else end - 1]
        time = datetime.fromtimestamp(moment.time, timezone.utc).isoformat(timespec="milliseconds")
        return ["--to", time], moment.values
    if source in ("newest", "latest"):
        values = latest_values if source == "latest" and is_new else newest_values
        return ["--to", "latest"] if source == "latest" else [], {key: values(model, key, first, end) for key in ROWS}
    choices = [taken for taken in model.backups if taken.policy is None or not is_new] or model.backups
    taken = choices[max(0, len(choices) - 1 - back)]
    return [taken.id], {key: values_in_backup(model, taken, key) for key in ROWS}


def narrow(scope: str, values: dict[str, Values]) -> tuple[list[str], dict[str, Values]]:
    if scope == "all":
        return [], values
    if scope in SUBJECTS or scope.endswith("/"):
        keys = rows_under(scope.rstrip("/") + "/")
        flag = "--subject" if scope in SUBJECTS else "--prefix"
        return [flag, scope], {key: values[key] if key in keys else ABSENT for key in ROWS}
    return ["--target" if scope in TARGETS else "--policy", scope], {key: values[key] | ABSENT for key in ROWS}


def excuse_named_omissions(model: Model, source: Source, result: Result) -> Source:
    """A restore owes nothing for a policy that it says it left out. Level 2 says that only in warnings."""
    words = {omission["name"] for omission in result.listed("omitted")
             if omission["kind"] in ("policy", "changes") and omission["cause"] not in ONLY_NEWER_CHANGES}
    words |= set(re.findall(r"warning: policy (\S+)", result.messages)) if b'"omitted"' not in result.output else set()
    words |= {item["policy"] for item in result.items if result.exit != 0 and item["cause"]}
    named = [key for key in ROWS if any(moment.policies[key] in words for moment in model.history)]
    return replace(source, values=source.values | {key: model.values_between(key, 0) | ABSENT for key in named})


def did_its_best(result: Result) -> bool:
    """Exit 15 is also right if the targets lack something, provided that the restore names it."""
    has_failure = any(item["cause"] for item in result.items)
    return result.exit == 0 or (result.exit == 15 and bool(result.listed("omitted")) and not has_failure)


def flags_asked_for(model: Model, failed: Result, arguments: list[str], is_formed: bool = True) -> list[str]:
    """A cluster joins the model's lineage only once it `is_formed`."""
    # `cluster restore` may end its advice with a `backup restore` line, whose flags it does not ask for.
    text = str(failed.error).partition("those arguments belong to")[0]
    ancestors = [cluster for cluster in model.lineage[:-1 if is_formed else None] if cluster[:8] in text]
    if "--history" in text and "--history" not in arguments and ancestors:
        return ["--history", ancestors[-1][:8]]
    return ["--relocate"] if "--relocate" in text and "--relocate" not in arguments else []


def dry_run(world: World, arguments: list[str]) -> Result:
    """Adds the flags to the arguments that its errors ask for."""
    for _ in attempts(ARCHIVE_WAIT_S):
        result = persist(world.site, "backup", "restore", *arguments, "--dry-run")
        while flags := flags_asked_for(world.model, result, arguments):
            arguments += flags
            result = persist(world.site, "backup", "restore", *arguments, "--dry-run")
        if result.code != "DOM-B021" or "--to" not in arguments or world.site.state is State.EMPTY:
            break
    check_reads(world)
    return result


def allow_relocation(model: Model, source: Source) -> None:
    for key in ROWS:
        for policy in model.rules.homes if subject_of(key) and model.policy_of(key) is None else [model.policy_of(key)]:
            model.allow(source.values[key], policy)


def totals(result: Result) -> dict[str, int]:
    return {count: sum(item[count] for item in result.items) for count in COUNTS}


def give_up(world: World, result: Result) -> None:
    """A run that keeps going can still check what an incomplete restore writes."""
    violation = no_way_out(result)
    if result.exit != 15 or not result.items:
        raise violation
    world.report(violation.invariant, violation.kind, violation.detail)


def begin(world: World, source: str, back: int, scope: str, overwrite: bool) -> tuple[list[str], Result] | None:
    """Finds a restore whose dry run succeeds. The way out of any refusal is to name a backup."""
    model = world.model
    selection, values = choose_source(world, source, back)
    scope_flags, values = narrow(scope, values)
    arguments = [*selection, *scope_flags, *(["--overwrite"] if overwrite else []), "--confirm", CLUSTER]
    predicted = dry_run(world, arguments)
    if not did_its_best(predicted):
        if not predicted.error.get("do"):
            world.report(Invariant.WAY_OUT, f"{predicted.code} names no way out", str(predicted))
        if source != "backup":
            return begin(world, "backup", 0, scope, overwrite)
        # A part may be missing from the backup, or need the rules of another part.
        if scope != "all" and predicted.code in ("DOM-B021", "DOM-B023"):
            return None
        give_up(world, predicted)
    model.restoring = excuse_named_omissions(model, Source(values, overwrite), predicted)
    model.touched = set()
    if "--relocate" in arguments:
        allow_relocation(model, model.restoring)
    return arguments, predicted


def run_again(world: World, arguments: list[str], failed: Result) -> Result:
    """The way out of a failed restore is to run it again, with the flags that the error asks for."""
    assert world.model.restoring is not None
    for _ in range(2):
        arguments += flags_asked_for(world.model, failed, arguments)
        if "--relocate" in arguments:
            allow_relocation(world.model, world.model.restoring)
        failed = persist(world.site, "backup", "restore", *arguments, "--wait")
        if failed.exit == 0:
            break
    return failed


def adopt_restored_rules(world: World) -> None:
    world.model.rules = read_rules(world.site)
    world.site.application.reconnect()
    check_restored_bindings(world)
    if world.has_level_3 and world.site.state is State.EMPTY:
        delete_restored_feeds(world)


def conclude(world: World, before: dict[str, Values], result: Result, step: str) -> None:
    model = world.model
    assert model.restoring is not None
    source = excuse_named_omissions(model, model.restoring, result)
    for key in ROWS:
        # A key that was changed meanwhile may have been restored before or after that change.
        after = model.permitted(key) if key in model.touched else model.after_restore(key, before[key], source)
        model.expect(key, after, step)
    model.restoring = None


def check_inventory(world: World) -> None:
    """A successor has added every target. A feed that still waits for its policy is given up with it."""
    missing = insist(world.site, "status").items[0].get("missing", {})
    if missing.get("targets"):
        world.report(Invariant.WHOLE, "a target that was added counts as absent", str(missing))
    for policy in missing["policies"] if missing.get("feeds") else ():
        # Exit 16: it is being restored. Exit 1: that has just ended.
        insist(world.site, "restore", "cancel", "--policy", policy, final=[1, 16])


def resume_service(world: World) -> None:
    """After a whole restore into a new cluster, the application logs in as before."""
    site = world.site
    site.state = State.SERVING
    settle(site)
    check_inventory(world)
    if f"redis:{USER}".encode() in insist(site, "access", "list").output:
        for _ in attempts():
            site.application.reconnect()
            if site.application.call_once("fra", "AUTH", USER, site.application.password) == "OK":
                return
    world.report(Invariant.WHOLE, "a restore does not bring back the users", f"redis:{USER} cannot log in")
    enable_access_control(site)


def restore(world: World, source: str = "newest", back: str = "0", overwrite: str = "no", scope: str = "all") -> None:
    site, model = world.site, world.model
    begun = begin(world, source, int(back), scope, overwrite == "yes") if model.backups else None
    if begun is None:
        return
    (arguments, predicted), before = begun, dict(model.current)
    result = first = persist(site, "backup", "restore", *arguments, "--wait")
    if first.exit not in (0, predicted.exit):
        # A job can fail because the machine is slow, so only a failure that repeats contradicts the dry run.
        asks_for_more = flags_asked_for(model, first, arguments)
        result = run_again(world, arguments, first)
        if result.exit != 0 or asks_for_more:
            world.report(Invariant.WHOLE, f"a restore fails with {first.code} after its dry run", str(first))
        if result.exit not in (0, 15):
            raise no_way_out(result)
    # Without a named backup or time, the source can grow between the two runs.
    is_fixed = not arguments[0].startswith("--")
    may_vary = any(value.ttl == "short" for value in model.by_canary.values()) or any(model.in_doubt.values())
    if first.exit == 0 and is_fixed and not may_vary and totals(predicted) != totals(result):
        world.report(Invariant.WHOLE, "a dry run predicts other counts", f"{totals(predicted)}, then {totals(result)}")
    adopt_restored_rules(world)
    kind = "backup" if is_fixed else source
    conclude(world, before, result, f"restore of {kind}{'' if scope == 'all' else ' (part)'}")
    if site.state is State.EMPTY and scope == "all":
        resume_service(world)


def start_restore(world: World, back: str, overwrite: str) -> None:
    """Starts a slow restore of a named backup. The next steps run while it writes."""
    site, model = world.site, world.model
    begun = begin(world, "backup", int(back), "all", overwrite == "yes") if model.backups else None
    if begun is None or model.restoring is None:
        return
    largest = max(value.size if value else 0 for values in model.restoring.values.values() for value in values)
    rate = max(1024, largest // SECONDS_PER_SLOW_KEY)
    started = insist(site, "backup", "restore", *begun[0], "--rate", str(rate), "--detach")
    site.restore = RunningRestore(started.items[0]["id"], begun[0], dict(model.current))
    adopt_restored_rules(world)
    if site.state is State.EMPTY:
        site.state = State.RESTORING
        resume_service(world)
    site.state = State.RESTORING


def finish_restore(world: World) -> None:
    """If the restore has failed, running it again is the way out."""
    site = world.site
    assert site.restore is not None
    if world.bucket:
        world.bucket.start_outage()
    result = persist(site, "restore", "status", site.restore.id, "--wait")
    if result.exit != 0:
        result = run_again(world, site.restore.arguments, result)
    if result.exit != 0:
        give_up(world, result)
    conclude(world, site.restore.before, result, "a restore in the background")
    site.restore, site.state = None, State.SERVING
