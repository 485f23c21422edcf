// SPDX-License-Identifier: Apache-2.0
#include "client/discovery/cas_ask.h"

#include "client/discovery/node_cache.h"
#include "trusted/config/explain.h"
#include "trusted/config/file.h"
#include "trusted/https/cas_refusal.h"
#include "trusted/https/json_pick.h"

#include <openssl/evp.h>

#include <fcntl.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <string.h>

enum { CA_BYTES_MAX = 64 << 10, SIGNATURE_TEXT_MAX = 128 };

/* NULL: it cannot be read. */
static struct cas_reply *read_reply(const struct https_answer *a)
{
    struct cas_reply *r = malloc(sizeof(*r));

    if (r != NULL) {
        const struct json_pick picks[] = {
            {NULL, "certificate", &r->certificate},  {NULL, "ca", &r->ca},
            {NULL, "redis_ca", &r->redis_ca},        {NULL, "cluster", &r->cluster},
            {NULL, "signature", &r->signature},      {NULL, "cas_addresses", &r->cas_addresses},
            {"error", "message", &r->error.message},
        };

        if (json_pick((struct bytes){(const uint8_t *)a->body, a->body_n}, picks, countof(picks)) ==
            OK) {
            return r;
        }
    }
    free(r);
    return NULL;
}

void cas_reply_free(struct cas_reply *r)
{
    if (r != NULL) {
        free(r->certificate);
        free(r->ca);
        free(r->redis_ca);
        free(r->cluster);
        free(r->signature);
        free(r->cas_addresses);
        free(r->error.message);
        free(r);
    }
}

static sigset_t only_sigpipe(void)
{
    sigset_t set;

    (void)sigemptyset(&set);
    (void)sigaddset(&set, SIGPIPE);
    return set;
}

void client_hold_sigpipe(sigset_t *ret_before)
{
    const sigset_t broken = only_sigpipe();

    (void)pthread_sigmask(SIG_BLOCK, &broken, ret_before);
}

void client_release_sigpipe(const sigset_t *before)
{
    const sigset_t broken = only_sigpipe();

    if (sigismember(before, SIGPIPE) == 0) {
        (void)sigtimedwait(&broken, NULL, &(struct timespec){0});
    }
    (void)pthread_sigmask(SIG_SETMASK, before, NULL);
}

static void keep_nodes(const struct profile *p, const struct cas_reply *r)
{
    size_t len = r->signature == NULL ? 0 : strlen(r->signature);
    uint8_t signature[SIGNATURE_TEXT_MAX];
    int n;

    if (r->cluster == NULL || len < 4 || len > SIGNATURE_TEXT_MAX) {
        return;
    }
    /* OpenSSL counts the padding as bytes. */
    n = EVP_DecodeBlock(signature, (const uint8_t *)r->signature, (int)len) -
        (r->signature[len - 1] == '=') - (r->signature[len - 2] == '=');
    if (n > 0) {
        node_cache_write(p, (struct bytes){(const uint8_t *)r->cluster, strlen(r->cluster)},
                         (struct bytes){signature, (size_t)n});
    }
}

enum err client_ask_cas(const struct profile *p, const struct https_ask *ask,
                        struct cas_reply **ret, struct explain *why)
{
    struct https_answer a = {0};
    struct https_peer cas;
    sigset_t before;
    struct cas_reply *reply;
    char *ca = NULL;
    size_t ca_n = 0;
    enum err err;

    TRY(https_peer_parse(p->cas, &cas, why));
    TRY(file_read(p->ca_file, FILE_PUBLIC, CA_BYTES_MAX, &ca, &ca_n, why));
    cas.ca_pem = ca;
    https_members_read(&cas, AT_FDCWD, p->ca_file);
    client_hold_sigpipe(&before);
    err = https_call(&cas, ask, &a, why);
    client_release_sigpipe(&before);
    file_free(ca, ca_n);
    TRY(err);
    reply = read_reply(&a);
    if (reply == NULL) {
        explain(why, "the answer of the CAS cannot be read; is it an avocado-cas?");
        err = ERR_MALFORMED;
    } else if (a.status != 200) {
        err = cas_refusal_explain(a.status, NULL, reply->error.message, "", why);
        cas_reply_free(reply);
    } else {
        *ret = reply;
        https_members_write((*ret)->cas_addresses, AT_FDCWD, p->ca_file);
        keep_nodes(p, *ret);
    }
    https_answer_free(&a);
    return err;
}
