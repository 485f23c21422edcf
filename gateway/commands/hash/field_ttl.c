// SPDX-License-Identifier: Apache-2.0
/* The commands that set and read the deadlines of hash fields, and HGETDEL. */
#include "gateway/commands/collection/field_expiry.h"
#include "gateway/commands/keys/keys.h"
#include "gateway/engine/dates.h"

/* The replies for one field. */
enum { NO_FIELD = -2, NO_DEADLINE = -1, UNCHANGED = 0, CHANGED = 1, DELETED = 2 };

/* The arguments behind `FIELDS count`. The options lie before `options_end`. */
struct fields {
    size_t options_end, n, step;
    const struct bytes *first;
};

static struct bytes field_at(const void *arg, uint64_t i)
{
    const struct fields *f = arg;

    return f->first[i * f->step];
}

/* Options may stand between argument `from` and FIELDS. Each field takes `step` arguments. */
static bool read_fields(struct call *c, size_t from, size_t step, struct fields *ret)
{
    size_t at = from;
    int64_t n = 0;

    while (at + 1 < c->argc && !word_is(c->argv[at], "fields")) {
        at++;
    }
    if (at + 1 < c->argc && !call_integer(c, c->argv[at + 1], &n)) {
        return false;
    }
    if (n <= 0 || (uint64_t)n * step != c->argc - at - 2) {
        (void)refuse(c,
                     "numfields should be greater than 0 and match the provided number of fields");
        return false;
    }
    *ret = (struct fields){at, (size_t)n, step, c->argv + at + 2};
    return true;
}

/* Opens the hash, and begins a reply with one element for each field. */
static bool open_fields(struct call *c, const struct fields *f, struct collection *ret)
{
    if (!open_collection(c, 1, AVO_HASH, ret)) {
        return false;
    }
    collection_expect(ret, f->n, field_at, f);
    reply_array(&c->reply, f->n);
    return true;
}

/* For the commands without options. */
static bool read_and_open(struct call *c, struct fields *ret_fields, struct collection *ret)
{
    if (!word_is(c->argv[2], "fields")) {
        call_fail_syntax(c);
        return false;
    }
    return read_fields(c, 2, 1, ret_fields) && open_fields(c, ret_fields, ret);
}

/* The result is at least 1, because 0 stands for no deadline. */
static bool read_deadline(struct call *c, struct bytes word, unsigned unit, int64_t *ret)
{
    int64_t given;

    *ret = 0;
    if (!call_integer(c, word, &given) ||
        !(given < 0 ? expiry_refuse_time(c)
                    : expiry_to_date(c, given, unit, call_cluster_date_ms(c), ret))) {
        return false;
    }
    *ret += *ret == 0;
    return true;
}

static bool has_passed(const struct call *c, int64_t deadline_ms)
{
    return deadline_ms != 0 && deadline_ms <= call_cluster_date_ms(c);
}

/* Stores the field with this deadline, or deletes it if that has passed. */
static void put_with_deadline(struct call *c, const struct collection *s, struct element e,
                              int64_t deadline_ms)
{
    if (has_passed(c, deadline_ms)) {
        (void)batch_count_expired_fields(c->batch, collection_remove(s, e.name));
    } else {
        e.deadline_ms = deadline_ms;
        (void)collection_put(s, &e);
    }
}

static void notify_deadline(struct call *c, const struct collection *s, int64_t deadline_ms)
{
    field_expiry_expect(c, s);
    notify_change(c, 1, s,
                  deadline_ms == 0             ? "hpersist"
                  : has_passed(c, deadline_ms) ? "hexpired"
                                               : "hexpire");
}

/* ---- HEXPIRE, HPERSIST, HTTL and HGETDEL ---- */

static void cmd_hexpire(struct call *c)
{
    bool has_changed = false;
    struct collection s;
    unsigned conditions;
    int64_t deadline_ms;
    struct element e;
    struct fields f;

    if (!read_fields(c, 3, 1, &f) || !expiry_read_conditions(c, f.options_end, &conditions) ||
        !read_deadline(c, c->argv[2], c->command->flags, &deadline_ms) || !open_fields(c, &f, &s)) {
        return;
    }
    for (size_t i = 0; i < f.n; i++) {
        if (!collection_find(&s, field_at(&f, i), &e)) {
            reply_integer(&c->reply, NO_FIELD);
        } else if (!expiry_conditions_hold(conditions, e.deadline_ms, deadline_ms)) {
            reply_integer(&c->reply, UNCHANGED);
        } else {
            reply_integer(&c->reply, has_passed(c, deadline_ms) ? DELETED : CHANGED);
            put_with_deadline(c, &s, e, deadline_ms);
            has_changed = true;
        }
    }
    if (has_changed) {
        notify_deadline(c, &s, deadline_ms);
    }
}

