// SPDX-License-Identifier: Apache-2.0
#include "admin/redis/follow.h"

#include "admin/redis/hold.h"
#include "admin/redis/indexes.h"
#include "gateway/objects/string_layout.h"
#include "os/clock.h"

#include <inttypes.h>

enum { COMMANDS_PER_ROUND = 8 * CHILD_WINDOW, REASON_MAX = 400 };

struct request {
    struct bytes *argv;
    size_t argc, size, length;
};

/* The last two only set up how a stream detects duplicates. */
static bool is_no_data(struct bytes name)
{
    return word_has_prefix(name, word_of("#")) /* an annotation in a file */ ||
           IS_ONE_OF(name, "ping", "replconf", "publish", "spublish", "xcfgset", "xidmprecord");
}

/* False: none is complete. */
static bool next_request(struct follow *f, struct request *ret)
{
    static const struct resp_limits limits = {INT32_MAX, INT32_MAX, INT32_MAX};
    struct outcome *o = f->replay->child->outcome;
    struct resp_event event;

    f->input.memory = &o->memory;
    do {
        event = resp_parse(&f->parser, &limits, buffer_bytes(&f->input));
    } while (event.kind == RESP_INCOMPLETE && !o->memory.failed &&
             backlog_take(&f->source->backlog, o, &f->input));
    if (event.kind != RESP_REQUEST || event.argc == 0 ||
        (f->input.p[f->input.start] != '*' && f->input.p[f->input.start] != '#')) {
        if (event.kind != RESP_INCOMPLETE) {
            (void)outcome_fail(o, f->source->is_streaming ? AVO_UNAVAILABLE : AVO_USAGE,
                               "%s has something that is no command, at byte %" PRId64
                               " of its commands",
                               f->source->name, f->offset);
        }
        return false;
    }
    *ret = (struct request){.argc = event.argc,
                            .size = (event.argc + REWRITE_SPARE_ARGUMENTS) * sizeof(struct bytes),
                            .length = event.length};
    ret->argv = memory_take(&o->memory, ret->size);
    if (ret->argv != NULL) {
        resp_split((struct mbytes){f->input.p + f->input.start, event.length}, ret->argv,
                   ret->argc);
    }
    return ret->argv != NULL;
}

static void end_request(struct follow *f, const struct request *r)
{
    memory_give(f->input.memory, r->argv, r->size);
    buffer_drop(&f->input, r->length);
    f->offset += (int64_t)r->length;
}

/* ---- what cannot be repeated ---- */

/* A command can be tried only outside MULTI, so all names are fetched beforehand. */
static void learn_commands(struct replay *y)
{
    struct reader r;

    if (y->known_commands.used_n == 0 && child_drain(y->child)) {
        child_send(y->child, WORDS(word_of("COMMAND"), word_of("LIST")));
        r = child_reply(y->child);
        for (int64_t n = token_next(&r).number; n > 0 && !r.failed; n--) {
            (void)key_set_add(&y->known_commands, y->child->outcome, 0, token_next(&r).text);
        }
    }
}

static bool is_known(const struct replay *y, struct bytes name)
{
    uint8_t lower[32];

    for (size_t i = 0; i < name.n && i < sizeof(lower); i++) {
        lower[i] = word_lower(name.p[i]);
    }
    return name.n <= sizeof(lower) &&
           key_set_has(&y->known_commands, 0, (struct bytes){lower, name.n});
}

bool follow_can_repeat(struct replay *y, struct bytes name)
{
    learn_commands(y);
    return is_known(y, name) || is_no_data(name) || index_is_changed_by(name) ||
           IS_ONE_OF(name, "xnack", "increx", "migrate", "restore-asking");
}

/* The key that a command changes. For the few without one it is a word that does no harm here. */
static struct bytes subject_of(const struct request *r)
{
    size_t at = IS_ONE_OF(r->argv[0], "xgroup", "bitop", "msetex") ? 2 : 1;

    if (IS_ONE_OF(r->argv[0], "eval", "evalsha")) {
        at = 3;
    }
    return r->argv[at < r->argc ? at : 0];
}

static bool is_supported(const struct follow *f, const struct request *r,
                         char why[static REASON_MAX])
{
    const char *problem = !is_known(f->replay, r->argv[0]) ? "belongs to a module, or is unknown"
                          : (uint64_t)f->database >= KEY_SPACE_DATABASES
                              ? "writes to a database above 15"
                          : subject_of(r).n > LONG_KEY_MAX ? "names a key of over 65536 bytes"
                                                           : NULL;

    for (size_t i = 0; r->length > LARGE_VALUE_MAX && i < r->argc; i++) {
        problem = r->argv[i].n > LARGE_VALUE_MAX ? "has an argument of over 64 MiB" : problem;
    }
    if (problem != NULL) {
        (void)snprintf(why, REASON_MAX, "the command %s %s", excerpt_of(r->argv[0], 32).text,
                       problem);
    }
    return problem == NULL;
}

