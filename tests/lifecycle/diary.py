"""A diary that gets one booking after each step, by a transaction with ranges and additions.

The diary has the last few bookings and a counter under one hash tag, and a total under another prefix. It lives through
every split, move and restore. The other checks ignore it.
"""
from dataclasses import dataclass, field

import domicile

from rules import REGULAR

PREFIX, TOTAL = f"a/{{{REGULAR}}}/", f"other/{REGULAR}-total"
SLOTS, COUNT = f"{PREFIX}slot/", f"{PREFIX}count"
SLOTS_KEPT = 3

Rows = dict[str, int]


@dataclass
class Diary:
    # Every state of this cluster and its relatives, and the policies that have held them.
    history: list[Rows] = field(default_factory=lambda: [{}])
    policies: set[str] = field(default_factory=set)
    # None until a new cluster's first booking.
    rows: Rows | None = None
    # The steps since the last booking that may have erased keys or brought back earlier ones.
    setbacks: list[str] = field(default_factory=list)

    def successor(self) -> "Diary":
        return Diary(self.history, self.policies)

    def flaw(self, found: Rows) -> str | None:
        if not self.setbacks:
            return None if found == (self.rows or {}) else "a range or counter differs from its bookings"
        if any(all(rows.get(key) != value for rows in self.history) for key, value in found.items()):
            return "a range or counter has a value that it never had"
        # Backups of several policies may each have a state of the diary.
        is_one_cut = self.rows is None and len(self.policies) == 1 and self.setbacks[1:] == ["restore"]
        if is_one_cut and without_total(found) not in map(without_total, self.history):
            return "a restore splits a booking"
        return None

    def note(self, rows: Rows) -> None:
        self.rows, self.setbacks = rows, []
        self.history.append(rows)


def without_total(rows: Rows) -> Rows:
    return {key: value for key, value in rows.items() if key != TOTAL}


def read(txn: domicile.Transaction, with_total: bool) -> Rows:
    rows = {row.key.decode(): int(row.value or b"") for row in txn.scan(PREFIX)}
    total = txn.get(TOTAL) if with_total else None
    return rows | ({TOTAL: int(total)} if total else {})


def book(txn: domicile.Transaction, number: int, with_total: bool) -> None:
    """Safe to repeat, since the numbers rise."""
    slot = f"{SLOTS}{number:04}"
    if txn.scan(SLOTS, limit=1, start=slot, reverse=True):
        return
    txn.delete_prefix(SLOTS, end=f"{SLOTS}{max(0, number - SLOTS_KEPT):04}")
    txn.put(slot, str(number))
    txn.add(COUNT, number, min=0)
    if with_total:
        txn.add(TOTAL, number)


def after_booking(rows: Rows, number: int, with_total: bool) -> Rows:
    kept = {key: value for key, value in rows.items() if not key.startswith(SLOTS) or value >= number - SLOTS_KEPT}
    sums = {key: rows.get(key, 0) + number for key in (COUNT, *([TOTAL] if with_total else []))}
    return kept | sums | {f"{SLOTS}{number:04}": number}
