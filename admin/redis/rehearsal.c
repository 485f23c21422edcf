// SPDX-License-Identifier: Apache-2.0
#include "admin/redis/rehearsal.h"

#include "admin/redis/rewrite.h"

/* If the server does not tell, the command may write. */
static bool may_write(struct primary *p, struct bytes name)
{
    static const char flag[] = "+write\r\n";
    struct outcome refusal = {};

    link_send(&p->questions, WORDS(word_of("COMMAND"), word_of("INFO"), name));
    const struct reader r = primary_reply(p, "COMMAND", &refusal);

    if (r.failed) {
        return !IS_ONE_OF(name, "commandlog", "hotkeys", "clusterscan", "post");
    }
    return memmem(r.rest.p, r.rest.n, flag, strlen(flag)) != nullptr;
}

static void add_calls(json_t *calls, struct bytes name, int64_t n)
{
    const struct excerpt printable = excerpt_of(name, 64);

    n += json_integer_value(json_object_get(calls, printable.text));
    (void)json_object_set_new(calls, printable.text, json_integer(n));
}

void rehearsal_find_commands(struct replay *y, struct primary *p, json_t *calls)
{
    struct buffer room = {.memory = &p->outcome->memory};
    struct bytes name,
        rest = word_of(lineage_ask(p, &room, WORDS(word_of("INFO"), word_of("commandstats"))));
    int64_t calls_n;

    while (outcome_is_good(p->outcome) && server_info_next_command(&rest, &name, &calls_n)) {
        if (!follow_can_repeat(y, name) && may_write(lineage_top(p), name)) {
            add_calls(calls, name, calls_n);
        }
    }
    buffer_clear(&room);
}