static bool is_left_out(const struct follow *f, const struct request *r)
{
    return key_set_has(&f->replay->findings->unsupported, (uint64_t)f->database, subject_of(r));
}

/* The streams of two primaries have no common order, so a key that moves between them could be
 * lost. Valkey replicates CLUSTER SETSLOT, and runs it only when all replicas have acknowledged. */
static void stop_for_resharding(struct follow *f, struct bytes name)
{
    if (word_is(name, "cluster")) {
        primary_acknowledge_all(f->source);
    }
    (void)outcome_fail(f->replay->child->outcome, AVO_UNAVAILABLE,
                       "the slots of %s are moving; try again when the resharding is over",
                       f->source->name);
}

/* Handles what is no write. Returns whether the request is a write that is left to do. */
static bool take_request(struct follow *f, struct request *r)
{
    const struct bytes name = r->argv[0];

    if (word_is(name, "select")) {
        f->database = r->argc == 2 && word_to_integer(r->argv[1], &f->database) ? f->database : -1;
    } else if (IS_ONE_OF(name, "multi", "exec")) {
        f->replay->is_in_multi = word_is(name, "multi");
    } else if (f->replay->why_no_flush != NULL &&
               IS_ONE_OF(name, "flushall", "flushdb", "swapdb")) {
        (void)outcome_fail(f->replay->child->outcome, AVO_USAGE, "%s has run %s, which %s",
                           f->source->name, excerpt_of(name, 16).text, f->replay->why_no_flush);
    } else if (f->is_of_cluster && IS_ONE_OF(name, "restore-asking", "trimslots", "cluster")) {
        stop_for_resharding(f, name);
    } else if (r->argc == 3 && word_is(name, "publish") &&
               word_is(r->argv[1], "__sentinel__:hello")) {
        lineage_note_hello(f->source, r->argv[2]);
    } else if (!is_no_data(name) &&
               !(f->number > 0 && (word_is(name, "function") || index_is_changed_by(name)))) {
        /* All primaries of a cluster get the same functions and indexes, so one stands for all. */
        return rewrite_command(r->argv, &r->argc, f->source->info.major_version == 6);
    }
    return false;
}

void follow_judge_file(struct follow *f, struct snapshot *file)
{
    struct gateway_child *g = f->replay->child;
    char why[REASON_MAX];
    struct request r;

    learn_commands(f->replay);
    snapshot_copy_commands(file, g, &f->source->backlog.older);
    while (outcome_is_good(g->outcome) && next_request(f, &r)) {
        if (take_request(f, &r) && !index_is_changed_by(r.argv[0]) && !is_supported(f, &r, why)) {
            findings_add(f->replay->findings, FOUND_UNSUPPORTED, (uint64_t)f->database,
                         subject_of(&r), why);
        }
        end_request(f, &r);
        g->meanwhile(g->arg);
    }
    if (buffer_length(&f->input) > 0 || f->replay->is_in_multi) {
        (void)outcome_fail(g->outcome, AVO_USAGE,
                           "%s ends within a command or a MULTI; stop Redis and copy it again, or "
                           "run 'redis-check-aof --fix' if Redis has crashed",
                           file->name);
    }
    f->database = f->offset = 0;
    f->replay->is_in_multi = false;
    snapshot_copy_commands(file, g, &f->source->backlog.older);
}

/* ---- repeating ---- */

static void send_write(struct follow *f, const struct bytes *argv, size_t argc)
{
    if (f->replay->child->database != (uint64_t)f->database) {
        child_select(f->replay->child, (uint64_t)f->database);
    }
    child_send(f->replay->child, argv, argc);
}

/* What the cluster has of the key so far would be stale, so it is deleted. */
static void skip_key(struct follow *f, struct bytes key, const char *why)
{
    struct replay *y = f->replay;

    if (!y->findings->skips_unsupported) {
        (void)outcome_fail(y->child->outcome, AVO_USAGE,
                           "%s, key '%s': %s (--skip-unsupported leaves such keys out)",
                           f->source->name, excerpt_of(key, 64).text, why);
        return;
    }
    findings_add(y->findings, FOUND_UNSUPPORTED, (uint64_t)f->database, key, why);
    if ((uint64_t)f->database < KEY_SPACE_DATABASES && key.n <= LONG_KEY_MAX) {
        send_write(f, WORDS(word_of("DEL"), key));
    }
}

static struct command_time time_of_next_command(const struct follow *f)
{
    const struct samples *s = &f->source->samples;
    struct command_time time = {.latest_ms = samples_latest_ms(s, (int64_t)clock_wall_ms()),
                                .skew_ms = f->snapshot->skew_ms,
                                .field_skew_ms = f->snapshot->field_skew_ms};

    if (f->source->is_followed && time.latest_ms > s->passed.source_ms + time.skew_ms) {
        time.uncertainty_ms = time.latest_ms - s->passed.source_ms - time.skew_ms;
    }
    return time;
}

