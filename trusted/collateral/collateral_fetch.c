// SPDX-License-Identifier: Apache-2.0
#include "trusted/collateral/collateral_fetch.h"

#include "common/hex.h"
#include "trusted/attest/attest_snp_certs.h"
#include "trusted/evidence/evidence_internal.h"

#include <openssl/err.h>
#include <openssl/pem.h>

#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <stdarg.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum {
    BASE_MAX = 256,
    URL_MAX = BASE_MAX + 256,
    SKEW_S = 600,     /* by which a vendor's clock may be ahead of ours */
    THROTTLED_S = 10, /* after a 429 that names no time */
    CHIP_RENEW_S = 180 * COLLATERAL_DAY_S,
    TURIN_HWID_LEN = 8,
};

/* One set on its way. */
struct download {
    struct collateral_fetcher *f;
    const struct collateral_set *set;
    uint64_t now_s;
    struct explain *why;
    struct bytes body; /* of the last answer */
    struct evidence files;
};

/* Addresses appear in logs and in the CAS's public health, so they must not hold a password. */
static enum err check_url(const char *option, const char *url, struct explain *why)
{
    if (url != NULL && ((strncmp(url, "https://", 8) != 0 && strncmp(url, "http://", 7) != 0) ||
                        strlen(url) > BASE_MAX || strpbrk(url, "@?# \t\r\n") != NULL)) {
        explain(why,
                "%s: permitted is an https:// or http:// URL of at most %d bytes, without "
                "user or query",
                option, BASE_MAX);
        return ERR_USAGE;
    }
    return OK;
}

enum err collateral_sources_check(const struct collateral_sources *s, struct explain *why)
{
    TRY(check_url("--pcs", s->pcs, why));
    TRY(check_url("--pcs-root-crl", s->pcs_root_crl, why));
    TRY(check_url("--kds", s->kds, why));
    if (s->pcs == NULL && (s->tcb_update != NULL || s->pcs_root_crl != NULL)) {
        explain(why, "--tcb-update and --pcs-root-crl need --pcs");
        return ERR_USAGE;
    }
    if (s->tcb_update != NULL && strcmp(s->tcb_update, "early") != 0 &&
        strcmp(s->tcb_update, "standard") != 0) {
        explain(why, "--tcb-update: found '%s', permitted are early and standard", s->tcb_update);
        return ERR_USAGE;
    }
    if (s->vendor_ca != NULL && access(s->vendor_ca, R_OK) != 0) {
        explain(why, "--vendor-ca %s cannot be read: %s", s->vendor_ca, strerror(errno));
        return ERR_USAGE;
    }
    return OK;
}

const char *collateral_source(const struct collateral_sources *s, enum attest_kind kind)
{
    if (kind == ATTEST_SOFTWARE) {
        return NULL;
    }
    return kind == ATTEST_SNP ? s->kds : s->pcs;
}

bool collateral_is_settled(const struct collateral_set *set, const struct collateral_dates *d,
                           uint64_t now_s)
{
    return set->scope == COLLATERAL_CHIP && d->until_s > now_s + CHIP_RENEW_S;
}

/* ---- requests ---- */

static enum err get_url(struct download *d, const char *url)
{
    struct vendor_answer a;
    enum err err = vendor_http_get(d->f->http, url, &a, d->why);

    d->body = a.body;
    d->f->retry_after_s = a.status == 429 && a.retry_after_s == 0 ? THROTTLED_S : a.retry_after_s;
    return a.status == 400 || a.status == 404 ? ERR_POLICY : err;
}

/* Intel's and AMD's tools are configured with the API's path in the URL, and people copy those. */
static int base_length(const char *url)
{
    static const char *const paths[] = {"/sgx/certification/v4", "/tdx/certification/v4",
                                        "/vcek/v1"};
    size_t n = strlen(url);

    for (size_t i = 0; i < countof(paths); i++) {
        const char *at = strstr(url, paths[i]);

        n = at == NULL ? n : (size_t)(at - url);
    }
    return (int)(url[n - 1] == '/' ? n - 1 : n);
}

