"""An account of bank.py, and the model of what it may hold. Only one thread uses an account at a time."""
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from rules import REGULAR
from tellers import Refused, Teller
from violation import Invariant, Violation

OPENING_BALANCE, DEPOSIT = 1000, 5


@dataclass
class Account:
    """A balance that only grows, and a voucher that is deleted once. Every backup has both."""
    # Either the prefix of its keys, or the home of its subject.
    prefix: str = ""
    home: str | None = None
    least: int = OPENING_BALANCE
    most: int = OPENING_BALANCE
    most_ever: int = OPENING_BALANCE
    # Deposits of unknown outcome, which may still take effect.
    doubts: int = 0
    # Whether the voucher exists: one answer, or both.
    voucher: set[bool] = field(default_factory=lambda: {True})
    # Counts the starts and ends of the restores that may bring the voucher back, so it is odd during one.
    restore_edges: int = 0
    # Whether an erasure covers it, after which the model no longer follows it.
    is_closed: bool = False
    visits: int = 0

    @property
    def subject(self) -> str:
        return f"cust/{REGULAR}-saver-{self.home}"

    @property
    def alias(self) -> str:
        return f"{REGULAR}-saver@{self.home}"

    @property
    def key(self) -> str:
        return f"{self.subject}/balance" if self.home else f"{self.prefix}{REGULAR}-balance"

    @property
    def voucher_key(self) -> str:
        return self.key.removesuffix("balance") + "voucher"

    def fall_back(self) -> None:
        """Its copies are lost or replaced, and a backup may have any earlier state."""
        self.least, self.most = OPENING_BALANCE, self.most_ever
        self.voucher.add(True)

    def wrong(self, teller: Teller, kind: str, what: str) -> Violation:
        balance = str(self.least) if self.least == self.most else f"{self.least} to {self.most}"
        return Violation(Invariant.WHOLE, kind,
                         f"on the {teller.port} port, {what}, but {self.key} has a balance of {balance}")

    def absent(self, teller: Teller, what: str) -> Violation:
        return self.wrong(teller, "data that is not restored is served as empty", what)

    def observe(self, teller: Teller, balance: int | None, what: str) -> None:
        if not balance:
            raise self.absent(teller, what)
        if balance < self.least:
            raise self.wrong(teller, "an acknowledged deposit is lost", what)
        if balance > self.most:
            raise self.wrong(teller, "a deposit is repeated, or applied after a refusal", what)
        self.least, self.most = balance, min(self.most, balance + self.doubts * DEPOSIT)

    def raise_most(self) -> None:
        self.most += DEPOSIT
        self.most_ever = max(self.most_ever, self.most)

    @contextmanager
    def depositing(self) -> Iterator[None]:
        try:
            yield
        except Refused as refusal:
            if refusal.maybe_applied:
                self.doubts += 1
                self.raise_most()
            raise
        self.least += DEPOSIT
        self.raise_most()

    def deposit_by(self, teller: Teller, request: Callable[[], int | None]) -> None:
        """The request returns the balance before the deposit."""
        with self.depositing():
            before = request()
            self.observe(teller, before, f"a deposit of {DEPOSIT} leaves {(before or 0) + DEPOSIT}")

    def pay(self, teller: Teller) -> None:
        with self.depositing():
            teller.pay(self.key, DEPOSIT)

    def add(self, teller: Teller) -> None:
        self.deposit_by(teller, lambda: teller.add(self.key, DEPOSIT) - DEPOSIT)

    def update(self, teller: Teller) -> None:
        self.deposit_by(teller, lambda: teller.update(self.key, DEPOSIT))

    def read(self, teller: Teller) -> None:
        balance = teller.read(self.key)
        self.observe(teller, balance, f"a read returns {balance}")

    def reopen(self, teller: Teller) -> None:
        if teller.create(self.key):
            raise self.absent(teller, "the key can be created")

    def find(self, teller: Teller) -> None:
        if not teller.is_listed(self.key):
            raise self.absent(teller, "a listing omits the key")

    def check_voucher(self, teller: Teller) -> None:
        exists = teller.read(self.voucher_key) is not None
        if not (exists and self.restore_edges % 2) and exists not in self.voucher:
            raise (self.wrong(teller, "an acknowledged delete is undone", "the voucher is back") if exists
                   else self.absent(teller, "the voucher is absent"))

    def redeem_voucher(self, teller: Teller) -> None:
        self.check_voucher(teller)
        edges = self.restore_edges
        try:
            teller.delete(self.voucher_key)
        except Refused as refusal:
            self.voucher |= {False} if refusal.maybe_applied else set()
            raise
        self.voucher = {False} if edges == self.restore_edges and edges % 2 == 0 else {False, True}

    def log_in(self, teller: Teller) -> None:
        if (home := teller.home_of(self.subject, self.alias)) != self.home:
            raise self.absent(teller, f"the customer's home is {home}")

    @property
    def requests(self) -> list[Callable[[Teller], None]]:
        """Besides `add`."""
        return [self.read, self.update, self.pay, self.reopen, self.find, self.redeem_voucher,
                *([self.log_in] if self.home else [])]
