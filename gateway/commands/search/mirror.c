// SPDX-License-Identifier: Apache-2.0
#include "gateway/commands/search/mirror.h"

#include "common/arithmetic.h"
#include "common/reached.h"
#include "gateway/engine/batch.h"
#include "gateway/resp/memory_buckets.h"

enum { READ_KEYS = 1024, READ_BYTES = 8 << 20 };

/* What a member stores at a key. All zero: nothing. */
struct stored_state {
    struct avo_tag version; /* of a value or a tombstone */
    enum : uint8_t { NO_DOCUMENT, MAYBE_DOCUMENT, UNKNOWN } content;
};

/* A key that each refresh reads, because some member may store something else than the mirror. */
struct open_key {
    TAILQ_ENTRY(open_key) link;
    struct mirror_entry *entry;
    struct stored_state states[PREFIX_MEMBERS_MAX];
};

struct timer {
    uint64_t due_ms;
    struct mirror_entry *entry;
};

/* It lies on the fiber of its command. */
struct mirror_waiter {
    LIST_ENTRY(mirror_waiter) link;
    struct batch *batch;
    uint64_t pass;
    enum avo_status status;
};

static bool is_same_version(struct avo_tag a, struct avo_tag b)
{
    return a.ts == b.ts && a.writer == b.writer && a.rmwc == b.rmwc;
}

/* ---- entries ---- */

static struct timer *timer_at(const struct mirror *m, size_t i)
{
    return (struct timer *)(void *)m->timers.p + i;
}

static size_t timers_n(const struct mirror *m)
{
    return buffer_length(&m->timers) / sizeof(struct timer);
}

/* 0 removes the entry's timer. False: out of memory. */
static bool set_timer(struct mirror *m, struct mirror_entry *entry, uint64_t due_ms)
{
    if (due_ms != 0 && entry->timer == 0) {
        if (buffer_extend(&m->timers, sizeof(struct timer)) == nullptr) {
            return false;
        }
        entry->timer = (uint32_t)timers_n(m);
    }
    if (due_ms != 0) {
        *timer_at(m, entry->timer - 1) = (struct timer){due_ms, entry};
    } else if (entry->timer != 0) {
        const struct timer last = *timer_at(m, timers_n(m) - 1);

        *timer_at(m, entry->timer - 1) = last;
        last.entry->timer = entry->timer;
        entry->timer = 0;
        m->timers.end -= sizeof(last);
    }
    return true;
}

/* Until then all members have stored the mirror's version. False: out of memory. */
static bool open_entry(struct mirror *m, struct mirror_entry *entry)
{
    if (entry->open == nullptr &&
        (entry->open = memory_take(m->memory, sizeof(*entry->open))) != nullptr) {
        *entry->open = (struct open_key){.entry = entry};
        for (size_t i = 0; entry->has_document && i < PREFIX_MEMBERS_MAX; i++) {
            entry->open->states[i] = (struct stored_state){entry->version, MAYBE_DOCUMENT};
        }
        TAILQ_INSERT_TAIL(&m->open_keys, entry->open, link);
        m->open_n++;
    }
    return entry->open != nullptr;
}

static void close_entry(struct mirror *m, struct mirror_entry *entry)
{
    if (entry->open != nullptr) {
        TAILQ_REMOVE(&m->open_keys, entry->open, link);
        m->open_n--;
        memory_give(m->memory, entry->open, sizeof(*entry->open));
        entry->open = nullptr;
    }
}

static void drop_document(struct mirror *m, struct mirror_entry *entry)
{
    if (entry->has_document) {
        m->owner->drop(m, entry);
    }
    entry->has_document = false;
    (void)set_timer(m, entry, 0);
}

static void remove_entry(struct mirror *m, struct mirror_entry *entry)
{
    drop_document(m, entry);
    close_entry(m, entry);
    hash_table_remove(&m->entries, &entry->node);
    memory_give(m->memory, entry, sizeof(*entry) + entry->key_len);
}

/* NULL: out of memory. */
static struct mirror_entry *find_or_add(struct mirror *m, struct bytes key)
{
    const uint64_t hash = siphash(m->engine->secret, key);
    struct hash_node *node = hash_table_find(&m->entries, hash);
    struct mirror_entry *entry;

    while (node != nullptr && !bytes_equal(mirror_key((struct mirror_entry *)node), key)) {
        node = hash_node_next(node);
    }
    if (node != nullptr || (entry = memory_take(m->memory, sizeof(*entry) + key.n)) == nullptr) {
        return (struct mirror_entry *)node;
    }
    *entry = (struct mirror_entry){.node.hash = hash, .key_len = (uint16_t)key.n};
    bytes_copy(entry->key, key);
    hash_table_add(&m->entries, memory_buckets(m->memory), &entry->node);
    return entry;
}

