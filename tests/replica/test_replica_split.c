// SPDX-License-Identifier: Apache-2.0
/* Four groups become eight while they hold keys (GROW-7 to GROW-9). */
#define CLUSTER_NODES_N 4
#define GROUPS_KEYS 200
#define GROUPS_COLLECT_NS 0
#define GROUPS_CHANGE_NS 300000000
#include "tests/replica/groups.h"

enum { KEYS = GROUPS_KEYS, CHILDREN = 2 * GROUPS };

static uint32_t child_of(struct bytes key)
{
    return slot_run(slot_of(&slot_rule, key), CHILDREN);
}

static uint32_t key_child(uint32_t i)
{
    char text[16];

    return child_of(key_of(i, text));
}

static uint32_t keys_of_child(uint32_t child)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < KEYS; i++) {
        n += key_child(i) == child;
    }
    return n;
}

static uint32_t a_key_of(uint32_t child)
{
    uint32_t i = 0;

    while (key_child(i) != child) {
        i++;
    }
    return i;
}

static void split(struct ctx *x)
{
    for (uint32_t g = CHILDREN; g-- > 0;) {
        x->members.groups[g] = x->members.groups[g / 2];
    }
    x->members.groups_first = GROUPS;
    x->members.groups_n = CHILDREN;
    reconfigure(x);
}

/* What a scan or a copy of the child would see at that node. */
static uint32_t walk(struct ctx *x, uint8_t node, uint32_t child)
{
    struct store *s = replica_group_store(x->c.nodes[node].replica, child);
    struct store_walk w;
    uint32_t n = 0;

    store_walk_begin((struct bytes){0}, (struct bytes){0}, false, &w);
    for (; store_walk_next(s, &w) == OK; n++) {
        assert_int_equal(child_of(w.key), child);
    }
    return n;
}

static void test_children_have_their_keys_and_no_others(void **state)
{
    struct ctx *x = *state;
    const struct replica_report before = report(x, 0);

    split(x);
    assert_int_equal(report(x, 0).store.keys, before.store.keys);
    assert_int_equal(report(x, 0).store.arena_used, before.store.arena_used);
    for (uint32_t child = 0; child < CHILDREN; child++) {
        assert_int_equal(walk(x, (uint8_t)(child / 2), child), keys_of_child(child));
    }
    for (uint32_t i = 0; i < KEYS; i++) {
        assert_int_equal(get(x, (uint8_t)key_group(i), i), OK);
        assert_int_equal(put(x, (uint8_t)key_group(i), i, 2), OK);
    }
}

static void test_a_child_moves_and_its_memory_comes_back(void **state)
{
    struct ctx *x = *state;
    struct replica_report before;

    split(x);
    before = report(x, 0);
    move(x);
    assert_int_equal(report(x, 0).shedding, 0);
    assert_int_equal(report(x, 0).store.keys, before.store.keys - keys_of_child(0));
    assert_true(report(x, 0).heap_used < before.heap_used);
    assert_int_equal(walk(x, 3, 0), keys_of_child(0));
    assert_int_equal(walk(x, 0, 1), keys_of_child(1));
}

/* Takes all memory of a node; returns a list of the blocks. */
static void **exhaust(struct heap *heap)
{
    void **list = NULL;

    for (size_t n = 1 << 20; n >= 64; n /= 2) {
        for (void **p; (p = heap_alloc(heap, n)) != NULL; list = p) {
            p[0] = list;
            p[1] = (void *)n;
        }
    }
    return list;
}

static void release(struct heap *heap, void **list)
{
    for (void **next; list != NULL; list = next) {
        next = list[0];
        heap_free(heap, list, (size_t)list[1]);
    }
}

/* Leaves half of the heap free, but in no run that is longer than `run_bytes`. */
static void **fragment(struct heap *heap, size_t run_bytes)
{
    void **lists[2] = {NULL, NULL};
    void **p;

    for (unsigned i = 0; (p = heap_alloc(heap, run_bytes)) != NULL; i ^= 1) {
        p[0] = lists[i];
        p[1] = (void *)run_bytes;
        lists[i] = p;
    }
    release(heap, lists[1]);
    return lists[0];
}

