// SPDX-License-Identifier: Apache-2.0
#include "admin/backup/s3_request.h"

#include "common/hex.h"
#include "os/clock.h"
#include "os/libcurl.h"
#include "os/slurp.h"
#include "trusted/crypto/kdf.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

enum {
    SETTING_MAX = 4096,
    RESPONSE_MAX = 4 << 20,
    TEXT_MAX = 32 << 10, /* holds a URL or a canonical request with the longest settings */
    DIGEST_TEXT = 2 * SHA256_LEN + 1,
    ATTEMPTS = 4,
    RETRY_US = 250000,
    CONNECT_S = 10,
    STALL_S = 60,
};

enum setting { ENDPOINT, ACCESS_KEY, SECRET_KEY, REGION, TOKEN, CA_BUNDLE, SETTINGS };

static const char *const setting_names[SETTINGS] = {"AWS_ENDPOINT_URL",      "AWS_ACCESS_KEY_ID",
                                                    "AWS_SECRET_ACCESS_KEY", "AWS_REGION",
                                                    "AWS_SESSION_TOKEN",     "AWS_CA_BUNDLE"};

struct s3 {
    struct libcurl lib;
    CURL *curl;
    char settings[SETTINGS][SETTING_MAX], bucket[256];
    const char *host; /* within the endpoint */
    /* Of the request under way. */
    FILE *download;
    int write_error;
    uint64_t shown_ms;
    char path[S3_ENCODED_MAX + 260], time[20], body_digest[DIGEST_TEXT], scratch[TEXT_MAX];
    size_t response_n;
    char response[RESPONSE_MAX + 1];
};

/* ---- text ---- */

const char *s3_encode(const char *text, bool keeps_slashes, char to[static S3_ENCODED_MAX])
{
    size_t n = 0;

    for (size_t i = 0; i < S3_KEY_MAX && text[i] != '\0'; i++) {
        const unsigned char c = (unsigned char)text[i];

        if ((c < 0x80 && isalnum(c)) || strchr("-._~", c) != NULL || (keeps_slashes && c == '/')) {
            to[n++] = (char)c;
        } else {
            n += (size_t)snprintf(to + n, 4, "%%%02X", c);
        }
    }
    to[n] = '\0';
    return to;
}

static bool copy_printable(char *to, size_t size, const char *text, size_t n)
{
    bool is_good = n < size;

    for (size_t i = 0; is_good && i < n; i++) {
        is_good = text[i] >= ' ' && text[i] <= '~';
    }
    (void)snprintf(to, size, "%.*s", is_good ? (int)n : 0, text);
    return is_good;
}

const char *s3_xml_next(const char *xml, const char *name, char *to, size_t size)
{
    char tag[64];
    const char *text;

    to[0] = '\0';
    (void)snprintf(tag, sizeof(tag), "<%s>", name);
    text = strstr(xml, tag);
    if (text == NULL) {
        return NULL;
    }
    text += strlen(tag);
    (void)copy_printable(to, size, text, strcspn(text, "<"));
    return text + strcspn(text, "<");
}

/* ---- settings ---- */

/* Finds a line NAME=VALUE, which may begin with "export". NULL: there is none. */
static const char *find_in_file(const char *text, const char *name)
{
    for (; *text != '\0'; text += strcspn(text, "\n")) {
        text += strspn(text, " \t\r\n");
        text += strncmp(text, "export ", strlen("export ")) == 0 ? strlen("export ") : 0;
        if (strncmp(text, name, strlen(name)) == 0 && text[strlen(name)] == '=') {
            return text + strlen(name) + 1;
        }
    }
    return NULL;
}

/* The two sources are never mixed, so no credentials go to the other one's endpoint. */
static enum err read_settings(struct s3 *s, const char *path, struct explain *why)
{
    const bool has_file = slurp_into(AT_FDCWD, path, s->scratch, sizeof(s->scratch)) >= 0;

