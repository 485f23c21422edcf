// SPDX-License-Identifier: Apache-2.0
/*
 * Which states led to the present one. What members and the anchor keep is the name of a state, and
 * a name covers everything before it: so a state that grew from an older copy is told from ours
 * however long it has become. CAS-22, CAS-23
 */
#include "trusted/cas/store/cas_store_internal.h"

#include "common/check.h"
#include "trusted/crypto/ct.h"

#include <stdlib.h>

enum { HALF = CAS_MARK_LEN / 2, MAC_PARTS_MAX = 6 };

void cas_store_mac(const struct secret *key, const char *purpose, const struct bytes *parts,
                   size_t n, uint8_t ret[static SHA256_LEN])
{
    struct bytes all[MAC_PARTS_MAX + 1] = {{(const uint8_t *)purpose, strlen(purpose) + 1}};

    CHECK(n <= MAC_PARTS_MAX);
    for (size_t i = 0; i < n; i++) {
        all[i + 1] = parts[i];
    }
    hmac_sha256((struct bytes){key->b, sizeof(key->b)}, all, n + 1, ret);
}

bool cas_history_reserve(struct cas_history *h)
{
    size_t room = h->room == 0 ? 64 : 2 * h->room;
    uint8_t (*more)[SHA256_LEN] = NULL;

    if (h->n < h->room) {
        return true;
    }
    more = reallocarray(h->name, room, sizeof(*more));
    if (more == NULL) {
        return false;
    }
    h->name = more;
    h->room = room;
    return true;
}

void cas_history_drop(struct cas_history *h, size_t n)
{
    if (n > 0) {
        CHECK(n < h->n);
        h->first += n;
        h->n -= n;
        memmove(h->name, h->name + n, h->n * sizeof(*h->name));
    }
}

void cas_history_next(const struct cas_store *s, uint64_t version,
                      const uint8_t digest[static SHA256_LEN], uint8_t ret[static SHA256_LEN])
{
    static const uint8_t none[SHA256_LEN];
    const struct cas_history *h = &s->history;
    const struct bytes parts[] = {{h->n == 0 ? none : h->name[h->n - 1], SHA256_LEN},
                                  {(const uint8_t *)&version, sizeof(version)},
                                  {digest, SHA256_LEN}};

    cas_store_mac(&s->state_key, "state", parts, 3, ret);
}

/* The half of a mark that proves that it is ours. */
static void prove(const struct cas_store *s, const char *purpose, uint64_t version,
                  const uint8_t name[static HALF], uint8_t ret[static SHA256_LEN])
{
    const struct bytes parts[] = {{(const uint8_t *)&version, sizeof(version)}, {name, HALF}};

    cas_store_mac(&s->state_key, purpose, parts, 2, ret);
}

/* Release 0.1 made a mark of the version alone: it tells how far the state was, not which. */
static void old_mark(const struct cas_store *s, const char *purpose, uint64_t version,
                     uint8_t ret[static CAS_MARK_LEN])
{
    const struct bytes part = {(const uint8_t *)&version, sizeof(version)};

    cas_store_mac(&s->old_key, purpose, &part, 1, ret);
}

void cas_history_mark(const struct cas_store *s, const char *purpose,
                      uint8_t ret[static CAS_MARK_LEN])
{
    uint8_t proof[SHA256_LEN];

    if (s->history.n == 0) {
        old_mark(s, purpose, s->version, ret);
        return;
    }
    memcpy(ret, s->history.name[s->history.n - 1], HALF);
    prove(s, purpose, s->version, ret, proof);
    memcpy(ret + HALF, proof, HALF);
}

static enum cas_seen find_old(const struct cas_store *s, const char *purpose, uint64_t version,
                              const uint8_t mark[static CAS_MARK_LEN])
{
    uint64_t last = s->history.n == 0 ? s->version : s->history.first - 1;
    uint8_t good[SHA256_LEN];

    old_mark(s, purpose, version, good);
    if (!ct_equal(good, mark, sizeof(good))) {
        return CAS_SEEN_FOREIGN;
    }
    return version > last ? CAS_SEEN_NEWER : CAS_SEEN_OURS;
}

enum cas_seen cas_history_find(const struct cas_store *s, const char *purpose, uint64_t version,
                               const uint8_t mark[static CAS_MARK_LEN])
{
    const struct cas_history *h = &s->history;
    uint8_t proof[SHA256_LEN];

    prove(s, purpose, version, mark, proof);
    if (!ct_equal(proof, mark + HALF, HALF)) {
        /* QRM-28: a mark under a former root key is known by its name. */
        return version >= h->first && version - h->first + 1 < h->n &&
                       ct_equal(h->name[version - h->first], mark, HALF)
                   ? CAS_SEEN_OURS
                   : find_old(s, purpose, version, mark);
    }
    if (version > s->version || h->n == 0) {
        return CAS_SEEN_NEWER;
    }
    /* QRM-25, CAS-90: the members have followed us beyond all of those. */
    if (version < h->first || (version == h->first && version % CAS_LINE == 0)) {
        return CAS_SEEN_OURS;
    }
    if (CAS_PLANTED(purpose[0] == 'a' ? CAS_PLANT_ANCHOR_NUMBER : CAS_PLANT_SEEN_NUMBER)) {
        return CAS_SEEN_OURS;
    }
    return ct_equal(h->name[version - h->first], mark, HALF) ? CAS_SEEN_OURS : CAS_SEEN_ELSEWHERE;
}

void cas_store_mark(const struct cas_store *s, uint8_t ret[static CAS_MARK_LEN])
{
    cas_history_mark(s, "seen", ret);
}

enum cas_seen cas_store_seen(const struct cas_store *s, uint64_t version,
                             const uint8_t mark[static CAS_MARK_LEN])
{
    return cas_history_find(s, "seen", version, mark);
}

void cas_store_line_mark(const struct cas_store *s, uint64_t line,
                         const uint8_t name[static CAS_MARK_LEN], uint8_t ret[static CAS_MARK_LEN])
{
    uint8_t proof[SHA256_LEN];

    prove(s, "seen", line * CAS_LINE, name, proof);
    memcpy(ret, name, HALF);
    memcpy(ret + HALF, proof, HALF);
}
