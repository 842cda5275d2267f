"""Runs the workload through subject moves, kills, partitions and certificate renewals, and checks its history."""
import os
import random
from collections import Counter

import cluster
import outages
from cluster import CA_DIR, PLACES, Credentials, domctl
from driver import Driver, each
from expect import equal, until
from workload import SUBJECT, Worker, Workload


class Scenario:
    """Each driver has two clients in different regions: one with certificate files, and one with PEM text."""

    def __init__(self, drivers: list[Driver], chance: random.Random) -> None:
        self.drivers = drivers
        self.chance = chance
        self.credentials: dict[str, Credentials] = {}
        self.with_text: list[Worker] = []

    async def connect(self) -> list[Worker]:
        self.credentials = {region: await Credentials.issue(region, "app") for region in PLACES}
        with_files: list[Worker] = []
        for driver in self.drivers:
            for workers, region in zip((with_files, self.with_text), self.chance.sample(list(PLACES), 2)):
                client = await driver.connect(self.credentials[region], as_text=workers is self.with_text)
                workers.append(Worker(driver, client, region))
        return with_files + self.with_text

    async def move_subject(self, workload: Workload) -> None:
        for home in ("local", "world"):
            client = self.chance.choice(self.drivers).dub
            await client.ok("subject_move", subject=SUBJECT, to=home)
            equal((await client.ok("subject_wait", subject=SUBJECT)).text("home"), home)
            await workload.require_progress()

    async def kill_leader(self, workload: Workload) -> None:
        async with cluster.node_killed(await cluster.leader_region(self.chance.choice(["world", "local"]))):
            await workload.require_progress()
            await each(self.drivers, outages.incomplete_receipt_comes_with_its_error)
        await cluster.wait_until_healthy()
        await workload.require_progress()

    async def isolate_leader(self, workload: Workload) -> None:
        region = await cluster.leader_region(self.chance.choice(["world", "local"]))
        await each(self.drivers, outages.prepare_for_isolation, region)
        async with cluster.region_isolated(region):
            await workload.require_progress(except_in=region)
            await each(self.drivers, outages.read_levels_differ_in_isolation, region)
        await cluster.wait_until_healthy()
        await workload.require_progress()

    async def renew_certificates(self, workload: Workload) -> None:
        """Revokes the old certificates afterwards, so progress proves that each client uses its new one."""
        forgotten = {driver: await driver.connect(self.credentials[self.chance.choice(list(PLACES))], as_text=True)
                     for driver in self.drivers}

        async def is_locked_out(driver: Driver) -> None:
            async for timeout_ms in until("a client with the old certificate to be refused"):
                reply = await forgotten[driver].call("get", key=b"world/none", timeout_ms=timeout_ms)
                if "revoked" in reply.message:
                    break
            reply.failed("cannot_connect")
            await forgotten[driver].ok("close")

        for region, installed in self.credentials.items():
            # The nodes know nothing of this until the list is published.
            await domctl("cert", "revoke", installed.files()["cert_file"], "--ca-dir", CA_DIR, "--out", CA_DIR)
            renewed = await Credentials.issue(region, "app")
            for name in ("key_file", "cert_file"):
                renewed.files()[name].replace(installed.files()[name])
        for worker in self.with_text:
            pem = self.credentials[worker.region].pem()
            await worker.client.ok("renew", cert_pem=pem["cert_pem"], key_pem=pem["key_pem"])
        await domctl("cert", "publish-crl", CA_DIR / "crls.pem")
        await each(self.drivers, is_locked_out)
        await workload.require_progress()


async def histories_under_faults(drivers: list[Driver]) -> None:
    seed = os.environ.get("SEED") or os.environ.get("RUN_SEED") or "1"
    print(f"  SEED={seed}")
    scenario = Scenario(drivers, random.Random(seed))
    phases = [scenario.move_subject, scenario.isolate_leader, scenario.renew_certificates, scenario.kill_leader]
    if os.environ.get("NIGHTLY"):
        phases += scenario.chance.sample(phases * 7, len(phases) * 7)
    await drivers[0].dub.ok("subject_set", subject=SUBJECT, to="world")
    workload = Workload(await scenario.connect(), random.Random(seed))
    try:
        await workload.require_progress()
        for phase in phases:
            print(f"  {phase.__name__}")
            await phase(workload)
    finally:
        await workload.stop()
    await workload.read_all_keys()
    history = workload.history
    for name, entries in (("single-key operations", history.operations), ("transactions", history.transactions)):
        outcomes = Counter(entry.outcome for entry in entries)
        print(f"| {name}: {', '.join(f'{count} {outcome}' for outcome, count in outcomes.most_common())}")
    history.check()
    history.check_that_corruption_fails()
