// SPDX-License-Identifier: Apache-2.0
/* HyperLogLogs that are changed and counted in their stored form equal those that are decoded. */
#include "common/prng.h"
#include "gateway/commands/string/hyperloglog.h"
#include "tests/gateway/talk.h"

static struct hll expected, decoded;

static void encode(struct buffer *value)
{
    buffer_clear(value);
    hll_encode(&expected, value);
}

static void apply(struct buffer *value, const struct hll_edit *e)
{
    const struct bytes old = buffer_bytes(value);
    struct buffer next = {.memory = value->memory};

    buffer_append(&next, (struct bytes){old.p, e->at});
    buffer_append(&next, (struct bytes){e->bytes, e->n});
    buffer_append(&next, (struct bytes){old.p + e->at + e->old_n, old.n - e->at - e->old_n});
    buffer_clear(value);
    buffer_move(value, &next);
}

static void check_registers(struct bytes value)
{
    int64_t count = -1;

    memset(&decoded, 0, sizeof(decoded));
    assert_true(hll_has_header(value) && hll_merge(&decoded, value));
    assert_memory_equal(decoded.registers, expected.registers, HLL_REGISTERS);
    assert_true(hll_count_stored(value, &count));
    assert_int_equal(count, hll_count(&expected));
}

TEST(edits_give_the_registers_of_the_decoded_form)
{
    struct buffer value = {.memory = &rig->store_memory};
    struct prng prng = {1};
    unsigned decodings = 0;

    encode(&value);
    for (unsigned i = 0; i < 6000; i++) {
        /* The first updates crowd around both ends, where they split and join runs. */
        const unsigned index = (unsigned)prng_below(&prng, i < 1000 ? 200 : HLL_REGISTERS);
        const struct hll_update u = {(index + HLL_REGISTERS - 100) % HLL_REGISTERS,
                                     1 + (unsigned)prng_below(&prng, i < 5000 ? 3 : 51)};
        const bool has_changed = hll_add(&expected, u);
        struct hll_edit edit;
        const enum hll_effect effect = hll_find_edit(buffer_bytes(&value), u, &edit);

        if (effect == HLL_NEEDS_DECODING) {
            decodings++;
            encode(&value);
        } else if (has_changed) {
            assert_int_equal(effect, HLL_EDITED);
            apply(&value, &edit);
        } else {
            assert_int_equal(effect, HLL_UNCHANGED);
        }
        if (i % 50 == 49) {
            check_registers(buffer_bytes(&value));
        }
    }
    assert_true(hll_is_dense(buffer_bytes(&value)));
    assert_in_range(decodings, 1, 10);
    buffer_clear(&value);
}

TEST(a_remembered_count_follows_every_change)
{
    TALK(me, "pfadd h a b c;pfcount h;pfcount h", ":1 :3 :3");
    TALK(me, "pfadd h a;pfadd h d;pfcount h", ":0 :1 :4");
    TALK(me, "del h;pfcount h;pfadd h x;pfcount h", ":1 :0 :1 :1");
}

TEST(damage_behind_the_edited_run_is_noticed)
{
    TALK(me, "pfadd h a b c;pfcount h", ":1 :3");
    say(me, "append h hello");
    (void)heard(me);
    TALK(me, "pfadd h a;pfadd h z;pfcount h", "-INVALIDOBJ -INVALIDOBJ -INVALIDOBJ");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(edits_give_the_registers_of_the_decoded_form, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_remembered_count_follows_every_change, set_up, tear_down),
        cmocka_unit_test_setup_teardown(damage_behind_the_edited_run_is_noticed, set_up, tear_down),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
