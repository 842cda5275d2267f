"""Sells one product from three regions, and never sells a unit twice."""
import os
from concurrent.futures import ThreadPoolExecutor

import domicile

REGIONS = {"ie": "eu-west-1", "de": "eu-central-1", "se": "eu-north-1"}
SHARES = {country: f"stock:{country}:kettle" for country in REGIONS}
DEMAND = {"ie": 15, "de": 40, "se": 10}
UNITS_PER_REGION = 20


def connect(country: str) -> domicile.Client:
    region, certs = REGIONS[country], os.environ["DOMCTL_CERTS"]
    return domicile.connect(os.environ["DOMCTL_ENDPOINT_" + region.upper().replace("-", "_")],
                            ca_file=f"{certs}/cas.pem", cert_file=f"{certs}/client-{region}.crt",
                            key_file=f"{certs}/client-{region}.key", connect_timeout=60, timeout=120)


def restock(db: domicile.Client, txn: domicile.Transaction, share: str) -> bool:
    """Takes half of the largest share. False if the product is sold out."""
    # Read outside the transaction, so that only the donor's sales conflict with it. It is still one instant.
    largest, donor = max(zip([int(units or 0) for units in db.get_many(SHARES.values())], SHARES.values()))
    if largest > 0 and donor != share:
        theirs, ours = [int(units or 0) for units in txn.get_many([donor, share])]
        txn.put(donor, str(theirs // 2))
        txn.put(share, str(ours + theirs - theirs // 2))
    return largest > 0


def sell(db: domicile.Client, share: str, order: str) -> bool:
    def take_unit(txn: domicile.Transaction) -> bool:
        units, sold = txn.get_many([share, order])
        if sold or not units or int(units) == 0:  # The order's key makes a sale safe to repeat.
            return bool(sold)
        txn.put(share, str(int(units) - 1))
        txn.put(order, "kettle")
        return True

    while not db.transaction(take_unit):
        if not db.transaction(lambda txn: restock(db, txn, share)):
            return False
    return True


def serve_customers(country: str) -> int:
    orders = [f"order:{country}:{number}" for number in range(DEMAND[country])]
    with connect(country) as db, ThreadPoolExecutor(2) as tills:
        sold = sum(tills.map(lambda order: sell(db, SHARES[country], order), orders))
        assert sold == len(list(db.scan(f"order:{country}:")))
    print(f"{country}: {sold} of {len(orders)} customers got a kettle", flush=True)
    return sold


def main() -> None:
    with connect("ie") as db, ThreadPoolExecutor(len(REGIONS)) as regions:
        for share in SHARES.values():
            db.put(share, str(UNITS_PER_REGION))
        sold = sum(regions.map(serve_customers, REGIONS))
        left = [int(units or 0) for units in db.get_many(SHARES.values())]
    print(f"stocked {UNITS_PER_REGION * len(REGIONS)}, sold {sold}, left {sum(left)}")
    assert sold == UNITS_PER_REGION * len(REGIONS) and left == [0, 0, 0]


if __name__ == "__main__":
    main()
