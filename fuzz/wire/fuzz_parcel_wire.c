// SPDX-License-Identifier: Apache-2.0
/* Parcels (RPC-36). The input is taken apart as a datagram from the network. It also describes a
 * burst of packets, which must come out of their parcels as they went in. */
#include "common/arithmetic.h"
#include "common/check.h"
#include "common/index_shard.h"
#include "os/net/udp_parcels.h"

#include <stdlib.h>
#include <string.h>

enum { SHARDS = 8, PACKET_MIN = RPC_HEADER_LEN + AEAD_TAG_LEN, AT_PLACE = 8, BYTES_PER_PACKET = 3 };

struct burst {
    struct udp_sender sender;
    uint32_t lens[UDP_BATCH];
    uint8_t sealed[UDP_BATCH][DATAGRAM_MAX], slots[UDP_BATCH][DATAGRAM_MAX];
};

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* A copy of exactly that size lets the sanitizer see an access beyond it. */
static void unpack_any_bytes(struct bytes datagram)
{
    uint8_t *copy = malloc(greater(datagram.n, 1));
    size_t at = 0;

    CHECK(copy != nullptr);
    bytes_copy(copy, datagram);
    do {
        uint32_t len;
        const uint32_t taken = udp_unpack((struct mbytes){copy + at, datagram.n - at}, &len);

        CHECK(len <= taken && taken <= datagram.n - at);
        CHECK(len >= PACKET_MIN || len == datagram.n - at);
        at += taken;
    } while (at < datagram.n);
    free(copy);
}

/* Two bytes give the length. The third gives the shard, the node, and whether it takes parcels. */
static void queue_packet(struct burst *b, const uint8_t choice[static BYTES_PER_PACKET])
{
    const uint32_t place = b->sender.n++;
    const uint32_t index = index_bits_of_shard(choice[2] % SHARDS, SHARDS, true) |
                           ((choice[2] & 0x80) == 0 ? INDEX_PARCELS : 0);
    const union udp_name node = {.v4 = {.sin_family = AF_INET, .sin_port = choice[2] / SHARDS % 2}};
    uint8_t *p = b->sealed[place];

    b->lens[place] =
        PACKET_MIN + (choice[0] | (uint32_t)choice[1] << 8) % (DATAGRAM_MAX - PACKET_MIN + 1);
    memset(p, choice[0], DATAGRAM_MAX);
    memcpy(p, (const uint8_t[]){0x11, 1, 0, 0}, INDEX_OFFSET);
    memcpy(p + INDEX_OFFSET, &index, sizeof(index));
    p[AT_PLACE] = (uint8_t)place;
    memcpy(b->slots[place], p, DATAGRAM_MAX);
    b->sender.packets[place] = (struct udp_departing){
        .p = b->slots[place], .len = b->lens[place], .name_len = sizeof(node.v4), .name = node};
}

/* Adds the places of the parcel's packets to `seen`. */
static uint32_t check_parcel(const struct burst *b, const struct udp_departing *parcel,
                             uint32_t seen)
{
    CHECK(parcel->len <= DATAGRAM_MAX);
    for (uint32_t at = 0; at < parcel->len;) {
        uint8_t *packet = parcel->p + at;
        uint32_t len;

        at += udp_unpack((struct mbytes){packet, parcel->len - at}, &len);
        const uint32_t place = packet[AT_PLACE];

        CHECK(place < b->sender.n && (seen >> place & 1) == 0);
        CHECK(len == b->lens[place] && memcmp(packet, b->sealed[place], len) == 0);
        CHECK(parcel->name.v4.sin_port == b->sender.packets[place].name.v4.sin_port);
        seen |= UINT32_C(1) << place;
    }
    return seen;
}

static void pack_and_unpack(struct bytes choices)
{
    static struct burst b;
    uint32_t seen = 0;

    udp_sender_init(&b.sender);
    b.sender.packs = true;
    for (size_t i = 0; i < lesser(choices.n / BYTES_PER_PACKET, UDP_BATCH); i++) {
        queue_packet(&b, choices.p + i * BYTES_PER_PACKET);
    }
    udp_pack(&b.sender);
    for (uint32_t i = 0; i < b.sender.n; i++) {
        if (b.sender.packets[i].p != nullptr) {
            seen = check_parcel(&b, &b.sender.packets[i], seen);
        }
    }
    CHECK(seen == (UINT64_C(1) << b.sender.n) - 1);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    unpack_any_bytes((struct bytes){data, size});
    pack_and_unpack((struct bytes){data, size});
    return 0;
}
