"""What every driver must do on a healthy cluster. The checks run in order, each on all drivers at once."""
import asyncio
import hashlib
import json
import random
import time
from collections.abc import Awaitable, Callable

from adapter import UNAVAILABLE, Client, decode
from cluster import PLACES, Credentials, domctl, node_place, verify_receipt
from driver import TIMEOUTS, Driver, connect_options
from expect import equal, require, until

Check = Callable[[Driver], Awaitable[None]]
CHECKS: list[Check] = []
SKIPPED_PAUSE_MAX_MS = 250
HOUR_MS = 3_600_000
MIB = 1 << 20


def check(function: Check) -> Check:
    CHECKS.append(function)
    return function


async def scan(client: Client, prefix: bytes, **options: object) -> list[tuple[bytes | None, bytes | None, int]]:
    rows = (await client.ok("scan", prefix=prefix, **options)).items("rows")
    return [(decode(key), decode(value), int(version)) for key, value, version in rows]


async def token_of(client: Client, session: str) -> bytes | None:
    return (await client.ok("session_token", session=session)).data("token")


async def check_receipt(client: Client, name: bytes, operation: str, **fields: object) -> None:
    await verify_receipt((await client.ok(operation, **fields)).data("receipt"), name)


async def subject_state(client: Client, operation: str, subject: bytes) -> tuple[str, str]:
    reply = await client.ok(operation, subject=subject)
    return reply.text("state"), reply.fields.get("home", "")


@check
async def connecting(driver: Driver) -> None:
    key, from_environment = driver.key("eu", "connect"), Client(driver.adapter)
    await from_environment.ok("connect", **TIMEOUTS)
    await from_environment.put(key, b"1")
    from_text = await driver.connect(Credentials("fra"), as_text=True, region="fra")
    equal(await from_text.get(key), b"1")
    for client in (from_environment, from_text):
        await client.ok("close")
        await client.ok("close")
        (await client.call("get", key=key)).failed("closed")
    options = connect_options(Credentials("fra"), as_text=True)
    for wrong in ({"region": "nyc"}, {"cert_pem": b"not PEM"}):
        (await Client(driver.adapter).call("connect", **options | wrong)).failed("invalid", "cannot_connect")


@check
async def failed_renewal_keeps_the_credentials(driver: Driver) -> None:
    client, own = await driver.connect(Credentials("dub"), as_text=True), Credentials("dub").pem()
    for wrong in (Credentials("nyc").pem(), own | {"key_pem": b"not PEM"}):
        (await client.call("renew", **wrong)).failed("invalid", "cannot_connect")
    await client.put(driver.key("eu", "renew"), b"1")
    await client.ok("renew", **own)
    await client.ok("close")


@check
async def values_pass_between_languages(driver: Driver) -> None:
    key = (driver.key("world", "bytes") + bytes(range(256))).ljust(4096, b"\xff")
    equal(await driver.dub.get(key), None)
    equal((await driver.dub.ok("get_entry", key=key)).data("value"), None)
    for value in (bytes(range(256)), random.randbytes(MIB), b""):
        version = await driver.dub.put(key, value)
        equal(await driver.peer.nyc.get(key), value)
    entry = await driver.peer.nyc.ok("get_entry", key=key)
    equal((entry.data("value"), entry.version, entry.number("expires_at_ms")), (b"", version, 0))
    for existed in (1, 0):
        equal((await driver.dub.ok("delete", key=key)).number("existed"), existed)
    equal(await driver.peer.nyc.get(key), None)


@check
async def bad_requests(driver: Driver) -> None:
    client, key = driver.dub, driver.key("eu", "bad")
    await client.refused("too_large", "put", key=key.ljust(4097, b"k"), value=b"1")
    await client.refused("too_large", "put", key=key, value=bytes(MIB + 1))
    await client.refused("invalid", "get", key=b"")
    await client.refused("invalid", "get", key=key, read="session")
    await client.refused("invalid", "get", key=key, read="bounded")
    await client.refused("invalid", "get", key=key, timeout_ms=2**32 + 60_000)
    await client.refused("invalid", "put", key=key, value=b"1", ttl_ms=HOUR_MS, expires_at_ms=2**42)
    equal(await client.get(key), None)


