// SPDX-License-Identifier: Apache-2.0
/* Keys of clients that were followed by another one: CAS-42. */
#include "common/hex.h"
#include "trusted/cas/cas_internal.h"

#include <stdio.h>

enum {
    DAY_S = 86400,
    GRACE_PART = 4,  /* of a certificate's life, and a day at most */
    REMOVED_MAX = 4, /* with each renewal: more than it adds */
    ID_LEN = 2 * EVIDENCE_KEY_HASH_LEN,
};

static uint64_t grace_s(const struct cas *c)
{
    uint64_t part_s = c->policy->certificate_s / GRACE_PART;

    return part_s < DAY_S ? part_s : DAY_S;
}

static struct cas_former *find(struct cas *c, const uint8_t key_hash[static EVIDENCE_KEY_HASH_LEN])
{
    for (uint32_t i = 0; i < c->former_n; i++) {
        if (memcmp(c->former[i].key_hash, key_hash, EVIDENCE_KEY_HASH_LEN) == 0) {
            return &c->former[i];
        }
    }
    return NULL;
}

static void put(struct cas_batch *b, const struct cas_former *f, bool stays)
{
    char id[ID_LEN + 1], next[ID_LEN + 1];

    (void)hex_encode(f->key_hash, sizeof(f->key_hash), id);
    (void)hex_encode(f->next, sizeof(f->next), next);
    cas_batch_put(b, "former", id,
                  !stays ? NULL
                         : json_pack("{s:s,s:I,s:I}", "next", next, "at", (json_int_t)f->at_s,
                                     "until", (json_int_t)f->until_s));
}

bool cas_former_take(struct cas *c, const char *id, const json_t *row)
{
    const char *next = json_string_value(json_object_get(row, "next"));
    struct cas_former *f = &c->former[c->former_n];

    if (c->former_n == CAS_FORMER_MAX || next == NULL ||
        !hex_decode(id, strlen(id), HEX_LOWER, f->key_hash, sizeof(f->key_hash)) ||
        !hex_decode(next, strlen(next), HEX_LOWER, f->next, sizeof(f->next))) {
        return false;
    }
    f->at_s = (uint64_t)json_integer_value(json_object_get(row, "at"));
    f->until_s = (uint64_t)json_integer_value(json_object_get(row, "until"));
    c->former_n++;
    return true;
}

/* Those whose certificates have ended anyway; without any such the one that ends first, if there is
 * no room. Their places, the highest first. */
static uint32_t outdated(const struct cas *c, uint32_t ret[static REMOVED_MAX])
{
    uint32_t n = 0, first = 0;

    for (uint32_t i = c->former_n; i-- > 0 && n < REMOVED_MAX;) {
        if (c->former[i].until_s < c->clock.time_s) {
            ret[n++] = i;
        }
    }
    if (n == 0 && c->former_n == CAS_FORMER_MAX) {
        for (uint32_t i = 1; i < c->former_n; i++) {
            first = c->former[i].until_s < c->former[first].until_s ? i : first;
        }
        ret[n++] = first;
    }
    return n;
}

/* The key that is shown has a successor now. */
static bool remember(struct cas_turn *t, struct cas_batch *b, const struct cas_former *f)
{
    uint32_t gone[REMOVED_MAX], gone_n = outdated(t->c, gone);
    struct cas *c = t->c;

    for (uint32_t i = 0; i < gone_n; i++) {
        put(b, &c->former[gone[i]], false);
    }
    put(b, f, true);
    if (!cas_commit(t, b)) {
        return false;
    }
    for (uint32_t i = 0; i < gone_n; i++) {
        c->former[gone[i]] = c->former[--c->former_n];
    }
    c->former[c->former_n++] = *f;
    return true;
}

