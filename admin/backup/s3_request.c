// SPDX-License-Identifier: Apache-2.0
#include "admin/backup/s3_request.h"

#include "admin/backup/backup_scan.h"
#include "admin/backup/interrupt.h"
#include "admin/backup/s3_signature.h"
#include "os/clock.h"
#include "os/libcurl.h"
#include "os/slurp.h"

#include <openssl/err.h>
#include <openssl/evp.h>

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdcountof.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

enum {
    RESPONSE_MAX = 4 << 20,
    IDENTITY_MAX = 20000, /* the longest token that STS takes */
    ATTEMPTS = 4,
    RESUME_ATTEMPTS = 9, /* A download that has begun outlasts an outage of 50 s. */
    RETRY_US = 250000,
    CONNECT_S = 10,
    STALL_S = 60,
    SESSION_MS = 10 * 60 * 1000, /* A session of STS lasts at least 15 minutes. */
};

struct s3 {
    struct libcurl lib;
    CURL *curl;
    char settings_file[PATH_MAX], bucket[256];
    struct s3_settings settings;
    struct s3_credentials credentials;
    uint64_t session_until_ms, deadline_ms; /* of clock_now_ms; 0: there is none */
    /* Of the request under way. */
    const struct s3_request *request;
    bool has_body_begun;
    int write_error;
    struct backup_progress progress;
    char path[S3_ENCODED_MAX + 260], time[20], body_digest[S3_DIGEST_TEXT], body_md5[32];
    size_t response_n;
    char response[RESPONSE_MAX + 1];
};

enum err s3_connect(struct bytes bucket, const char *settings_file, struct s3 **ret,
                    struct explain *why)
{
    struct s3 *s = calloc(1, sizeof(*s));

    if (s == NULL) {
        explain(why, "out of memory");
        return ERR_UNAVAILABLE;
    }
    (void)snprintf(s->bucket, sizeof(s->bucket), "%.*s", (int)bucket.n, (const char *)bucket.p);
    (void)snprintf(s->settings_file, sizeof(s->settings_file), "%s", settings_file);
    s->progress.what = "downloading";
    if (!libcurl_load(&s->lib) || (s->curl = s->lib.easy_init()) == NULL) {
        explain(why, "S3 needs libcurl.so.4, version 7.85 or later; install the package libcurl4");
        s3_close(s);
        return ERR_UNAVAILABLE;
    }
    *ret = s;
    return OK;
}

void s3_close(struct s3 *s)
{
    if (s != NULL && s->curl != NULL) {
        s->lib.easy_cleanup(s->curl);
    }
    free(s);
}

enum err s3_read_api(struct s3 *s, enum s3_api *ret, struct explain *why)
{
    TRY(s3_settings_read(s->settings_file, &s->settings, why));
    *ret = s->settings.api;
    return OK;
}

void s3_limit_time(struct s3 *s, uint64_t ms)
{
    s->deadline_ms = clock_now_ms() + ms;
}

/* A bucket with Object Lock demands Content-MD5. OpenSSL in FIPS mode has none. */
static void digest_body(struct s3 *s, const struct s3_request *r)
{
    uint8_t md5[EVP_MAX_MD_SIZE];
    unsigned n = 0;

    s3_digest_text(r->body, s->body_digest);
    if (strcmp(r->method, "PUT") == 0 &&
        EVP_Digest(r->body.p, r->body.n, md5, &n, EVP_md5(), NULL) != 1) {
        ERR_clear_error();
        n = 0;
    }
    (void)EVP_EncodeBlock((uint8_t *)s->body_md5, md5, (int)n);
}

/* ---- receiving ---- */

static long status_of(const struct s3 *s)
{
    long status = 0;

    (void)s->lib.easy_getinfo(s->curl, CURLINFO_RESPONSE_CODE, &status);
    return status;
}