@check
async def compare_and_set(driver: Driver) -> None:
    client, key = driver.dub, driver.key("world", "cas")
    equal((await client.refused("conflict", "cas", key=key, version=1, value=b"x")).version, 0)
    version = (await client.ok("cas", key=key, version=0, value=b"1")).version
    equal(int((await domctl("key", "get", key.decode()))[0]["version"]), version)
    # A double would lose the lowest bit, and a signed integer the highest.
    for wrong in (0, version ^ 1, version ^ 2**63):
        equal((await client.refused("conflict", "cas", key=key, version=wrong, value=b"x")).version, version)
    require((await driver.peer.fra.ok("cas", key=key, version=version, value=b"2")).version > version, "old version")
    equal(await client.get(key), b"2")


@check
async def expiry(driver: Driver) -> None:
    client, key = driver.dub, driver.key("cache", "ttl")

    async def expires_at_ms() -> int:
        return (await client.ok("get_entry", key=key)).number("expires_at_ms")

    # The first is the policy's TTL, and the second needs more than 32 bits.
    for options, ttl_ms in (({}, 24 * HOUR_MS), ({"ttl_ms": 2000 * HOUR_MS}, 2000 * HOUR_MS)):
        written_ms = (await client.put(key, b"1", **options) >> 12) // 1000
        found_ms = await expires_at_ms() - written_ms
        require(abs(found_ms - ttl_ms) <= 1, f"a TTL of {ttl_ms} ms became {found_ms} ms")
    version = await client.put(key, b"1", ttl_ms="none")
    equal(await expires_at_ms(), 0)
    later_ms = int(time.time()) * 1000 + HOUR_MS + 123
    await client.ok("cas", key=key, version=version, value=b"1", expires_at_ms=later_ms)
    equal(await expires_at_ms(), later_ms)
    await client.ok("transaction", steps=[("put", key, b"1")], expires_at_ms=later_ms + 1)
    equal(await expires_at_ms(), later_ms + 1)
    await client.put(key, b"1", ttl_ms=1)
    async for _ in until("the key to expire"):
        if await client.get(key) is None:
            break


def reads_of(key: bytes) -> list[tuple[str, dict[str, object]]]:
    return [("get", {"key": key}), ("get_entry", {"key": key}), ("get_many", {"keys": [key]}),
            ("scan", {"prefix": key}), ("download", {"key": key}), ("transaction", {"steps": [("get", key)]})]


def writes_of(key: bytes) -> list[tuple[str, dict[str, object]]]:
    return [("put", {"key": key, "value": b"x"}), ("cas", {"key": key, "version": 0, "value": b"x"}),
            ("delete", {"key": key}), ("upload", {"key": key, "chunk": b"x", "count": 1}),
            ("transaction", {"steps": [("put", key, b"x")]})]


@check
async def residency(driver: Driver) -> None:
    key = driver.key("eu", "resident")
    await driver.fra.put(key, b"1", policy="eu", written_for=PLACES["dub"])
    for operation, fields in reads_of(key) + writes_of(key):
        refusal = await driver.nyc.refused("residency_refused", operation, **fields)
        require("eu" in refusal.message, f"the policy is not named: {refusal}")
        await driver.fra.refused("policy_mismatch", operation, **fields, policy="us")
    for operation, fields in writes_of(key):
        await driver.fra.refused("residency_refused", operation, **fields, written_for=PLACES["nyc"])
    await driver.fra.refused("residency_refused", "get", key=key, read_for=PLACES["nyc"])
    await driver.fra.refused("residency_refused", "put", key=b"unbound", value=b"x")
    await driver.nyc.refused("residency_refused", "erase", key=key)
    await driver.nyc.ok("watch_open", watch="abroad", prefix=key)
    await driver.nyc.refused("residency_refused", "watch_next", watch="abroad")
    equal(await driver.fra.get(key, read_for=PLACES["dub"]), b"1")
    # The node logs refusals too, so this shows that those requests never reached it.
    async for _ in until("the read in the access log"):
        records = (await domctl("audit", "access", key.decode(), exits=(0, 15)))[0]["records"]
        if any(record["action"] == "get" for record in records):
            break
    equal({(record["principal"], record["outcome"]) for record in records}, {("client:demo@fra", "ok")})


