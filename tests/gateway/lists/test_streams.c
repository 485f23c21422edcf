// SPDX-License-Identifier: Apache-2.0
/* Streams: ids under wrong clocks (BLK-8), trimming, and the pending entries of groups. */
#include "tests/gateway/talk.h"

#define MOST "18446744073709551615"

static int set_up_large(void **state)
{
    (void)set_up(state);
    rig->user.value_max = 1 << 16;
    return 0;
}

TEST(ids_rise_whatever_the_clock_says)
{
    rig->engine.unix_us = 5000;
    TALK(me, "xadd s * f v;xadd s * f v", "$3 5-0 $3 5-1");
    rig->engine.unix_us = -7000;
    TALK(me, "xtrim s maxlen 0;xadd s * f v", ":2 $3 5-2");
    rig->engine.unix_us = 9000;
    TALK(me, "xadd s * f v;xadd s 9-* f v;xadd s 8-* f v;xadd s 9-1-* f v",
         "$3 9-0 $3 9-1 -ERR -ERR");
    TALK(me, "xsetid s 9-" MOST ";xadd s 9-* f v;xadd s * f v", "+OK -ERR $4 10-0");
    TALK(me, "xsetid s " MOST "-" MOST ";xadd s * f v;xadd t 0-0 f v;xadd t 1 f;exists t",
         "+OK -ERR -ERR -ERR :0");
}

TEST(ranges_and_trimming)
{
    rig->engine.unix_us = 1000;
    for (int i = 0; i < 250; i++) {
        say(me, "xadd s * f v");
        (void)heard(me);
    }
    TALK(me, "xrange s (1-247 + count 1;xrevrange s (1-1 -;xrange s 2 1;xrange s - (0-0",
         "*1 *2 $5 1-248 *2 $1 f $1 v *1 *2 $3 1-0 *2 $1 f $1 v *0 -ERR");
    TALK(me, "xtrim s maxlen ~ 151;xtrim s minid 1-30;xtrim s maxlen ~ 60;xlen s",
         ":0 :30 :70 :150");
    TALK(me, "xdel s 1-100 x;xdel s 1-100 1-100;xtrim s maxlen ~ 0;xlen s;type s",
         "-ERR :1 :149 :0 +stream");
}

TEST(a_pending_entry_has_one_owner)
{
    TALK(me, "xgroup create s g 0 mkstream;xadd s 1 f v;xadd s 2 f v", "+OK $3 1-0 $3 2-0");
    TALK(me, "xreadgroup group g a count 1 streams s >", "*1 *2 $1 s *1 *2 $3 1-0 *2 $1 f $1 v");
    TALK(me, "xreadgroup group g a streams s >", "*1 *2 $1 s *1 *2 $3 2-0 *2 $1 f $1 v");
    TALK(me, "xclaim s g b 10 1 justid", "*0");
    rig_pass_time(rig, 10);
    TALK(me, "xclaim s g b 10 1 justid;xpending s g",
         "*1 $3 1-0 *4 :2 $3 1-0 $3 2-0 *2 *2 $1 a $1 1 *2 $1 b $1 1");
    rig->engine.unix_us -= 60000000; /* A gateway whose clock is behind sees no idle time. */
    TALK(me, "xpending s g - + 9 b;xautoclaim s g c 1 0",
         "*1 *4 $3 1-0 $1 b :0 :1 *3 $3 0-0 *0 *0");
    TALK(me, "xdel s 2;xreadgroup group g a streams s 0", ":1 *1 *2 $1 s *1 *2 $3 2-0 *-1");
    TALK(me, "xautoclaim s g c 0 0 justid", "*3 $3 0-0 *1 $3 1-0 *1 $3 2-0");
    TALK(me, "xgroup delconsumer s g b;xgroup delconsumer s g c;xack s g 1", ":0 :1 :0");
}

TEST(a_group_leaves_nothing_to_the_next_of_its_name)
{
    TALK(me, "xadd s 1 f v;xgroup create s g 0;xgroup create s h 0", "$3 1-0 +OK +OK");
    say(me, "xreadgroup group g a streams s >;xreadgroup group h a streams s >");
    (void)heard(me);
    TALK(me, "xgroup destroy s g;xgroup create s g $;xpending s g;xinfo consumers s g",
         ":1 +OK *4 :0 $-1 $-1 *-1 *0");
    TALK(me, "xack s h 1", ":1");
    TALK(me, "xreadgroup group g a streams s none > >;xinfo consumers s g", "-NOGROUP *0");
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up_large, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(ids_rise_whatever_the_clock_says),
        CASE(ranges_and_trimming),
        CASE(a_pending_entry_has_one_owner),
        CASE(a_group_leaves_nothing_to_the_next_of_its_name),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
