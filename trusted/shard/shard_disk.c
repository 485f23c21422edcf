// SPDX-License-Identifier: Apache-2.0
/* The journal of a shard, as far as other threads give it orders. */
#include "common/check.h"
#include "trusted/replica/replica_cache.h"
#include "trusted/shard/shard_internal.h"

static void follow_disk_key(struct shard *s)
{
    if (atomic_load(&s->key_state) == KEY_OFFERED) {
        replica_disk_change_key(s->replica, s->offered_key);
        atomic_store(&s->key_state, KEY_CHANGING);
    }
    if (replica_disk_has_one_key(s->replica)) {
        atomic_store(&s->key_state, KEY_SETTLED);
    }
}

void shard_serve_disk(struct shard *s)
{
    uint64_t mark = atomic_load(&s->mark_asked);

    if (atomic_load(&s->key_state) != KEY_SETTLED) {
        follow_disk_key(s);
    }
    if (mark != replica_disk_last_mark(s->replica)) {
        replica_disk_mark(s->replica, mark);
    }
    replica_disk_poll(s->replica, s->now_ns);
    atomic_store_explicit(&s->mark_written, replica_disk_flushed_mark(s->replica),
                          memory_order_release);
    atomic_store_explicit(&s->disk_has_news, replica_disk_has_news(s->replica),
                          memory_order_release);
}

enum err shard_disk_open(struct shard *s, struct replica_disk_config *c)
{
    c->aead = s->aead;
    TRY(replica_disk_open(s->replica, s->now_ns, c));
    s->has_disk = true;
    s->key_state = replica_disk_has_one_key(s->replica) ? KEY_SETTLED : KEY_CHANGING;
    s->mark_asked = s->mark_written = replica_disk_last_mark(s->replica);
    return OK;
}

uint64_t shard_cache_load(struct shard *s, struct replica_disk_config *c)
{
    c->aead = s->aead;
    return replica_cache_load(s->replica, c);
}

enum err shard_space_open(struct shard *s, const struct replica_space_config *c)
{
    return replica_space_open(s->replica, c);
}

bool shard_disk_has_news(const struct shard *s)
{
    return atomic_load(&s->disk_has_news);
}

void shard_disk_ask_mark(struct shard *s, uint64_t mark)
{
    atomic_store(&s->mark_asked, mark);
}

bool shard_disk_has_one_key(const struct shard *s)
{
    return atomic_load(&s->key_state) == KEY_SETTLED;
}

void shard_disk_offer_key(struct shard *s, const struct secret *key)
{
    CHECK(shard_disk_has_one_key(s));
    s->offered_key = key;
    atomic_store(&s->key_state, KEY_OFFERED);
}

void shard_disk_mark_at_close(struct shard *s, uint64_t mark)
{
    s->mark_at_close = mark;
}

uint64_t shard_disk_mark(const struct shard *s)
{
    return atomic_load(&s->mark_written);
}

void shard_disk_close(struct shard *s)
{
    if (s == NULL || !s->has_disk) {
        return;
    }
    if (s->mark_at_close != 0) {
        replica_disk_mark(s->replica, s->mark_at_close);
    }
    replica_disk_flush(s->replica);
    s->has_disk = false;
}
