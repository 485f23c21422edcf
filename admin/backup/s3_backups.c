// SPDX-License-Identifier: Apache-2.0
#include "admin/backup/s3_backups.h"

#include "admin/backup/backup_scan.h"
#include "admin/backup/interrupt.h"
#include "admin/cli.h"
#include "common/check.h"
#include "common/decimal.h"
#include "os/replace.h"
#include "os/slurp.h"
#include "trusted/cas/policy/cas_policy.h"

#include <errno.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

enum { PART_BYTES = 16 << 20, UPLOAD_PARTS_MAX = 10000, PAGES_MAX = 200, STOPPING_MS = 2000 };

enum err s3_folder_open(const char *location, const char *settings_file, struct s3_folder *ret,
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

/* A location is much shorter than a key may be. */
static const char *key_of(const struct s3_folder *f, const char *name, char to[static S3_KEY_MAX])
{
    if (snprintf(to, S3_KEY_MAX, "%s%s", f->prefix, name) < 0) {
        to[0] = '\0';
    }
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
    enum s3_api api;
    char key[S3_KEY_MAX], id[S3_ENCODED_MAX + 16]; /* the id as a query */
    FILE *file;
    uint64_t left, total;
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
    if (u->api == S3_API_AZURE && !ret->creates_object) {
        return OK; /* A block has no ETag. */
    }
    return ret->etag[0] != '\0' ? OK : fail_response(why);
}

static enum err put_parts(struct upload *u, FILE *manifest, struct explain *why)
{
    char query[sizeof(u->id) + 32];
    struct backup_progress progress = {.what = "uploading"};
    struct s3_request r;

    (void)fputs("<CompleteMultipartUpload>", manifest);
    for (unsigned number = 1; u->left > 0; number++) {
        (void)snprintf(query, sizeof(query), "partNumber=%u&%s", number, u->id);
        backup_progress_show_bytes(&progress, u->total - u->left, u->total);
        TRY(put_part(u, query, &r, why));
        (void)fprintf(manifest, "<Part><PartNumber>%u</PartNumber><ETag>%s</ETag></Part>", number,
                      r.etag);
    }
    (void)fputs("</CompleteMultipartUpload>", manifest);
    return fflush(manifest) == 0 && !ferror(manifest) ? OK : fail_errno("cannot upload", why);
}

/* The note has the key and the query of an upload, on two lines. */
static void abort_noted(struct s3 *s3, const char *note)
{
    char text[S3_KEY_MAX + S3_ENCODED_MAX + 32];
    char *query = slurp_into(AT_FDCWD, note, text, sizeof(text)) > 0 ? strchr(text, '\n') : NULL;
    struct explain why;
    enum err err;

    if (query == NULL || strncmp(query, "\nuploadId=", strlen("\nuploadId=")) != 0) {
        return;
    }
    *query++ = '\0';
    if (interrupt_is_pending()) {
        s3_limit_time(s3, STOPPING_MS);
    }
    err = s3_send(s3, &(struct s3_request){"DELETE", text, query, .cleans_up = true}, &why);
    if (err != OK && err != ERR_NOT_FOUND) {
        cli_error("the parts of a failed upload may remain in the bucket: %s", why.text);
    }
    if (err != ERR_UNAVAILABLE) {
        (void)unlink(note);
    }
}

static enum err upload_in_parts(struct upload *u, const char *note, struct explain *why)
{
    struct s3_request r = {"POST", u->key, .query = "uploads=", .creates_object = true};
    char id[S3_KEY_MAX], encoded[S3_ENCODED_MAX], noted[sizeof(u->key) + sizeof(u->id)];
    char *text = NULL;
    size_t n = 0;
    FILE *manifest;
    enum err err;

    TRY(s3_send(u->s3, &r, why));
    if (s3_xml_next(r.text, "UploadId", id, sizeof(id)) == NULL || id[0] == '\0') {
        return fail_response(why);
    }
    (void)snprintf(u->id, sizeof(u->id), "uploadId=%s", s3_encode(id, false, encoded));
    (void)snprintf(noted, sizeof(noted), "%s\n%s", u->key, u->id);
    (void)replace_file(AT_FDCWD, note, 0600, noted, strlen(noted));
    if ((manifest = open_memstream(&text, &n)) == NULL) {
        return fail_errno("cannot upload", why);
    }
    err = put_parts(u, manifest, why);
    backup_progress_end();
    r = (struct s3_request){"POST", u->key, u->id, .body = {(const uint8_t *)text, n}};
    err = err == OK ? s3_send(u->s3, &r, why) : err;
    if (err == OK && strstr(r.text, "CompleteMultipartUploadResult") == NULL) {
        err = fail_response(why);
    }
    (void)fclose(manifest);
    free(text);
    if (err == OK) {
        (void)unlink(note);
    }
    return err;
}

/* Azure's parts are blocks, which need neither a beginning nor an abort: it discards them after a
 * week without a commit. Their ids must be base64 of one length, as eight digits are. */
static enum err upload_in_blocks(struct upload *u, struct explain *why)
{
    enum { LIST_MAX = (UPLOAD_PARTS_MAX + 4) * sizeof("<Latest>12345678</Latest>") };
    struct backup_progress progress = {.what = "uploading"};
    char query[64], *list = (char *)u->part.p; /* The buffer is free after the last block. */
    struct s3_request r;
    unsigned blocks = 0;
    enum err err = OK;
    size_t n;

    while (err == OK && u->left > 0) {
        (void)snprintf(query, sizeof(query), "blockid=%08u&comp=block", blocks++);
        backup_progress_show_bytes(&progress, u->total - u->left, u->total);
        err = put_part(u, query, &r, why);
    }
    backup_progress_end();
    TRY(err);
    CHECK(blocks <= UPLOAD_PARTS_MAX && LIST_MAX <= u->part.n);
    n = (size_t)snprintf(list, LIST_MAX, "<?xml version=\"1.0\" encoding=\"utf-8\"?><BlockList>");
    for (unsigned i = 0; i < blocks; i++) {
        n += (size_t)snprintf(list + n, LIST_MAX - n, "<Latest>%08u</Latest>", i);
    }
    n += (size_t)snprintf(list + n, LIST_MAX - n, "</BlockList>");
    r = (struct s3_request){"PUT", u->key, "comp=blocklist", .body = {u->part.p, n}};
    TRY(s3_send(u->s3, &r, why));
    return r.etag[0] != '\0' ? OK : fail_response(why);
}

enum err s3_upload(const struct s3_folder *f, const char *name, FILE *file, const char *note,
                   struct explain *why)
{
    struct upload u = {.s3 = f->s3, .file = file};
    struct s3_request r;
    struct stat st;
    enum err err;

    if (fstat(fileno(file), &st) != 0) {
        return fail_errno("cannot read the backup", why);
    }
    TRY(s3_read_api(f->s3, &u.api, why));
    (void)key_of(f, name, u.key);
    u.left = u.total = (uint64_t)st.st_size;
    u.part.n = PART_BYTES * (1 + u.left / UPLOAD_PARTS_MAX / PART_BYTES);
    if ((u.part.p = malloc(u.part.n)) == NULL) {
        return fail_errno("cannot upload", why);
    }
    abort_noted(f->s3, note);
    if (u.left <= u.part.n) {
        err = put_part(&u, "", &r, why);
    } else if (u.api == S3_API_AZURE) {
        err = upload_in_blocks(&u, why);
    } else {
        interrupt_defer();
        if ((err = upload_in_parts(&u, note, why)) != OK) {
            abort_noted(f->s3, note);
        }
        interrupt_resume();
    }
    free(u.part.p);
    return err;
}

/* ---- listings ---- */

/* The XML of one item. */
struct item_format {
    const char *begin, *end, *key, *size, *is_current;
};

static const struct item_format object_format = {"<Contents>", "</Contents>", "Key", "Size", ""};
static const struct item_format version_format = {"<Version>", "</Version>", "Key", "Size",
                                                  "<IsLatest>true<"};
static const struct item_format blob_format = {"<Blob>", "</Blob>", "Name", "Content-Length",
                                               "<IsCurrentVersion>true<"};

struct listing {
    enum s3_api api;
    const struct s3_folder *folder;
    const char *pattern;
    bool hidden;
    struct backup_list *to;
    char prefix[S3_ENCODED_MAX], query[4 * S3_ENCODED_MAX];
};

static const struct item_format *format_of(const struct listing *l)
{
    if (l->api == S3_API_AZURE) {
        return &blob_format;
    }
    return l->hidden ? &version_format : &object_format;
}

static enum err add_item(const struct listing *l, const char *xml, struct explain *why)
{
    const size_t skipped = strlen(l->folder->prefix);
    char key[S3_KEY_MAX], version[S3_KEY_MAX] = "", size[24];
    uint64_t bytes = 0;

    (void)s3_xml_next(xml, format_of(l)->key, key, sizeof(key));
    (void)s3_xml_next(xml, format_of(l)->size, size, sizeof(size));
    (void)decimal_parse(size, INT64_MAX, &bytes);
    if (l->hidden) {
        (void)s3_xml_next(xml, "VersionId", version, sizeof(version));
    }
    if (strncmp(key, l->folder->prefix, skipped) != 0 ||
        fnmatch(l->pattern, key + skipped, FNM_PATHNAME) != 0 ||
        (l->hidden && (version[0] == '\0' || strstr(xml, format_of(l)->is_current) != NULL))) {
        return OK;
    }
    TRY(backup_list_add(l->to, key + skipped, version, bytes, why));
    /* S3 lists the newest version of a name first, but Azure and Google the oldest. */
    if (l->hidden && (l->api == S3_API_AZURE || l->api == S3_API_GOOGLE)) {
        l->to->entry[l->to->n - 1].place = SIZE_MAX - l->to->n;
    }
    return OK;
}

/* Servers differ in the order of an item's elements. */
static enum err add_page(const struct listing *l, const char *xml, struct explain *why)
{
    const char *begin = format_of(l)->begin, *end;
    char item[8 * S3_KEY_MAX];

    while ((xml = strstr(xml, begin)) != NULL && (end = strstr(xml, format_of(l)->end)) != NULL) {
        (void)snprintf(item, sizeof(item), "%.*s", (int)(end - xml), xml);
        TRY(add_item(l, item, why));
        xml = end;
    }
    return OK;
}

/* Adds NAME=VALUE& to the query if the former page has that element. */
static bool add_marker(struct listing *l, const char *name, const char *page, const char *element)
{
    char text[S3_KEY_MAX], encoded[S3_ENCODED_MAX];
    const size_t n = strlen(l->query);

    return s3_xml_next(page, element, text, sizeof(text)) != NULL && text[0] != '\0' &&
           snprintf(l->query + n, sizeof(l->query) - n, "%s=%s&", name,
                    s3_encode(text, false, encoded)) > 0;
}

/* False: the former page does not say where to go on. */
static bool write_query(struct listing *l, const char *page)
{
    bool continues;
    size_t n;

    l->query[0] = '\0';
    if (l->api == S3_API_AZURE) {
        continues = add_marker(l, "marker", page, "NextMarker");
        n = strlen(l->query);
        (void)snprintf(l->query + n, sizeof(l->query) - n,
                       "comp=list&%sprefix=%s&restype=container",
                       l->hidden ? "include=versions&" : "", l->prefix);
        return continues;
    }
    continues = l->hidden ? add_marker(l, "key-marker", page, "NextKeyMarker")
                          : add_marker(l, "continuation-token", page, "NextContinuationToken");
    n = strlen(l->query);
    (void)snprintf(l->query + n, sizeof(l->query) - n, "%sprefix=%s%s",
                   l->hidden ? "" : "list-type=2&", l->prefix, l->hidden ? "&" : "");
    if (l->hidden) {
        (void)add_marker(l, "version-id-marker", page, "NextVersionIdMarker");
        n = strlen(l->query);
        (void)snprintf(l->query + n, sizeof(l->query) - n, "versions=");
    }
    return continues;
}

static bool is_last_page(const struct listing *l, const char *page)
{
    if (l->api == S3_API_AZURE) {
        return strstr(page, "</EnumerationResults>") != NULL &&
               (strstr(page, "<NextMarker>") == NULL || strstr(page, "<NextMarker><") != NULL);
    }
    return strstr(page, "<IsTruncated>false<") != NULL;
}

enum err s3_list(const struct s3_folder *f, const char *pattern, bool hidden,
                 struct backup_list *to, struct explain *why)
{
    struct listing l = {.folder = f, .pattern = pattern, .hidden = hidden, .to = to};
    struct s3_request r = {"GET", "", .query = l.query};
    char key[S3_KEY_MAX];

    TRY(s3_read_api(f->s3, &l.api, why));
    (void)key_of(f, pattern, key);
    key[strcspn(key, "*?")] = '\0';
    (void)s3_encode(key, false, l.prefix);
    (void)write_query(&l, "");
    for (unsigned page = 0; page < PAGES_MAX; page++) {
        TRY(s3_send(f->s3, &r, why));
        TRY(add_page(&l, r.text, why));
        if (is_last_page(&l, r.text)) {
            backup_list_sort(to);
            return OK;
        }
        if (!write_query(&l, r.text)) {
            return hidden ? ERR_NOT_FOUND : fail_response(why);
        }
    }
    explain(why, "this prefix has over %d pages of objects; give the backups one of their own",
            PAGES_MAX);
    return ERR_USAGE;
}

/* ---- single objects ---- */

enum err s3_fetch(const struct s3_folder *f, const struct backup_entry *e, struct s3_download *d,
                  struct explain *why)
{
    static const char *const version_query[S3_APIS] = {[S3_API_AMAZON] = "versionId=",
                                                       [S3_API_AZURE] = "versionid=",
                                                       [S3_API_GOOGLE] = "generation="};
    char key[S3_KEY_MAX], encoded[S3_ENCODED_MAX], query[S3_ENCODED_MAX + 16];
    enum s3_api api;

    TRY(s3_read_api(f->s3, &api, why));
    (void)snprintf(query, sizeof(query), "%s%s", e->version[0] == '\0' ? "" : version_query[api],
                   s3_encode(e->version, false, encoded));
    return s3_send(f->s3,
                   &(struct s3_request){"GET", key_of(f, e->name, key), query, .download = d}, why);
}

enum err s3_call(const struct s3_folder *f, const char *method, const char *name,
                 struct explain *why)
{
    char key[S3_KEY_MAX];
    const enum err err =
        s3_send(f->s3, &(struct s3_request){method, key_of(f, name, key), .query = ""}, why);

    /* Unlike Amazon, Azure and Google refuse a DELETE that is repeated after a lost response. */
    return err == ERR_NOT_FOUND && strcmp(method, "DELETE") == 0 ? OK : err;
}
