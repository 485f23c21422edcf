// SPDX-License-Identifier: Apache-2.0
#include "os/net/udp_parcels.h"

#include "common/arithmetic.h"
#include "common/check.h"
#include "common/index_shard.h"

enum {
    KIND_DATA = 0x11,
    AT_LENGTH = 2,
    PACKET_MIN = RPC_HEADER_LEN + AEAD_TAG_LEN,
    PING_BYTES = PACKET_MIN + 9,
    ANY_PATH_BYTES = 545, /* RPC-28 */
    /* With so much, a shard is worth a thread of its own. Its packets then also keep their order,
     * which matters for fragments (RPC-23). */
    OWN_TRAIN_BYTES = 1100,
    ANY_RECEIVER = UINT8_MAX,
};

_Static_assert(UDP_BATCH <= 32, "a set of packets is one word");

uint32_t udp_unpack(struct mbytes rest, uint32_t *ret_len)
{
    const bool has_header = rest.n >= PACKET_MIN && rest.p[0] == KIND_DATA;
    const uint32_t len = has_header ? rest.p[AT_LENGTH] | (uint32_t)rest.p[AT_LENGTH + 1] << 8 : 0;

    if (len < PACKET_MIN || len > rest.n) {
        return *ret_len = (uint32_t)rest.n;
    }
    rest.p[AT_LENGTH] = rest.p[AT_LENGTH + 1] = 0;
    *ret_len = len;
    return len < rest.n && rest.p[len] != 0 ? len : (uint32_t)rest.n;
}

static struct udp_departing *first_of(struct udp_sender *s, uint32_t set)
{
    return &s->packets[__builtin_ctz(set)];
}

static void write_length(uint8_t *packet, uint32_t len)
{
    CHECK(packet[AT_LENGTH] == 0 && packet[AT_LENGTH + 1] == 0);
    packet[AT_LENGTH] = (uint8_t)len;
    packet[AT_LENGTH + 1] = (uint8_t)(len >> 8);
}

/* No parcel is longer than a packet that some session believes to fit the path. */
static uint32_t room_for(struct udp_sender *s, uint32_t set)
{
    uint32_t room = ANY_PATH_BYTES;

    for (; set != 0; set &= set - 1) {
        room = (uint32_t)greater(room, first_of(s, set)->len);
    }
    return room;
}

/* Appends packets to those before them, and returns the set of those that are left. */
static uint32_t fill(struct udp_sender *s, uint32_t set)
{
    const uint32_t room = room_for(s, set);
    struct udp_departing *parcel = nullptr;

    for (uint32_t rest = set; rest != 0; rest &= rest - 1) {
        struct udp_departing *d = first_of(s, rest);

        write_length(d->p, d->len);
        if (parcel == nullptr || parcel->len + d->len > room) {
            parcel = d;
            continue;
        }
        memcpy(parcel->p + parcel->len, d->p, d->len);
        parcel->len += d->len;
        d->p = nullptr;
        set &= ~(rest & -rest);
    }
    return set;
}

/* The last datagram of a train may be shorter. Padding adds at most half of the bytes. */
static void pad(struct udp_sender *s, uint32_t set)
{
    const uint32_t last = UINT32_C(1) << (31 - __builtin_clz(set));
    uint32_t longest = 0, bytes = 0, padding = 0;

    for (uint32_t rest = set; rest != 0; rest &= rest - 1) {
        longest = (uint32_t)greater(longest, first_of(s, rest)->len);
        bytes += first_of(s, rest)->len;
    }
    for (uint32_t rest = set & ~last; rest != 0; rest &= rest - 1) {
        padding += longest - first_of(s, rest)->len;
    }
    CHECK(longest <= DATAGRAM_MAX);
    for (uint32_t rest = set & ~last; rest != 0 && padding <= bytes / 2; rest &= rest - 1) {
        struct udp_departing *d = first_of(s, rest);

        memset(d->p + d->len, 0, longest - d->len);
        d->len = longest;
    }
}

static void make_train(struct udp_sender *s, uint32_t set, uint8_t receiver)
{
    if ((set & (set - 1)) == 0) {
        return;
    }
    set = fill(s, set);
    if (s->has_trains) {
        pad(s, set);
    }
    for (; set != 0; set &= set - 1) {
        first_of(s, set)->receiver = receiver;
    }
}

/* The packets all have one address. */
static void pack_for_node(struct udp_sender *s, uint32_t set)
{
    uint32_t shared = 0;

    while (set != 0) {
        const uint8_t receiver = first_of(s, set)->receiver;
        uint32_t own = 0, bytes = 0;

        for (uint32_t rest = set; rest != 0; rest &= rest - 1) {
            if (first_of(s, rest)->receiver == receiver) {
                own |= rest & -rest;
                bytes += first_of(s, rest)->len;
            }
        }
        set &= ~own;
        if (bytes >= OWN_TRAIN_BYTES) {
            make_train(s, own, receiver);
        } else {
            shared |= own;
        }
    }
    make_train(s, shared, ANY_RECEIVER);
}

static bool have_one_address(const struct udp_departing *a, const struct udp_departing *b)
{
    return a->name.v4.sin_port == b->name.v4.sin_port && a->name_len == b->name_len &&
           memcmp(&a->name, &b->name, a->name_len) == 0;
}

/* Notes each packet's receiver, and returns the set of those that may be packed. A probe of the MTU
 * follows a lone PING (RPC-27), in the same burst or the next. It may be too long, and must take no
 * others with it. */
static uint32_t choose(struct udp_sender *s)
{
    const bool had_pinged = s->has_pinged;
    uint32_t set = 0;

    s->has_pinged = false;
    for (uint32_t i = 0; i < s->n; i++) {
        struct udp_departing *d = &s->packets[i];
        const uint32_t index = index_of_datagram((struct bytes){d->p, d->len});

        d->receiver = index_receiver(index);
        s->has_pinged |= d->len == PING_BYTES;
        if (d->len >= PACKET_MIN && d->name_len != 0 && index_takes_parcels(index)) {
            set |= UINT32_C(1) << i;
        }
    }
    return had_pinged || s->has_pinged ? 0 : set;
}

void udp_pack(struct udp_sender *s)
{
    uint32_t set = s->packs && s->n != 0 ? choose(s) : 0;

    if ((set & (set - 1)) == 0) {
        return;
    }
    while (set != 0) {
        uint32_t same = 0;

        for (uint32_t rest = set; rest != 0; rest &= rest - 1) {
            same |= have_one_address(first_of(s, set), first_of(s, rest)) ? rest & -rest : 0;
        }
        pack_for_node(s, same);
        set &= ~same;
    }
}
