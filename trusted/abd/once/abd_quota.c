// SPDX-License-Identifier: Apache-2.0
#include "trusted/abd/once/abd_quota.h"

#include "trusted/wire/batch_wire.h"

enum {
    BUCKETS = 64,
    GUARANTEED_LANES =
        2,               /* One is not enough: a lane that its client gives up lasts for seconds. */
    SESSION_WEIGHT = 16, /* A session stops growing at an eighth of what its account has left, */
    REPETITION_WEIGHT = 2, /* or at all of it: a multi-put is repeated in many lanes. */
};

/* Each class has a reserve of its own, so that none can use up that of another. */
enum grant_class { CLASS_GUARANTEED, CLASS_FURTHER, CLASS_REPETITION, CLASS_WRITE_ID, CLASSES_N };

/* The record of one lane, charged to the reserve for as long as the lane has a record here. */
struct grant {
    struct grant *next;
    uint64_t lane;
    uint32_t session, bytes;
    uint8_t account, kind;
};

struct abd_reserve {
    struct grant *by_session[BUCKETS];
    uint32_t bytes[CLASSES_N], by_account[CLASSES_N][ABD_ACCOUNTS];
    uint32_t grants_n;
};

/* What one session has. */
struct usage {
    size_t bytes[CLASSES_N];
    uint32_t guaranteed_n;
    bool has_lane; /* of the request */
};

static uint8_t account_of(const struct abd *a, const struct abd_in *in)
{
    return abd_has_plant(a, ABD_PLANT_ONE_ACCOUNT) ? 0 : in->account % ABD_ACCOUNTS;
}

/* ---- the reserve ---- */

/* Brings the charge of *at up to date. Returns false if its record has gone, and frees it then. */
static bool recharge(struct abd *a, struct grant **at)
{
    struct abd_reserve *reserve = a->once.reserve;
    struct grant *g = *at;
    size_t lane_bytes = notes_lane_bytes(&a->once.notes, g->lane);
    uint32_t bytes = lane_bytes == 0 ? 0 : (uint32_t)(lane_bytes + sizeof(*g));

    reserve->bytes[g->kind] += bytes - g->bytes;
    reserve->by_account[g->kind][g->account] += bytes - g->bytes;
    g->bytes = bytes;
    if (bytes == 0) {
        *at = g->next;
        reserve->grants_n--;
        heap_free(a->heap, g, sizeof(*g));
    }
    return bytes != 0;
}

void abd_quota_review(struct abd *a)
{
    struct abd_reserve *reserve = a->once.reserve;

    for (size_t i = 0; reserve != NULL && i < BUCKETS; i++) {
        for (struct grant **at = &reserve->by_session[i]; *at != NULL;) {
            at = recharge(a, at) ? &(*at)->next : at;
        }
    }
    if (reserve != NULL && reserve->grants_n == 0) {
        heap_free(a->heap, reserve, sizeof(*reserve));
        a->once.reserve = NULL;
    }
}

static struct usage usage_of(struct abd *a, const struct abd_in *in)
{
    const struct write_name *name = &in->request->name;
    struct usage usage = {0};

    for (struct grant **at = &a->once.reserve->by_session[in->session % BUCKETS]; *at != NULL;) {
        const struct grant *g = *at;

        if (g->session == in->session) {
            if (!recharge(a, at)) {
                continue;
            }
            usage.has_lane |= g->lane == name->lane;
            usage.guaranteed_n += g->kind == CLASS_GUARANTEED;
            usage.bytes[g->kind] += g->bytes;
        }
        at = &(*at)->next;
    }
    return usage;
}

/* ONCE-17: a dynamic threshold, as in the shared buffers of switches. The account's own bytes count
 * twice, so it never gets more than half of what other accounts leave. */
static bool has_share(const struct abd *a, const struct abd_in *in, const struct usage *usage,
                      enum grant_class kind)
{
    const struct abd_reserve *reserve = a->once.reserve;
    size_t taken = (size_t)reserve->bytes[kind] + reserve->by_account[kind][account_of(a, in)];

    if (kind == CLASS_GUARANTEED) {
        return usage->guaranteed_n < GUARANTEED_LANES && taken < a->config.notes_bytes;
    }
    return taken + (kind == CLASS_REPETITION ? REPETITION_WEIGHT : SESSION_WEIGHT) *
                       usage->bytes[kind] <
           a->config.notes_bytes;
}

