// SPDX-License-Identifier: Apache-2.0
#include "trusted/evidence/evidence_internal.h"

#include "trusted/config/file.h"

#include <openssl/crypto.h>

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

/* The CAS wipes what it frees, so a buffer of the largest size would cost it at every join. */
enum { USUAL_BYTES = 16 << 10 };

static const char *const file_names[EVIDENCE_FILES_N] = {
    "pck_chain.pem", "tcb_info.json",   "qe_identity.json", "tcb_signing_chain.pem",
    "pck_crl.der",   "root_ca_crl.der", "vcek.der",         "vlek.der",
    "ask.pem",       "asvk.pem",        "ark.pem",          "crl.der",
    "auxblob.bin",
};

const char *evidence_file_name(size_t index)
{
    return index < EVIDENCE_FILES_N ? file_names[index] : NULL;
}

struct bytes *evidence_slot(struct attest_collateral *c, const char *name, size_t *ret_index)
{
    struct bytes *slots[EVIDENCE_FILES_N] = {
        &c->pck_chain, &c->tcb_info,    &c->qe_identity, &c->tcb_signing_chain,
        &c->pck_crl,   &c->root_ca_crl, &c->vcek,        &c->vlek,
        &c->ask,       &c->asvk,        &c->ark,         &c->crl,
        &c->auxblob,
    };

    for (size_t i = 0; i < EVIDENCE_FILES_N; i++) {
        if (strcmp(name, file_names[i]) == 0) {
            *ret_index = i;
            return slots[i];
        }
    }
    return NULL;
}

enum err evidence_keep(struct evidence *e, const char *name, uint8_t *p, size_t n)
{
    size_t at = 0;
    struct bytes *slot = evidence_slot(&e->collateral, name, &at);

    if (slot == NULL || e->file[at] != NULL) {
        free(p);
        return ERR_FULL;
    }
    e->file[at] = p;
    *slot = (struct bytes){p, n};
    return OK;
}

void evidence_free(struct evidence *e)
{
    free(e->p);
    for (size_t i = 0; i < EVIDENCE_FILES_N; i++) {
        free(e->file[i]);
    }
    *e = (struct evidence){0};
}

struct bytes evidence_bytes(const struct evidence *e)
{
    return (struct bytes){e->p, e->n};
}

enum err evidence_read(const struct evidence_place *at, size_t max, uint8_t **ret, size_t *ret_n,
                       struct explain *why)
{
    int fd = openat(at->dir, at->name, O_RDONLY | O_CLOEXEC | O_NOCTTY);
    const size_t room = max < USUAL_BYTES ? max + 1 : USUAL_BYTES;
    uint8_t *p = fd < 0 ? NULL : malloc(room);
    size_t n = 0, rest_n = 0;
    /* Pseudo files have no size; configfs makes the evidence at the first read. */
    bool good = p != NULL && file_read_into(fd, (struct mbytes){p, room}, &n) == OK;

    if (good && n == room && n <= max) {
        uint8_t *more = realloc(p, max + 1);

        p = more == NULL ? p : more;
        good =
            more != NULL && file_read_into(fd, (struct mbytes){p + n, max + 1 - n}, &rest_n) == OK;
        n += rest_n;
    }
    if (!good || n > max) {
        int code = n > max ? EFBIG : errno;

        explain(why, "%s/%s cannot be read: %s", at->dir_path, at->name,
                n > max ? "it is too long" : strerror(code));
        if (fd >= 0) {
            (void)close(fd);
        }
        free(p);
        errno = code;
        return ERR_IO;
    }
    (void)close(fd);
    *ret = p;
    *ret_n = n;
    return OK;
}

enum err evidence_write(const struct evidence_place *at, struct bytes b, struct explain *why)
{
    int fd = openat(at->dir, at->name, O_WRONLY | O_CLOEXEC | O_NOCTTY);
    ssize_t n = fd < 0 ? -1 : TEMP_FAILURE_RETRY(write(fd, b.p, b.n));

    if (fd < 0 || close(fd) != 0 || n != (ssize_t)b.n) {
        explain(why, "%s/%s cannot be written: %s", at->dir_path, at->name, strerror(errno));
        return ERR_IO;
    }
    return OK;
}

enum err evidence_load_folder(const char *dir, struct evidence *e, struct explain *why)
{
    int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    enum err err = OK;

    if (fd < 0) {
        explain(why, "%s cannot be opened: %s", dir, strerror(errno));
        return ERR_IO;
    }
    for (size_t i = 0; i < EVIDENCE_FILES_N && err == OK; i++) {
        struct evidence_place at = {fd, dir, file_names[i]};
        uint8_t *p = NULL;
        size_t n = 0;

        if (faccessat(fd, file_names[i], F_OK, 0) != 0 || e->file[i] != NULL) {
            continue; /* not there, or there from a better source */
        }
        err = evidence_read(&at, ATTEST_COLLATERAL_MAX, &p, &n, why);
        if (err == OK) {
            err = evidence_keep(e, file_names[i], p, n);
        }
    }
    (void)close(fd);
    return err;
}

void evidence_report_data(const struct evidence_binding *b,
                          uint8_t ret[static EVIDENCE_REPORT_DATA_LEN])
{
    memcpy(ret, b->key_hash, sizeof(b->key_hash));
    memcpy(ret + sizeof(b->key_hash), b->nonce, sizeof(b->nonce));
}