@check
async def access_control(driver: Driver) -> None:
    reader = await driver.connect(await Credentials.issue("dub", "reader"))
    key = driver.key("world", "access")
    await driver.dub.put(key, b"1")
    for operation, fields in reads_of(key):
        await reader.ok(operation, **fields)
    for operation, fields in writes_of(key) + reads_of(driver.key("eu", "access")):
        refusal = await reader.refused("access_denied", operation, **fields)
        require("reader" in refusal.message, f"the principal is not named: {refusal}")
    equal((await reader.ok("transaction", steps=[("get", key), ("get", key + b"2")])).reads, [b"1", None])
    await reader.ok("close")


@check
async def rate_limit(driver: Driver) -> None:
    client = await driver.connect(await Credentials.issue("dub", "limited"))
    async for timeout_ms in until("a request over the rate limit"):
        replies = await asyncio.gather(*(client.call("get", key=b"eu/none", timeout_ms=timeout_ms) for _ in range(8)))
        if "busy" in [reply.failed(*UNAVAILABLE).status for reply in replies if reply.status != "ok"]:
            break
    await client.ok("close")


@check
async def read_levels_and_serving_node(driver: Driver) -> None:
    for binding, region in (("eu", "dub"), ("us", "nyc")):
        key = driver.key(binding, "served")
        await driver.fra.put(key, b"1", traceparent=f"00-{'1' * 32}-{'2' * 16}-01")
        await driver.fra.put(key, b"1", traceparent="00-malformed")
        entry = await driver.fra.ok("get_entry", key=key, read="strong")
        equal((entry.text("served_by"), entry.number("staleness_ms")), (node_place(region), 0))
        for level in ({"read": "nearest"}, {"read": "bounded", "staleness_max_ms": HOUR_MS}):
            entry = await driver.fra.ok("get_entry", key=key, **level)
            equal((entry.data("value"), entry.text("served_by")), (b"1", node_place(region)))


@check
async def session_tokens_pass_between_languages(driver: Driver) -> None:
    writer, reader, key = driver.dub, driver.peer.nyc, driver.key("world", "session")
    await writer.ok("session_new", session="own")
    fresh = await token_of(writer, "own")
    await writer.put(key, b"1", session="own")
    first = await token_of(writer, "own")
    require(first != fresh, "a write does not advance its session")
    await reader.ok("session_new", session="taken", token=first)
    equal(await token_of(reader, "taken"), first)
    await writer.ok("transaction", steps=[("put", key, b"2")], session="own")
    second = await token_of(writer, "own")
    require(second != first, "a transaction does not advance its session")
    for token in (second, first):
        await reader.ok("session_merge", session="taken", token=token)
    await reader.refused("invalid", "session_merge", session="taken", token=b"not a token")
    await reader.refused("invalid", "session_new", session="bad", token=b"not a token")
    equal(await token_of(reader, "taken"), second)
    equal(await reader.get(key, read="session", session="taken"), b"2")


