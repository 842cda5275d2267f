"""Steps of the application: writes, subject moves and erasures."""
import time

import aliases
import counters
import feeds
from absences import check_lost_feeds_in_receipt, check_targets_in_receipt, lacking_targets
from administration import insist, no_way_out, persist
from application import Refusal
from bank import close_accounts
from expectations import Unavailable
from invariants import check_reads, read_homes
from model import Value
from needs import (ALL_NODES, RECEIPT, available, inherited, leave_unfinished, reading, requires, to_change_directory,
                   to_read, to_write, worth_trying)
from outage import NOTHING
from processes import PLACES, Result, attempts
from rules import HOMES, Regions, keys_under, rows_under, subject_of
from violation import Invariant
from world import State, World

SIZES = {"small": 40, "medium": 40_000, "large": 1_100_000}
TTL_MS = {"short": 1500, "long": 1000 * 3600 * 1000}


def first_of(regions: Regions | None) -> str:
    return min(regions or {"fra"}, key=list(PLACES).index)


def writer_region(world: World, key: str) -> str:
    return first_of(world.model.regions_of(key))


def give_home(world: World, key: str, home: str) -> bool:
    """Makes sure that the key has a policy, if the rules can give it one."""
    model, subject = world.model, subject_of(key)
    if model.homes.get(subject or "") in world.site.expectations.awaited_homes:
        return False
    if model.policy_of(key) in world.site.expectations.unfilled:
        return False
    if subject is not None and model.rules.has_subjects and subject not in model.homes:
        if world.site.recovery:
            # Its backups may have it in another home, and the restore would refuse its keys.
            return False
        # A running restore may be first, and then the subject has another home.
        needs = to_change_directory(world, home) | inherited(world, [key])
        with requires(world, needs):
            insist(world.site, "subject", "set", subject, home, "--as-region", first_of(model.rules.store_in.get(home)),
                   final=[16])
        if not available(world, needs):
            leave_unfinished(world, rows_under(subject + "/"), needs)
        read_homes(world)
    return bool(model.rules.write_from.get(model.policy_of(key) or ""))


def write_with_domctl(world: World, *arguments: str) -> bool:
    """Returns whether an attempt had an unknown outcome."""
    in_doubt = insist(world.site, *arguments, final=[6]).exit == 6
    if in_doubt:
        insist(world.site, *arguments)
    return in_doubt


def write(world: World, value: Value) -> None:
    key, ttl, application = value.key, value.ttl, world.site.application
    if value.size == SIZES["large"]:
        (world.home / "value").write_bytes(value.data)
        in_doubt = write_with_domctl(world, "key", "put", key, "@value", "--ttl", f"{TTL_MS.get(ttl, 0)}ms",
                                     "--as-region", writer_region(world, key))
    elif application.next_write_is_native():
        application.native.put(world.model.regions_of(key), key, value.data, TTL_MS.get(ttl))
        in_doubt = application.native.left_in_doubt
    else:
        expiry = ["PX", str(TTL_MS[ttl])] if ttl in TTL_MS else []
        reply = application.call(world.model.regions_of(key), "SET", key, value.data, *expiry)
        if isinstance(reply, Refusal):
            return world.report(Invariant.WAY_OUT, "no region may write a key", f"{key}: {reply}")
        in_doubt = application.left_in_doubt
    world.model.note_write(key, value, in_doubt, "put")
    if key.endswith("/p"):
        aliases.claim(world, key.removesuffix("/p"))


def put(world: World, key: str, size: str = "small", ttl: str = "none", home: str = "home-eu") -> None:
    value = Value.new(key, SIZES[size], ttl)
    if size != "large" and ttl == "none" and world.chance.random() < 0.5 and aliases.sign_up(world, value, home):
        return
    if give_home(world, key, home):
        with requires(world, to_write(world, key), {key: value}):
            write(world, value)


def fill(world: World, prefix: str = "", size: str = "small") -> None:
    if world.chance.random() < 0.5:
        aliases.race(world)
    for key in worth_trying(world, keys_under(prefix)):
        put(world, key, size, home="home-us" if key.startswith("cust/2") else "home-eu")
    if not prefix:
        counters.sell_stock(world, "a/1")


def delete(world: World, prefix: str) -> None:
    for key in worth_trying(world, keys_under(prefix)):
        if world.model.policy_of(key) is None:
            continue
        with requires(world, to_read(world, key), {key: None}):
            if not isinstance(world.site.application.call(world.model.regions_of(key), "DEL", key), Refusal):
                world.model.note_write(key, None, world.site.application.left_in_doubt, "delete")
    aliases.release(world, prefix)


