"""Sells one product from three regions through the Redis port, and never sells a unit twice."""
import os
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Callable

import redis  # type: ignore[import]

URLS = {"ie": "REDIS_URL_EU_WEST_1", "de": "REDIS_URL_EU_CENTRAL_1", "se": "REDIS_URL_EU_NORTH_1"}
SHARES = {region: f"stock:{region}:kettle" for region in URLS}
DEMAND = {"ie": 15, "de": 40, "se": 10}
UNITS_PER_REGION = 20
RETRY_CODES = ("BUSY", "CLUSTERDOWN", "UNCERTAIN")


def transact(db: redis.Redis, body: Callable[[redis.client.Pipeline], bool], *keys: str) -> bool:
    """Runs `body` until it commits. It must be safe to repeat, because UNCERTAIN may mean that it did commit."""
    deadline = time.monotonic() + 120
    while True:
        try:
            return bool(db.transaction(body, *keys, value_from_callable=True))  # Retries if a key changes.
        except redis.ResponseError as error:
            transient = isinstance(error, redis.exceptions.ClusterDownError) or str(error).startswith(RETRY_CODES)
            if not transient or time.monotonic() > deadline:
                raise
            time.sleep(0.1)


def sell_locally(db: redis.Redis, region: str, order: str) -> bool:
    """Takes a unit and records the order in one transaction. The order's key makes it idempotent."""
    def body(pipe: redis.client.Pipeline) -> bool:
        units, sold = pipe.mget(SHARES[region], order)
        if sold or int(units) == 0:
            return bool(sold)
        pipe.multi()
        pipe.decr(SHARES[region])
        pipe.set(order, "kettle")
        return True

    return transact(db, body, SHARES[region], order)


def restock(db: redis.Redis, region: str) -> bool:
    """Takes half of the largest share. False if the product is sold out."""
    units = dict(zip(SHARES.values(), map(int, db.mget(SHARES.values()))))  # One instant, in all regions.
    donor = max(units, key=lambda share: units[share])

    def body(pipe: redis.client.Pipeline) -> bool:
        half = (int(pipe.get(donor)) + 1) // 2
        pipe.multi()
        pipe.decrby(donor, half)
        pipe.incrby(SHARES[region], half)
        return True

    return units[donor] > 0 and (units[SHARES[region]] > 0 or transact(db, body, donor))


def sell(db: redis.Redis, region: str, order: str) -> bool:
    while not sell_locally(db, region, order):
        if not restock(db, region):
            return False
    return True


def serve_customers(region: str) -> int:
    db = redis.from_url(os.environ[URLS[region]])
    with ThreadPoolExecutor(2) as tills:
        sold = sum(tills.map(lambda number: sell(db, region, f"order:{region}:{number}"), range(DEMAND[region])))
    assert sold == len(set(db.scan_iter("order:*", count=100)))  # A scan sees only what this region may read.
    print(f"{region}: {sold} of {DEMAND[region]} customers got a kettle", flush=True)
    return sold


def main() -> None:
    db = redis.from_url(os.environ["REDIS_URL"])
    db.mset({share: UNITS_PER_REGION for share in SHARES.values()})
    with ThreadPoolExecutor(len(URLS)) as regions:
        sold = sum(regions.map(serve_customers, URLS))
    left = [int(units) for units in db.mget(SHARES.values())]
    print(f"stocked {UNITS_PER_REGION * len(URLS)}, sold {sold}, left {sum(left)}")
    assert sold == UNITS_PER_REGION * len(URLS) and left == [0, 0, 0]


if __name__ == "__main__":
    main()
