// SPDX-License-Identifier: Apache-2.0
#include "trusted/control/marks_text.h"

#include "common/hex.h"
#include "trusted/crypto/ct.h"

struct signed_marks {
    struct marks marks;
    uint8_t mac[SHA256_LEN];
};
_Static_assert(sizeof(struct signed_marks) == 416, "it is stored as it lies in memory");

static void mac_of(const struct secret *key, const struct marks *m, uint8_t to[static SHA256_LEN])
{
    hmac_sha256((struct bytes){key->b, sizeof(key->b)},
                &(struct bytes){(const uint8_t *)m, sizeof(*m)}, 1, to);
}

void marks_to_text(const struct secret *key, const struct marks *m, char to[static MARKS_TEXT_MAX])
{
    struct signed_marks s;

    s.marks = *m;
    mac_of(key, m, s.mac);
    (void)hex_encode(&s, sizeof(s), to);
}

bool marks_from_text(const struct secret *key, const char *text, struct marks *ret)
{
    uint8_t mac[SHA256_LEN];
    struct signed_marks s;

    if (text == NULL || !hex_decode(text, strlen(text), HEX_LOWER, &s, sizeof(s))) {
        return false;
    }
    mac_of(key, &s.marks, mac);
    if (!ct_equal(mac, s.mac, sizeof(mac))) {
        return false;
    }
    *ret = s.marks;
    return true;
}

const char *disk_key_id(const uint8_t key[static sizeof(struct secret)],
                        char to[static DISK_KEY_ID_SIZE])
{
    uint8_t id[DISK_KEY_ID_SIZE / 2];
    SECRET_LOCAL secret;

    memcpy(secret.b, key, sizeof(secret.b));
    kdf_expand(&secret, "avocado disk key id", (struct mbytes){id, sizeof(id)});
    return hex_encode(id, sizeof(id), to);
}
