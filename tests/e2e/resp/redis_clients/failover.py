# SPDX-License-Identifier: Apache-2.0
"""redis-py for Cluster or Sentinel: MODE PORT... It counts until the key `stop` exists."""

import logging
import sys
import time

import redis
from redis.cluster import ClusterNode
from redis.sentinel import Sentinel

logging.disable()
mode, nodes = sys.argv[1], [("127.0.0.1", int(port)) for port in sys.argv[2:]]
if mode == "cluster":
    client = redis.RedisCluster(*nodes[0])
else:  # It does not ask a sentinel for the others.
    client = Sentinel(nodes).master_for("mymaster")
while True:
    try:
        client.incr(f"rounds:redis-py-{mode}")
        if client.exists("stop"):
            break
    except (redis.ConnectionError, redis.exceptions.RedisClusterException):
        # The command that was under way fails, as with Redis. Release 4.3 cannot read the slots
        # again once its first node has died, so it needs a new client.
        if mode == "cluster" and redis.VERSION < (4, 4):
            client = redis.RedisCluster(startup_nodes=[ClusterNode(n.host, n.port) for n in client.get_nodes()])
    time.sleep(0.02)
