// SPDX-License-Identifier: Apache-2.0
#include "sim/faults/returns.h"

#include "common/check.h"
#include "sim/faults/faults.h"
#include "sim/faults/rekeys.h"
#include "sim/faults/splits.h"
#include "sim/grow.h"
#include "sim/reach/points.h"
#include "sim/replicas.h"
#include "trusted/replica/replica_cache.h"

#include <stdlib.h>

static const uint64_t ms = UINT64_C(1000000);
/* The keeper hears a member several times in this time. */
static const uint64_t QUIET_NS = UINT64_C(700000000);

/* Hosts: one's disk is copied now and then, and in some runs one hears of no marks. */
enum { COPIED, DEAF, WITNESS };

struct report {
    uint64_t mark, ended;
    struct marks seen;
    bool has_one_key;
    uint64_t key_number;
};

static struct returns *returns_of(const struct run *r)
{
    return &replicas_of(r)->keeper.returns;
}

/* ---- the keeper ---- */

void returns_store(struct run *r)
{
    struct returns *t = returns_of(r);
    const struct marks marks = t->stored.marks;
    struct ledger *l = &t->ledger;

    ledger_forget_former(l, &replicas_of(r)->keeper.reg);
    l->has_changed = l->has_new_marks = false;
    t->stored = *l;
    /* The CAS stores marks with the register too; the ledger must not count on that. */
    t->stored.marks = marks;
}

/* What the CAS does before it answers a member. */
static void store_news(struct run *r)
{
    struct returns *t = returns_of(r);

    if (t->ledger.has_new_marks) {
        t->stored.marks = t->ledger.marks;
        t->ledger.has_new_marks = false;
    }
    if (t->ledger.has_changed) {
        returns_store(r);
    }
}

void returns_come_back(struct run *r)
{
    struct returns *t = returns_of(r);

    t->ledger = t->stored;
    t->ledger.is_waiting = false;
    for (struct ledger_disk *d = t->ledger.disk; d < t->ledger.disk + t->ledger.disks_n; d++) {
        d->is_loaded = d->is_refused = false;
    }
    for (unsigned h = 0; h < NODES_MAX; h++) {
        t->host[h].heard_ns = 0;
    }
}

static void take_view(const struct run *r, struct ledger_view *ret)
{
    const struct returns *t = returns_of(r);

    *ret = (struct ledger_view){.now_ms = r->world.now_ns / ms,
                                .absent_ms = r->seed % 3 * 20,
                                .busy_ms = r->seed % 4 * 100,
                                .flush_ms = r->swarm.flush_ns != 0};
    for (const struct returns_host *h = t->host; h < t->host + NODES_MAX; h++) {
        bool is_heard = h->heard_ns != 0 && r->world.now_ns < h->heard_ns + QUIET_NS;
        bool is_starting =
            h->heard_ns == 0 && process_find(replicas_of(r), h->incarnation) != NOBODY;

        ret->member[ret->members_n++] =
            (struct ledger_member){.incarnation = h->incarnation,
                                   .lacks_space = disks_stop_copy(r, h->incarnation),
                                   .is_ready = is_heard,
                                   .is_quiet = !is_heard && !is_starting};
    }
}

/* DUR-6, DUR-14. `was` is the last configuration of the return. */
static void judge_end(struct run *r, const struct cluster *was, bool has_lost_old)
{
    const struct cluster *now = register_latest(&replicas_of(r)->keeper.reg);
    struct returns *t = returns_of(r);
    bool any_cut = false, all_cut = true, has_risen = now->data_since == now->epoch;

    for (uint32_t i = 0; i < was->members_n; i++) {
        const struct cluster_member *m = &was->members[i];
        struct returns_host *h = &t->host[registrar_host(m->node)];
        bool is_heir = (was->returning.heirs >> i & 1) != 0;

        if (m->incarnation != now->members[i].incarnation || h->incarnation != m->incarnation) {
            h->is_left_out |= (cluster_voters(was) >> i & 1) != 0;
            continue;
        }
        if (is_heir && h->ended < marks_get(&t->answered, m->node)) {
            run_fault(r, VERDICT_WRONG, "node %u serves from an old disk", m->node);
        }
        if (is_heir && t->hidden.node == m->node && t->hidden.served_epoch == 0) {
            t->hidden.served_epoch = now->epoch;
            h->is_bad = false;
        }
        any_cut |= is_heir && h->was_cut;
        all_cut &= is_heir && h->was_cut;
        h->was_cut = true;
    }
    if (!has_lost_old && has_risen && (r->swarm.flush_ns == 0 || !any_cut)) {
        run_fault(r, VERDICT_WRONG, "the generation has risen although no write can be lost");
    }
    if (!has_risen && r->swarm.flush_ns != 0 && all_cut) {
        run_fault(r, VERDICT_WRONG,
                  "a cut may have taken writes, and the generation has not risen");
    }
    reach_mark("return from disks");
    t->spans = grow(t->spans, t->spans_n, &t->spans_cap, sizeof(*t->spans));
    t->spans[t->spans_n++] = (struct returns_span){
        r->world.now_ns, splits_widen(r, was->returning.groups, was->groups_n)};
}

