"""Runs the consumers after each step, and compares their indexes with the model and with receipts."""
from typing import Any

import domicile

from administration import insist
from consumer import Consumer
from model import ABSENT, CANARY_SIZE, Model, Value
from needs import META, available, inherited, reading, to_scan
from outage import Needs
from processes import Result, attempts
from rules import NEW_HOME, Regions, keys_under
from violation import Invariant, Violation
from world import State, World

# The prefix and home of each feed. Rebinds take `a` along, and move keys into and out of `plain-1`.
FEEDS = {"home-eu": ("cust/", "home-eu"), "home-us": ("cust/", "home-us"), "plain-1": ("", "plain-1"),
         "a": ("a/", None), "all": ("", None), NEW_HOME: ("cust/", NEW_HOME)}


class FeedLost(Exception):
    pass


def regions_of(model: Model, consumer: Consumer) -> Regions:
    return model.rules.store_in.get(consumer.home or model.policy_of(consumer.prefix) or "", frozenset())


def to_follow(world: World, prefix: str, home: str | None) -> Needs:
    return reading(home) | inherited(world, keys_under(prefix)) if home else to_scan(world, prefix)


def can_create(world: World, prefix: str, home: str | None) -> bool:
    model = world.model
    if home is None:
        is_bound = all(model.rules.write_from.get(policy) for policy in model.rules.bindings.values() if policy)
        return is_bound and (prefix != "" or world.features.read_anywhere)
    if prefix == "cust/":
        return model.rules.has_subjects and home in model.rules.homes
    return home in model.rules.bindings.values()


def create_feed(world: World, name: str, prefix: str, home: str | None) -> None:
    """A client's own feed is tied to its region, so an administrator creates those whose consumer may have to move."""
    consumer = world.site.consumers[name] = Consumer(name, prefix, home, len(world.model.history) - 1)
    if home in world.model.rules.homes:
        world.site.application.native.call(regions_of(world.model, consumer), "feed create", name,
                                           lambda client: client.feed_create(name, prefix, home=home, existing=True))
    else:
        insist(world.site, "feed", "create", name, prefix, "--with-existing", "--consumer", "client:operator",
               *(["--home", home] if home else []))


def delete_feed(world: World, name: str) -> None:
    if consumer := world.site.consumers.pop(name, None):
        consumer.stop()
        world.site.application.native.call(regions_of(world.model, consumer), "feed delete", name,
                                           lambda client: client.feed_delete(name))


def take_batch(world: World, consumer: Consumer, acknowledge: bool = True) -> list[Value]:
    """Returns the values that were delivered."""
    events = world.site.application.native.call(regions_of(world.model, consumer), "feed read", consumer.name,
                                                lambda client: consumer.take_batch(client, acknowledge))
    if events is None:
        raise FeedLost
    shown = [(event.kind, event.key, (event.value or b"")[:6], event.home) for event in events]
    world.site.cluster.note(f"feed {consumer.name}, {acknowledge=}, {consumer.caught_up=}: {shown}")
    values = [world.model.by_canary.get(event.value[:CANARY_SIZE]) for event in events if event.value]
    if None in values or consumer.index.keys() - keys_under(consumer.prefix):
        raise Violation(Invariant.WHOLE, "a feed delivers a foreign row", f"{consumer.name}: {shown}")
    return [value for value in values if value]


def is_put_of(put: domicile.FeedEvent | None, value: Value | None) -> bool:
    if put is None or value is None:
        return put is None and value is None
    same_ttl = (put.expires_at is None) == (value.ttl == "none")
    return same_ttl and put.size == value.size and (put.value is None or put.value == value.data)


def is_elsewhere(model: Model, consumer: Consumer, key: str) -> bool:
    return consumer.home is not None and model.policy_of(key) not in (None, consumer.home)


def wrong_keys(model: Model, consumer: Consumer) -> list[str]:
    return [key for key in keys_under(consumer.prefix)
            if not any(is_put_of(consumer.index.get(key), value)
                       for value in (ABSENT if is_elsewhere(model, consumer, key) else model.permitted(key)))]


def may_lag(model: Model, consumer: Consumer, key: str) -> bool:
    """Reads miss a key a little before its expiry is logged, or its former home has deleted it."""
    put = consumer.index.get(key)
    return put is not None and (put.expires_at is not None or is_elsewhere(model, consumer, key))


def pause(world: World, consumer: Consumer) -> None:
    world.site.cluster.note(f"feed {consumer.name} pauses")


