// SPDX-License-Identifier: Apache-2.0
/* The gaps that a reader of the access log finds, and its cursors. LOG-7 */
#include "cli/data/log_reader.h"
#include "gateway/resp/word.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

enum { BLOCKS_MAX = 16, RECORDS_MAX = 32 };

static struct {
    uint64_t position;
    size_t len;
    uint8_t bytes[512];
} blocks[BLOCKS_MAX];
static size_t blocks_n, records_n;
static char text[RECORDS_MAX + 1];
static struct log_cursor cursors[RECORDS_MAX];
static struct log_record last_gap;
static struct log_reader reader;

static int set_up(void **state)
{
    (void)state;
    blocks_n = 0;
    return 0;
}

/* Each character of `events` is the key of one, but for the start "(", the stop ")" and the
 * count of dropped events "!". All events have the clock 0. */
static void add(struct log_block b, uint64_t s, const char *events)
{
    uint8_t *to = blocks[blocks_n].bytes;
    size_t n;

    b.unix_ms = s * 1000;
    b.gateway = b.gateway.n == 0 ? word_of(b.run == 1 ? "one" : "two") : b.gateway;
    n = log_block_encode_head(&b, to);
    for (const char *c = events; *c != '\0'; c++) {
        struct log_event v = {.type = LOG_KEY, .key = {(const uint8_t *)c, 1}};

        if (*c == '(' || *c == ')') {
            v.type = *c == '(' ? LOG_START : LOG_STOP;
        }
        v.type = *c == '!' ? LOG_DROPPED : v.type;
        log_event_encode(&v, to + n);
        n += log_event_len(&v);
    }
    blocks[blocks_n].len = n;
    blocks[blocks_n].position =
        blocks_n == 0 ? 0
                      : log_position_after(blocks[blocks_n - 1].position, blocks[blocks_n - 1].len);
    blocks_n++;
}

#define ADD(number, nth, s, events)                                                                \
    add((struct log_block){.run = (number), .serial = (nth)}, s, events)

/* Gaps are capitals: Overwritten, Cursor, Lost, Damaged, Silent, Resumed. */
static void keep(void *context, const struct log_record *r)
{
    (void)context;
    cursors[records_n] = r->cursor;
    if (log_record_is_gap(r)) {
        last_gap = *r;
    }
    if (r->kind == RECORD_EVENT) {
        text[records_n++] = (char)r->event.key.p[0];
    } else {
        text[records_n++] = "?OCLDSR"[r->kind];
    }
    text[records_n] = '\0';
}

static const char *read_log(size_t first, struct log_cursor resume, uint64_t now_s)
{
    memset(&reader, 0, sizeof(reader));
    reader.emit = keep;
    reader.resume = resume;
    records_n = 0;
    text[0] = '\0';
    for (size_t i = first; i < blocks_n; i++) {
        log_reader_take(&reader, blocks[i].position,
                        (struct bytes){blocks[i].bytes, blocks[i].len});
    }
    log_reader_reach_end(&reader, now_s * 1000);
    return text;
}

static const struct log_cursor none;

static void a_gateway_that_falls_silent_is_a_gap(void **state)
{
    (void)state;
    ADD(1, 0, 100, "(a");
    assert_string_equal(read_log(0, none, 125), "(a");
    assert_string_equal(read_log(0, none, 131), "(aS");
    ADD(2, 0, 120, "(");
    ADD(2, 1, 131, "b");
    ADD(2, 2, 141, "c)");
    ADD(1, 1, 500, "d)");
    assert_string_equal(read_log(0, none, 900), "(a(Sbc)Rd)");
}

static void a_successor_shows_a_crash_unless_they_may_overlap(void **state)
{
    (void)state;
    ADD(1, 0, 100, "(a");
    add((struct log_block){.run = 3, .gateway = word_of("one"), .may_overlap = true}, 101, "(");
    ADD(1, 1, 102, ")");
    add((struct log_block){.run = 4, .gateway = word_of("one")}, 103, "(");
    assert_string_equal(read_log(0, none, 104), "(a()S(");
}