bool returns_step(struct run *r)
{
    struct config_register *reg = &replicas_of(r)->keeper.reg;
    struct returns *t = returns_of(r);
    uint64_t version = reg->version;
    struct ledger_events events;
    struct ledger_view view;

    if (!r->swarm.durable) {
        return false;
    }
    take_view(r, &view);
    t->ledger.plants = t->stored.plants = r->plants;
    events = ledger_step(&t->ledger, reg, &view);
    if (events.has_lost_old && t->hidden.node == 0) {
        run_fault(r, VERDICT_WRONG, "a loss is reported although no disk was old");
    }
    t->ended_epoch = events.has_ended ? register_latest(reg)->epoch : t->ended_epoch;
    t->has_lost_old = events.has_ended ? events.has_lost_old : t->has_lost_old;
    return reg->version != version;
}

void returns_published(struct run *r, uint64_t epoch)
{
    const struct returns *t = returns_of(r);

    if (epoch == t->ended_epoch && registrar_config(r, epoch - 1)->returning.heirs != 0 &&
        registrar_config(r, epoch)->returning.heirs == 0) {
        judge_end(r, registrar_config(r, epoch - 1), t->has_lost_old);
    }
}

bool returns_may_start(const struct run *r, const struct cluster_member *m)
{
    return !r->swarm.durable ||
           (!register_is_lost(&replicas_of(r)->keeper.reg, m->incarnation) &&
            (r->healed ||
             r->world.now_ns >= returns_of(r)->host[registrar_host(m->node)].late_until_ns));
}

static void show_marks(struct run *r, const struct marks *seen)
{
    struct returns *t = returns_of(r);

    t->hidden.was_shown |= t->hidden.node != 0 && marks_get(seen, t->hidden.node) == t->hidden.mark;
    ledger_take_marks(&t->ledger, seen);
}

void returns_hear(struct run *r, uint32_t incarnation, const void *report)
{
    struct returns *t = returns_of(r);
    struct ledger_disk *d = ledger_find(&t->ledger, incarnation);
    const struct report *m = report;
    struct returns_host *h;

    if (m == NULL || d == NULL || d->is_refused) {
        return;
    }
    h = &t->host[registrar_host(d->node)];
    ledger_hear(&t->ledger, d, m->mark, m->ended);
    if (!d->is_inherited) {
        ledger_hear_kept(&t->ledger, d->node, ledger_to_keep(&t->ledger, d->node));
    }
    if (r->swarm.rotates_keys) {
        rekeys_hear(r, d, m->has_one_key, m->key_number);
    }
    show_marks(r, &m->seen);
    store_news(r);
    (void)marks_raise(&t->answered, d->node, m->mark);
    if (h->incarnation != incarnation) {
        return;
    }
    h->heard_ns = r->world.now_ns;
    rekeys_hand_out(r, d, h);
    if (process_find(replicas_of(r), incarnation) != NOBODY &&
        (h != &t->host[DEAF] || r->seed % 2 == 0)) {
        (void)marks_merge(&h->seen, &t->ledger.marks);
    }
}

/* ---- processes ---- */

static bool is_closed(const struct run *r, const struct end *e)
{
    return (registrar_config(r, e->epoch)->returning.heirs >> e->self & 1) != 0;
}

static void write_mark(struct run *r, const struct end *e, uint64_t mark)
{
    for (uint32_t s = 0; s < e->threads; s++) {
        replica_disk_mark(shards_at(e, s), mark);
    }
    power_flush(r, (uint8_t)(e - replicas_of(r)->ends));
}

