// SPDX-License-Identifier: Apache-2.0
/* Decides the steps of a return from disks (DUR-7, DUR-10 to DUR-14). */
#include "trusted/membership/ledger.h"
#include "trusted/membership/register_internal.h"

/* One step's view of the current configuration. The sets are places. */
struct step {
    struct ledger *l;
    struct config_register *r;
    const struct ledger_view *v;
    struct ledger_disk *disk[CLUSTER_MAX]; /* NULL: it has none */
    uint32_t alive;                        /* not lost */
    uint32_t usable, closed, ready, busy, unreachable;
    uint32_t stuck; /* These cannot finish their copies (SPC-10). */
    struct ledger_events events;
};

static const struct ledger_member *find_member(const struct ledger_view *v, uint32_t incarnation)
{
    for (uint32_t i = 0; i < v->members_n; i++) {
        if (v->member[i].incarnation == incarnation) {
            return &v->member[i];
        }
    }
    return NULL;
}

static bool is_absent(const struct ledger_disk *d, const struct ledger_view *v)
{
    return d->is_closed && find_member(v, d->incarnation) == NULL;
}

/* An heir that has not joined will never work under a former configuration (MEM-4). */
static void seal_absent(const struct step *s)
{
    for (const struct ledger_disk *d = s->l->disk; d < s->l->disk + s->l->disks_n; d++) {
        if (is_absent(d, s->v)) {
            register_on_installed(s->r, d->incarnation, s->r->next.epoch);
        }
    }
}

/* If the configuration names no heirs, one serves as soon as it has loaded, and cannot be
 * refused. */
static void judge_loaded(struct step *s)
{
    for (struct ledger_disk *d = s->l->disk; d < s->l->disk + s->l->disks_n; d++) {
        if (!d->is_closed || !d->is_loaded || d->is_refused) {
            continue;
        }
        if (register_latest(s->r)->returning.heirs == 0) {
            ledger_open(s->l, d);
        } else if (d->ended < marks_get(&s->l->marks, d->node)) {
            d->is_refused = true;
            s->events.old_node = d->node;
            register_on_lost(s->r, d->incarnation);
        }
    }
}

static void survey(struct step *s)
{
    const struct cluster *c = &s->r->current;

    for (uint32_t i = 0; i < c->members_n; i++) {
        const struct ledger_member *m = find_member(s->v, c->members[i].incarnation);
        struct ledger_disk *d = ledger_find(s->l, c->members[i].incarnation);
        bool is_closed = d != NULL && d->is_closed;
        uint32_t bit = register_bit(i);

        s->disk[i] = d;
        s->alive |= bit & ~s->r->lost;
        s->usable |= d != NULL && !d->is_refused ? bit : 0;
        s->closed |= is_closed ? bit : 0;
        s->ready |= m != NULL && m->is_ready && (!is_closed || d->is_loaded) ? bit & s->alive : 0;
        if (m != NULL && m->lacks_space && !planted(s->l->plants, LEDGER_PLANT_WAITS_FOR_FULL)) {
            s->stuck |= bit;
        }
        s->busy |= m != NULL && !m->is_quiet ? bit : 0;
        s->unreachable |= m != NULL && m->is_unreachable ? bit : 0;
    }
}

/* Whether one of these members is worth a longer wait. The bound keeps one slow disk from holding
 * the cluster down. */
static bool will_finish(const struct step *s, uint32_t places)
{
    const uint64_t until_ms = s->l->waiting_since_ms + s->v->advancing_ms;
    const struct cluster *c = &s->r->current;

    for (uint32_t i = 0; i < c->members_n; i++) {
        const struct ledger_member *m = find_member(s->v, c->members[i].incarnation);

        if ((places >> i & 1) != 0 && m != NULL && m->is_advancing &&
            s->v->now_ms + m->left_ms < until_ms) {
            return true;
        }
    }
    return false;
}

