// SPDX-License-Identifier: Apache-2.0
#include "client/snapshot/snapshot_scan.h"

#include "client/scan/scan.h"
#include "client/snapshot/snapshot_reader.h"
#include "os/clock.h"
#include "trusted/crypto/entropy.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdcountof.h>
#include <stdlib.h>

static const uint64_t MS = 1000000;

enum {
    TIMEOUT_DEFAULT_MS = 15000,
    PATIENCE_MS = 100,
    CLOSE_MS = 100,
    SERVE_KEYS = 128, /* Packets move after so many keys. */
    AWAY_MS = 4,      /* After so long without the caller the thread moves them. */
};

struct snapshot_scan {
    struct avo_client *client;
    struct avo_scan *range; /* It is never read: it has the bounds, the limit and the cursor. */
    struct snapshot_reader *reader;
    bool has_news;
    uint32_t unserved_n;
    uint8_t cursor[KEY_MAX];

    /* The lock guards all above and the client. */
    pthread_mutex_t lock;
    pthread_t thread;
    bool has_all_spaces;
    bool has_thread;
    _Atomic uint64_t served_ns; /* by the caller */
    _Atomic bool is_wanted, is_closing;
};

static void on_completion(void *scan, uint32_t which, const struct core_completion *done)
{
    struct snapshot_scan *s = scan;

    snapshot_reader_complete(s->reader, clock_now_ns(), which, done);
    s->has_news = true;
}

static bool submit(void *scan, const struct core_request *q, uint32_t which)
{
    struct snapshot_scan *s = scan;

    return client_call(s->client, q, s, on_completion, which) == AVO_OK;
}

/* Moves packets until something has come, something is due, or `until_ns`. */
static void serve(struct snapshot_scan *s, uint64_t until_ns)
{
    uint64_t due_ns = snapshot_reader_tick(s->reader, clock_now_ns());

    s->has_news = false;
    client_run(s->client, &s->has_news, due_ns < until_ns ? due_ns : until_ns);
    (void)snapshot_reader_tick(s->reader, clock_now_ns());
    client_transmit(s->client, clock_now_ns());
}

static void *serve_while_away(void *scan)
{
    struct snapshot_scan *s = scan;
    const struct timespec pause = clock_timespec(AWAY_MS * MS);

    while (!s->is_closing) {
        if (s->is_wanted || clock_now_ns() < s->served_ns + AWAY_MS * MS ||
            pthread_mutex_trylock(&s->lock) != 0) {
            (void)nanosleep(&pause, NULL);
            continue;
        }
        serve(s, clock_now_ns() + MS);
        (void)pthread_mutex_unlock(&s->lock);
    }
    return NULL;
}

static void lock(struct snapshot_scan *s)
{
    if (pthread_mutex_trylock(&s->lock) != 0) {
        s->is_wanted = true;
        (void)pthread_mutex_lock(&s->lock);
        s->is_wanted = false;
    }
}

static void end_thread(struct snapshot_scan *s)
{
    s->is_closing = true;
    if (s->has_thread) {
        (void)pthread_join(s->thread, NULL);
        s->has_thread = false;
    }
}

/* ---- failures ---- */

static enum avo_status explain_failure(struct snapshot_scan *s)
{
    static const struct {
        enum err err;
        enum avo_status status;
        const char *text;
    } reasons[] = {
        {ERR_CONFLICT, AVO_CONFLICT,
         "the replicas did not all pause at once for a snapshot; another client takes snapshots "
         "all the time, or this machine is too far from them; give a longer --timeout"},
        {ERR_BUSY, AVO_BUSY,
         "four snapshots are being read already, which is the limit; wait until one has ended"},
        {ERR_NOT_FOUND, AVO_CONFLICT,
         "the snapshot was lost: too many replicas restarted or moved while it was read, or this "
         "process stood still for 30 s"},
        {ERR_ENCLAVE_MEMORY, AVO_CONFLICT,
         "the snapshot was lost: keys changed faster than this process could take their former "
         "values, which takes more enclave_memory or a shorter way to the cluster"},
        {ERR_INTEGRITY, AVO_INTEGRITY,
         "stored values failed authentication at too many replicas for a snapshot; see 'avocado "
         "status', and try again when they are repaired"},
        {ERR_FULL, AVO_NO_MEMORY, "this process is out of memory"},
        {ERR_IO, AVO_UNAVAILABLE,
         "a temporary file for the former values of keys failed; set TMPDIR to a folder with room"},
    };
    const struct snapshot_failure f = snapshot_reader_failure(s->reader);

