// SPDX-License-Identifier: Apache-2.0
#include "common/check.h"
#include "trusted/abd/rmw/abd_rmw.h"

/* Who waits for whom, and the memory of read-modify-writes. */

/* ---- whose turn it is (RMW-14) ---- */

static bool same_key(const struct abd_op *x, const struct abd_op *y)
{
    return bytes_equal(abd_key(x), abd_key(y));
}

bool abd_rmw_is_first(const struct abd *a, const struct abd_op *op)
{
    const struct abd_op *other = &a->ops[a->rmw.lines[op->rmw->line].head];

    while (other != op && !same_key(other, op)) {
        other = &a->ops[other->rmw->line_next];
    }
    return other == op;
}

static RESULT enter_line(struct abd *a, struct abd_op *op)
{
    struct abd_list *line;

    if (a->rmw.lines == NULL) {
        a->rmw.lines = heap_alloc(a->heap, ABD_RMW_LINES * sizeof(*a->rmw.lines));
        if (a->rmw.lines == NULL) {
            return ERR_ENCLAVE_MEMORY;
        }
        for (size_t i = 0; i < ABD_RMW_LINES; i++) {
            a->rmw.lines[i] = (struct abd_list){.head = ABD_NONE, .tail = ABD_NONE};
        }
    }
    op->rmw->hash = abd_key_hash(a, abd_key(op));
    op->rmw->line = (uint16_t)(op->rmw->hash % ABD_RMW_LINES);
    line = &a->rmw.lines[op->rmw->line];
    op->rmw->line_prev = line->tail;
    op->rmw->line_next = ABD_NONE;
    *(line->tail == ABD_NONE ? &line->head : &a->ops[line->tail].rmw->line_next) = abd_place(a, op);
    line->tail = abd_place(a, op);
    return OK;
}

static void unlink_from(struct abd *a, struct abd_list *line, const struct abd_rmw *rmw)
{
    *(rmw->line_prev == ABD_NONE ? &line->head : &a->ops[rmw->line_prev].rmw->line_next) =
        rmw->line_next;
    *(rmw->line_next == ABD_NONE ? &line->tail : &a->ops[rmw->line_next].rmw->line_prev) =
        rmw->line_prev;
}

void abd_rmw_overtake(struct abd *a, struct abd_op *op)
{
    struct abd_list *line = &a->rmw.lines[op->rmw->line];

    unlink_from(a, line, op->rmw);
    op->rmw->line_prev = ABD_NONE;
    op->rmw->line_next = line->head;
    *(line->head == ABD_NONE ? &line->tail : &a->ops[line->head].rmw->line_prev) = abd_place(a, op);
    line->head = abd_place(a, op);
}

struct abd_op *abd_rmw_next(const struct abd *a, const struct abd_op *op)
{
    uint16_t next = op->rmw->line_next;

    while (next != ABD_NONE && !same_key(&a->ops[next], op)) {
        next = a->ops[next].rmw->line_next;
    }
    return next == ABD_NONE ? NULL : &a->ops[next];
}

void abd_rmw_leave(struct abd *a, struct abd_op *op)
{
    struct abd_rmw *rmw = op->rmw;
    struct abd_list *line;

    if (rmw == NULL || rmw->line == ABD_NONE) {
        return;
    }
    line = &a->rmw.lines[rmw->line];
    unlink_from(a, line, rmw);
    rmw->line = ABD_NONE;
    for (uint16_t next = line->head; next != ABD_NONE; next = a->ops[next].rmw->line_next) {
        struct abd_op *other = &a->ops[next];

        if (same_key(other, op)) {
            if (other->phase == ABD_PHASE_WAIT && other->round.alarm == ABD_ALARM_NONE) {
                abd_round_set_alarm(a, &other->round, ABD_ALARM_PAUSE, 0);
            }
            return;
        }
    }
}

/* ---- memory ---- */

void abd_rmw_drop_value(struct abd *a, struct abd_proposal *p)
{
    if (p->len > sizeof(p->small)) {
        heap_free(a->heap, p->value, p->len);
    }
    p->value = NULL;
    p->len = 0;
}

RESULT abd_rmw_set_value(struct abd *a, struct abd_proposal *p, const struct bytes parts[static 3],
                         struct abd_out *out)
{
    size_t n = parts[0].n + parts[1].n + parts[2].n;
    uint8_t *value = n == 0 ? NULL : p->small;

    CHECK(n <= VALUE_MAX);
    if (n > sizeof(p->small)) {
        value = abd_alloc(a, n, out);
        if (value == NULL) {
            return ERR_ENCLAVE_MEMORY;
        }
    }
    abd_rmw_drop_value(a, p);
    p->value = value;
    p->len = (uint32_t)n;
    for (int i = 0; i < 3; i++) {
        if (value != NULL && parts[i].n != 0) {
            memcpy(value, parts[i].p, parts[i].n);
            value += parts[i].n;
        }
    }
    return OK;
}

RESULT abd_rmw_open(struct abd *a, struct abd_op *op, const struct client_request *r,
                    struct abd_out *out)
{
    struct abd_rmw *rmw;

    TRY(abd_acceptor_need(a));
    rmw = abd_alloc(a, sizeof(*rmw) + r->value.n, out);
    if (rmw == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    memset(rmw, 0, sizeof(*rmw));
    rmw->line = ABD_NONE;
    rmw->request = *r;
    op->rmw = rmw;
    op->kind = ABD_OP_RMW;
    op->phase = ABD_PHASE_WAIT;
    if (r->value.n != 0) {
        memcpy(rmw->arg, r->value.p, r->value.n);
    }
    rmw->request.value.p = rmw->arg;
    return enter_line(a, op);
}

void abd_convoy_free(struct abd *a, struct abd_convoy *c)
{
    heap_free(a->heap, c->plans.p, c->plans.n);
    heap_free(a->heap, c, sizeof(*c));
}

void abd_rmw_free(struct abd *a, struct abd_op *op)
{
    struct abd_rmw *rmw = op->rmw;

    if (rmw != NULL) {
        abd_rmw_leave(a, op);
        if (abd_is_carrier(op)) {
            abd_convoy_free(a, rmw->ride.convoy);
        }
        abd_rmw_drop_value(a, &rmw->own);
        abd_rmw_drop_value(a, &rmw->other);
        heap_free(a->heap, rmw, sizeof(*rmw) + rmw->request.value.n);
        op->rmw = NULL;
    }
}

void abd_rmw_fini(struct abd *a)
{
    heap_free(a->heap, a->rmw.lines, ABD_RMW_LINES * sizeof(*a->rmw.lines));
    abd_acceptor_fini(a);
}