    if (!has_file && errno != ENOENT) {
        explain(why, "%s: %s", path, strerror(errno));
        return ERR_USAGE;
    }
    for (size_t i = 0; i < SETTINGS; i++) {
        const char *found =
            has_file ? find_in_file(s->scratch, setting_names[i]) : getenv(setting_names[i]);
        const char *value = found != NULL ? found : "";
        const size_t n = strcspn(value, "\r\n");
        const size_t quotes = n > 1 && strchr("\"'", value[0]) != NULL && value[n - 1] == value[0];

        if (!copy_printable(s->settings[i], SETTING_MAX, value + quotes, n - 2 * quotes) ||
            (i < REGION && s->settings[i][0] == '\0')) {
            explain(why, "S3 needs a valid %s; set it in %s%s", setting_names[i], path,
                    has_file ? "" : ", or in the environment of this command");
            return ERR_USAGE;
        }
    }
    if (s->settings[REGION][0] == '\0') {
        (void)snprintf(s->settings[REGION], SETTING_MAX, "us-east-1");
    }
    return OK;
}

static enum err find_host(struct s3 *s, struct explain *why)
{
    char *url = s->settings[ENDPOINT];
    const size_t scheme = strncmp(url, "https://", 8) == 0  ? 8
                          : strncmp(url, "http://", 7) == 0 ? 7
                                                            : 0;
    const size_t end = scheme + strcspn(url + scheme, "/?#@ ");

    if (scheme == 0 || end == scheme || (url[end] != '\0' && strcmp(url + end, "/") != 0)) {
        explain(
            why,
            "AWS_ENDPOINT_URL must be https://HOST[:PORT] or http://HOST[:PORT], without bucket "
            "or path");
        return ERR_USAGE;
    }
    url[end] = '\0';
    s->host = url + scheme;
    return OK;
}

static enum err load_curl(struct s3 *s, struct explain *why)
{
    if (!libcurl_load(&s->lib) || (s->curl = s->lib.easy_init()) == NULL) {
        explain(why, "S3 needs libcurl.so.4, version 7.85 or later; install the package libcurl4");
        return ERR_UNAVAILABLE;
    }
    return OK;
}

RESULT s3_connect(struct bytes bucket, const char *settings_file, struct s3 **ret,
                  struct explain *why)
{
    struct s3 *s = calloc(1, sizeof(*s));
    enum err err;