static void copy_header(const struct s3 *s, const char *name, char to[static S3_ETAG_MAX])
{
    struct curl_header *h = NULL;

    to[0] = '\0';
    if (s->lib.easy_header(s->curl, name, 0, CURLH_HEADER, -1, &h) == CURLHE_OK) {
        (void)s3_copy_printable(to, S3_ETAG_MAX, h->value, strlen(h->value));
    }
}

/* Empties the file unless the response continues it. False: the response is of no use. */
static bool begin_body(struct s3 *s, struct s3_download *d)
{
    char range[S3_ETAG_MAX], etag[S3_ETAG_MAX];
    const bool is_whole = status_of(s) == 200;
    curl_off_t length = 0;
    uint64_t first = 0;
    bool continues;

    copy_header(s, "Content-Range", range);
    copy_header(s, "ETag", etag);
    (void)s->lib.easy_getinfo(s->curl, CURLINFO_CONTENT_LENGTH_DOWNLOAD_T, &length);
    d->total = length > 0 ? (uint64_t)length : 0;
    continues = !is_whole && s3_read_range(range, &first, &d->total) && first == d->done &&
                (first == 0 || strcmp(etag, d->etag) == 0);
    memcpy(d->etag, etag, sizeof(etag));
    d->done = continues ? d->done : 0;
    if (fseeko(d->file, (off_t)d->done, SEEK_SET) != 0 ||
        ftruncate(fileno(d->file), (off_t)d->done) != 0) {
        s->write_error = errno;
    }
    s->has_body_begun = true;
    return s->write_error == 0 && (is_whole || continues);
}

static size_t on_body(char *p, size_t size, size_t count, void *arg)
{
    const size_t n = size * count;
    struct s3 *s = arg;
    struct s3_download *d = s->request->download;

    if (d != NULL && status_of(s) / 100 == 2) {
        if (!s->has_body_begun && !begin_body(s, d)) {
            return 0;
        }
        s->write_error = fwrite(p, 1, n, d->file) == n && fflush(d->file) == 0 ? 0 : errno;
        d->done += n;
        backup_progress_show_bytes(&s->progress, d->done, d->total);
        return s->write_error == 0 ? n : 0;
    }
    if (n > RESPONSE_MAX - s->response_n) {
        return 0;
    }
    memcpy(s->response + s->response_n, p, n);
    s->response_n += n;
    return n;
}

static bool is_stopped(const struct s3 *s)
{
    return interrupt_is_pending() && !s->request->cleans_up;
}

static int on_progress(void *s, curl_off_t a, curl_off_t b, curl_off_t c, curl_off_t d)
{
    (void)a, (void)b, (void)c, (void)d;
    return is_stopped(s);
}

/* ---- sending ---- */

/* libcurl leaves out the headers whose value is empty. NULL: out of memory. */
static struct curl_slist *list_headers(const struct s3 *s, const struct s3_header *headers,
                                       size_t n)
{
    struct curl_slist *list = NULL;
    char line[S3_TEXT_MAX + 64];

    for (size_t i = 0; i < n; i++) {
        struct curl_slist *longer;

        (void)snprintf(line, sizeof(line), "%s: %s", headers[i].name, headers[i].value);
        if ((longer = s->lib.slist_append(list, line)) == NULL) {
            s->lib.slist_free_all(list);
            return NULL;
        }
        list = longer;
    }
    return list;
}

/* Redirections are not followed, so requests go to the configured endpoint alone. Frees `headers`.
 */
