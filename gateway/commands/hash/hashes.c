// SPDX-License-Identifier: Apache-2.0
/* The commands of hashes. */

#include "gateway/commands/collection/support.h"
#include "gateway/resp/number.h"

#include <math.h>
#include <stdckdint.h>

/* Returns the number of new fields, or -1 after an error. */
static int64_t put_pairs(struct call *c)
{
    struct collection s;
    int64_t added = 0;

    if (c->argc % 2 != 0) {
        call_fail_arity(c);
        return -1;
    }
    if (!make_collection(c, 1, AVO_HASH, &s)) {
        return -1;
    }
    expect_arguments(c, &s, 2);
    for (size_t i = 2; i < c->argc; i += 2) {
        added += collection_put(&s, &(struct element){.name = c->argv[i], .value = c->argv[i + 1]});
    }
    notify_change(c, 1, &s, "hset");
    return added;
}

static void do_hset(struct call *c)
{
    int64_t added = put_pairs(c);

    if (added >= 0) {
        reply_integer(&c->reply, added);
    }
}

static void do_hmset(struct call *c)
{
    if (put_pairs(c) >= 0) {
        reply_ok(&c->reply);
    }
}

/* The field keeps the deadline of `old`. */
static void put_field(struct call *c, const struct element *old, struct bytes value,
                      const char *event)
{
    struct collection s;

    if (make_collection(c, 1, AVO_HASH, &s)) {
        (void)collection_put(
            &s,
            &(struct element){.name = c->argv[2], .value = value, .deadline_ms = old->deadline_ms});
        notify_change(c, 1, &s, event);
    }
}

/* Finds the field argv[2]. A missing one has the name NULL and the value "0". */
static bool find_field(struct call *c, struct element *ret)
{
    struct collection s;

    if (!open_collection(c, 1, AVO_HASH, &s)) {
        return false;
    }
    *ret = (struct element){.value = word_of("0")};
    (void)collection_find(&s, c->argv[2], ret);
    return true;
}

static void do_hsetnx(struct call *c)
{
    struct element e;

    if (!find_field(c, &e)) {
        return;
    }
    reply_integer(&c->reply, e.name.p == NULL);
    if (e.name.p == NULL) {
        put_field(c, &e, c->argv[3], "hset");
    }
}

static void do_hincrby(struct call *c)
{
    uint8_t room[WORD_INTEGER_MAX];
    int64_t delta, value;
    struct element e;

    if (!call_integer(c, c->argv[3], &delta) || !find_field(c, &e)) {
        return;
    }
    if (!word_to_integer(e.value, &value)) {
        (void)refuse(c, "hash value is not an integer");
    } else if (ckd_add(&value, value, delta)) {
        (void)refuse(c, "increment or decrement would overflow");
    } else {
        reply_integer(&c->reply, value);
        put_field(c, &e, word_from_integer(value, room), "hincrby");
    }
}

static bool read_increment(struct call *c, long double *ret)
{
    if (!number_to_long_double(c->argv[3], ret)) {
        return refuse(c, "value is not a valid float");
    }
    return isfinite(*ret) || refuse(c, "value is NaN or Infinity");
}

static void do_hincrbyfloat(struct call *c)
{
    uint8_t room[NUMBER_TEXT_MAX];
    long double delta, value;
    struct element e;

    if (!read_increment(c, &delta) || !find_field(c, &e)) {
        return;
    }
    if (!number_to_long_double(e.value, &value)) {
        (void)refuse(c, "hash value is not a float");
    } else if (!isfinite(value + delta)) {
        (void)refuse(c, "increment would produce NaN or Infinity");
    } else {
        struct bytes sum = number_from_long_double(value + delta, room);

        reply_bulk(&c->reply, sum);
        put_field(c, &e, sum, "hincrbyfloat");
    }
}

