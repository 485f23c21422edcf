// SPDX-License-Identifier: Apache-2.0
#include "daemons/enroll/las_enclave.h"

#include "trusted/config/explain.h"
#include "trusted/https/https.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <unistd.h>

static const char gramine[] = "/dev/attestation";

SSL_CTX *las_tls_new(EVP_PKEY *key)
{
    SSL_CTX *ctx = SSL_CTX_new(TLS_method());
    X509 *cert = NULL;
    bool good = ctx != NULL && SSL_CTX_set_min_proto_version(ctx, TLS1_3_VERSION) == 1 &&
                SSL_CTX_set_num_tickets(ctx, 0) == 1;

    if (good && key != NULL) {
        good = https_show_key(key, &cert, NULL) == OK && SSL_CTX_use_certificate(ctx, cert) == 1 &&
               SSL_CTX_use_PrivateKey(ctx, key) == 1;
    }
    X509_free(cert);
    if (!good) {
        SSL_CTX_free(ctx);
        return NULL;
    }
    return ctx;
}

SSL *las_tls_open(SSL_CTX *ctx, int fd, bool is_server)
{
    SSL *tls = ctx == NULL ? NULL : SSL_new(ctx);
    int on = 1;

    if (tls == NULL || SSL_set_fd(tls, fd) != 1) {
        SSL_free(tls);
        return NULL;
    }
    /* The first request must not wait for the acknowledgement of the handshake's end. */
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    if (is_server) {
        SSL_set_accept_state(tls);
    } else {
        SSL_set_connect_state(tls);
    }
    return tls;
}

bool las_report_data(SSL *tls, const struct evidence_binding *b,
                     uint8_t ret[static EVIDENCE_REPORT_DATA_LEN])
{
    static const char label[] = "EXPERIMENTAL-avocado-las-report";
    uint8_t channel[32], wanted[EVIDENCE_REPORT_DATA_LEN + sizeof(channel)];

    if (SSL_export_keying_material(tls, channel, sizeof(channel), label, strlen(label), NULL, 0,
                                   0) != 1) {
        return false;
    }
    evidence_report_data(b, wanted);
    memcpy(wanted + EVIDENCE_REPORT_DATA_LEN, channel, sizeof(channel));
    return EVP_Digest(wanted, sizeof(wanted), ret, NULL, EVP_sha512(), NULL) == 1;
}

enum err las_local_report(const uint8_t target[static LAS_TARGET_LEN],
                          const uint8_t data[static EVIDENCE_REPORT_DATA_LEN],
                          uint8_t ret[static LAS_REPORT_LEN], struct explain *why)
{
    const struct {
        const char *name;
        const void *p;
        size_t n;
    } writes[] = {{"target_info", target, LAS_TARGET_LEN},
                  {"user_report_data", data, EVIDENCE_REPORT_DATA_LEN}};
    char path[64];
    int fd = -1;
    bool good = true;

    for (size_t i = 0; good && i < 2; i++) {
        (void)snprintf(path, sizeof(path), "%s/%s", gramine, writes[i].name);
        fd = open(path, O_WRONLY | O_CLOEXEC);
        good = fd >= 0 && write(fd, writes[i].p, writes[i].n) == (ssize_t)writes[i].n;
        good = fd >= 0 && close(fd) == 0 && good;
    }
    if (good) {
        (void)snprintf(path, sizeof(path), "%s/report", gramine);
        fd = open(path, O_RDONLY | O_CLOEXEC);
        good = fd >= 0 && read(fd, ret, LAS_REPORT_LEN) == LAS_REPORT_LEN;
        good = fd >= 0 && close(fd) == 0 && good;
    }
    if (!good) {
        explain(why, "%s: %s", path, strerror(errno));
    }
    return good ? OK : ERR_IO;
}

bool las_in_gramine(void)
{
    return access("/dev/attestation/my_target_info", F_OK) == 0;
}