def crash(world: World, consumer: Consumer) -> None:
    consumer.stop()
    take_batch(world, consumer, acknowledge=False)
    consumer.stop()


def resume(world: World, consumer: Consumer) -> None:
    """Reads on with a handle that may be several steps old."""
    for _ in attempts():
        if not (wrong := wrong_keys(world.model, consumer)):
            return
        take_batch(world, consumer)
    raise Violation(Invariant.WHOLE, "a feed's index never equals the store", f"{consumer.name}: {wrong}")


def restart(world: World, consumer: Consumer) -> None:
    """A new handle has read nothing ahead, so it gets no erased value, and knows when it has caught up."""
    model = world.model
    consumer.stop()
    for _ in attempts():
        for value in model.erased.intersection(take_batch(world, consumer)):
            world.report(Invariant.ERASED, "a feed delivers an erased value", f"{consumer.name}: {value}")
        if consumer.caught_up:
            break
    else:
        raise Violation(Invariant.WAY_OUT, "a consumer never catches up", consumer.name)
    if wrong := [key for key in wrong_keys(model, consumer) if not may_lag(model, consumer, key)]:
        raise Violation(Invariant.WHOLE, "a consumer has caught up with a wrong index", f"{consumer.name}: {wrong}")
    resume(world, consumer)
    consumer.drained_at, consumer.may_be_lost = len(model.history) - 1, False


def check_loss(world: World, consumer: Consumer) -> None:
    """No run writes enough or lasts long enough to reach a limit of retention."""
    if not consumer.may_be_lost:
        world.report(Invariant.WHOLE, "a feed is lost without a cause", consumer.name)


def delete_restored_feeds(world: World) -> None:
    """A predecessor's feed comes back with its keys, and must be lost."""
    for feed in insist(world.site, "feed", "list").items:
        if feed["name"] in FEEDS and feed["name"] not in world.site.consumers:
            if feed["state"] == "active":
                world.report(Invariant.WHOLE, "a restored feed is not lost", str(feed))
            # Exit 1: an attempt with an unknown outcome has deleted it.
            insist(world.site, "feed", "delete", feed["name"], final=[1])


def run_consumers(world: World, drain: bool = False) -> None:
    """A lost feed is deleted, and the next call creates it again."""
    if not world.has_level_3 or world.site.state is State.EMPTY:
        return
    for name, (prefix, home) in FEEDS.items():
        if name not in world.site.consumers and can_create(world, prefix, home):
            if available(world, META | to_follow(world, prefix, home)):
                create_feed(world, name, prefix, home)
    for consumer in list(world.site.consumers.values()):
        if not available(world, to_follow(world, consumer.prefix, consumer.home)):
            continue
        action = restart if drain else world.chance.choices((pause, crash, resume, restart), (4, 1, 3, 2))[0]
        try:
            action(world, consumer)
        except FeedLost:
            check_loss(world, consumer)
            delete_feed(world, consumer.name)


def allow_pending_values(world: World, prefix: str) -> None:
    """A rebind takes unacknowledged events along, also those of values that have been overwritten or have expired."""
    model = world.model
    for consumer in world.site.consumers.values():
        for key in keys_under(prefix) if consumer.home is None and prefix.startswith(consumer.prefix) else ():
            expired = {value for value in model.values_of([key]) if value.ttl == "short"}
            model.allow(model.values_between(key, consumer.drained_at) | expired, model.policy_of(key))


def feeds_in(receipt: Result) -> dict[str, dict[str, Any]]:
    return {feed["name"]: feed for item in receipt.items for feed in item.get("feeds", [])}


def check_receipt(world: World, keys: list[str], receipt: Result) -> None:
    """A complete receipt lists each feed whose index still has an erased key, and not as acknowledged."""
    for name, consumer in world.site.consumers.items():
        listed, kept = feeds_in(receipt).get(name), sorted(consumer.index.keys() & keys)
        if listed and listed["lost"]:
            check_loss(world, consumer)
        if kept and (listed is None or listed["acknowledged"]):
            world.report(Invariant.ERASED, f"a receipt {'clears' if listed else 'omits'} a feed that has the name",
                         f"{name} has {kept} after {receipt}")


def check_acknowledged(world: World, receipt: Result) -> None:
    """For a receipt that was made after every consumer had caught up."""
    for name, listed in feeds_in(receipt).items():
        if not listed["acknowledged"]:
            world.report(Invariant.WAY_OUT, "a receipt waits for a consumer that has caught up", f"{name}: {listed}")