/* True once `present` are a majority of every group and have waited for the rest of `wanted`. */
static bool may_go_on(struct step *s, uint32_t present, uint32_t wanted)
{
    struct ledger *l = s->l;
    uint32_t missing = wanted & ~present;
    uint64_t timeout_ms = (missing & s->busy) != 0 ? s->v->busy_ms : s->v->absent_ms;

    if (!register_has_majorities(s->r, present)) {
        l->is_waiting = false;
        return false;
    }
    l->waiting_since_ms = l->is_waiting ? l->waiting_since_ms : s->v->now_ms;
    l->is_waiting = missing != 0 && (s->v->now_ms < l->waiting_since_ms + timeout_ms ||
                                     will_finish(s, missing & s->busy));
    return !l->is_waiting;
}

/* DUR-12: journals are kept unless those that were read are proven to be complete. */
static void leave_out(struct step *s, uint32_t places, bool keeps)
{
    s->events.has_ended = true;
    s->events.left_out = register_count(places & cluster_voters(&s->r->current));
    for (uint32_t i = 0; i < s->r->current.members_n; i++) {
        struct ledger_disk *d = ledger_find(s->l, s->r->current.members[i].incarnation);

        if (d != NULL && (places >> i & 1) != 0) {
            ledger_remove(s->l, d, keeps);
        }
    }
}

static void note_announced(struct step *s)
{
    struct ledger_losses *losses = &s->l->losses;

    s->events.has_lost_old = losses->is_unannounced;
    losses->old_disk_epoch =
        losses->is_unannounced ? register_latest(s->r)->epoch : losses->old_disk_epoch;
    losses->is_unannounced = false;
    s->l->has_changed = true;
}

/* DUR-11, DUR-14 */
static void end_return(struct step *s, uint32_t staying)
{
    uint32_t proven = staying & ~s->r->current.returning.heirs, synchronous = 0;
    bool is_cut;

    for (uint32_t i = 0; i < CLUSTER_MAX; i++) {
        struct ledger_disk *d = s->disk[i];

        if (((staying & s->closed) >> i & 1) != 0) {
            proven |= d->ended == mark_final(d->writer) ? register_bit(i) : 0;
            synchronous |= d->writer_ms == 0 ? register_bit(i) : 0;
            ledger_open(s->l, d);
        }
    }
    is_cut = !register_has_majorities(s->r, proven | synchronous) &&
             !planted(s->l->plants, LEDGER_PLANT_CUT_UNTOLD);
    if (planted(s->l->plants, LEDGER_PLANT_LATE_LOADS)) {
        staying |= s->alive & s->closed;
    }
    leave_out(s, ~staying, !register_has_majorities(s->r, proven));
    register_end_return(s->r, staying, is_cut || s->l->losses.is_unannounced);
    note_announced(s);
    if (is_cut) {
        s->l->losses.unflushed_epoch = register_latest(s->r)->epoch;
        s->events.has_lost_unflushed = true;
    }
}

/* DUR-10. False: nothing has changed. */
static bool advance_return(struct step *s)
{
    uint32_t sources = s->r->current.returning.sources;
    uint32_t done = register_reconciled(s->r) & s->ready, present = s->ready;
    uint32_t wanted = s->alive | (s->usable & cluster_voters(&s->r->current));

    if (register_has_majorities(s->r, done)) {
        if (!may_go_on(s, done, sources & s->alive)) {
            return false;
        }
        end_return(s, done);
        return true;
    }
    /* Sources only become fewer while they suffice, so a member that keeps failing cannot make the
     * others start over for ever. */
    if (register_has_majorities(s->r, s->ready & sources & ~s->stuck)) {
        present &= sources;
        wanted = sources & s->alive;
    }
    if (!may_go_on(s, present, wanted) || present == sources) {
        return false;
    }
    register_choose_sources(s->r, present);
    return true;
}

/* A configuration that names no heirs cannot pause anybody, so late ones are only given up. */
static bool give_up_late(struct step *s)
{
    const struct cluster *c = &s->r->current;
    uint32_t late = s->closed;

    if (late == 0 || planted(s->l->plants, LEDGER_PLANT_LATE_LOADS) ||
        !may_go_on(s, s->ready, late)) {
        return false;
    }
    for (uint32_t i = 0; i < c->members_n; i++) {
        if ((late >> i & 1) != 0) {
            register_on_lost(s->r, c->members[i].incarnation);
        }
    }
    leave_out(s, late, true);
    return true;
}

