// SPDX-License-Identifier: Apache-2.0
/*
 * A shard reserves space for its journal to grow and for its next snapshot (SPC-1). The *margin* is
 * what is left beyond both, and is measured in units that grow with the data.
 *
 *   below 4 units   a snapshot is taken early, if it gives space back (SPC-2)
 *   below 3         clients may only read and delete (SPC-3)
 *   below 2         the journal's two files share their margins equally (SPC-1)
 *   below 1         only deletions are stored, whoever sends them (SPC-5)
 */
#include "trusted/replica/replica_space.h"
#include "trusted/wire/deadline_index.h"
#include "trusted/wire/key_space.h"

#include "trusted/abd/abd_stages.h"
#include "trusted/replica/replica_disk_internal.h"
#include "trusted/wire/batch_wire.h"

enum {
    UNITS_WANTED = 4,
    UNITS_FULL = 3,
    UNITS_SHARED = 2,
    DATA_PER_UNIT = 16,
    ENTRY_BYTES = 40,    /* An entry of a snapshot takes at most this beside its key and value. */
    CHECKS_PER_UNIT = 8, /* The margin is computed again so often while one unit is written. */
    NOTICES_MISSED = 5,  /* A member counts as full until so many of its notices have not come. */
};

static const uint64_t CHECK_NS = UINT64_C(200000000);
static const uint64_t RESERVED_MAX = UINT64_C(1) << 60; /* so that margins fit a signed number */

struct replica_space {
    struct replica_space_config config;
    uint64_t data_bytes; /* A snapshot would take at most this. */
    int64_t unit;
    int64_t journal_margin, snapshot_margin; /* of the file in use, and of the other */
    uint64_t written;                        /* since the margins were computed */
    uint64_t pending_bytes;                  /* of the writes that are coordinated here */
    uint64_t promised_bytes;                 /* to open stages, out of both margins (SPC-7) */
    uint64_t check_at_ns;
    uint64_t full_until_ns[CLUSTER_MAX];
    uint64_t up_until_ns[CLUSTER_MAX]; /* A member that is down may only be reconnecting. */
    uint64_t epoch;                    /* whose members those are */
    uint64_t refused;
    bool is_full;
};

/* ---- the margin (SPC-1) ---- */

static uint64_t data_bytes_of(const struct store *store)
{
    struct store_stats s;

    store_stats(store, &s);
    return s.key_bytes + s.value_bytes + s.txn_records * TXN_RECORD_LEN +
           (s.keys + s.tombstones + s.txn_records) * ENTRY_BYTES;
}

static uint64_t data_bytes(const struct replica *r)
{
    uint64_t sum = 0;

    for (uint32_t i = r->first_group; i < r->groups_end; i++) {
        sum += r->groups[i] == NULL ? 0 : data_bytes_of(r->groups[i]->store);
    }
    return sum;
}

static int64_t margin(const struct replica_space *s)
{
    return s->journal_margin < s->snapshot_margin ? s->journal_margin : s->snapshot_margin;
}

/* Returns what the file has beyond `needed`. */
static int64_t reserve(const struct replica_space *s, unsigned file, uint64_t needed, uint64_t more)
{
    uint64_t got = s->config.reserve(s->config.ctx, file, needed + more);

    return (int64_t)lesser(got, RESERVED_MAX) - (int64_t)needed;
}

static bool is_in_snapshot(const struct replica *r)
{
    return !r->disk->journal.next.has_snapshot || r->disk->is_truncating;
}

/* SYNC-7: the replica lacks the writes that it refused while its disk was full. */
static void catch_up(struct replica *r)
{
    for (uint32_t i = r->first_group; i < r->groups_end; i++) {
        if (r->groups[i] != NULL) {
            abd_sync_hurry(r->groups[i]->abd);
        }
    }
}

static void become_full(struct replica *r)
{
    if (!r->space->is_full) {
        r->space->is_full = true;
        r->space->check_at_ns = r->now_ns; /* The others are told at once. */
    }
}

/* The file that asked first may hold all of the disk's last space. Another program can take space
 * while it is transferred, so that is done only when the shard is about to stop storing. Returns
 * whether the margins must be computed again. */
static bool share_margins(const struct replica_space *s, unsigned journal_file)
{
    const int64_t mean = (s->journal_margin + s->snapshot_margin) / 2, gain = mean - margin(s);

    if (s->config.transfer == NULL || margin(s) >= UNITS_SHARED * s->unit || gain < s->unit / 4 ||
        mean < s->unit + (int64_t)s->promised_bytes) {
        return false;
    }
    s->config.transfer(s->config.ctx, s->journal_margin > mean ? journal_file : 1 - journal_file,
                       (uint64_t)gain);
    return true;
}

