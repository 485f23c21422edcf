// SPDX-License-Identifier: Apache-2.0
/*
 * FWD-10: which steps can be forwarded, and how they travel.
 *
 *   steps     resp3 u8 | waited_ms u64 | the user's name, a field | rules u8, a field for each |
 *             n u32 | n steps
 *   step      0 u8 | command
 *             1 u8 | has had intents u8 | n u32 | n watches | n u32 | n commands        an EXEC
 *   watch     key, a field | flags u8 | version 16
 *   command   database u8 | a request of the Redis protocol
 */
#include "gateway/engine/transaction.h"
#include "gateway/forward/internal.h"
#include "gateway/lua/scripts.h"

enum { REQUEST_BYTES_MAX = 2 << 20 };
enum { STEP_COMMAND, STEP_EXEC };
enum { WATCH_WAS_ABSENT = 1, WATCH_HAS_EXISTED = 2, WATCH_WAS_WRITTEN = 4 };

/* ---- which steps travel ---- */

static bool is_portable(const struct call *c)
{
    const struct command *command = c->command;

    return command != NULL && call_is_step(c) && command->keys != KEYS_NONE &&
           (command->flags & (COMMAND_SCAN | COMMAND_APART)) == 0 &&
           (c->row->family->stays_local == NULL || !c->row->family->stays_local(c));
}

/* Whether `test` holds for the step, or for all steps of its MULTI. */
static bool holds_for_commands(struct call *step, bool (*test)(const struct call *c))
{
    const struct call *c;

    if (step->multi == NULL) {
        return test(step);
    }
    TAILQ_FOREACH (c, &step->multi->queued, step_link) {
        if (call_is_step(c) && !test(c)) {
            return false;
        }
    }
    return true;
}

/* Any client with the user's rules can be the executor. It must not be able to forge the value of
 * a key that it cannot write. */
static bool user_may_write_keys(const struct call *c)
{
    const struct access *rules = &c->session->user->copied.access;
    unsigned lacks = access_lacks(rules, ACCESS_WRITE);

    for (size_t i = 0; i < c->keys.n + c->keys_skipped && rules->rules_n > 0; i++) {
        lacks |= access_lacks_key(rules, ACCESS_WRITE, call_key(c, i));
    }
    return lacks == 0;
}

/* LOG-4: only this gateway records the command, so it has to see which keys that opens. */
static bool can_leave(const struct call *c)
{
    return is_portable(c) && script_is_at_hand(c) && user_may_write_keys(c) &&
           !(access_log_is_on(c) && recorder_of(c)->may_open_named_keys(c));
}

bool steps_can_travel(struct call *c)
{
    const struct session *s = c->session;

    return c->company != COMPANY_NONE && s->tracking == NULL &&
           c->request_bytes <= REQUEST_BYTES_MAX &&
           c->uses_n + c->keys_skipped <= BATCH_COPIES_MAX && transaction_can_travel(s) &&
           holds_for_commands(c, can_leave);
}

bool steps_have_scripts(struct call *c)
{
    return !c->opens || holds_for_commands(c, script_is_at_hand);
}

/* ---- encoding ---- */

static void encode_command(struct buffer *to, const struct call *c, bool with_script)
{
    struct reply request;
    struct bytes head[2];
    const size_t replaced = with_script && script_as_eval(c, head) ? 2 : 0;

    append_u8(to, c->database);
    request = (struct reply){.buffer = *to};
    reply_array(&request, c->argc);
    for (size_t i = 0; i < c->argc; i++) {
        reply_bulk(&request, i < replaced ? head[i] : c->argv[i]);
    }
    *to = request.buffer;
}

static void encode_exec(struct buffer *to, const struct call *exec)
{
    const struct multi *m = exec->multi;
    const struct watch *w = NULL;
    struct watch_state state;
    const struct call *c;
    uint32_t n = 0;

    append_u8(to, m->has_had_intents);
    append_u32(to, (uint32_t)m->watches_n);
    while ((w = transaction_next_watch(exec, w, &state)) != NULL) {
        append_field(to, state.key);
        append_u8(to, (uint8_t)((state.was_absent ? WATCH_WAS_ABSENT : 0) |
                                (state.has_existed ? WATCH_HAS_EXISTED : 0) |
                                (state.was_written ? WATCH_WAS_WRITTEN : 0)));
        append_u64(to, state.version.ts);
        append_u32(to, state.version.writer);
        append_u32(to, state.version.rmwc);
    }
    TAILQ_FOREACH (c, &m->queued, step_link) {
        n += call_is_step(c);
    }
    append_u32(to, n);
    TAILQ_FOREACH (c, &m->queued, step_link) {
        if (call_is_step(c)) {
            encode_command(to, c, exec->route == ROUTE_WITH_SCRIPTS);
        }
    }
}

/* The executor's user has the rules of this one (FWD-2), but a certificate may have fewer. */
static void encode_rules(struct buffer *to, const struct session *s)
{
    const struct access *rules = &s->peer_access;
    const uint8_t n =
        s->user == s->peer_user && memcmp(rules, &s->user->copied.access, sizeof(*rules)) != 0
            ? rules->rules_n
            : 0;
    char text[ACCESS_RULE_TEXT];

    append_u8(to, n);
    for (unsigned i = 0; i < n; i++) {
        append_field(to, (struct bytes){(const uint8_t *)text, access_format(rules, i, text)});
    }
}

