// SPDX-License-Identifier: Apache-2.0
#include "gateway/commands/server/access_log.h"

#include "common/arithmetic.h"
#include "gateway/engine/group.h"
#include "gateway/engine/transaction.h"

#include <stdcountof.h>

enum {
    QUEUE_SHARE = 8, /* of memory_max */
    /* LOG-10. A share holds this part of the log, but at most so many bytes. */
    CAPACITY_SHARE = 64,
    CAPACITY_MAX = 256 << 10,
    /* It gets a byte back for so many bytes of entitled events, and after so many milliseconds. */
    ENTITLED_PER_BYTE = 8,
    MS_PER_BYTE = 250,
    BLOCK_OVERHEAD = 200, /* about what an empty block takes of the log */
};

/* The events of a command's latest evaluation. */
struct access_trail {
    struct buffer events;
    bool is_committed;
};

/* ---- the queue ---- */

void access_log_init(struct access_log *log, struct engine *e)
{
    log->engine = e;
    log->memory = (struct memory){.allocator = &e->allocator, .limit = SIZE_MAX};
    log->queue = (struct buffer){.memory = &log->memory};
    log->queue_max = e->memory_max / QUEUE_SHARE;
}

static bool append(struct buffer *to, const struct log_event *v)
{
    uint8_t *p = buffer_extend(to, log_event_len(v));

    if (p != NULL) {
        log_event_encode(v, p);
    }
    return p != NULL;
}

static bool enqueue(struct access_log *log, const struct log_event *v)
{
    log->memory.failed = false;
    return append(&log->queue, v);
}

static bool has_room(const struct access_log *log)
{
    return buffer_length(&log->queue) < log->queue_max;
}

static void enqueue_dropped(struct access_log *log)
{
    const struct log_event v = {
        .type = LOG_DROPPED, .clock_ms = log->dropped_clock_ms, .number = log->dropped};

    if (log->dropped != 0 && enqueue(log, &v)) {
        log->dropped = 0;
    }
}

void access_log_add_dropped(struct access_log *log)
{
    if (has_room(log)) {
        enqueue_dropped(log);
    }
}

/* Queues an event that has its clock, or counts it as dropped. */
static void add_event(void *context, const struct log_event *v)
{
    struct access_log *log = context;

    if (log->dropped != 0) {
        access_log_add_dropped(log);
    }
    if ((log->dropped == 0 && has_room(log) && enqueue(log, v)) ||
        planted(log->engine->plants, GATEWAY_PLANT_LOG_DROPS_SILENTLY)) {
        return;
    }
    if (log->dropped == 0) {
        log->dropped_clock_ms = v->clock_ms;
    }
    log->dropped += log->dropped < UINT32_MAX;
    log->engine->counters.access_log_dropped++;
}

static struct log_budget budget_of(const struct access_log *log)
{
    const uint64_t now_ms = log->engine->now_ms;

    return (struct log_budget){
        .now_ms = now_ms,
        .capacity = lesser(log->settings.bytes / CAPACITY_SHARE, CAPACITY_MAX),
        .income = log->entitled_bytes / ENTITLED_PER_BYTE + now_ms / MS_PER_BYTE};
}

static void add_summaries(struct access_log *log, bool is_last)
{
    const struct log_budget budget = budget_of(log);

    for (size_t i = 0; i < LOG_SHARES_N; i++) {
        log_share_sum_up(&log->shares[i], &budget, is_last, add_event, log);
    }
}

void access_log_add_summaries(struct access_log *log)
{
    add_summaries(log, false);
}

bool access_log_add_marker(struct access_log *log, enum log_type type)
{
    add_summaries(log, true);
    enqueue_dropped(log);
    return log->dropped == 0 &&
           enqueue(log,
                   &(struct log_event){.type = type, .clock_ms = (uint32_t)log->engine->now_ms});
}

/* ---- who may use how much of the log, LOG-10 ---- */

/* Whether these rules give a right on any key that the log names. */
static bool reaches_named_keys(const struct access *rules, const struct access *named)
{
    const uint8_t *own = rules->prefix;

    for (size_t i = 0; i < rules->rules_n; own += rules->rule[i++].prefix_n) {
        const uint8_t *other = named->prefix;

        if ((rules->rule[i].rights & (ACCESS_READ | ACCESS_WRITE | ACCESS_SCAN)) == 0) {
            continue;
        }
        for (size_t k = 0; k < named->rules_n; other += named->rule[k++].prefix_n) {
            if (memcmp(own, other, lesser(rules->rule[i].prefix_n, named->rule[k].prefix_n)) == 0) {
                return true;
            }
        }
    }
    return rules->rules_n == 0;
}

