// SPDX-License-Identifier: Apache-2.0
/* Strings that are longer than value_max (OBJ-13). */
#include "gateway/engine/hooks.h"
#include "gateway/engine/pages/large.h"
#include "gateway/engine/pages/pages.h"
#include "tests/gateway/talk.h"

#include <stdcountof.h>

enum { SMALL_VALUE_MAX = 400, WORD_MAX = 1500, TEXT_MAX = 1 << 15 };

static struct rig *new_rig(size_t value_max)
{
    rig = rig_new_with(1 << 16, value_max);
    me = &rig->sessions[0];
    session_vouch(me, &rig->user, &rig->user.copied.access);
    return rig;
}

/* K is a key, V a value, N a byte offset, B a bit offset, and S an offset that may be negative. */
static const char *const forms[] = {
    "get K",
    "get K",
    "mget K K",
    "mget K",
    "strlen K",
    "set K V",
    "set K V get",
    "set K V nx get",
    "set K V xx keepttl",
    "set K V ex 100",
    "set K V ifeq V",
    "set K V ifeq V get",
    "setnx K V",
    "setex K 50 V",
    "getset K V",
    "mset K V",
    "mset K V K V",
    "msetnx K V K V",
    "getdel K",
    "getex K ex 70",
    "getex K persist",
    "append K V",
    "append K x",
    "incr K",
    "incrbyfloat K 1",
    "setrange K N V",
    "setrange K N yz",
    "getrange K S S",
    "setbit K B 1",
    "setbit K B 0",
    "getbit K B",
    "bitcount K",
    "bitcount K S S",
    "bitcount K B B bit",
    "bitpos K 1",
    "bitpos K 0 S",
    "bitpos K 1 B B bit",
    "bitfield K incrby i64 B 77 get u9 B set u3 B 0",
    "bitop and K K K",
    "bitop xor K K K",
    "bitop not K K",
    "type K",
    "ttl K",
    "expire K 30",
    "del K",
    "rename K K",
    "copy K K replace",
    "dump K",
    "llen K",
    "rpush K 1",
    "pfcount K",
    "sort names by nosort get * get *",
    "multi;get K;append K V;get K;exec",
};

static char *draw_command(struct prng *p, char *to)
{
    static const size_t lengths[] = {1, 390, SMALL_VALUE_MAX, SMALL_VALUE_MAX + 1, WORD_MAX};

    for (const char *c = forms[prng_below(p, countof(forms))]; *c != '\0'; c++) {
        if (*c == 'V') {
            for (size_t n = lengths[prng_below(p, 5)]; n > 0; n--) {
                *to++ = (char)('a' + n % 23);
            }
        } else if (*c == 'N' || *c == 'B' || *c == 'S') {
            to += snprintf(to, 16, "%d",
                           (int)prng_below(p, *c == 'B' ? 24000 : 3000) - (*c == 'S' ? 1000 : 0));
        } else {
            *to++ = (char)(*c == 'K' ? 'a' + (int)prng_below(p, 3) : *c);
        }
    }
    *to++ = ';';
    return to;
}

TEST(large_strings_answer_as_plain_ones_do)
{
    static char text[TEXT_MAX];
    struct prng p = {1};

    for (unsigned run = 0; run < 40; run++) {
        struct rig *const rigs[] = {new_rig(SMALL_VALUE_MAX), new_rig(1 << 20)};

        (void)snprintf(text, sizeof(text), "rpush names a b c a");
        for (unsigned round = 0; round < 150; round++) {
            char *end = text;

            for (size_t i = 0; i < 2; i++) {
                rig = rigs[i];
                buffer_clear(&rig->sessions->output);
                say(rig->sessions, text);
                rig_answer_all(rig);
            }
            if (!bytes_equal(buffer_bytes(&rigs[0]->sessions->output),
                             buffer_bytes(&rigs[1]->sessions->output))) {
                fail_msg("the replies differ: %s", text);
            }
            for (uint64_t n = 1 + prng_below(&p, 2) * prng_below(&p, 6); n > 0; n--) {
                end = draw_command(&p, end);
            }
            *end = '\0';
        }
        assert_true(rigs[0]->engine.counters.pages_written > 0);
        rig_free(rigs[0]);
        rig_free(rigs[1]);
    }
}

TEST(a_string_grows_beyond_value_max_up_to_its_own_limit)
{
    (void)new_rig(SMALL_VALUE_MAX);
    TALK(me, "setrange a 399 x", ":400");
    TALK(me, "append a y;setrange a 67108863 z;append a z;strlen a",
         ":401 :67108864 -ERR :67108864");
    TALK(me, "multi;set b 1;append a z;exec;exists b", "+OK +QUEUED +QUEUED -ERR :0");
    rig_free(rig);
}

