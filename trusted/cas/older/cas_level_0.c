// SPDX-License-Identifier: Apache-2.0
/* A state that was stored at level 0 has its later rows in an annex, inside the row meta/owner
 * (LVL-8). */
#include "trusted/cas/cas_internal.h"

#include "common/hex.h"

#include <stdio.h>
#include <stdlib.h>

/* The rows of the annex become rows of their own, in the same commit as the batch. */
enum err cas_annex_commit(struct cas *c, const struct cas_batch *b, struct explain *why)
{
    struct cas_row owner = {.table = "meta", .id = "owner"};
    char hex[2 * EVIDENCE_KEY_HASH_LEN + 1], text[sizeof(hex) + 16];
    struct cas_rows all = {0};
    enum err err = cas_annex_each(c->annex, cas_rows_append, &all);

    (void)hex_encode(c->owner_hash, sizeof(c->owner_hash), hex);
    owner.value = (struct bytes){(const uint8_t *)text,
                                 (size_t)snprintf(text, sizeof(text), "{\"key\":\"%s\"}", hex)};
    err = err == OK ? cas_rows_append(&all, &owner) : err;
    for (size_t i = 0; err == OK && i < b->n; i++) {
        err = cas_rows_append(&all, &b->row[i]);
    }
    explain(why, "out of memory");
    err = err == OK ? cas_store_commit(c->store, all.row, all.n, why) : err;
    free(all.row);
    if (err == OK) {
        json_decref(c->annex);
        c->annex = nullptr;
    }
    return err;
}
