// SPDX-License-Identifier: Apache-2.0
/* The memory of a stage, the keys that it holds, and which stage a message has to wait for. */
#include "trusted/abd/stage/abd_chain.h"
#include "trusted/abd/stage/abd_span.h"
#include "trusted/mem/heap_buckets.h"

enum { HEAP_LEFT_SHARE = 4, HEAP_STAGED_SHARE = 16 }; /* STG-21 */

void abd_stages_init(struct abd *a)
{
    a->once.stages.holders = store_holders(a->store);
    (void)commit_key_write(commit_slot_of(&a->config.slots), a->once.stages.key);
}

enum err abd_stage_open(struct abd *a, struct abd_op *op, const struct stage_size *size,
                        size_t request_len, struct abd_out *out)
{
    const size_t holds_len = size->keys_n * sizeof(struct store_hold);
    const size_t bytes = sizeof(struct abd_stage) + holds_len + request_len;
    struct abd_stage *s;

    CHECK(op->stage == NULL);
    TRY(abd_op_reserve(a, op, size->result_bytes, out));
    s = abd_alloc(a, bytes, out);
    if (s == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    *s = (struct abd_stage){.link.end_ms = op->name.end_ms,
                            .op = op,
                            .number = ++a->once.stages.holders->opened * OPS_MAX + abd_place(a, op),
                            .staged_ns = a->now_ns,
                            .skipped_ms = a->expiry.skipped_ms,
                            .epoch = a->config.epoch,
                            .voters_n = abd_set_n(a->quorum.voters),
                            .request = {(uint8_t *)s->holds + holds_len, request_len},
                            .has_several_tags = size->has_several_tags,
                            .bytes = bytes};
    op->stage = s;
    op->phase = ABD_PHASE_STAGED;
    return OK;
}

static size_t heap_bytes_of(const struct abd_stage *s)
{
    return s->bytes + s->op->value_cap;
}

/* STG-21: a decided stage frees its memory only after the index has taken more for its keys. */
enum err abd_stage_check_heap(const struct abd *a, const struct abd_stage *s)
{
    const size_t limit = heap_limit(a->heap);
    size_t others = 0;

    if (heap_held(a->heap) - heap_held_movable(a->heap) <= limit - limit / HEAP_LEFT_SHARE ||
        s->role == STAGE_HELPER || !is_named(&s->op->name)) {
        return OK;
    }
    for (const struct abd_stage_link *l = a->once.stages.oldest; l != nullptr; l = l->next) {
        others += heap_bytes_of((const struct abd_stage *)l);
    }
    /* The shard's other groups share the heap. */
    others = greater(others, a->once.stages.holders->result_bytes);
    return others == 0 || others + heap_bytes_of(s) <= limit / HEAP_STAGED_SHARE
               ? OK
               : ERR_ENCLAVE_MEMORY;
}

/* A client that aims its lanes at one bucket only makes the search as slow as that of a list. */
static uint64_t hash_of(const struct write_name *name)
{
    return (name->lane + name->number) * UINT64_C(0x9e3779b97f4a7c15) >> 32;
}

void abd_stage_link(struct abd *a, struct abd_stage *s)
{
    s->by_name.hash = hash_of(&s->op->name);
    hash_table_add(&a->once.stages.by_name, heap_buckets(a->heap), &s->by_name);
    struct abd_stages *all = &a->once.stages;

    CHECK(s->state == STAGE_CHECKING && s->link.at == NULL);
    abd_stages_wake_links(a);
    s->link.at = all->oldest == NULL ? &all->oldest : all->end;
    *s->link.at = &s->link;
    all->end = &s->link.next;
}

enum err abd_holds_take(struct abd *a, struct store_hold *holds, uint32_t *n, struct bytes items,
                        struct stage_holder holder)
{
    struct store_holders *holders = a->once.stages.holders;
    const bool holds_reads =
        stage_role_asks(holder.role) && !abd_has_plant(a, ABD_PLANT_STAGE_READS_UNHELD) &&
        !(holder.role == STAGE_MIDDLE && abd_has_plant(a, ABD_PLANT_PATH_READS_UNHELD));
    struct reader r = {.rest = items};
    size_t result_at = commit_ancestors_take(&(struct bytes){holder.results.p, holder.results.n}).n;
    struct commit_item m;

    CHECK(*n == 0);
    while (commit_item_next(&r, &m)) {
        const bool writes = commit_item_has(&m, COMMIT_WRITES);
        uint64_t earlier;

        if (!writes && !holds_reads) {
            continue;
        }
        if (*n == 0) {
            holders->n++;
            holders->result_bytes += holder.result_bytes;
        }
        holds[*n] = (struct store_hold){.key = m.key,
                                        .owner = holder.number,
                                        .writes = writes,
                                        .result_at = (uint32_t)result_at};
        if (writes) { /* Each write has one result, in the same order. */
            CHECK(result_at < holder.results.n);
            result_at += commit_item_len_at(holder.results.p + result_at);
        }
        earlier = store_hold(a->store, &holds[(*n)++]);
        if (earlier == holder.number && holder.role == STAGE_HOME) {
            return ERR_USAGE;
        }
        /* STG-4: abd_stage_evaluate has refused to write a key that another commit holds. */
        CHECK(earlier == 0 || !writes || holder.role != STAGE_HOME || holder.is_link ||
              abd_has_plant(a, STORE_PLANT_HELD_WRITTEN));
    }
    /* These items have been measured, so no key is left out. */
    CHECK(!r.failed);
    return OK;
}

void abd_holds_release(struct abd *a, struct store_hold *holds, uint32_t n, size_t result_bytes,
                       bool has_waiters)
{
    struct store_holders *holders = a->once.stages.holders;

    CHECK(n != 0);
    holders->n--;
    holders->result_bytes -= result_bytes;
    holders->wakeups += has_waiters;
    CHECK(holders->n != 0 || holders->result_bytes == 0);
    while (n != 0) {
        store_release(a->store, &holds[--n]);
    }
}

enum err abd_stage_hold(struct abd *a, struct abd_stage *s, struct bytes items)
{
    abd_stage_link(a, s);
    TRY(abd_holds_take(a, s->holds, &s->holds_n, items,
                       (struct stage_holder){s->number, s->op->vote.value_len,
                                             abd_stage_results(s->op), s->role, s->is_link}));
    /* abd_stage_measure has counted these keys. */
    CHECK((const uint8_t *)(s->holds + s->holds_n) <= s->request.p);
    abd_stage_enter(s, STAGE_UNDECIDED);
    return OK;
}

void abd_stage_release(struct abd *a, struct abd_stage *s)
{
    if (s->holds_n != 0) {
        abd_holds_release(a, s->holds, s->holds_n, s->op->vote.value_len, s->waiters.has_any);
        s->holds_n = 0;
    }
}

void abd_stage_close(struct abd *a, struct abd_stage *s)
{
    abd_stage_release(a, s);
    if (s->link.at == NULL) {
        return;
    }
    hash_table_remove(&a->once.stages.by_name, &s->by_name);
    hash_table_trim(&a->once.stages.by_name, heap_buckets(a->heap));
    *s->link.at = s->link.next;
    if (s->link.next != NULL) {
        s->link.next->at = s->link.at;
    } else {
        a->once.stages.end = s->link.at;
    }
    s->link.at = NULL;
}

void abd_stage_free(struct abd *a, struct abd_op *op)
{
    abd_stage_close(a, op->stage);
    abd_chain_leave(a, op->stage);
    if (op->stage->span != NULL) {
        abd_span_detach(a, op->stage->span);
    }
    heap_free(a->heap, op->stage, op->stage->bytes);
    op->stage = NULL;
}

struct abd_stage *abd_stage_find(const struct abd *a, const struct write_name *name)
{
    for (struct hash_node *n = hash_table_find(&a->once.stages.by_name, hash_of(name)); n != NULL;
         n = hash_node_next(n)) {
        struct abd_stage *s =
            (struct abd_stage *)(void *)((char *)n - offsetof(struct abd_stage, by_name));

        if (is_same_write(&s->op->name, name)) {
            return s;
        }
    }
    return NULL;
}

/* ---- while only two voters are left (STG-20) ---- */

bool abd_has_two_voters(const struct abd *a)
{
    return abd_set_n(a->quorum.voters) == 2 && !abd_has_plant(a, ABD_PLANT_STAGE_BLOCKS_SUCCESSOR);
}

/* Each of two voters is in every majority. The next voter copies from both, and its copy begins
 * after a stage that is older than this set of voters. */
bool abd_stage_is_durable(const struct abd *a, const struct abd_stage *s)
{
    CHECK(s->state == STAGE_DECIDED && (a->quorum.voters & a->self_bit) != 0);
    CHECK(s->voters_n != 0 || s->epoch != a->config.epoch);
    return abd_is_quorum(a->quorum, s->op->vote.holders | s->recorders | a->self_bit) ||
           (abd_has_two_voters(a) && s->voters_n == 0) ||
           abd_has_plant(a, ABD_PLANT_STAGE_APPLIES_ALONE);
}

/* Whether a majority of the two voters and the copier will have the commit after the copy. */
static bool allows_copy(const struct abd *a, const struct abd_stage *s, uint8_t copier)
{
    if (!abd_has_two_voters(a) || s->op->stale) {
        return false;
    }
    if (s->state == STAGE_APPLIED) {
        return true; /* The copy carries it. */
    }
    if (s->state == STAGE_FETCHING) {
        return true; /* A majority had applied it before its name ended. */
    }
    return abd_stage_is_decided(s) &&
           abd_set_n(s->op->vote.holders & (a->quorum.voters | abd_bit(copier))) >= 2;
}

/* ---- for the driver ---- */

void abd_stages_forbid_until(struct abd *a, uint64_t at_ns)
{
    raise_to(&a->once.stages.allowed_ns, at_ns);
}

bool abd_stages_are_open(const struct abd *a)
{
    const struct abd_span *s = a->once.stages.spans;

    while (s != NULL && s->record == RECORD_NONE) {
        s = s->next;
    }
    return a->once.stages.oldest != NULL || s != NULL;
}

uint64_t abd_stages_oldest_ms(const struct abd *a, uint64_t now_ns)
{
    const struct abd_stage *oldest = (struct abd_stage *)a->once.stages.oldest;

    return oldest == NULL ? 0 : (now_ns - oldest->staged_ns) / ABD_MS;
}

bool abd_stages_stop_copy(const struct abd *a, uint8_t copier)
{
    for (const struct abd_stage_link *l = a->once.stages.oldest; l != NULL; l = l->next) {
        const struct abd_stage *s = (const struct abd_stage *)l;

        if (s->epoch != a->config.epoch && !allows_copy(a, s, copier) &&
            !abd_has_plant(a, ABD_PLANT_STAGE_COPIED)) {
            return true;
        }
    }
    return a->once.stages.has_lost_one || abd_branches_stop_copy(a, copier);
}

struct holding abd_holding_of(const struct abd *a, uint64_t number)
{
    const struct abd_op *op = &a->ops[number % OPS_MAX];
    struct abd_stage *s = op->phase == ABD_PHASE_FREE ? NULL : op->stage;
    struct abd_branch *b;

    CHECK(number % OPS_MAX < a->config.ops_max);
    if (s != NULL && s->number == number && s->holds_n != 0) {
        return (struct holding){.waiters = &s->waiters,
                                .stage = s,
                                .chain = s->chain,
                                .staged_ns = s->staged_ns,
                                .role = s->role,
                                .home = s->route.home};
    }
    b = abd_branch_find(a, number);
    if (b == NULL) {
        return (struct holding){0};
    }
    return (struct holding){.waiters = &b->waiters,
                            .branch = b,
                            .chain = b->chain,
                            .staged_ns = b->staged_ns,
                            .role = b->role,
                            .home = b->home};
}

bool abd_stage_await(struct abd *a, uint64_t number, bool is_writer)
{
    struct stage_waiters *waiters = abd_holding_of(a, number).waiters;

    if (waiters != NULL) {
        waiters->has_any = true;
        waiters->has_writer |= is_writer;
    }
    return waiters != NULL;
}

/* Commits that only read a key share it, but a later one does not pass a writer that waits. A link
 * never waits (STG-61). */
uint64_t abd_commit_blocker(const struct abd *a, struct bytes items)
{
    struct reader r = {.rest = items};
    struct commit_item m;

    if (commit_has_ancestors(items)) {
        return 0;
    }
    while (commit_item_next(&r, &m)) {
        const uint64_t holder = store_holder(a->store, m.key, true);
        const struct stage_waiters *waiters =
            holder == 0 ? NULL : abd_holding_of(a, holder).waiters;

        if (waiters != NULL && (commit_item_has(&m, COMMIT_WRITES) || waiters->has_any ||
                                store_holder(a->store, m.key, false) != 0)) {
            return holder;
        }
    }
    return 0;
}

/* STG-6: commits that waited for each other in a circle would never end. */
uint64_t abd_stage_items_blocker(const struct abd *a, uint8_t home, bool writes, struct bytes items)
{
    const uint64_t holder = abd_commit_blocker(a, items);

    if (holder != 0 && writes) {
        const struct holding h = abd_holding_of(a, holder);

        if (stage_role_asks(h.role) && home > (h.role == STAGE_HOME ? a->config.self : h.home)) {
            return 0;
        }
    }
    return holder;
}

uint64_t abd_stage_ask_blocker(const struct abd *a, uint8_t peer, const struct peer_ask *ask)
{
    struct reader r = {.rest = ask->value};
    const struct write_name name = commit_name_get(&r);

    return abd_stage_items_blocker(a, abd_stage_route_of(a, peer, ask).home, is_named(&name),
                                   r.rest);
}
