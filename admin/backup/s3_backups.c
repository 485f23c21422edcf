// SPDX-License-Identifier: Apache-2.0
#include "admin/backup/s3_backups.h"

#include "admin/backup/backup_scan.h"
#include "admin/backup/scratch.h"
#include "admin/cli.h"
#include "trusted/cas/policy/cas_policy.h"

#include <errno.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <sys/stat.h>

enum {
    PART_BYTES = 16 << 20,
    UPLOAD_PARTS_MAX = 10000,
    PAGES_MAX = 200,
    LISTED_MAX = 1000 * PAGES_MAX
};

/* Scheduled backups are named avocado-SERIES-TIME.backup. */
#define SCHEDULED_PATTERN "avocado-*-????????T??????Z.backup"

RESULT s3_folder_open(const char *location, const char *settings_file, struct s3_folder *ret,
                      struct explain *why)
{
    const char *bucket, *prefix;
    size_t n;

    *ret = (struct s3_folder){0};
    if (!cas_is_s3_location(location)) {
        explain(why, "expected " CAS_S3_LOCATION_RULE);
        return ERR_USAGE;
    }
    bucket = location + strlen("s3://");
    n = strcspn(bucket, "/");
    prefix = bucket + n + (bucket[n] == '/');
    (void)snprintf(ret->prefix, sizeof(ret->prefix), "%s%s", prefix,
                   prefix[0] == '\0' || prefix[strlen(prefix) - 1] == '/' ? "" : "/");
    return s3_connect((struct bytes){(const uint8_t *)bucket, n}, settings_file, &ret->s3, why);
}

static const char *key_of(const struct s3_folder *f, const char *name, char to[static S3_KEY_MAX])
{
    (void)snprintf(to, S3_KEY_MAX, "%s%.*s", f->prefix, S3_NAME_MAX, name);
    return to;
}

static enum err fail_errno(const char *what, struct explain *why)
{
    explain(why, "%s: %s", what, strerror(errno));
    return ERR_IO;
}

static enum err fail_response(struct explain *why)
{
    explain(why, "the server does not answer as S3 does; check AWS_ENDPOINT_URL");
    return ERR_UNAVAILABLE;
}

/* ---- uploads ---- */

struct upload {
    struct s3 *s3;
    char key[S3_KEY_MAX], id[S3_ENCODED_MAX + 16]; /* the id as a query */
    FILE *file;
    uint64_t left;
    struct mbytes part;
};

static enum err put_part(struct upload *u, const char *query, struct s3_request *ret,
                         struct explain *why)
{
    const size_t n = u->left < u->part.n ? u->left : u->part.n;

    if (fread(u->part.p, 1, n, u->file) != n) {
        return fail_errno("cannot read the backup", why);
    }
    u->left -= n;
    *ret = (struct s3_request){"PUT", u->key, query, .body = {u->part.p, n},
                               .creates_object = query[0] == '\0'};
    TRY(s3_send(u->s3, ret, why));
    return ret->etag[0] != '\0' ? OK : fail_response(why);
}

static enum err put_parts(struct upload *u, FILE *manifest, struct explain *why)
{
    char query[sizeof(u->id) + 32];
    struct s3_request r;

    (void)fputs("<CompleteMultipartUpload>", manifest);
    for (unsigned number = 1; u->left > 0; number++) {
        (void)snprintf(query, sizeof(query), "partNumber=%u&%s", number, u->id);
        TRY(put_part(u, query, &r, why));
        (void)fprintf(manifest, "<Part><PartNumber>%u</PartNumber><ETag>%s</ETag></Part>", number,
                      r.etag);
    }
    (void)fputs("</CompleteMultipartUpload>", manifest);
    return fflush(manifest) == 0 && !ferror(manifest) ? OK : fail_errno("cannot upload", why);
}