/* GROW-7: the whole table of operations would need a run of 288 KiB. */
static void test_a_member_with_a_fragmented_heap_gains_a_group(void **state)
{
    struct ctx *x = *state;
    struct heap *heap = x->c.nodes[3].heap;
    void **taken = fragment(heap, 144 << 10);

    x->members.groups[0].learners = 8;
    reconfigure(x);
    assert_int_equal(report(x, 3).groups_copied & 1, 1);
    release(heap, taken);
}

/* The configuration after a split of each group into so many. */
static struct replica_members divided(const struct ctx *x, uint32_t factor)
{
    struct replica_members m = x->members;

    m.groups_first = GROUPS;
    m.groups_n = factor * GROUPS;
    for (uint32_t g = m.groups_n; g-- > 0;) {
        m.groups[g] = m.groups[g / factor];
    }
    m.epoch++;
    return m;
}

static void test_children_take_the_memory_of_their_parent(void **state)
{
    struct ctx *x = *state;
    struct cluster_node *n = &x->c.nodes[0];
    const struct replica_members m = divided(x, 2);
    void **taken = exhaust(n->heap);

    replica_reconfigure(n->replica, x->c.now_ns, &m);
    assert_int_equal(report(x, 0).groups_voting, 0xf3);
    release(n->heap, taken);
}

/* Node 0 goes over alone, and before it has the memory it is told to leave the last child. */
static void test_a_child_without_memory_takes_over_later(void **state)
{
    enum { FACTOR = 8, LAST = FACTOR * GROUPS - 1 };
    struct ctx *x = *state;
    struct cluster_node *n = &x->c.nodes[0];
    const uint64_t keys = report(x, 0).store.keys;
    struct replica_members m = divided(x, FACTOR);
    void **taken = exhaust(n->heap);
    uint32_t of_last = 0;
    char text[16];

    for (uint32_t i = 0; i < KEYS; i++) {
        of_last += slot_run(slot_of(&slot_rule, key_of(i, text)), m.groups_n) == LAST;
    }
    assert_true(of_last > 0);
    replica_reconfigure(n->replica, x->c.now_ns, &m);
    assert_int_equal(report(x, 0).groups_voting >> LAST, 0);
    assert_int_equal(report(x, 0).copy_err, ERR_ENCLAVE_MEMORY);
    m.groups[LAST].voters = 14;
    m.epoch++;
    replica_reconfigure(n->replica, x->c.now_ns, &m);
    release(n->heap, taken);
    cluster_pass(&x->c, 2 * (uint64_t)GROUPS_CHANGE_NS);
    assert_int_equal(report(x, 0).groups_voting, 0x7fff00ff);
    assert_int_equal(report(x, 0).store.keys, keys - of_last);
    for (uint32_t i = 0; i < KEYS; i++) {
        const struct bytes key = key_of(i, text);
        const uint32_t child = slot_run(slot_of(&slot_rule, key), m.groups_n);
        struct store *s = replica_group_store(n->replica, child == LAST ? LAST - 1 : child);

        if (s != NULL) {
            assert_int_equal(store_find(s, key, &(struct store_entry){0}),
                             child == LAST ? ERR_NOT_FOUND : OK);
        }
    }
}

static void test_a_batch_of_the_parent_is_handed_back(void **state)
{
    struct ctx *x = *state;
    uint8_t body[64];
    struct writer w = {.to = {body, sizeof(body)}};
    struct client_request m = {.op = CLIENT_MGET, .timeout_ms = 3000};
    struct batch_list list;
    struct batch_item item;
    char text[16];

    split(x);
    put_u16(&w, 2);
    for (uint32_t child = 0; child < 2; child++) {
        batch_item_put(&w, BATCH_MGET, &(struct batch_item){.key = key_of(a_key_of(child), text)});
    }
    m.value = (struct bytes){body, w.len};
    assert_int_equal(ask(x, 0, &m), OK);
    assert_int_equal(
        batch_list_decode((struct bytes){x->value, x->value_len}, BATCH_VALUES, ERR_N, &list), OK);
    assert_int_equal(list.n, 2);
    while (batch_list_next(&list, &item)) {
        assert_int_equal(item.state, ERR_BUSY);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_children_have_their_keys_and_no_others, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_child_moves_and_its_memory_comes_back, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_children_take_the_memory_of_their_parent, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_child_without_memory_takes_over_later, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_member_with_a_fragmented_heap_gains_a_group, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_batch_of_the_parent_is_handed_back, setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
