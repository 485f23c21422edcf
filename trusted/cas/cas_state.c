// SPDX-License-Identifier: Apache-2.0
/* Questions about the state that all parts of the CAS ask. Nothing here writes to the store. */
#include "trusted/cas/cas_internal.h"

#include <stdlib.h>
#include <string.h>

enum { SIGNATURE_MAX = 80 };
enum { GATEWAY_LIVE_S = 10 }; /* Gateways ask every 2 s, and a request may take 5 s. */

enum err cas_sign_cluster(const struct pki_pair *ca, const struct cluster *cluster, char **ret_yaml,
                          char **ret_signature, struct explain *why)
{
    uint8_t sig[SIGNATURE_MAX];
    size_t n = 0;
    char *yaml = cluster_format(cluster), *text = NULL;
    enum err err = ERR_IO;

    if (yaml != NULL) {
        err = pki_sign(ca, (struct bytes){(const uint8_t *)yaml, strlen(yaml)},
                       (struct mbytes){sig, sizeof(sig)}, &n, why);
    }
    text = err == OK ? evidence_base64((struct bytes){sig, n}) : NULL;
    if (text == NULL) {
        free(yaml);
        return ERR_IO;
    }
    *ret_yaml = yaml;
    *ret_signature = text;
    return OK;
}

bool cas_hash_key(EVP_PKEY *key, uint8_t ret[static EVIDENCE_KEY_HASH_LEN])
{
    unsigned char *der = NULL;
    int n = key == NULL ? 0 : i2d_PUBKEY(key, &der);

    if (n > 0) {
        evidence_key_hash((struct bytes){der, (size_t)n}, ret);
    }
    OPENSSL_free(der);
    return n > 0;
}

const char *cas_ca_pem(const struct cas *c)
{
    return c->ca_bundle == NULL ? "" : c->ca_bundle;
}

const struct cas_policy *cas_policy(const struct cas *c)
{
    return c->policy;
}

const struct cluster_member *cas_find_member(const struct cluster *c, json_int_t node)
{
    for (uint32_t i = 0; i < c->members_n; i++) {
        if (c->members[i].node == node) {
            return &c->members[i];
        }
    }
    return NULL;
}

struct cas_claim *cas_find_claim(struct cas *c, uint32_t incarnation)
{
    for (uint32_t i = 0; i < c->claims_n; i++) {
        if (c->claim[i].incarnation == incarnation) {
            return &c->claim[i];
        }
    }
    return NULL;
}

uint32_t cas_poll_s(const struct cas *c)
{
    uint32_t renew_s = c->policy->certificate_s / 2;

    return renew_s < CAS_POLL_S ? renew_s : CAS_POLL_S;
}

void cas_seen(struct cas_turn *t)
{
    struct cas_claim *claim = NULL;

    if ((t->has_name || t->is_late) && t->name.role == ROLE_REPLICA) {
        claim = cas_find_claim(t->c, t->name.incarnation);
    }
    if (claim != NULL) {
        claim->seen_s = t->c->clock.steady_s;
        claim->is_hybrid = t->r->is_hybrid;
    }
}

/* The clock is the host's: it may let a node be taken over too early. That costs the former member
 * its place, which its host could do anyway, and never safety: it goes by the register's rules. */
bool cas_is_silent(const struct cas_turn *t, const struct cas_claim *claim)
{
    const struct cas_clock *clock = &t->c->clock; /* nobody was silent before our first request */
    uint64_t seen_s = claim->seen_s > clock->first_s ? claim->seen_s : clock->first_s;

    return clock->steady_s > seen_s + (uint64_t)CAS_SILENT_POLLS * cas_poll_s(t->c);
}

bool cas_is_quiet(const struct cas *c, const struct cas_claim *claim)
{
    return c->clock.steady_s >
           cas_later(claim->seen_s, c->clock.first_s) + (uint64_t)CAS_LIVE_POLLS * cas_poll_s(c);
}

uint32_t cas_vacancies(const struct cas *c)
{
    return strcmp(c->cluster.members[0].address, CLUSTER_VACANT) == 0
               ? c->cluster.members_n - c->fleet.machines_n
               : 0;
}

bool cas_is_founded(struct cas_turn *t)
{
    if (cas_vacancies(t->c) > 0) {
        cas_refuse(
            t, 503, "WAIT",
            "the cluster is not founded yet: it waits for 'avocado join' on %u more of %u machines",
            cas_vacancies(t->c), t->c->cluster.members_n);
    }
    return cas_vacancies(t->c) == 0;
}

const struct cas_machine *cas_machine_of_key(const struct cas_turn *t)
{
    for (uint32_t i = 0; t->has_key && i < t->c->fleet.machines_n; i++) {
        if (memcmp(t->c->fleet.machine[i].key_hash, t->key_hash, sizeof(t->key_hash)) == 0) {
            return &t->c->fleet.machine[i];
        }
    }
    return NULL;
}

bool cas_gateways_is_live(const struct cas *c, const json_t *row)
{
    return json_object_get(row, "heard") != NULL &&
           c->clock.steady_s <= field_unsigned(row, "heard") + GATEWAY_LIVE_S;
}

bool cas_gateways_have(const struct cas *c, uint64_t acl_version)
{
    const char *id;
    json_t *row;

    json_object_foreach(c->gateways, id, row)
    {
        if (cas_gateways_is_live(c, row) && field_unsigned(row, "acl") < acl_version) {
            return false;
        }
    }
    return true;
}
