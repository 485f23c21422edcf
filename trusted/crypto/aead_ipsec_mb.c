// SPDX-License-Identifier: Apache-2.0
#include "trusted/crypto/aead_internal.h"

#ifdef HAVE_IPSEC_MB

#include "trusted/crypto/ct.h"
#include "trusted/crypto/gcm_code.h"

#include <stdlib.h>

_Static_assert(sizeof(struct gcm_key_data) <= sizeof(struct aead_key), "enlarge aead_key.opaque");
_Static_assert(_Alignof(struct gcm_key_data) <= _Alignof(struct aead_key), "align aead_key more");
_Static_assert(IMB_GCM_256_KEY_LEN == sizeof(struct secret), "AES-256");

struct ipsec_mb {
    struct aead base;
    struct gcm_code code;
    struct gcm_context_data scratch;
    uint64_t want[2]; /* The tag that is computed. On the stack it would need a guard each time. */
};

static struct ipsec_mb *of(struct aead *a)
{
    return (struct ipsec_mb *)a;
}

static const struct gcm_key_data *expanded(const struct aead_key *k)
{
    return (const void *)k->opaque;
}

static void close_state(struct aead *a)
{
    struct ipsec_mb *m = of(a);

    wipe(m, sizeof(*m));
    free(m);
}

static void key_init(struct aead *a, struct aead_key *k, const struct secret *key)
{
    of(a)->code.expand(key->b, (struct gcm_key_data *)(void *)k->opaque);
}

static void key_fini(struct aead *a, const struct aead_key *k)
{
    (void)a;
    (void)k;
}

static void seal(struct aead *a, const struct aead_key *k, const struct aead_io *io,
                 uint8_t ret_tag[static AEAD_TAG_LEN])
{
    struct ipsec_mb *m = of(a);

    m->code.encrypt(expanded(k), &m->scratch, io->out, io->in, io->n, io->nonce, io->aad.p,
                    io->aad.n, ret_tag, AEAD_TAG_LEN);
}

static bool open(struct aead *a, const struct aead_key *k, const struct aead_io *io,
                 const uint8_t tag[static AEAD_TAG_LEN])
{
    struct ipsec_mb *m = of(a);
    uint64_t given;

    /* A call that was refused leaves `want` alone; then it must not match. */
    _Static_assert(sizeof(m->want) == AEAD_TAG_LEN, "a tag");
    memcpy(&given, tag, sizeof(given));
    m->want[0] = ~given;
    m->code.decrypt(expanded(k), &m->scratch, io->out, io->in, io->n, io->nonce, io->aad.p,
                    io->aad.n, (uint8_t *)m->want, AEAD_TAG_LEN);
    return ct_equal(m->want, tag, AEAD_TAG_LEN);
}

struct aead *aead_ipsec_mb_open(void)
{
    static const struct aead_ops ops = {.close = close_state,
                                        .key_init = key_init,
                                        .key_fini = key_fini,
                                        .seal = seal,
                                        .open = open};
    struct gcm_code code;
    struct ipsec_mb *m =
        gcm_code_find(&code) ? aligned_alloc(_Alignof(struct ipsec_mb), sizeof(*m)) : NULL;

    if (m == NULL) {
        return NULL;
    }
    *m = (struct ipsec_mb){.base = {.ops = &ops, .name = code.name}, .code = code};
    return &m->base;
}

enum aead_impl aead_best(void)
{
    return gcm_code_exists() ? AEAD_IPSEC_MB : AEAD_OPENSSL;
}

#else

struct aead *aead_ipsec_mb_open(void)
{
    return NULL;
}

enum aead_impl aead_best(void)
{
    return AEAD_OPENSSL;
}

#endif
