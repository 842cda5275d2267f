"""The errors that need an outage. Above all, each must say truthfully whether a write may have been applied."""
import asyncio

import cluster
from adapter import UNAVAILABLE, Client, Request
from api import token_of
from cluster import PLACES, Credentials
from driver import Driver, connect_options, each
from expect import equal, require, until


async def wait_for_value(client: Client, key: bytes, value: bytes) -> None:
    async for _ in until(f"{key!r} to be {value!r}"):
        if await client.get(key) == value:
            break


async def replies_are_lost(drivers: list[Driver]) -> None:
    """Clients in dub get no replies from the only node with their keys. One in fra sees their writes arrive."""
    clients: dict[Driver, Client] = {}

    async def connect(driver: Driver) -> None:
        clients[driver] = await driver.connect(Credentials("dub"))
        await clients[driver].put(driver.key("eu", "connected"), b"1")

    async def write(driver: Driver) -> None:
        client = clients[driver]
        cancelled, closed, late = (driver.key("eu", name) for name in ("cancelled", "closed", "late"))
        puts = {key: client.start("put", key=key, value=b"1") for key in (cancelled, closed)}
        read = client.start("get", key=late)
        commit, timed_read = await asyncio.gather(
            client.call("transaction", steps=[("put", late, b"1")], timeout_ms=1000),
            client.call("get", key=late, timeout_ms=1000))
        timed_read.failed("timed_out", "cannot_connect")  # The latter once it has given up the silent connection.
        for key in puts:
            await wait_for_value(driver.fra, key, b"1")
        if await driver.fra.get(late) is not None:  # A starved client can run out of time before it sends.
            equal(commit.failed("unknown_outcome", maybe_applied=True).number("attempts"), 1)
        if driver.can_cancel:
            (await driver.adapter.cancel(read)).failed("cancelled")
            (await driver.adapter.cancel(puts[cancelled])).failed("cancelled", "unknown_outcome", maybe_applied=True)
        await client.ok("close")
        (await puts[closed].reply()).failed("closed", maybe_applied=True)

    await each(drivers, connect)
    async with cluster.replies_held("dub"):
        await each(drivers, write)


async def node_is_unreachable(drivers: list[Driver]) -> None:
    """Clients in dub cannot connect to the only node with their keys, so no write leaves them."""
    only_dub = connect_options(Credentials("dub")) | {"endpoints": cluster.endpoint("dub", "dub")}
    waiting: dict[Driver, tuple[Client, Request]] = {}

    async def during(driver: Driver) -> None:
        patient, key = Client(driver.adapter), driver.key("eu", "unsent")
        waiting[driver] = patient, patient.start("connect", **only_dub, wait=True)
        await Client(driver.adapter).refused("cannot_connect", "connect", **only_dub)
        client = await driver.connect(Credentials("dub"))
        # Until its first dial has failed, the client queues writes on that connection and counts them as sent.
        async for timeout_ms in until("a write that certainly fails"):
            reply = await client.call("put", key=key, value=b"1", timeout_ms=timeout_ms)
            if reply.status != "unknown_outcome":
                break
        reply.failed(*UNAVAILABLE)
        put = client.start("put", key=key, value=b"2")
        (await client.call("get", key=key, timeout_ms=300)).failed(*UNAVAILABLE)
        if driver.can_cancel:
            (await driver.adapter.cancel(put)).failed("cancelled")
        await client.ok("close")

    async def afterwards(driver: Driver) -> None:
        patient, connect = waiting[driver]
        (await connect.reply()).succeeded()
        equal(await patient.get(driver.key("eu", "unsent")), None)
        await patient.ok("close")

    async with cluster.links_cut(("dub", "dub")):
        await each(drivers, during)
    await each(drivers, afterwards)


async def prepare_for_isolation(driver: Driver, region: str) -> None:
    """Waits until the region's replica has caught up, as it may not have after a restart."""
    key = driver.key("world", "stale")
    await driver.dub.put(key, b"old")
    async for _ in until(f"a strong read from the replica in {region}"):
        # An older client may prefer another node, by round-trip times that it measured on a busy machine.
        client = await driver.connect(Credentials(region), endpoints=cluster.endpoint(region, region))
        entry = await client.ok("get_entry", key=key)
        await client.ok("close")
        if entry.text("served_by") == cluster.node_place(region):
            break


async def read_levels_differ_in_isolation(driver: Driver, region: str) -> None:
    inside, outside = driver.clients[region], driver.peer.clients[min(PLACES.keys() - {region})]
    key = driver.key("world", "stale")
    await outside.ok("session_new", session="outside")
    await outside.put(key, b"new", session="outside")
    await inside.ok("session_new", session="inside", token=await token_of(outside, "outside"))
    for level in ({"read": "nearest"}, {"read": "bounded", "staleness_max_ms": 3_000_000}):
        entry = await inside.ok("get_entry", key=key, **level)
        equal((entry.data("value"), entry.text("served_by")), (b"old", cluster.node_place(region)))
        require(entry.number("staleness_ms") > 0, f"no staleness: {entry}")
    for level in ({}, {"read": "session", "session": "inside"}, {"read": "bounded", "staleness_max_ms": 1}):
        (await inside.call("get", key=key, timeout_ms=200, **level)).failed(*UNAVAILABLE)
    async for timeout_ms in until("the isolated node to report that it has no quorum"):
        reply = await inside.call("put", key=driver.key("world", "isolated"), value=b"1", timeout_ms=timeout_ms)
        if reply.status == "quorum_unavailable" or reply.status not in (*UNAVAILABLE, "unknown_outcome"):
            break
    reply.failed("quorum_unavailable")


async def incomplete_receipt_comes_with_its_error(driver: Driver) -> None:
    """For when a node is down."""
    key = driver.key("world", "half-erased")
    await driver.dub.put(key, b"1")
    async for timeout_ms in until("an erasure that gets as far as a receipt"):
        reply = await driver.dub.call("erase", key=key, timeout_ms=4 * timeout_ms)
        if reply.fields.get("receipt"):
            break
    reply.failed("unknown_outcome", maybe_applied=True)
    await cluster.verify_receipt(reply.data("receipt"), key, complete=False)
