// SPDX-License-Identifier: Apache-2.0
/* Divides a commit among the shards of its keys, and posts the steps of the resulting span. */
#include "trusted/abd/stage/abd_span.h"

bool abd_may_span(const struct abd *a)
{
    return a->config.shards.jobs != NULL && !a->config.shards.jobs->is_suspended;
}

struct abd_span_tables *abd_span_tables(struct abd *a, struct abd_out *out)
{
    struct abd_stages *all = &a->once.stages;

    if (all->tables == NULL) {
        all->tables = abd_alloc_lasting(a, sizeof(*all->tables), out);
        if (all->tables != NULL) {
            memset(all->tables, 0, sizeof(*all->tables));
        }
    }
    return all->tables;
}

/* What the first pass over the items has found. */
struct division {
    struct stage_size whole;
    uint64_t shards; /* the set of those that have items */
    struct bytes ancestors;
    bool is_sorted;
};

static enum err divide(struct abd *a, enum stage_role role, struct bytes items,
                       struct abd_span_tables *t, struct division *d)
{
    const struct abd_shards *shards = &a->config.shards;
    struct reader r = {.rest = items};
    struct bytes first_tag = {0};
    struct commit_item m;

    for (size_t left = items.n; !commit_has_ancestors(r.rest) && commit_item_next(&r, &m);
         left = r.rest.n) {
        const struct key_place place = partitioning_place_of(&shards->parts, m.key);
        struct stage_size *size = &t->sizes[place.shard];

        if (d->whole.keys_n == COMMIT_KEYS_MAX) {
            return ERR_TOO_BIG;
        }
        if ((d->shards >> place.shard & 1) == 0) {
            *size = (struct stage_size){0};
        }
        d->is_sorted = d->is_sorted && d->shards >> place.shard <= 1;
        d->shards |= UINT64_C(1) << place.shard;
        d->whole.has_foreign_key |= place.group != shards->group;
        if (role == STAGE_HOME) {
            abd_stage_note_key(m.key, &first_tag, &d->whole);
        }
        t->shard_of[d->whole.keys_n++] = (uint8_t)place.shard;
        size->item_bytes += left - r.rest.n;
        TRY(abd_stage_measure_item(&m, role, size));
    }
    return r.failed || r.rest.n != 0 ? ERR_MALFORMED : OK;
}

static void add_up(const struct abd_span_tables *t, struct division *d)
{
    for (uint64_t rest = d->shards; rest != 0; rest &= rest - 1) {
        const struct stage_size *size = &t->sizes[__builtin_ctzll(rest)];

        d->whole.writes_n += size->writes_n;
        d->whole.result_bytes += size->result_bytes;
    }
}

/* The blocks behind the branches of a span. Each pointer is moved on as they are handed out. */
struct span_blocks {
    struct store_hold *holds;
    uint8_t *items, *request, *results;
};

static void init_branches(struct abd_span *s, struct abd_span_tables *t, uint64_t shards,
                          struct bytes stamps, struct span_blocks at)
{
    for (struct abd_branch *b = s->branches; shards != 0; shards &= shards - 1, b++) {
        const uint8_t shard = (uint8_t)__builtin_ctzll(shards);
        const struct stage_size *size = &t->sizes[shard];

        *b = (struct abd_branch){.task = {.job = &s->job, .shard = shard},
                                 .size = *size,
                                 .items = {at.items, size->item_bytes},
                                 .request = at.request,
                                 .results = {at.results, size->result_bytes},
                                 .holds = at.holds};
        if (stamps.n != 0) {
            const struct bytes own = {stamps.p + (size_t)shard * SPAN_STAMP_LEN, SPAN_STAMP_LEN};

            b->asked_stamp = get_u32(&(struct reader){.rest = own});
        }
        at.items += size->item_bytes;
        at.results += size->result_bytes;
        if (stage_role_asks(s->role)) {
            at.request += size->item_bytes;
        }
        if (s->role != STAGE_OTHER) {
            at.holds += size->keys_n;
        }
    }
}