/* A command can also fail before its rights are checked, as with a wrong number of arguments. */
static enum log_origin origin_of(const struct session *s, const struct log_event *v)
{
    const struct access *named = &s->engine->copied.access_log->settings.keys;

    if (s->user == NULL || (v->type == LOG_LOGIN && v->outcome != LOG_OK)) {
        return LOG_OF_STRANGER;
    }
    if (v->outcome == LOG_DENIED) {
        return LOG_OF_REFUSAL;
    }
    if (v->type == LOG_KEY) {
        return v->outcome == LOG_OK || session_may(s, ACCESS_READ, v->key) ||
                       session_may(s, ACCESS_WRITE, v->key)
                   ? LOG_OF_ENTITLED
                   : LOG_OF_REFUSAL;
    }
    if (reaches_named_keys(&s->user->copied.access, named) &&
        (s->user != s->peer_user || reaches_named_keys(&s->peer_access, named))) {
        return LOG_OF_ENTITLED;
    }
    /* A log without prefixes exists for the sake of logins and administrative commands. */
    return named->rules_n == 0 && v->outcome == LOG_OK ? LOG_OF_ENTITLED : LOG_OF_OTHER_USER;
}

static bool fits_share(struct access_log *log, enum log_origin origin, const struct log_event *v)
{
    const struct log_budget budget = budget_of(log);
    const size_t overhead = buffer_length(&log->queue) == log->writing_len ? BLOCK_OVERHEAD : 0;

    return log_share_admits(&log->shares[origin], &budget, v, overhead) ||
           planted(log->engine->plants, GATEWAY_PLANT_LOG_REFUSALS_UNBOUNDED);
}

/* The notice has the event itself as its text, and the bytes that this points to as its words. */
static void take_event(struct engine *e, const struct notice *n)
{
    struct access_log *log = e->copied.access_log;
    const enum log_origin origin = (enum log_origin)n->numbers[0];
    struct log_event v;

    memcpy(&v, n->text.p, sizeof(v));
    v.clock_ms = (uint32_t)n->ms;
    v.user = n->words[0];
    v.address = n->words[1];
    v.command = n->words[2];
    v.key = n->words[3];
    if (origin == LOG_OF_ENTITLED) {
        log->entitled_bytes += log_event_len(&v);
    } else if (!fits_share(log, origin, &v)) {
        e->counters.access_log_summed++;
        return;
    }
    add_event(log, &v);
}

/* Adds who has caused the event, and when. False: an extra engine is out of memory. */
static bool record(const struct session *s, const struct log_event *v)
{
    const struct bytes words[] = {v->type != LOG_LOGIN && s->user != NULL ? word_of(s->user->name)
                                                                          : v->user,
                                  word_of(s->peer), v->command, v->key};

    return group_send_notice(s->engine, &(struct notice){.take = take_event,
                                                         .numbers = {origin_of(s, v)},
                                                         .text = {(const uint8_t *)v, sizeof(*v)},
                                                         .words = words,
                                                         .words_n = countof(words)});
}

/* A connection that has failed sends no further reply. */
static void record_or_fail(struct session *s, const struct log_event *v)
{
    if (!record(s, v)) {
        s->memory.failed = true;
    }
}

void access_log_login(const struct session *s, struct bytes user, const char *method, bool is_good)
{
    const struct access_log *log = s->engine->copied.access_log;
    struct log_event v = {.type = LOG_LOGIN,
                          .outcome = is_good ? LOG_OK : LOG_DENIED,
                          .user = user,
                          .command = word_of(method)};

    if (log == NULL) {
        return;
    }
    if (!is_good && word_is(v.command, "password") && !log->is_user(log->server, user)) {
        v.user.n = 0;
    }
    (void)record(s, &v); /* Only the main engine has logins. */
}

/* ---- which commands are recorded ---- */

static bool is_named(const struct access_log *log, struct bytes key)
{
    return log->settings.keys.rules_n != 0 &&
           access_lacks_key(&log->settings.keys, ACCESS_READ, key) == 0;
}

/* Flushes, SWAPDB and changes of functions write without naming a key. */
static bool is_administrative(const struct command *command)
{
    const bool writes =
        (command->flags & (COMMAND_WRITE | COMMAND_PUBSUB | COMMAND_CONTROL)) == COMMAND_WRITE;
    const struct bytes name = word_of(command->name);

    if ((command->categories & CAT_ADMIN) != 0) {
        return true;
    }
    if (command->keys != KEYS_NONE) {
        return false;
    }
    return writes || word_is(name, "script|flush") || word_is(name, "script|kill") ||
           word_is(name, "function|kill");
}

