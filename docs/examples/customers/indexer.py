"""Keeps one country's search index, HOME.db, up to date from a feed. It may be killed at any time.

usage: indexer.py HOME [--check]

With --check it stops once it has caught up, and compares the index with the store.
"""
import sqlite3
import sys

import domicile

home, check = sys.argv[1], "--check" in sys.argv
index = sqlite3.connect(f"{home}.db")
index.execute("PRAGMA secure_delete = ON")
index.execute("CREATE TABLE IF NOT EXISTS words (key BLOB PRIMARY KEY, text BLOB)")


def apply(event: domicile.FeedEvent) -> None:
    if event.kind == "put":
        index.execute("REPLACE INTO words VALUES (?, ?)", (event.key, event.value))
    elif event.kind in ("delete", "expire"):
        index.execute("DELETE FROM words WHERE key = ?", (event.key,))
    elif event.kind in ("left", "erased"):  # The key names the customer, and "0" is the byte after "/".
        index.execute("DELETE FROM words WHERE key >= ? AND key < ?", (event.key + b"/", event.key + b"0"))


db = domicile.connect(wait=True, connect_timeout=60, timeout=60)
db.feed_create(f"search-{home}", "cust/", home=home, existing=True)
with db.feed(f"search-{home}") as feed:
    while not (check and feed.caught_up):
        with index:  # Commits before the acknowledgement, so a crash can only repeat events.
            for event in feed.poll():
                apply(event)
        feed.ack()

stored = {entry.key: entry.value for entry in db.scan("cust/", home=home)}
if dict(index.execute("SELECT key, text FROM words")) != stored:
    sys.exit(f"the index of {home} differs from the store")
print(f"the index of {home} equals the store: {len(stored)} keys")