def transaction(world: World, first: str, second: str) -> None:
    aliases.race(world)
    counters.sell_stock(world, first)
    model, application = world.model, world.site.application
    values = [Value.new(key, SIZES["small"]) for key in {first, second} if give_home(world, key, "home-eu")]
    writers = set(world.site.cluster.regions).intersection(
        *(model.rules.write_from[model.policy_of(value.key) or ""] for value in values))
    if not values or not writers:
        return
    if world.outage:
        # From outside a subject's home, a request also needs the other owned homes.
        writers = writers.intersection(*(model.regions_of(value.key) for value in values)) or writers
    with requires(world, to_write(world, *(value.key for value in values)), {value.key: value for value in values}):
        if application.next_write_is_native():
            application.native.put_together(frozenset(writers), {value.key: value.data for value in values})
            in_doubt = application.native.left_in_doubt
        else:
            puts = [word for value in values for word in ("--put", f"{value.key}={value.data.decode()}")]
            in_doubt = write_with_domctl(world, "key", "txn", *puts, "--as-region", min(writers))
        for value in values:
            world.model.note_write(value.key, value, in_doubt, "transaction")


def can_complete_receipts(world: World) -> bool:
    has_targets = not world.site.targets_read_only and not lacking_targets(world)
    return world.site.state is not State.NODE_DOWN and has_targets and available(world, RECEIPT)


def has_complete_receipt(world: World, result: Result) -> bool:
    complete = any(item.get("complete") for item in result.items)
    if result.exit == 0 and not complete:
        world.report(Invariant.WHOLE, f"{result.verb} exits with 0 without a complete receipt", str(result))
    return complete


def move_subject(world: World, subject: str, receipt: str, home: str = "") -> None:
    model, keys = world.model, rows_under(subject + "/")
    if subject not in model.homes:
        return
    home = home or ("home-us" if model.homes[subject] == "home-eu" else "home-eu")
    if home == model.homes[subject] or home not in model.rules.homes:
        return
    model.allow(model.values_of(keys), home)
    command = ("subject", "move", subject, home, "--as-region", writer_region(world, keys[0]))
    needs = to_change_directory(world, home) | to_read(world, keys[0])
    if not available(world, needs) or keys[0] in model.bound_for:
        # The subject's keys stay available where they are.
        model.note_unfinished_move(keys, home)
        with requires(world, needs | to_change_directory(world, *HOMES)):
            insist(world.site, *command, *(["--wait"] if world.features.read_anywhere else []), final=[3])
        return
    # To wait, the client must be able to read the subject.
    if receipt == "yes" and world.features.read_anywhere and can_complete_receipts(world):
        if has_complete_receipt(world, insist(world.site, *command, "--receipt", "receipt.json")):
            model.allowed.update(dict.fromkeys(model.values_of(keys), model.rules.store_in[home]))
    elif receipt == "yes" and world.features.read_anywhere and world.outage:
        with requires(world, RECEIPT):
            has_complete_receipt(world, insist(world.site, *command, "--receipt", "receipt.json"))
    else:
        # Exit 3: an attempt with an unknown outcome has moved it out of this client's reach.
        insist(world.site, *command, final=[3])
    for _ in attempts():
        read_homes(world)
        if model.homes.get(subject) == home:
            return
    world.report(Invariant.WHOLE, "a subject did not move", f"{subject} is in {model.homes.get(subject)}")


def check_feeds_in_receipt(world: World, keys: list[str], receipt: Result) -> None:
    """The way to a receipt that every feed has acknowledged is to run the consumers and repeat the erasure."""
    feeds.check_receipt(world, keys, receipt)
    is_quiet = world.site.restore is None and not any(world.model.in_doubt[key] for key in keys)
    if world.site.consumers and is_quiet and world.chance.random() < 0.25:
        read_homes(world)
        check_reads(world)
        feeds.run_consumers(world, drain=True)
        if (repeated := insist(world.site, *receipt.arguments, final=[15])).exit == 0:
            feeds.check_acknowledged(world, repeated)


def erase_without_receipt(world: World, keys: list[str], step: str, command: tuple[str, ...]) -> None:
    """The keys must be deleted unless their own shards are out. Only the receipt needs every node."""
    needs = to_read(world, *keys) | (reading(world.features.directory) if step == "erase_subject" else NOTHING)
    needs |= reading(*(policy for key in keys for policy in world.model.bound_for.get(key, ())))
    world.model.half_erased.update(world.model.values_of(keys))
    # Exit 3: a creation that the outage left unfinished has given the subject a home that this client may not write.
    home_is_unknown = world.model.policy_of(keys[0]) is None and not available(world, inherited(world, keys))
    refusals = [3] if home_is_unknown and not world.features.write_anywhere else []
    with requires(world, needs, dict.fromkeys(keys)):
        # Exit 15: the keys are deleted, but a node has not started to erase them.
        insist(world.site, *command, final=[15] if available(world, needs) else refusals)
        if available(world, needs):
            world.model.erase(keys, False, step)
        else:
            # The cluster has only accepted the job.
            raise Unavailable(maybe_applied=True)
    if not available(world, needs):
        return leave_unfinished(world, keys, needs) if step == "erase_subject" else None
    with requires(world, RECEIPT):
        world.model.erase(keys, has_complete_receipt(world, insist(world.site, *command, "--wait")), step)


