"""Runs a Lua script on keys that plain SETs overwrite without a pause.

usage: script_flood.py KEY[,KEY...] SCRIPT_URL SET_URL...

The SETs go on until the script has committed, so a script that loses every conflict fails the test with BUSY.
"""
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import redis

APPEND = "for _, key in ipairs(KEYS) do redis.call('append', key, '!') end"

keys, script_url, set_urls = sys.argv[1].split(","), sys.argv[2], sys.argv[3:]
flooding = threading.Barrier(len(keys) * len(set_urls) + 1, timeout=60)
stop = threading.Event()


def flood(url, key):
    """Returns the longest time that a SET took."""
    client, slowest = redis.Redis.from_url(url), 0
    client.set(key, "first")
    flooding.wait()
    while not stop.is_set():
        start = time.monotonic()
        client.set(key, start)
        slowest = max(slowest, time.monotonic() - start)
    return slowest


with ThreadPoolExecutor(flooding.parties) as pool:
    writers = [pool.submit(flood, url, key) for url in set_urls for key in keys]
    try:
        flooding.wait()
        began = time.monotonic()
        redis.Redis.from_url(script_url).eval(APPEND, len(keys), *keys)
        took = time.monotonic() - began
    finally:
        stop.set()
    print(f"script {took:.1f} s, slowest SET {max(writer.result() for writer in writers):.1f} s")
