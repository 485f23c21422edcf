// SPDX-License-Identifier: Apache-2.0
// node-redis over TLS and ioredis, with sessions, a rate limit and a lock. See test_gateway_clients.py.
import { deepEqual as same, ok, rejects } from "node:assert/strict";
import { readFileSync } from "node:fs";
import { RedisStore as Sessions } from "connect-redis";
import Ioredis from "ioredis";
import { RedisStore as Limiter } from "rate-limit-redis";
import { createClient, WatchError } from "redis";
import Redlock from "redlock";

const [port, tlsPort, ...pems] = process.argv.slice(2);
const [ca, cert, key] = pems.map((path) => readFileSync(path));
const LONG_MS = 600000;

async function nodeRedisCalls(r, other) {
  same(await r.set("js:a", "1", { condition: "NX", expiration: { type: "EX", value: 900 } }), "OK");
  same(await r.set("js:a", "2", { condition: "NX" }), null);
  same(await Promise.all([r.incrBy("js:a", 4), r.append("js:a", "0"), r.get("js:a")]), [5, 2, "50"]);
  same(await r.multi().decr("js:a").persist("js:a").ttl("js:a").exec(), [49, 1, -1]);
  same(await r.mGet(["js:a", "js:none"]), ["49", null]);
  await r.watch("js:a");
  await other.set("js:a", "x");
  await rejects(r.multi().del("js:a").exec(), WatchError);
  await rejects(r.hGetAll("js:a"), /WRONGTYPE/);
  same((await r.configGet("maxmemory-policy"))["maxmemory-policy"], "noeviction");
  same((await r.clientInfo()).resp, 3);
  same((await r.commandInfo(["get"]))[0].arity, 2);
  same(await new Promise((heard) => r.subscribe("js", heard).then(() => other.publish("js", "hi"))), "hi");
  same(await r.getDel("js:a"), "x");
}

async function ioredisCalls(r) {
  const bytes = Buffer.from([0, 13, 10, 255]);
  same(await r.mset({ "io:a": bytes, "io:b": 1 }), "OK");
  same(await r.getBuffer("io:a"), bytes);
  same(await r.pipeline().incr("io:b").strlen("io:a").exec(), [[null, 2], [null, 4]]);
  same(await r.multi().incr("io:b").expire("io:b", 900, "NX").exec(), [[null, 3], [null, 1]]);
  same(await r.multi().copy("io:b", "io:c").rename("io:c", "io:a").exec(), [[null, 1], [null, "OK"]]);
  same((await r.scanStream({ match: "io:*", count: 1 }).toArray()).flat(), ["io:a", "io:b"]);
  same(await r.unlink("io:a", "io:b", "io:c"), 2);
}

async function countUnderLock(redlock, r) {
  const lock = await redlock.lock(["js:lock", "js:lock2"], LONG_MS);
  const before = Number(await r.get("js:locked"));
  await lock.extend(LONG_MS);
  await r.set("js:locked", before + 1);
  await lock.unlock();
}

async function main() {
  const socket = { host: "127.0.0.1", port: tlsPort, tls: true, ca, cert, key, connectTimeout: LONG_MS };
  const r = await createClient({ socket }).connect();
  const io = new Ioredis(Number(port), "127.0.0.1");
  await nodeRedisCalls(r, io);
  await ioredisCalls(io);

  const sessions = new Sessions({ client: r });
  const limiter = new Limiter({ sendCommand: (...words) => r.sendCommand(words) });
  const redlock = new Redlock([io], { retryCount: -1, retryDelay: 5, retryJitter: 5 });
  await limiter.init({ windowMs: LONG_MS });
  for (let n = 1; !(await r.exists("stop")); n++) {
    await sessions.set("id", { cookie: {}, n });
    await sessions.touch("id", { cookie: {} });
    same((await sessions.get("id")).n, n);
    same((await limiter.increment("ip")).totalHits, n);
    ok((await limiter.get("ip")).resetTime > new Date());
    await Promise.all([countUnderLock(redlock, io), countUnderLock(redlock, r)]);
    same(await r.get("js:locked"), `${2 * n}`);
    same(await io.incr("rounds:node"), n);
  }
  same(await sessions.ids(), ["id"]);
  await sessions.clear();
  same(await sessions.length(), 0);
  await Promise.all([r.close(), io.quit()]);
}

await main();