/* KEYS and SCAN may show named keys. */
static bool is_recorded_without_key(const struct access_log *log, const struct command *command)
{
    return is_administrative(command) ||
           (log->settings.keys.rules_n != 0 && (command->flags & COMMAND_SCAN) != 0);
}

static bool may_open_named_keys(const struct call *c)
{
    const struct access_log *log = c->session->engine->copied.access_log;

    return log->settings.keys.rules_n != 0 && (c->command->flags & COMMAND_OPENS) != 0;
}

static bool may_use_named_keys(const struct call *c)
{
    const struct access_log *log = c->session->engine->copied.access_log;

    for (size_t i = 0; i < c->keys.n; i++) {
        if (is_named(log, call_key(c, i))) {
            return true;
        }
    }
    return may_open_named_keys(c) || is_recorded_without_key(log, c->command);
}

static bool touches_recorded_data(const struct call *c)
{
    const struct transaction *t = &c->session->transaction;
    const struct call *queued;

    if (c->command == NULL || (c->command->flags & ACCESS_RIGHTS) == 0 || c->session->is_internal) {
        return false;
    }
    if (c->command->run != cmd_exec) {
        return !t->is_open && may_use_named_keys(c);
    }
    TAILQ_FOREACH (queued, &t->multi.queued, step_link) {
        if (may_use_named_keys(queued)) {
            return true;
        }
    }
    return false;
}

/* ---- the events of a command ---- */

/* Only fixed outcomes are recorded, since the text of an error may quote a value. */
static enum log_outcome outcome_of(struct bytes reply)
{
    static const struct {
        const char *start;
        enum log_outcome outcome;
    } errors[] = {
        {"-NOPERM ", LOG_DENIED},           {"-NOAUTH ", LOG_DENIED},
        {"-INDETERMINATE ", LOG_UNKNOWN},   {"-UNAVAILABLE ", LOG_UNAVAILABLE},
        {"-CLUSTERDOWN ", LOG_UNAVAILABLE}, {"-OVERLOADED ", LOG_UNAVAILABLE},
        {"-LOADING ", LOG_UNAVAILABLE},
    };

    if (reply.n == 0 || reply.p[0] != '-') {
        return LOG_OK;
    }
    for (size_t i = 0; i < countof(errors); i++) {
        if (word_has_prefix(reply, word_of(errors[i].start))) {
            return errors[i].outcome;
        }
    }
    return LOG_ERROR;
}

static void note_commit(struct call *step, struct bytes data)
{
    (void)data;
    if (step->trail != NULL) {
        step->trail->is_committed = true;
    }
}

/* Without memory the session fails, and so does the evaluation. */
static void add_to_trail(struct call *step, const struct log_event *v)
{
    struct memory *memory = &step->session->memory;

    if (step->session->is_remote) { /* Its gateway has not yet heard that the log is on. */
        return;
    }
    if (step->trail == NULL) {
        step->trail = memory_take(memory, sizeof(*step->trail));
        if (step->trail == NULL) {
            return;
        }
        *step->trail = (struct access_trail){.events.memory = memory};
        call_defer(step, note_commit, NULL, 0);
    }
    (void)append(&step->trail->events, v);
}

static void drop_trail(struct call *c)
{
    buffer_clear(&c->trail->events);
    memory_give(&c->session->memory, c->trail, sizeof(*c->trail));
    c->trail = NULL;
}

static void emit(const struct call *c, const struct log_event *v)
{
    if (c->parent != NULL) {
        add_to_trail(c->parent, v);
    } else {
        record_or_fail(c->session, v);
    }
}

static void set_key(struct log_event *v, struct bytes key)
{
    v->type = LOG_KEY;
    v->key = key;
    v->number = (uint32_t)key.n;
}

/* Only named keys are recorded, also of a denied command, because the others may be secrets. */
static void emit_command(const struct call *c, enum log_outcome outcome, enum log_context context)
{
    const struct access_log *log = c->session->engine->copied.access_log;
    const size_t keys_n = c->keys.n + c->keys_skipped;
    const bool keeps_all = outcome == LOG_DENIED &&
                           planted(c->session->engine->plants, GATEWAY_PLANT_LOG_KEEPS_UNNAMED);
    struct log_event v = {.type = LOG_COMMAND,
                          .outcome = outcome,
                          .context = context,
                          .database = c->database,
                          .command = word_of(c->command->name)};

    for (size_t i = 0; i < keys_n; i++) {
        if (is_named(log, call_key(c, i)) || keeps_all) {
            set_key(&v, call_key(c, i));
            emit(c, &v);
        }
    }
    if (v.type == LOG_COMMAND &&
        (outcome == LOG_DENIED ? !call_is_probe(c)
                               : keys_n == 0 && is_recorded_without_key(log, c->command))) {
        emit(c, &v);
    }
}

