// SPDX-License-Identifier: Apache-2.0
/* The memory of looks: their pool, and the values that their answers lend to operations. */
#include "client/core/core_internal.h"

enum {
    LOOK_VALUE_GUESS = 64, /* until it is known how long values are */
    LOOK_VALUE_SMOOTH = 8,
    LOOK_SPARE_BYTES = 256,
};

static const uint64_t LOOK_HEDGE_NS = UINT64_C(2000000); /* at first */

enum err core_look_init(struct core *c)
{
    struct looks *k = &c->looks;

    k->hedge.delay_ns = LOOK_HEDGE_NS;
    k->gathered_due_ns = UINT64_MAX;
    k->value_bytes = LOOK_VALUE_ITEM_LEN + LOOK_VALUE_GUESS;
    if (!c->config.looks) {
        return OK;
    }
    k->pool_n = c->config.in_flight_max + c->config.inner_max;
    k->pool_n = k->pool_n < LOOKS_MAX ? k->pool_n : LOOKS_MAX;
    k->pool = heap_zalloc(c->config.heap, k->pool_n * sizeof(*k->pool));
    if (k->pool == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    for (uint32_t i = 0; i < k->pool_n; i++) {
        k->pool[i].next = k->free;
        k->free = &k->pool[i];
    }
    return OK;
}

void core_look_fini(struct core *c)
{
    struct looks *k = &c->looks;

    for (uint32_t i = 0; k->pool != NULL && i < k->pool_n; i++) {
        look_free_body(c->config.heap, &k->pool[i]);
    }
    heap_free(c->config.heap, k->spare, LOOK_SPARE_BYTES);
    heap_free(c->config.heap, k->pool, k->pool_n * sizeof(*k->pool));
}

void core_look_values_give(struct core *c, struct look_values *v)
{
    if (v == NULL || --v->users != 0) {
        return;
    }
    if (c->looks.spare == NULL && v->n == LOOK_SPARE_BYTES) {
        c->looks.spare = v;
    } else {
        heap_free(c->config.heap, v, v->n);
    }
}

struct look_values *core_look_keep(struct core *c, struct bytes body)
{
    size_t n = sizeof(struct look_values) + body.n;
    struct look_values *v = c->looks.spare;

    n = n < LOOK_SPARE_BYTES ? LOOK_SPARE_BYTES : n;
    if (v != NULL && n == LOOK_SPARE_BYTES) {
        c->looks.spare = NULL;
    } else {
        v = heap_alloc(c->config.heap, n);
    }
    if (v != NULL) {
        *v = (struct look_values){.users = 1, .n = n};
        memcpy(v + 1, body.p, body.n);
    }
    return v;
}

/* PCH-4: takes back the cached values that are not current. */
static NOINLINE void check_cached(struct core *c, struct look *l)
{
    for (uint32_t i = 0; i < l->keys_n; i++) {
        const struct look_item *item = &c->looks.items[i];
        struct op *o = l->ops[i];

        if (o != NULL && o->values != NULL &&
            (item->state != LOOK_LIVE || (tag_compare(item->tag, o->values->version) != 0 &&
                                          !planted(c->plants, CORE_PLANT_CACHE_ANY_VERSION)))) {
            core_look_values_give(c, o->values);
            o->values = NULL;
            o->value = (struct bytes){0};
        }
    }
}

void core_look_lend_values(struct core *c, struct look *l, struct bytes body)
{
    struct look_item *items = c->looks.items;
    struct look_values *v = core_look_keep(c, body);
    uint32_t mean = (uint32_t)(body.n / l->keys_n), *smooth = &c->looks.value_bytes;

    *smooth = *smooth - *smooth / LOOK_VALUE_SMOOTH + mean / LOOK_VALUE_SMOOTH;
    *smooth = *smooth < LOOK_VALUE_ITEM_LEN ? LOOK_VALUE_ITEM_LEN : *smooth;
    if (l->has_cached) {
        check_cached(c, l);
    }
    for (uint32_t i = 0; i < l->keys_n; i++) {
        struct op *o = l->ops[i];

        if (v == NULL) {
            items[i] = (struct look_item){.state = LOOK_ASK};
        } else if (o != NULL && items[i].state == LOOK_LIVE && !op_omits_value(o) &&
                   o->values == NULL) {
            o->value = (struct bytes){
                .p = (const uint8_t *)(v + 1) +
                     (items[i].value.p == NULL ? 0 : (size_t)(items[i].value.p - body.p)),
                .n = items[i].value.n};
            o->values = v;
            v->users++;
        }
    }
    core_look_values_give(c, v);
}