static void do_hexists(struct call *c)
{
    struct element e;

    if (find_field(c, &e)) {
        reply_integer(&c->reply, e.name.p != NULL);
    }
}

static void do_hstrlen(struct call *c)
{
    struct element e;

    if (find_field(c, &e)) {
        reply_integer(&c->reply, e.name.p == NULL ? 0 : (int64_t)e.value.n);
    }
}

static void reply_all(struct call *c, bool has_fields, bool has_values)
{
    struct collection s;

    if (open_collection(c, 1, AVO_HASH, &s)) {
        (has_fields && has_values ? reply_map : reply_array)(&c->reply,
                                                             collection_count_visible(&s));
        reply_whole(c, &s, has_fields, has_values);
    }
}

static void do_hgetall(struct call *c)
{
    reply_all(c, true, true);
}

static void do_hkeys(struct call *c)
{
    reply_all(c, true, false);
}

static void do_hvals(struct call *c)
{
    reply_all(c, false, true);
}

static const struct command hashes_rows[] = {
    {"hdel", -3, KEYS_FIRST, CHANGES, CAT_HASH | CAT_FAST, cmd_remove_elements, "key field ...",
     "Removes fields."},
    {"hexists", 3, KEYS_FIRST, COMMAND_READ, CAT_HASH | CAT_FAST, do_hexists, "key field",
     "Whether the field exists."},
    {"hget", 3, KEYS_FIRST, COMMAND_READ, CAT_HASH | CAT_FAST, cmd_find_elements, "key field",
     "The value of a field."},
    {"hgetall", 2, KEYS_FIRST, COMMAND_READ, CAT_HASH, do_hgetall, "key",
     "All fields with their values."},
    {"hincrby", 4, KEYS_FIRST, CHANGES, CAT_HASH | CAT_FAST, do_hincrby, "key field increment",
     "Adds an integer to a field."},
    {"hincrbyfloat", 4, KEYS_FIRST, CHANGES, CAT_HASH | CAT_FAST, do_hincrbyfloat,
     "key field increment", "Adds a number to a field."},
    {"hkeys", 2, KEYS_FIRST, COMMAND_READ, CAT_HASH, do_hkeys, "key", "All fields."},
    {"hlen", 2, KEYS_FIRST, COMMAND_READ, CAT_HASH | CAT_FAST, cmd_count_elements, "key",
     "The number of fields."},
    {"hmget", -3, KEYS_FIRST, COMMAND_READ, CAT_HASH | CAT_FAST, cmd_find_elements, "key field ...",
     "The values of fields."},
    {"hmset", -4, KEYS_FIRST, CHANGES, CAT_HASH | CAT_FAST, do_hmset, "key field value ...",
     "Sets fields; the old form of HSET."},
    {"hrandfield", -2, KEYS_FIRST, COMMAND_READ, CAT_HASH, cmd_random_elements,
     "key [count [WITHVALUES]]", "Random fields."},
    {"hscan", -3, KEYS_FIRST, COMMAND_READ, CAT_HASH, cmd_scan_elements,
     "key cursor [MATCH pattern] [COUNT n] [NOVALUES]", "Iterates over the fields."},
    {"hset", -4, KEYS_FIRST, CHANGES, CAT_HASH | CAT_FAST, do_hset, "key field value ...",
     "Sets fields."},
    {"hsetnx", 4, KEYS_FIRST, CHANGES, CAT_HASH | CAT_FAST, do_hsetnx, "key field value",
     "Sets a field that is missing."},
    {"hstrlen", 3, KEYS_FIRST, COMMAND_READ, CAT_HASH | CAT_FAST, do_hstrlen, "key field",
     "The length of a field's value."},
    {"hvals", 2, KEYS_FIRST, COMMAND_READ, CAT_HASH, do_hvals, "key", "All values."},
};

const struct family hashes_family = {"hash", FAMILY_COMMANDS(hashes_rows), .kind = AVO_HASH};
