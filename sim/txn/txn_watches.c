// SPDX-License-Identifier: Apache-2.0
#include "sim/txn/txn_watches.h"

#include "sim/replicas.h"

/* The user word of a read is this bit, the mirror << 8, and the key. */
static const uint64_t READ_BIT = UINT64_C(1) << 61;

static uint32_t keys_of(const struct run *r, const struct mirror *m)
{
    return m->is_prefix ? (1U << r->swarm.txn.keys_n) - 1 : 1U << m->key;
}

static void open_mirror(struct run *r, struct mirror *m, struct core *core, uint64_t user)
{
    const struct sim_key name = job_key(m->key);
    const struct watch_options o = {.key = {name.b, m->is_prefix ? 1 : SIM_KEY_LEN},
                                    .is_prefix = m->is_prefix,
                                    .is_keys_only = m->is_keys_only,
                                    .has_version = !m->is_prefix,
                                    .version = m->versions[m->key],
                                    .timeout_ms = r->swarm.timeout_ms_max,
                                    .user = user};

    m->known |= m->is_prefix ? 0 : keys_of(r, m);
    m->has_ended = watcher_open(core, &o, &m->watcher) != OK;
}

void txn_watches_change(struct run *r, struct txn_watches *s, struct core *core, struct prng *p)
{
    const uint64_t i = prng_below(p, MIRRORS_MAX);
    struct mirror *m = &s->mirrors[i];

    if (s->is_reading || m->unread != 0 || (m->is_prefix && !prng_chance(p, 1, 8))) {
        return;
    }
    if (m->watcher != NULL) {
        watcher_close(m->watcher);
    }
    if (m->watcher == NULL || prng_chance(p, 1, 4)) {
        *m = (struct mirror){.is_prefix = prng_chance(p, 1, 3),
                             .is_keys_only = prng_chance(p, 1, 2),
                             .key = (uint32_t)prng_below(p, r->swarm.txn.keys_n)};
    }
    m->watcher = NULL;
    trace_event(&r->trace, r->world.now_ns, "watch", m->key, m->is_prefix, m->is_keys_only);
    open_mirror(r, m, core, i);
}

static void take_value(struct run *r, struct mirror *m, struct txn_log *log,
                       const struct watch_event *e)
{
    const uint32_t key = e->key.p[1];
    const size_t entry = txn_log_begin(r, log, "event", m->taken_ns[key]);

    txn_log_read(r, log, entry, key, e->result.value, e->result.tag);
    txn_log_end(r, log, entry, OK);
    m->taken_ns[key] = r->world.now_ns;
    m->versions[key] = e->result.tag;
    m->known |= 1U << key;
}

static void take_event(struct run *r, struct mirror *m, struct txn_log *log,
                       const struct watch_event *e)
{
    trace_event(&r->trace, r->world.now_ns, "event", e->user, e->kind, e->result.tag.rmwc);
    if (e->kind == WATCH_RESCAN) {
        m->unread = keys_of(r, m);
    } else if (e->kind == WATCH_ENDED) {
        m->has_ended = true;
        run_fault(r, VERDICT_NOT_LIVE, "a watch ended %s", err_name(e->result.status));
    } else if (e->kind != WATCH_CHANGED) {
        return;
    } else if (e->key.n != SIM_KEY_LEN || e->key.p[0] != job_key(0).b[0] ||
               (keys_of(r, m) >> e->key.p[1] & 1) == 0) {
        run_fault(r, VERDICT_WRONG, "a watch reports a key that is not its own");
    } else if (m->is_keys_only) {
        m->unread |= 1U << e->key.p[1];
    } else if (e->result.status != ERR_INTEGRITY) {
        take_value(r, m, log, e);
    }
}

static bool read_key(struct run *r, struct txn_watches *s, struct core *core, uint64_t i)
{
    const uint32_t key = (uint32_t)__builtin_ctz(s->mirrors[i].unread);
    const struct sim_key name = job_key(key);
    const struct core_request q = {.op = CLIENT_GET,
                                   .timeout_ms =
                                       r->healed ? HEALED_TIMEOUT_MS : r->swarm.timeout_ms_max,
                                   .user = READ_BIT | i << 8 | key,
                                   .key = {name.b, SIM_KEY_LEN}};

    s->is_reading = core_submit(core, r->world.now_ns, &q) == OK;
    return s->is_reading;
}

bool txn_watches_serve(struct run *r, struct txn_watches *s, struct core *core, struct txn_log *log)
{
    struct watch_event e;

    for (uint64_t i = 0; i < MIRRORS_MAX; i++) {
        if (s->mirrors[i].unread != 0) {
            return !s->is_reading && read_key(r, s, core, i);
        }
    }
    if (!watch_take(core, &e)) {
        return false;
    }
    take_event(r, &s->mirrors[e.user], log, &e);
    return true;
}

bool txn_watches_take(struct txn_watches *s, const struct core_completion *done)
{
    const uint8_t key = (uint8_t)done->user;
    struct mirror *m;

    if (done->user >> 16 != READ_BIT >> 16) {
        return false;
    }
    m = &s->mirrors[(uint8_t)(done->user >> 8)];
    s->is_reading = false;
    if (done->status == OK || done->status == ERR_NOT_FOUND || done->status == ERR_INTEGRITY) {
        m->versions[key] = done->status == OK ? done->tag : (struct tag){0};
        m->known |= 1U << key;
        m->unread &= ~(1U << key);
    }
    return true;
}

/* ---- the verdict (WCH-3, WCH-5, WCH-10) ---- */

struct held {
    struct tag tag, version;
    bool is_final; /* It is no intent, and does not expire. */
};

static struct held held_in(struct store *store, struct bytes key)
{
    struct store_entry e = {.tombstone = true};
    struct value_head head = {0};

    if (store_find(store, key, &e) == OK && e.headed) {
        (void)store_head(store, key, &e.tag, &head);
    }
    return (struct held){e.tag, e.tombstone ? (struct tag){0} : tag_before(e.tag, head.undone),
                         !head.is_intent && head.ttl_ms == 0};
}

/* Whether some voter holds this version, and no majority is beyond that voter. */
static bool is_current(struct run *r, uint32_t key, struct tag version)
{
    const struct sim_key name = job_key(key);
    const struct bytes bytes = {name.b, SIM_KEY_LEN};
    const uint32_t group = run_group_of(r, bytes);
    struct held held[NODES_MAX];
    uint32_t n = 0;

    for (uint8_t host = 0; host < r->swarm.hosts_n; host++) {
        struct store *store = r->ops->store(r, host, group);

        if (store != NULL && r->ops->serves(r, host, group)) {
            held[n++] = held_in(store, bytes);
        }
    }
    for (uint32_t i = 0; i < n; i++) {
        uint32_t later_n = 0;

        for (uint32_t k = 0; k < n; k++) {
            later_n += tag_compare(held[k].tag, held[i].tag) > 0;
        }
        if (held[i].is_final && tag_compare(held[i].version, version) == 0 && 2 * later_n <= n) {
            return true;
        }
    }
    return false;
}

bool txn_watches_are_current(struct run *r, const struct txn_watches *s)
{
    for (const struct mirror *m = s->mirrors; m < s->mirrors + MIRRORS_MAX; m++) {
        const uint32_t keys = m->watcher == NULL || m->has_ended ? 0 : keys_of(r, m);

        for (uint32_t left = keys; left != 0; left &= left - 1) {
            const uint32_t key = (uint32_t)__builtin_ctz(left);

            if ((m->known >> key & 1) == 0 || !is_current(r, key, m->versions[key])) {
                return false;
            }
        }
    }
    return true;
}
