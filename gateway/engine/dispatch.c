// SPDX-License-Identifier: Apache-2.0
/* What a command must pass before its handler runs. All of it follows from its row in the table. */
#include "gateway/engine/admission.h"
#include "gateway/engine/evaluate.h"
#include "gateway/engine/hooks.h"
#include "gateway/engine/internal.h"
#include "gateway/engine/leftovers.h"
#include "gateway/engine/string_limits.h"
#include "gateway/engine/transaction.h"
#include "gateway/engine/zone_reads.h"

static NOINLINE void refuse_unknown(struct call *c)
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

static void refuse_size(struct call *c, const char *reason, const char *more)
{
    reply_error(&c->reply,
                "ERR %s%s; a request may have %d arguments and %d MiB, and a value %d bytes",
                reason, more, SESSION_ARGUMENTS_MAX, STEP_BYTES_MAX >> 20, LARGE_VALUE_MAX);
}

static bool has_argument_over(const struct call *c, size_t most)
{
    for (size_t i = 0; c->request_bytes > most && i < c->argc; i++) {
        if (c->argv[i].n > most) {
            return true;
        }
    }
    return false;
}

/* Returns the limit that an argument exceeds, or 0. Only steps can store large values. */
static size_t exceeded_limit(const struct call *c)
{
    const struct user *u = c->session->user;

    if (u == NULL || !has_argument_over(c, u->value_max + (64 << 10)) ||
        (c->command != NULL && (c->command->flags & COMMAND_LONG_ARGUMENTS) != 0)) {
        return 0;
    }
    if (c->command == NULL || !call_is_step(c)) {
        return u->value_max;
    }
    return has_argument_over(c, LARGE_VALUE_MAX) ? LARGE_VALUE_MAX : 0;
}

static NOINLINE void refuse_subcommand(struct call *c)
{
    char title[COMMAND_TITLE_MAX];

    reply_error(&c->reply, "ERR unknown subcommand '%.*s'. Try %s HELP.", WORD_QUOTE(c->argv[1]),
                command_title(c->command, title));
}

static NOINLINE void refuse_overloaded(struct call *c)
{
    const struct session *s = c->session;

    if (s->engine->log_behind_ms == 0 || s->user == NULL) {
        call_fail(c, AVO_BUSY);
        return;
    }
    call_fail(c, AVO_UNAVAILABLE);
    if (s->user->quorum == QUORUM_PRESENT) {
        buffer_clear(&c->reply.buffer);
        reply_error(&c->reply, "UNAVAILABLE The gateway cannot write the access log; nothing was "
                               "done. Try again later, or at another gateway");
    }
}

bool call_is_well_formed(struct call *c)
{
    const size_t limit = exceeded_limit(c);

    if (c->is_overloaded) {
        refuse_overloaded(c);
    } else if (c->kind == RESP_MALFORMED && c->session->user != NULL &&
               strncmp(c->session->complaint, "invalid ", strlen("invalid ")) == 0) {
        refuse_size(c, "Protocol error: ", c->session->complaint);
    } else if (c->kind == RESP_MALFORMED) {
        reply_error(&c->reply, "ERR Protocol error: %s", c->session->complaint);
    } else if (limit != 0) {
        string_refuse_length(c, limit);
    } else if (c->session->user != NULL && c->kind == RESP_OVERSIZED) {
        refuse_size(c, "string exceeds maximum allowed size (proto-max-bulk-len)", "");
    } else if (c->kind == RESP_OVERSIZED) {
        call_fail(c, AVO_TOO_BIG);
    } else if (c->command == NULL) {
        refuse_unknown(c);
    } else if ((c->command->flags & COMMAND_CONTAINER) != 0 && c->argc > 1) {
        refuse_subcommand(c);
    } else if (!command_takes(c->command, c->argc)) {
        call_fail_arity(c);
    } else {
        return true;
    }
    return false;
}

static bool may_run_while_busy(const struct command *command)
{
    const struct bytes name = word_of(command->name);

    return ((command->flags & (COMMAND_NO_AUTH | COMMAND_CONTROL)) != 0 &&
            command->run != cmd_exec) ||
           word_is(name, "script|kill") || word_is(name, "function|kill") ||
           word_is(name, "function|stats");
}

