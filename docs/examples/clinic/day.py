"""Three receptions compete for the same two doctors while patients move between countries, and check the result."""
import random
import uuid
from concurrent.futures import ThreadPoolExecutor

import domicile

import clinic
from clinic import Appointment

REGIONS = {"ie": "eu-west-1", "de": "eu-central-1", "se": "eu-north-1"}
DOCTORS = ["house", "quinn"]
DAY, DAY_BEFORE = "2027-03-02", "2027-03-01"
REQUESTS_PER_REGION = 20

clients = {home: domicile.connect(region=region, connect_timeout=60, timeout=120) for home, region in REGIONS.items()}
homes = {"aoife": "ie", "sean": "ie", "anna": "de", "ben": "de", "astrid": "se", "lars": "se"}
movers = {"sean": "de", "ben": "se", "lars": "ie"}
booked: list[Appointment] = []


def take_requests(home: str) -> None:
    """All receptions ask for about the same times, in the same order."""
    chance = random.Random(home)
    for number in range(REQUESTS_PER_REGION):
        start = 8 * 60 + 40 * (number // 2) + chance.randrange(0, 40, 5)
        wanted = Appointment(start, start + chance.choice([10, 20]), DOCTORS[number % 2], chance.choice(list(homes)))
        if clinic.book(clients[home], DAY, wanted, uuid.uuid4().hex):
            booked.append(wanted)


def move(patient: str, home: str) -> None:
    db, subject = clients[homes[patient]], f"pat/{{{patient}}}"
    db.subject_move(subject, home)
    assert db.subject_wait(subject).home == home
    homes[patient] = home


def check_while_busy() -> None:
    for times in clinic.calendars(clients["ie"], DAY, DOCTORS).values():
        assert all(end <= start for (_, end), (start, _) in zip(times, times[1:])), f"overlaps in {times}"
    for home, db in clients.items():
        expected = {visit for visit in list(booked) if visit.patient not in movers and homes[visit.patient] == home}
        assert expected <= set(clinic.list_of_the_day(db, DAY, home)), f"the list of {home} is incomplete"


def check_at_closing() -> None:
    check_while_busy()
    assert clinic.calendars(clients["de"], DAY, DOCTORS) == {
        doctor: sorted((visit.start, visit.end) for visit in booked if visit.doctor == doctor) for doctor in DOCTORS}
    for home, db in clients.items():
        listed = clinic.list_of_the_day(db, DAY, home)
        assert listed == sorted((visit for visit in booked if homes[visit.patient] == home),
                                key=lambda visit: (visit.start, visit.doctor)), f"the list of {home} is {listed}"
        print(f"{home}:", ", ".join(f"{visit.start // 60}:{visit.start % 60:02} {visit.patient}" for visit in listed))
    for patient in homes:
        minutes = 10 + sum(visit.end - visit.start for visit in booked if visit.patient == patient)
        assert clients["se"].get(f"pat/minutes/{{{patient}}}") == b"%d" % minutes


def main() -> None:
    for number, (patient, home) in enumerate(homes.items()):
        clinic.sign_up(clients[home], patient, home)
        visit = Appointment(600 + 10 * number, 610 + 10 * number, DOCTORS[0], patient)
        for _ in range(2):  # The second request changes nothing.
            assert clinic.book(clients[home], DAY_BEFORE, visit, f"first-{number}")
    with ThreadPoolExecutor(len(REGIONS) + len(movers)) as pool:
        tasks = [pool.submit(take_requests, home) for home in REGIONS]
        tasks += [pool.submit(move, patient, home) for patient, home in movers.items()]
        while not all(task.done() for task in tasks):
            check_while_busy()
        for task in tasks:
            task.result()
    check_at_closing()
    requests = len(REGIONS) * REQUESTS_PER_REGION
    assert REQUESTS_PER_REGION // 2 <= len(booked) < requests
    print(f"{len(booked)} of {requests} requests were booked while {len(movers)} patients moved; none overlaps, and "
          "each country's list is right")


if __name__ == "__main__":
    main()
