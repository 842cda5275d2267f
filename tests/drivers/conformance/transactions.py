"""Transactions that only read, and those with ranges and additions."""
import asyncio

from adapter import Client
from cluster import PLACES
from driver import Driver
from expect import equal, require

Step = tuple[object, ...]
INT64_MIN, INT64_MAX = -2**63, 2**63 - 1


def scan(prefix: bytes, start: bytes = b"", end: bytes = b"", limit: int = 0, reverse: bool = False,
         keys_only: bool = False, action: str = "scan") -> Step:
    """The bounds are given without the prefix."""
    return action, prefix, start and prefix + start, end and prefix + end, limit, reverse, keys_only


def delete_prefix(prefix: bytes, start: bytes = b"", end: bytes = b"", limit: int = 0, reverse: bool = False) -> Step:
    return scan(prefix, start, end, limit, reverse, action="delete_prefix")


def tag_of(driver: Driver, name: str) -> bytes:
    return f"world/{{{driver.name}-{name}}}/".encode()


async def reads_of(client: Client, prefix: bytes, *steps: Step) -> str:
    """What the transaction read, without the prefix and separated by spaces."""
    reply = await client.ok("transaction", steps=list(steps))
    return " ".join((read or b"-").removeprefix(prefix).decode() for read in reply.reads)


async def read_only_transaction_does_not_starve(driver: Driver) -> None:
    client, a, b = driver.dub, driver.key("eu", "hot"), driver.key("us", "hot")
    await client.put(b, b"1")
    for reads, attempts in (([("get", a)], 1), ([("get_many", a, a + b"2")], 1), ([("get_many", a, b)], 2),
                            ([("get", a), ("get", b)], 2)):
        reply = await client.ok("transaction", steps=[*reads, ("contend", a, b"1")])
        equal(reply.number("attempts"), attempts)


async def scanning_transaction_does_not_starve(driver: Driver) -> None:
    client, a, absent = driver.dub, driver.key("us", "scanned"), driver.key("eu", "unscanned")
    day, homeless = driver.key("eu", "busy") + b"/{day}/", driver.key("cust", "homeless") + b"/"
    await client.put(a, b"a")
    await client.put(day + b"1", b"old")
    reply = await client.ok("transaction", steps=[scan(day), scan(day, b"2", b"1"), ("contend", day + b"1", b"new")])
    equal((reply.number("attempts"), reply.reads), (1, [day + b"1=old"]))
    steps = [scan(day), ("get_many", a, absent), scan(homeless), scan(day, limit=1, keys_only=True),
             ("contend", day + b"2", b"added")]
    reply = await client.ok("transaction", steps=steps)
    equal((reply.number("attempts"), reply.reads), (2, [day + b"1=new", day + b"2=added", b"a", None, day + b"1="]))

    async def keep_writing(key: bytes) -> None:
        while not reading.done():
            await driver.fra.put(key, b"busy")

    reading = asyncio.ensure_future(client.ok("transaction", steps=steps))
    await asyncio.gather(reading, keep_writing(day + b"3"), keep_writing(day + b"4"))
    equal(reading.result().number("attempts"), 2)


async def transaction_with_conditions_does_not_starve(driver: Driver) -> None:
    client, tag = driver.dub, tag_of(driver, "conditional")
    hot, large, absent, changed = tag + b"hot", *(driver.key("us", name) for name in ("huge", "unset", "changed"))
    version = (await client.ok("upload", key=large, chunk=bytes(1000), count=1100)).version
    contend = ("contend", hot, b"1")
    for read in (("get", hot), scan(tag)):
        for conditions in ([(large, version)], [(absent, 0)], [(large, version), (absent, 0)]):
            steps = [read, *(("expect", *condition) for condition in conditions), contend]
            equal((steps, (await client.ok("transaction", steps=steps)).number("attempts")), (steps, 2))
        # A condition that does not hold is reported, and not the busy key.
        current = await client.put(changed, b"1")
        for key, wrong, right in ((large, version + 1, version), (changed, 0, current)):
            lost = await client.refused("conflict", "transaction", steps=[read, ("expect", key, wrong), contend])
            equal((lost.data("key"), lost.version), (key, right))
            require(lost.number("attempts") <= 3, str(lost))
    # The snapshot cannot hold this value, so it leaves the key out.
    lost = await client.refused("conflict", "transaction", steps=[("get", hot), ("expect", large, 0)])
    equal((lost.data("key"), lost.version), (large, version))


async def transaction_whose_reads_differ_runs_again(driver: Driver) -> None:
    client, tag = driver.dub, tag_of(driver, "repeated")
    key = tag + b"k"
    for first, seen in ((scan(tag), "k=new"), (("get", key), "new")):
        for last in ([], [("put", driver.key("world", "repeated"), b"")]):
            await client.put(key, b"old")
            equal(await reads_of(client, tag, first, ("interfere", key, b"new"), scan(tag), *last), f"{seen} k=new")
    equal(await reads_of(client, tag, ("get", key), ("interfere", key, b"newer"), ("get", key)), "new new")


