// SPDX-License-Identifier: Apache-2.0
#include "trusted/evidence/vtpm/tpm.h"

#include "os/address.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <sys/time.h>
#include <unistd.h>

enum {
    ST_NO_SESSIONS = 0x8001,
    ST_SESSIONS = 0x8002,
    CC_CREATE_PRIMARY = 0x131,
    CC_NV_READ = 0x14e,
    CC_QUOTE = 0x158,
    CC_FLUSH_CONTEXT = 0x165,
    CC_NV_READ_PUBLIC = 0x169,
    CC_PCR_READ = 0x17e,
    RH_OWNER = 0x40000001,
    RH_ENDORSEMENT = 0x4000000b,
    RS_PASSWORD = 0x40000009,
    RC_NO_SUCH_HANDLE = 0x18b, /* TPM_RC_HANDLE, of the first handle */
    RC_YIELDED = 0x908,
    RC_TESTING = 0x90a,
    RC_RETRY = 0x922,
    HEADER_LEN = 10,
    NV_CHUNK = 512,   /* TPMs differ in how much they read at once */
    PCRS_AT_ONCE = 8, /* as many as a TPML_DIGEST holds */
    TRIES = 5,
    PAUSE_US = 50 * 1000,
    SOCKET_TIMEOUT_S = 60, /* a device's driver has limits of its own */
};

struct command {
    const char *name;
    struct writer w;
    uint8_t b[TPM_MESSAGE_MAX];
};

static void put_be16(struct command *c, size_t v)
{
    put_u16(&c->w, __builtin_bswap16((uint16_t)v));
}

static void put_be32(struct command *c, size_t v)
{
    put_u32(&c->w, __builtin_bswap32((uint32_t)v));
}

static void put_sized(struct command *c, struct bytes b)
{
    put_be16(c, b.n);
    put_bytes(&c->w, b);
}

static void begin(struct command *c, const char *name, uint16_t tag, uint32_t code)
{
    c->name = name;
    c->w = (struct writer){.to = {c->b, sizeof(c->b)}};
    put_be16(c, tag);
    put_be32(c, 0); /* the size, which run() fills in */
    put_be32(c, code);
}

static void put_empty_password(struct command *c)
{
    put_be32(c, 9);
    put_be32(c, RS_PASSWORD);
    put_be16(c, 0);
    put_u8(&c->w, 0);
    put_be16(c, 0);
}

/* Bit i of `pcrs` selects PCR i of the SHA-256 bank. */
static void put_selection(struct command *c, uint32_t pcrs)
{
    put_be32(c, 1);
    put_be16(c, TPM_ALG_SHA256);
    put_u8(&c->w, VTPM_PCRS_N / 8);
    for (unsigned i = 0; i < VTPM_PCRS_N; i += 8) {
        put_u8(&c->w, (uint8_t)(pcrs >> i));
    }
}

static size_t announced_size(const struct tpm_bytes *response)
{
    struct reader r = {.rest = tpm_view(response)};

    (void)tpm_get_u16(&r);
    return tpm_get_u32(&r);
}

/* A device gives the response in one read, a socket in any number. False: see errno. */
static bool exchange(struct tpm *t, struct bytes command)
{
    struct tpm_bytes *to = &t->response;
    ssize_t n;

    do {
        n = t->is_socket ? send(t->fd, command.p, command.n, MSG_NOSIGNAL)
                         : write(t->fd, command.p, command.n);
    } while (n < 0 && errno == EINTR);
    if (n < 0) {
        return false;
    }
    for (to->n = 0; to->n < HEADER_LEN || to->n < announced_size(to); to->n += (size_t)n) {
        do {
            n = read(t->fd, to->b + to->n, sizeof(to->b) - to->n);
        } while (n < 0 && errno == EINTR);
        if (n <= 0) {
            errno = n == 0 ? EPROTO : errno;
            return false;
        }
    }
    return true;
}

static bool asks_again(uint32_t code)
{
    return code == RC_YIELDED || code == RC_TESTING || code == RC_RETRY;
}

/* *ret reads what follows the response's header, until the next command. */
static enum err run(struct tpm *t, struct command *c, struct reader *ret, struct explain *why)
{
    uint32_t size = __builtin_bswap32((uint32_t)c->w.len);