/* What an evaluation has done counts only if it was committed. Otherwise it shares the outcome of
 * its command. */
static void record_call(const struct call *c, enum log_outcome outcome, enum log_context context)
{
    struct bytes trail = c->trail == NULL ? (struct bytes){0} : buffer_bytes(&c->trail->events);
    struct log_event v;

    emit_command(c, outcome, context);
    while (trail.n > 0 && log_event_next(&trail, &v)) {
        if (v.outcome == LOG_OK && !c->trail->is_committed) {
            v.outcome = outcome;
        }
        if (v.context == LOG_TOPLEVEL) {
            v.context = context;
        }
        record_or_fail(c->session, &v);
    }
}

/* The reply of an EXEC has those of its commands, wherever they have run. */
static void record_transaction(const struct call *exec)
{
    struct bytes replies = buffer_bytes(&exec->reply.buffer);
    const enum log_outcome outcome = outcome_of(replies);
    const uint8_t *line_end = replies.n == 0 ? NULL : memchr(replies.p, '\n', replies.n);
    const struct call *c;

    if (line_end == NULL) {
        return;
    }
    replies = (struct bytes){line_end + 1, replies.n - (size_t)(line_end + 1 - replies.p)};
    if (outcome == LOG_OK && replies.n == 0) { /* A watched key has changed, and nothing has run. */
        return;
    }
    TAILQ_FOREACH (c, &exec->multi->queued, step_link) {
        record_call(c, outcome == LOG_OK ? outcome_of(replies) : outcome, LOG_MULTI);
        replies = replies_skip_one(replies);
    }
}

/* ---- hooks ---- */

static void on_reply(const struct call *c)
{
    if (c->command == NULL || c->state == CALL_QUEUED || c->is_recorded) {
        return;
    }
    if (c->multi != NULL) {
        record_transaction(c);
    }
    /* A queued command of a MULTI gets here only if it was refused. */
    record_call(c, outcome_of(buffer_bytes(&c->reply.buffer)),
                c->is_spliced ? LOG_MULTI : LOG_TOPLEVEL);
}

static void on_stream(struct call *c)
{
    record_call(c, LOG_OK, LOG_TOPLEVEL);
    c->is_recorded = true;
}

static void on_nested(const struct call *c)
{
    emit_command(c, outcome_of(buffer_bytes(&c->reply.buffer)), LOG_SCRIPT);
}

static bool has_key(const struct call *c, unsigned space, struct bytes key)
{
    for (size_t i = 0; space == c->database && i < c->keys.n; i++) {
        if (bytes_equal(call_key(c, i), key)) {
            return true;
        }
    }
    return false;
}

/* A flush opens every key, and is recorded as one command. */
static void on_open(struct call *c, unsigned space, struct bytes key)
{
    struct log_event v = {.context = c->parent != NULL ? LOG_SCRIPT : LOG_TOPLEVEL,
                          .database = (uint8_t)space,
                          .command = word_of(c->command->name)};

    if (space < KEY_SPACE_DATABASES && (c->command->flags & COMMAND_SCAN) == 0 &&
        is_named(c->session->engine->copied.access_log, key) && !has_key(c, space, key)) {
        set_key(&v, key);
        add_to_trail(c->parent != NULL ? c->parent : c, &v);
    }
}

/* Whether some key with the prefix is named. */
static bool has_named_keys(const struct access_log *log, struct bytes prefix)
{
    for (uint32_t i = 0; i < log->settings.keys.rules_n; i++) {
        if (word_has_prefix(rule_prefix(&log->settings.keys, i), prefix)) {
            return true;
        }
    }
    return is_named(log, prefix);
}

void access_log_note_subject(struct call *c, struct bytes name, const struct bytes *prefixes,
                             size_t n)
{
    struct buffer text = {.memory = &c->session->memory};

    while (n > 0 && !has_named_keys(c->session->engine->copied.access_log, prefixes[n - 1])) {
        n--;
    }
    if (n > 0) {
        buffer_format(&text, "%s|", c->command->name);
        buffer_append(&text, name);
        add_to_trail(c, &(struct log_event){.type = LOG_COMMAND, .command = buffer_bytes(&text)});
        buffer_clear(&text);
    }
}

static void on_login(const struct call *c)
{
    access_log_login(c->session, word_of(c->session->user->name), "password", true);
}

const struct recorder access_log_recorder = {
    .replying = on_reply,
    .streaming = on_stream,
    .ran_nested = on_nested,
    .opening = on_open,
    .logged_in = on_login,
    .drop_trail = drop_trail,
    .touches_recorded_data = touches_recorded_data,
    .may_open_named_keys = may_open_named_keys,
};
