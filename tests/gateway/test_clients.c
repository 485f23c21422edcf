// SPDX-License-Identifier: Apache-2.0
/* Clients beside each other: slow readers, cursors, and CLIENT KILL. */
#include "gateway/commands/keys/cursor.h"
#include "tests/gateway/talk.h"

static const size_t MIB = 1 << 20;

/* ---- slow readers, GW-8 ---- */

/* As the driver does while a write is stuck. */
static void hold_back(struct session *s)
{
    blocks_push(&s->backlog, &s->output);
}

/* Sends "ECHO <1000 digits of n>", if the session takes it. */
static bool send_echo(struct session *s, size_t n)
{
    char text[1100];

    if (session_room(s) == 0) {
        return false;
    }
    (void)snprintf(text, sizeof(text), "*2\r\n$4\r\necho\r\n$1000\r\n%01000zu\r\n", n);
    session_receive(s, word_of(text));
    rig_advance(rig);
    hold_back(s);
    return true;
}

/* Reads at last. Returns how many echoes came in order; `rest` has what followed. */
static size_t read_echoes(struct session *s, struct buffer *rest)
{
    char text[1100];
    size_t n = 0;

    while (session_unsent(s) > 0) {
        hold_back(s);
        blocks_pop(&s->backlog, rest);
        for (;; n++) {
            (void)snprintf(text, sizeof(text), "$1000\r\n%01000zu\r\n", n);
            if (!word_has_prefix(buffer_bytes(rest), word_of(text))) {
                break;
            }
            buffer_drop(rest, strlen(text));
        }
        session_advance(s);
    }
    return n;
}

static size_t fill(struct session *s)
{
    size_t n = 0;

    while (send_echo(s, n)) {
        n++;
    }
    return n;
}

TEST(a_pipeline_that_is_not_read_gets_most_of_the_memory_and_leaves_some)
{
    struct buffer rest = {.memory = &me->memory};
    size_t sent;

    rig->engine.memory_max = 32 * MIB;
    sent = fill(me);
    assert_in_range(me->memory.used, 24 * MIB, 28 * MIB);
    assert_true(sent * 1000 > 20 * MIB && session_is_jammed(me));
    TALK(other, "auth secret;set a 1;get a", "+OK +OK $1 1");
    assert_int_equal(read_echoes(me, &rest), sent);
    assert_int_equal(buffer_length(&rest), 0);
    TALK(me, "get a", "$1 1");
    assert_int_equal(me->memory.used, 0);
}

TEST(past_the_memory_a_client_learns_which_commands_ran)
{
    struct buffer rest = {.memory = &me->memory};
    size_t sent, echoed;

    rig->engine.memory_max = 16 * MIB;
    sent = fill(me);
    session_refuse_rest(me);
    echoed = read_echoes(me, &rest);
    assert_int_equal(echoed, rig->engine.counters.commands);
    assert_in_range(echoed, 1000, sent - 1);
    assert_true(word_has_prefix(buffer_bytes(&rest), word_of("-OOM The pipeline exceeds")));
    assert_true(session_is_over(me));
    buffer_clear(&rest);
}

/* ---- slow subscribers, PUB-14 to PUB-16 ---- */

static void subscribe(struct session *s)
{
    TALK(s, "auth secret;subscribe news", "+OK *3 $9 subscribe $4 news :1");
}

/* Returns how many bytes the client has read. */
static size_t read_all(struct session *s)
{
    const size_t n = session_unsent(s);

    blocks_clear(&s->backlog);
    buffer_clear(&s->output);
    return n;
}

static void pass_ms(uint64_t ms)
{
    for (; ms > 0; ms--) {
        rig->engine.now_ms++;
        rig->engine.now_us += 1000;
        rig_advance(rig);
    }
}

/* Returns false if the reply has to wait. */
static bool publish_4000_bytes(const char *reply)
{
    char text[4100];
    const char *got;

    (void)snprintf(text, sizeof(text), "publish news %04000d", 0);
    say(me, text);
    got = heard(me);
    assert_true(got[0] == '\0' || strcmp(got, reply) == 0);
    return got[0] != '\0';
}

