// SPDX-License-Identifier: Apache-2.0
#include "admin/backup/s3_settings.h"

#include "admin/backup/s3_text.h"
#include "admin/utf.h"
#include "os/address.h"
#include "os/slurp.h"

#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdcountof.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { FILE_MAX = 32 << 10 };

static const char blanks[] = " \t";

static const struct {
    const char *name, *endpoint_pattern, *token_command;
} apis[S3_APIS] = {
    [S3_API_AMAZON] = {"s3", NULL, NULL},
    [S3_API_AZURE] = {"azure", "https://*.blob.core.windows.net",
                      "az account get-access-token --resource https://storage.azure.com/ "
                      "--query accessToken -o tsv"},
    [S3_API_GOOGLE] = {"google", "https://storage.googleapis.com",
                       "gcloud auth print-access-token"},
};

const char *s3_setting_name(enum s3_setting setting)
{
    static const char *const names[S3_SETTINGS] = {
        [S3_CREDENTIALS_DIR] = "AVOCADO_S3_CREDENTIALS_DIR",
        [S3_ENDPOINT] = "AWS_ENDPOINT_URL",
        [S3_REGION] = "AWS_REGION",
        [S3_DEFAULT_REGION] = "AWS_DEFAULT_REGION",
        [S3_CA_BUNDLE] = "AWS_CA_BUNDLE",
        [S3_ACCESS_KEY] = "AWS_ACCESS_KEY_ID",
        [S3_SECRET_KEY] = "AWS_SECRET_ACCESS_KEY",
        [S3_TOKEN] = "AWS_SESSION_TOKEN",
        [S3_IDENTITY_FILE] = "AWS_WEB_IDENTITY_TOKEN_FILE",
        [S3_ROLE] = "AWS_ROLE_ARN",
        [S3_SESSION_NAME] = "AWS_ROLE_SESSION_NAME",
        [S3_STS_ENDPOINT] = "AWS_ENDPOINT_URL_STS",
        [S3_ENCRYPTION] = "AVOCADO_S3_SSE",
        [S3_KMS_KEY] = "AVOCADO_S3_SSE_KMS_KEY_ID",
        [S3_API] = "AVOCADO_S3_API",
        [S3_BEARER_TOKEN] = "AVOCADO_S3_TOKEN",
    };

    return names[setting];
}

/* Finds the last line NAME=VALUE, which may begin with "export". NULL: there is none. */
static const char *find_in_file(const char *text, const char *name)
{
    const char *value = NULL;

    for (; *text != '\0'; text += strcspn(text, "\r\n")) {
        text += strspn(text, " \t\r\n");
        if (strncmp(text, "export", strlen("export")) == 0) {
            text += strlen("export");
            text += strspn(text, blanks);
        }
        if (strncmp(text, name, strlen(name)) == 0) {
            text += strlen(name);
            text += strspn(text, blanks);
            value = *text == '=' ? text + 1 : value;
        }
    }
    return value;
}

/* Whether the line has only blanks from here on, or a comment after a blank. */
static bool ends_value(const char *at)
{
    const size_t n = strspn(at, blanks);

    return strcspn(at + n, n == 0 ? "\r\n" : "\r\n#") == 0;
}

/* Copies the first line without its quotes, the blanks around it, and its comment. */
static bool copy_value(const char *line, char to[static S3_SETTING_MAX])
{
    const char *begin = ends_value(line) ? "" : line + strspn(line, blanks);
    const size_t length = strcspn(begin, "\r\n");
    size_t n = 0;

    for (size_t close = 1; strspn(begin, "\"'") > 0 && close < length; close++) {
        if (strncmp(begin + close, begin, 1) == 0 && ends_value(begin + close + 1)) {
            return s3_copy_printable(to, S3_SETTING_MAX, begin + 1, close - 1);
        }
    }
    while (!ends_value(begin + n)) {
        n++;
    }
    return s3_copy_printable(to, S3_SETTING_MAX, begin, n);
}

/* Reads text as editors save it. *ret is on the heap, or NULL if there is no such file. */
static enum err read_text(const char *path, char **ret, struct explain *why)
{
    uint8_t *text = NULL;
    struct explain flaw = {"it has zero bytes; save it as UTF-8"};
    size_t n = 0;
    const enum slurp_result result = slurp_at(AT_FDCWD, path, FILE_MAX, &text, &n);

    *ret = NULL;
    if (result == SLURP_TOO_BIG) {
        explain(why, "%.300s has more than %d bytes; is it the right file?", path, FILE_MAX);
        return ERR_USAGE;
    }
    if (result == SLURP_FAILED && errno == ENOENT) {
        return OK;
    }
    if (result == SLURP_FAILED) {
        explain(why, "%.300s: %s; make it readable for this user", path, strerror(errno));
        return ERR_USAGE;
    }
    if (utf_decode(&text, &n, &flaw) != OK || strlen((char *)text) != n) {
        explain(why, "%.300s: %s", path, flaw.text);
        free(text);
        return ERR_USAGE;
    }
    *ret = (char *)text;
    return OK;
}