static enum err upload_in_parts(struct upload *u, struct explain *why)
{
    struct s3_request r = {"POST", u->key, .query = "uploads=", .creates_object = true};
    char id[S3_KEY_MAX], encoded[S3_ENCODED_MAX], *text = NULL;
    size_t n = 0;
    FILE *manifest;
    enum err err;

    TRY(s3_send(u->s3, &r, why));
    if (s3_xml_next(r.text, "UploadId", id, sizeof(id)) == NULL || id[0] == '\0') {
        return fail_response(why);
    }
    (void)snprintf(u->id, sizeof(u->id), "uploadId=%s", s3_encode(id, false, encoded));
    if ((manifest = open_memstream(&text, &n)) == NULL) {
        return fail_errno("cannot upload", why);
    }
    err = put_parts(u, manifest, why);
    r = (struct s3_request){"POST", u->key, u->id, .body = {(const uint8_t *)text, n}};
    err = err == OK ? s3_send(u->s3, &r, why) : err;
    if (err == OK && strstr(r.text, "CompleteMultipartUploadResult") == NULL) {
        err = fail_response(why);
    }
    (void)fclose(manifest);
    free(text);
    r = (struct s3_request){"DELETE", u->key, .query = u->id};
    if (err != OK && s3_send(u->s3, &r, &(struct explain){{0}}) != OK) {
        cli_error("the parts of the failed upload may remain in the bucket");
    }
    return err;
}

RESULT s3_upload(const struct s3_folder *f, const char *name, FILE *file, struct explain *why)
{
    struct upload u = {.s3 = f->s3, .file = file};
    struct s3_request r;
    struct stat st;
    enum err err;

    if (fstat(fileno(file), &st) != 0) {
        return fail_errno("cannot read the backup", why);
    }
    (void)key_of(f, name, u.key);
    u.left = (uint64_t)st.st_size;
    u.part.n = PART_BYTES * (1 + u.left / UPLOAD_PARTS_MAX / PART_BYTES);
    if ((u.part.p = malloc(u.part.n)) == NULL) {
        return fail_errno("cannot upload", why);
    }
    err = u.left <= u.part.n ? put_part(&u, "", &r, why) : upload_in_parts(&u, why);
    free(u.part.p);
    return err;
}

/* ---- listings ---- */

struct listing {
    char (*names)[S3_NAME_MAX]; /* heap; the newest first */
    size_t n;
};

static int compare_times(const void *a, const void *b)
{
    return strcmp(strrchr(b, '-'), strrchr(a, '-'));
}

static void add_page(struct listing *l, const struct s3_folder *f, const char *pattern,
                     const char *xml)
{
    char key[S3_KEY_MAX + 1];
    const char *name = key + strlen(f->prefix);

    while (l->n < LISTED_MAX && (xml = s3_xml_next(xml, "Key", key, sizeof(key))) != NULL) {
        if (strncmp(key, f->prefix, strlen(f->prefix)) == 0 && strlen(name) < S3_NAME_MAX &&
            fnmatch(SCHEDULED_PATTERN, name, FNM_PATHNAME) == 0 && fnmatch(pattern, name, 0) == 0) {
            memcpy(l->names[l->n++], name, strlen(name) + 1);
        }
    }
}

/* Free the names after a failure too. */
static enum err list(const struct s3_folder *f, const char *pattern, struct listing *ret,
                     struct explain *why)
{
    char key[S3_KEY_MAX], prefix[S3_ENCODED_MAX], token[S3_KEY_MAX] = "", encoded[S3_ENCODED_MAX];
    char query[2 * S3_ENCODED_MAX + 64];
    struct s3_request r = {"GET", "", .query = query};

