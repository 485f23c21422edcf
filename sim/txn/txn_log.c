// SPDX-License-Identifier: Apache-2.0
#include "sim/txn/txn_log.h"

#include "sim/faults/power.h"
#include "sim/grow.h"

#include <inttypes.h>

static const uint64_t MS = UINT64_C(1000000);

enum { STEPS_MAX = 4 * SERIAL_SEARCH_KEYS };

struct txn_entry {
    const char *what;
    enum err status;
    uint64_t call_ns, ret_ns;
    size_t n, follows;
    struct serial_step steps[STEPS_MAX];
    int64_t *lists[STEPS_MAX]; /* The steps borrow these, in any order. */
};

/* What is known of the list that ends with a number. */
struct txn_number {
    uint8_t kind;
    struct tag version;
    size_t entry;    /* that has written it */
    uint64_t ttl_ns; /* 0: it does not expire */
};

void txn_log_fini(struct txn_log *l)
{
    for (size_t i = 0; i < l->n; i++) {
        for (size_t j = 0; j < l->entries[i].n; j++) {
            free(l->entries[i].lists[j]);
        }
    }
    free(l->entries);
    free(l->numbers);
}

size_t txn_log_begin(struct run *r, struct txn_log *l, const char *what, uint64_t call_ns)
{
    l->entries = grow(l->entries, l->n, &l->cap, sizeof(*l->entries));
    l->entries[l->n] =
        (struct txn_entry){.what = what, .status = ERR_UNAVAILABLE, .call_ns = call_ns};
    trace_event(&r->trace, r->world.now_ns, what, l->n, 0, 0);
    return l->n++;
}

void txn_log_end(struct run *r, struct txn_log *l, size_t entry, enum err status)
{
    l->entries[entry].status = status;
    l->entries[entry].ret_ns = r->world.now_ns;
    trace_event(&r->trace, r->world.now_ns, "outcome", entry, status, 0);
}

void txn_log_abandon(const struct run *r, struct txn_log *l, size_t entry)
{
    l->entries[entry].ret_ns = r->world.now_ns;
}

static void add(struct txn_entry *e, struct serial_step step, int64_t *list)
{
    CHECK(e->n < STEPS_MAX);
    step.list = e->lists[e->n] = list;
    e->steps[e->n++] = step;
}

/* TXN-7: aborts change no version, so a value has only one. */
static void check_version(struct run *r, struct txn_log *l, size_t entry, uint64_t number,
                          struct tag version)
{
    if (number >= l->numbers_n) {
        run_fault(r, VERDICT_WRONG, "T%zu read bytes that nobody wrote", entry);
    } else if (tag_is_zero(l->numbers[number].version)) {
        l->numbers[number].version = version;
    } else if (!tag_is_zero(version) && tag_compare(l->numbers[number].version, version) != 0) {
        run_fault(r, VERDICT_WRONG, "T%zu read %" PRIu64 " under a second version", entry, number);
    }
}

void txn_log_read(struct run *r, struct txn_log *l, size_t entry, uint32_t key, struct bytes value,
                  struct tag version)
{
    size_t n = value.n / sizeof(int64_t);
    int64_t *list = zeroed(n, sizeof(*list));

    if (value.n % sizeof(*list) != 0) {
        run_fault(r, VERDICT_WRONG, "T%zu read bytes that nobody wrote", entry);
    } else if (n != 0) {
        memcpy(list, value.p, value.n);
        check_version(r, l, entry, (uint64_t)list[n - 1],
                      txn_log_has_written(l, entry, key) ? (struct tag){0} : version);
    }
    add(&l->entries[entry], (struct serial_step){.kind = SERIAL_READ, .key = key, .list_n = n},
        list);
}

void txn_log_check_ttl(struct run *r, const struct txn_log *l, size_t entry, bool expires)
{
    const struct serial_step *read = &l->entries[entry].steps[l->entries[entry].n - 1];
    uint64_t number = read->list_n == 0 ? UINT64_MAX : (uint64_t)read->list[read->list_n - 1];

    if (number < l->numbers_n && (l->numbers[number].ttl_ns != 0) != expires) {
        run_fault(r, VERDICT_WRONG, "T%zu found that %" PRIu64 " has %s a time to live", entry,
                  number, expires ? "gained" : "lost");
    }
}

