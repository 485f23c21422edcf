// SPDX-License-Identifier: Apache-2.0
#include "daemons/replica/disk_health.h"

#include "os/clock.h"
#include "os/json_field.h"
#include "os/log.h"
#include "os/net/metrics_latency.h"

#include <inttypes.h>

enum { NEARLY_FULL_PERCENT = 90, ROOMY_PERCENT = 88, STALL_SHARE = 20 };

/* Stalls add to a balance, from which a twentieth of the time that passes is taken. */
static const uint64_t SLOW_FROM_NS = UINT64_C(500000000), BALANCE_MAX_NS = UINT64_C(1500000000);
static const uint64_t HANG_NS = UINT64_C(1500000000);

static uint64_t less(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

static uint64_t reserved_bytes(const struct disk_health *h)
{
    uint64_t sum = 0;

    for (const struct disk_files *f = h->files; f < h->files + h->shards_n; f++) {
        sum += f->allocated[0] + f->allocated[1];
    }
    return sum > h->space.journal_bytes ? sum : h->space.journal_bytes;
}

/* What a snapshot would give back counts as left, too. */
static uint64_t left_bytes(const struct disk_health *h)
{
    return h->space.is_full
               ? 0
               : less(less(h->usage.free_bytes, DISK_LEFT_TO_OTHERS) + reserved_bytes(h),
                      h->space.needed_bytes);
}

static unsigned used_percent(const struct disk_health *h)
{
    uint64_t size = h->usage.size_bytes;

    return size == 0 ? 0 : (unsigned)((double)less(size, left_bytes(h)) * 100 / (double)size);
}

static void check_space(struct disk_health *h)
{
    const char *folder = h->files[0].folder;
    bool is_nearly_full =
        used_percent(h) >= (h->is_nearly_full ? ROOMY_PERCENT : NEARLY_FULL_PERCENT);

    if (h->space.is_full && !h->is_full) {
        node_log("error",
                 "DISK FULL: %s has space only for reads and deletes; delete keys or other files, "
                 "or enlarge the disk",
                 folder);
    } else if (!h->space.is_full && h->is_full) {
        node_log("info", "%s has space for writes again", folder);
    } else if (is_nearly_full && !h->is_nearly_full) {
        node_log("warning",
                 "DISK NEARLY FULL: %s has %" PRIu64 " MiB left before writes are refused; delete "
                 "keys or other files, or enlarge the disk",
                 folder, left_bytes(h) >> 20);
    }
    h->is_full = h->space.is_full;
    h->is_nearly_full = is_nearly_full;
    h->needed_bytes = h->space.needed_bytes;
    h->limit_bytes = h->usage.size_bytes == 0 ? 0 : h->space.needed_bytes + left_bytes(h);
}

static void check_speed(struct disk_health *h, uint64_t now_ns)
{
    uint64_t stalled_ns = 0, balance_ns;

    for (uint32_t i = 0; i < h->shards_n; i++) {
        stalled_ns += h->files[i].stalled_ns / h->shards_n;
    }
    balance_ns = less(h->stall_balance_ns + (stalled_ns - h->stalled_ns),
                      h->checked_at_ns == 0 ? 0 : (now_ns - h->checked_at_ns) / STALL_SHARE);
    if (!h->is_slow && balance_ns >= SLOW_FROM_NS) {
        node_log("warning",
                 "SLOW DISK: writes and flushes in %s have stalled for %" PRIu64
                 " ms of late; look "
                 "for other load on that disk, or replace it",
                 h->files[0].folder, balance_ns / 1000000);
        h->is_slow = true;
    } else if (h->is_slow && balance_ns == 0) {
        node_log("info", "%s is not slow any more", h->files[0].folder);
        h->is_slow = false;
    }
    h->stall_balance_ns = balance_ns < BALANCE_MAX_NS ? balance_ns : BALANCE_MAX_NS;
    h->stalled_ns = stalled_ns;
    h->checked_at_ns = now_ns;
}

void disk_health_check(struct disk_health *h, const struct replica_space_report *space)
{
    h->space = *space;
    h->usage = disk_usage_of(h->files[0].fd[0]);
    check_space(h);
    check_speed(h, clock_now_ns());
}

void disk_health_check_hang(struct disk_health *h)
{
    uint64_t now_ns = clock_now_ns();
    bool hangs = false;

    if (now_ns - h->calls_counted_at_ns < HANG_NS) {
        return;
    }
    h->calls_counted_at_ns = now_ns;
    for (uint32_t i = 0; i < h->shards_n; i++) {
        hangs |= h->files[i].calls_ended < h->calls_begun[i];
        h->calls_begun[i] = h->files[i].calls_begun;
    }
    if (hangs && !h->hangs) {
        node_log("error",
                 "SLOW DISK: a write or flush in %s has not returned for seconds; this node "
                 "confirms no write until it does",
                 h->files[0].folder);
    }
    h->hangs = hangs;
}

static json_t *flush_json(const struct disk_health *h)
{
    struct latency sum = {0};

    for (const struct disk_files *f = h->files; f < h->files + h->shards_n; f++) {
        for (size_t i = 0; i < LATENCY_BUCKETS; i++) {
            sum.buckets[i] += f->flushes[i];
        }
        sum.sum_us += f->flush_us;
    }
    return metrics_latency_json(sum.buckets, LATENCY_BUCKETS, sum.sum_us);
}

json_t *disk_health_json(const struct disk_health *h)
{
    const enum journal_state journal = disk_guard_state(h->guard);
    json_t *o = json_pack("{s:b,s:b,s:b,s:b,s:b,s:o}", "full", (int)h->is_full, "nearly_full",
                          (int)h->is_nearly_full, "slow", (int)h->is_slow, "journal_lost",
                          journal == JOURNAL_LOST, "journal_rewritten",
                          journal == JOURNAL_REWRITTEN, "flush", flush_json(h));

    field_set_unsigned(o, "size_bytes", h->usage.size_bytes);
    field_set_unsigned(o, "left_bytes", left_bytes(h));
    field_set_unsigned(o, "journal_bytes", h->space.journal_bytes);
    field_set_unsigned(o, "reserved_bytes", reserved_bytes(h));
    field_set_unsigned(o, "writes_refused", h->space.writes_refused);
    field_set_unsigned(o, "stalled_ms", h->stalled_ns / 1000000);
    return o;
}

const char *disk_health_state(const struct disk_health *h)
{
    return h->is_full ? "full" : h->is_nearly_full ? "nearly_full" : h->is_slow ? "slow" : "ok";
}

const char *disk_health_journal(const struct disk_health *h)
{
    static const char *const names[] = {
        [JOURNAL_INTACT] = "ok", [JOURNAL_LOST] = "lost", [JOURNAL_REWRITTEN] = "rewritten"};

    return names[disk_guard_state(h->guard)];
}