TEST(a_command_costs_the_pages_that_it_touches)
{
    static const char *const cases[][2] = {
        {"strlen a", ":8000000"},
        {"setbit a 8000000 0", ":1"},
        {"getbit a 16000007", ":1"},
        {"setrange a 3000000 abc", ":8000000"},
        {"getrange a 3000001 3000002", "$2 bc"},
        {"bitfield a incrby u8 #500000 2", "*1 :1"},
        {"append a x", ":8000001"},
        {"bitpos a 1", ":0"},
        {"setbit sparse 500000000 1", ":0"},
    };
    struct engine_counters *counters = &new_rig(VALUE_MAX_DEFAULT)->engine.counters;

    TALK(me, "setbit a 63999999 0;bitop not a a", ":0 :8000000");
    assert_in_range(counters->pages_written, 500, 600);
    for (size_t i = 0; i < countof(cases); i++) {
        pages_fini(&rig->engine); /* empties the cache */
        rig->engine.secret[0]++;  /* for other ids and serial numbers */
        counters->pages_read = counters->pages_written = 0;
        TALK(me, cases[i][0], cases[i][1]);
        assert_in_range(counters->pages_read, 0, 5);
        assert_in_range(counters->pages_written, 0, 8); /* at most two paths of four pages */
    }
    rig_free(rig);
}

TEST(scattered_bits_share_their_writes_of_pages)
{
    enum { BYTES = 2000000, PART = 1000, WRITES = 1000 };
    struct engine_counters *counters = &new_rig(VALUE_MAX_DEFAULT)->engine.counters;
    static char text[2 * PART], ones[PART + 1];

    memset(ones, 1, PART);
    TALK(me, "setbit a 15999999 0", ":0");
    for (unsigned at = 0; at < BYTES; at += PART) {
        (void)snprintf(text, sizeof(text), "setrange a %u %s", at, ones);
        TALK(me, text, ":2000000");
    }
    counters->pages_written = 0;
    for (unsigned i = 0; i < WRITES; i++) {
        (void)snprintf(text, sizeof(text), "setbit a %u 1", i * 790123 % BYTES * 8);
        TALK(me, text, ":0");
    }
    assert_in_range(counters->pages_written, 1, WRITES / 2);
    TALK(me, "bitcount a", ":2001000");
    rig_free(rig);
}

static unsigned evaluations_n;

static void count_and_conclude(struct batch *b, bool has_committed)
{
    evaluations_n++;
    pager.conclude(b, has_committed);
}

/* OBJ-14 */
TEST(a_string_that_is_staged_is_evaluated_once)
{
    enum { LENGTH = 12000 };
    static const char *const forms_and_replies[][2] = {
        {"set a %s", "+OK"},         {"set a %s xx", "+OK"},
        {"append b %s", ":12000"},   {"mset c %s d 1", "+OK"},
        {"bitop not e a", ":12000"}, {"eval return(redis.call('set','f',ARGV[1])) 0 %s", "+OK"},
    };
    struct command_set counting = *new_rig(SMALL_VALUE_MAX)->engine.commands;
    static char value[LENGTH + 1], text[2 * LENGTH];
    struct pager counting_pager = pager;

    counting_pager.conclude = count_and_conclude;
    counting.pager = &counting_pager;
    rig->engine.commands = &counting;
    rig->engine.large_bytes = LENGTH / 2;
    memset(value, 'v', LENGTH);
    for (size_t i = 0; i < countof(forms_and_replies); i++) {
        const char *form = forms_and_replies[i][0], *hole = strstr(form, "%s");
        const uint64_t pages_before = rig->engine.counters.pages_written;

        if (hole != NULL) {
            (void)snprintf(text, sizeof(text), "%.*s%s%s", (int)(hole - form), form, value,
                           hole + 2);
        }
        evaluations_n = 0;
        TALK(me, hole != NULL ? text : form, forms_and_replies[i][1]);
        assert_int_equal(evaluations_n, 1);
        assert_true(rig->engine.counters.pages_written > pages_before);
    }
    TALK(me, "strlen a;strlen b;strlen c;bitcount e;getrange f -2 -1",
         ":12000 :12000 :12000 :36000 $2 vv");
    rig_free(rig);
}

/* Its first attempt holds nothing, so another writer gets through. */
TEST(a_staged_string_is_written_again_after_a_conflict)
{
    static char text[12100] = "setrange a 3 ";

    new_rig(SMALL_VALUE_MAX)->engine.large_bytes = 6000;
    memset(text + strlen(text), 'v', 12000);
    say(me, text);
    rig_answer_round(rig);
    rig_put(rig, "a", "123");
    HEARS(me, ":12003");
    assert_int_equal(rig->engine.counters.updates_repeated, 1);
    TALK(me, "getrange a 0 4", "$5 123vv");
    rig_free(rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(large_strings_answer_as_plain_ones_do),
        cmocka_unit_test(a_string_grows_beyond_value_max_up_to_its_own_limit),
        cmocka_unit_test(a_command_costs_the_pages_that_it_touches),
        cmocka_unit_test(scattered_bits_share_their_writes_of_pages),
        cmocka_unit_test(a_string_that_is_staged_is_evaluated_once),
        cmocka_unit_test(a_staged_string_is_written_again_after_a_conflict),
    };

    (void)set_up;
    (void)tear_down;
    return cmocka_run_group_tests(tests, NULL, NULL);
}