static CURLcode perform(struct s3 *s, const char *url, struct curl_slist *headers)
{
    const struct s3_request *r = s->request;
    const bool has_body = r->method[0] == 'P'; /* PUT and POST */
    const char *ca = s->settings.text[S3_CA_BUNDLE];
    const uint64_t now_ms = clock_now_ms();
    const long left_ms = s->deadline_ms > now_ms ? (long)(s->deadline_ms - now_ms) : 1;
    CURLcode code = CURLE_FAILED_INIT;

    s->response_n = 0;
    s->has_body_begun = false;
    s->write_error = 0;
    s->lib.easy_reset(s->curl);
#define SET(option, value) (s->lib.easy_setopt(s->curl, CURLOPT_##option, value) == CURLE_OK)
    if (headers != NULL && SET(URL, url) && SET(PATH_AS_IS, 1L) && SET(HTTPHEADER, headers) &&
        SET(CUSTOMREQUEST, r->method) && SET(NOBODY, (long)(strcmp(r->method, "HEAD") == 0)) &&
        SET(USERAGENT, "avocado/" AVOCADO_VERSION) && SET(CONNECTTIMEOUT, (long)CONNECT_S) &&
        SET(LOW_SPEED_TIME, (long)STALL_S) && SET(LOW_SPEED_LIMIT, 1L) &&
        (s->deadline_ms == 0 || SET(TIMEOUT_MS, left_ms)) && SET(WRITEFUNCTION, on_body) &&
        SET(WRITEDATA, s) && SET(XFERINFOFUNCTION, on_progress) && SET(XFERINFODATA, s) &&
        SET(NOPROGRESS, 0L) && (!s3_url_is_plain_loopback(url) || SET(NOPROXY, "*")) &&
        (ca[0] == '\0' || (SET(CAINFO, ca) && SET(CAPATH, (char *)NULL))) &&
        (!has_body || (SET(POSTFIELDSIZE_LARGE, (curl_off_t)r->body.n) &&
                       SET(POSTFIELDS, r->body.n == 0 ? "" : (const char *)r->body.p)))) {
        code = s->lib.easy_perform(s->curl);
    }
#undef SET
    s->lib.slist_free_all(headers);
    s->response[s->response_n] = '\0';
    return code;
}

static enum err check_transfer(const struct s3 *s, enum s3_setting endpoint, CURLcode code,
                               struct explain *why)
{
    const bool is_untrusted =
        code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CACERT_BADFILE;

    if (s->write_error != 0) {
        explain(why, "cannot store the download: %s; set TMPDIR to a folder with more space",
                strerror(s->write_error));
        return ERR_IO;
    }
    if (code == CURLE_OK) {
        return OK;
    }
    explain(why, "%s at %.160s: %s; check %s", endpoint == S3_ENDPOINT ? "S3" : "STS",
            s->settings.text[endpoint], s->lib.easy_strerror(code),
            s3_setting_name(is_untrusted ? S3_CA_BUNDLE : endpoint));
    return is_untrusted ? ERR_AUTH : ERR_UNAVAILABLE;
}

/* UNAVAILABLE: another attempt may succeed. The end of an upload can fail with status 200. */
static enum err judge(const struct s3 *s, const char *code, const char **ret_advice)
{
    static const struct {
        const char *code, *advice;
        enum err err;
    } known[] = {
        {"ExpiredToken", "renew the token", ERR_AUTH},
        {"ExpiredTokenException", "renew the token", ERR_AUTH},
        {"InvalidToken", "check AWS_SESSION_TOKEN", ERR_AUTH},
        {"InvalidIdentityToken", "check the token, and the role's identity provider", ERR_AUTH},
        {"RequestTimeTooSkewed", "set this machine's clock", ERR_AUTH},
        {"NoSuchBucket", "create the bucket, or correct its name", ERR_USAGE},
        {"ContainerNotFound", "create the container, or correct its name", ERR_USAGE},
        {"BlobArchived", "have the object restored from its archive first", ERR_USAGE},
        {"Md5Mismatch", "try again later", ERR_UNAVAILABLE},
        {"InvalidObjectState", "have the object restored from its archive first", ERR_USAGE},
        {"RequestTimeout", "try again later", ERR_UNAVAILABLE},
        {"BadDigest", "try again later", ERR_UNAVAILABLE},
        {"Throttling", "try again later", ERR_UNAVAILABLE},
        {"IDPCommunicationError", "try again later", ERR_UNAVAILABLE},
    };
    const long status = status_of(s);