/* ---- passes ---- */

static void on_restart(struct prefix_check *check, bool may_have_lost_data)
{
    struct mirror *m = (struct mirror *)check;

    m->listing++;
    m->has_unlisted_entries = true;
    if (may_have_lost_data &&
        !planted(m->engine->plants, GATEWAY_PLANT_MIRROR_TRUSTS_VERSIONS)) { /* CHK-15 */
        m->trusted_listing = m->listing;
    }
}

static struct stored_state state_of(const struct mirror *m, const struct shown_key *shown)
{
    static const enum avo_kind kinds[] = {[DOCUMENT_HASH] = AVO_HASH,
                                          [DOCUMENT_JSON] = KIND_JSON,
                                          [DOCUMENT_DEFINITION] = AVO_STRING};
    const struct look_item *item = &shown->item;
    const enum avo_kind kind = kind_at(shown->key, item->kind);
    struct stored_state state = {{item->tag.ts, item->tag.writer, item->tag.rmwc}, NO_DOCUMENT};

    if (item->state > LOOK_TOMBSTONE) {
        state.content = UNKNOWN;
    } else if (item->state == LOOK_LIVE && (kind == kinds[m->query.type] || kind == KIND_ALIASED)) {
        state.content = MAYBE_DOCUMENT;
    }
    return state;
}

static bool do_members_agree(const struct mirror_entry *entry)
{
    const struct stored_state *states = entry->open->states;

    for (size_t i = 0; i < entry->members_n; i++) {
        if (states[i].content == UNKNOWN || !is_same_version(states[i].version, states->version)) {
            return false;
        }
    }
    return true;
}

static bool on_shown(struct prefix_check *check, const struct shown_key *shown)
{
    struct mirror *m = (struct mirror *)check;
    struct mirror_entry *entry = find_or_add(m, key_space_strip(shown->key));
    const struct stored_state state = state_of(m, shown);

    if (entry == nullptr || !open_entry(m, entry)) {
        if (entry != nullptr && !entry->has_document) {
            remove_entry(m, entry);
        }
        return false;
    }
    if (entry->listing != m->listing) { /* A member that does not list the key lacks it. */
        memset(entry->open->states, 0, sizeof(entry->open->states));
        entry->version = entry->listing < m->trusted_listing ? (struct avo_tag){} : entry->version;
        entry->listing = m->listing;
    }
    entry->members_n = (uint8_t)shown->members_n;
    entry->open->states[shown->member] = state;
    if (!do_members_agree(entry)) {
        return true;
    }
    /* Only a read removes a document. A further member may be about to show a newer one, and a
     * search that has its refresh already must not find a gap. */
    if (state.content == NO_DOCUMENT && !entry->has_document) {
        remove_entry(m, entry);
    } else if (state.content == MAYBE_DOCUMENT && entry->has_document &&
               is_same_version(state.version, entry->version)) {
        close_entry(m, entry);
    }
    return true;
}

/* A failure concerns only those who wait for the pass that has ended. */
static void wake_waiters(struct mirror *m, enum avo_status status)
{
    struct mirror_waiter *w;

    while ((w = LIST_FIRST(&m->waiters)) != nullptr) {
        LIST_REMOVE(w, link);
        w->status = w->pass <= m->passes_n ? status : AVO_OK;
        batch_note_answer(w->batch, AVO_OK);
    }
}

static void on_passed(struct scan *s, enum avo_status status)
{
    struct mirror *m = (struct mirror *)s->check;

    m->state = status == AVO_OK ? MIRROR_PASSED : MIRROR_IDLE;
    wake_waiters(m, status == AVO_NO_MEMORY && m->memory->failed ? AVO_OK : status);
}

static void begin_pass(struct mirror *m)
{
    m->owner->prepare(m);
    if (m->memory->failed) {
        return;
    }
    m->state = MIRROR_PASSING;
    m->passes_n++;
    m->scan = (struct scan){.check = &m->check, .done = on_passed};
    scan_start(&m->scan, m->engine, m->user);
}

/* ---- reads ---- */

static bool remove_unlisted_entries(struct mirror *m, struct call *c)
{
    for (struct mirror_entry *entry = mirror_next(m, nullptr), *next; entry != nullptr;
         entry = next) {
        next = mirror_next(m, entry);
        if (entry->listing != m->listing &&
            !planted(m->engine->plants, GATEWAY_PLANT_MIRROR_KEEPS_UNLISTED)) {
            remove_entry(m, entry);
        }
        call_poll(c);
    }
    m->has_unlisted_entries = false;
    REACHED("listed prefix");
    return !call_has_failed(c);
}