static bool fits_session(struct call *c)
{
    const struct session *s = c->session;
    unsigned flags = c->command->flags;

    if (s->user == NULL && (flags & COMMAND_NO_AUTH) == 0) {
        reply_error(&c->reply, "%s",
                    s->engine->lacks_users ? ENGINE_LACKS_USERS
                                           : "NOAUTH Authentication required.");
    } else if (pubsub_is_exclusive(s) && (flags & COMMAND_SUBSCRIBED) == 0) {
        reply_error(&c->reply,
                    "ERR Can't execute '%s': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT "
                    "/ RESET are allowed in this context",
                    c->command->name);
    } else if (s->transaction.is_open && (flags & COMMAND_NO_MULTI) != 0) {
        reply_error(&c->reply, "ERR Command not allowed inside a transaction");
    } else if (s->user != NULL && s->user->copied.busy_n > 0 && s->steps_n == 0 &&
               !may_run_while_busy(c->command)) {
        reply_error(&c->reply,
                    "%sBUSY A script of this user has passed busy-reply-threshold. You "
                    "can only call SCRIPT KILL or FUNCTION KILL.",
                    c->command->run == cmd_exec ? "EXECABORT Transaction discarded because of: "
                                                : "");
    } else {
        return true;
    }
    return false;
}

/* False: out of memory. */
static NOINLINE bool make_stored_keys(struct call *c)
{
    uint8_t *next;

    c->stored_size = c->keys.n * sizeof(struct bytes);
    for (size_t i = 0; i < c->keys.n; i++) {
        c->stored_size += stored_key_len(c->database, call_key(c, i));
    }
    c->stored_keys = memory_take(&c->session->memory, c->stored_size);
    if (c->stored_keys == NULL) {
        return false;
    }
    next = (uint8_t *)(c->stored_keys + c->keys.n);
    for (size_t i = 0; i < c->keys.n; i++) {
        c->stored_keys[i] = stored_key_write(c->session->engine, c->database, call_key(c, i), next);
        next += c->stored_keys[i].n;
    }
    return true;
}

/* ACL-12, which is not about the gateway's own commands. True: it has replied. */
static bool is_denied(struct call *c)
{
    struct engine *e = c->session->engine;
    const struct user *u = c->session->user;

    if (u == NULL || !u->copied.has_denials || c->session->is_internal ||
        !command_mask_has(&u->copied.denied, (size_t)(c->row - e->table.rows))) {
        return false;
    }
    e->counters.commands_forbidden++;
    observer_of(c)->audit(c, AUDIT_COMMAND, (struct bytes){0});
    reply_error(&c->reply, "NOPERM User %s has no permissions to run the '%s' command", u->name,
                c->command->name);
    return true;
}

bool call_has_good_keys(struct call *c)
{
    const unsigned flags = c->command->flags;

    if (is_denied(c)) {
        return false;
    }
    /* A blocked command needs its rights to all keys, also to those that this attempt skips. */
    for (size_t i = 0; i < c->keys.n + c->keys_skipped; i++) {
        const bool is_kept = (flags & (i == 0 ? COMMAND_KEEPS_FIRST : COMMAND_KEEPS_OTHERS)) != 0;
        const struct bytes key = call_key(c, i);

        if (!call_may_use(c, c->database, key, is_kept ? ACCESS_READ : flags & ACCESS_RIGHTS)) {
            return false;
        }
        c->has_alias |= name_needs_alias(c->database, key);
    }
    if (c->row->family->admits != NULL && !c->row->family->admits(c)) {
        return false;
    }
    return (c->database == 0 && !c->has_alias) || c->keys.n == 0 || c->stored_keys != NULL ||
           make_stored_keys(c);
}

bool step_is_still_allowed(struct call *c)
{
    const struct session *s = c->session;

    buffer_clear(&c->reply.buffer);
    if (s->leftover.has_left && !leftover_may_run(c)) {
        return false;
    }
    /* A client without rules may do everything. */
    if ((s->user->copied.access.rules_n == 0 && s->peer_access.rules_n == 0 &&
         !s->user->copied.has_denials) ||
        planted(s->engine->plants, GATEWAY_PLANT_RIGHTS_STALE)) {
        return true;
    }
    return c->multi != NULL ? transaction_is_allowed(c) : call_has_good_keys(c);
}

