// SPDX-License-Identifier: Apache-2.0
/* The gateway's reads (embed.h). client/core/core_read.c makes them. */
#include "client/client.h"
#include "client/core/core_read.h"
#include "client/embed.h"
#include "client/txn/transaction.h"
#include "common/level.h"
#include "os/clock.h"

bool client_has_checks(const struct avo_client *c)
{
    return c->core != nullptr && c->level >= LEVEL_0_9 && core_has_checks(c->core);
}

bool client_majorities_are_near(const struct avo_client *c)
{
    return c->core != nullptr && core_majorities_are_near(c->core);
}

bool client_start_read(struct avo_client *c, const struct client_read *read)
{
    const bool is_in_txn = read->txn != nullptr;
    const struct core_read_options options = {
        .values = (read->flags & AVO_NO_VALUE) == 0,
        .times = (read->flags & AVO_RETURN_TTL) != 0,
        .may_be_near = (read->flags & CLIENT_READ_NEAR) != 0,
        .needs_flush = is_in_txn || (read->flags & CLIENT_READ_FLUSHED) != 0,
        .is_plain = read->is_plain,
        .is_for_write = is_in_txn,
        .user = read->user};

    if (!client_has_checks(c) || client_is_dead(c) ||
        (is_in_txn && !txn_takes_read(read->txn->life, read->keys[0])) ||
        !core_read_start(c->core, c->unsent > 0 ? 0 : clock_now_ns(), read->keys, read->n,
                         &options)) {
        return false;
    }
    c->unsent++;
    return true;
}

bool client_take_read(struct avo_client *c, struct client_read_end *ret)
{
    struct core_read *r = c->core == nullptr ? nullptr : core_read_peek(c->core);

    if (r == nullptr) {
        return false;
    }
    *ret = (struct client_read_end){.read = r,
                                    .user = r->options.user,
                                    .late_places = r->failed_places,
                                    .held_bytes = core_read_take(c->core, r)};
    while (ret->found_n < r->n && r->keys[ret->found_n].state != LOOK_ASK && !ret->ends_later) {
        ret->ends_later = r->keys[ret->found_n].is_recent;
        ret->value_bytes += r->keys[ret->found_n++].value.n;
    }
    return true;
}

void client_read_result(const struct core_read *read, uint32_t i, uint32_t flags,
                        struct avo_result *ret)
{
    const struct read_key *key = &read->keys[i];
    const bool is_hidden =
        key->kind != 0 && (flags & (AVO_ANY_KIND | AVO_NO_VALUE)) == 0; /* KND-2 */

    *ret = (struct avo_result){.op = AVO_GET,
                               .status = key->state != LOOK_LIVE ? AVO_NOT_FOUND
                                         : is_hidden             ? AVO_WRONG_KIND
                                                                 : AVO_OK,
                               .version = {key->tag.ts, key->tag.writer, key->tag.rmwc},
                               .ttl_ms = key->ttl_ms,
                               .kind = (enum avo_kind)key->kind};
    ret->reserved[CLIENT_NEAR_WORD] =
        (key->is_near ? CLIENT_RESULT_NEAR : 0U) | (key->is_shared ? CLIENT_RESULT_SHARED : 0U);
    if (read->options.values && !is_hidden) {
        ret->value = key->value.p;
        ret->value_len = key->value.n;
    }
}

bool client_read_enter(const struct core_read *read, struct avo_txn *txn)
{
    const struct read_key *key = read->keys;
    const struct txn_read found = {
        .result = {.status = key->state == LOOK_LIVE ? OK : ERR_NOT_FOUND,
                   .is_near = key->is_near,
                   .kind = key->kind,
                   .tag = key->tag,
                   .ttl_ms = key->ttl_ms,
                   .value = key->value},
        .is_open = key->state == LOOK_ASK,
        .has_ttl = read->options.times,
        .has_value = read->options.values,
        .now_ns = key->ttl_ms != 0 ? clock_now_ns() : 0};

    return txn_take_read(txn->life, key->key, &found);
}

void client_free_read(struct avo_client *c, struct core_read *read)
{
    core_read_free(c->core, read);
}
