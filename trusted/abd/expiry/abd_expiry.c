// SPDX-License-Identifier: Apache-2.0
/* EXP-4: a read of a key that may have expired goes on as a read-modify-write. */
#include "trusted/abd/expiry/abd_expiry.h"

static enum err open_read(struct abd *a, struct abd_op *op, bool wants_ttl, struct abd_out *out)
{
    const struct client_request get = {.op = CLIENT_GET,
                                       .terms.flags = wants_ttl ? CLIENT_RETURN_TTL : 0};

    abd_op_enter(a, op, ABD_PHASE_WAIT, out);
    TRY(abd_rmw_open(a, op, &get, out));
    op->rmw->expiry.suspected = true;
    return OK;
}

void abd_expiry_take_get(struct abd *a, struct abd_op *op, struct abd_out *out)
{
    enum err err = open_read(a, op, op->wants_ttl, out);

    if (err != OK) {
        abd_finish(a, op, err, out);
    } else if (abd_rmw_is_first(a, op)) {
        abd_rmw_go(a, op, out);
    }
}

enum err abd_expiry_check(struct abd *a, struct bytes key, enum abd_asker asker, uint64_t until_ns,
                          struct abd_out *out, struct abd_op **ret)
{
    struct abd_op *op;
    enum err err;

    TRY(abd_op_take(a, key, until_ns, out, &op));
    op->kind = ABD_OP_GET;
    err = open_read(a, op, asker == ABD_FOR_BATCH, out);
    if (err != OK) {
        abd_op_give(a, op);
        return err;
    }
    op->rmw->expiry.asker = (uint8_t)asker;
    if (abd_rmw_is_first(a, op)) {
        abd_round_set_alarm(a, &op->round, ABD_ALARM_PAUSE, 0);
    }
    *ret = op;
    return OK;
}
