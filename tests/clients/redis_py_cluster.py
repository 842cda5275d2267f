"""redis-py for Redis Cluster, as Debian has it: it wants a node with `redis.mode: cluster`."""
import os

import redis
from redis.crc import key_slot

client = redis.RedisCluster.from_url(os.environ["REDIS_URL"])
values = {f"client-{os.getpid()}-{i}": b"%d" % i for i in range(30)}
assert all(client.mset_nonatomic(values))
assert client.mget_nonatomic(list(values)) == list(values.values())
assert {key.decode() for key in client.scan_iter(f"client-{os.getpid()}-*")} == set(values)
assert client.delete(*values) == len(values)
for key in b"123456789", b"a{b}c", b"{}a", b"{{a}}", b"a{", bytes(range(128, 256)):
    assert client.cluster_keyslot(key) == key_slot(key), key
(node,) = client.cluster_nodes().values()
assert node["slots"] == [["0", "16383"]], node
print(f"redis-py {redis.__version__} for clusters")
