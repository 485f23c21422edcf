// SPDX-License-Identifier: Apache-2.0
#include "client/client.h"
#include "client/embed.h"

#include <stdio.h>

/* What is refused before anything is sent, and the limits that say so. */

AVO_API size_t avo_value_max(const struct avo_client *c)
{
    return c == NULL || c->core == NULL ? 0 : core_value_max(c->core);
}

bool client_are_disks_full(const struct avo_client *c)
{
    return c->core != NULL && core_are_disks_full(c->core);
}

/* Keys are bytes of any value, so those that a terminal would not show are written as \xNN. */
static const char *describe_held(struct avo_client *c, const struct core_wait *w)
{
    char key[4 * CORE_KEY_SHOWN + 1] = "";

    for (size_t i = 0, n = 0; i < w->key_len && i < CORE_KEY_SHOWN; i++) {
        const uint8_t b = w->key[i];

        n += (size_t)(b >= ' ' && b < 0x7f && b != '\\'
                          ? snprintf(key + n, sizeof(key) - n, "%c", b)
                          : snprintf(key + n, sizeof(key) - n, "\\x%02x", b));
    }
    (void)snprintf(c->wait_text, sizeof(c->wait_text),
                   "an unfinished transaction holds the key '%s%s', nothing was done; try again",
                   key, w->key_len > CORE_KEY_SHOWN ? "..." : "");
    return c->wait_text;
}

const char *client_wait_text(struct avo_client *c)
{
    const struct core_wait *w =
        c->core == NULL || core_sessions_up(c->core) == 0 ? NULL : core_last_wait(c->core);
    struct explain why;

    if (c->lacks_memory) {
        return "this process has no memory for its sessions with the replicas; nothing was done";
    }
    if (w != NULL && w->cause == ERR_INTENT) {
        return describe_held(c, w);
    }
    if ((w == NULL || w->cause != ERR_FULL) && client_udp_is_silent(c, &why)) {
        (void)snprintf(c->wait_text, sizeof(c->wait_text), "%s: %.200s",
                       avo_status_text(AVO_UNAVAILABLE), why.text);
        return c->wait_text;
    }
    return w != NULL && w->cause == ERR_FULL
               ? "the nodes have no memory to deduplicate more writes, nothing was done; "
                 "try again, or give them more enclave memory"
               : NULL;
}

const char *client_status_text(struct avo_client *c, enum avo_status status)
{
    const char *waited = status == AVO_UNAVAILABLE ? client_wait_text(c) : NULL;

    if (waited != NULL) {
        return waited;
    }
    if (status != AVO_HOST_MEMORY) {
        return avo_status_text(status);
    }
    return client_are_disks_full(c)
               ? "the cluster's disks are full, nothing was done; delete keys or enlarge the disks"
               : "the cluster's host memory is used up, nothing was done";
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
                   "`avocado grow --value-max` raises)",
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
    (void)snprintf(
        c->last_error, sizeof(c->last_error),
        "%s: this client does not have the right '%s' here, nothing was done; ask the cluster's "
        "owner for it",
        op, rights);
}

bool client_is_dead(struct avo_client *c)
{
    if (life_goes_on(c->life)) {
        return false;
    }
    (void)client_refuse(c, AVO_USAGE,
                        "this client was opened before fork(), by another process, which alone can "
                        "use it; open one in this process");
    return true;
}
