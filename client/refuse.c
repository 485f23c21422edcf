// SPDX-License-Identifier: Apache-2.0
#include "client/client.h"

#include <stdio.h>

/* What is refused before anything is sent, and the limits that say so. */

AVO_API size_t avo_value_max(const struct avo_client *c)
{
    return c == NULL || c->core == NULL ? 0 : core_value_max(c->core);
}

enum avo_status client_refuse(struct avo_client *c, enum avo_status status, const char *what)
{
    (void)snprintf(c->last_error, sizeof(c->last_error), "%s", what);
    return status;
}

enum avo_status client_refuse_big(struct avo_client *c, size_t key_len, size_t value_len,
                                  size_t expect_len)
{
    const char *what = expect_len == 0           ? "the value has"
                       : expect_len == value_len ? "the expected value has"
                                                 : "the expected and the new value have together";

    if (key_len > KEY_MAX) {
        (void)snprintf(c->last_error, sizeof(c->last_error),
                       "a key has 1 to %d bytes, this one has %zu", KEY_MAX, key_len);
        return AVO_TOO_BIG;
    }
    (void)snprintf(c->last_error, sizeof(c->last_error),
                   "%s %zu bytes, and this cluster takes at most %zu (value_max, which "
                   "`avocado up --value-max` sets when it founds one)",
                   what, value_len, avo_value_max(c));
    return AVO_TOO_BIG;
}

enum avo_status client_refuse_illegal(struct avo_client *c, const struct core_request *q)
{
    const char *why = "a value was given to an operation that takes none";

    if (q->key.n == 0) {
        why = "an empty key; a key has 1 to 1024 bytes";
    } else if (q->delta != 0 && q->rmw != CLIENT_RMW_INCR) {
        why = "delta is not zero, and only AVO_INCR takes one";
    } else if (q->expect_len != 0 && q->terms.when == 0 && q->rmw != CLIENT_RMW_CAS &&
               q->rmw != CLIENT_RMW_DELETE_IF) {
        why = "expect was given to an operation that compares no value";
    }
    return client_refuse(c, AVO_USAGE, why);
}

void client_refuse_lacking(struct avo_client *c, const char *op, unsigned lacks)
{
    char rights[ACCESS_RIGHTS_TEXT];

    access_rights_format(lacks & ACCESS_RIGHTS, rights);
    (void)snprintf(c->last_error, sizeof(c->last_error),
                   "%s: the rules of our certificate do not give the right %s here, nothing was "
                   "done; ask the cluster's owner for it",
                   op, rights);
}