/* The items were valid in the first pass. From here on, `item_bytes` is each shard's position. */
static void copy_sorted(const struct abd_span *s, struct abd_span_tables *t, struct bytes items,
                        uint8_t *to)
{
    for (const struct abd_branch *b = s->branches; b < s->branches + s->branches_n; b++) {
        t->sizes[b->task.shard].item_bytes = (size_t)(b->items.p - to);
    }
    for (uint32_t i = 0; i < s->keys_n; i++) {
        const size_t len = commit_item_len_at(items.p);
        size_t *at = &t->sizes[t->shard_of[i]].item_bytes;

        memcpy(to + *at, items.p, len);
        *at += len;
        items.p += len;
    }
}

static void link_span(struct abd *a, struct abd_span *s)
{
    s->lead = a;
    s->link = &a->once.stages.spans;
    s->next = *s->link;
    if (s->next != NULL) {
        s->next->link = &s->next;
    }
    *s->link = s;
}

void abd_span_unlink(struct abd_span *s)
{
    *s->link = s->next;
    if (s->next != NULL) {
        s->next->link = s->link;
    }
    s->lead = NULL;
}

static struct abd_span *make_span(struct abd *a, enum stage_role role, const struct division *d,
                                  struct bytes items, struct bytes stamps, struct abd_out *out)
{
    const struct abd_shards *shards = &a->config.shards;
    const size_t branches_n = (size_t)__builtin_popcountll(d->shards);
    const size_t holds_n = role == STAGE_OTHER ? 0 : d->whole.keys_n;
    const size_t head_len = COMMIT_NAME_LEN + d->ancestors.n;
    const size_t request_len = stage_role_asks(role) ? head_len + items.n : 0;
    const size_t stamps_len = (size_t)shards->parts.shards_n * SPAN_STAMP_LEN;
    const size_t bytes = sizeof(struct abd_span) + branches_n * sizeof(struct abd_branch) +
                         holds_n * sizeof(struct store_hold) + stamps_len + items.n + request_len +
                         d->whole.result_bytes;
    struct abd_span *s = abd_alloc(a, bytes, out);
    struct span_blocks at;
    uint8_t *next;

    if (s == NULL) {
        return NULL;
    }
    *s = (struct abd_span){.keys_n = d->whole.keys_n,
                           .writes_n = d->whole.writes_n,
                           .role = role,
                           .has_several_tags = d->whole.has_several_tags,
                           .branches_n = (uint8_t)branches_n,
                           .own_task = {.job = &s->job, .shard = shards->jobs->shard}};
    shard_job_init(shards->jobs, &s->job, JOB_COMMIT, shards->group, bytes);
    link_span(a, s);
    at.holds = (struct store_hold *)(void *)(s->branches + branches_n);
    next = (uint8_t *)(at.holds + holds_n);
    s->stamps = (struct mbytes){memset(next, 0, stamps_len), stamps_len};
    at.items = next + stamps_len;
    s->request = (struct bytes){at.items + items.n, request_len};
    s->results = (struct mbytes){at.items + items.n + request_len, d->whole.result_bytes};
    at.request = stage_role_asks(role) ? at.items + items.n + head_len : NULL;
    at.results = s->results.p + head_len;
    init_branches(s, a->once.stages.tables, d->shards, stamps, at);
    if (d->is_sorted) {
        memcpy(at.items, items.p, items.n);
    } else {
        copy_sorted(s, a->once.stages.tables, items, at.items);
    }
    return s;
}

static void put_head(struct mbytes to, const struct write_name *name, struct bytes ancestors)
{
    struct writer w = {.to = to};

    commit_name_put(&w, name);
    put_bytes(&w, ancestors);
}

