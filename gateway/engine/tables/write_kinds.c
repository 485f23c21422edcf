// SPDX-License-Identifier: Apache-2.0
#include "gateway/engine/tables/write_kinds.h"

#include <stdcountof.h>

/* Any other command that writes has all zeros: it alters its keys, unless it replies null or 0. */
static const struct {
    struct write_kind kind;
    const char *names; /* each between two spaces */
} kinds[] = {
    {{WRITE_REPLACES, ELEMENTS_NONE, .always_counts = true},
     " setex psetex getset mset del unlink getdel rename restore bitop sdiffstore sinterstore"
     " sunionstore zdiffstore zinterstore zunionstore zrangestore geosearchstore "},
    {{WRITE_REPLACES, ELEMENTS_NONE, .always_counts = false},
     " set setnx msetnx msetex delex delifeq renamenx move copy "},
    {{WRITE_ADDS, ELEMENTS_NONE, .always_counts = true},
     " incr incrby incrbyfloat decr decrby append lpush rpush xadd pfadd pfmerge "},
    {{WRITE_ADDS, ELEMENTS_NONE, .always_counts = false}, " lpushx rpushx linsert xack "},
    {{WRITE_REPLACES, ELEMENTS_LISTED, .always_counts = true}, " hdel sadd srem zrem "},
    {{WRITE_REPLACES, ELEMENTS_PAIRED, .always_counts = true}, " hset hmset lset setbit setrange "},
    {{WRITE_REPLACES, ELEMENTS_PAIRED, .always_counts = false}, " hsetnx "},
    {{WRITE_ADDS, ELEMENTS_PAIRED, .always_counts = true}, " hincrby hincrbyfloat "},
    {{WRITE_REPLACES, ELEMENTS_SCORED, .always_counts = true}, " zadd geoadd "},
    {{WRITE_ADDS, ELEMENTS_SCORED, .always_counts = true}, " zincrby "},
    {{WRITE_REPLACES, ELEMENTS_EXPIRY, .always_counts = false},
     " expire pexpire expireat pexpireat persist getex "},
    /* Two paths may overlap, so these count for the whole document, like other JSON commands. */
    {{WRITE_ALTERS, ELEMENTS_NONE, .always_counts = true},
     " json.del json.forget json.clear json.arrtrim "},
    {{WRITE_FLUSHES, ELEMENTS_NONE, .always_counts = true}, " flushdb flushall swapdb "},
    {{WRITE_NESTS, ELEMENTS_NONE, .always_counts = false}, " eval evalsha fcall exec "},
};

static bool is_among(const char *names, const char *name)
{
    const size_t n = strlen(name), length = strlen(names);

    for (size_t at = 1; at + n < length; at++) {
        if (names[at - 1] == ' ' && names[at + n] == ' ' && memcmp(names + at, name, n) == 0) {
            return true;
        }
    }
    return false;
}

void write_kinds_init(struct engine *e)
{
    for (size_t row = 0; row < e->table.n; row++) {
        const struct command *command = e->table.rows[row].command;

        for (size_t i = 0; i < countof(kinds) && (command->flags & COMMAND_WRITE) != 0; i++) {
            if (is_among(kinds[i].names, command->name)) {
                e->write_kinds[row] = kinds[i].kind;
            }
        }
    }
}

/* SET with GET replies null where it has created its key. */
static bool is_set_with_get(const struct call *c)
{
    bool has_get = false;

    for (size_t i = 3; word_is(c->argv[0], "set") && i < c->argc; i++) {
        has_get |= word_is(c->argv[i], "get");
    }
    return has_get;
}

bool write_has_counted(const struct call *c)
{
    const struct bytes reply = buffer_bytes(&c->reply.buffer);

    if (reply.n < strlen("_\r\n") || reply.p[0] == '-') {
        return false;
    }
    if (write_kind_of(c).always_counts) {
        return true;
    }
    if (reply.p[0] == ':') {
        return reply.p[1] != '0';
    }
    return (reply.p[0] != '_' && reply.p[1] != '-') || is_set_with_get(c);
}

static bool is_option(struct bytes word)
{
    return word.n > 0 && word.p[0] >= 'A';
}

size_t write_list_elements(const struct call *c, struct bytes ret[static WRITE_ELEMENTS_MAX])
{
    const enum write_elements form = write_kind_of(c).elements;
    size_t n = 0;

    if (form == ELEMENTS_EXPIRY) {
        ret[0] = word_of("time to live");
        return 1;
    }
    for (size_t i = c->argc - (form == ELEMENTS_PAIRED ? 2 : 1);
         form != ELEMENTS_NONE && i >= 2 && n < WRITE_ELEMENTS_MAX &&
         (form != ELEMENTS_SCORED || (i > 2 && !is_option(c->argv[i - 1])));
         i -= form == ELEMENTS_LISTED ? 1 : 2) {
        ret[n++] = c->argv[i];
    }
    return n;
}
