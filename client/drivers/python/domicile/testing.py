"""A throwaway node for an application's tests. With pytest, use the fixture `domicile_node`."""
from __future__ import annotations

import os
import shutil
import subprocess
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ._blocking import Client, connect
from ._client import AsyncClient, connect_async
from ._errors import CannotConnectError

if TYPE_CHECKING:
    from typing_extensions import Unpack

    from ._connection import ConnectOptions

__all__ = ["Node"]
_VARIABLES = ("DOMCTL_ENDPOINT", "DOMCTL_CERTS", "DOMCTL_AS_REGION", "REDIS_URL")
# The shell waits for the end of its input, so the node also stops if this process is killed.
_COMMAND = ["sh", "-c", f"printenv {' '.join(_VARIABLES)} && read -r line"]


class Node:
    """An empty node on loopback, run by the `domctl` on the PATH. close() or `with` stops it and deletes its data.

    `policies` is the application's policy file. Its placement and residency rules are left out.
    """

    def __init__(self, policies: str | os.PathLike[str] | None = None) -> None:
        domctl = shutil.which("domctl")
        if not domctl:
            raise CannotConnectError("cannot start a test node: domctl is not on the PATH")
        self._folder = tempfile.TemporaryDirectory(prefix="domicile-test-")
        log = Path(self._folder.name, "log")
        flags = [] if policies is None else ["--policies", os.fspath(policies)]
        with log.open("w") as errors:
            self._process = subprocess.Popen([domctl, "dev", str(log.with_name("node")), *flags, "--", *_COMMAND],
                                             stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors, text=True)
        try:
            assert self._process.stdout
            # For connect() without arguments, and for child processes.
            self.environment = {name: self._process.stdout.readline().rstrip("\n") for name in _VARIABLES}
            if not all(self.environment.values()):
                self._process.wait()
                raise CannotConnectError(f"cannot start a test node:\n{log.read_text()}")
            # A client prefers a variable such as DOMCTL_ENDPOINT_EU_WEST_1, which may name a real cluster.
            self.environment.update({inherited: self.environment[name] for name in _VARIABLES
                                     for inherited in os.environ if inherited.startswith(name + "_")})
        except BaseException:
            self.close()
            raise

    def _with_credentials(self, options: ConnectOptions) -> Any:
        certs = Path(self.environment["DOMCTL_CERTS"])
        return {"ca_file": certs / "cas.pem", "cert_file": certs / "client-local.crt",
                "key_file": certs / "client-local.key", **options}

    def connect(self, **options: Unpack[ConnectOptions]) -> Client:
        return connect(self.environment["DOMCTL_ENDPOINT"], **self._with_credentials(options))

    async def connect_async(self, **options: Unpack[ConnectOptions]) -> AsyncClient:
        return await connect_async(self.environment["DOMCTL_ENDPOINT"], **self._with_credentials(options))

    def close(self) -> None:
        with self._process:
            self._process.terminate()  # A forked child may hold the input open.
        self._folder.cleanup()

    def __enter__(self) -> Node:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()