static void copy_disk(struct power_disk *to, const struct power_disk *from)
{
    for (unsigned i = 0; i < POWER_SHARDS * JOURNAL_FILES; i++) {
        const struct power_file *f = &from->journal[i / JOURNAL_FILES].file[i % JOURNAL_FILES];
        struct power_file *copy = &to->journal[i / JOURNAL_FILES].file[i % JOURNAL_FILES];

        free(copy->p);
        *copy = (struct power_file){malloc(f->flushed + 1), f->flushed, f->flushed, f->flushed + 1};
        CHECK(copy->p != NULL);
        if (f->flushed != 0) {
            memcpy(copy->p, f->p, f->flushed);
        }
    }
}

static bool has_old_disk(const struct run *r)
{
    return r->swarm.late_ns != 0 || r->swarm.restarts_alone;
}

void *returns_report(struct run *r, uint8_t process)
{
    struct replicas *c = replicas_of(r);
    const struct end *e = &c->ends[process];
    struct returns *t = returns_of(r);
    struct returns_host *h = &t->host[e->host];
    bool has_news = !h->has_marked;
    struct report *m;

    if (!r->swarm.durable) {
        return NULL;
    }
    for (uint32_t s = 0; s < e->threads; s++) {
        has_news |= replica_disk_has_news(shards_at(e, s));
    }
    if (has_news && !is_closed(r, e)) {
        write_mark(r, e, ++h->mark);
        h->has_marked = true;
        if (has_old_disk(r) && e->host == COPIED && !r->healed &&
            prng_chance(&r->faults, 1, r->swarm.restarts_alone ? 6 : 3)) {
            copy_disk(&t->copy, &c->disks[e->host]);
            t->copy_of = *h;
        }
    }
    m = malloc(sizeof(*m));
    CHECK(m != NULL);
    *m = (struct report){h->has_marked ? h->mark : 0, h->ended, h->seen, rekeys_has_one_key(e),
                         h->key_number};
    return m;
}

void returns_join(struct run *r, uint8_t process, struct replica_disk_config *c)
{
    const struct end *e = &replicas_of(r)->ends[process];
    const struct cluster_member m = {.node = registrar_node(e->host),
                                     .incarnation = e->incarnation};
    struct returns *t = returns_of(r);
    struct returns_host *h = &t->host[e->host];
    const struct ledger_disk *d = ledger_find(&t->ledger, e->incarnation);

    show_marks(r, &h->seen);
    if (d == NULL) {
        d = ledger_add(&t->ledger, &replicas_of(r)->keeper.reg, &m, r->swarm.flush_ns != 0);
    }
    store_news(r);
    c->is_inherited = d->is_inherited;
    c->journal.keys = rekeys_for_journal(&d->keys);
    h->key_number = d->keys.present.number;
    h->inherited_number = d->is_inherited ? h->key_number : 0;
    c->mark_least = marks_get(&t->ledger.marks, m.node);
    if (!d->is_inherited && h->is_left_out && t->hidden.served_epoch != 0 &&
        t->hidden.witness == e->host && marks_get(&h->seen, t->hidden.node) == t->hidden.mark &&
        !t->hidden.has_new_journal && ledger_to_keep(&t->ledger, m.node) == 0) {
        run_fault(r, VERDICT_WRONG, "node %u erases a journal that may know more than the others",
                  m.node);
    }
    if (!d->is_inherited) {
        t->hidden.has_new_journal |= t->hidden.served_epoch != 0 && t->hidden.witness == e->host;
        h->is_bad = h->is_left_out = false;
        h->was_cut = true;
        t->copy_of.incarnation = e->host == COPIED ? 0 : t->copy_of.incarnation;
        t->hidden.node =
            t->hidden.node == m.node && t->hidden.served_epoch == 0 ? 0 : t->hidden.node;
    }
    h->incarnation = e->incarnation;
    h->mark = mark_first(e->incarnation);
    h->has_marked = false;
    h->heard_ns = 0;
}

/* Simulated disks begin with one key, so any of them opens. That is more than a host can forge. */
void returns_load_cache(struct run *r, uint8_t process, const struct replica_disk_config *c)
{
    struct replicas *all = replicas_of(r);
    const struct end *e = &all->ends[process];
    struct replica_disk_config former = *c;
    struct returns *t = returns_of(r);
    struct power_disk *disk = &all->disks[e->host];
    const struct ledger_cache *cache = ledger_find_cache(&t->ledger, registrar_node(e->host));
    struct power_journal journal;

    if (c->is_inherited || cache == NULL) {
        return;
    }
    former.journal.keys = rekeys_for_journal(&cache->keys);
    if ((r->seed + e->incarnation) % 2 == 0) {
        disk = has_old_disk(r) ? &t->copy : &all->disks[(e->host + 1) % all->hosts_n];
    }
    if (r->swarm.splits_shards && disk->journal[c->journal.shard].file[0].n == 0 &&
        disk->journal[c->journal.shard].file[1].n == 0) {
        former.journal.shard = 0; /* GROW-21: the disk is from before the split. */
    }
    journal = disk->journal[former.journal.shard]; /* Its own process may have calls under way. */
    former.journal.disk = power_calls(&journal);
    (void)replica_cache_load(shards_at(e, c->journal.shard), &former);
}