static enum grant_class class_of(const struct abd *a, const struct abd_in *in,
                                 const struct usage *usage)
{
    const struct write_name *name = &in->request->name;

    if (name->claim != 0 || is_write_id(name)) {
        return is_write_id(name) ? CLASS_WRITE_ID : CLASS_REPETITION;
    }
    return has_share(a, in, usage, CLASS_GUARANTEED) ? CLASS_GUARANTEED : CLASS_FURTHER;
}

/* Memory that is set aside for operations serves only guaranteed lanes and repetitions, so that a
 * session can still delete keys in a full enclave. */
static enum err make_record(struct abd *a, const struct client_request *r, bool may_use_aside,
                            struct abd_note **ret)
{
    enum err err = abd_attempt_begin(a, &r->name, r->key, ret);

    if (err == ERR_FULL && may_use_aside &&
        notes_need(&a->once.notes, &r->name, r->key, (uint32_t)a->config.epoch, false, ret) == OK) {
        return OK;
    }
    return err;
}

static enum err take_from_reserve(struct abd *a, const struct abd_in *in, struct abd_note **ret)
{
    struct grant *g, **head;
    struct usage usage;
    enum grant_class kind;
    enum err err;

    if (a->once.reserve == NULL) {
        a->once.reserve = heap_alloc_brief(a->heap, sizeof(*a->once.reserve));
        if (a->once.reserve == NULL) {
            return ERR_FULL;
        }
        *a->once.reserve = (struct abd_reserve){0};
    }
    usage = usage_of(a, in);
    if (usage.has_lane) {
        return make_record(a, in->request, true, ret);
    }
    kind = class_of(a, in, &usage);
    g = has_share(a, in, &usage, kind) ? heap_alloc_brief(a->heap, sizeof(*g)) : NULL;
    err = g == NULL
              ? ERR_FULL
              : make_record(a, in->request, kind != CLASS_FURTHER && kind != CLASS_WRITE_ID, ret);
    if (err != OK) {
        heap_free(a->heap, g, sizeof(*g));
        return err;
    }
    head = &a->once.reserve->by_session[in->session % BUCKETS];
    *g = (struct grant){.next = *head,
                        .lane = in->request->name.lane,
                        .session = in->session,
                        .account = account_of(a, in),
                        .kind = (uint8_t)kind};
    *head = g;
    a->once.reserve->grants_n++;
    (void)recharge(a, head);
    return OK;
}

/* ---- the common pools ---- */

static size_t pool_used(const struct abd *a, const struct write_name *name)
{
    return abd_has_plant(a, ABD_PLANT_IDS_SHARE_POOL) ? a->once.notes.bytes
                                                      : notes_pool_bytes(&a->once.notes, name);
}

/* ONCE-15. A lane that has a record here needs no new one. Only a repetition can make that record
 * much larger, by the value that a failed comparison answers. */
static bool pool_admits(const struct abd *a, const struct write_name *name)
{
    const size_t used = pool_used(a, name), size = a->config.notes_bytes;

    if (notes_lane_bytes(&a->once.notes, name->lane) != 0) {
        return name->claim == 0 || used < 4 * size;
    }
    return used < (name->claim == 0 ? 1 : 2) * size;
}

enum err abd_quota_take(struct abd *a, const struct abd_in *in, struct abd_note **ret)
{
    const struct client_request *r = in->request;
    enum err err = pool_admits(a, &r->name) ? make_record(a, r, false, ret) : ERR_FULL;

    if (err != ERR_FULL || abd_has_plant(a, ABD_PLANT_NO_RESERVE)) {
        return err;
    }
    return take_from_reserve(a, in, ret);
}

bool abd_quota_admits_batch(const struct abd *a, const struct client_request *r)
{
    const size_t used = pool_used(a, &r->name), size = a->config.notes_bytes;
    struct batch_list list;
    uint32_t known_n = 0;

    /* The batch machine refuses a malformed list. */
    if (used < size || batch_list_decode(r->value, BATCH_MPUT, BATCH_TOMBSTONE + 1, &list) != OK) {
        return true;
    }
    while (known_n < list.n &&
           notes_lane_bytes(&a->once.notes, name_of_item(r->name, known_n).lane) != 0) {
        known_n++;
    }
    return known_n == list.n || (known_n != 0 && used < 2 * size);
}
