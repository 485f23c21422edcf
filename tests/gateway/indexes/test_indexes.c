// SPDX-License-Identifier: Apache-2.0
/* The FT commands, and the mirror behind them with members that show what the test says.
 * CHK-14, CHK-15, SRCH-1 to SRCH-4 */
#include "client/prefix_check.h"
#include "common/level.h"
#include "tests/gateway/talk.h"

#define CREATE "ft.create i prefix 1 d: schema n numeric sortable"
/* It answers from the copy alone. */
#define SUM "ft.aggregate i * groupby 0 reduce sum 1 @n as s"
#define SUM_IS(n) "*2 :1 *2 $1 s $1 " #n
#define COUNT "ft.search i * limit 0 0"

static struct gateway_options options;

static int set_up_indexes(void **)
{
    rig = rig_new_with(1 << 12, 1000);
    options = gateway_defaults;
    rig->engine.options = &options;
    rig->user.level = LEVEL_NEWEST;
    me = &rig->sessions[0];
    other = &rig->sessions[1];
    session_vouch(me, &rig->user, &rig->user.copied.access);
    session_vouch(other, &rig->user, &rig->user.copied.access);
    return 0;
}

static void permit(const char *rule)
{
    assert_int_equal(access_add_typed(&rig->user.copied.access, rule), OK);
}

static struct cell *stored(const char *key)
{
    for (size_t i = 0; i < rig->keys_n; i++) {
        if (bytes_equal(buffer_bytes(&rig->keys[i].name), word_of(key))) {
            return &rig->keys[i].cell;
        }
    }
    fail();
    return nullptr;
}

/* ---- names ---- */

TEST(indexes_and_aliases_have_one_name_each)
{
    TALK(me, "hset d:1 n 1;hset e:1 n 2;" CREATE ";" CREATE, ":1 :1 +OK -Index");
    TALK(me, "ft.create j prefix 1 e: schema n numeric;ft.aliasadd a i;ft.aliasadd a j",
         "+OK +OK -Alias");
    TALK(me, "ft.create a prefix 1 f: schema n numeric;ft.aliasupdate j i;ft.aliasdel j",
         "-Index -ERR -ERR");
    TALK(me, "ft.search a * nocontent;ft.aliasupdate a j;ft.search a * nocontent",
         "*2 :1 $3 d:1 +OK *2 :1 $3 e:1");
    TALK(me, "ft.dropindex j;ft._list;ft.search a *;ft.aliasdel a;exists e:1",
         "+OK *1 $1 i -a: -Alias :1");
    TALK(me, "hset d:1 t x;ft.alter i schema add t tag;ft.search i @t:{x} nocontent",
         ":1 +OK *2 :1 $3 d:1");
    TALK(me, "select 1;flushdb;" COUNT ";select 0;" COUNT ";flushdb;ft._list",
         "+OK +OK -ERR +OK *1 :1 +OK *0");
    TALK(me, CREATE ";flushall;ft._list", "+OK +OK *0");
    TALK(me, "multi;" COUNT ";exec", "+OK -ERR -EXECABORT");
}

TEST(dropping_documents_spares_what_is_not_in_the_index)
{
    TALK(me, "hset d:1 n 1;hset d:unfit n x;set d:string x;hset e:1 n 1;" CREATE,
         ":1 :1 +OK :1 +OK");
    TALK(me, "ft.dropindex i dd;keys *", "+OK *3 $8 d:string $7 d:unfit $3 e:1");
}

TEST(an_index_needs_rights_to_all_its_prefixes)
{
    TALK(me, "hset d:1 n 1;" CREATE ";ft.create both prefix 2 d: e: schema n numeric",
         ":1 +OK +OK");
    permit("read,scan:d:");
    TALK(me, "ft._list;" COUNT ";ft.search both *;ft.dropindex i;ft.alter i schema add t tag",
         "*1 $1 i *1 :1 -both: -NOPERM -NOPERM");
    memset(&rig->user.copied.access, 0, sizeof(rig->user.copied.access));
    permit("read,write:d:");
    TALK(me, COUNT, "-NOPERM");
}

TEST(a_forged_definition_can_only_be_dropped)
{
    static const char key[] = KEY_SPACE_PREFIX "\x12"
                                               "d:\0i";

    rig_put_bytes(rig, (struct bytes){(const uint8_t *)key, sizeof(key) - 1}, "\x01nonsense");
    TALK(me, "ft._list;" COUNT ";ft.dropindex i dd;ft.dropindex i;ft._list",
         "*1 $1 i -ERR -ERR +OK *0");
    TALK(me, "avocado.document d:1 7", "-ERR");
}

/* ---- the mirror ---- */

enum { ABSENT = 0 };

/* The versions of d:1 that two members show in the next pass; negative: no change. */
static int64_t next_shown[2];

static bool show_next(struct prefix_check *check)
{
    if (check->prefixes.n != 2 + strlen("d:")) {
        return false; /* That is the catalog. */
    }
    for (unsigned member = 0; member < 2; member++) {
        const struct shown_key shown = {
            .key = word_of("d:1"),
            .item = {.state = next_shown[member] == ABSENT ? LOOK_ABSENT : LOOK_LIVE,
                     .kind = AVO_HASH,
                     .tag.ts = (uint64_t)next_shown[member]},
            .member = member,
            .members_n = 2};

        assert_true(next_shown[member] < 0 || check->shows(check, &shown));
        next_shown[member] = -1;
    }
    return true;
}

