// SPDX-License-Identifier: Apache-2.0
/* The commands that a script calls. They run on the copies of the script's batch. */
#include "gateway/engine/evaluate.h"
#include "gateway/engine/group.h"
#include "gateway/engine/hooks.h"

struct call *call_nest(struct call *script, const struct bytes *argv, size_t argc, bool resp3)
{
    const size_t size = sizeof(struct call) + argc * sizeof(*argv);
    struct call *c = memory_take(&script->session->memory, size);

    CHECK(argc > 0);
    if (c == NULL) {
        return NULL;
    }
    memset(c, 0, offsetof(struct call, only_use));
    c->argc = argc;
    memcpy(c->argv, argv, argc * sizeof(*argv));
    c->session = script->session;
    c->state = CALL_RUNNING;
    c->parent = script;
    c->batch = script->batch;
    c->database = script->nested_database;
    c->kind = RESP_REQUEST;
    c->size = size;
    c->reply = (struct reply){.buffer.memory = &c->session->memory, .resp3 = resp3};
    call_look_up(c);
    return c;
}

bool call_is_for_scripts(const struct call *c)
{
    const unsigned flags = c->command->flags;

    /* A command whose keys cannot be found only says what is wrong with it. */
    return (flags & (COMMAND_NO_SCRIPT | COMMAND_ALONE)) == 0 &&
           (c->command->keys != KEYS_NONE || c->command->run == cmd_help ||
            (flags & (COMMAND_OPENS | COMMAND_IN_SCRIPT)) != 0);
}

static bool open_keys(struct call *c)
{
    if (!step_init(c, c->keys.n)) {
        return false;
    }
    c->uses_n = c->keys.n;
    for (size_t i = 1; i < c->keys.n; i++) {
        call_prefetch(c, c->database, call_key(c, i));
    }
    for (size_t i = 0; i < c->keys.n; i++) {
        c->uses[i] = (struct key_use){.key = call_stored_key(c, i),
                                      .need = NEED_ALL,
                                      .cell = evaluation_open_nested(c, call_key(c, i))};
        if (c->uses[i].cell == NULL) {
            return false;
        }
    }
    return true;
}

void call_run_nested(struct call *c)
{
    struct batch *b = c->batch;

    c->is_on_copies = true;
    if (!call_is_well_formed(c) || (engine_has_company(b->engine) && !group_may_run_nested(c))) {
        return;
    }
    if (!call_is_for_scripts(c)) {
        reply_error(&c->reply, "ERR This Redis command is not allowed from script");
    } else if ((c->command->flags & (COMMAND_WRITE | COMMAND_PUBSUB)) == COMMAND_WRITE &&
               (c->parent->command->flags & COMMAND_WRITE) == 0) {
        reply_error(&c->reply, "ERR Write commands are not allowed from read-only scripts.");
    } else if (call_has_good_keys(c) && open_keys(c)) {
        (void)call_evaluate(c, b);
        if (c->pending > 0) { /* until call_settle */
            batch_expect_answer(b);
            (void)evaluation_wait(b);
        }
        read_ahead_note_reply(c);
    }
    if (access_log_is_on(c)) {
        recorder_of(c)->ran_nested(c);
    }
}
