"""Moves money between two accounts, exactly once, wherever they are stored.

usage: bank.py FROM TO CENTS TRANSFER_ID

It exits with 0 if the transfer is booked, now or earlier. Running it again with the same TRANSFER_ID is always safe.
"""
import sys
import time

import domicile


def transfer(db: domicile.Client, payer: str, payee: str, cents: int, transfer_id: str) -> None:
    record = f"{payer}/transfer/{transfer_id}"  # It starts with the payer's key, so it has the same policy.

    def book(txn: domicile.Transaction) -> None:
        payer_balance, payee_balance, booked = txn.get_many([payer, payee, record])
        if booked:
            return
        if payer_balance is None or payee_balance is None:
            raise ValueError("no such account")
        if int(payer_balance) < cents:
            raise ValueError("insufficient funds")
        txn.put(payer, str(int(payer_balance) - cents))
        txn.put(payee, str(int(payee_balance) + cents))
        txn.put(record, str(cents))

    deadline = time.monotonic() + 300
    while True:
        try:
            return db.transaction(book, timeout=60)
        except domicile.Error as error:
            # The transfer's record makes even an unknown outcome safe to retry.
            if not (error.retryable or error.maybe_applied) or time.monotonic() > deadline:
                raise


if __name__ == "__main__":
    if len(sys.argv) != 5 or sys.argv[1] == sys.argv[2] or not sys.argv[3].isdecimal() or int(sys.argv[3]) == 0:
        sys.exit(__doc__)
    try:
        with domicile.connect(connect_timeout=60) as client:
            transfer(client, sys.argv[1], sys.argv[2], int(sys.argv[3]), sys.argv[4])
    except (domicile.Error, ValueError) as failure:
        sys.exit(f"transfer {sys.argv[4]}: {failure}")