static void begin_with_one_document(void)
{
    TALK(me, "hset d:1 n 1;" CREATE, ":1 +OK");
    rig->serve_pass = show_next;
    next_shown[0] = next_shown[1] = (int64_t)stored("d:1")->version.ts;
    TALK(me, SUM, SUM_IS(1));
}

static void write_after_one_member_has_shown_it(void)
{
    begin_with_one_document();
    next_shown[0] = (int64_t)rig->writes + 1;
    TALK(me, SUM, SUM_IS(1));
    /* It now completes at the replica that is not asked. */
    TALK(me, "hset d:1 n 2", ":0");
}

TEST(a_write_that_one_member_has_shown_early_is_not_missed)
{
    write_after_one_member_has_shown_it();
    TALK(me, SUM, SUM_IS(2));
}

TEST(a_mirror_that_settles_early_misses_that_write)
{
    rig->engine.plants = GATEWAY_PLANT_MIRROR_SETTLES_EARLY;
    write_after_one_member_has_shown_it();
    TALK(me, SUM, SUM_IS(1));
}

TEST(an_unchanged_index_is_searched_without_a_read)
{
    begin_with_one_document();
    say(me, SUM);
    assert_true(buffer_length(&me->output) > 0);
    HEARS(me, SUM_IS(1));
}

TEST(a_key_whose_time_is_over_is_read_although_no_member_shows_it)
{
    begin_with_one_document();
    TALK(me, "pexpire d:1 500", ":1");
    next_shown[0] = next_shown[1] = (int64_t)stored("d:1")->version.ts;
    TALK(me, COUNT, "*1 :1");
    rig_pass_time(rig, 500);
    cell_delete(stored("d:1"));
    TALK(me, COUNT, "*1 :0");
}

static void lose_data_and_repeat_a_version(void)
{
    TALK(me, "hset d:1 n 1;" CREATE ";" SUM, ":1 +OK " SUM_IS(1));
    const struct avo_tag version = stored("d:1")->version;

    TALK(me, "hset d:1 n 2", ":0");
    stored("d:1")->version = version;
    rig->has_lost_data = true;
}

TEST(after_a_loss_of_data_a_version_may_stand_for_another_document)
{
    lose_data_and_repeat_a_version();
    TALK(me, SUM, SUM_IS(2));
    TALK(me, "del d:1;" COUNT, ":1 *1 :0");
}

TEST(a_mirror_that_trusts_versions_keeps_the_lost_document)
{
    rig->engine.plants = GATEWAY_PLANT_MIRROR_TRUSTS_VERSIONS;
    lose_data_and_repeat_a_version();
    TALK(me, SUM, SUM_IS(1));
}

TEST(a_search_fails_rather_than_answer_from_an_old_copy)
{
    TALK(me, "hset d:1 n 1;" CREATE ";" SUM ";hset d:1 n 2", ":1 +OK " SUM_IS(1) " :0");
    say(me, SUM);
    while (rig_asks(rig) > 0) {
        rig_answer(rig, AVO_UNAVAILABLE);
    }
    HEARS(me, "-CLUSTERDOWN");
    TALK(me, SUM, SUM_IS(2));
}

/* ---- memory ---- */

TEST(what_is_unused_is_freed)
{
    TALK(me, "hset d:1 n 1;hset d:2 n 2;" CREATE ";" COUNT ";ft.dropindex i;ft._list",
         ":1 :1 +OK *1 :2 +OK *0");
    const size_t with_copy = rig->engine.allocator.used;

    for (unsigned i = 0; i < 20; i++) {
        rig_pass_time(rig, 20000);
    }
    assert_true(rig->engine.allocator.used + sizeof(struct prefix_check) < with_copy);
}

TEST(a_lack_of_memory_never_gives_a_wrong_answer)
{
    TALK(me, "hset d:1 n 1;hset d:2 n 2;" CREATE, ":1 :1 +OK");
    for (size_t bytes = 1 << 10; bytes < 1 << 20; bytes += bytes / 8) {
        rig->engine.memory_max = bytes;
        say(me, SUM);
        const char *reply = heard(me);

        assert_true(strcmp(reply, "-OOM") == 0 || strcmp(reply, SUM_IS(3)) == 0);
    }
    TALK(me, SUM, SUM_IS(3));
}

int main(void)
{
#define INDEX_TEST(name) cmocka_unit_test_setup_teardown(name, set_up_indexes, tear_down)
    const struct CMUnitTest tests[] = {
        INDEX_TEST(indexes_and_aliases_have_one_name_each),
        INDEX_TEST(dropping_documents_spares_what_is_not_in_the_index),
        INDEX_TEST(an_index_needs_rights_to_all_its_prefixes),
        INDEX_TEST(a_forged_definition_can_only_be_dropped),
        INDEX_TEST(a_write_that_one_member_has_shown_early_is_not_missed),
        INDEX_TEST(a_mirror_that_settles_early_misses_that_write),
        INDEX_TEST(an_unchanged_index_is_searched_without_a_read),
        INDEX_TEST(a_key_whose_time_is_over_is_read_although_no_member_shows_it),
        INDEX_TEST(after_a_loss_of_data_a_version_may_stand_for_another_document),
        INDEX_TEST(a_mirror_that_trusts_versions_keeps_the_lost_document),
        INDEX_TEST(a_search_fails_rather_than_answer_from_an_old_copy),
        INDEX_TEST(what_is_unused_is_freed),
        INDEX_TEST(a_lack_of_memory_never_gives_a_wrong_answer),
    };

    (void)set_up;
    return cmocka_run_group_tests(tests, nullptr, nullptr);
}