static void send_held(struct follow *f, const struct request *r)
{
    struct replay *y = f->replay;
    struct held_command c = {.argv = r->argv,
                             .argc = r->argc,
                             .database = (uint64_t)f->database,
                             .is_in_multi = y->is_in_multi,
                             .time = time_of_next_command(f)};

    y->deadlines->source = f->number;
    hold_command(y->deadlines, &c);
    if (c.argc > 0) {
        send_write(f, c.argv, c.argc);
    }
    if (c.had_duration && c.time.uncertainty_ms > DEADLINES_MARGIN_MS) {
        doubt_raise(&y->doubt, "times to live of Redis 6 have arrived late", 0);
    }
    buffer_clear(&c.payload);
}

/* The gateway takes no FT command within MULTI, so the transaction is divided there. */
static void repeat_index_change(struct replay *y, const struct request *r)
{
    if (y->is_in_multi) {
        child_send(y->child, WORDS(word_of("EXEC")));
    }
    y->writes_n++;
    index_repeat(y->child, y->findings, r->argv, r->argc);
    if (y->is_in_multi) {
        child_send(y->child, WORDS(word_of("MULTI")));
    }
}

static void repeat(struct follow *f, struct request *r)
{
    struct replay *y = f->replay;
    char why[REASON_MAX];

    if (index_is_changed_by(r->argv[0])) {
        repeat_index_change(y, r);
    } else if (!is_supported(f, r, why)) {
        skip_key(f, subject_of(r), why);
    } else if (!is_left_out(f, r) ||
               IS_ONE_OF(r->argv[0], "del", "unlink", "mset", "msetnx", "msetex")) {
        y->writes_n++;
        send_held(f, r);
    } else if (r->argc > 2 &&
               IS_ONE_OF(r->argv[0], "rename", "renamenx", "copy", "lmove", "rpoplpush", "smove")) {
        skip_key(f, r->argv[2], "it takes data from a key that was left out");
    }
}

/* Looks for signs that the copy may differ from the source, before the command is rewritten. */
static void audit(struct follow *f, const struct request *r)
{
    const char *uncertainty = rewrite_find_uncertainty(r->argv, r->argc);

    samples_pass(&f->source->samples, f->offset, &f->replay->doubt);
    samples_count_command(&f->source->samples, r->argv, r->argc);
    if (uncertainty != nullptr) {
        doubt_raise(&f->replay->doubt, uncertainty, 0);
    }
}

bool follow_step(struct follow *f)
{
    struct gateway_child *g = f->replay->child;
    int64_t whole = f->source->applied; /* the last offset outside a MULTI */
    struct request r;
    size_t n = 0;

    learn_commands(f->replay);
    for (; (n < COMMANDS_PER_ROUND || f->replay->is_in_multi) && whole < f->goal &&
           outcome_is_good(g->outcome) && next_request(f, &r);
         n++) {
        audit(f, &r);
        if (take_request(f, &r)) {
            repeat(f, &r);
        } else if (IS_ONE_OF(r.argv[0], "multi", "exec")) {
            child_send(g, r.argv, r.argc);
        }
        end_request(f, &r);
        whole = f->replay->is_in_multi ? whole : f->offset;
    }
    if (child_drain(g)) {
        f->source->applied = whole;
    }
    samples_pass(&f->source->samples, f->offset, &f->replay->doubt);
    return n > 0;
}

/* ---- after the switch ---- */

/* `last_hash` has the key of the previous command, if that has removed expired fields. Valkey
 * deletes the hash after the last of them. */
static bool is_expiry(const struct follow *f, const struct request *r, int64_t at_ms,
                      struct buffer *last_hash)
{
    const struct deadlines *d = f->replay->deadlines;
    struct deadline_name name = {.database = (uint64_t)f->database, .key = subject_of(r)};
    const bool follows_fields =
        buffer_length(last_hash) > 0 && bytes_equal(buffer_bytes(last_hash), name.key);

    buffer_clear(last_hash);
    if (IS_ONE_OF(r->argv[0], "del", "unlink")) {
        return r->argc == 2 && (follows_fields || deadlines_has_passed(d, name, at_ms));
    }
    if (!word_is(r->argv[0], "hdel")) {
        return false;
    }
    name.is_field = true;
    for (size_t i = 2; i < r->argc; i++) {
        name.field = r->argv[i];
        if (!deadlines_has_passed(d, name, at_ms)) {
            return false;
        }
    }
    buffer_append(last_hash, name.key);
    return true;
}

uint64_t follow_count_late_writes(struct follow *f, struct late_window window)
{
    const int64_t at_ms = window.date_ms + f->snapshot->skew_ms;
    struct buffer last_hash = {.memory = &f->replay->child->outcome->memory};
    struct request r;
    uint64_t n = 0;

    while (f->offset < window.offset && next_request(f, &r)) {
        /* PFCOUNT only stores its result in the header of the key. */
        n += take_request(f, &r) && !word_is(r.argv[0], "pfcount") &&
             !is_expiry(f, &r, at_ms, &last_hash) && !is_left_out(f, &r);
        end_request(f, &r);
    }
    f->replay->is_in_multi = false;
    buffer_clear(&last_hash);
    return n;
}
