"""Transactions that only read, and those with ranges and additions."""
import asyncio

from cluster import Credentials
from driver import Driver
from expect import equal


def has_ranges_and_additions(driver: Driver) -> bool:
    return driver.name.startswith("python")


async def read_only_transaction_does_not_starve(driver: Driver) -> None:
    client, a, b = driver.dub, driver.key("eu", "hot"), driver.key("us", "hot")
    await client.put(b, b"1")
    for reads, attempts in (([("get", a)], 1), ([("get_many", a, a + b"2")], 1), ([("get_many", a, b)], 2),
                            ([("get", a), ("get", b)], 2)):
        reply = await client.ok("transaction", steps=[*reads, ("contend", a, b"1")])
        equal(reply.number("attempts"), attempts)


async def scanning_transaction_does_not_starve(driver: Driver) -> None:
    if not driver.name.startswith("python"):
        return
    client, a, absent = driver.dub, driver.key("us", "scanned"), driver.key("eu", "unscanned")
    day, homeless = driver.key("eu", "busy") + b"/{day}/", driver.key("cust", "homeless") + b"/"
    await client.put(a, b"a")
    await client.put(day + b"1", b"old")
    reply = await client.ok("transaction", steps=[("scan", day), ("contend", day + b"1", b"new")])
    equal((reply.number("attempts"), reply.reads), (1, [b"old"]))
    steps = [("scan", day), ("get_many", a, absent), ("scan", homeless), ("contend", day + b"2", b"added")]
    reply = await client.ok("transaction", steps=steps)
    equal((reply.number("attempts"), reply.reads[-4:]), (2, [b"new", b"added", b"a", None]))

    async def keep_writing(key: bytes) -> None:
        while not reading.done():
            await driver.fra.put(key, b"busy")

    reading = asyncio.ensure_future(client.ok("transaction", steps=steps))
    await asyncio.gather(reading, keep_writing(day + b"3"), keep_writing(day + b"4"))
    equal(reading.result().number("attempts"), 2)


async def read_only_transaction_takes_any_condition(driver: Driver) -> None:
    client, large, small = driver.dub, driver.key("world", "checked-large"), driver.key("world", "checked")
    large_version = (await client.ok("upload", key=large, chunk=bytes(1000), count=1100)).version
    steps = [("expect", large, large_version), ("expect", small, await client.put(small, b"1"))]
    for principal in ("reader", "writer"):
        other = await driver.connect(await Credentials.issue("dub", principal))
        await other.ok("transaction", steps=steps)
        lost = await other.refused("conflict", "transaction", steps=[steps[1], ("expect", large, 0)])
        equal((lost.data("key"), lost.version), (large, large_version))
        await other.refused("access_denied", "transaction", steps=[("expect", driver.key("eu", "checked"), 0)])
        await other.ok("close")


async def ranges_in_transactions(driver: Driver) -> None:
    if not has_ranges_and_additions(driver):
        return
    client, other = driver.dub, driver.key("world", "ranges")
    day, homeless = driver.key("cust", "booked") + b"/day/", driver.key("cust", "homeless") + b"/"
    steps = [("scan", day), ("interfere", day + b"1", b"first"), ("put", day + b"2", b"own"), ("scan", day)]
    await client.ok("transaction", steps=[("scan", day), ("put", day + b"0", b"new")], home="eu")
    reply = await client.ok("transaction", steps=[*steps, ("scan", homeless), ("put", other, b"1")])
    equal((reply.number("attempts"), reply.reads), (2, [b"new", b"first", b"new", b"first", b"own"]))
    reply = await client.ok("transaction", steps=[("scan", day), ("interfere", day + b"3", b"last"), ("get", other)])
    equal((reply.number("attempts"), reply.reads[-2:]), (2, [b"last", b"1"]))
    subject = driver.key("cust", "booked")
    hold = (await client.ok("subject_hold", subject=subject, reason="audit", preserve=1)).version
    await client.refused("held", "transaction", steps=[("delete_prefix", day)])
    await client.ok("subject_release", subject=subject, version=hold)
    await client.ok("transaction", steps=[("delete_prefix", day)])
    equal((await client.ok("transaction", steps=[("scan", day), ("scan", homeless)])).reads, [])
    await client.refused("invalid", "transaction", steps=[("scan", b"cust/")])

    reader = await driver.connect(await Credentials.issue("dub", "reader"))
    await reader.ok("transaction", steps=[("scan", other + b"{1}"), ("get", other)])
    await reader.refused("access_denied", "transaction", steps=[("scan", day)])
    await reader.ok("close")


async def additions_in_transactions(driver: Driver) -> None:
    if not has_ranges_and_additions(driver):
        return
    client, shop = driver.dub, driver.key("cust", "shop") + b"/balance"
    payers = [driver.key("world", f"payer{number}") for number in range(20)]
    await client.ok("transaction", steps=[("add", shop, 0), *(("add", payer, 1) for payer in payers)], home="us")
    await client.ok("watch_open", watch="shop", prefix=shop)
    equal((await client.ok("watch_next", watch="shop")).text("event"), "gap")
    await asyncio.gather(*(client.ok("transaction", steps=[("add", payer, -1, 0), ("add", shop, 1)])
                           for payer in payers))
    refused = await client.refused("out_of_bounds", "transaction", steps=[("add", payers[0], -1, 0), ("add", shop, 1)])
    equal((refused.number("counter"), await client.get(shop)), (0, b"20"))
    seen = [(0, 0)]
    while seen[-1][1] < 20:
        event = await client.ok("watch_next", watch="shop")
        seen.append((event.version, int(event.data("value") or 0)))
    equal(seen, sorted(seen))
    await client.ok("watch_close", watch="shop")

    writer = await driver.connect(await Credentials.issue("dub", "writer"))
    await writer.refused("access_denied", "transaction", steps=[("add", payers[0], 1)])
    await writer.ok("close")


CHECKS = [read_only_transaction_does_not_starve, scanning_transaction_does_not_starve,
          read_only_transaction_takes_any_condition, ranges_in_transactions,
          additions_in_transactions]