__attribute__((format(printf, 2, 3))) static enum err get(struct download *d, const char *path, ...)
{
    const char *base = d->set->kind == ATTEST_SNP ? d->f->sources.kds : d->f->sources.pcs;
    char url[URL_MAX];
    int n = snprintf(url, sizeof(url), "%.*s", base_length(base), base);
    va_list args;

    va_start(args, path);
    (void)vsnprintf(url + n, sizeof(url) - (size_t)n, path, args);
    va_end(args);
    return get_url(d, url);
}

/* ---- answers ---- */

/* `name` NULL: the file by which the others are checked. */
static enum err keep(struct download *d, const char *name, struct bytes content)
{
    uint8_t *copy = content.p == NULL || content.n == 0 ? NULL : malloc(content.n);

    if (copy == NULL) {
        explain(d->why, "the answer has no %s; is the address that of the vendor's service?",
                name == NULL ? "issuer chain" : name);
        return ERR_AUTH;
    }
    memcpy(copy, content.p, content.n);
    if (name != NULL) {
        return evidence_keep(&d->files, name, copy, content.n);
    }
    d->files.p = copy;
    d->files.n = content.n;
    return OK;
}

static enum err keep_der_or_pem(struct download *d, const char *name, struct bytes list)
{
    BIO *bio = list.n > 0 && list.p[0] == '-' ? BIO_new_mem_buf(list.p, (int)list.n) : NULL;
    char *label = NULL, *headers = NULL;
    unsigned char *der = NULL;
    long n = 0;
    enum err err;

    if (bio != NULL && PEM_read_bio(bio, &label, &headers, &der, &n) == 1) {
        list = (struct bytes){der, (size_t)n};
    }
    err = keep(d, name, list);
    OPENSSL_free(label);
    OPENSSL_free(headers);
    OPENSSL_free(der);
    BIO_free(bio);
    return err;
}

/* The vendors send lists in DER or PEM, and a PCCS sends them in hex. */
static enum err keep_list(struct download *d, const char *name)
{
    struct bytes list = d->body;
    size_t digits = list.n;
    uint8_t *plain = malloc(digits / 2 + 1);
    enum err err;

    while (digits > 0 && isspace(list.p[digits - 1])) {
        digits--;
    }
    if (plain != NULL && hex_decode((const char *)list.p, digits, HEX_ANY, plain, digits / 2)) {
        list = (struct bytes){plain, digits / 2};
    }
    err = keep_der_or_pem(d, name, list);
    free(plain);
    return err;
}

static enum err judge_dates(const struct download *d, const struct collateral_dates *next)
{
    struct collateral_dates stored;
    char a[32], b[32], now[32];

    if (next->until_s < d->now_s || next->from_s > d->now_s + SKEW_S) {
        explain(d->why,
                "the answer holds from %s to %s, and it is %s; check this clock, and that the"
                " service refreshes its cache",
                attest_time_format(next->from_s, a), attest_time_format(next->until_s, b),
                attest_time_format(d->now_s, now));
        return ERR_AUTH;
    }
    if (collateral_inspect(&d->f->folder, d->set, &stored, NULL) != OK) {
        return OK;
    }
    if (next->evaluation < stored.evaluation) {
        explain(d->why,
                "the answer is of TCB evaluation %u, older than the stored %u; was that "
                "fetched with --tcb-update early?",
                next->evaluation, stored.evaluation);
        return ERR_AUTH;
    }
    /* The statements of a higher evaluation are newer, whatever their dates. */
    for (size_t i = next->evaluation > stored.evaluation ? COLLATERAL_STATEMENTS_N : 0;
         i < COLLATERAL_DATED_N; i++) {
        if (next->issued_s[i] < stored.issued_s[i]) {
            explain(d->why, "the answer was issued %s, and is older than the stored one of %s",
                    attest_time_format(next->issued_s[i], a),
                    attest_time_format(stored.issued_s[i], b));
            return ERR_AUTH;
        }
    }
    return OK;
}

