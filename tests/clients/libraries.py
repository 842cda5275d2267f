"""Debian's cache, session, lock and rate-limit libraries with their default options. Keys have no hash tags, and
concurrent callers are spread over the nodes in REDIS_URLS."""
import os
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlsplit

import cachelib
import django.conf
import dogpile.cache
import limits
import redis
from django.contrib.sessions.backends.cache import SessionStore
from django.core.cache import caches

URLS = os.environ["REDIS_URLS"].split()
THREADS = 6


def name(suffix):
    return f"library-{os.getpid()}-{suffix}"


def same(got, wanted):
    assert got == wanted, f"got {got!r:.200}, wanted {wanted!r:.200}"


def concurrently(work):
    """Calls work(node number) in each thread, and returns the results."""
    with ThreadPoolExecutor(THREADS) as pool:
        return list(pool.map(work, (i % len(URLS) for i in range(THREADS))))


def redis_py_pipeline():
    client = redis.Redis.from_url(URLS[0])
    keys = [name(f"pipeline-{i}") for i in range(20)]
    script = client.register_script("return redis.call('incrby', KEYS[1], ARGV[1])")
    pipeline = client.pipeline()
    for key in keys:
        pipeline.set(key, 10)
    script([keys[0]], [5], client=pipeline)
    same(pipeline.mget(keys[:2]).execute(), [True] * 20 + [15, [b"15", b"10"]])

    def transfer(pipe):
        balance = int(pipe.get(keys[0]))
        pipe.multi()
        pipe.set(keys[0], balance - 1).incr(keys[1])

    concurrently(lambda node: redis.Redis.from_url(URLS[node]).transaction(transfer, keys[0]))
    same(client.mget(keys[:2]), [b"%d" % (15 - THREADS), b"%d" % (10 + THREADS)])


def redis_py_lock():
    def add_one(node):
        client = redis.Redis.from_url(URLS[node])
        with client.lock(name("lock"), timeout=600) as lock:
            count = int(client.get(name("guarded")) or 0)
            lock.extend(60)
            lock.reacquire()
            client.set(name("guarded"), count + 1)

    concurrently(add_one)
    same(redis.Redis.from_url(URLS[0]).mget(name("guarded"), name("lock")), [b"%d" % THREADS, None])


def django_redis():
    backends = [{"BACKEND": "django_redis.cache.RedisCache", "LOCATION": url} for url in URLS]
    django.conf.settings.configure(
        SECRET_KEY="test", CACHES={"default": backends[0], **{str(i): each for i, each in enumerate(backends)}})
    cache = caches["default"]
    cache.set(name("hits"), 0)
    counts = concurrently(lambda node: [caches[str(node)].incr(name("hits")) for _ in range(35)])
    same(sorted(sum(counts, [])), list(range(1, 35 * THREADS + 1)))
    values = {name(f"django-{i}"): [i] for i in range(12)}
    cache.set_many(values)
    same(cache.get_many(values), values)
    same(cache.delete_pattern(name("django-*")), 12)
    with cache.lock(name("django-lock")):
        same(caches["1"].lock(name("django-lock")).acquire(blocking=False), False)
    session = SessionStore()
    session["user"] = 7
    session.create()
    same(SessionStore(session.session_key)["user"], 7)
    session.flush()


def limits_fixed_window():
    def hit(node):
        limiter = limits.strategies.FixedWindowRateLimiter(storages[node])
        return sum(limiter.hit(limits.parse("25/hour"), name("ip")) for _ in range(10))

    storages = [limits.storage.storage_from_string(url) for url in URLS]
    same(sum(concurrently(hit)), 25)


def cachelib_cache():
    address = urlsplit(URLS[0])
    cache = cachelib.RedisCache(address.hostname, address.port)
    values = {name(f"cachelib-{i}"): str(i) for i in range(12)}
    same(cache.set_many(values), list(values))
    same(cache.get_dict(*values), values)
    same((cache.add(name("new"), 1), cache.add(name("new"), 2), cache.inc(name("count"))), (True, False, 1))
    same(cache.delete_many(*values), list(values))


def dogpile_cache():
    created = []

    def fetch(node):
        region = dogpile.cache.make_region().configure(
            "dogpile.cache.redis", arguments={"url": URLS[node], "distributed_lock": True, "thread_local_lock": False})
        region.set_multi({name(f"dogpile-{i}"): i for i in range(12)})
        return region.get_or_create(name("dogpile"), lambda: created.append(node) or "value")

    same(concurrently(fetch), ["value"] * THREADS)
    same(len(created), 1)


LIBRARIES = [redis_py_pipeline, redis_py_lock, django_redis, limits_fixed_window, cachelib_cache, dogpile_cache]
for library in LIBRARIES:
    library()
print(f"libraries for Python: {len(LIBRARIES)} steps")
