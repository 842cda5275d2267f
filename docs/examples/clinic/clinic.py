"""Books video appointments, none of which overlap, and lists a country's appointments of a day.

cal/{DOCTOR}/DAY/START             the end and the booking's ID
pat/due/DAY/START/DOCTOR/{PATIENT} the end; this index moves and is erased with the patient
pat/minutes/{PATIENT}              a counter, for the bill
"""
from typing import NamedTuple

import domicile


class Appointment(NamedTuple):
    """Times are minutes since midnight."""
    start: int
    end: int
    doctor: str
    patient: str


def sign_up(db: domicile.Client, patient: str, home: str) -> None:
    db.put(f"pat/name/{{{patient}}}", patient.title(), require_home=home)


def book(db: domicile.Client, day: str, wanted: Appointment, booking_id: str) -> bool:
    """False if the doctor is busy then. After an unknown outcome it is safe to repeat with the same ID."""
    start, end, doctor, patient = wanted
    calendar = f"cal/{{{doctor}}}/{day}/"

    def reserve(txn: domicile.Transaction) -> bool:
        # Only the last appointment that starts before this one ends can overlap it. Other hours do not conflict.
        for latest in txn.scan(calendar, limit=1, end=f"{calendar}{end:04}", reverse=True):
            its_end, its_id = (latest.value or b"").decode().split()
            if int(its_end) > start:
                return its_id == booking_id
        txn.put(f"{calendar}{start:04}", f"{end} {booking_id}")
        txn.put(f"pat/due/{day}/{start:04}/{doctor}/{{{patient}}}", str(end))
        txn.add(f"pat/minutes/{{{patient}}}", end - start)
        return True

    return db.transaction(reserve)


def calendars(db: domicile.Client, day: str, doctors: list[str]) -> dict[str, list[tuple[int, int]]]:
    """Returns each doctor's start and end times, all as of one instant."""
    def times(txn: domicile.Transaction, doctor: str) -> list[tuple[int, int]]:
        rows = txn.scan(f"cal/{{{doctor}}}/{day}/")
        return [(int(row.key[-4:]), int((row.value or b"").split()[0])) for row in rows]

    return db.transaction(lambda txn: {doctor: times(txn, doctor) for doctor in doctors})


def list_of_the_day(db: domicile.Client, day: str, home: str) -> list[Appointment]:
    """Asks only that home, and reads only that day."""
    appointments = []
    for row in db.scan(f"pat/due/{day}/", home=home, index=True):
        start, doctor, patient = row.key.decode().split("/")[3:]
        appointments.append(Appointment(int(start), int(row.value or 0), doctor, patient.strip("{}")))
    return appointments