@check
async def many_calls_and_rows(driver: Driver) -> None:
    client, prefix = await driver.connect(Credentials("dub"), in_flight_max=8), driver.key("world", "rows/")
    keys = [prefix + bytes([5 * number]) for number in range(50)]
    started = (await client.ok("stats")).number("calls_started")
    versions = await asyncio.gather(*(client.put(key, key[::-1]) for key in keys))
    require((await client.ok("stats")).number("calls_started") >= started + len(keys), "calls are not counted")
    equal(await asyncio.gather(*map(client.get, keys)), [key[::-1] for key in keys])
    rows = [(key, key[::-1], version) for key, version in zip(keys, versions)]
    equal(await scan(client, prefix), rows)
    equal(await scan(client, prefix, page_size=7), rows)
    equal(await scan(client, prefix, page_size=7, after=keys[9], take=10), rows[10:20])
    equal(await scan(client, prefix + b"none"), [])
    empty = driver.key("us", "empty")
    version = await client.put(empty, b"")
    found = (await client.ok("get_many", keys=[keys[9], prefix, empty, keys[0]])).items("rows")
    equal([(decode(value), int(at)) for value, at in found], [rows[9][1:], (None, 0), (b"", version), rows[0][1:]])
    await client.ok("close")


@check
async def transaction_is_atomic(driver: Driver) -> None:
    client, (a, b, c) = driver.dub, (driver.key(binding, "atomic") for binding in ("eu", "us", "world"))
    version = await client.put(c, b"old")
    reply = await client.ok("transaction", steps=[
        ("expect", c, version), ("get", a), ("put", a, b"1"), ("append", a, b"2"), ("put", b, b"3"), ("delete", c),
        ("get", c), ("get_many", a, b, c)])
    equal((reply.number("attempts"), reply.reads), (1, [None, b"1", None, b"12", b"3", None]))
    reply = await client.call("transaction", steps=[("put", a, b"x"), ("delete", b), ("throw",)])
    equal((reply.status, reply.number("attempts")), ("exception", 1))
    reply = await driver.nyc.refused("residency_refused", "transaction", steps=[("put", b, b"x"), ("put", a, b"x")])
    equal(reply.number("attempts"), 1)
    version = (await client.ok("get_entry", key=a)).version
    rows = (await driver.peer.fra.ok("get_many", keys=[a, b, c])).items("rows")
    equal([(decode(value), int(at)) for value, at in rows], [(b"12", version), (b"3", version), (None, 0)])


@check
async def transaction_reruns_after_a_conflict(driver: Driver) -> None:
    client, a, b = driver.dub, driver.key("eu", "rerun"), driver.key("us", "rerun")
    for steps, reads in (
        ([("get", a), ("interfere", a, b"1"), ("get", b)], [b"1", None]),  # Read-only.
        ([("get_many", a, b), ("interfere", b, b"2"), ("put", a, b"3")], [b"1", b"2"]),  # A key that is only read.
        ([("get", a), ("interfere", a, b"4"), ("append", a, b"5")], [b"4", b"4"]),
    ):
        reply = await client.ok("transaction", steps=steps)
        equal((reply.number("attempts"), reply.reads), (2, reads))
    reply = await client.call("transaction", steps=[("get", a), ("interfere", a, b"6"), ("get", a), ("throw",)])
    equal(reply.reads, [b"45", b"45"])


@check
async def transaction_gives_up(driver: Driver) -> None:
    client, key = driver.dub, driver.key("eu", "hopeless")
    version = await client.put(key, b"1")
    async for timeout_ms in until("a transaction that ends with its conflict"):
        reply = await client.call("transaction", steps=[("expect", key, 0), ("put", key, b"x")], timeout_ms=timeout_ms)
        if reply.status not in (*UNAVAILABLE, "unknown_outcome"):  # The time ran out during a commit.
            break
    equal((reply.failed("conflict").data("key"), reply.version), (key, version))


