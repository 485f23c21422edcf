// SPDX-License-Identifier: Apache-2.0
/* What a command must pass before its handler runs. All of it follows from its row in the table. */
#include "gateway/commands/handlers.h"

static void refuse_unknown(struct call *c)
{
    struct buffer quoted = {.memory = &c->session->memory};
    struct bytes text = word_of("");

    for (size_t i = 1; i < c->argc && text.n < WORD_QUOTED_MAX; i++) {
        size_t left = WORD_QUOTED_MAX - text.n;
        struct bytes part = {c->argv[i].p, c->argv[i].n < left ? c->argv[i].n : left};

        buffer_format(&quoted, "'%.*s' ", WORD_QUOTE(part));
        text = quoted.p == NULL ? text : buffer_bytes(&quoted);
    }
    c->session->engine->counters.commands_unknown++;
    reply_error(&c->reply, "ERR unknown command '%.*s', with args beginning with: %.*s",
                WORD_QUOTE(c->argv[0]), (int)text.n, (const char *)text.p);
    buffer_clear(&quoted);
}

static bool is_well_formed(struct call *c)
{
    char title[COMMAND_TITLE_MAX];

    if (c->kind == RESP_MALFORMED) {
        reply_error(&c->reply, "ERR Protocol error: %s", c->session->complaint);
    } else if (c->kind == RESP_OVERSIZED) {
        call_fail(c, AVO_TOO_BIG);
    } else if (c->command == NULL) {
        refuse_unknown(c);
    } else if ((c->command->flags & COMMAND_CONTAINER) != 0 && c->argc > 1) {
        reply_error(&c->reply, "ERR unknown subcommand '%.*s'. Try %s HELP.",
                    WORD_QUOTE(c->argv[1]), command_title(c->command, title));
    } else if (!command_takes(c->command, c->argc)) {
        call_fail_arity(c);
    } else {
        return true;
    }
    return false;
}

static bool fits_session(struct call *c)
{
    const struct session *s = c->session;
    unsigned flags = c->command->flags;

    if (s->user == NULL && (flags & COMMAND_NO_AUTH) == 0) {
        reply_error(&c->reply, "NOAUTH Authentication required.");
    } else if (pubsub_is_exclusive(s) && (flags & COMMAND_SUBSCRIBED) == 0) {
        reply_error(&c->reply,
                    "ERR Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT "
                    "/ RESET are allowed in this context",
                    c->command->name);
    } else if (s->transaction.is_open && (flags & COMMAND_NO_MULTI) != 0) {
        reply_error(&c->reply, "ERR Command not allowed inside a transaction");
    } else {
        return true;
    }
    return false;
}

static bool has_good_keys(struct call *c)
{
    unsigned flags = c->command->flags;

    for (size_t i = 0; i < c->keys.n; i++) {
        struct bytes key = call_key(c, i);

        if (key.n == 0 || key.n > KEY_MAX) {
            reply_error(&c->reply, "ERR a key has 1 to %d bytes, not %zu", KEY_MAX, key.n);
            return false;
        }
        if (!call_may(c,
                      i == 0 && (flags & COMMAND_KEEPS_FIRST) != 0 ? ACCESS_READ
                                                                   : flags & ACCESS_RIGHTS,
                      key)) {
            return false;
        }
    }
    return true;
}

/* GW-7, GW-9 */
static bool may_take_effect(struct call *c)
{
    struct session *s = c->session;

    if ((c->command->flags & ACCESS_RIGHTS) == 0 ||
        (s->last_words == NULL && c->ends_at > s->doomed_up_to)) {
        return true;
    }
    s->engine->counters.commands_unavailable++;
    reply_error(&c->reply, "UNAVAILABLE %s; nothing was done",
                s->last_words != NULL ? s->last_words
                                      : "An earlier command of this pipeline did not get through");
    return false;
}

/* GW-5 */
static bool needs_transaction(const struct call *c)
{
    unsigned flags = c->command->flags;

    return c->keys.n > 1 && (flags & COMMAND_CONTROL) == 0 &&
           ((flags & COMMAND_DIVISIBLE) == 0 || !c->session->user->habits.one_by_one);
}

void dispatch(struct call *c)
{
    struct session *s = c->session;

    c->reply.resp3 = s->resp3;
    s->engine->counters.commands += c->stage == CALL_DIRECT;
    if (!is_well_formed(c) || !fits_session(c) || !has_good_keys(c) || !may_take_effect(c)) {
        transaction_saw_refusal(c);
    } else if (s->transaction.is_open && (c->command->flags & COMMAND_CONTROL) == 0) {
        transaction_queue(c);
    } else if (needs_transaction(c)) {
        update_call(c);
    } else {
        c->command->run(c);
    }
    call_settle(c);
}
