// SPDX-License-Identifier: Apache-2.0
#include "trusted/cas/group/cas_seats.h"

#include "common/hex.h"
#include "os/json_field.h"
#include "trusted/cas/cas_internal.h"
#include "trusted/crypto/entropy.h"

#include <stdio.h>

struct cas_id cas_id_new(void)
{
    struct cas_id id;
    uint8_t bytes[sizeof(id.hex) / 2];

    entropy_fill(bytes, sizeof(bytes));
    (void)hex_encode(bytes, sizeof(bytes), id.hex);
    return id;
}

struct cas_id cas_id_read(const json_t *object, const char *key)
{
    const char *text = field_text(object, key);
    struct cas_id id = {{0}};

    if (strlen(text) == sizeof(id.hex) - 1) {
        memcpy(id.hex, text, sizeof(id.hex));
    }
    return id;
}

bool cas_id_is(const struct cas_id *a, const struct cas_id *b)
{
    return a->hex[0] != '\0' && CRYPTO_memcmp(a->hex, b->hex, sizeof(a->hex)) == 0;
}

uint32_t cas_seats_taken(const struct cas_seats *s)
{
    uint32_t set = 0;

    for (int i = 0; i < CAS_SEATS_MAX; i++) {
        set |= (uint32_t)(s->at[i].id.hex[0] != '\0') << i;
    }
    return set;
}

uint32_t cas_seats_counted(const struct cas_seats *s)
{
    uint32_t set = 0;

    for (int i = 0; i < CAS_SEATS_MAX; i++) {
        set |= (uint32_t)s->at[i].counts << i;
    }
    return set;
}

int cas_seats_find(const struct cas_seats *s, const struct cas_id *id)
{
    for (int i = 0; i < CAS_SEATS_MAX; i++) {
        if (cas_id_is(&s->at[i].id, id)) {
            return i;
        }
    }
    return CAS_NO_SEAT;
}

bool cas_seats_agree(const struct cas_seats *s, const struct cas_id yes[static CAS_SEATS_MAX],
                     enum cas_quorum quorum)
{
    bool by_disks = quorum == CAS_QUORUM_DISKS || QUORUM_PLANTED(QUORUM_PLANT_DISKS_VOTE);
    int seats = 0, present = 0, votes = 0;

    for (int i = 0; i < CAS_SEATS_MAX; i++) {
        if (s->at[i].counts) {
            seats++;
            present += yes[i].hex[0] != '\0';
            votes += cas_id_is(&yes[i], &s->at[i].voter);
        }
    }
    return 2 * (by_disks ? present : votes) > seats || present == seats;
}

/* ---- changes ---- */

struct sets {
    uint32_t counted, ready;
    uint32_t vacant, stale; /* ready, and the vote is nobody's; another process's */
    uint32_t leaving;
    uint32_t succeeded; /* another seat answers at its address */
};

static struct sets survey(const struct cas_seats *s, const struct cas_attendance *a)
{
    struct sets k = {.counted = cas_seats_counted(s)};

    for (int i = 0; i < CAS_SEATS_MAX; i++) {
        const struct cas_seat *seat = &s->at[i];
        bool is_ready = a->ready[i].hex[0] != '\0';

        k.ready |= (uint32_t)is_ready << i;
        k.leaving |= (uint32_t)seat->leaves << i;
        if (is_ready && seat->counts && !cas_id_is(&seat->voter, &a->ready[i])) {
            *(seat->voter.hex[0] == '\0' ? &k.vacant : &k.stale) |= 1U << i;
        }
        for (int other = 0; !is_ready && other < CAS_SEATS_MAX; other++) {
            if (a->ready[other].hex[0] != '\0' && s->at[other].counts &&
                strcmp(s->at[other].address, seat->address) == 0) {
                k.succeeded |= 1U << i;
            }
        }
    }
    return k;
}

/* The seats of `candidates` that have the address of one of `others`. */
static uint32_t at_address_of(const struct cas_seats *s, uint32_t candidates, uint32_t others)
{
    uint32_t set = 0;

    for (int i = 0; i < CAS_SEATS_MAX; i++) {
        for (int other = 0; other < CAS_SEATS_MAX; other++) {
            if ((others >> other & 1) != 0 && strcmp(s->at[other].address, s->at[i].address) == 0) {
                set |= 1U << i;
            }
        }
    }
    return set & candidates;
}

static struct cas_seats_step give(struct cas_seats *s, const struct cas_attendance *a, uint32_t set)
{
    int place = __builtin_ctz(set);

    s->at[place].counts = true;
    s->at[place].voter = a->ready[place];
    if (s->pact.hex[0] == '\0' && __builtin_popcount(cas_seats_counted(s)) >= 3) {
        s->pact = cas_id_new();
    }
    return (struct cas_seats_step){.what = "votes", .place = place};
}

static struct cas_seats_step demote(struct cas_seats *s, const struct cas_attendance *a,
                                    uint32_t set)
{
    uint32_t others = set & ~(1U << a->leader);
    int place;

    if (others == 0) {
        return (struct cas_seats_step){.resigns = (cas_seats_counted(s) & ~set) != 0};
    }
    place = 31 - __builtin_clz(others);
    s->at[place].counts = false;
    s->at[place].voter = (struct cas_id){{0}};
    return (struct cas_seats_step){.what = "stands by", .place = place};
}

