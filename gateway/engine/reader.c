// SPDX-License-Identifier: Apache-2.0
/*
 * GW-67: steps that only read need neither locks nor a transaction. Their batch reads one key by a
 * get, and several keys by one atomic read. If that attempt fails, the batch takes its locks and
 * goes on like any other.
 */
#include "client/near.h"
#include "common/arithmetic.h"
#include "common/reached.h"
#include "gateway/engine/admission.h"
#include "gateway/engine/internal.h"

/* The rest of the engine finds a copy's key at its lock, so it gets a private one. The key is
 * borrowed from the first step that names it. The hash is set only for a time to live. */
struct unlocked_copy {
    struct copy copy;
    struct lock lock;
};

/* What a batch has while it is without locks. It is one block of memory. */
struct reader_state {
    struct atomic_read read; /* first, so that the ask leads back to it */
    size_t size;
    uint32_t found_n;
    struct bytes *keys;
    struct unlocked_copy copies[]; /* in the order of the steps; the keys follow */
};

/* ---- gathering ---- */

/* A reader would only disturb a batch of this gateway that is about to change its key. */
static bool has_local_writer(const struct engine *e, struct bytes key)
{
    const struct lock *l = locks_find(&e->locks, key, siphash(e->secret, key));
    const struct copy *holder = l == NULL ? NULL : TAILQ_FIRST(&l->holders);
    const struct copy *waiter = l == NULL ? NULL : TAILQ_FIRST(&l->waiters);

    return (holder != NULL && holder->batch->writes && !copy_shares_key(holder)) ||
           (waiter != NULL && waiter->batch->writes);
}

/* Returns how many copies the steps need, or 0 if they need locks. Only neighbours share a copy,
 * because to read a key twice costs less than to search for repetitions. */
static size_t count_copies(const struct session *s, const struct sequence *q)
{
    const struct engine *e = s->engine;
    const struct call *c = TAILQ_FIRST(&s->ready);
    struct bytes last = {0};
    size_t n = 0;

    for (size_t i = 0; i < q->n; i++, c = TAILQ_NEXT(c, step_link)) {
        if (c->opens || (c->command->flags & COMMAND_BLOCKING) != 0) {
            return 0;
        }
        for (const struct key_use *u = c->uses; u < c->uses + c->uses_n; u++) {
            if (u->key.n - 1 >= KEY_MAX || u->need == NEED_NOTHING ||
                (e->locks.table.n > 0 && has_local_writer(e, u->key))) {
                return 0;
            }
            if (!is_same_key(u->key, last)) {
                n++;
                last = u->key;
            }
        }
    }
    return n > 1 && (!s->user->reads_atomically || n > ATOMIC_READ_KEYS_MAX) ? 0 : n;
}

/* Connections that read the same key at the same moment share one read of it. */
static struct batch *find_batch_of_key(const struct session *s, const struct sequence *q)
{
    const struct call *c = TAILQ_FIRST(&s->ready);
    struct batch *b = TAILQ_LAST(&s->engine->batches, batches);

    if (b == NULL || b->reader == NULL || b->copies_n != 1 || b->user != s->user || b->is_closed ||
        c->company != COMPANY_ANY || c->uses_n == 0 || b->steps_n + q->n > BATCH_COPIES_MAX ||
        !is_same_key(c->uses->key, b->copies->lock->key)) {
        return NULL;
    }
    return b;
}

/* NULL: out of memory. */
static struct batch *new_reader(const struct session *s, const struct sequence *q, size_t copies_n)
{
    const size_t size = sizeof(struct reader_state) +
                        copies_n * (sizeof(struct unlocked_copy) + sizeof(struct bytes));
    struct batch *b = batch_new(s, q);
    struct reader_state *r = b == NULL ? NULL : memory_take(&b->memory, size);

    if (r == NULL) {
        if (b != NULL) {
            TAILQ_REMOVE(&b->engine->batches, b, link);
            batch_free(b);
        }
        return NULL;
    }
    *r = (struct reader_state){.size = size, .keys = (struct bytes *)(r->copies + copies_n)};
    b->reader = r;
    return b;
}

static void add_use(struct batch *b, struct key_use *u)
{
    if (b->copies == NULL || !is_same_key(u->key, b->copies->lock->key)) {
        struct unlocked_copy *k = &b->reader->copies[b->copies_n];

        b->reader->keys[b->copies_n] = u->key;
        k->lock = (struct lock){.key = u->key};
        batch_init_copy(b, &k->copy, &k->lock);
    }
    if ((u->need & NEED_TTL) != 0) {
        b->copies->lock->node.hash = siphash(b->engine->secret, u->key);
    }
    b->copies->need |= u->need;
    u->cell = &b->copies->cell;
}

bool reader_add(struct session *s, const struct sequence *q)
{
    const size_t copies_n = s->is_remote ? 0 : count_copies(s, q);
    struct batch *b = copies_n == 1 ? find_batch_of_key(s, q) : NULL;

    if (b == NULL && (copies_n == 0 || (b = new_reader(s, q, copies_n)) == NULL)) {
        return false;
    }
    b->spans_parts |= q->spans_parts;
    for (size_t i = 0; i < q->n; i++) {
        struct call *c = TAILQ_FIRST(&s->ready);

        pipeline_take(c, CALL_BATCHED);
        for (struct key_use *u = c->uses; u < c->uses + c->uses_n; u++) {
            add_use(b, u);
        }
        batch_append_step(b, c, batch_purpose_of(c, q));
    }
    CHECK(b->copies_n == copies_n);
    return true;
}