bool returns_loaded(struct run *r, uint8_t process, enum err err)
{
    const struct end *e = &replicas_of(r)->ends[process];
    struct returns *t = returns_of(r);
    struct returns_host *h = &t->host[e->host];

    if (err != OK) {
        if (!h->is_bad) {
            run_fault(r, VERDICT_WRONG, "an honest disk was refused: %s", err_text(err));
        }
        ledger_find(&t->ledger, e->incarnation)->is_refused = true;
        return false;
    }
    h->ended = UINT64_MAX;
    for (uint32_t s = 0; s < e->threads; s++) {
        uint64_t mark = replica_disk_last_mark(shards_at(e, s));

        h->ended = mark < h->ended ? mark : h->ended;
    }
    return true;
}

/* ---- faults ---- */

static bool may_spoil(const struct run *r, uint8_t host)
{
    const struct replicas *c = replicas_of(r);

    for (unsigned h = 0; h < NODES_MAX; h++) {
        if (c->keeper.returns.host[h].is_bad) {
            return false;
        }
    }
    return c->runs[host] != NOBODY && members_may_lose(r, c->ends[c->runs[host]].incarnation);
}

static void delay(struct run *r, uint8_t host)
{
    uint64_t most_ns = prng_chance(&r->faults, 1, 8) ? r->swarm.late_ns : 32 * r->swarm.think_ns;

    returns_of(r)->host[host].late_until_ns = r->world.now_ns + prng_below(&r->faults, most_ns);
}

/* The host's last mark reaches one peer and not the keeper, and its disk then loses that mark. No
 * write is lost with it, so the history can still be judged. The judge needs a return that ends,
 * which level 1 lacks. */
static void hide_mark(struct run *r, uint8_t host)
{
    struct replicas *c = replicas_of(r);
    struct returns *t = returns_of(r);
    uint8_t witness = (uint8_t)((host + 1) % c->hosts_n);
    struct returns_host *h = &t->host[host];

    if (t->hidden.node != 0 || !h->has_marked || c->runs[witness] == NOBODY) {
        return;
    }
    t->hidden =
        (struct returns_hidden){registrar_node(host), witness, h->mark + 1, 0, false, false};
    (void)marks_raise(&t->host[witness].seen, t->hidden.node, t->hidden.mark);
    h->is_bad = true;
    delay(r, witness);
}

static void stop_in_order(struct run *r)
{
    struct replicas *c = replicas_of(r);

    for (uint8_t host = 0; host < c->hosts_n; host++) {
        const struct end *e = &c->ends[c->runs[host] == NOBODY ? 0 : c->runs[host]];

        if (c->runs[host] != NOBODY && !is_closed(r, e)) {
            power_flush(r, c->runs[host]);
            write_mark(r, e, mark_final(e->incarnation));
            c->keeper.returns.host[host].was_cut = false;
        }
    }
}

bool returns_prepare_cut(struct run *r, uint8_t host)
{
    struct returns *t = returns_of(r);

    if (r->swarm.late_ns == 0 || t->is_prepared || prng_chance(&r->faults, 1, 2)) {
        return false;
    }
    for (uint8_t from = 0; from < r->swarm.hosts_n; from++) {
        for (uint8_t to = 0; to < r->swarm.hosts_n; to++) {
            faults_set_blocked(r, from, to, to != host);
        }
    }
    t->is_prepared = true;
    t->receiver = host;
    return true;
}

void returns_before_cut(struct run *r, uint8_t host, bool spares_one)
{
    struct returns *t = returns_of(r);
    uint64_t draw = prng_below(&r->faults, r->swarm.late_ns == 0 ? 4 : 8);

    t->emptied = t->set_back = NOBODY;
    if (spares_one) {
        return;
    }
    if (r->swarm.ambush_chance != 0 && prng_chance(&r->faults, 1, 2)) {
        draw = 0; /* Only one disk may have a staged commit as applied. */
    }
    if (draw == 0 && may_spoil(r, host)) {
        t->emptied = host;
    } else if (draw == 4) {
        stop_in_order(r);
    } else if (draw == 5 && may_spoil(r, host)) {
        hide_mark(r, host);
    } else if (draw >= 6 && t->copy_of.incarnation != 0 && may_spoil(r, COPIED) &&
               t->copy_of.mark < marks_get(&t->answered, registrar_node(COPIED))) {
        t->set_back = COPIED;
    }
}