static void cmd_hpersist(struct call *c)
{
    bool has_changed = false;
    struct collection s;
    struct element e;
    struct fields f;

    if (!read_and_open(c, &f, &s)) {
        return;
    }
    for (size_t i = 0; i < f.n; i++) {
        const bool exists = collection_find(&s, field_at(&f, i), &e);

        reply_integer(&c->reply, !exists ? NO_FIELD : e.deadline_ms == 0 ? NO_DEADLINE : CHANGED);
        if (exists && e.deadline_ms != 0) {
            put_with_deadline(c, &s, e, 0);
            has_changed = true;
        }
    }
    if (has_changed) {
        notify_deadline(c, &s, 0);
    }
}

/* Seconds are rounded up, as in Redis. A field that is still stored has at least 1 ms left. */
static int64_t time_of(const struct call *c, int64_t deadline_ms)
{
    const unsigned unit = c->command->flags;
    const int64_t base = (unit & COMMAND_UNIX_TIME) != 0 ? 0 : call_cluster_date_ms(c);
    const int64_t ms = deadline_ms > base ? deadline_ms - base : 1;

    return (unit & COMMAND_SECONDS) != 0 ? (ms - 1) / 1000 + 1 : ms;
}

static void cmd_httl(struct call *c)
{
    struct collection s;
    struct element e;
    struct fields f;

    if (!read_and_open(c, &f, &s)) {
        return;
    }
    for (size_t i = 0; i < f.n; i++) {
        reply_integer(&c->reply, !collection_find(&s, field_at(&f, i), &e) ? NO_FIELD
                                 : e.deadline_ms == 0 ? NO_DEADLINE
                                                      : time_of(c, e.deadline_ms));
    }
}

/* Replies with the field's value or null, and returns whether the field exists. */
static bool reply_field(struct call *c, const struct collection *s, struct bytes name,
                        struct element *ret)
{
    if (!collection_find(s, name, ret)) {
        reply_null(&c->reply);
        return false;
    }
    reply_bulk(&c->reply, ret->value);
    return true;
}

static void cmd_hgetdel(struct call *c)
{
    bool has_changed = false;
    struct collection s;
    struct element e;
    struct fields f;

    if (!read_and_open(c, &f, &s)) {
        return;
    }
    for (size_t i = 0; i < f.n; i++) {
        has_changed |= reply_field(c, &s, field_at(&f, i), &e) && collection_remove(&s, e.name);
    }
    if (has_changed) {
        notify_change(c, 1, &s, "hdel");
    }
}

/* ---- HGETEX and HSETEX ---- */

enum presence { ANY_PRESENCE, MUST_BE_ABSENT, MUST_EXIST };

struct options {
    enum presence key, fields;
    bool has_keyword;    /* KEEPTTL of HSETEX, or PERSIST of HGETEX */
    int64_t deadline_ms; /* 0: none was given */
};

static bool read_presence(struct bytes word, const char *absent, const char *exists,
                          enum presence *presence)
{
    const enum presence wanted = word_is(word, absent) ? MUST_BE_ABSENT : MUST_EXIST;

    if ((wanted == MUST_EXIST && !word_is(word, exists)) ||
        (*presence != ANY_PRESENCE && *presence != wanted)) {
        return false;
    }
    *presence = wanted;
    return true;
}

static bool read_options(struct call *c, const struct fields *f, struct options *o)
{
    const bool is_set = f->step == 2;
    size_t time_at = 0;
    unsigned unit = 0;

    for (size_t i = 2; i < f->options_end; i++) {
        const struct bytes word = c->argv[i];
        const bool has_choice = time_at != 0 || o->has_keyword;

        if (!has_choice && i + 1 < f->options_end && expiry_unit_of(word, &unit)) {
            time_at = ++i;
        } else if (!has_choice && word_is(word, is_set ? "keepttl" : "persist")) {
            o->has_keyword = true;
        } else if (!is_set || !(read_presence(word, "nx", "xx", &o->key) ||
                                read_presence(word, "fnx", "fxx", &o->fields))) {
            return refuse_syntax(c);
        }
    }
    return time_at == 0 || read_deadline(c, c->argv[time_at], unit, &o->deadline_ms);
}

static void cmd_hgetex(struct call *c)
{
    struct options o = {0};
    bool has_changed = false;
    struct collection s;
    struct element e;
    struct fields f;

    if (!read_fields(c, 2, 1, &f) || !read_options(c, &f, &o) || !open_fields(c, &f, &s)) {
        return;
    }
    for (size_t i = 0; i < f.n && !call_has_failed(c); i++) {
        if (reply_field(c, &s, field_at(&f, i), &e) &&
            (o.deadline_ms != 0 || (o.has_keyword && e.deadline_ms != 0))) {
            put_with_deadline(c, &s, e, o.deadline_ms);
            has_changed = true;
        }
    }
    if (has_changed) {
        notify_deadline(c, &s, o.deadline_ms);
    }
}

