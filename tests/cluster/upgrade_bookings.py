"""Books numbered slots with a range and an addition throughout an upgrade, until STOP_FILE exists.

usage: upgrade_bookings.py LEVEL STOP_FILE

LEVEL is the cluster's first feature level. Below 5, the bookings must be refused until it is finalized, and then work
with the same client.
"""
import sys
import time
from pathlib import Path

import domicile

SLOTS, COUNT = "bookings/{day}/", "local/bookings"


def book(txn: domicile.Transaction) -> None:
    latest = txn.scan(SLOTS, limit=1, reverse=True)
    number = int(latest[0].value or b"") + 1 if latest else 1
    txn.put(f"{SLOTS}{number:06}", str(number))
    txn.add(COUNT)


def main(level: str, stop_file: str) -> None:
    booked = refused = 0
    with domicile.connect(wait=True, connect_timeout=60, timeout=60) as db:
        while not Path(stop_file).exists():
            try:
                db.transaction(book)
                booked += 1
            except domicile.InvalidError as error:
                if booked > 0 or "feature level 5" not in str(error):
                    raise
                refused += 1
            time.sleep(0.1)
        slots, count = db.transaction(lambda txn: (txn.scan(SLOTS), txn.get(COUNT)))
    print(f"{refused} bookings were refused and {booked} made; there are {len(slots)} slots, counted as {count!r}")
    sys.exit((refused > 0) != (int(level) < 5) or booked == 0 or (len(slots), count) != (booked, b"%d" % booked))


if __name__ == "__main__":
    main(*sys.argv[1:])
