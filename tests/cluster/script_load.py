"""Runs one Lua script on the same keys from several regions at once.

usage: script_load.py ROUNDS KEY[,KEY] URL...

Every region keeps the keys busy until each region has finished ROUNDS scripts on each of its connections. So a region
that loses every conflict fails the test with BUSY, whatever the speed of the machine.
"""
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import redis

CONNECTIONS = 4
INCREMENT = """
local count = tonumber(redis.call('get', KEYS[1]) or 0)
for _, key in ipairs(KEYS) do
  assert(tonumber(redis.call('get', key) or 0) == count)
  redis.call('set', key, count + 1)
end
return count + 1
"""

rounds, keys, urls = int(sys.argv[1]), sys.argv[2].split(","), sys.argv[3:]
results = [[] for _ in range(len(urls) * CONNECTIONS)]
stop = threading.Event()


def connection(number):
    script = redis.Redis.from_url(urls[number // CONNECTIONS]).register_script(INCREMENT)
    try:
        while not stop.is_set():
            start = time.monotonic()
            results[number].append((script(keys), time.monotonic() - start))
            if all(len(done) >= rounds for done in results):
                return
    finally:
        stop.set()


with ThreadPoolExecutor(len(results)) as pool:
    list(pool.map(connection, range(len(results))))
counts = sorted(count for done in results for count, _ in done)
assert counts == list(range(1, len(counts) + 1)), "an increment was lost or repeated"
assert redis.Redis.from_url(urls[0]).mget(keys) == [b"%d" % len(counts)] * len(keys)
regions = [sum(results[at:at + CONNECTIONS], []) for at in range(0, len(results), CONNECTIONS)]
print("; ".join(f"{len(done)} scripts, slowest {max(took for _, took in done):.1f} s" for done in regions))