    t->code = 0;
    if (c->w.failed) {
        explain(why, "%s: the command TPM2_%s would be too long", t->path, c->name);
        return ERR_IO;
    }
    memcpy(c->b + 2, &size, sizeof(size));
    for (unsigned i = 0; i == 0 || (i < TRIES && asks_again(t->code)); i++) {
        if (i > 0) {
            (void)usleep(PAUSE_US);
        }
        if (!exchange(t, (struct bytes){c->b, c->w.len})) {
            explain(why, "%s does not answer TPM2_%s: %s", t->path, c->name, strerror(errno));
            return ERR_IO;
        }
        *ret = (struct reader){.rest = tpm_view(&t->response)};
        (void)get_bytes(ret, HEADER_LEN - sizeof(t->code));
        t->code = tpm_get_u32(ret);
    }
    if (t->code != 0) {
        explain(why, "%s refuses TPM2_%s with code 0x%x, which tpm2_rc_decode explains", t->path,
                c->name, t->code);
        return asks_again(t->code) ? ERR_UNAVAILABLE : ERR_IO;
    }
    return OK;
}

static enum err malformed(const struct tpm *t, const struct command *c, struct explain *why)
{
    explain(why, "%s gave a malformed response to TPM2_%s; is it a TPM 2.0?", t->path, c->name);
    return ERR_IO;
}

/* `b` is part of a response, so it fits. */
static void keep(struct bytes b, struct tpm_bytes *to)
{
    struct writer w = {.to = {to->b, sizeof(to->b)}};

    put_bytes(&w, b);
    to->n = w.len;
}

static bool dial(struct tpm *t)
{
    const struct timeval limit = {.tv_sec = SOCKET_TIMEOUT_S};
    struct address a;

    if (!address_of_path(t->path, &a)) {
        errno = ENAMETOOLONG;
        return false;
    }
    t->fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    return t->fd >= 0 && setsockopt(t->fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof(limit)) == 0 &&
           setsockopt(t->fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof(limit)) == 0 &&
           connect(t->fd, &a.any, a.len) == 0;
}

enum err tpm_open(const char *path, struct tpm *ret, struct explain *why)
{
    struct stat st;

    *ret = (struct tpm){.fd = -1, .path = path};
    if (stat(path, &st) == 0) {
        ret->is_socket = S_ISSOCK(st.st_mode);
        if (S_ISCHR(st.st_mode)) {
            ret->fd = open(path, O_RDWR | O_CLOEXEC | O_NOCTTY);
        } else if (!ret->is_socket) { /* A command would overwrite a file or a disk. */
            explain(why, "%s is no TPM: neither a character device nor a socket", path);
            return ERR_IO;
        }
    }
    if (ret->is_socket ? dial(ret) : ret->fd >= 0) {
        return OK;
    }
    explain(why,
            "%s cannot be opened: %s; this evidence needs a guest with a vTPM, and the right to "
            "read and write its device",
            path, strerror(errno));
    return ERR_IO;
}

void tpm_close(struct tpm *t)
{
    struct command c;
    struct reader r;

    /* Without the kernel's resource manager, the key would keep one of the TPM's few slots. */
    if (t->key != 0) {
        begin(&c, "FlushContext", ST_NO_SESSIONS, CC_FLUSH_CONTEXT);
        put_be32(&c, t->key);
        (void)run(t, &c, &r, NULL);
    }
    if (t->fd >= 0) {
        (void)close(t->fd);
    }
}

static enum err nv_size(struct tpm *t, uint32_t index, size_t *ret, struct explain *why)
{
    struct command c;
    struct reader r;
    enum err err;

    *ret = 0;
    begin(&c, "NV_ReadPublic", ST_NO_SESSIONS, CC_NV_READ_PUBLIC);
    put_be32(&c, index);
    err = run(t, &c, &r, why);
    if (err != OK) {
        return t->code == RC_NO_SUCH_HANDLE ? OK : err;
    }
    (void)get_bytes(&r, 2 + 4 + 2 + 4); /* size, index, algorithm of its name, attributes */
    (void)tpm_get_sized(&r);            /* its policy */
    *ret = tpm_get_u16(&r);
    return r.failed || *ret > TPM_MESSAGE_MAX ? malformed(t, &c, why) : OK;
}

enum err tpm_nv_read(struct tpm *t, uint32_t index, struct tpm_bytes *ret, struct explain *why)
{
    struct command c;
    struct reader r;
    size_t size;

