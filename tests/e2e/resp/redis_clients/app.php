<?php
// SPDX-License-Identifier: Apache-2.0
// phpredis, and PHP's sessions in it. See test_gateway_clients.py.

function same($got, $wanted)
{
    if ($got !== $wanted) {
        throw new Exception(json_encode($got) . " is not " . json_encode($wanted));
    }
}

$r = new Redis();
$r->connect("127.0.0.1", (int)$argv[1]);
same([$r->set("php:a", 1, ["nx", "ex" => 900]), $r->setnx("php:a", 2)], [true, false]);
same($r->multi()->incrBy("php:a", 2)->persist("php:a")->ttl("php:a")->exec(), [3, true, -1]);
same($r->pipeline()->setex("php:b", 900, "x")->mget(["php:b", "php:c"])->exec(), [true, ["x", false]]);
$cursor = null;
same($r->scan($cursor, "php:*"), ["php:a", "php:b"]);
same([$r->type("php:a"), $r->del("php:a", "php:c"), $r->info()["role"]], [Redis::REDIS_STRING, 1, "master"]);
same($r->multi()->msetnx(["php:a" => 1, "php:b" => 2])->rename("php:b", "php:c")->exec(), [false, true]);

ini_set("session.save_handler", "redis");
ini_set("session.save_path", "tcp://127.0.0.1:$argv[1]");
ini_set("redis.session.locking_enabled", "1");
for ($n = 1; !$r->exists("stop"); $n++) {
    session_id("visitor");
    session_start();
    same($_SESSION["n"] = ($_SESSION["n"] ?? 0) + 1, $n);
    session_write_close();
    same($r->incr("rounds:php"), $n);
    usleep(2000);
}