static enum err store(const struct download *d)
{
    struct collateral_dates dates;
    struct explain flaw;

    if (collateral_check(&d->f->folder, d->set, &d->files, &dates, &flaw) != OK) {
        explain(d->why, "the answer is refused: %s", flaw.text);
        return ERR_AUTH;
    }
    TRY(judge_dates(d, &dates));
    return collateral_write(d->f->folder.dir, d->set, &d->files, d->why);
}

/* ---- Intel ---- */

static enum err get_root_list(struct download *d)
{
    enum err err;

    if (d->f->sources.pcs_root_crl != NULL) {
        return get_url(d, d->f->sources.pcs_root_crl);
    }
    err = get(d, "/sgx/certification/v4/rootcacrl");
    if (err == ERR_POLICY) {
        explain(d->why,
                "%s does not serve the revocation list of Intel's root, as only a PCCS does; "
                "give its URL as --pcs-root-crl (docs/security/collateral.md)",
                d->f->sources.pcs);
    }
    return err;
}

static enum err get_statements(struct download *d, const char *update)
{
    const char *tee = attest_kind_name(d->set->kind);
    struct bytes signers;

    TRY(get(d, "/%s/certification/v4/tcb?fmspc=%s&update=%s", tee, d->set->fmspc, update));
    TRY(keep(d, "tcb_info.json", d->body));
    signers = vendor_http_header(d->f->http, "TCB-Info-Issuer-Chain");
    if (signers.n == 0) { /* its name before version 4 */
        signers = vendor_http_header(d->f->http, "SGX-TCB-Info-Issuer-Chain");
    }
    TRY(keep(d, "tcb_signing_chain.pem", signers));
    TRY(get(d, "/%s/certification/v4/qe/identity?update=%s", tee, update));
    return keep(d, "qe_identity.json", d->body);
}

static enum err store_early(struct download *d, const struct evidence *standard)
{
    TRY(get_statements(d, "early"));
    TRY(keep(d, "pck_crl.der", standard->collateral.pck_crl));
    TRY(keep(d, "root_ca_crl.der", standard->collateral.root_ca_crl));
    TRY(keep(d, NULL, evidence_bytes(standard)));
    return store(d);
}

/* A cache may not serve the early statements. That must not fail the set that admits machines. */
static void fetch_early(const struct download *standard)
{
    struct collateral_fetcher fetcher = *standard->f;
    struct explain why = {{0}};
    struct download d = {
        .f = &fetcher, .set = standard->set, .now_s = standard->now_s, .why = &why};
    char dir[PATH_MAX];

    (void)snprintf(dir, sizeof(dir), "%s/" COLLATERAL_EARLY, fetcher.folder.dir);
    fetcher.folder.dir = dir;
    if (store_early(&d, &standard->files) != OK) {
        standard->f->early_trouble = why;
    }
    evidence_free(&d.files);
}

static enum err fetch_family(struct download *d)
{
    const char *update = d->f->sources.tcb_update == NULL ? "standard" : d->f->sources.tcb_update;

    TRY(get_statements(d, update));
    TRY(get(d, "/sgx/certification/v4/pckcrl?ca=%s&encoding=der",
            d->set->is_platform_ca ? "platform" : "processor"));
    TRY(keep_list(d, "pck_crl.der"));
    TRY(keep(d, NULL, vendor_http_header(d->f->http, "SGX-PCK-CRL-Issuer-Chain")));
    TRY(get_root_list(d));
    TRY(keep_list(d, "root_ca_crl.der"));
    TRY(store(d));
    if (strcmp(update, "standard") == 0) {
        fetch_early(d);
    }
    return OK;
}

/* ---- AMD ---- */