/* SRCH-4: a key that has expired may still be stored. Only a read deletes it for certain. */
static bool open_due_entries(struct mirror *m, struct call *c)
{
    const uint64_t now_ms = m->engine->now_ms;

    for (size_t i = 0;
         i < timers_n(m) && !planted(m->engine->plants, GATEWAY_PLANT_MIRROR_IGNORES_TIMERS); i++) {
        if (timer_at(m, i)->due_ms <= now_ms && !open_entry(m, timer_at(m, i)->entry)) {
            return false;
        }
        call_poll(c);
    }
    return true;
}

/* Otherwise a member has a write that the read has not found, or lacks one that it has. The first
 * could complete at replicas that are not asked, and then no member would show a further change. */
static bool do_members_store(const struct mirror_entry *entry, const struct key_read *read)
{
    for (const struct stored_state *s = entry->open->states;
         s < entry->open->states + entry->members_n; s++) {
        const bool has_nothing = s->content == NO_DOCUMENT && s->version.ts == 0;

        if (s->content == UNKNOWN || !(is_same_version(s->version, read->version) ||
                                       (has_nothing && read->document == nullptr))) {
            return false;
        }
    }
    return true;
}

static bool apply_read(struct mirror *m, struct mirror_entry *entry, const struct key_read *read,
                       struct call *c)
{
    const bool is_settled = do_members_store(entry, read) ||
                            planted(m->engine->plants, GATEWAY_PLANT_MIRROR_SETTLES_EARLY);

    if (read->document == nullptr) {
        drop_document(m, entry);
    } else if (set_timer(m, entry, 1) && m->owner->take(m, entry, read->document, c)) {
        (void)set_timer(m, entry, read->due_ms);
        entry->has_document = true;
    } else {
        return false;
    }
    entry->version = read->version;
    if (is_settled && entry->has_document) {
        close_entry(m, entry);
    } else if (is_settled) {
        remove_entry(m, entry);
    } else {
        REACHED("key that stays open");
        TAILQ_REMOVE(&m->open_keys, entry->open, link);
        TAILQ_INSERT_TAIL(&m->open_keys, entry->open, link);
    }
    return true;
}

/* Reads up to n of the first open keys. Those that stay open move to the end. */
static bool read_some(struct mirror *m, struct call *c, struct key_read *reads, size_t n,
                      size_t *left)
{
    struct open_key *open = TAILQ_FIRST(&m->open_keys);
    bool is_good;

    for (size_t i = 0; i < n; i++, open = TAILQ_NEXT(open, link)) {
        reads[i] = (struct key_read){.name = mirror_key(open->entry)};
    }
    is_good = documents_read_stored(c, &m->query, reads, n) && m->owner->provide(m, c);
    open = TAILQ_FIRST(&m->open_keys);
    for (size_t i = 0; i < n; i++) {
        struct mirror_entry *entry = open->entry;

        open = TAILQ_NEXT(open, link);
        while (is_good && reads[i].is_done && !apply_read(m, entry, &reads[i], c)) {
            is_good = !call_has_failed(c) && m->owner->provide(m, c);
        }
        *left -= reads[i].is_done;
        document_free(reads[i].document);
    }
    return is_good;
}

static bool read_open_keys(struct mirror *m, struct call *c)
{
    const size_t most = lesser(m->open_n, READ_KEYS), size = most * sizeof(struct key_read);
    struct key_read *reads = most == 0 ? nullptr : memory_take(batch_memory(c->batch), size);
    bool is_good = most == 0 || reads != nullptr;

    for (size_t left = m->open_n, n = most; is_good && left > 0;) {
        const size_t before = left;

        is_good = read_some(m, c, reads, lesser(n, left), &left);
        n = lesser(2 * (before - left) + 1, most); /* Few large documents fit into one read. */
    }
    memory_give(batch_memory(c->batch), reads, size);
    return is_good;
}

static bool apply_pass(struct mirror *m, struct call *c)
{
    bool is_good;

    m->state = MIRROR_READING;
    is_good = !m->has_unlisted_entries || remove_unlisted_entries(m, c);
    while (is_good && !open_due_entries(m, c)) {
        is_good = m->owner->provide(m, c);
    }
    is_good = is_good && read_open_keys(m, c);
    m->refreshed = is_good ? m->passes_n : m->refreshed;
    m->state = MIRROR_IDLE;
    wake_waiters(m, AVO_OK);
    return is_good;
}