static void reserve_both(struct replica_space *s, unsigned file, uint64_t needed, uint64_t more)
{
    /* After a restart from the disk (DUR-30), the data is still to be written to the journal. */
    s->journal_margin = reserve(s, file, needed, more + greater(s->data_bytes, needed) - needed);
    s->snapshot_margin = reserve(s, 1 - file, s->data_bytes, more);
}

/* `coming` bytes are about to be written. */
static void check(struct replica *r, uint64_t coming)
{
    const struct replica_disk *d = r->disk;
    const struct store_holders *stages = store_holders(r->store);
    const unsigned file = d->journal.file;
    struct replica_space *s = r->space;
    uint64_t needed = d->journal.size[file] + d->journal.next.used, more;

    s->data_bytes = data_bytes(r);
    s->unit = (int64_t)(s->config.unit_bytes + s->data_bytes / DATA_PER_UNIT);
    s->written = 0;
    s->promised_bytes = STAGE_RECORDS_MAX * (stages->result_bytes + stages->n * JOURNAL_SECTOR);
    more = UNITS_WANTED * (uint64_t)s->unit + coming + s->promised_bytes;
    if (is_in_snapshot(r)) {
        needed += s->data_bytes > d->snapshot.bytes ? s->data_bytes - d->snapshot.bytes : 0;
        s->journal_margin = reserve(s, file, needed, more);
        /* The data must not outgrow the former file, in which the next snapshot will be. */
        s->snapshot_margin =
            reserve(s, 1 - file, s->data_bytes,
                    greater(s->data_bytes + more, d->journal.size[1 - file]) - s->data_bytes);
        /* The former file is about to go, so the disk may not be full after all. But that can take
         * long, and other coordinators must stop while a new time to live still fits. */
        if (margin(s) < s->unit + s->unit / 2) {
            become_full(r);
        }
        return;
    }
    reserve_both(s, file, needed, more);
    if (share_margins(s, file)) {
        reserve_both(s, file, needed, more);
    }
    if (margin(s) >= UNITS_FULL * s->unit + s->unit / 2) {
        if (s->is_full) {
            catch_up(r);
        }
        s->is_full = false;
    } else if (margin(s) < UNITS_FULL * s->unit && !replica_space_wants_snapshot(r)) {
        become_full(r);
    }
}

void replica_space_check(struct replica *r)
{
    if (r->space != NULL) {
        check(r, 0);
    }
}

/* ---- snapshots (SPC-2) ---- */

uint64_t replica_space_data_bytes(const struct replica *r)
{
    return r->space == NULL ? 0 : r->space->data_bytes;
}

bool replica_space_is_short(const struct replica *r)
{
    return r->space != NULL && margin(r->space) < UNITS_WANTED * r->space->unit;
}

/* Even the snapshot of an empty store takes space, and the journal continues behind it. */
bool replica_space_fits_snapshot(const struct replica *r)
{
    const struct replica_space *s = r->space;

    return s == NULL || s->snapshot_margin >= s->unit / 4 + (int64_t)s->promised_bytes;
}

bool replica_space_wants_snapshot(const struct replica *r)
{
    const struct replica_disk *d = r->disk;
    uint64_t kept;

    if (!replica_space_is_short(r) || !replica_space_fits_snapshot(r) ||
        planted(r->plants, REPLICA_PLANT_SPACE_NO_SNAPSHOT)) {
        return false;
    }
    kept = d->snapshot.bytes < r->space->data_bytes ? d->snapshot.bytes : r->space->data_bytes;
    return d->journal.size[d->journal.file] >= kept + (uint64_t)r->space->unit;
}

/* ---- what is stored (SPC-5) ---- */

static bool is_deleting_step(struct bytes value)
{
    struct txn_step step;

    txn_step_decode(value, &step);
    return step.kind != TXN_PLACE || (step.flags & TXN_DELETES) != 0;
}