/* A later command can reach the queue timeout first, while this one waits to be repeated. */
static NOINLINE bool precedes_overloaded_command(const struct call *c)
{
    const struct call *other;

    STAILQ_FOREACH (other, &c->session->calls, link) {
        if (other->failure == AVO_BUSY) {
            return other->ends_at > c->ends_at;
        }
    }
    return false;
}

bool call_may_take_effect(struct call *c)
{
    struct session *s = c->session;

    if (s->engine->copied.is_paused && (c->command->flags & COMMAND_PUBSUB) == 0 &&
        (c->command->flags & ACCESS_RIGHTS) != 0) {
        reply_error(&c->reply,
                    "LOADING The cluster is paused until its owner runs 'avocado client resume'; "
                    "nothing was done");
        return false;
    }
    if ((c->command->flags & ACCESS_RIGHTS) == 0 ||
        (s->last_words == NULL && c->ends_at > s->doomed_up_to && !s->is_stopped)) {
        return true;
    }
    if (s->last_words == NULL && precedes_overloaded_command(c)) {
        call_fail(c, AVO_BUSY);
        return false;
    }
    reply_error(&c->reply, "UNAVAILABLE %s; nothing was done",
                s->last_words != NULL ? s->last_words
                                      : "An earlier command of this pipeline did not get through");
    return false;
}

/* ---- steps, GW-5 ---- */

static bool needs_existence(const struct call *c)
{
    return (c->command->flags & COMMAND_WRITE) != 0 && observer_of(c)->needs_existence(c);
}

unsigned call_need(const struct call *c)
{
    const unsigned flags = c->command->flags;
    const struct family *family = c->row->family;
    unsigned need = (flags & COMMAND_NO_VALUE) != 0 ? NEED_VERSION
                    : (flags & COMMAND_READ) != 0   ? NEED_VALUE
                                                    : NEED_NOTHING;

    need |= (flags & COMMAND_READS_TTL) != 0 ? NEED_TTL : 0U;
    need = family->need != NULL ? family->need(c, need) : need;
    /* How a long value is stored depends on the cluster. A read makes the step wait for that. */
    if (c->request_bytes > VALUE_MAX_DEFAULT && c->session->user->replicas == 0) {
        need |= NEED_VERSION;
    }
    return need | (needs_existence(c) ? NEED_VERSION : 0U);
}

bool step_init(struct call *c, size_t n)
{
    c->uses = n <= 1 ? &c->only_use : memory_take(&c->session->memory, n * sizeof(*c->uses));
    return c->uses != NULL;
}

void step_add_keys(struct call *c, struct call *of)
{
    const unsigned need = call_need(of);

    of->uses = c->uses + c->uses_n;
    for (size_t i = 0; i < of->keys.n; i++) {
        c->uses[c->uses_n++] = (struct key_use){.key = call_stored_key(of, i), .need = need};
    }
    c->writes |= (of->command->flags & COMMAND_WRITE) != 0;
    c->opens |= (of->command->flags & COMMAND_OPENS) != 0;
}

void step_submit(struct call *c)
{
    const struct key_use *unreadable = NULL;
    bool is_blind = true;

    /* A large request may arrive whole only after its client's writes have become late. */
    c->session->engine->counters.commands_abandoned += c->writes && c->session->leftover.is_late;
    c->has_one_key = !c->opens;
    for (const struct key_use *u = c->uses; u < c->uses + c->uses_n; u++) {
        c->has_one_key = c->has_one_key && (u == c->uses || bytes_equal(u->key, c->uses->key));
        is_blind = is_blind && u->need == NEED_NOTHING;
        if (unreadable == NULL && c->writes &&
            !session_may(c->session, ACCESS_READ, key_name(u->key))) {
            unreadable = u;
        }
    }
    /* TXN-15: a transaction needs the right to read even the keys that it only writes. */
    c->company = unreadable != NULL ? COMPANY_NONE : c->company;
    if (unreadable == NULL || c->is_direct || (c->has_one_key && is_blind) ||
        call_may(c, ACCESS_READ, key_name(unreadable->key))) {
        pipeline_add(c);
    }
}

