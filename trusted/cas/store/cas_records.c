// SPDX-License-Identifier: Apache-2.0
/* Reads back what the CAS keeps, as JSON in sealed rows: CAS-24. */
#include "trusted/cas/cas_internal.h"

#include "common/hex.h"
#include "os/json_field.h"

#include <openssl/crypto.h>

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

/* LVL-8: a later release may have served at our level and left rows of its own. They stay as they
 * are. A row that must not be overlooked comes with a level that we refuse. */
static const enum err ROW_OF_A_LATER_RELEASE = OK;

struct load {
    struct cas *c;
    struct explain *why;
    bool is_core;
};

static enum err read_quorum(struct cas *c, const char *id, const json_t *j)
{
    if (strcmp(id, "seats") == 0) {
        return cas_seats_read(&c->seats, j) ? OK : ERR_MALFORMED;
    }
    if (strcmp(id, "pack") == 0) {
        c->pack = json_deep_copy(j);
        return c->pack == NULL ? ERR_IO : OK;
    }
    if (strcmp(id, "keys") == 0) {
        c->keys = json_deep_copy(j);
        return c->keys == NULL ? ERR_IO : OK;
    }
    if (strcmp(id, "zones") == 0) {
        c->seat_zones = json_deep_copy(j);
        return c->seat_zones == NULL ? ERR_IO : OK;
    }
    if (strcmp(id, "line") == 0) {
        c->alone_from = field_unsigned(j, "alone_from");
        c->line_from = field_unsigned(j, "from");
        return OK;
    }
    if (strcmp(id, "missed") == 0) {
        c->missed.version = field_unsigned(j, "version");
        c->missed.policy = field_unsigned(j, "policy");
        return OK;
    }
    return ROW_OF_A_LATER_RELEASE;
}

static enum err read_meta(struct load *l, const char *id, const json_t *j)
{
    if (strcmp(id, "ca") == 0) {
        l->c->ca.cert_pem = strdup(field_text(j, "cert"));
        l->c->ca.key_pem = OPENSSL_strdup(field_text(j, "key"));
        l->c->ca_step.n = (uint64_t)field_number(j, "step");
        l->c->ca_step.at_s = (uint64_t)field_number(j, "at");
        return l->c->ca.cert_pem == NULL || l->c->ca.key_pem == NULL ? ERR_IO : OK;
    }
    if (strcmp(id, "ca-other") == 0) {
        const char *key = field_text(j, "key");

        l->c->ca_other.cert_pem = strdup(field_text(j, "cert"));
        l->c->ca_other.key_pem = key[0] == '\0' ? NULL : OPENSSL_strdup(key);
        return l->c->ca_other.cert_pem == NULL ? ERR_IO : OK;
    }
    if (strcmp(id, "acl") == 0) {
        cas_acl_read(l->c, j);
        return OK;
    }
    if (strcmp(id, "clock") == 0) {
        cas_clock_take(&l->c->clock, j);
        return OK;
    }
    if (strcmp(id, "fleet") == 0) {
        return cas_fleet_read(&l->c->fleet, j) ? OK : ERR_MALFORMED;
    }
    if (strcmp(id, "platform") == 0) {
        l->c->platform = json_deep_copy(j);
        return l->c->platform == NULL ? ERR_IO : OK;
    }
    if (strcmp(id, "level") == 0) {
        l->c->level_held = field_flag(j, "held");
        return OK;
    }
    if (strcmp(id, "owner") == 0) {
        const char *hex = field_text(j, "key");

        l->c->annex = json_incref(json_object_get(j, "annex"));
        return hex_decode(hex, strlen(hex), HEX_LOWER, l->c->owner_hash, sizeof(l->c->owner_hash))
                   ? OK
                   : ERR_MALFORMED;
    }
    return read_quorum(l->c, id, j);
}

static enum err read_policy(struct load *l, const char *id, const json_t *j)
{
    if (strcmp(id, "strictest") == 0) {
        return cas_strictest_read(&l->c->strictest, j) ? OK : ERR_MALFORMED;
    }
    if (strcmp(id, "now") != 0) {
        return ROW_OF_A_LATER_RELEASE;
    }
    l->c->policy_text = OPENSSL_strdup(field_text(j, "text"));
    if (l->c->policy_text == NULL) {
        return ERR_IO;
    }
    return cas_policy_parse(l->c->policy_text, strlen(l->c->policy_text), &l->c->policy, l->why);
}