TEST(a_publisher_waits_for_subscribers_that_read_and_not_for_long_for_those_that_do_not)
{
    struct session *stuck = other, *late = other + 1;
    size_t n = 0;

    rig->engine.memory_max = 32 * MIB;
    subscribe(stuck);
    subscribe(late);
    while (publish_4000_bytes(":2")) {
        assert_true(++n < 5000);
    }
    assert_true(n * 4000 > 14 * MIB); /* They share the bytes. */
    assert_true(engine_free_memory(&rig->engine) > 15 * MIB);
    pass_ms(1000);
    HEARS(me, "");
    assert_true(read_all(late) > n * 4000);
    pass_ms(10);
    HEARS(me, ":2");
    do { /* The blocks that it has freed make room for a few more. */
        assert_true(++n < 5000);
        (void)read_all(late);
    } while (publish_4000_bytes(":2"));
    pass_ms(2100);
    HEARS(me, ":1");
    assert_true(stuck->memory.failed && !late->memory.failed);
    assert_in_range(read_all(late), 4000, 4100);
}

TEST(shared_messages_keep_their_place_among_replies)
{
    struct buffer all = {.memory = &other->memory};
    struct bytes got;

    rig->engine.memory_max = 2048; /* No connection may have copies. */
    say(other, "auth secret;hello 3;subscribe news");
    (void)heard(other);
    say(other, "echo 1");
    say(me, "publish news 2");
    say(other, "publish news 3;echo 4");
    say(me, "publish news 5");
    while (other->backlog.length > 0) {
        blocks_pop(&other->backlog, &all);
    }
    buffer_move(&all, &other->output);
    got = buffer_bytes(&all);
#define MESSAGE(n) ">3\r\n$7\r\nmessage\r\n$4\r\nnews\r\n$1\r\n" #n "\r\n"
    assert_true(bytes_equal(
        got, word_of("$1\r\n1\r\n" MESSAGE(2) ":1\r\n" MESSAGE(3) "$1\r\n4\r\n" MESSAGE(5))));
    buffer_clear(&all);
}

TEST(a_burst_is_delivered_over_several_turns)
{
    struct reply burst = {.buffer.memory = &rig->store_memory};
    char text[32];

    TALK(other, "auth secret", "+OK");
    for (int i = 0; i < 500; i++) {
        (void)snprintf(text, sizeof(text), "psubscribe [n%d]", i);
        say(other, text);
        (void)heard(other);
    }
    for (int i = 0; i < 1000; i++) {
        buffer_append(&burst.buffer, word_of("*3\r\n$7\r\npublish\r\n$1\r\nn\r\n$1\r\nm\r\n"));
    }
    session_receive(me, buffer_bytes(&burst.buffer));
    buffer_clear(&burst.buffer);
    session_advance(me);
    engine_start_batches(&rig->engine);
    session_advance(me);
    assert_in_range(buffer_length(&me->output) / strlen(":500\r\n"), 1, 500);
    rig_advance(rig);
    assert_int_equal(read_all(me), 1000 * strlen(":500\r\n"));
}

/* ---- cursors, GW-10 ---- */

static void put_keys(struct rig *r, const char *prefix, int n)
{
    char key[64];

    for (int i = 0; i < n; i++) {
        (void)snprintf(key, sizeof(key), "%s%03d", prefix, i);
        rig_put(r, key, "v");
    }
}

/* Moves the cursor on, and appends the keys of the page with a blank behind each. */
static void scan_page(struct session *s, uint64_t *cursor, const char *options, char *keys)
{
    char text[256], *end;

    (void)snprintf(text, sizeof(text), "scan %llu %s", (unsigned long long)*cursor, options);
    say(s, text);
    end = strchr(heard(s) + strlen("*2 "), ' ');
    assert_non_null(end);
    *cursor = strtoull(end, &end, 10);
    assert_true(*cursor < UINT64_C(1) << 53);
    for (const char *at = end; (at = strchr(at, '$')) != NULL;) {
        at = strchr(at, ' ') + 1;
        (void)sprintf(keys + strlen(keys), "%.*s ", (int)strcspn(at, " "), at);
    }
}