enum err abd_span_open(struct abd *a, struct span_commit commit, struct abd_out *out,
                       struct abd_span **ret)
{
    const struct abd_shards *shards = &a->config.shards;
    struct abd_span_tables *t = abd_span_tables(a, out);
    const struct bytes ancestors = commit_ancestors_take(&commit.items);
    struct division d = {.is_sorted = true};
    struct abd_span *s;

    *ret = NULL;
    if (t == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    if (commit.stamps.n != 0 &&
        commit.stamps.n != (size_t)shards->parts.shards_n * SPAN_STAMP_LEN) {
        return ERR_MALFORMED;
    }
    if (commit.role != STAGE_OTHER && commit.role != STAGE_HELPER) {
        d.ancestors = ancestors; /* A decided commit does not depend on them any more. */
    }
    d.whole.result_bytes = COMMIT_NAME_LEN + d.ancestors.n;
    TRY(divide(a, commit.role, commit.items, t, &d));
    add_up(t, &d);
    TRY(abd_stage_check_size(a, &d.whole));
    if (d.whole.has_foreign_key) {
        return abd_stage_decline(&a->counters.declined_paused); /* STG-32 */
    }
    if (d.shards == UINT64_C(1) << shards->jobs->shard && d.ancestors.n == 0) {
        return OK;
    }
    s = make_span(a, commit.role, &d, commit.items, commit.stamps, out);
    if (s == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    s->name = *commit.name;
    s->ancestors = (struct bytes){s->results.p + COMMIT_NAME_LEN, d.ancestors.n};
    put_head(s->results, commit.name, d.ancestors);
    put_head((struct mbytes){(uint8_t *)(uintptr_t)s->request.p, s->request.n}, commit.name,
             d.ancestors);
    *ret = s;
    return OK;
}

/* Each branch had room for its longest results, so there may be gaps between them. */
void abd_span_collect(struct abd *a, struct abd_span *s)
{
    uint8_t *end = s->results.p + COMMIT_NAME_LEN + s->ancestors.n;

    for (struct abd_branch *b = s->branches; b < s->branches + s->branches_n; b++) {
        const struct mbytes stamp = {s->stamps.p + (size_t)b->task.shard * SPAN_STAMP_LEN,
                                     SPAN_STAMP_LEN};

        CHECK(b->status == OK && b->is_open && b->results.p >= end);
        if (b->results.p != end) {
            b->results.p = memmove(end, b->results.p, b->results.n);
        }
        end += b->results.n;
        put_u32(&(struct writer){.to = stamp}, b->stamp);
        if (!abd_has_plant(a, ABD_PLANT_SPAN_OWN_TIMESTAMP)) {
            abd_note_ts(a, b->seen_ts);
        }
    }
    s->results.n = (size_t)(end - s->results.p);
}

static bool takes_part(const struct abd_branch *b, enum span_step step)
{
    switch (step) {
    case SPAN_CHECK:
    case SPAN_RECHECK:
    case SPAN_FOLLOW:
        return true;
    case SPAN_WAIT:
        return b->is_open || b->blocker != 0;
    case SPAN_APPLY:
        return b->applied_len < b->results.n || b->is_open;
    case SPAN_FLUSH:
        return b->results.n != 0;
    case SPAN_HAND_OVER:
    case SPAN_END:
        return b->is_open;
    case SPAN_RECORD:
    case SPAN_ERASE:
        break;
    }
    return false;
}

bool abd_span_post(struct abd_span *s, struct shard_jobs *jobs, enum span_step step)
{
    CHECK(!abd_span_is_running(s));
    s->step = step;
    s->job.epoch = jobs->epoch;
    if (step == SPAN_RECORD || step == SPAN_ERASE) {
        shard_task_post(jobs, &s->own_task);
    }
    for (struct abd_branch *b = s->branches; b < s->branches + s->branches_n; b++) {
        if (takes_part(b, step)) {
            shard_task_post(jobs, &b->task);
        }
    }
    return abd_span_is_running(s);
}
