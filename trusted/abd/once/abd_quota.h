// SPDX-License-Identifier: Apache-2.0
#ifndef TRUSTED_ABD_ONCE_ABD_QUOTA_H
#define TRUSTED_ABD_ONCE_ABD_QUOTA_H

/*
 * Which writes a coordinator has memory to deduplicate (ONCE-15, ONCE-17). Records come from a
 * common pool while that has room, and then from a reserve that is shared out fairly among
 * accounts and their sessions.
 */

#include "trusted/abd/once/abd_plan.h"

/* Makes the record of a write of one key that the common pool has no room for. FULL, USAGE. */
enum err abd_quota_take(struct abd *a, const struct abd_in *in, struct abd_note **ret);

/* Makes the record of a write of one key that this replica coordinates. FULL, USAGE. */
static inline enum err abd_quota_begin(struct abd *a, const struct abd_in *in,
                                       struct abd_note **ret)
{
    const struct client_request *r = in->request;
    enum err err = a->once.notes.bytes < a->config.notes_bytes
                       ? abd_attempt_begin(a, &r->name, r->key, ret)
                       : ERR_FULL;

    return err == ERR_FULL ? abd_quota_take(a, in, ret) : err;
}

/* Whether there is room for the records of a multi-put. It has no part in the reserve. */
bool abd_quota_admits_batch(const struct abd *a, const struct client_request *r);
/* Gives back the shares of the reserve whose records have been dropped. */
void abd_quota_review(struct abd *a);

#endif
