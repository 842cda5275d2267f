"""The invariants, and the record of a broken one."""
from enum import Enum


class Invariant(Enum):
    ERASED = "1: a name with a complete receipt is in no file, read, scan or later restore"
    RESIDENCY = "2: canaries are only where the rules allow"
    WHOLE = "3: exit 0 means the whole job was done, and a dry run predicts the real run"
    WAY_OUT = "4: every state has a way out that the error message names"
    ENCRYPTED = "5: a node that encrypts has no key or value in plain text"
    CONTAINED = "6: in an outage, only what needs the missing part fails, and it does so quickly and names the region"
    COPIES = "7: the copies of a shard are equal, and damage is reported until it is acknowledged"
    HELD = "8: no operation removes held data"
    VERDICT = "9: status, doctor, a restore's table and the audits say what is true"


class Violation(Exception):
    """`kind` has no names or numbers of one run, so that shrinking and the summary can compare it."""

    def __init__(self, invariant: Invariant, kind: str, detail: str) -> None:
        super().__init__(f"{kind}: {detail}")
        self.invariant = invariant
        self.kind = kind
        self.detail = detail