/* The engine is then like that of another gateway. */
static void forget_cursors(void)
{
    cursors_fini(&rig->engine);
    rig->engine.cursors = NULL;
}

TEST(every_cursor_works_at_a_gateway_that_has_never_seen_it)
{
    static const char *const options[] = {"count 1", "count 7", "count 3 match session:*",
                                          "count 2 match *1"};

    put_keys(rig, "a", 20);
    put_keys(rig, "session:of:some:application:", 40);
    TALK(me, "mset s 1 se 1 session: 1 z 1 zz 1 zzz 1", "+OK");
    for (size_t i = 0; i < 8; i++) {
        char here[4096] = "", elsewhere[4096] = "";
        uint64_t cursor = 0;

        if (i == 4) {
            assert_true(access_add(&rig->user.copied.access, "scan:a01") == OK &&
                        access_add(&rig->user.copied.access, "scan:none/1") == OK &&
                        access_add(&rig->user.copied.access, "scan:none/2") == OK &&
                        access_add(&rig->user.copied.access, "scan:se") == OK);
        }
        do {
            scan_page(me, &cursor, options[i % 4], here);
        } while (cursor != 0);
        do {
            forget_cursors();
            scan_page(me, &cursor, options[i % 4], elsewhere);
            assert_int_equal(rig->engine.counters.scans_restarted, 0);
        } while (cursor != 0);
        assert_true(strlen(here) > 0);
        assert_string_equal(elsewhere, here);
    }
}

TEST(a_cursor_outlasts_its_keys_and_never_skips)
{
    uint64_t first = 0, cursor;
    char keys[256] = "";

    TALK(me, "mset a 1 job:1 1 job:2 1 job:3 1 z 1", "+OK");
    scan_page(me, &first, "count 2", keys);
    TALK(me, "del job:1 job:2", ":2");
    forget_cursors();
    scan_page(me, &(uint64_t){first}, "count 9", keys);
    assert_string_equal(keys, "a job:1 job:3 z ");

    TALK(me, "del job:3", ":1");
    keys[0] = '\0';
    cursor = first;
    scan_page(me, &cursor, "count 9", keys);
    assert_string_equal(keys, "a z ");
    assert_true(cursor == 0 && rig->engine.counters.scans_restarted == 1);
}

/* Takes the rig's part for one scan of a store that has only this key, and then only waits. */
static void stall_behind(const char *key, const char *position)
{
    struct scan *s = TAILQ_FIRST(&rig->user.scans);

    scan_found(s, &(struct scan_entry){.key = word_of(key)});
    rig->engine.now_ms += 1000;
    assert_true(scan_may_end(s, word_of(position)));
    scan_finish(s, AVO_NOT_FOUND);
}

TEST(a_long_search_answers_in_time_and_goes_on_where_it_was)
{
    const uint64_t wanted = cursor_of(word_of("job:2"));
    char text[64], keys[64] = "";

    TALK(me, "mset a 1 job:1 1 job:2 1", "+OK");
    (void)snprintf(text, sizeof(text), "*2\r\n$4\r\nscan\r\n$16\r\n%llu\r\n",
                   (unsigned long long)wanted);
    session_receive(me, word_of(text));
    session_advance(me);
    engine_start_batches(&rig->engine);
    stall_behind("a", "i");
    (void)snprintf(keys, sizeof(keys), "*2 $16 %llu *0", (unsigned long long)wanted);
    HEARS(me, keys);
    session_receive(me, word_of(text));
    session_advance(me);
    engine_start_batches(&rig->engine);
    assert_memory_equal(TAILQ_FIRST(&rig->user.scans)->options.start, "i", 1);
    HEARS(me, "*2 $1 0 *1 $5 job:2");
}