/* `file` is the text of the settings file, or NULL for the environment. Keys and endpoints of the
 * two are never mixed, so no keys go to the other one's endpoint. */
static enum err read_one(struct s3_settings *s, enum s3_setting i, const char *file,
                         struct explain *why)
{
    const char *name = s3_setting_name(i), *dir = s->text[S3_CREDENTIALS_DIR];
    const char *value = file != NULL ? find_in_file(file, name) : getenv(name);
    char path[S3_SETTING_MAX + 64], *own = NULL;
    bool is_valid;

    if (i != S3_CREDENTIALS_DIR && dir[0] != '\0') {
        (void)snprintf(path, sizeof(path), "%s/%s", dir, name);
        TRY(read_text(path, &own, why));
        value = own != NULL ? own : value;
    }
    is_valid = copy_value(value != NULL ? value : "", s->text[i]);
    free(own);
    if (!is_valid) {
        explain(why, "%s must be printable ASCII, and shorter than %d bytes", name, S3_SETTING_MAX);
        return ERR_USAGE;
    }
    return OK;
}

/* S3_SETTINGS: none is missing. Keys take precedence over a web identity, as in Amazon's tools. */
static enum s3_setting find_missing(const struct s3_settings *s)
{
    const bool has_key = s->text[S3_ACCESS_KEY][0] != '\0';
    const bool has_identity = s->text[S3_IDENTITY_FILE][0] != '\0' || s->text[S3_ROLE][0] != '\0';
    const bool assumes_role = !has_key && has_identity;
    const enum s3_setting needed[] = {S3_ENDPOINT, assumes_role ? S3_ROLE : S3_ACCESS_KEY,
                                      assumes_role ? S3_IDENTITY_FILE : S3_SECRET_KEY};

    for (size_t i = 0; i < countof(needed); i++) {
        if (s->text[needed[i]][0] == '\0') {
            return needed[i];
        }
    }
    return S3_SETTINGS;
}

static enum err check_endpoint(struct s3_settings *s, enum s3_setting i, struct explain *why)
{
    char *url = s->text[i];
    const size_t scheme = strncmp(url, "https://", 8) == 0  ? 8
                          : strncmp(url, "http://", 7) == 0 ? 7
                                                            : 0;
    const size_t end = scheme + strcspn(url + scheme, "/?#@ ");

    if (scheme == 0 || end == scheme || (url[end] != '\0' && strcmp(url + end, "/") != 0)) {
        explain(why, "%s must be https://HOST[:PORT] or http://HOST[:PORT], without bucket or path",
                s3_setting_name(i));
        return ERR_USAGE;
    }
    url[end] = '\0';
    return OK;
}

static void set_default(struct s3_settings *s, enum s3_setting i, const char *text)
{
    if (s->text[i][0] == '\0') {
        memcpy(s->text[i], text, strlen(text) + 1);
    }
}

/* Amazon has STS at a host of its own. Other servers offer it beside S3, and their tokens must not
 * go to Amazon. */
static enum err complete_sts(struct s3_settings *s, struct explain *why)
{
    const char *s3 = s->text[S3_ENDPOINT], *region = s->text[S3_REGION];
    const bool is_in_china = fnmatch("*.amazonaws.com.cn", s3, 0) == 0;
    char amazon[128];

    (void)snprintf(amazon, sizeof(amazon), "https://sts.%.64s.amazonaws.com%s", region,
                   is_in_china ? ".cn" : "");
    set_default(s, S3_STS_ENDPOINT,
                is_in_china || fnmatch("*.amazonaws.com", s3, 0) == 0 ? amazon : s3);
    set_default(s, S3_SESSION_NAME, "avocado");
    return check_endpoint(s, S3_STS_ENDPOINT, why);
}

/* Google's endpoint also serves Amazon's API, to those who have keys. */
static enum err choose_api(struct s3_settings *s, struct explain *why)
{
    const bool has_only_keys =
        s->text[S3_ACCESS_KEY][0] != '\0' && s->text[S3_BEARER_TOKEN][0] == '\0';

    for (enum s3_api api = 0; api < S3_APIS && !has_only_keys; api++) {
        const char *pattern = apis[api].endpoint_pattern;

        if (pattern != NULL && fnmatch(pattern, s->text[S3_ENDPOINT], 0) == 0) {
            set_default(s, S3_API, apis[api].name);
        }
    }
    set_default(s, S3_API, apis[S3_API_AMAZON].name);
    for (enum s3_api api = 0; api < S3_APIS; api++) {
        if (strcmp(s->text[S3_API], apis[api].name) == 0) {
            s->api = api;
            return OK;
        }
    }
    explain(why, "AVOCADO_S3_API must be s3, azure or google");
    return ERR_USAGE;
}