void txn_log_clear(struct txn_log *l, size_t entry, uint32_t key)
{
    add(&l->entries[entry], (struct serial_step){.kind = SERIAL_CLEAR, .key = key}, NULL);
}

int64_t txn_log_append(struct txn_log *l, size_t entry, uint32_t key, uint64_t ttl_ns)
{
    const struct serial_step step = {
        .kind = SERIAL_APPEND, .key = key, .number = (int64_t)l->numbers_n, .ttl = ttl_ns};

    l->numbers = grow(l->numbers, l->numbers_n, &l->numbers_cap, sizeof(*l->numbers));
    l->numbers[l->numbers_n++] = (struct txn_number){.entry = entry, .ttl_ns = ttl_ns};
    add(&l->entries[entry], step, NULL);
    return step.number;
}

void txn_log_set_kind(struct txn_log *l, int64_t number, uint8_t kind)
{
    l->numbers[number].kind = kind;
}

void txn_log_check_kind(struct run *r, const struct txn_log *l, struct bytes value, uint8_t kind)
{
    uint64_t last;

    if (value.n < sizeof(last)) {
        return;
    }
    memcpy(&last, value.p + value.n - sizeof(last), sizeof(last));
    if (last < l->numbers_n && l->numbers[last].kind != kind) {
        run_fault(r, VERDICT_WRONG, "a value of kind %u was read as one of kind %u",
                  l->numbers[last].kind, kind);
    }
}

void txn_log_move_last(struct txn_log *l, size_t entry, size_t place)
{
    struct txn_entry *e = &l->entries[entry];
    const struct serial_step last = e->steps[e->n - 1];

    CHECK(place < e->n);
    memmove(e->steps + place + 1, e->steps + place, (e->n - 1 - place) * sizeof(last));
    e->steps[place] = last;
}

void txn_log_follow(struct txn_log *l, size_t entry, size_t follows)
{
    l->entries[entry].follows = follows;
}

bool txn_log_has_written(const struct txn_log *l, size_t entry, uint32_t key)
{
    const struct txn_entry *e = &l->entries[entry];

    for (size_t i = 0; i < e->n; i++) {
        if (e->steps[i].key == key && e->steps[i].kind != SERIAL_READ) {
            return true;
        }
    }
    return false;
}

/* ---- the verdict ---- */

static void print_entry(size_t name, const struct txn_entry *e)
{
    (void)printf("T%zu %.6f to %.6f %s %s:", name, (double)e->call_ns / 1e9,
                 (double)e->ret_ns / 1e9, e->what, err_name(e->status));
    for (const struct serial_step *s = e->steps; s < e->steps + e->n; s++) {
        (void)printf(" %c%c", 'a' + (int)s->key, "=+-"[s->kind]);
        if (s->kind == SERIAL_APPEND) {
            (void)printf("%" PRId64 "%s", s->number, s->ttl != 0 ? "(ttl)" : "");
        }
        for (size_t i = 0; i < s->list_n; i++) {
            (void)printf("%s%" PRId64, i == 0 ? "" : ",", s->list[i]);
        }
    }
    (void)putchar('\n');
}

static enum linear_verdict check_lists(const struct serial_txn *txns, size_t n,
                                       char ret_why[SERIAL_WHY_MAX])
{
    struct serial_lists *lists = serial_lists_new();
    enum linear_verdict verdict;

    for (int key = 0; key < SERIAL_SEARCH_KEYS; key++) {
        serial_lists_add_key(lists, (const char[]){(char)('a' + key), '\0'});
    }
    for (size_t i = 0; i < n; i++) {
        serial_lists_add(lists, &txns[i]);
    }
    verdict = serial_lists_check(lists, ret_why);
    serial_lists_free(lists);
    return verdict;
}

/* DUR-20: a cut may undo plain puts and deletes, and what plain reads have seen of them. An append
 * is a read-modify-write. */
