// SPDX-License-Identifier: Apache-2.0
#include "trusted/cas/recovery/cas_pack.h"

#include "trusted/config/explain.h"
#include "trusted/crypto/entropy.h"

#include <stdio.h>

static void key_of_set(const struct secret *shares, uint32_t set, struct secret *ret)
{
    static const uint8_t salt[] = "avocado recovery set";
    struct bytes parts[CAS_HOLDERS_MAX];
    size_t n = 0;

    for (unsigned i = 0; i < CAS_HOLDERS_MAX; i++) {
        if ((set >> i & 1) != 0) {
            parts[n++] = (struct bytes){shares[i].b, sizeof(shares[i].b)};
        }
    }
    hmac_sha256((struct bytes){salt, sizeof(salt)}, parts, n, ret->b); /* HKDF-Extract */
}

static json_t *hash_of(const struct secret *share)
{
    uint8_t hash[SHA256_LEN];

    kdf_expand(share, "avocado recovery share", (struct mbytes){hash, sizeof(hash)});
    return cas_json_bytes((struct bytes){hash, sizeof(hash)});
}

static json_t *holder_json(EVP_PKEY *key, const struct secret *share, struct explain *why)
{
    uint8_t print[SHA256_LEN];
    struct wrapped w;

    if (!wrap_fingerprint(key, print) || wrap_seal(key, share, &w, why) != OK) {
        return NULL;
    }
    return json_pack("{s:o,s:o,s:o}", "key", cas_json_bytes((struct bytes){print, sizeof(print)}),
                     "share", cas_json_bytes((struct bytes){w.der, w.n}), "hash", hash_of(share));
}

static enum err make(const struct secret *root, const struct wrap_keys *holders, uint32_t need,
                     json_t **ret, struct explain *why)
{
    struct secret shares[CAS_HOLDERS_MAX];
    bool good = true;
    json_t *pack;

    if (holders->n > CAS_HOLDERS_MAX || need < 1 || need > holders->n) {
        explain(why,
                "%u of %zu different recovery keys: there may be 1 to %d, and 1 to all be needed",
                need, holders->n, CAS_HOLDERS_MAX);
        return ERR_USAGE;
    }
    explain(why, "out of memory");
    pack = json_pack("{s:i,s:[],s:{}}", "need", (int)need, "holders", "sets");
    for (size_t i = 0; good && i < holders->n; i++) {
        entropy_fill(shares[i].b, sizeof(shares[i].b));
        good = json_array_append_new(json_object_get(pack, "holders"),
                                     holder_json(holders->key[i], &shares[i], why)) == 0;
    }
    for (uint32_t set = 1; good && set < 1U << holders->n; set++) {
        SECRET_LOCAL key;
        char name[12];

        if ((uint32_t)__builtin_popcount(set) == need) {
            key_of_set(shares, set, &key);
            (void)snprintf(name, sizeof(name), "%u", set);
            good = json_object_set_new(json_object_get(pack, "sets"), name,
                                       cas_box_seal_key(&key, "root", root)) == 0;
        }
    }
    wipe(shares, sizeof(shares));
    if (!good) {
        json_decref(pack);
        return ERR_IO;
    }
    *ret = pack;
    return OK;
}

enum err cas_pack_make(const struct secret *root, const char *holders_pem, uint32_t need,
                       json_t **ret, struct explain *why)
{
    struct wrap_keys keys = {0};
    enum err err = wrap_read_public(
        (struct bytes){(const uint8_t *)holders_pem, strlen(holders_pem)}, &keys, why);

    err = err == OK ? make(root, &keys, need, ret, why) : err;
    wrap_keys_free(&keys);
    return err;
}

int cas_pack_holder(const json_t *pack, const struct secret *share)
{
    json_t *hash = hash_of(share);
    int found = -1;

    for (size_t i = 0; i < CAS_HOLDERS_MAX; i++) {
        const json_t *holder = json_array_get(json_object_get(pack, "holders"), i);

        found = json_equal(hash, json_object_get(holder, "hash")) ? (int)i : found;
    }
    json_decref(hash);
    return found;
}

bool cas_pack_open(const json_t *pack, const struct secret shares[static CAS_HOLDERS_MAX],
                   uint32_t set, struct secret *ret_root)
{
    SECRET_LOCAL key;
    char name[12];

    key_of_set(shares, set, &key);
    (void)snprintf(name, sizeof(name), "%u", set);
    return cas_box_open_key(&key, "root", json_object_get(json_object_get(pack, "sets"), name),
                            ret_root);
}