/* What the log says of two keys. */
static void audit(const struct cas_turn *t, struct cas_batch *b, const struct cas_former *f,
                  const char *how)
{
    char was[ID_LEN + 1], next[ID_LEN + 1], who[96];

    (void)hex_encode(f->key_hash, sizeof(f->key_hash), was);
    (void)hex_encode(f->next, sizeof(f->next), next);
    cas_batch_audit(b, t->r->now_s, "renew", cas_who(t, who), "key %.*s follows %.*s%s",
                    CAS_HASH_SHOWN, next, CAS_HASH_SHOWN, was, how);
}

/* One key has two successors: two processes use it, or two people. */
static bool follow_again(struct cas_turn *t, const struct cas_former *was,
                         const struct cas_former *f)
{
    char when[32], who[96];
    struct cas_batch b;

    /* Another certificate for the former key itself would outlast our memory of it. */
    if (t->c->clock.time_s > was->at_s + grace_s(t->c) ||
        memcmp(f->key_hash, f->next, sizeof(f->next)) == 0) {
        cas_refuse(t, 403, "FORMER_KEY",
                   "the key of %s was renewed at %s, for another key than this one; if nobody of "
                   "yours did that, it was stolen; 'avocado client rotate' gives a new one",
                   cas_who(t, who), attest_time_format(was->at_s, when));
        return false;
    }
    cas_batch_start(t->c, &b);
    cas_note_certificate(t->c, t->name.client, &b);
    audit(t, &b, f, ", which another key has followed already");
    if (!cas_commit(t, &b)) {
        return false;
    }
    (void)snprintf(t->to->log, sizeof(t->to->log),
                   "%s renewed one key twice, for different keys: does somebody else have it?",
                   cas_who(t, who));
    return true;
}

/* Its key never leaves its process, so none can be left behind; and its renewal must not wait for a
 * disk that is full: the log hears of it later. */
static void note_member(struct cas *c, uint32_t incarnation,
                        const uint8_t key[static EVIDENCE_KEY_HASH_LEN])
{
    struct cas_claim *m = cas_find_claim(c, incarnation);

    if (m != NULL) {
        m->renewals++;
        memcpy(m->newest, key, sizeof(m->newest));
    }
}

bool cas_former_follow(struct cas_turn *t, EVP_PKEY *next)
{
    struct cas_former f = {.at_s = t->c->clock.time_s};
    struct identity_dates dates;
    const struct cas_former *was = find(t->c, t->key_hash);
    struct cas_batch b;

    memcpy(f.key_hash, t->key_hash, sizeof(f.key_hash));
    if (!cas_hash_key(next, f.next) || !identity_dates_of(t->r->peer, &dates)) {
        cas_refuse(t, 503, "KEY", "out of memory");
        return false;
    }
    /* The key may have a later certificate than the one that is shown. */
    f.until_s = cas_clock_dated(&t->c->clock) + t->c->policy->certificate_s;
    f.until_s = dates.until_s > f.until_s ? dates.until_s : f.until_s;
    if (t->name.role == ROLE_REPLICA) {
        note_member(t->c, t->name.incarnation, f.next);
        return true;
    }
    if (was != NULL) {
        /* Who lost our answer asks again. */
        return memcmp(was->next, f.next, sizeof(f.next)) == 0 || follow_again(t, was, &f);
    }
    cas_batch_start(t->c, &b);
    cas_note_certificate(t->c, t->name.client, &b);
    audit(t, &b, &f, "");
    return memcmp(f.key_hash, f.next, sizeof(f.next)) != 0 ? remember(t, &b, &f)
                                                           : cas_commit(t, &b);
}

void cas_former_pardon(struct cas *c, struct cas_batch *b, EVP_PKEY *key)
{
    uint8_t hash[EVIDENCE_KEY_HASH_LEN];
    struct cas_former *f = cas_hash_key(key, hash) ? find(c, hash) : NULL;

    if (f != NULL) {
        put(b, f, false);
        *f = c->former[--c->former_n];
    }
}