/* A transaction needs its record and its intents to delete. */
static bool is_deletion(const struct store_write *w)
{
    if (w->form == VALUE_HEADED && value_is_intent(w->value.p)) {
        return is_deleting_step(
            (struct bytes){w->value.p + VALUE_HEAD_LEN, w->value.n - VALUE_HEAD_LEN});
    }
    return w->form == VALUE_TOMBSTONE || (txn_is_record_key(w->key) && !is_commit_key(w->key)) ||
           (w->value.n <= DEADLINE_ENTRY_MAX && key_space_has_markers(key_space_of(w->key)));
}

static bool may_store(void *replica, const struct store_write *w)
{
    struct replica *r = replica;
    struct replica_space *s = r->space;
    uint64_t n = w->key.n + w->value.n + JOURNAL_SECTOR; /* It may get a block of its own. */

    if (s->written + n >= (uint64_t)s->unit / CHECKS_PER_UNIT) {
        check(r, n);
    }
    s->written += n;
    n += s->promised_bytes;
    return margin(s) >= s->unit + (int64_t)n ||
           (is_deletion(w) && s->journal_margin >= s->unit / 4 + (int64_t)n) ||
           planted(r->plants, REPLICA_PLANT_SPACE_STORES_ALL);
}

/* ---- what the members know of each other (SPC-4) ---- */

static void note_members_up(struct replica *r, bool is_all)
{
    const uint32_t up = replica_members_up(r);

    for (uint8_t member = 0; member < r->members.members_n; member++) {
        if (is_all || (up >> member & 1) != 0) {
            r->space->up_until_ns[member] = r->now_ns + NOTICES_MISSED * CHECK_NS;
        }
    }
}

/* A configuration numbers its members anew, and ends all sessions between them. */
static void follow_epoch(struct replica *r)
{
    struct replica_space *s = r->space;

    if (s->epoch != r->members.epoch) {
        s->epoch = r->members.epoch;
        memset(s->full_until_ns, 0, sizeof(s->full_until_ns));
        note_members_up(r, true);
    }
}

static void tell_peers(struct replica *r, uint8_t shard)
{
    for (uint8_t member = 0; member < r->members.members_n; member++) {
        struct replica_errand *e = r->shards.peers[shard].member_up[member]
                                       ? replica_errand_new(r, shard, member, 1)
                                       : NULL;

        if (e != NULL) {
            e->body[e->len++] = PEER_DISK_FULL_MARK;
            replica_errand_send(r, e);
        }
    }
}

static void tell_members(struct replica *r)
{
    for (uint8_t shard = 0; shard < r->shards.peers_n; shard++) {
        tell_peers(r, shard);
    }
}

void replica_space_on_notice(struct replica *r, const struct rpc_event *e)
{
    const uint8_t member = replica_member_of(e->user);

    if (r->space != NULL) {
        follow_epoch(r);
        note_members_up(r, false);
        r->space->full_until_ns[member] = r->now_ns + NOTICES_MISSED * CHECK_NS;
    }
    for (uint32_t i = r->first_group; i < r->groups_end; i++) {
        const struct replica_group *g = r->groups[i];

        if (g != NULL && g->place_of[member] != REPLICA_NOWHERE) {
            abd_set_time(g->abd, r->now_ns);
            abd_pace_note_full(g->abd, g->place_of[member]);
        }
    }
    replica_respond(r, e->request, &(struct client_response){.status = OK});
}

/* Voters that are down are not known to be full, but cannot take a write either. */
static bool is_group_full(const struct replica_group *g)
{
    const struct replica *r = g->replica;
    unsigned voters_n = 0, able_n = 0;
    bool is_any_full = false;

    if (planted(r->plants, REPLICA_PLANT_SPACE_UNTOLD)) {
        return r->space->is_full;
    }
    for (uint8_t place = 0; place < g->members_n; place++) {
        const uint8_t member = g->member_at[place];
        bool is_self = place == g->self;
        bool is_full = is_self ? r->space->is_full : r->space->full_until_ns[member] > r->now_ns;

        if ((g->voters >> place & 1) != 0) {
            voters_n++;
            able_n += !is_full && (is_self || g->peers->member_up[member] ||
                                   r->space->up_until_ns[member] > r->now_ns);
            is_any_full |= is_full;
        }
    }
    return is_any_full && 2 * able_n <= voters_n;
}

bool replica_space_is_to_blame(const struct replica_group *g)
{
    return g->replica->space != NULL && (g->replica->space->is_full || is_group_full(g));
}

/* ---- what clients may ask (SPC-3) ---- */

