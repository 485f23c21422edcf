// SPDX-License-Identifier: Apache-2.0
/* The list commands at the edges of their arguments, and what they cost in a long list. */
#include "tests/gateway/talk.h"

#define LOWEST "-9223372036854775808"
#define HIGHEST "9223372036854775807"

TEST(indexes_are_clipped)
{
    TALK(me, "rpush l a b c;lpush l z", ":3 :4");
    TALK(me, "lrange l " LOWEST " 1;lrange l 3 " HIGHEST ";lrange l 2 1;lrange l 0 " LOWEST,
         "*2 $1 z $1 a *1 $1 c *0 *0");
    TALK(me, "lindex l -4;lindex l -5;lindex l 4;lindex l " LOWEST, "$1 z $-1 $-1 $-1");
    TALK(me, "lset l -1 C;lset l 4 x;lset none 0 x;ltrim l 1 -2;lrange l 0 -1",
         "+OK -ERR -ERR +OK *2 $1 a $1 b");
    TALK(me, "ltrim l 5 9;exists l", "+OK :0");
}

TEST(values_are_found_from_either_end)
{
    TALK(me, "rpush l a b a a c a", ":6");
    TALK(me, "lpos l a rank -2 count 2;lpos l a rank 2;lpos l c maxlen 4;lpos l a rank " LOWEST,
         "*2 :3 :2 :2 $-1 -ERR");
    TALK(me, "lrem l -2 a;linsert l after b x;linsert l before y x;lrange l 0 -1",
         ":2 :5 :-1 *5 $1 a $1 b $1 x $1 a $1 c");
    TALK(me, "lrem l " LOWEST " a;rpop l 9;rpop l 1;rpop l", ":2 *3 $1 c $1 x $1 b *-1 $-1");
}

TEST(a_move_is_whole_or_nothing)
{
    TALK(me, "rpush l a;set s v;expire l 100", ":1 +OK :1");
    TALK(me, "rpoplpush l s;rpoplpush l l;ttl l", "-WRONGTYPE $1 a :100");
    TALK(me, "lmove none m left left;exists m;lmove l m left up", "$-1 :0 -ERR");
    TALK(me, "lmpop 2 none l left count 5;lmpop 1 l left;lmpop 0 l left;lmpop 2 l left",
         "*2 $1 l *1 $1 a *-1 -ERR -ERR");
}

static uint64_t pages_used(void)
{
    return rig->engine.counters.pages_read + rig->engine.counters.pages_written;
}

TEST(a_queue_touches_few_pages)
{
    uint64_t before;

    rig_free(rig);
    rig = rig_new_with(4096, 1 << 20);
    me = &rig->sessions[0];
    session_vouch(me, &rig->user, &rig->user.copied.access);
    for (int i = 0; i < 4000; i++) {
        say(me, "lpush l 0123456789 0123456789 0123456789 0123456789 0123456789");
        (void)heard(me);
    }
    before = pages_used();
    assert_true(before > 10);
    for (int i = 0; i < 1000; i++) {
        TALK(me, "lpush l 0123456789", ":20001");
        TALK(me, "rpop l", "$10 0123456789");
    }
    assert_in_range(pages_used() - before, 1, 100);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(indexes_are_clipped),
        CASE(values_are_found_from_either_end),
        CASE(a_move_is_whole_or_nothing),
        CASE(a_queue_touches_few_pages),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