void steps_encode(struct buffer *to, const struct forwarded *q, uint32_t first)
{
    const struct session *s = q->session;

    append_u8(to, q->steps[first]->reply.resp3);
    append_u64(to, call_may_block(q->steps[first]) ? s->engine->now_ms - s->wait_began_ms : 0);
    append_field(to, word_of(s->user->name));
    encode_rules(to, s);
    append_u32(to, q->n - first);
    for (uint32_t i = first; i < q->n; i++) {
        const struct call *c = q->steps[i];

        append_u8(to, c->multi == NULL ? STEP_COMMAND : STEP_EXEC);
        if (c->multi == NULL) {
            encode_command(to, c, c->route == ROUTE_WITH_SCRIPTS);
        } else {
            encode_exec(to, c);
        }
    }
}

/* ---- decoding ---- */

static bool decode_rules(struct reader *r, struct access *ret)
{
    char text[ACCESS_RULE_TEXT];

    for (unsigned left = get_u8(r); left > 0; left--) {
        const struct bytes rule = get_field(r);

        if (rule.n >= sizeof(text)) {
            return false;
        }
        if (rule.p != nullptr) {
            memcpy(text, rule.p, rule.n);
        }
        text[rule.n] = '\0';
        if (access_add(ret, text) != OK) {
            return false;
        }
    }
    return !r->failed;
}

/* NULL: the request is malformed, which fails the reader, or there is no memory. */
static struct call *decode_request(struct session *s, struct reader *r)
{
    static const struct resp_limits limits = {SESSION_ARGUMENTS_MAX, STEP_BYTES_MAX,
                                              STEP_BYTES_MAX};
    const struct resp_event event = resp_parse(&(struct resp_parser){0}, &limits, r->rest);
    struct call *c;

    r->failed |= event.kind != RESP_REQUEST || event.argc == 0;
    c = r->failed ? NULL : call_new(s, &event, get_bytes(r, event.length).p);
    if (c != NULL) {
        c->ends_at = s->received;
        c->position = UINT32_MAX;
    }
    return c;
}

static struct call *decode_command(struct session *s, struct reader *r)
{
    const uint8_t database = get_u8(r);
    struct call *c = decode_request(s, r);

    if (c != NULL && (database >= KEY_SPACE_DATABASES || !is_portable(c))) {
        r->failed = true;
        call_release(c);
        return NULL;
    }
    s->database = s->transaction.database = database % KEY_SPACE_DATABASES;
    return c;
}

static void decode_watch(struct session *s, struct reader *r)
{
    struct watch_state state = {.key = get_field(r)};
    const uint8_t flags = get_u8(r);

    state.version.ts = get_u64(r);
    state.version.writer = get_u32(r);
    state.version.rmwc = get_u32(r);
    state.was_absent = (flags & WATCH_WAS_ABSENT) != 0;
    state.has_existed = (flags & WATCH_HAS_EXISTED) != 0;
    state.was_written = (flags & WATCH_WAS_WRITTEN) != 0;
    r->failed |= state.key.n == 0 || state.key.n > EXTENDED_KEY_MAX ||
                 s->transaction.multi.watches_n == SESSION_WATCHES_MAX;
    if (!r->failed) {
        transaction_add_watch(s, &state);
    }
}

/* Queues the commands of a MULTI, and returns its EXEC. */
static struct call *decode_exec(struct session *s, struct reader *r)
{
    struct call *c;

    s->transaction.is_open = true;
    s->transaction.multi.has_had_intents = get_u8(r) != 0;
    for (uint32_t left = get_u32(r); left > 0 && !r->failed && !s->memory.failed; left--) {
        decode_watch(s, r);
    }
    for (uint32_t left = s->memory.failed ? 0 : get_u32(r); left > 0; left--) {
        if ((c = decode_command(s, r)) == NULL) {
            return NULL;
        }
        dispatch(c);
        call_release(c);
    }
    return r->failed || s->memory.failed
               ? NULL
               : decode_request(s, &(struct reader){.rest = word_of("*1\r\n$4\r\nEXEC\r\n")});
}

bool steps_dispatch(struct remote *rs, struct reader *r, uint32_t first)
{
    struct session *s = &rs->session;
    uint64_t waited_ms;
    uint32_t n;

    r->failed |= s->barrier != NULL; /* Nothing follows a blocking command. */
    buffer_clear(&s->name);
    s->peer_access = (struct access){0};
    s->resp3 = get_u8(r) != 0;
    waited_ms = get_u64(r);
    s->wait_began_ms = s->engine->now_ms - waited_ms; /* A later sum undoes a wraparound. */
    buffer_append(&s->name, get_field(r));
    r->failed |= !decode_rules(r, &s->peer_access);
    n = get_u32(r);
    for (uint32_t i = 0; i < n && !r->failed && !rs->returns_steps; i++) {
        struct call *c = get_u8(r) == STEP_EXEC ? decode_exec(s, r) : decode_command(s, r);

        if (c == NULL || s->memory.failed) {
            rs->returns_steps = s->is_leaving = true;
            if (c != NULL) {
                call_release(c);
            }
            break;
        }
        s->barrier = n == 1 && first == 0 && (c->command->flags & COMMAND_BLOCKING) != 0 ? c : NULL;
        c->position = first + i;
        rs->left++;
        dispatch(c);
    }
    return !r->failed && n > 0 && (rs->returns_steps || r->rest.n == 0);
}
