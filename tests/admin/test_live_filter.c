// SPDX-License-Identifier: Apache-2.0
/* The filter of backups and exports (KND-13), and the temporary file below it. */
#include "admin/objects/live_filter.h"
#include "admin/objects/object_check.h"
#include "gateway/objects/page.h"
#include "trusted/wire/page_keys.h"
#include "trusted/wire/root_format.h"

#include <setjmp.h>
#include <stdarg.h>
#include <unistd.h>

#include <cmocka.h>

enum { ID = 7, RECORDS = 3000, VALUE_BYTES = 4000 };

static const uint64_t INNER = (UINT64_C(2) << 62) + 9, LARGE_LEAF = UINT64_C(3) << 62;
static const struct bytes owner = {(const uint8_t *)"list", 4};

struct output {
    struct object_check check;
    uint8_t last_key[KEY_MAX];
    size_t last_len;
};

static bool take_in_order(void *output, const struct stored_record *r)
{
    struct output *o = output;

    assert_true(bytes_compare((struct bytes){o->last_key, o->last_len}, r->key) < 0);
    bytes_copy(o->last_key, r->key);
    o->last_len = r->key.n;
    object_check_add(&o->check, r);
    return true;
}

static void refuse_broken(void *context, const struct stored_record *root)
{
    (void)context;
    fail_msg("%.*s is broken", (int)root->key.n, root->key.p);
}

static void put_base(struct writer *w, uint64_t serial, uint8_t last_byte)
{
    put_u64(w, serial);
    put_u64(w, 100);
    put_u32(w, 1);
    put_u8(w, last_byte); /* In a root it is the level, in a page the length of the separator. */
}

/* Adds a list whose only element is in the table of an inner page, and hides a large leaf. */
static void add_list(struct live_filter *f, uint64_t leaf_serial)
{
    uint8_t bytes[128], key[KEY_MAX];
    struct writer w = {.to = {bytes, sizeof(bytes)}};

    put_u8(&w, ROOT_HAS_PAGES | 1);
    put_u64(&w, ID);
    put_u64(&w, 0);
    put_u8(&w, 0);
    put_varint(&w, 3);
    put_base(&w, INNER, 1);
    put_piece(&w, &(struct piece){.is_run = true, .n = 1});
    assert_true(live_filter_add(f, &(struct stored_record){owner, {bytes, w.len}, 0, AVO_LIST}));

    w.len = 0;
    put_u8(&w, 1);
    put_u16(&w, 1);
    put_u16(&w, PAGE_HEAD + PAGE_OFFSET);
    put_u32(&w, 1);
    put_base(&w, leaf_serial, 0);
    put_piece(&w, &(struct piece){.value = owner.p, .value_len = 1, .n = 1});
    assert_true(live_filter_add(
        f, &(struct stored_record){owned_key(KEY_SPACE_PAGES, owner, ID, INNER, key),
                                   .value = {bytes, w.len}}));
}

static void a_page_with_a_new_name_takes_its_place_in_the_order(void **state)
{
    (void)state;
    for (uint64_t number = 8; number <= 10; number += 2) { /* below and above the inner page */
        struct output out = {.check.broken = refuse_broken};
        struct live_filter f = {take_in_order, refuse_broken, .context = &out};

        add_list(&f, LARGE_LEAF + number);
        assert_true(live_filter_finish(&f));
        assert_int_equal(object_check_verify(&out.check, NULL), AVO_OK);
        assert_int_equal(out.check.pages_n, 2);
        record_spool_clear(&out.check.spool);
        record_spool_clear(&f.spool);
    }
}

static FILE *temporary;

static FILE *create_temporary(void)
{
    temporary = tmpfile();
    return temporary;
}

static void a_spool_encrypts_its_file_and_notices_a_change(void **state)
{
    static const uint8_t value[VALUE_BYTES] = "a secret";
    struct record_spool s = {.create_file = create_temporary};
    uint8_t stored[VALUE_BYTES];
    struct stored_record r;
    uint32_t index;

    (void)state;
    for (uint32_t i = 0; i < RECORDS; i++) {
        record_spool_add(&s, &(struct stored_record){{(uint8_t *)&i, sizeof(i)},
                                                     {value, sizeof(value)},
                                                     .expires_ms = i});
    }
    for (uint32_t i = 0; i < RECORDS; i++) {
        assert_true(record_spool_find(&s, (struct bytes){(uint8_t *)&i, sizeof(i)}, &index));
        assert_true(record_spool_get(&s, index, &r) && r.expires_ms == i &&
                    bytes_equal(r.value, (struct bytes){value, sizeof(value)}));
    }
    assert_int_equal(pread(fileno(temporary), stored, sizeof(stored), 0), sizeof(stored));
    assert_null(memmem(stored, sizeof(stored), value, strlen((const char *)value)));
    stored[0] ^= 1;
    assert_int_equal(pwrite(fileno(temporary), stored, 1, 0), 1);
    assert_false(record_spool_get(&s, 0, &r));
    assert_int_not_equal(record_spool_status(&s, NULL), AVO_OK);
    record_spool_clear(&s);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_page_with_a_new_name_takes_its_place_in_the_order),
        cmocka_unit_test(a_spool_encrypts_its_file_and_notices_a_change),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
