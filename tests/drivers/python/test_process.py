"""The driver inside its process: forks, signals, exit, and the host's OpenSSL."""
import asyncio
import multiprocessing
import os
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import unittest
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor

import domicile
from support import FILES, PEMS, TIMEOUT, TIMEOUTS, connect, node_stopped, wait_until

EXIT_WITH_CALLS_IN_FLIGHT = """
import asyncio, logging, threading, domicile, support
logging.disable()
db = support.connect()
threading.Thread(target=list, args=[db.watch("exit/")], daemon=True).start()
loop = asyncio.new_event_loop()
other = loop.run_until_complete(domicile.connect_async(**support.TIMEOUTS))
tasks = [loop.create_task(other.watch("exit/").poll()) for _ in range(10)]
loop.run_until_complete(asyncio.sleep(0))
loop.close()
upload = db.upload("exit/upload")
upload.write("half")
calls = [db.start_get("exit/key", session=domicile.Session()) for _ in range(5000)]
"""


class Process(unittest.TestCase):
    def setUp(self) -> None:
        self.db = connect()
        self.addCleanup(self.db.close)
        self.key = self.id() + "/"
        self.db.put(self.key, "parent")

    def in_child(self, function: Callable[[], object]) -> None:
        child = multiprocessing.get_context("fork").Process(target=function)
        child.start()
        child.join(2 * TIMEOUT)
        child.kill()
        self.assertEqual(child.exitcode, 0)

    def test_children_reconnect_and_leave_the_parent_alone(self) -> None:
        def child() -> None:
            with ThreadPoolExecutor(8) as threads:
                self.assertEqual(set(threads.map(self.db.get, [self.key] * 8)), {b"parent"})
            self.in_child(lambda: self.db.start_put(self.key, "grandchild").result())
            self.assertRaises(domicile.ClosedError, upload.commit)
            self.db.close()

        upload = self.db.upload(self.key)
        self.in_child(child)
        self.in_child(self.db.close)
        self.assertEqual(self.db.get(self.key), b"grandchild")
        upload.commit()
        self.db.close()
        self.in_child(lambda: self.assertRaises(domicile.ClosedError, self.db.get, self.key))

    def test_inherited_call_ends_only_in_the_child(self) -> None:
        with node_stopped():
            call = self.db.start_get(self.key)
            self.in_child(lambda: self.assertRaises(domicile.ClosedError, call.result))
        self.assertEqual(call.result(), b"parent")

    def test_asyncio_reconnection_survives_a_cancelled_task(self) -> None:
        async def child() -> None:
            first, *others = [asyncio.create_task(db.get(self.key)) for _ in range(100)]
            await asyncio.sleep(0)
            first.cancel()
            self.assertEqual(set(await asyncio.gather(*others)), {b"parent"})

        db = asyncio.run(domicile.connect_async(**TIMEOUTS))
        self.in_child(lambda: asyncio.run(child()))

    def test_reconnection_uses_renewed_credentials(self) -> None:
        def child() -> None:
            self.assertRaisesRegex(domicile.Error, folder, db.get, self.key)
            db.renew(**PEMS)
            self.assertEqual(db.get(self.key), b"parent")

        with tempfile.TemporaryDirectory() as folder:
            db = connect(**{f"{name}_file": shutil.copy(path, folder) for name, path in FILES.items()})
        self.in_child(child)
        db.renew(**PEMS)
        self.in_child(lambda: self.assertEqual(db.get(self.key), b"parent"))

    def test_ctrl_c_cancels_a_call(self) -> None:
        def interrupt(requests: int) -> None:
            wait_until(lambda: self.db.stats()["requests_sent"] > requests)
            os.kill(os.getpid(), signal.SIGINT)

        signal.signal(signal.SIGINT, signal.default_int_handler)  # Background jobs inherit SIG_IGN.
        self.addCleanup(sys.setswitchinterval, sys.getswitchinterval())
        sys.setswitchinterval(TIMEOUT)  # The other thread runs only while this one waits.
        for operation, applied in [(self.db.get, False), (self.db.delete, True)]:
            with node_stopped(), ThreadPoolExecutor() as threads, self.assertRaises(KeyboardInterrupt) as caught:
                threads.submit(interrupt, self.db.stats()["requests_sent"])
                operation(self.key, timeout=3600)
            self.assertIs(caught.exception.maybe_applied, applied)
            self.db.put(self.key, "the client still works")

    def test_exit_with_calls_in_flight(self) -> None:
        ended = subprocess.run([sys.executable, "-c", EXIT_WITH_CALLS_IN_FLIGHT], capture_output=True, timeout=TIMEOUT)
        self.assertEqual((ended.returncode, ended.stderr), (0, b""))
        self.assertIsNone(self.db.get("exit/upload"))

    def test_works_beside_the_hosts_openssl(self) -> None:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname = False
        context.load_verify_locations(FILES["ca"])
        context.load_cert_chain(FILES["cert"], FILES["key"])
        host, port = os.environ["DOMCTL_ENDPOINT"].split(":")
        with context.wrap_socket(socket.create_connection((host, port), TIMEOUT)) as connection:
            self.assertEqual(connection.version(), "TLSv1.3")
            self.assertEqual(connect().get(self.key), b"parent")