/* ---- the interface ---- */

uint64_t mirror_demand(struct mirror *m)
{
    const uint64_t pass = m->passes_n + 1;

    if (m->state == MIRROR_IDLE) {
        begin_pass(m);
    }
    return planted(m->engine->plants, GATEWAY_PLANT_MIRROR_JOINS_PASS) ? m->passes_n : pass;
}

static bool wait_for_change(struct mirror *m, struct call *c, uint64_t pass)
{
    struct mirror_waiter waiter = {.batch = c->batch, .pass = pass};

    LIST_INSERT_HEAD(&m->waiters, &waiter, link);
    batch_expect_answer(c->batch);
    const bool is_too_early = evaluation_wait(c->batch) && waiter.status == AVO_USAGE;

    if (is_too_early) {
        reply_error(&c->reply, "ERR search needs format level 8; finish the cluster's upgrade to "
                               "this release first ('avocado upgrade')");
    } else {
        batch_fail(c->batch, waiter.status);
    }
    /* NOLINTNEXTLINE(clang-analyzer-core.StackAddressEscape): wake_waiters has unlinked it. */
    return !is_too_early && !call_has_failed(c);
}

bool mirror_await(struct mirror *m, struct call *c, uint64_t pass)
{
    bool is_good = true;

    while (is_good && m->refreshed < pass) {
        if (m->state == MIRROR_PASSED) {
            is_good = apply_pass(m, c);
        } else if (m->state != MIRROR_IDLE) {
            is_good = wait_for_change(m, c, pass);
        } else if ((is_good = m->owner->provide(m, c))) { /* That may have paused. */
            (void)mirror_demand(m);
        }
    }
    return is_good;
}

void mirror_init(struct mirror *m, const struct mirror_owner *owner, const struct call *c,
                 struct memory *memory, struct document_query query)
{
    memset(m, 0, sizeof(*m));
    m->check.restarts = on_restart;
    m->check.shows = on_shown;
    m->owner = owner;
    m->engine = c->session->engine;
    m->user = c->session->user;
    m->memory = m->prefixes.memory = m->timers.memory = memory;
    m->query = query;
    m->query.bytes_max = READ_BYTES;
    TAILQ_INIT(&m->open_keys);
}

/* The least prefix that is above `last` and does not begin with it, or NULL. */
static const struct bytes *next_to_check(const struct bytes *prefixes, size_t n,
                                         const struct bytes *last)
{
    const struct bytes *least = nullptr;

    for (const struct bytes *p = prefixes; p < prefixes + n; p++) {
        if ((last == nullptr || (bytes_compare(*p, *last) > 0 && !prefix_begins(*last, *p))) &&
            (least == nullptr || bytes_compare(*p, *least) < 0)) {
            least = p;
        }
    }
    return least;
}

bool mirror_set_prefixes(struct mirror *m, const struct bytes *prefixes, size_t n)
{
    const unsigned space = m->query.type == DOCUMENT_DEFINITION ? KEY_SPACE_INDEXES : 0;
    struct buffer list = {.memory = m->memory};

    for (const struct bytes *p = nullptr; (p = next_to_check(prefixes, n, p)) != nullptr;) {
        const size_t len = key_space_head_len(space) + p->n;
        uint8_t *to = buffer_extend(&list, 2 + len);

        if (to == nullptr) {
            buffer_clear(&list);
            return false;
        }
        put_u16(&(struct writer){.to = {to, 2}}, (uint16_t)len);
        (void)key_space_join(space, *p, to + 2);
    }
    m->check.is_listed &= bytes_equal(buffer_bytes(&list), m->check.prefixes);
    buffer_clear(&m->prefixes);
    m->prefixes = list;
    m->check.prefixes = buffer_bytes(&m->prefixes);
    return true;
}

bool mirror_shrink(struct mirror *m, size_t n)
{
    if (m->next_to_free == nullptr) {
        m->next_to_free = hash_table_walk(&m->entries, nullptr);
    }
    for (; n > 0 && m->next_to_free != nullptr; n--) {
        struct mirror_entry *entry = (struct mirror_entry *)m->next_to_free;

        m->next_to_free = hash_table_walk(&m->entries, &entry->node);
        remove_entry(m, entry);
    }
    if (m->entries.n > 0) {
        return false;
    }
    hash_table_trim(&m->entries, memory_buckets(m->memory));
    buffer_clear(&m->timers);
    buffer_clear(&m->prefixes);
    return true;
}