    end_thread(s);
    if (f.err == ERR_POLICY) {
        client_refuse_lacking(s->client, "scan", f.lacks);
        return AVO_REFUSED;
    }
    for (size_t i = 0; i < countof(reasons); i++) {
        if (reasons[i].err == f.err) {
            return client_refuse(s->client, reasons[i].status, reasons[i].text);
        }
    }
    return f.was_fixed ? client_refuse(s->client, AVO_CONFLICT,
                                       "the snapshot was lost: too many of the replicas that had "
                                       "it stopped answering")
                       : client_refuse(s->client, AVO_UNAVAILABLE,
                                       "no majority of the replicas answered for a snapshot; see "
                                       "'avocado status'");
}

/* ---- the scan ---- */

/* A cursor is a bound. Upwards that is its own key, which snapshot_scan_next passes over. */
static struct snapshot_reader_config config_of(struct snapshot_scan *s)
{
    const struct avo_scan *r = s->range;
    struct snapshot_reader_config k = {
        .core = s->client->core,
        .owner = s,
        .submit = submit,
        .low = {r->low, r->low_n},
        .high = {r->high, r->high_n},
        .flags = (r->values ? VIEW_VALUES : 0U) | (r->down ? VIEW_DOWN : 0U) |
                 (r->spaces ? VIEW_SPACES : 0U),
    };

    if (s->has_all_spaces) {
        k.flags = (k.flags & VIEW_VALUES) | VIEW_PREFIX;
        k.high = (struct bytes){0};
    }
    if (r->last_n != 0) {
        *(r->down ? &k.high : &k.low) =
            (struct bytes){memcpy(s->cursor, r->last, r->last_n), r->last_n};
    }
    entropy_fill(&k.id, sizeof(k.id));
    return k;
}

static enum avo_status begin_reader(struct snapshot_scan *s, uint64_t timeout_ms,
                                    const struct snapshot_spill *spill)
{
    struct snapshot_reader_config k = config_of(s);

    k.timeout_ms = timeout_ms == 0 ? TIMEOUT_DEFAULT_MS : (uint32_t)timeout_ms;
    k.patience_ms = PATIENCE_MS;
    k.spill = spill;
    s->reader = snapshot_reader_new(&k, clock_now_ns());
    return s->reader != nullptr
               ? AVO_OK
               : client_refuse(s->client, AVO_NO_MEMORY, "this process is out of memory");
}

static enum avo_status fix_instant(struct snapshot_scan *s)
{
    while (!snapshot_reader_is_fixed(s->reader, &(uint64_t){0})) {
        if (snapshot_reader_failure(s->reader).err != OK) {
            return explain_failure(s);
        }
        serve(s, clock_now_ns() + AWAY_MS * MS);
    }
    /* Without the thread a snapshot still succeeds, unless its output stalls. */
    s->has_thread = pthread_create(&s->thread, NULL, serve_while_away, s) == 0;
    return AVO_OK;
}

static enum avo_status begin(struct avo_client *c, const struct avo_scan_options *options,
                             uint64_t timeout_ms, const struct snapshot_spill *spill,
                             struct snapshot_scan **ret)
{
    struct snapshot_scan *s = calloc(1, sizeof(*s));
    struct avo_scan_options o = *options;
    enum avo_status status;

    *ret = NULL;
    if (s == NULL) {
        return client_refuse(c, AVO_NO_MEMORY, "this process is out of memory");
    }
    s->client = c;
    (void)pthread_mutex_init(&s->lock, NULL);
    s->has_all_spaces = (o.flags & SNAPSHOT_SCAN_ALL_SPACES) != 0;
    o.flags &= ~(uint32_t)SNAPSHOT_SCAN_ALL_SPACES;
    status = avo_scan_open(c, &o, &s->range);
    if (status == AVO_OK && s->range->nothing) {
        s->range->left = 0;
    } else if (status == AVO_OK) {
        status = begin_reader(s, timeout_ms, spill);
    }
    if (status != AVO_OK) {
        snapshot_scan_close(s);
        return status;
    }
    *ret = s;
    return AVO_OK;
}