/* GW-5: a SET that depends on what its key holds is a commit. */
static bool is_one_request(const struct call *c)
{
    const unsigned flags = c->command->flags;

    if (c->keys.n != 1 || c->has_alias || (flags & COMMAND_DIRECT) == 0 || needs_existence(c)) {
        return false;
    }
    return c->writes ? c->uses->need == NEED_NOTHING || (flags & COMMAND_READ) != 0
                     : (c->uses->need & NEED_TTL) == 0;
}

static void submit_command(struct call *c)
{
    const struct user *u = c->session->user;
    /* Until the user is connected, the cluster's limit is unknown. */
    const size_t value_max = u->replicas != 0 ? u->value_max : SMALL_BYTES;
    unsigned flags = c->command->flags;
    bool is_divided = c->keys.n > 1 && !c->has_alias && (flags & COMMAND_DIVISIBLE) != 0 &&
                      u->habits.one_by_one && !c->session->is_remote &&
                      !has_argument_over(c, value_max);

    if (step_init(c, c->keys.n)) {
        step_add_keys(c, c);
        c->is_direct = is_divided || is_one_request(c);
        c->company = is_divided || (flags & COMMAND_APART) != 0 ? COMPANY_NONE : COMPANY_ANY;
        c->reads_in_zone = zone_reads_allow(c);
        step_submit(c);
        if ((flags & COMMAND_BLOCKING) != 0) {
            blocker_of(c)->submitted(c);
        }
    }
}

/* ---- order, GW-4 ---- */

/* Refusals, steps and queued commands change nothing when they are dispatched. */
bool call_is_barrier(const struct call *c)
{
    const struct session *s = c->session;
    unsigned flags = c->command == NULL ? COMMAND_EARLY : c->command->flags;

    if ((flags & COMMAND_EARLY) != 0 ||
        (s->transaction.is_open && (flags & COMMAND_CONTROL) == 0)) {
        return false;
    }
    if (c->command->run == cmd_exec) {
        return transaction_is_barrier(s);
    }
    return !call_is_step(c) || (flags & COMMAND_BLOCKING) != 0;
}

/* LOG-6. A command that has waited for its user's timeout is marked, and then refused. */
bool call_awaits_access_log(struct call *c)
{
    const struct engine *e = c->session->engine;
    const struct user *u = c->session->user;
    const uint64_t arrived_ms = c->arrived_us / 1000;
    const uint64_t since_ms = arrived_ms > e->log_behind_ms ? arrived_ms : e->log_behind_ms;

    if (e->copied.access_log == NULL || u == NULL || c->is_spliced ||
        !recorder_of(c)->touches_recorded_data(c)) {
        return false;
    }
    c->is_overloaded |= u->quorum == QUORUM_LOST || e->now_ms > since_ms + u->habits.timeout_ms;
    return !c->is_overloaded;
}

void dispatch(struct call *c)
{
    struct session *s = c->session;

    call_enter(c, CALL_RUNNING);
    c->reply.resp3 = s->resp3;
    s->last_command = c->command;
    c->is_silent = s->replies != REPLIES_ON &&
                   (c->command == NULL || (c->command->flags & COMMAND_SUBSCRIBED) == 0 ||
                    (c->command->flags & COMMAND_PUBSUB) == 0);
    s->replies = s->replies == REPLIES_SKIP ? REPLIES_ON : s->replies;
    s->engine->counters.commands += !c->is_spliced && !s->is_remote && !s->is_internal;
    c->database = s->transaction.is_open ? s->transaction.database : s->database;
    if (s->tracking != NULL) {
        observer_of(c)->dispatching(c);
    }
    if (!call_is_well_formed(c) || !fits_session(c) || !call_has_good_keys(c) ||
        !call_may_take_effect(c)) {
        c->is_refused = true;
        transaction_saw_refusal(c);
    } else if (s->transaction.is_open && (c->command->flags & COMMAND_CONTROL) == 0) {
        transaction_queue(c);
    } else if (call_is_step(c)) {
        submit_command(c);
    } else {
        c->command->run(c);
    }
    call_settle(c);
}
