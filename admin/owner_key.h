// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_OWNER_KEY_H
#define ADMIN_OWNER_KEY_H

/*
 * The owner's key (docs/security/owner-key.md). Its file holds a private key in PEM, with or
 * without a passphrase, or the URI of a key in a token. A URI may also take the place of a path.
 *
 * The key only ever signs. A process unlocks a protected key once, on its main thread, and
 * remembers the result, also a failure.
 */

#include "trusted/config/explain.h"

#include <openssl/types.h>
#include <stdbool.h>

enum owner_key_kind { OWNER_KEY_PLAIN, OWNER_KEY_ENCRYPTED, OWNER_KEY_TOKEN };

/* AUTH: a wrong passphrase or PIN. USAGE: it is no key. IO: the token or the secret is missing. */
enum err owner_key_load(int dir, const char *path, EVP_PKEY **ret, struct explain *why);
/* The same for the key that a rotation leads to, whose secret comes from another variable. */
enum err owner_key_load_next(const char *path, EVP_PKEY **ret, struct explain *why);
enum owner_key_kind owner_key_kind_of(const EVP_PKEY *key);
/* For commands that can do without the key. It never prompts, and warns if a protected key fails to
 * load with a secret from the environment. */
bool owner_key_is_available(const char *path);

struct owner_key_options {
    const char *source;      /* the path or URI of an existing key; NULL makes one */
    bool has_passphrase;     /* of the key that is made */
    bool is_next;            /* as in owner_key_load_next */
    const EVP_PKEY *sibling; /* if not NULL, an encrypted key whose passphrase is used again */
};

struct new_owner_key {
    EVP_PKEY *key;
    char *text, *public_pem; /* for owner.key and owner.pub */
};

/* Checks that the key can sign, and writes no file. Errors as above. *ret begins zeroed, and needs
 * new_owner_key_free in any case. */
enum err owner_key_prepare(const struct owner_key_options *o, struct new_owner_key *ret,
                           struct explain *why);
void new_owner_key_free(struct new_owner_key *k);

#endif