static void missing_and_damaged_blocks_are_gaps(void **state)
{
    (void)state;
    ADD(1, 7, 100, "a"); /* The cluster has lost its data. */
    ADD(1, 8, 101, "b");
    ADD(1, 10, 102, "c"); /* It has lost its last writes. */
    ADD(2, 0, 102, "x");
    blocks[3].bytes[0] = 9;
    ADD(1, 11, 103, "d");
    assert_string_equal(read_log(0, none, 104), "LabLcDd");
    assert_string_equal(read_log(1, none, 104), "ObLcDd");
}

static void expect_period(uint64_t from_s, uint64_t until_s)
{
    assert_int_equal(last_gap.from_unix_ms, from_s * 1000);
    assert_int_equal(last_gap.until_unix_ms, until_s * 1000);
    assert_true(log_record_reaches(&last_gap, until_s * 1000));
    assert_int_equal(log_record_reaches(&last_gap, (until_s + 1000) * 1000), until_s == 0);
}

static void a_gap_shows_until_its_end(void **state)
{
    (void)state;
    add((struct log_block){.run = 1, .clock_ms = 20000}, 100, "(!");
    assert_string_equal(read_log(0, none, 101), "(!");
    expect_period(80, 100);
    /* Events that were queued after the block's last may be older than the block. */
    assert_string_equal(read_log(0, none, 900), "(!S");
    expect_period(80, 0);
    ADD(2, 0, 500, "(");
    assert_string_equal(read_log(0, none, 501), "(!S(");
    expect_period(80, 502);
    add((struct log_block){.run = 3, .gateway = word_of("two")}, 510, "(");
    assert_string_equal(read_log(0, none, 511), "(!S(S(");
    expect_period(500, 510);
    add((struct log_block){.run = 3, .serial = 2}, 520, "a");
    assert_string_equal(read_log(0, none, 521), "(!S(S(La");
    expect_period(510, 520);
    assert_string_equal(read_log(3, none, 521), "Oa");
    expect_period(0, 546);
}

static void an_overwritten_gateway_may_have_served_while_the_store_was_full(void **state)
{
    (void)state;
    ADD(1, 0, 100, "(");
    ADD(2, 0, 101, "(");
    ADD(2, 1, 111, "a");
    ADD(2, 2, 170, "b");
    ADD(2, 3, 199, "c");
    assert_string_equal(read_log(1, none, 200), "O(aObc");
    expect_period(0, 172);
}

static void every_cursor_resumes_without_a_loss(void **state)
{
    static const char all[] = "(ab(cSLde";
    struct log_cursor saved[RECORDS_MAX], parsed;
    char printed[LOG_CURSOR_TEXT];

    (void)state;
    ADD(1, 0, 100, "(ab");
    ADD(2, 0, 110, "(c");
    ADD(2, 1, 120, "");
    ADD(2, 3, 140, "de");
    assert_string_equal(read_log(0, none, 141), all);
    memcpy(saved, cursors, sizeof(saved));
    for (size_t i = 0; all[i] != '\0'; i++) {
        assert_true(log_cursor_parse(log_cursor_format(&saved[i], printed), &parsed));
        /* The first of two gaps is repeated. */
        assert_string_equal(read_log(0, parsed, 141), all + i + (all[i] != 'S'));
    }
    parsed.check++; /* Another block has taken that position. */
    assert_string_equal(read_log(0, parsed, 141), "CSLde");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(a_gateway_that_falls_silent_is_a_gap, set_up),
        cmocka_unit_test_setup(a_successor_shows_a_crash_unless_they_may_overlap, set_up),
        cmocka_unit_test_setup(missing_and_damaged_blocks_are_gaps, set_up),
        cmocka_unit_test_setup(a_gap_shows_until_its_end, set_up),
        cmocka_unit_test_setup(an_overwritten_gateway_may_have_served_while_the_store_was_full,
                               set_up),
        cmocka_unit_test_setup(every_cursor_resumes_without_a_loss, set_up),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
