"""The driver under gevent, eventlet and pytest."""
import importlib.util
import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

import domicile
from domicile.testing import Node
from support import TIMEOUT

HERE = Path(__file__).resolve().parent
ORDERS = ("before", "between", "after", "sockets")
APPLICATION_TEST = """
import domicile

def test_sign_up(domicile_node):
    db = domicile.connect()
    db.put("cust/1/name", "Ada")
    assert db.subject_get("cust/1").home == "germany"
    assert db.get_entry("cust/1/name").expires_at

def test_starts_empty(domicile_node):
    assert domicile_node.connect().get("cust/1/name") is None

def test_region(domicile_node):
    domicile.connect(region="local").put("cust/2/name", "Grace")
    assert domicile_node.connect().get("cust/2/name") == b"Grace"
"""


class Hosts(unittest.TestCase):
    def run_with(self, library: str, *arguments: object, **options: object) -> str:
        if not importlib.util.find_spec(library):
            self.skipTest(f"{library} is not installed: make test-deps")
        ended = subprocess.run([sys.executable, *arguments], capture_output=True, text=True, timeout=3 * TIMEOUT,
                               **options)
        self.assertEqual((ended.returncode, ended.stderr), (0, ""), ended.stdout)
        return ended.stdout

    def test_gevent(self) -> None:
        for when in ORDERS:
            self.run_with("gevent", HERE / "green.py", "gevent", when)

    def test_eventlet(self) -> None:
        for when in ORDERS:
            self.run_with("eventlet", HERE / "green.py", "eventlet", when)

    def test_pytest_fixture(self) -> None:
        with tempfile.TemporaryDirectory() as folder:
            Path(folder, "pytest.ini").write_text(f"[pytest]\ndomicile_policies = {HERE.parent / 'application.yaml'}\n")
            Path(folder, "test_application.py").write_text(APPLICATION_TEST)
            environment = {**os.environ, "TMPDIR": folder, "PYTHONPATH": str(Path(domicile.__file__).parents[1])}
            # As in a shell that is set up for another cluster.
            environment |= {f"{name}_LOCAL": os.environ[name] for name in ("DOMCTL_ENDPOINT", "DOMCTL_CERTS")}
            self.assertIn("3 passed", self.run_with("pytest", "-m", "pytest", cwd=folder, env=environment))
            self.assertEqual(list(Path(folder).glob("domicile-test-*")), [])

    def test_domctl_dev_hides_other_clusters(self) -> None:
        with tempfile.TemporaryDirectory() as folder:
            shown = subprocess.check_output(["domctl", "dev", "-q", folder, "--", "env"], text=True, timeout=TIMEOUT,
                                            env={**os.environ, "DOMCTL_CERTS_FRANKFURT": "/absent"})
        self.assertIn("DOMCTL_CERTS_LOCAL=", shown)
        self.assertNotIn("FRANKFURT", shown)

    def test_node_that_cannot_start_says_why(self) -> None:
        self.assertRaisesRegex(domicile.CannotConnectError, "absent.yaml", Node, "absent.yaml")