TEST(a_long_scan_does_not_evict_the_cursor_of_another)
{
    uint64_t cursor = 0;
    struct position p;
    char keys[256] = "", key[32];

    TALK(me, "mset job:1 1 job:2 1", "+OK");
    scan_page(me, &cursor, "count 1", keys);
    for (int i = 0; i < 40000; i++) {
        (void)snprintf(key, sizeof(key), "other:%d", i);
        cursors_issue(&rig->engine, &rig->user, cursor_of(word_of(key)), CURSOR_KNOWN,
                      word_of(key));
        assert_int_equal(cursors_use(&rig->engine, &rig->user, cursor_of(word_of(key)), &p),
                         CURSOR_KNOWN);
    }
    assert_true(rig->engine.memory.used < 4 * MIB);
    scan_page(me, &cursor, "count 1", keys);
    assert_string_equal(keys, "job:1 job:2 ");
    assert_int_equal(rig->engine.counters.cursors_searched, 0);
}

TEST(a_cursor_depends_on_no_key_that_the_connection_may_not_scan)
{
    struct access narrow = {0};
    char before[256] = "", after[256] = "";
    uint64_t cursor = 0, foreign = 0;

    assert_true(access_add(&narrow, "scan:a") == OK && access_add(&narrow, "scan:z") == OK);
    session_vouch(other, &rig->user, &narrow);
    TALK(me, "mset a1 1 z1 1", "+OK");
    scan_page(other, &cursor, "count 1", before);
    TALK(me, "mset secret:1 1 secret:2 1", "+OK");
    scan_page(other, &foreign, "count 1", after);
    assert_int_equal(foreign, cursor);

    foreign = 0;
    scan_page(me, &foreign, "count 2", before);
    scan_page(other, &foreign, "count 9", after);
    assert_string_equal(after, "a1 z1 ");
}

/* ---- CLIENT KILL ---- */

TEST(a_user_kills_only_its_own_connections)
{
    struct session *anonymous = other + 1, *listener = other + 2;

    assert_int_equal(access_add_typed(&rig->user.copied.access, "read,write:"), OK);
    (void)snprintf(other->peer, sizeof(other->peer), "127.0.0.1:7");
    TALK(other, "auth secret", "+OK");
    TALK(listener, "auth secret;subscribe c", "+OK *3 $9 subscribe $1 c :1");
    TALK(me, "client kill id 0;client kill id 2 skipme;client kill type x;client kill user x",
         "-ERR -ERR -ERR -NOPERM");
    TALK(me, "client kill 127.0.0.1:8;client kill id 3;client kill maxage 5", "-ERR :0 :0");
    TALK(me, "client kill type pubsub user default;publish c x", ":1 :0");
    assert_true(listener->is_killed && !other->is_killed);
    say(other, "incr n");
    TALK(me, "client kill 127.0.0.1:7;client kill type normal", "+OK :0");
    TALK(me, "client kill skipme no;ping", ":1");
    assert_true(session_is_over(me) && session_is_over(other) && !session_is_over(anonymous));
}

int main(void)
{
#define CASE(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        CASE(a_pipeline_that_is_not_read_gets_most_of_the_memory_and_leaves_some),
        CASE(past_the_memory_a_client_learns_which_commands_ran),
        CASE(a_publisher_waits_for_subscribers_that_read_and_not_for_long_for_those_that_do_not),
        CASE(shared_messages_keep_their_place_among_replies),
        CASE(a_burst_is_delivered_over_several_turns),
        CASE(every_cursor_works_at_a_gateway_that_has_never_seen_it),
        CASE(a_cursor_outlasts_its_keys_and_never_skips),
        CASE(a_long_search_answers_in_time_and_goes_on_where_it_was),
        CASE(a_long_scan_does_not_evict_the_cursor_of_another),
        CASE(a_cursor_depends_on_no_key_that_the_connection_may_not_scan),
        CASE(a_user_kills_only_its_own_connections),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