static enum err read_epoch(struct load *l, const json_t *j)
{
    const char *yaml = field_text(j, "yaml");
    struct cluster cluster;

    TRY(cluster_parse(yaml, strlen(yaml), &cluster, l->why));
    if (cluster.level > LEVEL_NEWEST) { /* LVL-5 */
        explain(l->why,
                "the cluster is at level %u and this program knows levels %d to %d; start the CAS "
                "of the release that the members run",
                cluster.level, LEVEL_FLOOR, LEVEL_NEWEST);
        return ERR_POLICY;
    }
    l->c->cluster_text = strdup(yaml);
    l->c->cluster_signature = strdup(field_text(j, "signature"));
    return l->c->cluster_text == NULL || l->c->cluster_signature == NULL ? ERR_IO : OK;
}

static enum err read_las(struct load *l, const char *name, const json_t *j)
{
    struct cas_las *las = &l->c->las[l->c->las_n];
    const char *key = field_text(j, "key");

    if (l->c->las_n == CAS_LAS_MAX || !attest_kind_parse(field_text(j, "kind"), &las->kind)) {
        return ERR_MALFORMED;
    }
    (void)snprintf(las->name, sizeof(las->name), "%.63s", name);
    las->spki = evidence_unbase64(key, strlen(key), &las->spki_n);
    las->is_debug = field_flag(j, "debug");
    if (!attest_vtpm_parse(las->kind, field_text(j, "vtpm"), &las->vtpm)) {
        las->vtpm = ATTEST_VTPM_NONE;
    }
    las->until_s = (uint64_t)field_number(j, "until");
    l->c->las_n++;
    return las->spki == NULL ? ERR_MALFORMED : OK;
}

/* CAS-25: the chain is followed at every start. */
static enum err read_audit(struct load *l, json_t *j)
{
    char hex[2 * SHA256_LEN + 1];
    const char *hash = field_text(j, "hash");
    bool good = (uint64_t)field_number(j, "seq") == l->c->audit_n + 1;
    json_t *entry;

    /* The entry before is missing: after a recovery (QRM-24), or by truncation (CAS-90). */
    if (l->is_core || json_object_get(j, "after_gap") != NULL || (l->c->audit_n == 0 && !good)) {
        l->c->audit_n = field_unsigned(j, "seq");
        return hex_decode(hash, strlen(hash), HEX_LOWER, l->c->audit_head, SHA256_LEN)
                   ? OK
                   : ERR_MALFORMED;
    }
    entry = json_copy(j);
    (void)json_object_del(entry, "hash");
    cas_audit_chain(l->c->audit_head, entry, l->c->audit_head);
    (void)hex_encode(l->c->audit_head, SHA256_LEN, hex);
    good = good && strcmp(hex, hash) == 0;
    json_decref(entry);
    l->c->audit_n++;
    if (!good) {
        explain(l->why, "entry %" PRIu64 " of the audit log does not follow the one before",
                l->c->audit_n);
    }
    return good ? OK : ERR_AUTH;
}

static enum err read_claim(struct load *l, const json_t *j)
{
    struct cas_claim *claim = &l->c->claim[l->c->claims_n];
    const char *hex = field_text(j, "key");

    if (l->c->claims_n == CLUSTER_MAX) {
        return ERR_MALFORMED;
    }
    l->c->claims_n++;
    claim->incarnation = (uint32_t)field_number(j, "incarnation");
    (void)snprintf(claim->program, sizeof(claim->program), "%s", field_text(j, "program"));
    claim->tee = cas_tee_read(j);
    claim->policy = field_unsigned(j, "policy");
    claim->at_s = (uint64_t)field_number(j, "at");
    claim->ca_step = (uint64_t)field_number(j, "ca_step");
    return hex_decode(hex, strlen(hex), HEX_LOWER, claim->key_hash, sizeof(claim->key_hash))
               ? OK
               : ERR_MALFORMED;
}

static enum err read_register(struct load *l, const json_t *j)
{
    const char *text = field_text(j, "register");
    size_t n = 0;
    uint8_t *bytes = evidence_unbase64(text, strlen(text), &n);
    enum err err =
        bytes == NULL ? ERR_MALFORMED : register_decode((struct bytes){bytes, n}, &l->c->reg);

