// SPDX-License-Identifier: Apache-2.0
#include "admin/certificates.h"

#include "client/profile.h"
#include "trusted/attest/attest.h"

#include <openssl/err.h>
#include <openssl/pem.h>

#include <inttypes.h>
#include <stdio.h>

enum { PART = 4, DAYS_30_S = 30 * 86400 };

bool certificate_ends_soon(const struct identity_dates *d, uint64_t now_s)
{
    uint64_t part_s = d->until_s > d->issued_s ? (d->until_s - d->issued_s) / PART : 0;

    return now_s + (part_s < DAYS_30_S ? part_s : DAYS_30_S) > d->until_s;
}

void certificates_own(struct certificates *c, const char *yaml)
{
    struct profile p;
    struct explain why;
    BIO *bio = profile_load(yaml, &p, &why) == OK ? BIO_new_file(p.cert_file, "r") : NULL;
    X509 *cert = bio == NULL ? NULL : PEM_read_bio_X509(bio, NULL, NULL, NULL);

    if (cert == NULL || !identity_dates_of(cert, &c->own)) {
        c->own = (struct identity_dates){0};
    }
    X509_free(cert);
    BIO_free(bio);
    ERR_clear_error();
}

void certificates_add(struct certificates *c, const struct node_report *r, uint64_t now_s)
{
    size_t n = strlen(c->late);

    if (!r->is_up || r->certificate_until == 0) { /* an older program does not say */
        return;
    }
    if (c->nodes_until_s == 0 || r->certificate_until < c->nodes_until_s) {
        c->nodes_until_s = r->certificate_until;
    }
    if (certificate_ends_soon(&(struct identity_dates){r->certificate_issued, r->certificate_until},
                              now_s)) {
        (void)snprintf(c->late + n, sizeof(c->late) - n, "%s%" PRIu64, n == 0 ? "" : ", ", r->node);
    }
}

void certificates_print(const struct certificates *c, uint64_t now_s)
{
    char own[32], nodes[32];

    if (c->own.until_s != 0 && c->nodes_until_s != 0) {
        (void)printf("Certificates: yours until %s; those of the nodes, which renew them, until %s "
                     "or later\n",
                     attest_time_format(c->own.until_s, own),
                     attest_time_format(c->nodes_until_s, nodes));
    }
    if (c->own.until_s != 0 && certificate_ends_soon(&c->own, now_s)) {
        (void)printf("YOUR CERTIFICATE ENDS: at %s, and then the cluster refuses you; 'avocado "
                     "renew' gets a new one.\n",
                     attest_time_format(c->own.until_s, own));
    }
    if (c->late[0] != '\0') {
        (void)printf("CERTIFICATE NOT RENEWED: of node %s; from %s on new clients refuse it. Does "
                     "it reach the CAS? Its log says why not.\n",
                     c->late, attest_time_format(c->nodes_until_s, nodes));
    }
}

void certificates_json(const struct certificates *c, uint64_t now_s, json_t *to)
{
    bool soon = c->late[0] != '\0';

    if (c->own.until_s != 0) {
        soon = soon || certificate_ends_soon(&c->own, now_s);
        (void)json_object_set_new(to, "certificate_until",
                                  json_integer((json_int_t)c->own.until_s));
    }
    (void)json_object_set_new(to, "certificates_end_soon", json_boolean(soon));
}