/* QRM-6: towards one, three or five counted seats. A successor counts before its predecessor stops
 * to, and only the owner makes a group smaller than three. */
static struct cas_seats_step resize(struct cas_seats *s, const struct cas_attendance *a,
                                    const struct sets *k)
{
    uint32_t standbys = k->ready & ~k->counted & ~k->leaving;
    uint32_t doomed = k->counted & (k->leaving | k->succeeded | a->overdue);
    uint32_t silent = k->counted & ~k->ready;
    uint32_t heir = at_address_of(s, standbys, silent);
    uint32_t eligible = standbys | (k->counted & ~doomed & ~at_address_of(s, silent, heir));
    int n = __builtin_popcount(k->counted);
    bool grows = n < CAS_SEATS_COUNTED && __builtin_popcount(standbys) > n % 2;

    if (__builtin_popcount(eligible) >= 3 &&
        placement_zones_with(&a->zones, eligible | k->counted, 2) != 0) {
        int place = cas_seats_by_zones(a, k->counted, k->ready, eligible);

        if (place == CAS_NO_SEAT) {
            return (struct cas_seats_step){.resigns = !s->at[a->leader].counts};
        }
        return s->at[place].counts ? demote(s, a, 1U << place) : give(s, a, 1U << place);
    }
    if (n % 2 == 0 && n > 2 && (doomed != 0 || !grows)) {
        return demote(s, a, doomed != 0 ? doomed : silent != 0 ? silent : k->counted);
    }
    if (grows || heir != 0 || (standbys != 0 && doomed != 0)) {
        return give(s, a, heir != 0 ? heir : standbys);
    }
    if ((k->counted & k->leaving) != 0) {
        return demote(s, a, k->counted & k->leaving);
    }
    return (struct cas_seats_step){.resigns = !s->at[a->leader].counts};
}

static struct cas_seats_step choose(struct cas_seats *s, const struct cas_attendance *a)
{
    const struct sets k = survey(s, a);
    uint32_t gone = (k.leaving | k.succeeded) & ~k.counted & ~(1U << a->leader);

    if (s->pact.hex[0] != '\0' && !s->is_bound) {
        s->is_bound = true;
        return (struct cas_seats_step){.what = "leads a group of three", .place = a->leader};
    }
    if (k.vacant != 0) {
        return give(s, a, k.vacant);
    }
    if (k.stale != 0) {
        s->at[__builtin_ctz(k.stale)].voter = (struct cas_id){{0}};
        return (struct cas_seats_step){.what = "was restarted", .place = __builtin_ctz(k.stale)};
    }
    if (gone != 0) {
        s->at[__builtin_ctz(gone)] = (struct cas_seat){0};
        return (struct cas_seats_step){.what = "has lost its seat", .place = __builtin_ctz(gone)};
    }
    if (a->shrinks && s->at[a->leader].counts) {
        return demote(s, a, (k.counted & ~k.ready) != 0 ? k.counted & ~k.ready : k.counted);
    }
    return resize(s, a, &k);
}

struct cas_seats_step cas_seats_advance(struct cas_seats *s, const struct cas_attendance *a)
{
    struct cas_seats next = *s;
    struct cas_seats_step step = choose(&next, a);

    /* A change that those who answer cannot confirm would stop the group. */
    if (!cas_seats_agree(&next, a->ready, a->quorum)) {
        return (struct cas_seats_step){0};
    }
    *s = next;
    return step;
}

/* ---- the row ---- */

json_t *cas_seats_json(const struct cas_seats *s)
{
    json_t *list = json_array();

    for (int i = 0; i < CAS_SEATS_MAX; i++) {
        const struct cas_seat *k = &s->at[i];

        if (json_array_append_new(list,
                                  json_pack("{s:s,s:s,s:s,s:s,s:b,s:b}", "tee", k->tee.name, "id",
                                            k->id.hex, "voter", k->voter.hex, "address", k->address,
                                            "counts", k->counts, "leaves", k->leaves)) != 0) {
            json_decref(list);
            return NULL;
        }
    }
    return json_pack("{s:I,s:s,s:b,s:o}", "term", (json_int_t)s->term, "pact", s->pact.hex, "bound",
                     s->is_bound, "seats", list);
}

bool cas_seats_read(struct cas_seats *s, const json_t *row)
{
    const json_t *list = json_object_get(row, "seats");

    s->term = field_unsigned(row, "term");
    s->pact = cas_id_read(row, "pact");
    s->is_bound = field_flag(row, "bound");
    for (size_t i = 0; i < CAS_SEATS_MAX; i++) {
        const json_t *j = json_array_get(list, i);
        struct cas_seat *k = &s->at[i];

        k->id = cas_id_read(j, "id");
        k->voter = cas_id_read(j, "voter");
        (void)snprintf(k->address, sizeof(k->address), "%s", field_text(j, "address"));
        k->tee = cas_tee_read(j);
        k->counts = field_flag(j, "counts");
        k->leaves = field_flag(j, "leaves");
    }
    return json_array_size(list) == CAS_SEATS_MAX && cas_seats_counted(s) != 0;
}