    for (size_t i = 0; i < countof(known); i++) {
        if (strcmp(code, known[i].code) == 0) {
            *ret_advice = known[i].advice;
            return known[i].err;
        }
    }
    if (status == 401 || status == 403) {
        *ret_advice = s->settings.api == S3_API_AMAZON
                          ? "check the credentials, their rights and AWS_REGION"
                          : "renew AVOCADO_S3_TOKEN, and check its rights on the bucket";
        return ERR_AUTH;
    }
    if (status == 404 && s->request->key[0] != '\0') {
        *ret_advice = "there is no such object";
        return ERR_NOT_FOUND;
    }
    if (status / 100 == 2 || (status >= 500 && status != 501) || status == 429 || status == 408) {
        *ret_advice = "try again later";
        return ERR_UNAVAILABLE;
    }
    *ret_advice = "check the endpoint, AWS_REGION and the other settings of S3";
    return ERR_USAGE;
}

static enum err check_response(const struct s3 *s, const char *what, struct explain *why)
{
    char code[48], message[240];
    const char *advice;
    enum err err;

    if (status_of(s) / 100 == 2 && strstr(s->response, "<Error>") == NULL) {
        return OK;
    }
    (void)s3_xml_next(s->response, "Code", code, sizeof(code));
    s3_error_message(s->response, message, sizeof(message));
    err = judge(s, code, &advice);
    explain(why, "%.130s: HTTP %ld%s%s%s%s%s; %s", what, status_of(s), code[0] == '\0' ? "" : " ",
            code, message[0] == '\0' ? "" : " \"", message, message[0] == '\0' ? "" : "\"", advice);
    return err;
}

/* ---- credentials ---- */

static void write_parameter(FILE *form, const char *name, const char *value)
{
    char encoded[S3_ENCODED_MAX];

    (void)fprintf(form, "&%s=", name);
    for (size_t at = 0; at < strlen(value); at += S3_KEY_MAX) {
        (void)fputs(s3_encode(value + at, false, encoded), form);
    }
}

/* The caller frees *ret. */
static enum err write_role_request(const struct s3 *s, char **ret, struct explain *why)
{
    const char *path = s->settings.text[S3_IDENTITY_FILE];
    char identity[IDENTITY_MAX + 1];
    const ssize_t got = slurp_into(AT_FDCWD, path, identity, sizeof(identity));
    FILE *form;
    size_t n;

    if (got <= 0) {
        explain(why, "%.300s: %s; check AWS_WEB_IDENTITY_TOKEN_FILE", path,
                got == 0 ? "it is empty" : strerror(errno));
        return ERR_USAGE;
    }
    identity[strcspn(identity, "\r\n")] = '\0';
    if ((form = open_memstream(ret, &n)) != NULL) {
        (void)fputs("Action=AssumeRoleWithWebIdentity&Version=2011-06-15", form);
        write_parameter(form, "RoleArn", s->settings.text[S3_ROLE]);
        write_parameter(form, "RoleSessionName", s->settings.text[S3_SESSION_NAME]);
        write_parameter(form, "WebIdentityToken", identity);
    }
    explain(why, "out of memory");
    return form != NULL && fclose(form) == 0 ? OK : ERR_IO;
}

/* The token proves who asks, so this request has no signature. */
static enum err assume_role(struct s3 *s, struct explain *why)
{
    static const struct s3_header type = {"Content-Type", "application/x-www-form-urlencoded"};
    const struct s3_request *waiting = s->request;
    struct s3_request r = {"POST", "", "", .cleans_up = waiting->cleans_up};
    struct s3_credentials *c = &s->credentials;
    char *form = NULL;
    enum err err = write_role_request(s, &form, why);

