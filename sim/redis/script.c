// SPDX-License-Identifier: Apache-2.0
#include "sim/redis/script.h"

#include "common/hex.h"
#include "sim/gateway/proxy.h"

#include <openssl/sha.h>

/* The routines are the forms that begin with @. Those that get keys from a scan or a collection use
 * each of them, which the gateway has to read ahead.
 *
 * The interpreter reads the clock after 1,000 instructions, and also at moments that depend on
 * addresses. So that runs repeat, poll() makes it do so wherever time may have passed. */
#define DEFINITIONS                                                                                \
    "local function poll() for _ = 1, 1100 do end end\n"                                           \
    "local function call(...)\n"                                                                   \
    "  local reply = redis.pcall(...)\n"                                                           \
    "  poll()\n"                                                                                   \
    "  return reply\n"                                                                             \
    "end\n"                                                                                        \
    "local routines = {}\n"                                                                        \
    "routines['@visit'] = function()\n"                                                            \
    "  local found = {}\n"                                                                         \
    "  for _, key in ipairs(call('keys', 'r*')) do\n"                                              \
    "    found[#found + 1] = call('exists', key) == 1 and key or 'vanished'\n"                     \
    "  end\n"                                                                                      \
    "  return found\n"                                                                             \
    "end\n"                                                                                        \
    "routines['@purge'] = function()\n"                                                            \
    "  for _, key in ipairs(call('keys', 'r*')) do call('del', key) end\n"                         \
    "  return true\n"                                                                              \
    "end\n"                                                                                        \
    "routines['@follow'] = function(key, command, ...)\n"                                          \
    "  local n = 0\n"                                                                              \
    "  for _, element in ipairs(call(command, key, ...)) do\n"                                     \
    "    n = n + call('exists', 'r' .. string.char(97 + element:match('%d+') % 6))\n"              \
    "  end\n"                                                                                      \
    "  return n\n"                                                                                 \
    "end\n"                                                                                        \
    "routines['@compute'] = function(n)\n"                                                         \
    "  for _ = 1, n * n * 20 do\n"                                                                 \
    "    redis.sha1hex('" PROXY_SLOW_TEXT "')\n"                                                   \
    "    poll()\n"                                                                                 \
    "  end\n"                                                                                      \
    "  return true\n"                                                                              \
    "end\n"                                                                                        \
    "routines['@allocate'] = function() return (pcall(string.rep, 'x', 2 ^ 28)) end\n"             \
    "routines['@raise'] = function() error({err = '" SCRIPT_ERROR "'}) end\n"                      \
    "local function run(keys, args)\n"                                                             \
    "  local replies, at = {}, 1\n"                                                                \
    "  poll()\n"                                                                                   \
    "  while at <= #args do\n"                                                                     \
    "    local last, routine = at + args[at], routines[args[at + 1]]\n"                            \
    "    replies[#replies + 1] = routine and routine(unpack(args, at + 2, last)) or\n"             \
    "        not routine and call(unpack(args, at + 1, last))\n"                                   \
    "    at = last + 1\n"                                                                          \
    "  end\n"                                                                                      \
    "  return replies\n"                                                                           \
    "end\n"

const char script_source[] = DEFINITIONS "return run(KEYS, ARGV)";
const char script_library[] =
    "#!lua name=simulator\n" DEFINITIONS "redis.register_function('" SCRIPT_FUNCTION "', run)";

const char *script_sha1(char to[static SCRIPT_SHA1_TEXT])
{
    uint8_t digest[SHA_DIGEST_LENGTH] = {0};

    (void)SHA1((const uint8_t *)script_source, sizeof(script_source) - 1, digest);
    (void)hex_encode(digest, sizeof(digest), to);
    return to;
}
