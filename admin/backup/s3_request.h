// SPDX-License-Identifier: Apache-2.0
#ifndef ADMIN_BACKUP_S3_REQUEST_H
#define ADMIN_BACKUP_S3_REQUEST_H

/* Requests to S3-compatible storage, signed with AWS Signature Version 4 and sent by libcurl.
 * Those to Azure and Google carry a bearer token instead.
 * The library is loaded only here, so that other commands do not need it. */

#include "admin/backup/s3_settings.h"
#include "admin/backup/s3_text.h"
#include "common/bytes.h"
#include "common/result.h"
#include "trusted/config/explain.h"

#include <stdio.h>

enum { S3_ETAG_MAX = 128 };

struct s3;

/* An object on its way into a file. Each request continues where the last one has stopped. */
struct s3_download {
    FILE *file;
    uint64_t until; /* The bytes before this offset suffice; 0: all are wanted. */
    uint64_t done, total;
    bool is_complete;
    char etag[S3_ETAG_MAX];
};

struct s3_request {
    const char *method, *key; /* An empty key stands for the bucket. */
    const char *query;        /* encoded, sorted by name, with "=" behind each name; or "" */
    struct bytes body;
    bool creates_object;          /* It names the object's encryption or type. */
    bool cleans_up;               /* It is sent even after a signal. */
    struct s3_download *download; /* takes the body of a good response; or NULL */
    /* The response. Its text is valid until the next request. */
    const char *text;
    char etag[S3_ETAG_MAX];
};

/* Each request reads the settings anew (s3_settings.h). USAGE, UNAVAILABLE */
enum err s3_connect(struct bytes bucket, const char *settings_file, struct s3 **ret,
                    struct explain *why);
void s3_close(struct s3 *s); /* NULL is allowed */
/* Reads the settings, to learn which requests the server takes. USAGE */
enum err s3_read_api(struct s3 *s, enum s3_api *ret, struct explain *why);
/* All later requests together take at most this long. */
void s3_limit_time(struct s3 *s, uint64_t ms);

/* Repeats the request after failures that may pass. NOT_FOUND: there is no such key. AUTH, USAGE,
 * UNAVAILABLE, IO */
enum err s3_send(struct s3 *s, struct s3_request *r, struct explain *why);

#endif