static bool has_values(struct bytes body)
{
    struct batch_list list;
    struct batch_item item;

    if (batch_list_decode(body, BATCH_MPUT, BATCH_TOMBSTONE + 1, &list) == OK) {
        while (batch_list_next(&list, &item)) {
            if (item.state != BATCH_TOMBSTONE) {
                return true;
            }
        }
    }
    return false;
}

/* A malformed request adds nothing, and is refused further on. */
static bool adds_data(const struct client_request *m)
{
    if (m->op != CLIENT_RMW) {
        return m->op == CLIENT_PUT || (m->op == CLIENT_MPUT && has_values(m->value));
    }
    if (m->rmw == CLIENT_RMW_TXN) {
        return txn_request_is_legal(m->key, m->value) && !is_deleting_step(m->value);
    }
    return m->rmw != CLIENT_RMW_DELETE && m->rmw != CLIENT_RMW_DELETE_IF &&
           m->rmw != CLIENT_RMW_EXPIRE;
}

/* SPC-3: a full replica lacks values, and a delete may have to store its base first. */
static bool leaves_write_to_others(const struct replica_group *g, const struct client_request *m)
{
    return g->replica->space->is_full && !is_group_full(g) &&
           (m->op == CLIENT_RMW || m->op == CLIENT_DELETE);
}

static enum err judge(struct replica_group *g)
{
    struct replica *r = g->replica;
    struct replica_space *s = r->space;
    /* The other coordinators may have as much under way, which will be stored here too. */
    const uint64_t coming = s->pending_bytes * g->members_n;

    if (!s->is_full && margin(s) < UNITS_FULL * s->unit + (int64_t)coming) {
        check(r, coming);
    }
    if (is_group_full(g)) {
        return ERR_HOST_MEMORY;
    }
    if (s->is_full) {
        return ERR_UNAVAILABLE; /* Clients of every release then ask another coordinator. */
    }
    return margin(s) < UNITS_FULL * s->unit + (int64_t)coming ? ERR_BUSY : OK;
}

enum err replica_space_admit(struct replica_group *g, struct client_request *m)
{
    bool is_judged = adds_data(m) || (m->op == CLIENT_DELETE &&
                                      planted(g->replica->plants, REPLICA_PLANT_SPACE_NO_DELETES));
    enum err err;

    follow_epoch(g->replica);
    err = is_judged || leaves_write_to_others(g, m) ? judge(g) : OK;
    g->replica->space->refused += err == ERR_HOST_MEMORY;
    if (err == ERR_HOST_MEMORY && m->name.claim != 0) {
        m->has_no_space = true; /* ONCE-7: an earlier attempt may have succeeded. */
        return OK;
    }
    return err;
}

void replica_space_count_pending(struct replica *r, int64_t bytes)
{
    r->space->pending_bytes += (uint64_t)bytes;
}

/* ---- life ---- */

uint64_t replica_space_deadline(const struct replica *r)
{
    /* With ample space nobody is woken for it: the next tick or write will do. */
    return replica_space_is_short(r) ? r->space->check_at_ns : UINT64_MAX;
}

void replica_space_tick(struct replica *r)
{
    struct replica_space *s = r->space;

    if (s == NULL || r->now_ns < s->check_at_ns) {
        return;
    }
    follow_epoch(r);
    note_members_up(r, false);
    check(r, 0);
    s->check_at_ns = r->now_ns + CHECK_NS;
    if (s->is_full) {
        tell_members(r);
    }
}

void replica_space_report(const struct replica *r, struct replica_space_report *ret)
{
    const struct replica_space *s = r->space;

    if (s != NULL) {
        *ret = (struct replica_space_report){
            .journal_bytes = r->disk->journal.size[0] + r->disk->journal.size[1],
            .needed_bytes = JOURNAL_FILES * (s->data_bytes + UNITS_FULL * (uint64_t)s->unit),
            .writes_refused = s->refused,
            .is_full = s->is_full};
    }
}

enum err replica_space_open(struct replica *r, const struct replica_space_config *c)
{
    r->space = heap_zalloc(r->heap, sizeof(*r->space));
    if (r->space == NULL) {
        return ERR_ENCLAVE_MEMORY;
    }
    r->space->config = *c;
    check(r, 0);
    store_guard(r->store, may_store, r);
    return OK;
}

void replica_space_widen(struct replica *r, uint32_t bytes)
{
    r->space->config.unit_bytes += bytes;
    replica_space_check(r);
}

void replica_space_fini(struct replica *r)
{
    if (r->space != NULL) {
        heap_free(r->heap, r->space, sizeof(*r->space));
    }
}