    if (err == OK) {
        r.body = (struct bytes){(const uint8_t *)form, strlen(form)};
        s->request = &r;
        err = check_transfer(
            s, S3_STS_ENDPOINT,
            perform(s, s->settings.text[S3_STS_ENDPOINT], list_headers(s, &type, 1)), why);
        err = err == OK ? check_response(s, "STS AssumeRoleWithWebIdentity", why) : err;
        s->request = waiting;
    }
    free(form);
    TRY(err);
    (void)s3_xml_next(s->response, "AccessKeyId", c->access_key, sizeof(c->access_key));
    (void)s3_xml_next(s->response, "SecretAccessKey", c->secret_key, sizeof(c->secret_key));
    (void)s3_xml_next(s->response, "SessionToken", c->token, sizeof(c->token));
    if (c->access_key[0] == '\0' || c->secret_key[0] == '\0' || c->token[0] == '\0') {
        explain(why, "STS at %.160s has sent no credentials; check AWS_ENDPOINT_URL_STS",
                s->settings.text[S3_STS_ENDPOINT]);
        return ERR_USAGE;
    }
    s->session_until_ms = clock_now_ms() + SESSION_MS;
    return OK;
}

static enum err read_credentials(struct s3 *s, struct explain *why)
{
    TRY(s3_settings_read(s->settings_file, &s->settings, why));
    TRY(s3_settings_check_tokens(&s->settings, why));
    if (s->settings.api != S3_API_AMAZON) {
        return OK;
    }
    if (s->settings.text[S3_ACCESS_KEY][0] == '\0') {
        return clock_now_ms() < s->session_until_ms ? OK : assume_role(s, why);
    }
    s->session_until_ms = 0;
    memcpy(s->credentials.access_key, s->settings.text[S3_ACCESS_KEY], S3_SETTING_MAX);
    memcpy(s->credentials.secret_key, s->settings.text[S3_SECRET_KEY], S3_SETTING_MAX);
    memcpy(s->credentials.token, s->settings.text[S3_TOKEN], S3_SETTING_MAX);
    return OK;
}

/* ---- one request ---- */

static void write_range(const struct s3_download *d, char to[static 64])
{
    to[0] = '\0';
    if (d != NULL && d->until != 0) {
        (void)snprintf(to, 64, "bytes=%" PRIu64 "-%" PRIu64, d->done, d->until - 1);
    } else if (d != NULL && d->done != 0) {
        (void)snprintf(to, 64, "bytes=%" PRIu64 "-", d->done);
    }
}

static struct tm utc_now(void)
{
    const time_t now = (time_t)(clock_wall_ms() / 1000);
    struct tm tm = {0};

    (void)gmtime_r(&now, &tm);
    return tm;
}

static struct curl_slist *make_token_headers(const struct s3 *s, const struct s3_request *r)
{
    const bool is_azure = s->settings.api == S3_API_AZURE;
    char authorization[S3_SETTING_MAX + 8], range[64], date[40];
    const struct s3_header headers[] = {
        {"Authorization", authorization},
        {"Content-MD5", s->body_md5},
        {"Content-Type", ""},
        {"Date", date},
        {"Range", range},
        /* With this header Google lists versions as Amazon does. */
        {"x-goog-interop-list-objects-format",
         !is_azure && strstr(r->query, "versions=") != NULL ? "enabled" : ""},
        {"x-ms-blob-type", is_azure && r->creates_object ? "BlockBlob" : ""},
        {"x-ms-version", is_azure ? "2021-12-02" : ""}};
    const struct tm now = utc_now();

    (void)strftime(date, sizeof(date), "%a, %d %b %Y %H:%M:%S GMT", &now);
    (void)snprintf(authorization, sizeof(authorization), "Bearer %s",
                   s->settings.text[S3_BEARER_TOKEN]);
    write_range(r->download, range);
    return list_headers(s, headers, countof(headers));
}

