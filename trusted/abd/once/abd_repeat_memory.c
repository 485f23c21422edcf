// SPDX-License-Identifier: Apache-2.0
/* The memory of a repetition, which the pool of operations frees (abd_upcalls.h). */
#include "trusted/abd/once/abd_once.h"

enum err abd_repeat_set_best(struct abd *a, struct abd_op *op, const struct write_note *m,
                             struct abd_out *out)
{
    struct abd_repeat *r = op->repeat;
    struct writer w = {.to = {abd_alloc(a, note_len(m), out), note_len(m)}};

    if (w.to.p == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    put_note(&w, m);
    heap_free(a->heap, r->encoded.p, r->encoded.n);
    r->encoded = w.to;
    return note_decode((struct bytes){w.to.p, w.len}, &r->best);
}

void abd_repeat_free(struct abd *a, struct abd_op *op)
{
    struct abd_repeat *r = op->repeat;

    heap_free(a->heap, r->encoded.p, r->encoded.n);
    heap_free(a->heap, r, sizeof(*r) + r->request.value.n);
    op->repeat = NULL;
}