void returns_after_cut(struct run *r)
{
    struct replicas *c = replicas_of(r);
    struct returns *t = returns_of(r);

    if (t->emptied != NOBODY) {
        copy_disk(&c->disks[t->emptied], &(struct power_disk){0});
        t->host[t->emptied].is_bad = true;
    }
    if (t->set_back != NOBODY) {
        copy_disk(&c->disks[t->set_back], &t->copy);
        t->host[t->set_back].seen = t->copy_of.seen;
        t->host[t->set_back].is_bad = true;
    }
    if (r->swarm.late_ns == 0) {
        return;
    }
    for (uint8_t i = 0; t->is_prepared && i < c->hosts_n * c->hosts_n; i++) {
        faults_set_blocked(r, i / c->hosts_n, i % c->hosts_n, false);
    }
    if (t->set_back != NOBODY) { /* The node that knows better is late. */
        delay(r, WITNESS);
    } else if (prng_chance(&r->faults, 1, 2)) {
        delay(r, t->is_prepared ? t->receiver : (uint8_t)prng_below(&r->faults, c->hosts_n));
    }
    if (prng_chance(&r->faults, 1, 2)) { /* The keeper's power fails too. */
        registrar_leave(r, 1 + prng_below(&r->faults, 20 * ms));
    }
    t->is_prepared = false;
}

void returns_close(struct run *r)
{
    struct returns *t = returns_of(r);

    for (unsigned i = 0; i < POWER_SHARDS * JOURNAL_FILES; i++) {
        free(t->copy.journal[i / JOURNAL_FILES].file[i % JOURNAL_FILES].p);
    }
    free(t->spans);
}

/* ---- the verdict ---- */

static bool is_read(const struct history_op *o)
{
    return o->op == CLIENT_GET && o->returned && (o->status == OK || o->status == ERR_NOT_FOUND);
}

/* When the first return ended that paused the key's group after this time; UINT64_MAX: none. */
static uint64_t next_return_ns(const struct run *r, uint32_t key, uint64_t after_ns)
{
    const struct returns *t = returns_of(r);

    for (const struct returns_span *s = t->spans; s < t->spans + t->spans_n; s++) {
        if (s->to_ns > after_ns && (s->groups >> run_key_group(r, key) & 1) != 0) {
            return s->to_ns;
        }
    }
    return UINT64_MAX;
}

/* DUR-10, DUR-11: a write from before a return that one read misses after it is seen by no later
 * one. */
static void judge_read(struct run *r, size_t i)
{
    const struct history_op *o = &r->history.ops[i], *write = &r->history.ops[o->read - 1];
    uint64_t end_ns = next_return_ns(r, o->key, write->ret_at_ns);

    for (size_t k = o->read; k < i && write->returned; k++) {
        const struct history_op *p = &r->history.ops[k];

        if (p->key == o->key && is_read(p) && p->read != o->read && p->ret < o->call &&
            p->call_at_ns > end_ns) {
            run_fault(
                r, VERDICT_WRONG,
                "#%zu took effect after a return from disks: #%zu misses it, and #%zu reads it",
                (size_t)o->read, k + 1, i + 1);
        }
    }
}

void returns_judge(struct run *r)
{
    const struct returns *t = returns_of(r);
    const struct cluster *latest = register_latest(&replicas_of(r)->keeper.reg);

    if (t->hidden.node != 0 && t->hidden.served_epoch != 0 && t->hidden.was_shown &&
        latest->data_since < t->hidden.served_epoch) {
        run_fault(r, VERDICT_WRONG, "node %u has served from an old disk, and nobody is told",
                  t->hidden.node);
    }
    for (size_t i = 0;
         i < r->history.n && r->swarm.all_named && r->swarm.flush_ns == 0 && t->spans_n != 0; i++) {
        const struct history_op *o = &r->history.ops[i];

        if (is_read(o) && o->status == OK && o->flavour == HISTORY_REGISTER && !o->in_batch &&
            o->read - 1 < i) {
            judge_read(r, i);
        }
    }
}
