// SPDX-License-Identifier: Apache-2.0
#include "trusted/collateral/vendor_http.h"

#include "os/libcurl.h"
#include "trusted/collateral/collateral_set.h"

#include <stdlib.h>

enum { TIMEOUT_MS = 30000 };

struct vendor_http {
    struct libcurl lib;
    CURL *curl;
    const atomic_bool *stop;
    char *header;
    char error[CURL_ERROR_SIZE];
    size_t body_n;
    uint8_t body[ATTEST_COLLATERAL_MAX];
};

static size_t on_body(char *p, size_t size, size_t n, void *arg)
{
    struct vendor_http *h = arg;

    if (size != 1 || n > sizeof(h->body) - h->body_n) {
        return 0;
    }
    memcpy(h->body + h->body_n, p, n);
    h->body_n += n;
    return n;
}

static int on_progress(void *arg, curl_off_t to_get, curl_off_t got, curl_off_t to_send,
                       curl_off_t sent)
{
    const struct vendor_http *h = arg;

    (void)to_get;
    (void)got;
    (void)to_send;
    (void)sent;
    return h->stop != NULL && atomic_load(h->stop);
}

static bool configure(struct vendor_http *h, const struct vendor_http_options *o)
{
#define SET(option, value) (h->lib.easy_setopt(h->curl, CURLOPT_##option, value) == CURLE_OK)
    return SET(PROTOCOLS_STR, "http,https") && SET(NOSIGNAL, 1L) &&
           SET(TIMEOUT_MS, o->timeout_ms == 0 ? (long)TIMEOUT_MS : (long)o->timeout_ms) &&
           SET(USERAGENT, "avocado/" AVOCADO_VERSION) && SET(ERRORBUFFER, h->error) &&
           SET(WRITEFUNCTION, on_body) && SET(WRITEDATA, h) && SET(XFERINFOFUNCTION, on_progress) &&
           SET(XFERINFODATA, h) && SET(NOPROGRESS, 0L) &&
           (o->ca_file == NULL || (SET(CAINFO, o->ca_file) && SET(CAPATH, (char *)NULL)));
#undef SET
}

enum err vendor_http_open(const struct vendor_http_options *o, struct vendor_http **ret,
                          struct explain *why)
{
    struct vendor_http *h = calloc(1, sizeof(*h));

    if (h == NULL) {
        explain(why, "out of memory");
        return ERR_UNAVAILABLE;
    }
    h->stop = o->stop;
    h->curl = libcurl_load(&h->lib) ? h->lib.easy_init() : NULL;
    if (h->curl == NULL || !configure(h, o)) {
        explain(why, "fetching collateral needs libcurl.so.4, version 7.85 or later, which cannot "
                     "be loaded; install the package libcurl4");
        vendor_http_close(h);
        return ERR_UNAVAILABLE;
    }
    *ret = h;
    return OK;
}

void vendor_http_close(struct vendor_http *h)
{
    if (h != NULL && h->curl != NULL) {
        h->lib.free(h->header);
        h->lib.easy_cleanup(h->curl);
    }
    free(h);
}

enum err vendor_http_get(struct vendor_http *h, const char *url, struct vendor_answer *ret,
                         struct explain *why)
{
    CURLcode code = h->lib.easy_setopt(h->curl, CURLOPT_URL, url);
    curl_off_t wait_s = 0;
    long status = 0;

    *ret = (struct vendor_answer){0};
    h->body_n = 0;
    h->error[0] = '\0';
    code = code == CURLE_OK ? h->lib.easy_perform(h->curl) : code;
    if (code == CURLE_WRITE_ERROR) {
        explain(why, "more than %zu bytes from %s", sizeof(h->body), url);
        return ERR_UNAVAILABLE;
    }
    if (code != CURLE_OK) {
        explain(why, "%s, at %s%s", h->error[0] != '\0' ? h->error : h->lib.easy_strerror(code),
                url,
                code == CURLE_PEER_FAILED_VERIFICATION
                    ? "; give the CA of your own server as --vendor-ca"
                    : "");
        return ERR_UNAVAILABLE;
    }
    (void)h->lib.easy_getinfo(h->curl, CURLINFO_RESPONSE_CODE, &status);
    ret->status = (unsigned)status;
    if (status == 200) {
        ret->body = (struct bytes){h->body, h->body_n};
        return OK;
    }
    if (h->lib.easy_getinfo(h->curl, CURLINFO_RETRY_AFTER, &wait_s) == CURLE_OK && wait_s > 0) {
        ret->retry_after_s = wait_s > COLLATERAL_DAY_S ? COLLATERAL_DAY_S : (uint32_t)wait_s;
    }
    explain(why, "HTTP status %ld from %s", status, url);
    return ERR_UNAVAILABLE;
}

struct bytes vendor_http_header(struct vendor_http *h, const char *name)
{
    struct curl_header *header = NULL;
    int n = 0;

    h->lib.free(h->header);
    h->header = NULL;
    if (h->lib.easy_header(h->curl, name, 0, CURLH_HEADER, -1, &header) == CURLHE_OK) {
        h->header = h->lib.easy_unescape(h->curl, header->value, 0, &n);
    }
    return (struct bytes){(const uint8_t *)h->header, h->header == NULL ? 0 : (size_t)n};
}