static bool may_set(const struct collection *s, const struct fields *f, const struct options *o)
{
    for (size_t i = 0; i < f->n && o->fields != ANY_PRESENCE; i++) {
        if (collection_find(s, field_at(f, i), NULL) != (o->fields == MUST_EXIST)) {
            return false;
        }
    }
    return o->key == ANY_PRESENCE || (collection_count_visible(s) > 0) == (o->key == MUST_EXIST);
}

static void cmd_hsetex(struct call *c)
{
    struct options o = {0};
    struct collection s;
    struct fields f;

    if (!read_fields(c, 2, 2, &f) || !read_options(c, &f, &o) ||
        !make_collection(c, 1, AVO_HASH, &s)) {
        return;
    }
    collection_expect(&s, f.n, field_at, &f);
    if (!may_set(&s, &f, &o)) {
        reply_integer(&c->reply, 0);
        return;
    }
    for (size_t i = 0; i < f.n; i++) {
        struct element e = {.name = field_at(&f, i), .deadline_ms = o.deadline_ms};

        if (o.has_keyword) {
            (void)collection_find(&s, e.name, &e);
        }
        e.value = f.first[2 * i + 1];
        put_with_deadline(c, &s, e, e.deadline_ms);
    }
    call_notify(c, EVENT_HASH, "hset", c->argv[1]);
    if (has_passed(c, o.deadline_ms)) {
        call_notify(c, EVENT_HASH, "hexpire", c->argv[1]);
    }
    if (o.deadline_ms != 0) {
        notify_deadline(c, &s, o.deadline_ms);
    }
    reply_integer(&c->reply, 1);
}

enum { READS = COMMAND_READ, SECONDS = COMMAND_SECONDS, DATE = COMMAND_UNIX_TIME };

#define FIELDS "FIELDS count field ..."
#define TIMES "EX s|PX ms|EXAT unix-s|PXAT unix-ms"

static const struct command rows[] = {
    {"hexpire", -6, KEYS_FIRST, CHANGES | SECONDS, CAT_HASH | CAT_FAST, cmd_hexpire,
     "key seconds [NX|XX|GT|LT] " FIELDS, "Sets the time to live of fields."},
    {"hexpireat", -6, KEYS_FIRST, CHANGES | SECONDS | DATE, CAT_HASH | CAT_FAST, cmd_hexpire,
     "key unix-seconds [NX|XX|GT|LT] " FIELDS, "Sets when fields expire."},
    {"hexpiretime", -5, KEYS_FIRST, READS | SECONDS | DATE, CAT_HASH | CAT_FAST, cmd_httl,
     "key " FIELDS, "Returns when fields expire, in Unix seconds."},
    {"hgetdel", -5, KEYS_FIRST, CHANGES, CAT_HASH | CAT_FAST, cmd_hgetdel, "key " FIELDS,
     "Returns the values of fields, and removes them."},
    {"hgetex", -5, KEYS_FIRST, CHANGES, CAT_HASH | CAT_FAST, cmd_hgetex,
     "key [" TIMES "|PERSIST] " FIELDS,
     "Returns the values of fields, and changes their time to live."},
    {"hpersist", -5, KEYS_FIRST, CHANGES, CAT_HASH | CAT_FAST, cmd_hpersist, "key " FIELDS,
     "Removes the time to live of fields."},
    {"hpexpire", -6, KEYS_FIRST, CHANGES, CAT_HASH | CAT_FAST, cmd_hexpire,
     "key milliseconds [NX|XX|GT|LT] " FIELDS, "Sets the time to live of fields."},
    {"hpexpireat", -6, KEYS_FIRST, CHANGES | DATE, CAT_HASH | CAT_FAST, cmd_hexpire,
     "key unix-milliseconds [NX|XX|GT|LT] " FIELDS, "Sets when fields expire."},
    {"hpexpiretime", -5, KEYS_FIRST, READS | DATE, CAT_HASH | CAT_FAST, cmd_httl, "key " FIELDS,
     "Returns when fields expire, in Unix milliseconds."},
    {"hpttl", -5, KEYS_FIRST, READS, CAT_HASH | CAT_FAST, cmd_httl, "key " FIELDS,
     "Returns the milliseconds that fields have left."},
    {"hsetex", -6, KEYS_FIRST, CHANGES, CAT_HASH | CAT_FAST, cmd_hsetex,
     "key [NX|XX] [FNX|FXX] [" TIMES "|KEEPTTL] FIELDS count field value ...",
     "Sets fields with a time to live."},
    {"httl", -5, KEYS_FIRST, READS | SECONDS, CAT_HASH | CAT_FAST, cmd_httl, "key " FIELDS,
     "Returns the seconds that fields have left."},
};

const struct family field_ttl_family = {"hash", FAMILY_COMMANDS(rows)};