    free(bytes);
    return err;
}

static enum err read_one(struct load *l, const struct cas_row *row, json_t *j)
{
    if (strcmp(row->table, "meta") == 0) {
        return read_meta(l, row->id, j);
    }
    if (strcmp(row->table, "policy") == 0) {
        return read_policy(l, row->id, j);
    }
    if (strcmp(row->table, "las") == 0) {
        return read_las(l, row->id, j);
    }
    if (strcmp(row->table, "client") == 0 || strcmp(row->table, "revoked") == 0) {
        return cas_record_read(l->c, row->table, row->id, j) ? OK : ERR_MALFORMED;
    }
    if (strcmp(row->table, "backup") == 0) {
        l->c->backup_at_s = (uint64_t)field_number(j, "at");
        (void)snprintf(l->c->backup_verified, sizeof(l->c->backup_verified), "%s",
                       field_text(j, "verified"));
        (void)snprintf(l->c->backup_before_shrink, sizeof(l->c->backup_before_shrink), "%s",
                       field_text(j, "before_shrink"));
        return OK;
    }
    if (strcmp(row->table, "disks") == 0) {
        return cas_disks_read(&l->c->disks, j) ? OK : ERR_MALFORMED;
    }
    if (strcmp(row->table, "issued") == 0) {
        return cas_issued_read(l->c, row->id, j) ? OK : ERR_IO;
    }
    if (strcmp(row->table, "gateway") == 0) {
        return cas_gateways_read(l->c, row->id, j) ? OK : ERR_IO;
    }
    if (strcmp(row->table, "process") == 0 || strcmp(row->table, "program") == 0 ||
        strcmp(row->table, "holder") == 0) {
        return cas_roster_read(&l->c->roster, row->table, row->id, j) ? OK : ERR_IO;
    }
    if (strcmp(row->table, "former") == 0) {
        return cas_former_take(l->c, row->id, j) ? OK : ERR_MALFORMED;
    }
    if (strcmp(row->table, "audit") == 0) {
        return read_audit(l, j);
    }
    if (strcmp(row->table, "epoch") == 0) {
        return read_epoch(l, j);
    }
    if (strcmp(row->table, "claim") == 0) {
        return read_claim(l, j);
    }
    if (strcmp(row->table, "register") == 0) {
        return read_register(l, j);
    }
    return ROW_OF_A_LATER_RELEASE;
}

static enum err read_row(void *ctx, const struct cas_row *row)
{
    struct load *l = ctx;
    json_t *j = json_loadb((const char *)row->value.p, row->value.n, 0, NULL);
    enum err err = j == NULL ? ERR_MALFORMED : read_one(l, row, j);

    json_decref(j);
    return err;
}

/* The rows are whole and sealed; do they fit each other? */
static bool agrees(const struct cas *c)
{
    const struct cluster *latest = register_latest(&c->reg);
    char *text = NULL;
    bool good = c->policy != NULL && c->ca.key_pem != NULL && c->reg.phase != REGISTER_EMPTY &&
                c->cluster_text != NULL && (text = cluster_format(latest)) != NULL &&
                strcmp(text, c->cluster_text) == 0;

    free(text);
    return good;
}

enum err cas_read_records(struct cas *c, json_t *core_rows, struct explain *why)
{
    struct load l = {.c = c, .why = why, .is_core = core_rows != NULL};
    enum err err;

    why->text[0] = '\0';
    err = l.is_core ? cas_annex_each(core_rows, read_row, &l)
                    : cas_store_read(c->store, read_row, &l, why);
    if (err == OK) {
        err = cas_annex_each(c->annex, read_row, &l);
    }
    if (err == OK && c->ca.cert_pem != NULL && !cas_ca_set_bundle(c)) {
        err = ERR_IO;
    }
    if (err == OK && !agrees(c)) {
        err = ERR_AUTH;
    }
    if (err == OK) {
        c->cluster = *register_latest(&c->reg);
        cas_marks_load(c);
        cas_complete_level_0(c);
    } else if (why->text[0] == '\0') {
        explain(why, "the state is not complete, or of another version of this program");
    }
    return err;
}