static enum err fetch_product(struct download *d)
{
    static const char begin[] = "-----BEGIN";
    const char *key = d->set->is_vlek ? "vlek" : "vcek",
               *product = attest_product_name(d->set->product);
    const uint8_t *root;
    size_t first_n;

    TRY(get(d, "/%s/v1/%s/cert_chain", key, product));
    root = d->body.n == 0 ? NULL : memmem(d->body.p + 1, d->body.n - 1, begin, strlen(begin));
    first_n = root == NULL ? d->body.n : (size_t)(root - d->body.p);
    TRY(keep(d, d->set->is_vlek ? "asvk.pem" : "ask.pem", (struct bytes){d->body.p, first_n}));
    TRY(keep(d, "ark.pem", (struct bytes){root, d->body.n - first_n}));
    TRY(get(d, "/%s/v1/%s/crl", key, product));
    TRY(keep_list(d, "crl.der"));
    return store(d);
}

static enum err ensure_product(const struct download *chip, enum attest_product product)
{
    const struct collateral_set set = collateral_set_of_product(product, false);
    struct download d = {.f = chip->f, .set = &set, .now_s = chip->now_s, .why = chip->why};
    struct collateral_dates dates;
    enum err err =
        collateral_inspect(&d.f->folder, &set, &dates, NULL) == OK ? OK : fetch_product(&d);

    evidence_free(&d.files);
    return err;
}

static enum err fetch_chip_as(struct download *d, struct bytes report, const struct attest_snp *s,
                              enum attest_product product)
{
    const struct attest_snp_tcb t = attest_snp_tcb_read(s->reported_tcb, product);
    char hwid[2 * ATTEST_HWID_MAX + 4], fmc[16] = "";
    struct bytes id = s->chip_id;

    if (product == ATTEST_TURIN) {
        id.n = TURIN_HWID_LEN;
        (void)snprintf(fmc, sizeof(fmc), "fmcSPL=%d&", t.fmc);
    }
    TRY(get(d, "/vcek/v1/%s/%s?%sblSPL=%d&teeSPL=%d&snpSPL=%d&ucodeSPL=%d",
            attest_product_name(product), attest_hex(id, hwid, sizeof(hwid)), fmc, t.bootloader,
            t.tee, t.snp, t.microcode));
    evidence_free(&d->files);
    TRY(keep(d, "vcek.der", d->body));
    TRY(keep(d, NULL, report));
    TRY(ensure_product(d, product));
    return store(d);
}

static enum err fetch_chip(struct download *d)
{
    struct evidence request;
    struct attest_snp s;
    enum err err = ERR_POLICY;

    collateral_read(d->f->folder.dir, d->set, &request);
    explain(d->why, "it has no report.bin of a Milan, Genoa or Turin processor");
    if (attest_snp_parse(evidence_bytes(&request), &s, NULL) == OK) {
        /* A report of version 2 does not name its product, so each is tried. */
        for (unsigned p = 1; p < ATTEST_PRODUCTS_N && (err == ERR_POLICY || err == ERR_AUTH); p++) {
            if (!s.has_cpuid || s.product == p) {
                err = fetch_chip_as(d, evidence_bytes(&request), &s, (enum attest_product)p);
            }
        }
    }
    evidence_free(&request);
    return err;
}

enum err collateral_fetch(struct collateral_fetcher *f, const struct collateral_set *set,
                          uint64_t now_s, struct explain *why)
{
    struct download d = {.f = f, .set = set, .now_s = now_s, .why = why};
    enum err err;

    f->retry_after_s = 0;
    f->early_trouble.text[0] = '\0';
    if (set->scope == COLLATERAL_FAMILY) {
        err = fetch_family(&d);
    } else if (set->scope == COLLATERAL_PRODUCT) {
        err = fetch_product(&d);
    } else {
        err = fetch_chip(&d);
    }
    evidence_free(&d.files);
    ERR_clear_error();
    return err;
}
