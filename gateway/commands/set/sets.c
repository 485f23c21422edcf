// SPDX-License-Identifier: Apache-2.0
/* The commands of sets, without their algebra. */

#include "gateway/commands/collection/support.h"

static void do_sadd(struct call *c)
{
    struct collection s;
    int64_t added = 0;

    if (!make_collection(c, 1, AVO_SET, &s)) {
        return;
    }
    expect_arguments(c, &s, 1);
    for (size_t i = 2; i < c->argc; i++) {
        added += collection_put(&s, &(struct element){.name = c->argv[i]});
    }
    if (added > 0) {
        notify_change(c, 1, &s, "sadd");
    }
    reply_integer(&c->reply, added);
}

static void do_smembers(struct call *c)
{
    struct collection s;

    if (open_collection(c, 1, AVO_SET, &s)) {
        reply_set(&c->reply, collection_count(&s));
        reply_whole(c, &s, true, false);
    }
}

static void do_smove(struct call *c)
{
    struct element e = {.name = c->argv[3]};
    struct collection from, to;

    if (!open_collection(c, 1, AVO_SET, &from) ||
        (from.object != NULL && !open_collection(c, 2, AVO_SET, &to))) {
        return;
    }
    bool is_member = collection_find(&from, e.name, NULL);

    if (is_member && !bytes_equal(c->argv[1], c->argv[2])) {
        if (!make_collection(c, 2, AVO_SET, &to)) {
            return;
        }
        (void)collection_remove(&from, e.name);
        notify_change(c, 1, &from, "srem");
        if (collection_put(&to, &e)) {
            notify_change(c, 2, &to, "sadd");
        }
    }
    reply_integer(&c->reply, is_member);
}

static void do_spop(struct call *c)
{
    struct elements list = no_elements(c);
    struct collection s;
    uint64_t count = 1;

    if (c->argc > 3) {
        call_fail_syntax(c);
        return;
    }
    if ((c->argc == 3 && !read_count(c, c->argv[2], &count)) ||
        !open_collection(c, 1, AVO_SET, &s)) {
        return;
    }
    sample(c, &s, count, &list);
    if (c->argc == 3) {
        reply_set(&c->reply, list.n);
    } else if (list.n == 0) {
        reply_null(&c->reply);
    }
    reply_each(c, AVO_SET, &list, NAMES);
    for (size_t i = 0; i < list.n; i++) {
        (void)collection_remove(&s, list.at[i].name);
    }
    if (list.n > 0) {
        notify_change(c, 1, &s, "spop");
    }
    elements_fini(&list);
}

static const struct command sets_rows[] = {
    {"sadd", -3, KEYS_FIRST, CHANGES, CAT_SET | CAT_FAST, do_sadd, "key member ...",
     "Adds members."},
    {"scard", 2, KEYS_FIRST, COMMAND_READ, CAT_SET | CAT_FAST, cmd_count_elements, "key",
     "The number of members."},
    {"sismember", 3, KEYS_FIRST, COMMAND_READ, CAT_SET | CAT_FAST, cmd_find_elements, "key member",
     "Whether it is a member."},
    {"smembers", 2, KEYS_FIRST, COMMAND_READ, CAT_SET, do_smembers, "key", "All members."},
    {"smismember", -3, KEYS_FIRST, COMMAND_READ, CAT_SET | CAT_FAST, cmd_find_elements,
     "key member ...", "Whether each is a member."},
    {"smove", 4, KEYS_TWO, CHANGES, CAT_SET | CAT_FAST, do_smove, "source destination member",
     "Moves a member to another set."},
    {"spop", -2, KEYS_FIRST, CHANGES, CAT_SET | CAT_FAST, do_spop, "key [count]",
     "Removes and returns random members."},
    {"srandmember", -2, KEYS_FIRST, COMMAND_READ, CAT_SET, cmd_random_elements, "key [count]",
     "Random members."},
    {"srem", -3, KEYS_FIRST, CHANGES, CAT_SET | CAT_FAST, cmd_remove_elements, "key member ...",
     "Removes members."},
    {"sscan", -3, KEYS_FIRST, COMMAND_READ, CAT_SET, cmd_scan_elements,
     "key cursor [MATCH pattern] [COUNT n]", "Iterates over the members."},
};

const struct family sets_family = {"set", FAMILY_COMMANDS(sets_rows), .kind = AVO_SET};
