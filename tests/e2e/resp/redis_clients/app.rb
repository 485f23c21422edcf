# SPDX-License-Identifier: Apache-2.0
# redis-rb. See test_gateway_clients.py.
require "redis"

def same(got, wanted)
  raise "#{got.inspect} is not #{wanted.inspect}" unless got == wanted
end

r = Redis.new(host: "127.0.0.1", port: ARGV[0].to_i, id: "ruby", timeout: 60)
same [r.set("rb:a", 1, nx: true, ex: 900), r.setnx("rb:a", 2), r.getset("rb:a", 5)], [true, false, "1"]
same r.watch("rb:a") { r.multi { |m| m.decrby("rb:a", 2) && m.expire("rb:a", 900) } }, [3, true]
same r.pipelined { |p| p.mset("rb:b", "é") && p.strlen("rb:b") && p.type("rb:c") }, ["OK", 2, "none"]
same r.scan_each(match: "rb:*", count: 1).to_a, %w[rb:a rb:b]
same [r.mget("rb:a", "rb:c"), r.del("rb:a", "rb:c"), r.info["role"]], [["3", nil], 1, "master"]
same r.watch("rb:a", "rb:b") { r.multi { |m| m.renamenx("rb:b", "rb:a") && m.get("rb:a") } }, [true, "é"]

n = 0
until r.exists?("stop")
  same r.incr("rounds:ruby"), n += 1
  sleep 0.002
end