static struct curl_slist *make_signed_headers(struct s3 *s, const struct s3_request *r)
{
    enum { UNSIGNED = 3 };
    char authorization[S3_TEXT_MAX], range[64];
    const struct s3_header headers[] = {
        {"Authorization", authorization},
        {"Content-Type", ""},
        {"Range", range},
        {"content-md5", s->body_md5},
        {"host", strstr(s->settings.text[S3_ENDPOINT], "//") + 2},
        {"x-amz-content-sha256", s->body_digest},
        {"x-amz-date", s->time},
        {"x-amz-security-token", s->credentials.token},
        {"x-amz-server-side-encryption", r->creates_object ? s->settings.text[S3_ENCRYPTION] : ""},
        {"x-amz-server-side-encryption-aws-kms-key-id",
         r->creates_object ? s->settings.text[S3_KMS_KEY] : ""}};
    const size_t n = countof(headers);
    const struct s3_signed covered = {.credentials = &s->credentials,
                                      .region = s->settings.text[S3_REGION],
                                      .time = s->time,
                                      .method = r->method,
                                      .path = s->path,
                                      .query = r->query,
                                      .body_digest = s->body_digest};
    const struct tm now = utc_now();

    (void)strftime(s->time, sizeof(s->time), "%Y%m%dT%H%M%SZ", &now);
    write_range(r->download, range);
    s3_sign(&covered, headers + UNSIGNED, n - UNSIGNED, authorization);
    return list_headers(s, headers, n);
}

static bool has_enough(const struct s3_download *d)
{
    return d->is_complete || (d->until != 0 && d->done >= d->until);
}

static enum err attempt(struct s3 *s, struct s3_request *r, struct explain *why)
{
    struct s3_download *d = r->download;
    char text[S3_TEXT_MAX];
    CURLcode code;

    if (d != NULL && has_enough(d)) {
        return OK;
    }
    TRY(read_credentials(s, why));
    (void)snprintf(text, sizeof(text), "%s%s%s%s", s->settings.text[S3_ENDPOINT], s->path,
                   r->query[0] == '\0' ? "" : "?", r->query);
    code = perform(s, text,
                   s->settings.api == S3_API_AMAZON ? make_signed_headers(s, r)
                                                    : make_token_headers(s, r));
    TRY(check_transfer(s, S3_ENDPOINT, code, why));
    copy_header(s, "ETag", r->etag);
    (void)snprintf(text, sizeof(text), "%s s3:/%s", r->method, s->path);
    if (d == NULL || status_of(s) != 416) { /* That status says that no byte is left. */
        TRY(check_response(s, text, why));
    }
    if (d == NULL) {
        return OK;
    }
    d->is_complete = status_of(s) != 206 || (s->has_body_begun && d->done >= d->total);
    explain(why, "%.130s: the server has sent only a part; try again later", text);
    return has_enough(d) ? OK : ERR_UNAVAILABLE;
}

enum err s3_send(struct s3 *s, struct s3_request *r, struct explain *why)
{
    const struct s3_download *d = r->download;
    char key[S3_ENCODED_MAX];
    bool was_refused = false;
    uint64_t most = 0;

    (void)snprintf(s->path, sizeof(s->path), "/%s%s%s", s->bucket, r->key[0] == '\0' ? "" : "/",
                   s3_encode(r->key, true, key));
    digest_body(s, r);
    s->request = r;
    r->text = s->response;
    for (unsigned failed = 1;; failed++) {
        const uint64_t before = d == NULL ? 0 : d->done;
        const enum err err = attempt(s, r, why);
        unsigned pause_us;

        if (d != NULL && d->done > most) {
            most = d->done;
            failed = 0;
            was_refused = false;
        } else if (d != NULL && d->done > before && status_of(s) == 206) {
            failed--; /* It has had to start again, and is catching up. */
        }
        /* The credentials may have been replaced just now, or the session may have ended. */
        if (err == ERR_AUTH && !was_refused) {
            was_refused = true;
            s->session_until_ms = 0;
            continue;
        }
        pause_us = d != NULL && d->done > before ? 0 : RETRY_US * failed * failed;
        if (err != ERR_UNAVAILABLE || failed >= (most == 0 ? ATTEMPTS : RESUME_ATTEMPTS) ||
            is_stopped(s) ||
            (s->deadline_ms != 0 && clock_now_ms() + pause_us / 1000 >= s->deadline_ms)) {
            return err;
        }
        (void)usleep(pause_us);
    }
}