async def read_only_transaction_takes_any_condition(driver: Driver) -> None:
    client, large, small = driver.dub, driver.key("world", "checked-large"), driver.key("world", "checked")
    large_version = (await client.ok("upload", key=large, chunk=bytes(1000), count=1100)).version
    steps = [("expect", large, large_version), ("expect", small, await client.put(small, b"1"))]
    for principal in ("reader", "writer"):
        other = await driver.connect_as(principal)
        await other.ok("transaction", steps=steps)
        lost = await other.refused("conflict", "transaction", steps=[steps[1], ("expect", large, 0)])
        equal((lost.data("key"), lost.version), (large, large_version))
        await other.refused("access_denied", "transaction", steps=[("expect", driver.key("eu", "checked"), 0)])
        await other.ok("close")


async def transactions_scan_ranges(driver: Driver) -> None:
    client, tag = driver.dub, tag_of(driver, "scanned")
    await client.ok("transaction", steps=[("put", tag + name, b"1") for name in (b"a", b"c", b"e", b"g")])
    for step, wanted in ((scan(tag), "a=1 c=1 e=1 g=1"), (scan(tag, reverse=True), "g=1 e=1 c=1 a=1"),
                         (scan(tag, limit=2), "a=1 c=1"), (scan(tag, limit=1, reverse=True), "g=1"),
                         (scan(tag, b"c", b"g"), "c=1 e=1"), (scan(tag, b"c", b"g", reverse=True), "e=1 c=1"),
                         (scan(tag, b"g", b"c"), ""), (scan(tag, b"d", keys_only=True), "e= g=")):
        equal(await reads_of(client, tag, step), wanted)
    own: list[Step] = [("delete", tag + b"a"), ("put", tag + b"b", b""), ("add", tag + b"c", 2),
                       ("add", tag + b"d", -1), ("keep", tag + b"g", b"own"), ("put", tag[:-1], b"outside")]
    equal(await reads_of(client, tag, *own, scan(tag, limit=3), scan(tag, limit=2, reverse=True)),
          "b= c=3 d=-1 g=own e=1")
    equal(await reads_of(client, tag, delete_prefix(tag, b"c", b"g", 2, reverse=True)), "2")
    equal(await reads_of(client, tag, delete_prefix(tag, b"g", b"c")), "0")
    equal(await reads_of(client, tag, scan(tag)), "b= c=3 g=own")
    equal(await reads_of(client, tag, delete_prefix(tag), ("put", tag + b"c", b"again")), "3")
    equal(await reads_of(client, tag, scan(tag)), "c=again")
    equal(await reads_of(client, tag, delete_prefix(tag), ("delete", tag + b"c"), *[("add", tag + b"n", 1)] * 2), "1")


async def phantoms_fail_transactions(driver: Driver) -> None:
    client, other = driver.dub, driver.key("world", "ranges")
    day, homeless = driver.key("cust", "booked") + b"/day/", driver.key("cust", "homeless") + b"/"
    await client.ok("transaction", steps=[scan(day), ("put", day + b"b", b""), ("put", day + b"f", b"")], home="eu")
    write, read = ("put", other, b"1"), ("get", other)
    # Each change stays, and only one within what was read causes a second run.
    for step, changed, last, attempts in ((scan(day), b"d", write, 2), (scan(day), b"e", read, 2),
                                          (scan(day, keys_only=True), b"b", write, 2),
                                          (scan(day, limit=1), b"c", write, 1), (scan(day, limit=1), b"a", write, 2),
                                          (scan(day, limit=2, reverse=True), b"d", write, 1),
                                          (scan(day, b"g", b"j"), b"j", write, 1),
                                          (scan(day, b"g", b"j"), b"g", write, 2)):
        reply = await client.ok("transaction", steps=[step, ("interfere", day + changed, b"1"), last])
        equal((step, changed, reply.number("attempts")), (step, changed, attempts))
    steps = [scan(homeless), scan(day, b"x"), ("interfere", day + b"x", b"1")]
    reply = await client.ok("transaction", steps=steps)
    equal((reply.number("attempts"), reply.reads), (2, [day + b"x=1"]))


async def ranges_in_transactions_are_refused(driver: Driver) -> None:
    client, tag, subject = driver.dub, tag_of(driver, "refused"), driver.key("cust", "preserved")
    for wide in (b"", b"cust/", subject, b"world/", b"world/{open"):
        for step in (scan(wide), delete_prefix(wide)):
            refused = await client.refused("invalid", "transaction", steps=[step])
            require("within one subject" in refused.message, str(refused))
    await client.refused("too_large", "transaction", steps=[scan(tag + b"%d" % number) for number in range(101)])
    await client.put(subject + b"/k", b"1", home="eu")
    await client.refused("residency_refused", "transaction", steps=[scan(subject + b"/")], read_for=PLACES["nyc"])
    hold = (await driver.peer.dub.ok("subject_hold", subject=subject, reason="audit", preserve=1)).version
    await client.refused("held", "transaction", steps=[delete_prefix(subject + b"/")])
    await driver.peer.dub.ok("subject_release", subject=subject, version=hold)

    await client.put(tag + b"k", b"1")
    reader, writer = [await driver.connect_as(principal) for principal in ("reader", "writer")]
    equal(await reads_of(reader, tag, scan(tag, end=b"k"), scan(tag, b"k")), "k=1")
    await reader.refused("access_denied", "transaction", steps=[scan(subject + b"/")])
    for other in (reader, writer):
        await other.refused("access_denied", "transaction", steps=[delete_prefix(tag)])
        await other.refused("access_denied", "transaction", steps=[("add", tag + b"k", 1)])
        await other.ok("close")


