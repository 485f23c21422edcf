// SPDX-License-Identifier: Apache-2.0
/* A replica turns a patch into the whole value before any other rule sees it (PCH-2, PCH-3). */
#include "common/patch.h"
#include "common/reached.h"
#include "trusted/abd/rmw/abd_rmw.h"

/* Members name a base by its tag, and clients by its version. No client may copy from an intent,
 * which holds the secrets of its transaction. */
static bool is_base(const struct abd_patch *p, const struct store_entry *e, const uint8_t *value)
{
    const struct value_head h =
        p->is_of_client && e->headed ? value_head_decode(value) : (struct value_head){0};

    return !h.is_intent && tag_compare(tag_before(e->tag, h.undone), p->base) == 0;
}

enum err abd_patch_expand(struct abd *a, const struct abd_patch *p, struct mbytes *ret)
{
    struct mbytes held, result = {.n = patch_result_len(p->bytes)};
    struct store_entry e;
    bool is_good;

    TRY(abd_find(a, p->key, &e));
    if (e.value_len == 0 || result.n == 0 || result.n > a->config.value_max + VALUE_HEAD_LEN) {
        return ERR_MISMATCH;
    }
    held = (struct mbytes){heap_alloc_brief(a->heap, e.value_len), e.value_len};
    result.p = heap_alloc_brief(a->heap, result.n);
    is_good = held.p != NULL && result.p != NULL && store_read(a->store, p->key, held, &e) == OK &&
              (is_base(p, &e, held.p) || abd_has_plant(a, ABD_PLANT_PATCH_ANY_BASE)) &&
              patch_apply(value_body(e.headed, (struct bytes){held.p, held.n}), p->bytes, result);
    heap_free(a->heap, held.p, held.n);
    if (!is_good) {
        heap_free(a->heap, result.p, result.n);
        return ERR_MISMATCH;
    }
    *ret = result;
    return OK;
}

void abd_on_patch(struct abd *a, const struct abd_in *in, struct abd_out *out)
{
    struct peer_ask ask = *in->ask;
    struct abd_in expanded = *in;
    struct mbytes value;

    if (!abd_is_rmw_id(a, ask.op) || !abd_has_successors(ask.tag, 1U + ask.op.skipped) ||
        abd_patch_expand(a, &(struct abd_patch){ask.key, ask.value, ask.tag, false}, &value) !=
            OK) {
        abd_refuse(out, ERR_MISMATCH);
        return;
    }
    ask.value = (struct bytes){value.p, value.n};
    expanded.ask = &ask;
    REACHED("patch");
    if (ask.kind == PEER_DIRECT_PATCH) {
        ask.kind = PEER_DIRECT;
        abd_on_direct(a, &expanded, out);
    } else {
        ask.kind = PEER_APPLY;
        ask.tag = abd_successor(ask.tag, ask.op);
        abd_on_apply(a, &expanded, out);
    }
    heap_free(a->heap, value.p, value.n);
}
