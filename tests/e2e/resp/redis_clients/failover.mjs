// SPDX-License-Identifier: Apache-2.0
// A client for Cluster or Sentinel: LIBRARY-MODE PORT... It counts until the key `stop` exists.
import { setTimeout as sleep } from "node:timers/promises";
import Redis from "ioredis";
import { createCluster, createSentinel } from "redis";

const [name, ...ports] = process.argv.slice(2);
const nodes = ports.map((port) => ({ host: "127.0.0.1", port: Number(port) }));
const quiet = (client) => client.on("error", () => {});
const client = await {
  "ioredis-cluster": () => quiet(new Redis.Cluster(nodes.slice(0, 1))),
  "ioredis-sentinel": () => quiet(new Redis({ name: "mymaster", sentinels: nodes.slice(0, 1) })),
  // Without `useReplicas` it remembers no other nodes than primaries and these.
  "node-redis-cluster": () =>
    quiet(createCluster({ rootNodes: nodes.map((socket) => ({ socket })) })).connect(),
  "node-redis-sentinel": () =>
    quiet(createSentinel({ name: "mymaster", sentinelRootNodes: nodes.slice(0, 1) })).connect(),
}[name]();
for (;;) {
  try {
    await client.incr(`rounds:${name}`);
    if (await client.exists("stop")) process.exit(0);
  } catch {
    // The command that was under way may fail, as with Redis.
  }
  await sleep(20);
}
