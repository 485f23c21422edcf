// SPDX-License-Identifier: Apache-2.0
/* hiredis. See test_gateway_clients.py. */
#include "common/check.h"

#include <hiredis/hiredis.h>

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static long long integer_of(redisReply *reply)
{
    long long value;

    CHECK(reply != NULL && reply->type == REDIS_REPLY_INTEGER);
    value = reply->integer;
    freeReplyObject(reply);
    return value;
}

int main(int argc, char **argv)
{
    static const char bytes[] = "\0\r\n\xff";
    redisContext *c = argc < 2 ? NULL : redisConnect("127.0.0.1", (int)strtol(argv[1], NULL, 10));
    redisReply *reply;
    void *next = NULL;

    CHECK(c != NULL && c->err == 0);
    CHECK(integer_of(redisCommand(c, "SETNX c:a %b", bytes, sizeof(bytes))) == 1);
    reply = redisCommand(c, "MGET c:a c:none");
    CHECK(reply != NULL && reply->elements == 2 && reply->element[1]->type == REDIS_REPLY_NIL);
    CHECK(reply->element[0]->len == sizeof(bytes) &&
          memcmp(reply->element[0]->str, bytes, sizeof(bytes)) == 0);
    freeReplyObject(reply);
    for (long long n = 0; integer_of(redisCommand(c, "EXISTS stop")) == 0; (void)usleep(2000)) {
        for (int i = 0; i < 8; i++) {
            CHECK(redisAppendCommand(c, "INCR rounds:hiredis") == REDIS_OK);
        }
        for (int i = 0; i < 8; i++) {
            CHECK(redisGetReply(c, &next) == REDIS_OK && integer_of(next) == ++n);
        }
    }
    redisFree(c);
    return 0;
}