    if (s == NULL) {
        explain(why, "out of memory");
        return ERR_UNAVAILABLE;
    }
    (void)snprintf(s->bucket, sizeof(s->bucket), "%.*s", (int)bucket.n, (const char *)bucket.p);
    err = read_settings(s, settings_file, why);
    err = err == OK ? find_host(s, why) : err;
    err = err == OK ? load_curl(s, why) : err;
    if (err != OK) {
        s3_close(s);
        return err;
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

/* ---- the signature. Some releases of libcurl sign queries wrongly (ADR 165). ---- */

static struct bytes bytes_of(const char *text)
{
    return (struct bytes){(const uint8_t *)text, strlen(text)};
}

static void digest_text(struct bytes data, char to[static DIGEST_TEXT])
{
    uint8_t digest[SHA256_LEN];

    sha256(&data, 1, digest);
    (void)hex_encode(digest, sizeof(digest), to);
}

static void chain_hmac(uint8_t key[static SHA256_LEN], const char *text)
{
    const struct bytes data = bytes_of(text);
    uint8_t mac[SHA256_LEN];

    hmac_sha256((struct bytes){key, SHA256_LEN}, &data, 1, mac);
    memcpy(key, mac, sizeof(mac));
}

/* Leaves the value of the header Authorization in s->scratch. */
static void sign(struct s3 *s, const struct s3_request *r)
{
    const char *token = s->settings[TOKEN], *region = s->settings[REGION];
    const bool has_token = token[0] != '\0';
    const char *names = has_token ? "host;x-amz-content-sha256;x-amz-date;x-amz-security-token"
                                  : "host;x-amz-content-sha256;x-amz-date";
    const struct bytes day = {(const uint8_t *)s->time, 8};
    char text[TEXT_MAX], hex[DIGEST_TEXT];
    uint8_t key[SHA256_LEN];

    (void)snprintf(text, sizeof(text), "AWS4%s", s->settings[SECRET_KEY]);
    hmac_sha256(bytes_of(text), &day, 1, key);
    chain_hmac(key, region);
    chain_hmac(key, "s3");
    chain_hmac(key, "aws4_request");
    (void)snprintf(text, sizeof(text),
                   "%s\n%s\n%s\nhost:%s\nx-amz-content-sha256:%s\nx-amz-date:%s\n%s%s%s\n%s\n%s",
                   r->method, s->path, r->query, s->host, s->body_digest, s->time,
                   has_token ? "x-amz-security-token:" : "", token, has_token ? "\n" : "", names,
                   s->body_digest);
    digest_text(bytes_of(text), hex);
    (void)snprintf(text, sizeof(text), "AWS4-HMAC-SHA256\n%s\n%.8s/%s/s3/aws4_request\n%s", s->time,
                   s->time, region, hex);
    chain_hmac(key, text);
    (void)hex_encode(key, sizeof(key), hex);
    (void)snprintf(
        s->scratch, sizeof(s->scratch),
        "AWS4-HMAC-SHA256 Credential=%s/%.8s/%s/s3/aws4_request, SignedHeaders=%s, Signature=%s",
        s->settings[ACCESS_KEY], s->time, s->settings[REGION], names, hex);
}

/* libcurl leaves out the headers whose value is empty. NULL: out of memory. */
static struct curl_slist *make_headers(struct s3 *s, const struct s3_request *r)
{
    const char *const headers[][2] = {
        {"Host", s->host},       {"Authorization", s->scratch},
        {"Content-Type", ""},    {"x-amz-content-sha256", s->body_digest},
        {"x-amz-date", s->time}, {"x-amz-security-token", s->settings[TOKEN]}};
    const time_t now = (time_t)(clock_wall_ms() / 1000);
    struct curl_slist *list = NULL;
    char line[TEXT_MAX + 32];
    struct tm tm = {0};

    (void)gmtime_r(&now, &tm);
    (void)strftime(s->time, sizeof(s->time), "%Y%m%dT%H%M%SZ", &tm);
    sign(s, r);
    for (size_t i = 0; i < sizeof(headers) / sizeof(headers[0]); i++) {
        struct curl_slist *longer;

        (void)snprintf(line, sizeof(line), "%s: %s", headers[i][0], headers[i][1]);
        if ((longer = s->lib.slist_append(list, line)) == NULL) {
            s->lib.slist_free_all(list);
            return NULL;
        }
        list = longer;
    }
    return list;
}

/* ---- sending ---- */

static long status_of(const struct s3 *s)
{
    long status = 0;

    (void)s->lib.easy_getinfo(s->curl, CURLINFO_RESPONSE_CODE, &status);
    return status;
}

static size_t on_body(char *p, size_t size, size_t count, void *arg)
{
    const size_t n = size * count;
    struct s3 *s = arg;

    if (s->download != NULL && status_of(s) == 200) {
        if (clock_now_ms() - s->shown_ms > 500 && isatty(STDERR_FILENO)) {
            s->shown_ms = clock_now_ms();
            (void)fprintf(stderr, "\r\033[Kdownloading: %lld MiB",
                          (long long)ftello(s->download) >> 20);
        }
        s->write_error = fwrite(p, 1, n, s->download) == n && fflush(s->download) == 0 ? 0 : errno;
        return s->write_error == 0 ? n : 0;
    }
    if (n > RESPONSE_MAX - s->response_n) {
        return 0;
    }
    memcpy(s->response + s->response_n, p, n);
    s->response_n += n;
    return n;
}

/* Redirections are not followed, so requests go to the configured endpoint alone. */
static CURLcode perform(struct s3 *s, const struct s3_request *r)
{
    struct curl_slist *headers = make_headers(s, r);
    const bool has_body = r->method[0] == 'P'; /* PUT and POST */
    const char *ca = s->settings[CA_BUNDLE];
    CURLcode code = CURLE_FAILED_INIT;
    char url[TEXT_MAX];

    (void)snprintf(url, sizeof(url), "%s%s%s%s", s->settings[ENDPOINT], s->path,
                   r->query[0] == '\0' ? "" : "?", r->query);
    s->download = r->download;
    s->response_n = 0;
    s->lib.easy_reset(s->curl);
#define SET(option, value) (s->lib.easy_setopt(s->curl, CURLOPT_##option, value) == CURLE_OK)
    if (headers != NULL && SET(URL, url) && SET(PATH_AS_IS, 1L) && SET(HTTPHEADER, headers) &&
        SET(CUSTOMREQUEST, r->method) && SET(NOBODY, (long)(strcmp(r->method, "HEAD") == 0)) &&
        SET(USERAGENT, "avocado/" AVOCADO_VERSION) && SET(CONNECTTIMEOUT, (long)CONNECT_S) &&
        SET(LOW_SPEED_TIME, (long)STALL_S) && SET(LOW_SPEED_LIMIT, 1L) &&
        SET(WRITEFUNCTION, on_body) && SET(WRITEDATA, s) &&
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

/* UNAVAILABLE: another attempt may succeed. The end of an upload can fail with status 200. */
static enum err check_response(const struct s3 *s, const struct s3_request *r, struct explain *why)
{
    const long status = status_of(s);
    const char *advice = "check the bucket's name, AWS_ENDPOINT_URL and AWS_REGION";
    char code[64];
    enum err err = ERR_USAGE;

    if (status / 100 == 2 && strstr(s->response, "<Error>") == NULL) {
        return OK;
    }
    (void)s3_xml_next(s->response, "Code", code, sizeof(code));
    if (status == 401 || status == 403) {
        advice = "check the credentials, their rights, AWS_REGION and this machine's clock";
        err = ERR_AUTH;
    } else if (status == 404 && r->key[0] != '\0' && strcmp(code, "NoSuchBucket") != 0) {
        advice = "there is no such object";
        err = ERR_NOT_FOUND;
    } else if (status / 100 == 2 || status >= 500 || status == 429 ||
               strcmp(code, "RequestTimeout") == 0) {
        advice = "try again later";
        err = ERR_UNAVAILABLE;
    }
    explain(why, "%s s3:/%.160s: HTTP %ld %s; %s", r->method, s->path, status, code, advice);
    return err;
}

static enum err attempt(struct s3 *s, struct s3_request *r, struct explain *why)
{
    struct curl_header *etag = NULL;
    CURLcode code;

    if (r->download != NULL &&
        (fseeko(r->download, 0, SEEK_SET) != 0 || ftruncate(fileno(r->download), 0) != 0)) {
        s->write_error = errno;
    }
    code = s->write_error == 0 ? perform(s, r) : CURLE_WRITE_ERROR;
    if (s->write_error != 0) {
        explain(why, "cannot store the download: %s; set TMPDIR to a folder with more space",
                strerror(s->write_error));
        return ERR_IO;
    }
    if (code != CURLE_OK) {
        const bool is_untrusted =
            code == CURLE_PEER_FAILED_VERIFICATION || code == CURLE_SSL_CACERT_BADFILE;

        explain(why, "S3 at %.160s: %s; check %s", s->settings[ENDPOINT],
                s->lib.easy_strerror(code), setting_names[is_untrusted ? CA_BUNDLE : ENDPOINT]);
        return is_untrusted ? ERR_AUTH : ERR_UNAVAILABLE;
    }
    if (s->lib.easy_header(s->curl, "ETag", 0, CURLH_HEADER, -1, &etag) == CURLHE_OK) {
        (void)copy_printable(r->etag, sizeof(r->etag), etag->value, strlen(etag->value));
    }
    return check_response(s, r, why);
}

RESULT s3_send(struct s3 *s, struct s3_request *r, struct explain *why)
{
    char key[S3_ENCODED_MAX];
    enum err err;

    (void)snprintf(s->path, sizeof(s->path), "/%s%s%s", s->bucket, r->key[0] == '\0' ? "" : "/",
                   s3_encode(r->key, true, key));
    digest_text(r->body, s->body_digest);
    r->text = s->response;
    for (unsigned i = 1; (err = attempt(s, r, why)) == ERR_UNAVAILABLE && i < ATTEMPTS; i++) {
        (void)usleep(RETRY_US * i * i);
    }
    return err;
}