    TRY(nv_size(t, index, &size, why));
    for (ret->n = 0; ret->n < size;) {
        size_t n = size - ret->n < NV_CHUNK ? size - ret->n : NV_CHUNK;
        struct bytes chunk;

        begin(&c, "NV_Read", ST_SESSIONS, CC_NV_READ);
        put_be32(&c, RH_OWNER);
        put_be32(&c, index);
        put_empty_password(&c);
        put_be16(&c, n);
        put_be16(&c, ret->n);
        TRY(run(t, &c, &r, why));
        (void)tpm_get_u32(&r); /* the size of the parameters */
        chunk = tpm_get_sized(&r);
        if (r.failed || chunk.p == NULL || chunk.n != n) {
            return malformed(t, &c, why);
        }
        memcpy(ret->b + ret->n, chunk.p, n);
        ret->n += n;
    }
    return OK;
}

enum err tpm_derive_key(struct tpm *t, struct bytes template, struct tpm_bytes *ret,
                        struct explain *why)
{
    static const uint8_t no_secrets[4] = {0}; /* an empty password, and no data */
    struct command c;
    struct reader r;

    begin(&c, "CreatePrimary", ST_SESSIONS, CC_CREATE_PRIMARY);
    put_be32(&c, RH_ENDORSEMENT);
    put_empty_password(&c);
    put_sized(&c, (struct bytes){no_secrets, sizeof(no_secrets)});
    put_sized(&c, template);
    put_be16(&c, 0); /* no outside information and no PCRs for the creation data */
    put_be32(&c, 0);
    TRY(run(t, &c, &r, why));
    t->key = tpm_get_u32(&r);
    (void)tpm_get_u32(&r); /* the size of the parameters */
    keep(tpm_get_sized(&r), ret);
    return r.failed ? malformed(t, &c, why) : OK;
}

static enum err read_pcrs(struct tpm *t, uint8_t ret[static VTPM_PCRS_LEN], struct explain *why)
{
    struct command c;
    struct reader r;

    for (size_t first = 0; first < VTPM_PCRS_N; first += PCRS_AT_ONCE) {
        bool good;

        begin(&c, "PCR_Read", ST_NO_SESSIONS, CC_PCR_READ);
        put_selection(&c, 0xffU << first);
        TRY(run(t, &c, &r, why));
        (void)get_bytes(&r, 4 + 4 + 2); /* update counter, one selection, its algorithm */
        (void)get_bytes(&r, get_u8(&r));
        good = tpm_get_u32(&r) == PCRS_AT_ONCE;
        for (size_t i = first; i < first + PCRS_AT_ONCE; i++) {
            good &= tpm_get_u16(&r) == VTPM_SHA256_LEN;
            get_array(&r, ret + i * VTPM_SHA256_LEN, VTPM_SHA256_LEN);
        }
        if (!good || r.failed) {
            explain(why, "%s has no SHA-256 bank of 24 PCRs; have it activated", t->path);
            return ERR_IO;
        }
    }
    return OK;
}

static enum err quote_once(struct tpm *t, uint32_t key, struct bytes nonce, struct tpm_quote *ret,
                           struct explain *why)
{
    struct command c;
    struct reader r, parameters;

    begin(&c, "Quote", ST_SESSIONS, CC_QUOTE);
    put_be32(&c, key);
    put_empty_password(&c);
    put_sized(&c, nonce);
    put_be16(&c, TPM_ALG_NULL); /* the key's own scheme */
    put_selection(&c, (1U << VTPM_PCRS_N) - 1);
    TRY(run(t, &c, &r, why));
    parameters = (struct reader){.rest = get_bytes(&r, tpm_get_u32(&r))};
    keep(tpm_get_sized(&parameters), &ret->attest);
    keep(get_rest(&parameters), &ret->signature);
    return parameters.failed || ret->attest.n < VTPM_SHA256_LEN ? malformed(t, &c, why) : OK;
}

enum err tpm_quote(struct tpm *t, uint32_t key, struct bytes nonce, struct tpm_quote *ret,
                   struct explain *why)
{
    uint8_t digest[VTPM_SHA256_LEN];

    /* A PCR may be extended between the two commands. A quote ends with the digest of its PCRs. */
    for (unsigned i = 0; i < TRIES; i++) {
        TRY(read_pcrs(t, ret->pcrs, why));
        TRY(quote_once(t, key, nonce, ret, why));
        if (vtpm_hash(EVP_sha256(), &(struct bytes){ret->pcrs, sizeof(ret->pcrs)}, 1, digest) &&
            memcmp(ret->attest.b + ret->attest.n - sizeof(digest), digest, sizeof(digest)) == 0) {
            return OK;
        }
    }
    explain(why, "%s: the PCRs changed during each of %d quotes", t->path, TRIES);
    return ERR_UNAVAILABLE;
}
