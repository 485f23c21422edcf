// SPDX-License-Identifier: Apache-2.0
#include "trusted/control/alpn.h"

#include "common/codec.h"
#include "common/level.h"

#include <stdio.h>

enum { NAME_ROOM = 24 };

static struct bytes name_of(uint32_t level, char room[static NAME_ROOM])
{
    int n = snprintf(room, NAME_ROOM, "avocado/%u", level);

    return (struct bytes){(const uint8_t *)room, (size_t)n};
}

/* 0 for every name that this build does not offer. */
static uint32_t level_of(struct bytes name)
{
    char room[NAME_ROOM];

    for (uint32_t level = LEVEL_NEWEST; level >= LEVEL_FLOOR; level--) {
        if (bytes_equal(name, name_of(level, room))) {
            return level;
        }
    }
    return 0;
}

static int choose(SSL *ssl, const unsigned char **ret, unsigned char *ret_n,
                  const unsigned char *offer, unsigned offer_n, void *unused)
{
    struct reader r = {.rest = {offer, offer_n}};
    uint32_t best = 0;

    (void)ssl;
    (void)unused;
    while (r.rest.n > 0 && !r.failed) {
        struct bytes name = get_bytes(&r, get_u8(&r));

        if (name.p != NULL && level_of(name) > best) {
            best = level_of(name);
            *ret = name.p;
            *ret_n = (unsigned char)name.n;
        }
    }
    return best != 0 ? SSL_TLSEXT_ERR_OK : SSL_TLSEXT_ERR_NOACK;
}

bool alpn_install(SSL_CTX *ctx)
{
    uint8_t offer[LEVEL_NEWEST * NAME_ROOM];
    struct writer w = {.to = {offer, sizeof(offer)}};

    for (uint32_t level = LEVEL_NEWEST; level >= LEVEL_FLOOR; level--) {
        char room[NAME_ROOM];
        struct bytes name = name_of(level, room);

        put_u8(&w, (uint8_t)name.n);
        put_bytes(&w, name);
    }
    SSL_CTX_set_alpn_select_cb(ctx, choose, NULL);
    return SSL_CTX_set_alpn_protos(ctx, offer, (unsigned)w.len) == 0; /* here 0 means success */
}

uint32_t alpn_level(const SSL *ssl)
{
    const unsigned char *name = NULL;
    unsigned n = 0;

    SSL_get0_alpn_selected(ssl, &name, &n);
    return name == NULL ? 0 : level_of((struct bytes){name, n});
}