/* A token expires within hours, so a settings file may leave it to the environment. */
static enum err complete_token(struct s3_settings *s, struct explain *why)
{
    const char *token = s->text[S3_BEARER_TOKEN], *dir = s->text[S3_CREDENTIALS_DIR];

    if (s->text[S3_ENCRYPTION][0] != '\0' || s->text[S3_KMS_KEY][0] != '\0') {
        explain(why, "AVOCADO_S3_SSE and its key work only with S3; remove them, "
                     "and set the bucket's default encryption");
        return ERR_USAGE;
    }
    if (token[0] == '\0') {
        TRY(read_one(s, S3_BEARER_TOKEN, NULL, why));
    }
    if (token[0] != '\0') {
        return OK;
    }
    if (dir[0] != '\0') {
        explain(why,
                "%.200s has no AVOCADO_S3_TOKEN; "
                "check that this machine has an identity in its cloud",
                dir);
    } else {
        explain(why, "this bucket needs a token; run: export AVOCADO_S3_TOKEN=$(%s)",
                apis[s->api].token_command);
    }
    return ERR_USAGE;
}

enum err s3_settings_read(const char *path, struct s3_settings *ret, struct explain *why)
{
    const char *dir = ret->text[S3_CREDENTIALS_DIR];
    char *file = NULL;
    enum err err = read_text(path, &file, why);
    const bool has_file = file != NULL;

    for (enum s3_setting i = 0; err == OK && i < S3_SETTINGS; i++) {
        err = read_one(ret, i, file, why);
    }
    free(file);
    TRY(err);
    if (ret->text[S3_ENDPOINT][0] != '\0') {
        TRY(check_endpoint(ret, S3_ENDPOINT, why));
        TRY(choose_api(ret, why));
        if (ret->api != S3_API_AMAZON) {
            return complete_token(ret, why);
        }
    }
    if (find_missing(ret) != S3_SETTINGS) {
        explain(why, "S3 needs a valid %s; set it in %s%s%s%.200s",
                s3_setting_name(find_missing(ret)), path,
                has_file ? "" : ", or in the environment of this command",
                dir[0] == '\0' ? "" : ", or as a file in ", dir);
        return ERR_USAGE;
    }
    set_default(ret, S3_REGION, ret->text[S3_DEFAULT_REGION]);
    set_default(ret, S3_REGION, "us-east-1");
    if (strpbrk(ret->text[S3_REGION], "/?#@:, ") != NULL) {
        explain(why, "AWS_REGION must be the name of a region, such as eu-west-1");
        return ERR_USAGE;
    }
    set_default(ret, S3_ENCRYPTION, ret->text[S3_KMS_KEY][0] == '\0' ? "" : "aws:kms");
    return ret->text[S3_ACCESS_KEY][0] == '\0' ? complete_sts(ret, why) : OK;
}

bool s3_url_is_plain_loopback(const char *url)
{
    struct address address;
    char host[ADDRESS_IP_TEXT];

    if (strncmp(url, "http://", strlen("http://")) != 0) {
        return false;
    }
    url += strlen("http://");
    if (url[0] == '[') {
        (void)snprintf(host, sizeof(host), "%.*s", (int)strcspn(url + 1, "]"), url + 1);
    } else {
        (void)snprintf(host, sizeof(host), "%.*s", (int)strcspn(url, ":/"), url);
    }
    return strcmp(host, "localhost") == 0 ||
           (address_parse(host, 0, &address) && address_is_loopback(&address));
}

static enum err check_encrypted(const struct s3_settings *s, enum s3_setting endpoint,
                                struct explain *why)
{
    const char *url = s->text[endpoint];

    if (strncmp(url, "http://", strlen("http://")) == 0 && !s3_url_is_plain_loopback(url)) {
        explain(why,
                "the bucket's token would go to %.200s unencrypted, where anybody on the network "
                "could take it; set %s to an https:// address",
                url, s3_setting_name(endpoint));
        return ERR_USAGE;
    }
    return OK;
}

/* Only a permanent key of Amazon's API needs no token. It signs requests, and is never sent. */
enum err s3_settings_check_tokens(const struct s3_settings *s, struct explain *why)
{
    const bool has_key = s->api == S3_API_AMAZON && s->text[S3_ACCESS_KEY][0] != '\0';

    if (has_key && s->text[S3_TOKEN][0] == '\0') {
        return OK;
    }
    TRY(check_encrypted(s, S3_ENDPOINT, why));
    return s->api == S3_API_AMAZON && !has_key ? check_encrypted(s, S3_STS_ENDPOINT, why) : OK;
}
