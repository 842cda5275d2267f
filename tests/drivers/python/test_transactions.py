"""Ranges and additions in transactions, on one node. The conformance suite has the cases with several homes."""
import random
import unittest
from concurrent.futures import ThreadPoolExecutor

import domicile
from support import connect


class Transactions(unittest.TestCase):
    def setUp(self):
        self.db = connect()
        self.addCleanup(self.db.close)
        self.prefix = b"{%s}/" % self.id().encode()

    def fill(self, rows):
        self.db.transaction(lambda txn: [txn.put(self.prefix + name, value) for name, value in rows.items()])

    def test_scans_agree_with_a_dictionary(self):
        draw = random.Random(1)
        names = [b"%04d" % number for number in range(1300)]
        stored = {name: b"7" for name in names if draw.random() < 0.9}
        self.fill(stored)

        def check(txn):
            model = dict(stored)
            for name in draw.sample(names, 60):
                action = draw.choice(["put", "delete", "add"])
                if action == "put":
                    model[name] = b"own"
                    txn.put(self.prefix + name, b"own")
                elif action == "add":
                    model[name] = b"%d" % (int(model.get(name, 0)) + 2)
                    txn.add(self.prefix + name, 2)
                else:
                    model.pop(name, None)
                    txn.delete(self.prefix + name)
            for _ in range(30):
                start, end = (draw.choice([b"", b"", b"a", b"~", self.prefix + draw.choice(names)]) for _ in "se")
                limit, reverse = draw.choice([None, None, 1, 40, 1100]), draw.random() < 0.5
                rows = sorted(((self.prefix + name, value) for name, value in model.items()), reverse=reverse)
                rows = [row for row in rows if start <= row[0] and (not end or row[0] < end)]
                found = txn.scan(self.prefix, limit, start=start, end=end, reverse=reverse)
                self.assertEqual([(entry.key, entry.value) for entry in found], rows[:limit])
            return model

        model = self.db.transaction(check)
        self.assertEqual({entry.key[len(self.prefix):]: entry.value for entry in self.db.scan(self.prefix)}, model)

    def test_only_a_change_in_what_was_read_conflicts(self):
        self.fill({b"b": b"", b"d": b"", b"f": b""})

        def runs(interfere, **options):
            count = []

            def function(txn):
                txn.scan(self.prefix, **options)
                if not count:
                    interfere()
                count.append(1)
                txn.put(self.prefix[:-1] + b"!", "")

            self.db.transaction(function)
            return len(count)

        self.assertEqual(runs(lambda: self.fill({b"e": b""}), limit=2), 1)
        self.assertEqual(runs(lambda: self.fill({b"c": b""}), limit=2), 2)
        self.assertEqual(runs(lambda: self.fill({b"d": b"1"}), limit=2, reverse=True), 1)
        self.assertEqual(runs(lambda: self.fill({b"e": b"1"}), limit=2, reverse=True, keys_only=True), 2)
        self.assertEqual(runs(lambda: self.db.delete(self.prefix + b"f")), 2)

    def test_one_of_several_books_the_slot(self):
        def book(number):
            def function(txn):
                free = not txn.scan(self.prefix)
                if free:
                    txn.put(self.prefix + b"%d" % number, "")
                return free
            return self.db.transaction(function)

        with ThreadPoolExecutor(8) as pool:
            self.assertEqual(sum(pool.map(book, range(8))), 1)

    def test_threads_delete_each_key_once(self):
        self.fill({b"%d" % number: b"" for number in range(10)})
        with ThreadPoolExecutor(4) as pool:
            counts = self.db.transaction(lambda txn: sorted(pool.map(txn.delete_prefix, [self.prefix] * 4, [3] * 4)))
        self.assertEqual((counts, list(self.db.scan(self.prefix))), ([1, 3, 3, 3], []))

    def test_large_values_and_limits(self):
        self.fill({b"%d" % number: bytes(700_000) for number in range(4)})
        with self.db.upload(self.prefix + b"big") as upload:
            upload.write(bytes(1_100_000))
        self.assertEqual(self.db.transaction(lambda txn: txn.delete_prefix(self.prefix, 1)), 1)
        self.assertEqual(self.db.transaction(lambda txn: txn.delete_prefix(self.prefix)), 4)
        self.assertEqual(list(self.db.scan(self.prefix)), [])
        for prefix in ("", "plain/", "{open"):
            with self.assertRaisesRegex(domicile.InvalidError, "one subject"):
                self.db.transaction(lambda txn: txn.scan(prefix))
        with self.assertRaisesRegex(domicile.TooLargeError, "100 ranges"):
            self.db.transaction(lambda txn: [txn.scan(self.prefix + b"%d" % number) for number in range(101)])

    def test_additions(self):
        key = self.prefix + b"n"

        def add_twice(txn):
            txn.add(key, 5, max=5)
            txn.add(key, -2, min=3)
            return txn.get(key)

        self.assertEqual(self.db.transaction(add_twice, ttl=3600), b"3")
        expires_at = self.db.get_entry(key).expires_at
        with self.assertRaises(domicile.OutOfBoundsError) as raised:
            self.db.transaction(add_twice)
        self.assertEqual((raised.exception.key, raised.exception.value), (key, 3))
        self.db.transaction(lambda txn: txn.add(key))
        self.assertEqual(self.db.get_entry(key)[1::4], (b"4", expires_at))
        self.assertIsNotNone(expires_at)
        with self.assertRaisesRegex(domicile.InvalidError, "also puts"):
            self.db.transaction(lambda txn: (txn.put(key, "1"), txn.add(key)))
        self.db.put(key, "1.5")
        with self.assertRaisesRegex(domicile.InvalidError, "integer"):
            self.db.transaction(lambda txn: (txn.put(key + b"2", "1"), txn.add(key)))
        self.assertIsNone(self.db.get(key + b"2"))
