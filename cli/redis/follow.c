// SPDX-License-Identifier: Apache-2.0
#include "cli/redis/follow.h"

#include "cli/redis/hold.h"
#include "trusted/wire/key_space.h"

enum { COMMANDS_PER_ROUND = 8 * CHILD_WINDOW, WAIT_MS = 100 };

struct request {
    struct bytes *argv;
    size_t argc, size, length;
};

static bool is_one_of(struct bytes word, const char *const *names)
{
    while (*names != NULL && !word_is(word, *names)) {
        names++;
    }
    return *names != NULL;
}

#define IS_ONE_OF(word, ...) is_one_of(word, (const char *const[]){__VA_ARGS__, NULL})

static bool is_no_data(struct bytes name)
{
    return IS_ONE_OF(name, "ping", "replconf", "publish", "spublish");
}

/* False: none is complete. */
static bool next_request(struct follow *f, struct request *ret)
{
    static const struct resp_limits limits = {INT32_MAX, INT32_MAX, INT32_MAX};
    struct outcome *o = f->child->outcome;
    struct resp_event event;

    f->input.memory = &o->memory;
    do {
        event = resp_parse(&f->parser, &limits, buffer_bytes(&f->input));
    } while (event.kind == RESP_INCOMPLETE && !o->memory.failed &&
             backlog_take(&f->source->backlog, o, &f->input));
    if (event.kind != RESP_REQUEST || event.argc == 0) {
        if (event.kind != RESP_INCOMPLETE) {
            (void)outcome_fail(o, AVO_UNAVAILABLE, "%s has sent something that is no command",
                               f->source->name);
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

/* If the gateway refused a SELECT, the commands in flight behind it would hit another database. */
static void select_database(struct follow *f, int64_t database)
{
    if (database < 0 || database >= KEY_SPACE_DATABASES) {
        (void)outcome_fail(f->child->outcome, AVO_USAGE,
                           "%s writes to a database above 15, and there are only 16",
                           f->source->name);
    }
    child_select(f->child, (uint64_t)database);
}

static void repeat(struct follow *f, struct request *r)
{
    const struct bytes name = r->argv[0];
    uint8_t room[WORD_INTEGER_MAX];
    int64_t database;

    if (word_is(name, "select")) {
        select_database(f, r->argc == 2 && word_to_integer(r->argv[1], &database) ? database : -1);
    } else if (f->merges && IS_ONE_OF(name, "flushall", "flushdb", "swapdb")) {
        (void)outcome_fail(f->child->outcome, AVO_USAGE,
                           "%s has run %s, which with --merge would hit other keys too",
                           f->source->name, excerpt_of(name, 16).text);
    } else if (!is_no_data(name)) {
        if (IS_ONE_OF(name, "multi", "exec")) {
            f->is_in_multi = word_is(name, "multi");
        } else {
            f->writes_n++;
        }
        f->has_held = hold_command(r->argv, &r->argc, room) || f->has_held;
        child_send(f->child, r->argv, r->argc);
    }
}

/* False: there was nothing to do. */
static bool run_round(struct follow *f, int64_t goal)
{
    int64_t whole = f->source->applied; /* the last offset outside a MULTI */
    bool is_asked = false;
    struct request r;
    size_t n = 0;

    for (; n < COMMANDS_PER_ROUND && whole < goal && outcome_is_good(f->child->outcome) &&
           next_request(f, &r);
         n++) {
        is_asked = is_asked || word_is(r.argv[0], "replconf");
        repeat(f, &r);
        end_request(f, &r);
        whole = f->is_in_multi ? whole : f->offset;
    }
    if (child_drain(f->child)) {
        f->source->applied = whole;
    }
    if (is_asked) {
        primary_acknowledge(f->source);
    }
    return n > 0;
}

void follow_run(struct follow *f, int64_t database)
{
    struct primary *s = f->source;
    int64_t goal = INT64_MAX;

    f->offset = s->applied;
    select_database(f, database);
    while (s->applied < goal && outcome_is_good(s->outcome)) {
        f->child->meanwhile(f->child->arg);
        if (goal == INT64_MAX && redis_is_interrupted() && s->stream.broken == NULL &&
            primary_ask_offset(s)) {
            goal = s->newest;
        } else if (run_round(f, goal)) {
            continue;
        } else if (s->lost[0] != '\0') {
            break;
        } else {
            primary_serve(s);
            if (s->received == f->offset + (int64_t)buffer_length(&f->input)) {
                link_wait(&s->stream, WAIT_MS);
            }
        }
    }
    f->has_reached_switch = s->applied >= goal;
    if (f->is_in_multi) {
        child_send(f->child, WORDS(word_of("DISCARD")));
    }
}

uint64_t follow_count_late_writes(struct follow *f)
{
    struct request r;
    uint64_t n = 0;

    primary_serve(f->source);
    while (next_request(f, &r)) {
        n += !is_no_data(r.argv[0]) &&
             !IS_ONE_OF(r.argv[0], "select", "multi", "exec", "del", "unlink");
        end_request(f, &r);
    }
    return n;
}
