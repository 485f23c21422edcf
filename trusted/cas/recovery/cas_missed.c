// SPDX-License-Identifier: Apache-2.0
#include "trusted/cas/recovery/cas_missed.h"

#include "trusted/cas/cas_internal.h"

#include <inttypes.h>
#include <stdio.h>

enum { NOTHING_DONE = 502 }; /* so that nodes go on to the address of a recovery, QRM-8 */

json_t *cas_state_json(const struct cas_store *s)
{
    char hex[2 * CAS_MARK_LEN + 1];
    uint8_t mark[CAS_MARK_LEN];

    cas_store_mark(s, mark);
    (void)hex_encode(mark, sizeof(mark), hex);
    return json_pack("{s:I,s:s}", "state_version", (json_int_t)cas_store_version(s), "state_mark",
                     hex);
}

enum cas_seen cas_state_seen(const struct cas *c, const json_t *state)
{
    const char *hex = field_text(state, "state_mark");
    uint8_t mark[CAS_MARK_LEN];

    return hex_decode(hex, strlen(hex), HEX_LOWER, mark, sizeof(mark))
               ? cas_store_seen(c->store, field_unsigned(state, "state_version"), mark)
               : CAS_SEEN_FOREIGN;
}

static bool is_same_line(uint64_t a, uint64_t b)
{
    return a / CAS_LINE == b / CAS_LINE;
}

bool cas_missed_hear(struct cas *c, const json_t *state, const char *who)
{
    uint64_t version = field_unsigned(state, "state_version");
    enum cas_seen seen = cas_state_seen(c, state);
    bool is_after_recovered =
        c->line_from != 0 && is_same_line(version, c->line_from) && version > c->line_from;

    if (seen == CAS_SEEN_FOREIGN || (seen == CAS_SEEN_OURS && !is_after_recovered) ||
        (is_same_line(version, c->missed.version) && version <= c->missed.version)) {
        return false;
    }
    if (version > c->missed.shown) {
        c->missed.shown = version;
        c->missed.is_of_former_line = seen == CAS_SEEN_OURS;
        (void)snprintf(c->missed.who, sizeof(c->missed.who), "%s", who);
    }
    return true;
}

void cas_missed_explain(const struct cas *c, struct explain *ret)
{
    if (c->missed.shown / CAS_LINE > cas_store_version(c->store) / CAS_LINE) {
        explain(ret,
                "%s has witnessed a recovery, which fenced this CAS off; use the recovered one, or "
                "give 'avocado recover' again",
                c->missed.who);
        return;
    }
    explain(ret,
            "the CAS was started from an old disk: %s has seen state version %" PRIu64
            ", which it lacks; 'avocado recover' takes the newest state from the nodes' disks",
            c->missed.who, c->missed.shown);
}

static bool record(struct cas_turn *t)
{
    const struct cas_missed next = {.version = t->c->missed.shown, .policy = t->c->policy->version};
    struct cas_batch b;

    (void)snprintf(t->to->log, sizeof(t->to->log),
                   "CHANGES LOST: %s has seen state version %" PRIu64
                   ", but the cluster went on from an older one",
                   t->c->missed.who, next.version);
    cas_batch_start(t->c, &b);
    cas_batch_put(&b, "meta", "missed",
                  json_pack("{s:I,s:I}", "version", (json_int_t)next.version, "policy",
                            (json_int_t)next.policy));
    cas_batch_audit(&b, t->r->now_s, "rollback", "cas", "%s", t->to->log);
    if (!cas_commit(t, &b)) {
        return false;
    }
    t->c->missed = next;
    return true;
}

/* While no majority of the nodes runs on our history, a recovery can still undo the rollback, so
 * nothing is served. Afterwards both histories have changes, and the loss can only be reported. */
bool cas_missed_check(struct cas_turn *t)
{
    struct cas *c = t->c;
    struct explain text;
    struct reach reach;

    if (json_object_get(t->body, "disk_state") != NULL) {
        explain(&text, "the disk of node %u", cas_number(t->body, "node"));
        (void)cas_missed_hear(c, json_object_get(t->body, "disk_state"), text.text);
    }
    if (c->missed.shown == 0) {
        return true;
    }
    reach = cas_reach(c);
    if (c->missed.is_of_former_line || condition_of(&c->cluster, &reach) <= CONDITION_DEGRADED) {
        return record(t);
    }
    if ((t->has_name || t->is_late) && t->name.role == ROLE_REPLICA &&
        strcmp(t->r->path, "/v1/witness") != 0) {
        return true;
    }
    cas_missed_explain(c, &text);
    *t->to = cas_error(NOTHING_DONE, "ROLLED_BACK", text.text);
    return false;
}

void cas_missed_describe(const struct cas *c, json_t *to)
{
    if (c->missed.version != 0 && c->missed.policy == c->policy->version) {
        (void)json_object_set_new(to, "cas_changes_lost", json_true());
    }
}