static void drop_copies_after(struct batch *b, const struct copy *last_kept)
{
    for (; b->copies != last_kept; b->copies = b->copies->next) {
        cell_fini(&b->copies->cell);
        b->copies_n--;
    }
}

void reader_free(struct batch *b)
{
    drop_copies_after(b, NULL);
    if (b->loan.read != NULL) {
        b->engine->borrowed_bytes -= b->loan.bytes;
        b->loan.end(b->user, b->loan.read);
        b->loan.read = NULL;
    }
    memory_give(&b->memory, b->reader, b->reader->size);
    b->reader = NULL;
}

/* A reader changes no value, so it needs no copy. A loan keeps values in the client's heap even if
 * they leave its cache, and a slow connection may make it last. */
bool ask_offer_loan(struct ask *a, const struct loan *loan)
{
    enum { BORROWED_MAX = 32 << 20 };
    struct batch *b = a->call == NULL ? a->batch : NULL;

    if (b == NULL || b->reader == NULL || b->state != BATCH_READING ||
        (b->copies_n > 1 && a->kind != ASK_ATOMIC_READ) ||
        b->engine->borrowed_bytes + loan->bytes >
            lesser(BORROWED_MAX, b->engine->memory_max / ENGINE_ROOT_CACHE_SHARE)) {
        return false;
    }
    CHECK(b->loan.read == NULL);
    b->loan = *loan;
    b->engine->borrowed_bytes += loan->bytes;
    return true;
}

/* ---- the atomic read ---- */

static void on_found(void *read, const struct avo_result *result)
{
    struct reader_state *r = read;
    struct copy *k = &r->copies[r->found_n++].copy;

    batch_fail(k->batch, reads_accept(k, result));
}

/* The keys of a step are read in their order, so its last one tells whether it has all. A key of a
 * later instant than the others serves only steps that have no other key. */
static bool lacks_a_key(const struct reader_state *r, const struct call *c)
{
    const struct copy *last = c->uses_n == 0 ? NULL : copy_of(c->uses[c->uses_n - 1].cell);

    return last != NULL && (last->state == COPY_READING ||
                            (r->read.ends_later && last == &r->copies[r->found_n - 1].copy &&
                             c->uses->cell != &last->cell));
}

/* The read has ended at a key that was being written, or that needs a coordinator. The steps from
 * there on return to their connection, and start again behind the others. */
static void put_back_unread_steps(struct batch *b)
{
    struct steps unread = TAILQ_HEAD_INITIALIZER(unread);
    const struct copy *last_used = NULL;
    struct call *c = TAILQ_FIRST(&b->steps), *next;

    for (; c != NULL && !lacks_a_key(b->reader, c); c = TAILQ_NEXT(c, step_link)) {
        last_used = c->uses_n > 0 ? copy_of(c->uses[c->uses_n - 1].cell) : last_used;
    }
    if (last_used == NULL) {
        batch_interrupt(b);
    }
    if (last_used == NULL || c == NULL) {
        return;
    }
    for (; c != NULL; c = next) {
        next = TAILQ_NEXT(c, step_link);
        TAILQ_REMOVE(&b->steps, c, step_link);
        TAILQ_INSERT_TAIL(&unread, c, step_link);
        b->steps_n--;
    }
    drop_copies_after(b, last_used);
    pipeline_split(&unread);
}

static void on_read_ended(struct ask *a, const struct avo_result *result)
{
    struct batch *b = a->batch;

    batch_fail(b, result->status == AVO_CONFLICT ? AVO_OK : result->status);
    if (result->status == AVO_OK) {
        batch_note_bytes(b, b->attempt.bytes_read);
    }
    if ((b->reader->found_n < b->copies_n || b->reader->read.ends_later) && !batch_has_failed(b)) {
        put_back_unread_steps(b);
    }
    batch_note_answer(b, AVO_OK);
}

void reader_ask(struct batch *b)
{
    struct atomic_read *read = &b->reader->read;
    unsigned need = NEED_NOTHING;

    CHECK(!b->writes && b->reader->found_n == 0 && b->copies_n <= ATOMIC_READ_KEYS_MAX);
    for (struct copy *k = b->copies; k != NULL; k = k->next) {
        k->state = COPY_READING;
        need |= k->need;
    }
    read->keys = b->reader->keys;
    read->n = (uint32_t)b->copies_n;
    read->found = on_found;
    read->ask.done = on_read_ended;
    read->ask.request.op = AVO_GET;
    read->ask.request.flags = ((need & NEED_VALUE) == 0 ? AVO_NO_VALUE : 0U) |
                              ((need & NEED_TTL) != 0 ? AVO_RETURN_TTL : 0U) |
                              (b->txn.is_plain ? 0U : CLIENT_READ_FLUSHED); /* STG-30 */
    batch_send(b, &read->ask, ASK_ATOMIC_READ, NULL);
}