async def additions_in_transactions(driver: Driver) -> None:
    client, watcher, shop = driver.dub, driver.peer.dub, driver.key("cust", "shop") + b"/balance"
    payers, watch = [driver.key("world", f"payer{number}") for number in range(20)], f"shop-{driver.name}"
    await client.ok("transaction", steps=[("add", shop, 0), *(("add", payer, 1) for payer in payers)], home="us")
    await watcher.ok("watch_open", watch=watch, prefix=shop)
    equal((await watcher.ok("watch_next", watch=watch)).text("event"), "gap")
    payments = [[("add", payer, -1, 0, INT64_MAX), ("add", shop, 1)] for payer in payers]
    replies = await asyncio.gather(*(client.ok("transaction", steps=steps) for steps in payments))
    equal({reply.number("attempts") for reply in replies}, {1})
    refused = await client.refused("out_of_bounds", "transaction", steps=payments[0])
    equal((refused.data("key"), refused.number("counter"), await client.get(shop)), (payers[0], 0, b"20"))
    seen = [(0, 0)]
    while seen[-1][1] < 20:
        event = await watcher.ok("watch_next", watch=watch)
        seen.append((event.version, int(event.data("value") or 0)))
    equal(seen, sorted(seen))
    await watcher.ok("watch_close", watch=watch)


async def transactions_add_within_bounds(driver: Driver) -> None:
    client, key, other = driver.dub, driver.key("world", "bounded"), driver.key("us", "unwritten")

    async def refused(*numbers: int) -> int:
        steps = [("put", other, b"1"), ("add", key, *numbers)]
        return (await client.refused("out_of_bounds", "transaction", steps=steps)).number("counter")

    equal(await refused(6, 0, 5), 0)
    await client.ok("transaction", steps=[("add", key, 5, 0, 5), ("add", key, -2, 3, 5)])
    equal([await refused(-4, 0, 5), await refused(INT64_MAX)], [3, 3])
    await client.ok("transaction", steps=[("add", key, INT64_MAX - 4)])
    await client.ok("transaction", steps=[("add", key, 1)])
    equal((await refused(1), await refused(-1, INT64_MAX, INT64_MAX)), (INT64_MAX, INT64_MAX))
    await client.ok("transaction", steps=[("add", key, INT64_MIN, -1, -1)])
    equal((await refused(INT64_MIN), await client.get(key)), (-1, b"-1"))
    for steps in ([("add", key, 1, 1, 0)], [("put", key, b"1"), ("add", key, 1)], [("add", key, 1), ("delete", key)]):
        await client.refused("invalid", "transaction", steps=steps)
    await client.put(key, b"1.0")
    tag = tag_of(driver, "text")
    await client.put(tag + b"b", b"text")
    first: list[Step] = [("put", other, b"1"), ("add", tag + b"a", 1)]
    for blamed, last in ((key, [("add", key, 1)]), (tag + b"b", [("add", tag + b"b", 1), scan(tag)])):
        lost = await client.refused("invalid", "transaction", steps=[*first, *last])
        equal(lost.data("key"), blamed)
        require(blamed.decode() not in lost.message, str(lost))
    equal(await client.get(other), None)


async def transactions_read_their_additions(driver: Driver) -> None:
    client, tag = driver.dub, tag_of(driver, "summed")
    key, large = tag + b"n", 2**53 + 1
    equal(await reads_of(client, tag, ("add", key, large), ("get", key), ("add", key, -2), ("get_many", key, tag)),
          f"{large} {large - 2} -")
    equal(await reads_of(client, tag, ("add", key, 4), ("get", key), delete_prefix(tag, b"o")), f"{large + 2} 0")
    equal(await reads_of(client, tag, ("put", tag + b"o", b""), delete_prefix(tag), scan(tag), ("get", key)), "2 -")
    await client.put(key, b"+1")
    refused = await client.refused("invalid", "transaction", steps=[("add", key, 1), ("get", key), ("throw",)])
    equal(refused.data("key"), key)


# HTTP runs these too.
SHARED_CHECKS = [transactions_scan_ranges, phantoms_fail_transactions, ranges_in_transactions_are_refused,
                 additions_in_transactions, transactions_add_within_bounds]
CHECKS = [read_only_transaction_does_not_starve, scanning_transaction_does_not_starve,
          transaction_with_conditions_does_not_starve, transaction_whose_reads_differ_runs_again,
          read_only_transaction_takes_any_condition, *SHARED_CHECKS, transactions_read_their_additions]