def is_confirmed(world: World, receipt: Result) -> bool:
    """By every node that is running."""
    running = {node.name for node in world.site.cluster.running}
    return bool(receipt.items) and all(node["confirmed"] or node["place"].split("/")[-1] not in running
                                       for item in receipt.items for node in item["nodes"])


def covers_every_home(world: World, keys: list[str], receipt: Result) -> bool:
    """A client erases a key of a subject without a home only from the homes that it may write."""
    has_policy = world.model.policy_of(keys[0]) is not None
    return has_policy or world.features.write_anywhere or receipt.verb == "subject erase"


def erase_without_targets(world: World, command: tuple[str, ...]) -> Result:
    """The nodes must confirm all the same. The command may wait for a target until its timeout."""
    for timeout in ("3s", "10s", "30s"):
        result = persist(world.site, *command, timeout, final=[7, 15])
        if result.exit not in (7, 15) or is_confirmed(world, result):
            return result
    raise no_way_out(result)


def erase(world: World, keys: list[str], step: str, *command: str) -> None:
    site, model, subject = world.site, world.model, subject_of(keys[0])
    if site.recovery and not site.recovery.has_begun:
        return
    if subject is not None and model.has_had_hold and site.expectations.unfilled & set(model.rules.homes):
        return
    command += ("--as-region", writer_region(world, keys[0]))
    if not available(world, RECEIPT | inherited(world, keys)) or model.bound_for.keys() & keys:
        return erase_without_receipt(world, keys, step, command)
    command += ("--wait", "--timeout")
    scans = world.bucket.scans() if world.bucket else set()
    if can_complete_receipts(world):
        result = persist(site, *command, "30s", final=[15])
        if result.exit == 15 and subject is not None and "domctl subject erase" in result.messages:
            # A backup may have the subject in a home that this client may not write. That command uses admin.crt too.
            keys, command = rows_under(subject + "/"), ("subject", "erase", subject, *command[-4:])
        if result.exit == 15:
            result = persist(site, *command, "30s")
    elif lacking_targets(world):
        result = erase_without_targets(world, command)
    else:
        result = persist(site, *command, "2s", final=[7, 15])
        if result.exit == 7:
            result = persist(site, *command, "20s", final=[15])
    if world.bucket:
        world.report_all(world.bucket.check_receipt(scans, result))
    has_rules = model.rules.has_subjects if subject is not None else model.policy_of(keys[0]) is not None
    if result.exit in (0, 15):
        check_targets_in_receipt(world, keys, result)
        check_lost_feeds_in_receipt(world, keys, result)
        model.erase(keys, has_complete_receipt(world, result), step)
        if is_confirmed(world, result) and covers_every_home(world, keys, result):
            model.accept_erasure(keys)
    elif site.state is State.EMPTY and not has_rules:
        model.half_erased.update(model.values_of(keys))
    else:
        raise no_way_out(result)
    if result.exit == 0:
        check_feeds_in_receipt(world, keys, result)


def erase_key(world: World, key: str) -> None:
    erase(world, [key], "erase_key", "key", "erase", key)


def erase_prefix(world: World, prefix: str) -> None:
    close_accounts(world, prefix)
    erase(world, keys_under(prefix), "erase_prefix", "key", "erase", "--prefix", prefix)


def erase_subject(world: World, subject: str) -> None:
    erase(world, rows_under(subject + "/"), "erase_subject", "subject", "erase", subject)


def audit_access(world: World, key: str) -> None:
    """An answer that is called complete has every acknowledged write, also those of lost nodes and clusters."""
    began = time.monotonic()
    result = insist(world.site, "audit", "access", key, "--only", "writes",
                    final=[14, 15] if world.has_damaged_access_log else [15])
    if result.exit == 14:
        return
    # An earlier crash or the loss of a node leaves a gap whatever is out now.
    reasons = {gap["reason"] for item in result.items for gap in item["gaps"]}
    only_earlier_gaps = bool(reasons) and reasons <= {"crash", "decommissioned"}
    if result.exit != 0 and not available(world, ALL_NODES) and not only_earlier_gaps:
        world.site.expectations.check_refusal(result.verb, result.complaint, began)
    puts = sum(record["action"] == "put" for item in result.items for record in item["records"])
    if result.exit == 0 and puts < world.model.logged_writes[key]:
        world.report(Invariant.WHOLE, "an access log with a hole is called complete",
                     f"{key} has {puts} of {world.model.logged_writes[key]} writes")