enum avo_status snapshot_scan_start(struct avo_client *c, const struct avo_scan_options *options,
                                    uint64_t timeout_ms, struct snapshot_scan **ret)
{
    return begin(c, options, timeout_ms, nullptr, ret);
}

enum avo_status snapshot_scan_open(struct avo_client *c, const struct avo_scan_options *options,
                                   uint64_t timeout_ms, const struct snapshot_spill *spill,
                                   struct snapshot_scan **ret)
{
    enum avo_status status = begin(c, options, timeout_ms, spill, ret);

    if (*ret != nullptr && (*ret)->reader != nullptr && (status = fix_instant(*ret)) != AVO_OK) {
        snapshot_scan_close(*ret);
        *ret = nullptr;
    }
    return status;
}

static enum avo_status hand_out(struct avo_scan *r, const struct snapshot_key *k,
                                struct snapshot_scan_entry *ret)
{
    *ret = (struct snapshot_scan_entry){k->key,
                                        k->kind == 0 || r->any_kind ? k->value : (struct bytes){0},
                                        r->ttls ? k->expires_ms : 0, (enum avo_kind)k->kind};
    memcpy(r->last, k->key.p, k->key.n);
    r->last_n = (uint16_t)k->key.n;
    r->left--;
    return AVO_OK;
}

enum avo_status snapshot_scan_poll(struct snapshot_scan *s, struct snapshot_scan_entry *ret)
{
    struct snapshot_key k;
    enum avo_status status;
    enum err err = s->range->left == 0 ? ERR_NOT_FOUND : snapshot_reader_next(s->reader, &k);

    if (err == ERR_BUSY) {
        serve(s, 0);
        err = snapshot_reader_next(s->reader, &k);
    }
    if (err == OK) {
        return hand_out(s->range, &k, ret);
    }
    if (err == ERR_BUSY || err == ERR_NOT_FOUND) {
        return err == ERR_BUSY ? AVO_BUSY : AVO_NOT_FOUND;
    }
    status = explain_failure(s);
    return status == AVO_BUSY ? AVO_CONFLICT : status;
}

static enum err next_key(struct snapshot_scan *s, struct snapshot_key *ret)
{
    enum err err = ERR_BUSY;

    for (bool waits = false; err == ERR_BUSY; waits = true) {
        if (waits || ++s->unserved_n >= SERVE_KEYS) {
            serve(s, waits ? clock_now_ns() + AWAY_MS * MS : 0);
            s->unserved_n = 0;
            s->served_ns = clock_now_ns();
        }
        err = snapshot_reader_next(s->reader, ret);
    }
    return err;
}

enum avo_status snapshot_scan_next(struct snapshot_scan *s, struct snapshot_scan_entry *ret)
{
    struct avo_scan *r = s->range;
    struct snapshot_key k;
    enum err err;

    if (r->left == 0) {
        return AVO_NOT_FOUND;
    }
    lock(s);
    do {
        err = next_key(s, &k);
    } while (err == OK && bytes_equal(k.key, (struct bytes){r->last, r->last_n}));
    (void)pthread_mutex_unlock(&s->lock);
    if (err != OK) {
        return err == ERR_NOT_FOUND ? AVO_NOT_FOUND : explain_failure(s);
    }
    return hand_out(r, &k, ret);
}

void snapshot_scan_cursor(struct snapshot_scan *s, char to[static AVO_CURSOR_MAX])
{
    lock(s);
    (void)avo_scan_cursor(s->range, to, AVO_CURSOR_MAX);
    (void)pthread_mutex_unlock(&s->lock);
}

void snapshot_scan_close(struct snapshot_scan *s)
{
    const uint64_t until_ns = clock_now_ns() + CLOSE_MS * MS;

    if (s == NULL) {
        return;
    }
    end_thread(s);
    if (s->reader != NULL) {
        snapshot_reader_stop(s->reader);
        do {
            serve(s, until_ns);
        } while (!snapshot_reader_is_idle(s->reader) && clock_now_ns() < until_ns);
    }
    snapshot_scan_drop(s);
}

void snapshot_scan_drop(struct snapshot_scan *s)
{
    if (s == nullptr) {
        return;
    }
    if (s->reader != nullptr) {
        snapshot_reader_stop(s->reader);
    }
    client_calls_forget(s->client, s);
    snapshot_reader_free(s->reader);
    avo_scan_close(s->range);
    (void)pthread_mutex_destroy(&s->lock);
    free(s);
}