@check
async def transaction_conflicts_until_its_timeout(driver: Driver) -> None:
    client, key, unwritten = driver.dub, driver.key("eu", "contended"), driver.key("eu", "unwritten")
    steps = [("get", key), ("contend", key, b"1"), ("put", unwritten, b"x")]
    async for timeout_ms in until("a transaction that has time for three runs"):
        began = time.monotonic()
        reply = await client.call("transaction", steps=steps, timeout_ms=timeout_ms)
        elapsed_ms = (time.monotonic() - began) * 1000
        if reply.status in (*UNAVAILABLE, "unknown_outcome"):  # One request took the whole timeout.
            continue
        equal(reply.failed("conflict").data("key"), key)
        # A driver may skip a last pause that would cross the deadline.
        require(elapsed_ms >= timeout_ms - SKIPPED_PAUSE_MAX_MS, f"gave up after {elapsed_ms:.0f} of {timeout_ms} ms")
        if reply.number("attempts") >= 3:
            break
    equal((await client.ok("get", key=unwritten)).text("value"), "-")


@check
async def watching(driver: Driver) -> None:
    client, key = driver.fra, driver.key("local", "watched")
    await client.ok("watch_open", watch="events", prefix=key)
    equal((await client.ok("watch_next", watch="events")).text("event"), "gap")
    writes = [(value, await driver.peer.dub.put(key, value)) for value in (b"1", b"")]
    await driver.peer.dub.ok("delete", key=key)
    for value, version in writes:
        event = await client.ok("watch_next", watch="events")
        equal((event.text("event"), event.data("key"), event.data("value"), event.version),
              ("put", key, value, version))
    event = await client.ok("watch_next", watch="events")
    equal((event.text("event"), event.data("key")), ("gone", key))
    if driver.can_cancel:
        (await driver.adapter.cancel(client.start("watch_next", watch="events"))).failed("cancelled")
    await client.ok("watch_close", watch="events")
    # An iterator may be lazy.
    reply = await client.call("watch_open", watch="bad", prefix=key, token=b"not a token")
    (await client.call("watch_next", watch="bad") if reply.status == "ok" else reply).failed("invalid")


@check
async def watch_tokens_pass_between_languages(driver: Driver) -> None:
    """A token from the middle of a batch may repeat that batch's events, but must not skip the rest of it."""
    client, successor, prefix = driver.dub, driver.peer.nyc, driver.key("local", "resumed/")
    await client.ok("watch_open", watch="first", prefix=prefix)
    await client.ok("watch_next", watch="first")
    await client.put(prefix + b"earlier", b"1")
    await client.ok("watch_next", watch="first")
    batch = {prefix + name for name in (b"a", b"b", b"c")}
    await client.ok("transaction", steps=[("put", key, b"1") for key in batch])
    event = await client.ok("watch_next", watch="first")
    await client.ok("watch_close", watch="first")
    await client.put(prefix + b"last", b"1")
    await successor.ok("watch_open", watch="second", prefix=prefix, token=event.data("token"))
    seen = {event.data("key")}
    while (key := (await successor.ok("watch_next", watch="second")).data("key")) != prefix + b"last":
        seen.add(key)
    equal(seen, batch)
    await successor.ok("watch_close", watch="second")


@check
async def streams(driver: Driver) -> None:
    client, key, chunk = driver.dub, driver.key("us", "large"), random.randbytes(100_003)
    value = chunk * 12
    await client.refused("not_found", "download", key=key)
    version = (await client.ok("upload", key=key, chunk=chunk, count=12, version=0)).version
    await client.ok("upload", key=key, chunk=chunk[::-1], count=12, abort=True)
    await client.refused("conflict", "upload", key=key, chunk=b"x", count=1, version=0)
    await client.refused("too_large", "get", key=key)
    equal(await scan(client, key), [(key, None, version)])
    for part, wanted in (({}, value), ({"offset": 65_000, "length": 70_001}, value[65_000:135_001]),
                         ({"offset": len(value) - 5, "length": 100}, value[-5:])):
        reply = await driver.peer.fra.ok("download", key=key, **part)
        equal((reply.number("size"), reply.data("sha256")), (len(wanted), hashlib.sha256(wanted).digest()))
    await client.ok("upload", key=key, chunk=b"x", count=0, version=version)
    equal(await client.get(key), b"")
    equal((await client.ok("download", key=key)).number("size"), 0)