static bool name_heirs(struct step *s)
{
    const struct cluster_return *state = &s->r->current.returning;
    uint32_t heirs;

    /* A new heir makes the sources start over, so none is named while they are heard. */
    if (register_has_majorities(s->r, s->busy & state->sources & ~s->stuck)) {
        return false;
    }
    heirs = register_return(s->r, s->usable,
                            state->heirs != 0 ? UINT32_MAX : s->closed | s->unreachable);
    for (uint32_t i = 0; i < CLUSTER_MAX; i++) {
        struct ledger_disk *d = s->disk[i];

        if (d == NULL || (heirs >> i & 1) == 0) {
            continue;
        }
        if (!d->is_closed) {
            d->writer = d->incarnation;
            d->writer_ms = d->flush_ms;
        }
        d->incarnation = register_latest(s->r)->members[i].incarnation;
        d->flush_ms = s->v->flush_ms;
        d->is_inherited = d->is_closed = s->l->has_changed = true;
        d->keys.present.is_inherited = true;
        d->keys.former.is_inherited = d->keys.has_former;
        d->is_loaded = d->is_given_up = false;
    }
    s->events.heirs = register_count(heirs);
    return heirs != 0;
}

struct ledger_events ledger_step(struct ledger *l, struct config_register *r,
                                 const struct ledger_view *v)
{
    struct step s = {.l = l, .r = r, .v = v};
    bool is_returning;

    judge_loaded(&s);
    seal_absent(&s);
    if (r->phase != REGISTER_ACTIVE) {
        return s.events;
    }
    survey(&s);
    is_returning = r->current.returning.heirs != 0;
    if ((is_returning ? advance_return(&s) : give_up_late(&s)) || name_heirs(&s)) {
        seal_absent(&s);
    } else if (!is_returning && l->losses.is_unannounced) {
        register_announce_loss(r);
        note_announced(&s);
    }
    return s.events;
}

/* Places of `current`. A disk that an accepted loss has given up does not count. */
static uint32_t good_disks(struct ledger *l, const struct config_register *r)
{
    uint32_t places = 0;

    for (uint32_t i = 0; i < r->current.members_n; i++) {
        const struct ledger_disk *d = ledger_find(l, r->current.members[i].incarnation);

        /* While heirs are being handed out, the disks are already theirs. */
        if (d == NULL && r->phase == REGISTER_PENDING &&
            r->next.members[i].node == r->current.members[i].node) {
            d = ledger_find(l, r->next.members[i].incarnation);
            d = d != NULL && d->is_closed ? d : NULL;
        }
        places |= d != NULL && !d->is_refused && !d->is_given_up ? register_bit(i) : 0;
    }
    return places;
}

uint32_t ledger_groups_lost(struct ledger *l, const struct config_register *r)
{
    const uint32_t left = ~r->lost | good_disks(l, r);
    uint32_t n = 0;

    for (uint32_t g = 0; g < r->current.groups_n; g++) {
        const uint32_t voters = r->current.groups[g].voters;

        n += r->groups[g].forced || register_count(voters & left) < register_majority(voters);
    }
    return n;
}

uint32_t ledger_disks_needed(struct ledger *l, const struct config_register *r, uint32_t joined)
{
    uint32_t away = r->lost, needed = 0;

    for (uint32_t i = 0; i < r->current.members_n; i++) {
        const struct ledger_disk *d = ledger_find(l, r->current.members[i].incarnation);

        away |= d != NULL && d->is_closed ? register_bit(i) & ~joined : 0;
    }
    for (uint32_t g = 0; g < r->current.groups_n; g++) {
        const uint32_t voters = r->current.groups[g].voters;

        if (register_count(voters & ~away) < register_majority(voters)) {
            needed |= voters & away;
        }
    }
    return needed & good_disks(l, r);
}

void ledger_give_up(struct ledger *l, struct config_register *r, const struct ledger_view *v)
{
    for (struct ledger_disk *d = l->disk; d < l->disk + l->disks_n; d++) {
        if (is_absent(d, v)) {
            register_on_lost(r, d->incarnation);
        }
        d->is_given_up = register_is_lost(r, d->incarnation);
    }
}
