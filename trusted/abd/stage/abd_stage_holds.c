// SPDX-License-Identifier: Apache-2.0
/* The memory of a stage, the keys that it holds, and which stage a message has to wait for. */
#include "trusted/abd/stage/abd_stage.h"

void abd_stages_init(struct abd *a)
{
    a->once.stages.holders = store_holders(a->store);
    (void)commit_key_write(commit_slot_of(&a->config.slots), a->once.stages.key);
}

RESULT abd_stage_open(struct abd *a, struct abd_op *op, const struct stage_size *size,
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

RESULT abd_stage_hold(struct abd *a, struct abd_stage *s, struct bytes items)
{
    struct abd_stages *all = &a->once.stages;
    struct reader r = {.rest = items};
    struct commit_item m;

    CHECK(s->state == STAGE_CHECKING && s->link.at == NULL);
    /* Stages mostly end in this order, so a search from the oldest is short. */
    s->link.at = all->oldest == NULL ? &all->oldest : all->end;
    *s->link.at = &s->link;
    all->end = &s->link.next;
    all->holders->n++;
    all->holders->result_bytes += s->op->vote.value_len;
    while (commit_item_next(&r, &m)) {
        struct store_hold *h = &s->holds[s->holds_n];

        /* abd_stage_measure has counted these keys. */
        CHECK((const uint8_t *)h < s->request.p);
        if (s->role == STAGE_HOME) {
            const uint64_t holder = store_holder(a->store, m.key, true);

            if (holder == s->number) {
                return ERR_USAGE;
            }
            /* STG-4: abd_stage_evaluate has refused to write a key that another commit holds. */
            CHECK(holder == 0 || !commit_item_has(&m, COMMIT_WRITES));
        }
        *h = (struct store_hold){
            .key = m.key, .owner = s->number, .writes = commit_item_has(&m, COMMIT_WRITES)};
        store_hold(a->store, h);
        s->holds_n++;
    }
    /* This replica has encoded the items, so no key is left out. */
    CHECK(!r.failed);
    abd_stage_enter(s, STAGE_UNDECIDED);
    return OK;
}

void abd_stage_release(struct abd *a, struct abd_stage *s)
{
    struct store_holders *holders = a->once.stages.holders;

    if (s->holds_n != 0) {
        holders->n--;
        holders->result_bytes -= s->op->vote.value_len;
        holders->wakeups += s->has_waiters;
        CHECK(holders->n != 0 || holders->result_bytes == 0);
    }
    while (s->holds_n != 0) {
        store_release(a->store, &s->holds[--s->holds_n]);
    }
}

void abd_stage_close(struct abd *a, struct abd_stage *s)
{
    abd_stage_release(a, s);
    if (s->link.at == NULL) {
        return;
    }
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
    heap_free(a->heap, op->stage, op->stage->bytes);
    op->stage = NULL;
}

struct abd_stage *abd_stage_find(const struct abd *a, const struct write_name *name)
{
    struct abd_stage_link *l = a->once.stages.oldest;

    while (l != NULL && !is_same_write(&((struct abd_stage *)l)->op->name, name)) {
        l = l->next;
    }
    return (struct abd_stage *)l;
}

/* ---- while only two voters are left (STG-20) ---- */

static bool has_two_voters(const struct abd *a)
{
    return abd_set_n(a->quorum.voters) == 2 && !abd_has_plant(a, ABD_PLANT_STAGE_BLOCKS_SUCCESSOR);
}

/* Each of two voters is in every majority. The next voter copies from both, and its copy begins
 * after a stage that is older than this set of voters. */
bool abd_stage_is_durable(const struct abd *a, const struct abd_stage *s)
{
    CHECK(s->state == STAGE_DECIDED && (a->quorum.voters & a->self_bit) != 0);
    CHECK(s->voters_n != 0 || s->epoch != a->config.epoch);
    return abd_is_quorum(a->quorum, s->op->vote.holders | a->self_bit) ||
           (has_two_voters(a) && s->voters_n == 0) ||
           abd_has_plant(a, ABD_PLANT_STAGE_APPLIES_ALONE);
}

/* Whether a majority of the two voters and the copier will have the commit after the copy. */
static bool allows_copy(const struct abd *a, const struct abd_stage *s, uint8_t copier)
{
    if (!has_two_voters(a) || s->op->stale) {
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
    return a->once.stages.oldest != NULL;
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
    return a->once.stages.has_lost_one;
}

/* NULL: it holds nothing any more. */
static struct abd_stage *stage_of(const struct abd *a, uint64_t number)
{
    const struct abd_op *op = &a->ops[number % OPS_MAX];
    struct abd_stage *s = op->phase == ABD_PHASE_FREE ? NULL : op->stage;

    return s != NULL && s->number == number && s->holds_n != 0 ? s : NULL;
}

bool abd_stage_await(struct abd *a, uint64_t number)
{
    struct abd_stage *s = stage_of(a, number);

    if (s != NULL) {
        s->has_waiters = true;
    }
    return s != NULL;
}

/* Commits that only read a key share it, but a later one does not pass a writer that waits. */
uint64_t abd_commit_blocker(const struct abd *a, struct bytes items)
{
    struct reader r = {.rest = items};
    struct commit_item m;

    while (commit_item_next(&r, &m)) {
        const uint64_t holder = store_holder(a->store, m.key, true);
        const struct abd_stage *s = holder == 0 ? NULL : stage_of(a, holder);

        if (s != NULL && (commit_item_has(&m, COMMIT_WRITES) || s->has_waiters ||
                          store_holder(a->store, m.key, false) != 0)) {
            return holder;
        }
    }
    return 0;
}

/* STG-6: homes that waited for each other in a circle would never end. */
uint64_t abd_stage_ask_blocker(const struct abd *a, uint8_t peer, const struct peer_ask *ask)
{
    struct reader r = {.rest = ask->value};
    const struct write_name name = commit_name_get(&r);
    const uint64_t holder = abd_commit_blocker(a, r.rest);
    const struct abd_stage *s = holder == 0 ? NULL : stage_of(a, holder);

    if (s != NULL && is_named(&name) && s->role == STAGE_HOME && peer > a->config.self) {
        return 0;
    }
    return holder;
}
