"""The application's clients of the native port: the Python driver, in each region.

Unlike a Redis connection, a client is never reopened. It has to follow every change of nodes, rules and homes itself.
"""
import logging
import time
from collections.abc import Callable
from typing import TypeVar

import domicile

from expectations import Expectations
from processes import CLOCKS_WERE_AHEAD, PATIENCE_S, PORT, Cluster, attempts
from violation import Invariant, Violation

Result = TypeVar("Result")

# Lost connections are expected, and failed calls are in the transcript.
logging.getLogger("domicile").addHandler(logging.NullHandler())


class NativeClients:
    def __init__(self, cluster: Cluster, expectations: Expectations) -> None:
        self.cluster = cluster
        self.expectations = expectations
        self.clients: dict[str, domicile.Client] = {}
        # Whether the operation that `call` last ran may take effect once more.
        self.left_in_doubt = False

    def connect(self, region: str, timeout: float) -> domicile.Client:
        certs = self.cluster.home / "certs"
        return domicile.connect([f"{node.host}:{PORT}" for node in self.cluster.answering], connect_timeout=timeout,
                                ca_file=certs / "cas.pem", cert_file=certs / f"client-{region}.crt",
                                key_file=certs / f"client-{region}.key")

    def client_in(self, region: str) -> domicile.Client:
        if region not in self.clients:
            self.clients[region] = self.connect(region, PATIENCE_S)
        return self.clients[region]

    def call_once(self, region: str, operation: Callable[[domicile.Client], Result]) -> Result:
        try:
            return operation(self.client_in(region))
        except domicile.BusyError as error:
            if CLOCKS_WERE_AHEAD not in str(error):
                raise
        with self.cluster.after_the_clock_step():
            return operation(self.client_in(region))

    def call(self, first_choice: frozenset[str], verb: str, key: str,
             operation: Callable[[domicile.Client], Result], elsewhere: bool = True,
             if_not_restored: Callable[[], Result] | None = None) -> Result:
        """For operations that some region may do. Even a refusal is retried, because a client's rules can be old."""
        self.left_in_doubt, began = False, time.monotonic()
        regions = sorted(self.cluster.regions if elsewhere else first_choice,
                         key=lambda region: region not in first_choice)
        for _ in attempts():
            self.cluster.check_alive()
            for region in regions:
                try:
                    result = self.call_once(region, operation)
                    self.expectations.succeeded(f"the driver's {verb}", began)
                    return result
                except domicile.Error as error:
                    failure = error
                if if_not_restored is not None and self.expectations.is_not_restored(str(failure)):
                    return if_not_restored()
                self.cluster.note(f"the driver's {verb} of {key} in {region}: {failure!r}")
                self.left_in_doubt |= failure.maybe_applied
                if not isinstance(failure, domicile.ResidencyRefusedError):
                    break
            self.expectations.failed(f"the driver's {verb}", f"{key}: {failure!r}", began, self.left_in_doubt,
                                     may_pass=isinstance(failure, domicile.ResidencyRefusedError))
        raise Violation(Invariant.WAY_OUT, f"the driver's {verb} keeps failing with {type(failure).__name__}",
                        f"{key}: {failure}")

    def get(self, first_choice: frozenset[str], key: str) -> bytes | None:
        def read(client: domicile.Client) -> bytes | None:
            try:
                return client.get(key)
            except domicile.TooLargeError:
                with client.download(key) as download:
                    return download.read()

        return self.call(first_choice, "get", key, read, if_not_restored=lambda: None)

    def put(self, first_choice: frozenset[str], key: str, value: bytes, ttl_ms: int | None) -> None:
        self.call(first_choice, "put", key, lambda client: client.put(key, value, ttl=ttl_ms and ttl_ms / 1000))

    def put_together(self, first_choice: frozenset[str], values: dict[str, bytes]) -> None:
        def write(transaction: domicile.Transaction) -> None:
            for key, value in values.items():
                transaction.put(key, value)

        self.call(first_choice, "transaction", " and ".join(values), lambda client: client.transaction(write))

    def close(self) -> None:
        for client in self.clients.values():
            client.close()
