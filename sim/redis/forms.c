// SPDX-License-Identifier: Apache-2.0
#include "sim/redis/forms.h"

#include "common/check.h"

#include <stdcountof.h>
#include <string.h>

enum {
    STRING = 1 << TYPE_STRING,
    LIST = 1 << TYPE_LIST,
    SET = 1 << TYPE_SET,
    HASH = 1 << TYPE_HASH,
    ZSET = 1 << TYPE_ZSET,
    STREAM = 1 << TYPE_STREAM,
    ANY = (1 << MODEL_TYPES) - 1,

    ONE = FORM_SINGLE,
    WAITS = FORM_SINGLE | FORM_BLOCKS,
    LISTS = FORM_SCANS | FORM_BY_KEY,
    EMPTIES = FORM_SCANS | FORM_OPENS,
};

const struct form forms[] = {
    {"get K", VERB_READ, STRING, REPLY_ELEMENTS, 20, 0},
    {"mget K L", VERB_READ_BOTH, STRING, REPLY_ELEMENTS, 10, 0},
    {"getrange K 0 -1", VERB_READ, STRING, REPLY_ELEMENTS, 4, 0},
    {"append K E", VERB_ADD, STRING, REPLY_OPAQUE, 30, ONE},
    {"set K E", VERB_REPLACE, STRING, REPLY_OPAQUE, 10, ONE},
    {"mset K E L E", VERB_REPLACE_BOTH, STRING, REPLY_OPAQUE, 6, ONE},
    {"getdel K", VERB_POP_ALL, STRING, REPLY_ELEMENTS, 6, 0},
    {"llen K", VERB_WRONG_TYPE, STRING, REPLY_NUMBER, 2, 0},

    {"lrange K 0 -1", VERB_READ, LIST, REPLY_ELEMENTS, 16, 0},
    {"sort_ro K alpha", VERB_READ_SORTED, LIST | SET | ZSET, REPLY_ELEMENTS, 2, 0},
    {"llen K", VERB_COUNT, LIST, REPLY_NUMBER, 4, 0},
    {"rpush K E", VERB_ADD, LIST, REPLY_NUMBER, 24, 0},
    {"lpush K E", VERB_PREPEND, LIST, REPLY_NUMBER, 6, 0},
    {"linsert K before X E", VERB_INSERT, LIST, REPLY_NUMBER, 6, ONE},
    {"lrem K 0 X", VERB_REMOVE, LIST, REPLY_NUMBER, 8, 0},
    {"lpop K N", VERB_POP, LIST, REPLY_ELEMENTS, 6, 0},
    {"rpop K", VERB_POP_LAST, LIST, REPLY_ELEMENTS, 4, 0},
    {"ltrim K -N -1", VERB_KEEP_LAST, LIST, REPLY_OPAQUE, 2, 0},
    {"lmove K L left right", VERB_MOVE_FIRST, LIST, REPLY_ELEMENTS, 4, ONE},
    {"blpop K T", VERB_POP, LIST, REPLY_ELEMENTS, 4, WAITS},
    {"blpop K L T", VERB_POP_EITHER, LIST, REPLY_ELEMENTS, 4, WAITS},
    {"blmpop T 2 K L left count N", VERB_POP_EITHER, LIST, REPLY_ELEMENTS, 2, FORM_BLOCKS},
    {"blmove K L left right T", VERB_MOVE_FIRST, LIST, REPLY_ELEMENTS, 2, WAITS},

    {"smembers K", VERB_READ, SET, REPLY_UNORDERED, 16, 0},
    {"scard K", VERB_COUNT, SET, REPLY_NUMBER, 4, 0},
    {"sismember K X", VERB_HAS, SET, REPLY_NUMBER, 4, 0},
    {"sadd K E", VERB_ADD, SET, REPLY_NUMBER, 24, 0},
    {"srem K X", VERB_REMOVE, SET, REPLY_NUMBER, 20, 0},
    {"smove K L X", VERB_MOVE_ELEMENT, SET, REPLY_NUMBER, 8, 0},
    {"sunionstore K K L", VERB_UNION, SET, REPLY_NUMBER, 3, 0},

    {"hgetall K", VERB_READ, HASH, REPLY_UNORDERED, 12, 0},
    {"hkeys K", VERB_READ, HASH, REPLY_UNORDERED, 4, 0},
    {"hlen K", VERB_COUNT, HASH, REPLY_NUMBER, 4, 0},
    {"hexists K X", VERB_HAS, HASH, REPLY_NUMBER, 4, 0},
    {"hset K F", VERB_ADD, HASH, REPLY_NUMBER, 24, 0},
    {"hdel K X", VERB_REMOVE, HASH, REPLY_NUMBER, 28, 0},

    {"zrange K 0 -1", VERB_READ, ZSET, REPLY_ELEMENTS, 12, 0},
    {"zrangebyscore K -inf +inf withscores", VERB_READ, ZSET, REPLY_ELEMENTS, 4, 0},
    {"zcard K", VERB_COUNT, ZSET, REPLY_NUMBER, 4, 0},
    {"zadd K Z", VERB_ADD, ZSET, REPLY_NUMBER, 28, 0},
    {"zrem K X", VERB_REMOVE, ZSET, REPLY_NUMBER, 10, 0},
    {"zpopmin K N", VERB_POP, ZSET, REPLY_ELEMENTS, 6, 0},
    {"zpopmax K", VERB_POP_LAST, ZSET, REPLY_ELEMENTS, 4, 0},
    {"zremrangebyrank K 0 <N", VERB_KEEP_LAST, ZSET, REPLY_NUMBER, 2, 0},
    {"zunionstore K 2 K L aggregate max", VERB_UNION, ZSET, REPLY_NUMBER, 3, 0},
    {"bzpopmin K T", VERB_POP, ZSET, REPLY_ELEMENTS, 4, WAITS},
    {"bzpopmin K L T", VERB_POP_EITHER, ZSET, REPLY_ELEMENTS, 4, WAITS},
    {"bzmpop T 2 K L min count N", VERB_POP_EITHER, ZSET, REPLY_ELEMENTS, 2, FORM_BLOCKS},

    {"xrange K - +", VERB_READ, STREAM, REPLY_ELEMENTS, 14, 0},
    {"xlen K", VERB_COUNT, STREAM, REPLY_NUMBER, 4, 0},
    {"xadd K * F", VERB_ADD, STREAM, REPLY_OPAQUE, 50, ONE},
    {"xtrim K maxlen N", VERB_KEEP_LAST, STREAM, REPLY_NUMBER, 5, 0},
    {"xgroup create K g 0 mkstream", VERB_CREATE_GROUP, STREAM, REPLY_OPAQUE, 8, 0},
    {"xreadgroup group g c count 1 streams K >", VERB_READ_GROUP, STREAM, REPLY_ELEMENTS, 6, 0},
    {"xread block M streams K 0", VERB_READ, STREAM, REPLY_ELEMENTS, 4, WAITS | FORM_NO_SCRIPT},
    {"xreadgroup group g c count 1 block M streams K >", VERB_READ_GROUP, STREAM, REPLY_ELEMENTS, 6,
     WAITS | FORM_NO_SCRIPT},

    {"exists K", VERB_EXISTS, ANY, REPLY_NUMBER, 2, 0},
    {"strlen K", VERB_WRONG_TYPE, ANY & ~STRING, REPLY_NUMBER, 1, 0},
    {"del K", VERB_DELETE, ANY, REPLY_NUMBER, 2, 0},
    {"unlink K L", VERB_DELETE_BOTH, ANY, REPLY_NUMBER, 1, 0},
    {"rename K L", VERB_RENAME, ANY, REPLY_OPAQUE, 2, 0},
    {"copy K L replace", VERB_COPY, ANY, REPLY_NUMBER, 2, 0},
    {"move K O", VERB_MOVE_KEY, ANY, REPLY_NUMBER, 2, 0},
    {"expire K 9000000", VERB_EXPIRE, ANY, REPLY_NUMBER, 1, FORM_TIMED},
    {"expireat K A", VERB_EXPIRE, ANY, REPLY_NUMBER, 1, FORM_TIMED},
    {"persist K", VERB_PERSIST, ANY, REPLY_NUMBER, 2, FORM_TIMED},
    {"pexpiretime K", VERB_NOTHING, ANY, REPLY_OPAQUE, 1, FORM_TIMED},
    {"publish rz hello", VERB_NOTHING, ANY, REPLY_OPAQUE, 1, 0},

    {"keys r*", VERB_LIST_KEYS, ANY, REPLY_KEYS, 3, FORM_SCANS},
    {"scan 0 count 100", VERB_LIST_KEYS, ANY, REPLY_SCAN, 2, LISTS},
    {"dbsize", VERB_COUNT_KEYS, ANY, REPLY_NUMBER, 2, LISTS},
    {"randomkey", VERB_ANY_KEY, ANY, REPLY_KEYS, 1, LISTS},
    {"flushdb", VERB_FLUSH, ANY, REPLY_OPAQUE, 1, EMPTIES},
    {"flushall", VERB_FLUSH_ALL, ANY, REPLY_OPAQUE, 1, EMPTIES},
    {"swapdb D O", VERB_SWAP, ANY, REPLY_OPAQUE, 2, FORM_SCANS | FORM_OPENS},

    {"@visit", VERB_LIST_KEYS, ANY, REPLY_KEYS, 2, FORM_SCANS | FORM_OPENS},
    {"@purge", VERB_FLUSH, ANY, REPLY_OPAQUE, 1, FORM_SCANS | FORM_OPENS},
    {"@follow K lrange 0 -1", VERB_FOLLOW, LIST, REPLY_NUMBER, 6, FORM_OPENS},
    {"@follow K smembers", VERB_FOLLOW, SET, REPLY_NUMBER, 6, FORM_OPENS},
    {"@follow K hkeys", VERB_FOLLOW, HASH, REPLY_NUMBER, 6, FORM_OPENS},
    {"@follow K zrange 0 -1", VERB_FOLLOW, ZSET, REPLY_NUMBER, 6, FORM_OPENS},
    {"@compute N", VERB_NOTHING, ANY, REPLY_OPAQUE, 10, FORM_SLOW},

    {"publish rz B", VERB_NOTHING, ANY, REPLY_OPAQUE, 1, FORM_TOO_BIG},
    {"setrange rz 100000000 x", VERB_NOTHING, ANY, REPLY_OPAQUE, 1, FORM_TOO_BIG},
    {"setbit rz 4000000000 1", VERB_NOTHING, ANY, REPLY_OPAQUE, 1, FORM_TOO_BIG},
    {"@allocate", VERB_NOTHING, ANY, REPLY_OPAQUE, 1, FORM_TOO_BIG},
};

const size_t forms_n = countof(forms);

const struct form *form_for(enum model_verb verb, enum model_type type)
{
    const struct form *f = forms;

    while (f->verb != verb || (f->types >> type & 1) == 0) {
        CHECK(++f < forms + forms_n);
    }
    return f;
}

bool form_has(const struct form *f, char placeholder)
{
    return strchr(f->text, placeholder) != NULL;
}
