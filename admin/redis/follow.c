// SPDX-License-Identifier: Apache-2.0
#include "admin/redis/follow.h"

#include "admin/redis/rewrite.h"
#include "gateway/objects/string_layout.h"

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
    *ret = (struct request){
        .argc = event.argc, .size = event.argc * sizeof(struct bytes), .length = event.length};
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

/* The key that a command changes. For the few without one it is a word that does no harm here. */
static struct bytes subject_of(const struct request *r)
{
    const size_t at = IS_ONE_OF(r->argv[0], "xgroup", "bitop", "msetex") ? 2 : 1;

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

/* Handles SELECT, MULTI and EXEC. Returns whether the request is a write that is left to do. */
static bool take_request(struct follow *f, struct request *r)
{
    const struct bytes name = r->argv[0];

    if (word_is(name, "select")) {
        f->database = r->argc == 2 && word_to_integer(r->argv[1], &f->database) ? f->database : -1;
    } else if (IS_ONE_OF(name, "multi", "exec")) {
        f->is_in_multi = word_is(name, "multi");
    } else if (f->replay->why_no_flush != NULL &&
               IS_ONE_OF(name, "flushall", "flushdb", "swapdb")) {
        (void)outcome_fail(f->replay->child->outcome, AVO_USAGE, "%s has run %s, which %s",
                           f->source->name, excerpt_of(name, 16).text, f->replay->why_no_flush);
    } else if (!is_no_data(name) && !(f->skips_functions && word_is(name, "function"))) {
        rewrite_command(r->argv, &r->argc);
        return true;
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
        if (take_request(f, &r) && !is_supported(f, &r, why)) {
            findings_add(f->replay->findings, FOUND_UNSUPPORTED, (uint64_t)f->database,
                         subject_of(&r), why);
        }
        end_request(f, &r);
        g->meanwhile(g->arg);
    }
    if (buffer_length(&f->input) > 0 || f->is_in_multi) {
        (void)outcome_fail(g->outcome, AVO_USAGE,
                           "%s ends within a command or a MULTI; stop Redis and copy it again, or "
                           "run 'redis-check-aof --fix' if Redis has crashed",
                           file->name);
    }
    f->database = f->offset = 0;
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

    if (!y->skips_unsupported) {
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

static void repeat(struct follow *f, struct request *r)
{
    struct replay *y = f->replay;
    uint8_t room[WORD_INTEGER_MAX];
    char why[REASON_MAX];

    if (!is_supported(f, r, why)) {
        skip_key(f, subject_of(r), why);
    } else if (!key_set_has(&y->findings->unsupported, (uint64_t)f->database, subject_of(r)) ||
               IS_ONE_OF(r->argv[0], "del", "unlink", "mset", "msetnx", "msetex")) {
        y->writes_n++;
        deadlines_note_command(y->deadlines, (uint64_t)f->database, r->argv, &r->argc, room);
        send_write(f, r->argv, r->argc);
    } else if (r->argc > 2 &&
               IS_ONE_OF(r->argv[0], "rename", "renamenx", "copy", "lmove", "rpoplpush", "smove")) {
        skip_key(f, r->argv[2], "it takes data from a key that was left out");
    }
}

bool follow_step(struct follow *f)
{
    struct gateway_child *g = f->replay->child;
    int64_t whole = f->source->applied; /* the last offset outside a MULTI */
    bool is_asked = false;
    struct request r;
    size_t n = 0;

    learn_commands(f->replay);
    for (; (n < COMMANDS_PER_ROUND || f->is_in_multi) && whole < f->goal &&
           outcome_is_good(g->outcome) && next_request(f, &r);
         n++) {
        is_asked = is_asked || word_is(r.argv[0], "replconf");
        if (take_request(f, &r)) {
            repeat(f, &r);
        } else if (IS_ONE_OF(r.argv[0], "multi", "exec")) {
            child_send(g, r.argv, r.argc);
        }
        end_request(f, &r);
        whole = f->is_in_multi ? whole : f->offset;
    }
    if (child_drain(g)) {
        f->source->applied = whole;
    }
    if (is_asked && f->source->is_streaming) {
        primary_acknowledge(f->source);
    }
    return n > 0;
}

uint64_t follow_count_late_writes(struct follow *f)
{
    struct request r;
    uint64_t n = 0;

    primary_serve(f->source);
    while (next_request(f, &r)) {
        n += !is_no_data(r.argv[0]) &&
             !IS_ONE_OF(r.argv[0], "select", "multi", "exec", "del", "unlink", "hdel", "pfcount");
        end_request(f, &r);
    }
    return n;
}