static enum serial_status status_of(const struct run *r, const struct txn_entry *e)
{
    bool is_plain = strcmp(e->what, "plain") == 0 || strcmp(e->what, "item") == 0;

    if (e->status != OK) {
        return e->status == ERR_INDETERMINATE ? SERIAL_UNKNOWN : SERIAL_FAILED;
    }
    if (is_plain && e->n != 0 && e->steps[0].kind != SERIAL_APPEND &&
        power_may_undo(r, e->call_ns, e->ret_ns)) {
        return e->steps[0].kind == SERIAL_READ ? SERIAL_FAILED : SERIAL_UNKNOWN;
    }
    return SERIAL_OK;
}

struct serial_txn *txn_log_history(const struct run *r, const struct txn_log *l)
{
    struct serial_txn *txns = zeroed(l->n, sizeof(*txns));

    for (size_t i = 0; i < l->n; i++) {
        const struct txn_entry *e = &l->entries[i];

        txns[i] = (struct serial_txn){i,    status_of(r, e), e->call_ns, e->ret_ns, e->steps,
                                      e->n, e->follows};
    }
    return txns;
}

/* TXN-30: no read that begins more than late_ms after the end of a time to live finds the value.
 * That time counts from the writer's reply. Without one it counts from the writer's death and one
 * timeout, because another gateway may still run a forwarded command. */
static void judge_lateness(struct run *r, const struct txn_log *l, size_t reader,
                           const struct serial_step *read)
{
    const uint64_t last = read->list_n == 0 ? UINT64_MAX : (uint64_t)read->list[read->list_n - 1];
    const struct txn_entry *writer;
    uint64_t end_ns;

    if (last >= l->numbers_n || l->numbers[last].ttl_ns == 0 || l->numbers[last].entry == reader) {
        return;
    }
    writer = &l->entries[l->numbers[last].entry];
    end_ns = writer->ret_ns + l->numbers[last].ttl_ns;
    if (writer->status != OK) {
        end_ns += r->swarm.timeout_ms_max * MS;
    }
    if (l->entries[reader].call_ns > end_ns + r->swarm.txn.late_ms * MS) {
        run_fault(r, VERDICT_WRONG, "T%zu read the value of T%zu %" PRIu64 " ms after its end",
                  reader, l->numbers[last].entry, (l->entries[reader].call_ns - end_ns) / MS);
    }
}

static void judge_expiry(struct run *r, const struct txn_log *l)
{
    if (r->swarm.txn.late_ms == 0) {
        return;
    }
    for (size_t i = 0; i < l->n; i++) {
        for (size_t k = 0; l->entries[i].status == OK && k < l->entries[i].n; k++) {
            judge_lateness(r, l, i, &l->entries[i].steps[k]);
        }
    }
}

void txn_log_judge(struct run *r, const struct txn_log *l)
{
    struct serial_txn *txns = txn_log_history(r, l);
    char why[SERIAL_WHY_MAX] = "";
    enum linear_verdict verdict;
    uint64_t stuck = 0;

    if (r->swarm.txn.replace_chance == 0) {
        verdict = check_lists(txns, l->n, why);
    } else {
        verdict = serial_search(txns, l->n,
                                l->all_expired_ns != 0 ? l->all_expired_ns : LINEAR_NEVER, &stuck);
        (void)snprintf(why, sizeof(why), "no order gets past T%" PRIu64, stuck);
    }
    free(txns);
    judge_expiry(r, l);
    r->undecided = r->undecided || verdict == LINEAR_GAVE_UP;
    for (size_t i = 0; r->trace.verbose && i < l->n; i++) {
        print_entry(i, &l->entries[i]);
    }
    if (verdict == LINEAR_NO) {
        r->verdict = VERDICT_HELD; /* This says more than whatever was found on the way. */
        run_fault(r, VERDICT_WRONG, "NOT STRICTLY SERIALIZABLE: %.*s", (int)strcspn(why, "\n"),
                  why);
        if (r->trace.verbose) {
            (void)puts(why);
        }
    }
}