@check
async def subject_homes(driver: Driver) -> None:
    client, (a, b, c) = driver.dub, (driver.key("cust", name) for name in "abc")
    equal(await subject_state(client, "subject_get", a), ("none", ""))
    await client.refused("residency_refused", "put", key=a + b"/name", value=b"1")
    await client.refused("invalid", "subject_get", subject=b"world/1")
    await client.refused("not_found", "subject_move", subject=a, to="us")
    await client.ok("subject_set", subject=a, to="eu")
    await client.refused("conflict", "subject_set", subject=a, to="us")
    await client.put(b + b"/name", b"1", home="us")
    reply = await client.ok("subject_set_many", rows=[(a, "eu"), (b, "eu"), (c, "us")])
    equal(reply.text("rows"), "ok,conflict,ok")
    for subject, home in ((a, "eu"), (b, "us"), (c, "us")):
        equal(await subject_state(driver.peer.fra, "subject_get", subject), ("settled", home))


@check
async def legal_holds(driver: Driver) -> None:
    client, subject, key = driver.dub, driver.key("cust", "held"), driver.key("cust", "held/name")
    await client.refused("not_found", "subject_hold", subject=subject, reason="typo")
    await client.put(key, b"1", home="eu")
    lasting = (await client.ok("subject_hold", subject=subject, reason="audit")).version
    await client.put(key, b"2")
    ending = (await client.ok("subject_hold", subject=subject, reason="suit", preserve=1,
                              until_ms=4102444800000)).version
    holds = json.loads((await client.ok("subject_holds", subject=subject)).data("holds"))["holds"]
    equal([(hold["id"], hold["reason"], hold["preserve"], hold["until"]) for hold in holds],
          [(lasting, "audit", False, None), (ending, "suit", True, "2100-01-01T00:00:00Z")])
    await client.refused("held", "delete", key=key)
    await client.ok("subject_release", subject=subject, version=ending)
    await client.refused("not_found", "subject_release", subject=subject, version=ending)
    await client.refused("held", "subject_erase", subject=subject)
    await client.ok("subject_release", subject=subject, version=lasting)


@check
async def subject_move_and_erasure(driver: Driver) -> None:
    client, subject, key = driver.dub, driver.key("cust", "mover"), driver.key("cust", "mover/name")
    version = await client.put(key, b"1", home="eu")
    await driver.nyc.refused("residency_refused", "get", key=key)
    await client.ok("subject_move", subject=subject, to="us")
    equal(await subject_state(client, "subject_wait", subject), ("settled", "us"))
    entry = await driver.peer.fra.ok("get_entry", key=key)
    equal((entry.data("value"), entry.version, entry.text("served_by")), (b"1", version, node_place("nyc")))
    await check_receipt(client, subject, "subject_receipt", subject=subject, to="us")
    await client.ok("subject_erase", subject=subject)
    equal(await subject_state(client, "subject_wait", subject), ("none", ""))
    await check_receipt(client, subject, "subject_receipt", subject=subject)
    await client.ok("subject_erase", subject=subject)
    await check_receipt(client, subject, "subject_receipt", subject=subject)
    equal(await client.get(key), None)


@check
async def erasure(driver: Driver) -> None:
    client, prefix = driver.dub, driver.key("cache", "erased/")
    await client.ok("transaction", steps=[("put", prefix + name, b"1") for name in (b"a", b"ab", b"b")])
    receipt = (await client.ok("erase", key=prefix + b"a", no_wait=True)).data("receipt")
    equal(json.loads(receipt)["erased"]["kind"], "key")
    equal([key for key, _, _ in await scan(client, prefix)], [prefix + b"ab", prefix + b"b"])
    await check_receipt(client, prefix, "erase", key=prefix, prefix=True)
    equal(await scan(client, prefix), [])
