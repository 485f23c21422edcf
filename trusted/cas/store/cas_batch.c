// SPDX-License-Identifier: Apache-2.0
/* Collects the rows and the audit entries of one commit, and writes them. */
#include "trusted/cas/cas_internal.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void cas_audit_chain(const uint8_t prev[static SHA256_LEN], const json_t *entry,
                     uint8_t ret[static SHA256_LEN])
{
    char *text = json_dumps(entry, JSON_COMPACT | JSON_SORT_KEYS);
    const struct bytes parts[] = {{prev, SHA256_LEN},
                                  {(const uint8_t *)text, text == NULL ? 0 : strlen(text)}};

    sha256(parts, 2, ret);
    free(text);
}

void cas_batch_start(const struct cas *c, struct cas_batch *b)
{
    *b = (struct cas_batch){.audit_n = c->audit_n};
    memcpy(b->next_head, c->audit_head, sizeof(b->next_head));
}

void cas_batch_put(struct cas_batch *b, const char *table, const char *id, json_t *value)
{
    struct cas_row *row = &b->row[b->n];
    char *text = value == NULL ? NULL : json_dumps(value, JSON_COMPACT | JSON_SORT_KEYS);

    if (b->n == CAS_BATCH_MAX || (value != NULL && text == NULL)) {
        b->failed = true;
        if (text != NULL) {
            wipe(text, strlen(text));
        }
        free(text);
    } else {
        (void)snprintf(row->table, sizeof(row->table), "%s", table);
        (void)snprintf(row->id, sizeof(row->id), "%s", id);
        row->value = (struct bytes){(uint8_t *)text, text == NULL ? 0 : strlen(text)};
        b->n++;
    }
    json_decref(value);
}

void cas_batch_audit(struct cas_batch *b, uint64_t now_s, const char *what, const char *who,
                     const char *format, ...)
{
    char text[384], id[24], when[32], hex[2 * SHA256_LEN + 1];
    json_t *entry = NULL;
    va_list args;

    va_start(args, format);
    (void)vsnprintf(text, sizeof(text), format, args);
    va_end(args);
    (void)snprintf(id, sizeof(id), "%020" PRIu64, ++b->audit_n);
    entry = json_pack("{s:I,s:s,s:s,s:s,s:s}", "seq", (json_int_t)b->audit_n, "at",
                      attest_time_format(now_s, when), "what", what, "who", who, "detail", text);
    if (entry == NULL) {
        b->failed = true;
        return;
    }
    cas_audit_chain(b->next_head, entry, b->next_head);
    (void)hex_encode(b->next_head, SHA256_LEN, hex);
    (void)json_object_set_new(entry, "hash", json_string(hex));
    cas_batch_put(b, "audit", id, entry);
}

/* CAS-90 */
static void truncate_oldest(struct cas *c, const struct cas_batch *b)
{
    const uint64_t version = cas_store_version(c->store);
    uint64_t kept = version > CAS_NAMES_KEPT ? version - CAS_NAMES_KEPT : 0;

    for (uint32_t i = 0; i < c->cluster.members_n; i++) {
        const struct cas_claim *claim = cas_find_claim(c, c->cluster.members[i].incarnation);
        const uint64_t shown = claim == NULL ? 0 : claim->shown_version;

        kept = shown < kept ? shown : kept;
    }
    cas_store_truncate(c->store, kept,
                       b->audit_n > CAS_ENTRIES_KEPT ? b->audit_n - CAS_ENTRIES_KEPT + 1 : 0);
}

enum err cas_batch_commit(struct cas *c, struct cas_batch *b, struct explain *why)
{
    enum err err = b->failed || c->broken ? ERR_IO : OK;

    if (err != OK) {
        explain(why, "%s", c->broken ? c->broken_why.text : "out of memory");
    } else {
        truncate_oldest(c, b);
        err = c->annex != nullptr ? cas_annex_commit(c, b, why)
                                  : cas_store_commit(c->store, b->row, b->n, why);
        if (err != OK) {
            c->broken = true;
            c->broken_why = *why;
        } else {
            c->audit_n = b->audit_n;
            memcpy(c->audit_head, b->next_head, sizeof(c->audit_head));
        }
    }
    cas_batch_free(b);
    return err;
}

void cas_batch_free(struct cas_batch *b)
{
    for (size_t i = 0; i < b->n; i++) { /* keys of CAs and secrets of the policy are among them */
        wipe((void *)(uintptr_t)b->row[i].value.p, b->row[i].value.n);
        free((void *)(uintptr_t)b->row[i].value.p);
    }
}

void cas_put_epoch(struct cas_batch *b, const char *yaml, const char *signature)
{
    cas_batch_put(b, "epoch", "now", json_pack("{s:s,s:s}", "yaml", yaml, "signature", signature));
}

void cas_put_register(struct cas_batch *b, const struct config_register *r)
{
    uint8_t bytes[REGISTER_BYTES_MAX];
    size_t n = 0;
    char *text = NULL;

    if (register_encode(r, (struct mbytes){bytes, sizeof(bytes)}, &n) == OK) {
        text = evidence_base64((struct bytes){bytes, n});
    }
    if (text == NULL) {
        b->failed = true;
        return;
    }
    cas_batch_put(b, "register", "now", json_pack("{s:s}", "register", text));
    free(text);
}

void cas_put_claim(struct cas_batch *b, const struct cas_claim *claim)
{
    char id[16], hex[2 * EVIDENCE_KEY_HASH_LEN + 1];
    json_t *row;

    (void)snprintf(id, sizeof(id), "%u", claim->incarnation);
    (void)hex_encode(claim->key_hash, sizeof(claim->key_hash), hex);
    row = json_pack("{s:s,s:s,s:I,s:s,s:I,s:I}", "tee", claim->tee.name, "program", claim->program,
                    "incarnation", (json_int_t)claim->incarnation, "key", hex, "at",
                    (json_int_t)claim->at_s, "ca_step", (json_int_t)claim->ca_step);
    field_set_unsigned(row, "policy", claim->policy);
    cas_batch_put(b, "claim", id, row);
}

void cas_remove_claim(struct cas_batch *b, uint32_t incarnation)
{
    char id[16];

    (void)snprintf(id, sizeof(id), "%u", incarnation);
    cas_batch_put(b, "claim", id, NULL);
}

void cas_put_las(struct cas_batch *b, const struct cas_las *las)
{
    char *spki = evidence_base64((struct bytes){las->spki, las->spki_n});
    const char *vtpm = las->vtpm == ATTEST_VTPM_NONE ? NULL : attest_vtpm_name(las->vtpm);

    cas_batch_put(b, "las", las->name,
                  spki == NULL ? NULL
                               : json_pack("{s:b,s:s,s:s,s:I,s:s*}", "debug", las->is_debug, "kind",
                                           attest_kind_name(las->kind), "key", spki, "until",
                                           (json_int_t)las->until_s, "vtpm", vtpm));
    b->failed |= spki == NULL;
    free(spki);
}