    *ret = (struct listing){.names = calloc(LISTED_MAX, S3_NAME_MAX)};
    if (ret->names == NULL) {
        return fail_errno("cannot list the bucket", why);
    }
    (void)s3_encode(key_of(f, "avocado-", key), false, prefix);
    for (unsigned page = 0; page < PAGES_MAX; page++) {
        (void)snprintf(query, sizeof(query), "%s%s%slist-type=2&prefix=%s",
                       page == 0 ? "" : "continuation-token=", s3_encode(token, false, encoded),
                       page == 0 ? "" : "&", prefix);
        TRY(s3_send(f->s3, &r, why));
        add_page(ret, f, pattern, r.text);
        if (strstr(r.text, "<IsTruncated>false<") != NULL) {
            qsort(ret->names, ret->n, S3_NAME_MAX, compare_times);
            return OK;
        }
        if (s3_xml_next(r.text, "NextContinuationToken", token, sizeof(token)) == NULL) {
            return fail_response(why);
        }
    }
    explain(why, "this prefix has over %d objects; give the backups one of their own", LISTED_MAX);
    return ERR_USAGE;
}

RESULT s3_prune(const struct s3_folder *f, const char *pattern, int64_t keep, const char *spared,
                struct explain *why)
{
    char key[S3_KEY_MAX];
    struct listing l;
    enum err err = list(f, pattern, &l, why);

    for (size_t i = 0; err == OK && i < l.n; i++) {
        if (strcmp(l.names[i], spared) != 0 && keep-- <= 0) {
            err = s3_send(f->s3,
                          &(struct s3_request){"DELETE", key_of(f, l.names[i], key), .query = ""},
                          why);
        }
    }
    free(l.names);
    return err;
}

RESULT s3_find(const struct s3_folder *f, const char *name, const char *pattern,
               struct explain *why)
{
    char key[S3_KEY_MAX];
    struct listing l;
    enum err err =
        s3_send(f->s3, &(struct s3_request){"HEAD", key_of(f, name, key), .query = ""}, why);

    if (err != ERR_NOT_FOUND && err != ERR_AUTH) {
        return err;
    }
    err = list(f, pattern, &l, why);
    free(l.names);
    return err == OK && l.n == 0 ? ERR_NOT_FOUND : err;
}

/* ---- downloads ---- */

/* The newest backup may be that of an empty cluster, taken after the loss. */
static void mention_earlier_series(const struct listing *l)
{
    const size_t series_len = (size_t)(strrchr(l->names[0], '-') + 1 - l->names[0]);

    for (size_t i = 1; i < l->n; i++) {
        if (strncmp(l->names[i], l->names[0], series_len) != 0) {
            cli_error("the last one from before a loss, or of another cluster, is %s", l->names[i]);
            return;
        }
    }
}

static enum err find_newest(const struct s3_folder *f, char key[static S3_KEY_MAX],
                            struct explain *why)
{
    struct listing l;
    enum err err = list(f, "*", &l, why);

    if (err == OK && l.n == 0) {
        explain(why, "the bucket has no scheduled backup below '/%.200s'; check the location",
                f->prefix);
        err = ERR_NOT_FOUND;
    } else if (err == OK) {
        cli_error("the newest of %zu backups is %s", l.n, l.names[0]);
        mention_earlier_series(&l);
        (void)key_of(f, l.names[0], key);
    }
    free(l.names);
    return err;
}

RESULT s3_download(const char *location, const char *settings_file, FILE **ret, struct explain *why)
{
    char key[S3_KEY_MAX];
    struct s3_download d = {0};
    struct s3_request r = {"GET", key, .query = "", .download = &d};
    struct s3_folder f;
    enum err err = OK;

    TRY(s3_folder_open(location, settings_file, &f, why));
    if (fnmatch("s3://*/*.backup", location, 0) == 0) {
        (void)snprintf(key, sizeof(key), "%.*s", (int)strlen(f.prefix) - 1, f.prefix);
    } else {
        err = find_newest(&f, key, why);
    }
    if (err == OK) {
        *ret = d.file = scratch_open();
        err = d.file == NULL ? fail_errno(scratch_folder(), why) : s3_send(f.s3, &r, why);
        backup_progress_end();
    }
    s3_close(f.s3);
    return err != OK || fseeko(d.file, 0, SEEK_SET) == 0 ? err : fail_errno(scratch_folder(), why);
}
