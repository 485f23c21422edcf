# SPDX-License-Identifier: Apache-2.0
"""redis-py for Cluster or Sentinel: MODE PORT... It counts until the key `stop` exists."""

import sys
import time

import redis
from redis.sentinel import Sentinel

mode, ports = sys.argv[1], [int(port) for port in sys.argv[2:]]
if mode == "cluster":
    client = redis.RedisCluster("127.0.0.1", ports[0])
else:  # It does not ask a sentinel for the others.
    client = Sentinel([("127.0.0.1", port) for port in ports]).master_for("mymaster")
while True:
    try:
        client.incr(f"rounds:redis-py-{mode}")
        if client.exists("stop"):
            break
    except (redis.ConnectionError, redis.exceptions.RedisClusterException):
        pass  # The command that was under way fails, as with Redis.
    time.sleep(0.02)
